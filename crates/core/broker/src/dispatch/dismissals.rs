//! The sessions that the server ends for a stop or a drain. Their clients have neither left nor failed, so the end
//! of such a session changes no durable state: a crash would not have changed it either.
//!
//! - Its deliveries return as redelivered, and no failed attempt is counted.
//! - Durable auto-delete queues and addresses stay.
//!
//! Only the log shard records dismissals. A crash loses all volatile queues.

use std::collections::BTreeSet;

use super::Dispatch;
use crate::command_batch::Exclusivity;
use crate::id::{QueueId, SessionId};

#[derive(Default)]
pub(crate) struct Dismissals {
    /// The server stops. This includes sessions without a connection, such as those of shovels.
    has_all: bool,
    sessions: BTreeSet<SessionId>,
}

impl Dismissals {
    pub fn add(&mut self, session: SessionId) {
        self.sessions.insert(session);
    }

    pub fn add_all(&mut self) {
        self.has_all = true;
    }

    pub fn contains(&self, session: SessionId) -> bool {
        self.has_all || self.sessions.contains(&session)
    }

    pub fn session_ended(&mut self, session: SessionId) {
        self.sessions.remove(&session);
    }
}

impl Dispatch {
    /// Whether the session has used this shard, and its end is not complete.
    pub(crate) fn has_session(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    /// The queue of each consumer of a session, and whether it is exclusive.
    pub(crate) fn consumed_by(&self, session: SessionId) -> impl Iterator<Item = (QueueId, bool)> {
        let ids = self
            .sessions
            .get(&session)
            .into_iter()
            .flat_map(|it| it.consumers.iter());
        let consumers = ids.filter_map(|id| self.consumers.get(id));
        consumers.map(|it| (it.queue, it.options.exclusivity == Exclusivity::Exclusive))
    }
}
