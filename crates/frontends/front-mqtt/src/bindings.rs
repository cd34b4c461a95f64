//! Finds the connection or the shared queue that a binding serves. The topology cannot say that of a removed binding.

use std::collections::{BTreeMap, BTreeSet};

use broker::id::{BindingId, QueueId, SessionId};

#[derive(Default)]
pub(crate) struct WatchedBindings {
    by_id: BTreeMap<BindingId, SessionId>,
    by_session: BTreeSet<(SessionId, BindingId)>,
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

    pub fn forget(&mut self, session: SessionId) {
        let own = (session, BindingId(0))..=(session, BindingId(u64::MAX));
        while let Some(&(_, id)) = self.by_session.range(own.clone()).next() {
            self.by_session.remove(&(session, id));
            self.by_id.remove(&id);
        }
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
