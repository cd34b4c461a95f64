//! The reads that have found messages, and wait until they may be answered. Their sessions take turns.

use std::collections::{BTreeMap, VecDeque};

use super::ReadTask;
use crate::id::{SessionId, Token};

/// A session, and whether these are its searches by id. Those have no ration, so they must not wait behind a read.
type HeldKey = (SessionId, bool);

#[derive(Debug, Default)]
pub(super) struct HeldReads {
    /// None is empty.
    queues: BTreeMap<HeldKey, HeldQueue>,
    /// The queues that are not blocked.
    line: VecDeque<HeldKey>,
}

#[derive(Debug, Default)]
struct HeldQueue {
    tasks: VecDeque<(Token, ReadTask)>,
    /// Its session is paused, or waits for a ration.
    is_blocked: bool,
}

fn key_of(session: SessionId, task: &ReadTask) -> HeldKey {
    (session, matches!(task, ReadTask::Find(_)))
}

impl HeldReads {
    pub fn push(&mut self, session: SessionId, token: Token, task: ReadTask) {
        let key = key_of(session, &task);
        let queue = self.queues.entry(key).or_default();
        if queue.tasks.is_empty() {
            self.line.push_back(key);
        }
        queue.tasks.push_back((token, task));
    }

    pub fn has_next(&self) -> bool {
        !self.line.is_empty()
    }

    /// The oldest read of the session whose turn it is.
    pub fn pop(&mut self) -> Option<(SessionId, Token, ReadTask)> {
        let key = self.line.pop_front()?;
        let queue = self.queues.get_mut(&key).expect("it is in line");
        let (token, task) = queue.tasks.pop_front().expect("no queue is empty");
        if queue.tasks.is_empty() {
            self.queues.remove(&key);
        } else {
            self.line.push_back(key);
        }
        Some((key.0, token, task))
    }

    /// Undoes the last [`HeldReads::pop`].
    pub fn put_back(&mut self, session: SessionId, token: Token, task: ReadTask) {
        let key = key_of(session, &task);
        let queue = self.queues.entry(key).or_default();
        if !queue.tasks.is_empty() {
            self.line.pop_back();
        }
        queue.tasks.push_front((token, task));
        self.line.push_front(key);
    }

    /// Takes the first session out of the line, until [`HeldReads::unblock`].
    pub fn block_first(&mut self) {
        if let Some(queue) = (self.line.pop_front()).and_then(|key| self.queues.get_mut(&key)) {
            queue.is_blocked = true;
        }
    }

    pub fn is_blocked(&self, session: SessionId) -> bool {
        (self.queues.get(&(session, false))).is_some_and(|queue| queue.is_blocked)
    }

    pub fn unblock(&mut self, session: SessionId) {
        let key = (session, false);
        if let Some(queue) = self.queues.get_mut(&key)
            && std::mem::take(&mut queue.is_blocked)
        {
            self.line.push_back(key);
        }
    }

    pub fn end_session(&mut self, session: SessionId) {
        let removed = [false, true].map(|is_find| self.queues.remove(&(session, is_find)));
        if removed.iter().any(Option::is_some) {
            self.line.retain(|key| key.0 != session);
        }
    }
}
