//! Work on damage, for the owner of the store.

use std::sync::Arc;

use super::Store;
use crate::examination::{Examination, LogExaminer};
use crate::tasks::StoreTask;

impl Store {
    /// Its calls block.
    pub fn examiner(&self) -> LogExaminer {
        LogExaminer {
            disk: Arc::clone(&self.disk),
            node: self.node,
            table: Arc::clone(&self.table),
            spares: Some(Arc::clone(&self.spares)),
        }
    }

    /// Runs `work` on the pool. The waker is called when it has ended, but there is no completion.
    pub fn examine<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&LogExaminer) -> T + Send + 'static,
    ) -> Examination<T> {
        let (task, examination) = self.examiner().task(work);
        self.tasks.push(StoreTask::Examine(task));
        examination
    }
}
