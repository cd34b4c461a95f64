//! Message batches: records in the layout of the log, with the destinations of each message.

use std::ops::Range;

use crate::deduplication_key::KeyInQueue;
use crate::id::{Millis, PartitionId, QueueId, ShardId};
use crate::index_entry::EntryFlags;
use crate::late_bodies::{BodyGap, LateBodies};
use crate::padded_bytes::PaddedBytes;
use crate::record::Envelope;
use crate::shard_state::{Bucket, HolderKey};
use crate::streams::PackedPlace;
use crate::work::cost;

/// The destination of one copy of a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Destination {
    Queue(QueueId),
    Partition(PartitionId),
    /// Stored until this time, then routed by the address and key of its envelope.
    Timer(Millis),
}

impl Destination {
    /// The queue in which a delayed message waits for room.
    pub fn awaited_queue(self) -> Option<QueueId> {
        match self {
            Destination::Timer(due) => Bucket::of(due, Millis(0)).awaited_queue(),
            Destination::Queue(_) | Destination::Partition(_) => None,
        }
    }

    pub fn shard(self) -> ShardId {
        match self {
            Destination::Queue(queue) => queue.shard(),
            Destination::Partition(_) | Destination::Timer(_) => ShardId::LOG,
        }
    }
}

/// What the index stores of a message besides its destinations.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct IndexSummary {
    pub flags: EntryFlags,
    /// `None` if the sender gave none.
    pub priority: Option<u8>,
    pub expires: Option<Millis>,
    /// Readers of a partition filter by it; unused in queues. Of a message with
    /// [`EntryFlags::HELD`], it is the [`HolderKey`]; of a packed record, the [`PackedPlace`].
    pub tag_hash: u32,
    /// The size of the body in bytes.
    pub body_size: u32,
    /// See [`Envelope::is_extended`].
    pub is_extended: bool,
    /// The log has no record, because the message was acknowledged before it was written.
    pub is_omitted: bool,
}

impl IndexSummary {
    #[inline(always)]
    pub(crate) fn of(envelope: &Envelope<'_>, mut tag_hash: u32) -> IndexSummary {
        let mut flags = EntryFlags::default();
        if envelope.persistent {
            flags = flags.with(EntryFlags::PERSISTENT);
        }
        if envelope.attempts > 0 {
            flags = flags.with(EntryFlags::ATTEMPTED);
        }
        if envelope.message_group.is_some() {
            flags = flags.with(EntryFlags::MESSAGE_GROUP);
        }
        if envelope.schedule.is_some()
            && let Some(HolderKey(key)) = HolderKey::of_job(envelope)
        {
            (flags, tag_hash) = (flags.with(EntryFlags::HELD), key);
        }
        IndexSummary {
            flags,
            priority: envelope.priority,
            expires: envelope.expires,
            tag_hash,
            body_size: envelope.body.end - envelope.body.start,
            is_extended: envelope.is_extended(),
            is_omitted: false,
        }
    }

    /// The first message that is stored, if the record is packed.
    pub fn packed(self) -> Option<PackedPlace> {
        self.flags.is_packed().then_some(PackedPlace(self.tag_hash))
    }

    /// The summary of the copy that the address of the envelope holds for this time.
    pub(crate) fn held(envelope: &Envelope<'_>, ms: u64) -> IndexSummary {
        let HolderKey(key) = HolderKey::of(envelope.namespace, envelope.address);
        match ms {
            // Only the node can route it: this is no delay.
            0 => IndexSummary::of(envelope, 0),
            _ => {
                let summary = IndexSummary::of(envelope, key);
                IndexSummary {
                    flags: summary.flags.with(EntryFlags::HELD),
                    ..summary
                }
            }
        }
    }
}

/// The record size, index data and destinations of a message in a batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MessageHead {
    pub size: u32,
    pub summary: IndexSummary,
    pub destinations: Destinations,
}

impl MessageHead {
    pub(crate) fn goes_to(&self, queue: QueueId) -> bool {
        let mut destinations = self.destinations.as_slice().iter();
        destinations.any(|destination| *destination == Destination::Queue(queue))
    }
}

