//! Finds the connection or the shared queue that a binding serves. The topology cannot say that of a removed binding.

use std::collections::{BTreeMap, BTreeSet};

use broker::id::{BindingId, QueueId, SessionId};

/// So many watches end in one step.
const FORGOTTEN_MAX: usize = 1024;

#[derive(Default)]
pub(crate) struct WatchedBindings {
    by_id: BTreeMap<BindingId, SessionId>,
    by_session: BTreeSet<(SessionId, BindingId)>,
    /// Connections that have ended, and still have watches.
    ended: Vec<SessionId>,
    /// The bindings that fill the queues of shared subscriptions.
    shares: BTreeMap<BindingId, QueueId>,
    by_share: BTreeMap<QueueId, BindingId>,
}

impl WatchedBindings {
    pub fn watch(&mut self, id: BindingId, session: SessionId) {
        self.by_id.insert(id, session);
        self.by_session.insert((session, id));
    }

    pub fn remove(&mut self, id: BindingId) -> Option<SessionId> {
        let session = self.by_id.remove(&id)?;
        self.by_session.remove(&(session, id));
        Some(session)
    }

    /// The connection has ended. [`WatchedBindings::sweep`] must follow while [`WatchedBindings::needs_sweep`].
    pub fn forget(&mut self, session: SessionId) {
        if !self.forget_some(session) {
            self.ended.push(session);
        }
    }

    pub fn needs_sweep(&self) -> bool {
        !self.ended.is_empty()
    }

    pub fn sweep(&mut self) {
        if let Some(session) = self.ended.pop() {
            self.forget(session);
        }
    }

    /// Returns whether the connection has no watch left.
    pub fn forget_some(&mut self, session: SessionId) -> bool {
        let own = (session, BindingId(0))..=(session, BindingId(u64::MAX));
        for _ in 0..FORGOTTEN_MAX {
            let Some(&(_, id)) = self.by_session.range(own.clone()).next() else {
                return true;
            };
            self.by_session.remove(&(session, id));
            // The next connection of the client may watch it by now.
            if self.by_id.get(&id) == Some(&session) {
                self.by_id.remove(&id);
            }
        }
        false
    }

    pub fn watch_share(&mut self, id: BindingId, queue: QueueId) {
        self.forget_share(queue);
        self.shares.insert(id, queue);
        self.by_share.insert(queue, id);
    }

    pub fn remove_share(&mut self, id: BindingId) -> Option<QueueId> {
        let queue = self.shares.remove(&id)?;
        self.by_share.remove(&queue);
        Some(queue)
    }

    pub fn forget_share(&mut self, queue: QueueId) {
        if let Some(id) = self.by_share.remove(&queue) {
            self.shares.remove(&id);
        }
    }
}
