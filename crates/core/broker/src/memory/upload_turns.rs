//! Lets the lines of uploads in all event loops of a node share one pass.
//!
//! The lines that want it take turns, one message each. A line learns of its turn by asking.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::id::SessionId;

/// The place of one line. A clone is that of another line in the same order.
#[derive(Default)]
pub struct UploadTurns {
    shared: Arc<Mutex<SharedTurns>>,
    line: u64,
}

#[derive(Default)]
struct SharedTurns {
    last_line: u64,
    /// The first may give the pass. Each with the next of its connections, if the server would take that message.
    order: VecDeque<(u64, Option<SessionId>)>,
    /// The unfinished input of the connections that the server holds back, by line.
    held_bytes: BTreeMap<u64, usize>,
}

impl UploadTurns {
    fn lock(&self) -> MutexGuard<'_, SharedTurns> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Joins the order, or stays in it. Returns whether this line may give the pass.
    pub fn ask(&self, eager: Option<SessionId>) -> bool {
        let order = &mut self.lock().order;
        match order.iter_mut().find(|(line, _)| *line == self.line) {
            Some((_, known)) => *known = eager,
            None => order.push_back((self.line, eager)),
        }
        order[0].0 == self.line
    }

    pub fn leave(&self) {
        self.lock().order.retain(|(line, _)| *line != self.line);
    }

    pub fn is_first(&self) -> bool {
        (self.lock().order.front()).is_some_and(|(line, _)| *line == self.line)
    }

    /// One connection of each other line that waits with a message which the server would take.
    pub fn eager_others(&self) -> Vec<SessionId> {
        let order = &self.lock().order;
        let others = order.iter().filter(|(line, _)| *line != self.line);
        others.filter_map(|(_, eager)| *eager).collect()
    }

    /// Notes what the server holds back in this line. Returns the sum of all lines.
    pub fn held_with(&self, own_bytes: usize) -> usize {
        let held_bytes = &mut self.lock().held_bytes;
        held_bytes.insert(self.line, own_bytes);
        held_bytes.values().sum()
    }
}

impl Clone for UploadTurns {
    fn clone(&self) -> UploadTurns {
        let mut shared = self.lock();
        shared.last_line += 1;
        UploadTurns {
            shared: Arc::clone(&self.shared),
            line: shared.last_line,
        }
    }
}

impl Drop for UploadTurns {
    fn drop(&mut self) {
        self.leave();
        self.lock().held_bytes.remove(&self.line);
    }
}