/// One destination without an allocation, or many.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Destinations {
    One(Destination),
    Many(Box<[Destination]>),
    Keyed(Box<KeyedDestinations>),
}

/// Destinations of a message that some queues will recognise.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyedDestinations {
    destinations: Box<[Destination]>,
    /// Not empty. Its queues are destinations, or have only keys.
    keys: Box<[KeyInQueue]>,
}

impl Destinations {
    /// For a message that is not stored after all.
    pub(crate) fn none() -> Destinations {
        Destinations::Many(Box::default())
    }

    /// The destinations other than these queues.
    pub(crate) fn without(&self, queues: &[QueueId]) -> Destinations {
        // A fleet can have thousands of full queues.
        let mut queues = queues.to_vec();
        queues.sort_unstable();
        let is_other = |destination: &&Destination| match destination {
            Destination::Queue(queue) => queues.binary_search(queue).is_err(),
            Destination::Partition(_) | Destination::Timer(_) => true,
        };
        let rest = self.as_slice().iter().filter(is_other);
        Destinations::Many(rest.copied().collect())
    }

    /// The destinations in one shard; `None` if there are none.
    #[inline(always)]
    pub(crate) fn within(all: &[Destination], shard: ShardId) -> Option<Destinations> {
        if let [only] = all {
            return (only.shard() == shard).then_some(Destinations::One(*only));
        }
        let mut mine = all
            .iter()
            .copied()
            .filter(|destination| destination.shard() == shard)
            .peekable();
        mine.peek().is_some().then(|| mine.collect())
    }

    pub fn as_slice(&self) -> &[Destination] {
        match self {
            Destinations::One(one) => std::slice::from_ref(one),
            Destinations::Many(many) => many,
            Destinations::Keyed(keyed) => &keyed.destinations,
        }
    }

    /// The same destinations with the keys by which their queues recognise the message.
    pub fn with_keys(self, keys: Vec<KeyInQueue>) -> Destinations {
        match keys.is_empty() {
            true => self,
            false => Destinations::Keyed(Box::new(KeyedDestinations {
                destinations: self.as_slice().into(),
                keys: keys.into(),
            })),
        }
    }

    pub fn keys(&self) -> &[KeyInQueue] {
        match self {
            Destinations::One(_) | Destinations::Many(_) => &[],
            Destinations::Keyed(keyed) => &keyed.keys,
        }
    }
}

impl FromIterator<Destination> for Destinations {
    /// # Panics
    ///
    /// If it is empty: a message without a destination is not stored.
    fn from_iter<I: IntoIterator<Item = Destination>>(iter: I) -> Destinations {
        let mut iter = iter.into_iter();
        let first = iter.next().expect("a stored message has a destination");
        match iter.next() {
            None => Destinations::One(first),
            Some(second) => Destinations::Many([first, second].into_iter().chain(iter).collect()),
        }
    }
}

/// The space that a message batch needs. Powers of two, as when vectors grow: then the allocator
/// can use the blocks of earlier batches again.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BatchSize {
    pub messages: usize,
    pub record_bytes: usize,
}

impl BatchSize {
    /// Larger batches grow from here, which costs little for each message.
    const RECORD_BYTES_MAX: usize = 64 << 10;

    /// A read may offer a huge frame, or many without messages.
    const READ_BYTES_MAX: usize = 512 << 10;

    /// The space for the messages in a read, with their envelopes. `None` for a small one.
    pub fn record_bytes_of_read(bytes: usize) -> Option<usize> {
        let bytes = bytes.min(Self::READ_BYTES_MAX);
        (bytes >= Self::RECORD_BYTES_MAX).then_some(bytes + bytes / 8)
    }

    pub fn of(batch: &MessageBatch) -> BatchSize {
        let record_bytes = batch.records.len().next_power_of_two();
        BatchSize {
            messages: batch.heads.len().next_power_of_two(),
            record_bytes: record_bytes.min(Self::RECORD_BYTES_MAX),
        }
    }
}

/// Up to 4096 messages, their records back to back. A batch becomes one log entry.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MessageBatch {
    pub records: PaddedBytes,
    pub heads: Vec<MessageHead>,
    /// The number of destinations of the messages that have several.
    destinations: usize,
    /// The size of the bodies that have no place in `records` yet.
    pub(crate) gap_bytes: usize,
    /// The bodies that have their place, and are not copied to it yet.
    pub(crate) late: LateBodies,
}

