//! Lets a query ask the front ends of the [workers](gateway::served), too. The event loop does not wait for them: the
//! thread that has asked does.

use std::any::Any;
use std::sync::Arc;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use gateway::served::{WorkerAnswer, WorkerQuestion};

use super::LoopView;

/// A worker of a cluster may be on a node that stands still.
const MEMBER_WAIT: Duration = Duration::from_secs(2);
const OWN_WAIT: Duration = Duration::from_secs(60);

/// Waits for the workers, and adds what they have found to the answer of a query.
pub(super) type AnswerCompletion = Box<dyn FnOnce(&mut dyn Any) + Send>;

pub struct WorkerAnswers {
    pub answers: Vec<WorkerAnswer>,
    /// No worker has missed the time limit.
    pub is_complete: bool,
}

impl LoopView<'_> {
    /// Asks each worker that serves connections, on any node, behind all events so far. If there is any, `merge` gets
    /// their answers and that of this query, whose type is `A`.
    pub fn ask_workers<A: 'static>(
        &mut self,
        question: WorkerQuestion,
        merge: impl FnOnce(&mut A, WorkerAnswers) + Send + 'static,
    ) {
        let (question, (sender, results)) = (Arc::new(question), mpsc::channel());
        let asked = (self.event_loop.connections.hosts).ask(&question, &sender);
        if asked.count == 0 && asked.last_answers.is_empty() {
            return;
        }
        let wait = if asked.has_members {
            MEMBER_WAIT
        } else {
            OWN_WAIT
        };
        self.completions.push(Box::new(move |answer| {
            let (end, mut by_host) = (Instant::now() + wait, asked.last_answers);
            let mut missing = asked.count;
            while missing > 0
                && let Ok((host, found)) =
                    results.recv_timeout(end.saturating_duration_since(Instant::now()))
            {
                by_host.insert(host, found);
                missing -= 1;
            }
            let answers = WorkerAnswers {
                answers: by_host.into_values().collect(),
                is_complete: missing == 0,
            };
            merge(answer.downcast_mut().expect("that of its query"), answers);
        }));
    }
}
