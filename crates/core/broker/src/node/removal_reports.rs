//! Tells a session of the messages that leave their queues without being consumed.
//!
//! A report needs the record. So while a session watches, the records of expired messages are read even if they
//! have no dead-letter target.

use super::Node;
use crate::dispatch::{Removal, RemovalReason};
use crate::event::{Effects, Event, RemovedMessage};
use crate::id::{QueueId, SessionId};
use crate::record::DeathReason;

impl Node {
    fn watcher_of(&self, queue: QueueId) -> Option<SessionId> {
        if self.removal_watchers.is_empty() {
            return None;
        }
        let namespace = self.visible.queue_by_id(queue)?.spec.namespace;
        self.removal_watchers.get(&namespace).copied()
    }

    /// Whether the removal is reported even if the message is dropped.
    pub(super) fn is_drop_watched(&self, removal: &Removal) -> bool {
        let is_watched = matches!(
            removal.reason,
            RemovalReason::DeadLettered {
                reason: DeathReason::Expired | DeathReason::Overflow,
                ..
            }
        );
        is_watched && self.watcher_of(removal.queue).is_some()
    }

    pub(super) fn report_removal(&self, removed: RemovedMessage, effects: &mut Effects) {
        if let Some(session) = self.watcher_of(removed.queue) {
            effects.events.push(Event::Removed { session, removed });
        }
    }
}
