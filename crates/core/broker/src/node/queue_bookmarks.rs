//! Decides and reads the [bookmarks of queues](crate::queue_bookmarks).
//!
//! Caveat: the limit for all queues counts only applied bookmarks, so changes that wait for a sync can exceed it.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::batch_context::BatchContext;
use super::queues::no_queue;
use super::unapplied::UnappliedValues;
use super::{MACHINE_VERSION_SEVENTH, Node};
use crate::command_batch::DeliveryOutcome;
use crate::event::CommandAnswer;
use crate::id::{Durability, Index, Position, QueueId, SessionId, ShardId, Token};
use crate::map::IdMap;
use crate::queue_bookmarks::{
    BookmarkQuery, BookmarkReply, CHANGED_MAX, DELAYED_BYTES, DELAYED_MESSAGES, LISTED_MAX,
    NAME_BYTES_MAX, NAMES_MAX, PURGED_UNTIL, QUEUE_BYTES_MAX, QueueBookmarkChange, TOTAL_BYTES_MAX,
    counted_bytes,
};
use crate::refusal::Refusal;
use crate::shard_state::{Fact, QueueBookmarkTable};
use crate::streams::StreamTracking;

/// The queues with changes that are not applied.
#[derive(Default)]
pub(super) struct DecidedBookmarks {
    queues: IdMap<QueueId, UnappliedBookmarks>,
    /// The newest log entry with a message that has a delivery time, also for a queue whose deletion is decided.
    pub last_delayed: Option<Index>,
}

#[derive(Default)]
struct UnappliedBookmarks {
    values: UnappliedValues<Arc<str>, u64>,
    /// The names of the queue and their bytes, with these values.
    usage: (usize, usize),
}

impl DecidedBookmarks {
    pub fn applied(&mut self, change: &QueueBookmarkChange) {
        if let Some(own) = self.queues.get_mut(&change.queue) {
            (change.values.iter()).for_each(|(name, _)| own.values.applied(name));
            if own.values.is_empty() {
                self.queues.remove(&change.queue);
            }
        }
    }
}

