//! The [bookmarks](crate::queue_bookmarks) of all queues. Few queues have any, so they are in a table beside them.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::{Position, QueueId};
use crate::queue_bookmarks::{PIN_PREFIX, QueueBookmarkChange, counted_bytes};
use crate::streams::StreamTracking;

#[derive(Default)]
pub(crate) struct QueueBookmarkTable {
    /// None is empty.
    queues: BTreeMap<QueueId, BookmarksOfQueue>,
    bytes: usize,
    /// The part of `bytes` for the offsets and sequences of streams.
    tracked_bytes: usize,
}

#[derive(Default)]
struct BookmarksOfQueue {
    values: BTreeMap<Arc<str>, u64>,
    bytes: usize,
    tracked_bytes: usize,
}

impl QueueBookmarkTable {
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// The counted bytes of all names but the offsets and sequences of streams.
    pub fn untracked_bytes(&self) -> usize {
        self.bytes - self.tracked_bytes
    }

    pub fn tracked_bytes(&self) -> usize {
        self.tracked_bytes
    }

    /// The offsets or the sequences of a stream from a name on, sorted.
    pub fn tracked<'t>(
        &'t self,
        stream: QueueId,
        kind: StreamTracking,
        from: Option<&str>,
    ) -> impl Iterator<Item = (&'t Arc<str>, u64)> + use<'t> {
        let range = (
            Bound::Included(from.unwrap_or(kind.prefix())),
            Bound::Unbounded,
        );
        let following = self
            .queues
            .get(&stream)
            .map(|own| own.values.range::<str, _>(range));
        (following.into_iter().flatten()).map_while(move |(name, value)| {
            name.starts_with(kind.prefix()).then_some((name, *value))
        })
    }

    /// The number of names of all queues.
    pub fn count(&self) -> usize {
        self.queues.values().map(|own| own.values.len()).sum()
    }

    /// The number of names of a queue, and their counted bytes.
    pub fn usage_of(&self, queue: QueueId) -> (usize, usize) {
        let own = self.queues.get(&queue);
        own.map_or((0, 0), |own| (own.values.len(), own.bytes))
    }

    pub fn value(&self, queue: QueueId, name: &str) -> Option<u64> {
        self.queues.get(&queue)?.values.get(name).copied()
    }

    /// Whether a bookmark keeps this message from expiring. It reads all pins of the queue.
    pub fn pins(&self, queue: QueueId, position: Position) -> bool {
        self.after(queue, Some(PIN_PREFIX))
            .take_while(|(name, _)| name.starts_with(PIN_PREFIX))
            .any(|(_, value)| value == position.0)
    }

    /// Sorted by name.
    pub fn after<'t>(
        &'t self,
        queue: QueueId,
        after: Option<&str>,
    ) -> impl Iterator<Item = (&'t Arc<str>, u64)> + use<'t> {
        let range = (
            after.map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        );
        let own = self.queues.get(&queue);
        let following = own.map(|own| own.values.range::<str, _>(range));
        (following.into_iter().flatten()).map(|(name, value)| (name, *value))
    }

    pub(super) fn apply(&mut self, change: &QueueBookmarkChange) {
        let own = self.queues.entry(change.queue).or_default();
        self.bytes -= own.bytes;
        for (name, value) in &change.values {
            let before = match value {
                Some(value) => own.values.insert(Arc::clone(name), *value),
                None => own.values.remove(name),
            };
            let [added, removed] = [*value, before].map(|it| it.map_or(0, |_| counted_bytes(name)));
            own.bytes = own.bytes + added - removed;
            if added != removed && StreamTracking::of(name).is_some() {
                own.tracked_bytes = own.tracked_bytes + added - removed;
                self.tracked_bytes = self.tracked_bytes + added - removed;
            }
        }
        self.bytes += own.bytes;
        if own.values.is_empty() {
            self.queues.remove(&change.queue);
        }
    }

    pub(super) fn remove_queue(&mut self, queue: QueueId) {
        if let Some(own) = self.queues.remove(&queue) {
            self.bytes -= own.bytes;
            self.tracked_bytes -= own.tracked_bytes;
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.queues.len() as u64);
        for (queue, own) in &self.queues {
            let values = own.values.iter();
            let values = values.map(|(name, value)| (Arc::clone(name), Some(*value)));
            let (queue, values) = (*queue, values.collect());
            QueueBookmarkChange { queue, values }.encode(out);
        }
    }

    pub(super) fn decode(reader: &mut ByteReader<'_>) -> Result<QueueBookmarkTable, Undecodable> {
        let mut table = QueueBookmarkTable::default();
        for _ in 0..reader.count()? {
            table.apply(&QueueBookmarkChange::decode(reader)?);
        }
        Ok(table)
    }
}
