//! Finds the connection whose subscription a binding is. The topology cannot say that of a removed binding.

use std::collections::{BTreeMap, BTreeSet};

use broker::id::{BindingId, SessionId};

#[derive(Default)]
pub(crate) struct WatchedBindings {
    by_id: BTreeMap<BindingId, SessionId>,
    by_session: BTreeSet<(SessionId, BindingId)>,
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
}