impl Node {
    /// The applied bookmarks of a queue behind a name, sorted.
    pub fn queue_bookmarks<'n>(
        &'n self,
        queue: QueueId,
        after: Option<&str>,
    ) -> impl Iterator<Item = (&'n Arc<str>, u64)> + use<'n> {
        self.bookmark_table().after(queue, after)
    }

    pub(super) fn bookmark_table(&self) -> &QueueBookmarkTable {
        self.shards[ShardId::LOG].state.queue_bookmarks()
    }

    pub(super) fn decided_bookmark(&self, queue: QueueId, name: &str) -> Option<u64> {
        let own = self.decided_bookmarks.queues.get(&queue);
        match own.and_then(|own| own.values.value(name)) {
            Some(value) => value.copied(),
            None => self.bookmark_table().value(queue, name),
        }
    }

    /// The names of a queue and their bytes, before and after a change.
    fn bookmark_usage(&self, change: &QueueBookmarkChange) -> [(usize, usize); 2] {
        let own = self.decided_bookmarks.queues.get(&change.queue);
        let before = own.map_or(self.bookmark_table().usage_of(change.queue), |it| it.usage);
        let values = change.values.iter().map(|(name, value)| (&**name, value));
        let (mut names, mut bytes) = before;
        for (name, value) in BTreeMap::from_iter(values) {
            match (self.decided_bookmark(change.queue, name), value) {
                (None, Some(_)) => (names, bytes) = (names + 1, bytes + counted_bytes(name)),
                (Some(_), None) => (names, bytes) = (names - 1, bytes - counted_bytes(name)),
                (None, None) | (Some(_), Some(_)) => {}
            }
        }
        [before, (names, bytes)]
    }

    pub(super) fn check_bookmarks(&self, change: &QueueBookmarkChange) -> Result<(), Refusal> {
        self.planned
            .queue_by_id(change.queue)
            .ok_or_else(no_queue)?;
        if change.queue.durability() == Durability::Volatile {
            return Err(Refusal::NotStorable { part: "queue" });
        }
        check_changed(change.values.len())?;
        let mut values = change.values.iter();
        if values.any(|(name, value)| value.is_some() && name.len() > NAME_BYTES_MAX) {
            let (what, bytes_max) = ("the name of a bookmark", NAME_BYTES_MAX as u64);
            return Err(Refusal::TooLong { what, bytes_max });
        }
        // Offsets and sequences have their own places.
        if change
            .values
            .iter()
            .all(|(name, _)| StreamTracking::of(name).is_some())
        {
            return Ok(());
        }
        let [(names_before, bytes_before), (names, bytes)] = self.bookmark_usage(change);
        let added = bytes.saturating_sub(bytes_before);
        let (limit, max) = if names > names_before && names > NAMES_MAX {
            ("bookmarks of a queue", NAMES_MAX)
        } else if added > 0 && bytes > QUEUE_BYTES_MAX {
            ("MB of bookmarks of a queue", QUEUE_BYTES_MAX >> 20)
        } else if added > 0 && self.bookmark_table().untracked_bytes() + added > TOTAL_BYTES_MAX {
            ("MB of bookmarks", TOTAL_BYTES_MAX >> 20)
        } else {
            return Ok(());
        };
        let max = max as u64;
        Err(Refusal::LimitReached { limit, max })
    }

    /// Logs a change that was checked.
    pub(super) fn log_bookmarks(&mut self, change: QueueBookmarkChange, cx: &mut BatchContext<'_>) {
        if !change.values.is_empty() {
            cx.fact(ShardId::LOG, self.decide_bookmarks(change));
        }
    }

    /// The caller must log the fact before any later one.
    pub(super) fn decide_bookmarks(&mut self, change: QueueBookmarkChange) -> Fact {
        let [_, usage] = self.bookmark_usage(&change);
        let own = self
            .decided_bookmarks
            .queues
            .entry(change.queue)
            .or_default();
        own.usage = usage;
        for (name, value) in &change.values {
            own.values.decided(Arc::clone(name), *value);
        }
        Fact::QueueBookmarks(Box::new(change))
    }

    /// Drops the messages that wait for their delivery time outside of a quorum queue, when they are due. A search for
    /// them would read all delayed messages of the server.
    pub(super) fn purge_delayed(&mut self, queue: QueueId, cx: &mut BatchContext<'_>) {
        if self.planned.is_quorum_queue(queue)
            && self.planned.machine_version() >= MACHINE_VERSION_SEVENTH
        {
            let entry = self.shards[ShardId::LOG].upcoming();
            let values = vec![
                (PURGED_UNTIL.into(), Some(entry.0)),
                (DELAYED_MESSAGES.into(), None),
                (DELAYED_BYTES.into(), None),
            ];
            self.log_bookmarks(QueueBookmarkChange { queue, values }, cx);
        }
    }

    /// Whether the queue was purged or created after the log entry of a delayed message.
    pub(super) fn has_purged_delayed(&self, queue: QueueId, stored: Index) -> bool {
        self.decided_bookmark(queue, PURGED_UNTIL) >= Some(stored.0)
    }

    pub(super) fn set_bookmarks(
        &mut self,
        (session, token): (SessionId, Token),
        reply: BookmarkReply,
        change: QueueBookmarkChange,
        accepted: &[Position],
        cx: &mut BatchContext<'_>,
    ) {
        let checked = check_changed(accepted.len()).and(self.check_bookmarks(&change));
        if let Err(refusal) = checked.and_then(|()| self.track(session, &change, cx)) {
            return cx.answer(session, token, Err(refusal));
        }
        // The first settlement can join the fact before it.
        let start = cx.log_draft().facts.len().saturating_sub(1);
        if !accepted.is_empty() {
            self.settle(
                session,
                change.queue,
                accepted,
                &DeliveryOutcome::Accept,
                cx,
            );
            self.take_facts(cx);
        }
        self.log_bookmarks(change, cx);
        if !accepted.is_empty() {
            cx.log_draft().keep_together(start);
        }
        match (reply, &mut cx.transaction) {
            (BookmarkReply::OnlyRefusal, _) => {}
            (BookmarkReply::WhenDurable, Some(open)) => open.waiting.push((session, token)),
            (BookmarkReply::WhenDurable, None) => {
                self.answer_when_durable(session, token, CommandAnswer::Done, cx);
            }
        }
    }

    pub(super) fn read_bookmarks(
        &self,
        (session, token): (SessionId, Token),
        queue: QueueId,
        query: BookmarkQuery,
        cx: &mut BatchContext<'_>,
    ) {
        if self.planned.queue_by_id(queue).is_none() {
            return cx.answer(session, token, Err(no_queue()));
        }
        let found = match query {
            BookmarkQuery::One(name) => {
                Vec::from_iter(self.decided_bookmark(queue, &name).map(|it| (name, it)))
            }
            BookmarkQuery::After(after) => self.list_bookmarks(queue, after.as_ref()),
        };
        self.answer_when_durable(session, token, CommandAnswer::QueueBookmarks(found), cx);
    }

    fn list_bookmarks(&self, queue: QueueId, after: Option<&Arc<str>>) -> Vec<(Arc<str>, u64)> {
        let unapplied = self
            .decided_bookmarks
            .queues
            .get(&queue)
            .map(|own| &own.values);
        let applied = self.queue_bookmarks(queue, after.map(|name| &**name));
        let applied =
            applied.filter(|(name, _)| unapplied.is_none_or(|it| it.value(*name).is_none()));
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let decided = unapplied.into_iter().flat_map(|it| it.following(from));
        let decided = decided.filter_map(|(name, value)| Some((name, *value?)));
        let both = applied.take(LISTED_MAX).chain(decided.take(LISTED_MAX));
        let mut found: Vec<_> = both.map(|(name, value)| (name.clone(), value)).collect();
        found.sort();
        found.truncate(LISTED_MAX);
        found
    }
}

fn check_changed(count: usize) -> Result<(), Refusal> {
    let (limit, max) = ("bookmarks in one change", CHANGED_MAX as u64);
    match count > CHANGED_MAX {
        true => Err(Refusal::LimitReached { limit, max }),
        false => Ok(()),
    }
}
