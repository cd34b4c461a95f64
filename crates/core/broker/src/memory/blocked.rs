//! The publishers that must wait because their messages have used up the memory of a holder.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::id::{AddressId, QueueId, SessionId};

/// The backlog for which publishers are blocked.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum BlockCause {
    /// The messages of a queue, and the keys that leave with them.
    Queue(QueueId),
    /// The window of de-duplication keys of a queue, which consumers do not shrink.
    Keys(QueueId),
    Partitions(AddressId),
    Delayed,
}

/// Front ends treat them as during the memory alarm.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BlockedPublishers {
    pub sessions: BTreeSet<SessionId>,
    /// By id. All their sessions are blocked.
    pub users: BTreeSet<Arc<str>>,
    pub causes: BTreeSet<BlockCause>,
}

impl BlockedPublishers {
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty() && self.users.is_empty()
    }

    pub fn contains(&self, session: SessionId, user: Option<&Arc<str>>) -> bool {
        self.sessions.contains(&session) || user.is_some_and(|it| self.users.contains(it))
    }
}