impl MessageBatch {
    /// A slot has 12 bits.
    pub const MESSAGES_MAX: usize = 4096;
    /// A batch takes no more messages when it has reached this size. A single message can be
    /// larger.
    pub const BYTES_MAX: usize = 8 << 20;
    /// The same for a transaction, and for messages of the broker that must be stored together.
    pub const TRANSACTION_BYTES_MAX: usize = 256 << 20;
    /// The most that a destination with its de-duplication key takes in the log.
    pub const DESTINATION_BYTES_MAX: usize = 48;

    pub(super) fn with_space(size: BatchSize) -> MessageBatch {
        MessageBatch {
            records: Vec::with_capacity(size.record_bytes).into(),
            heads: Vec::with_capacity(size.messages),
            destinations: 0,
            gap_bytes: 0,
            late: LateBodies::default(),
        }
    }

    /// The size of the records, and of their lists of destinations.
    pub(crate) fn bytes(&self) -> usize {
        self.records.len() + self.gap_bytes + self.destinations * Self::DESTINATION_BYTES_MAX
    }

    /// The work of adding the messages with several destinations to their queues.
    pub(crate) fn fan_out_cost(&self) -> u64 {
        self.destinations as u64 * cost::DESTINATION
    }

    /// Adds a message and returns its slot. The parts of `native` are written back to back after
    /// the envelope.
    #[inline(always)]
    pub(crate) fn push(
        &mut self,
        envelope: &Envelope<'_>,
        native: &[&[u8]],
        summary: IndexSummary,
        destinations: Destinations,
    ) -> u16 {
        let records = self.records.end_mut();
        let start = records.len();
        envelope.encode(records);
        for part in native {
            records.extend_from_slice(part);
        }
        let size = u32::try_from(records.len() - start).expect("a record fits 4 GB");
        self.push_head(MessageHead {
            size,
            summary,
            destinations,
        })
    }

    /// Its record is the last one. Returns its slot.
    #[inline(always)]
    pub(super) fn push_head(&mut self, head: MessageHead) -> u16 {
        if !matches!(head.destinations, Destinations::One(_)) {
            self.destinations +=
                head.destinations.as_slice().len() + head.destinations.keys().len();
        }
        self.heads.push(head);
        (self.heads.len() - 1) as u16
    }

    /// Like [`MessageBatch::push`], with a gap of `gap_bytes` between two lists of parts. Also returns the offset of
    /// the gap. No record may be read until the gaps are closed.
    pub(crate) fn push_with_gap(
        &mut self,
        envelope: &Envelope<'_>,
        (before, gap_bytes, behind): (&[&[u8]], usize, &[&[u8]]),
        summary: IndexSummary,
        destinations: Destinations,
    ) -> (u16, usize) {
        let slot = self.push(envelope, &[before, behind].concat(), summary, destinations);
        let size = &mut self.heads[usize::from(slot)].size;
        *size = u32::try_from(*size as usize + gap_bytes).expect("a record fits 4 GB");
        self.gap_bytes += gap_bytes;
        let behind_bytes: usize = behind.iter().map(|part| part.len()).sum();
        (slot, self.records.len() - behind_bytes)
    }

    /// Closes all gaps with [`LateBodies`].
    #[cold]
    pub(crate) fn close_gaps_late(&mut self, gaps: Vec<BodyGap>) {
        let (records, late) = LateBodies::insert(&self.records, gaps);
        (self.records, self.late, self.gap_bytes) = (records.into(), late, 0);
    }

    /// Must precede the reading of a body.
    pub(crate) fn fill_bodies(&mut self) {
        self.late.fill(&mut self.records);
    }
}

/// The byte range of each record in a batch.
pub fn record_ranges(heads: &[MessageHead]) -> impl Iterator<Item = Range<usize>> + '_ {
    let mut start = 0;
    heads.iter().map(move |head| {
        let end = start + head.size as usize;
        let range = start..end;
        start = end;
        range
    })
}
