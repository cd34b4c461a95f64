//! Output of the node: events for sessions, entries for the log, loads for the readers.

use std::ops::Range;
use std::sync::Arc;

use crate::bookmark::Bookmark;
use crate::command_batch::{KeySearch, LeaseAnswer, MessageHead};
use crate::declaration_series::SeriesOutcome;
use crate::hand_off::HandOffEvent;
use crate::id::{
    ConsumerGroupId, ConsumerId, Index, MessageRef, Millis, NamespaceId, PartitionId, Position,
    QueueId, SessionId, ShardId, Token,
};
use crate::identity::IdentityPage;
use crate::index_entry::IndexEntry;
use crate::late_bodies::LateBodies;
use crate::message_group::InMessageGroup;
use crate::padded_bytes::PaddedBytes;
use crate::properties::Properties;
use crate::queue_history::{HistoryPage, ReplayedCopy};
use crate::record::{DeathReason, Record};
use crate::refusal::Refusal;
use crate::retained::RetainedPage;
use crate::schedule::{CronRule, JobCopy, JobOccurrence, RewrittenMessage, Schedule};
use crate::shard_state::{Bucket, ReleaseCounts};
use crate::shared_bytes::SharedBytes;
use crate::streams::{ChunkDelivery, StreamBounds};
use crate::timeline::MessageIdentity;
use crate::topology::{TopologyAnswer, TopologyChange, TopologyFact, UserSpec};

/// An event for one session, except [`Event::Changed`], which goes to every front end.
#[derive(Clone, PartialEq, Debug)]
pub enum Event {
    /// The answer to the command with this token.
    Done {
        session: SessionId,
        token: Token,
        result: Result<CommandAnswer, Refusal>,
    },
    /// A published message is stored. It is already durable if it is persistent or if a partition
    /// holds it.
    Stored {
        session: SessionId,
        token: Token,
        message: MessageRef,
        at: Option<(PartitionId, Position)>,
    },
    /// A published message was not stored: its queues or its address were deleted after it was
    /// routed. Its record can be read without waiting.
    Unroutable {
        session: SessionId,
        token: Token,
        message: MessageRef,
    },
    /// What consumers have [attached](crate::command_batch::AnnotatedOutcome) to the message of the `Deliver` that
    /// follows. It replaces the annotations in the envelope.
    Annotated {
        session: SessionId,
        consumer: ConsumerId,
        annotations: Arc<[u8]>,
    },
    Deliver(Delivery),
    /// The next messages for a [subscription](crate::streams::StreamCommand::Subscribe).
    Chunk {
        session: SessionId,
        consumer: ConsumerId,
        chunk: Box<ChunkDelivery>,
    },
    /// The answer to `Get`: the message, if there was one, and the number of messages that are
    /// still ready.
    Got {
        session: SessionId,
        token: Token,
        delivery: Option<Delivery>,
        ready: u64,
    },
    /// A fetch would now return a message.
    Ready {
        session: SessionId,
        consumer: ConsumerId,
    },
    /// A browsing consumer has reached the end of the queue.
    BrowseEnded {
        session: SessionId,
        consumer: ConsumerId,
    },
    /// The answer to `Drain`, after its last delivery. The consumer has no credit.
    Drained {
        session: SessionId,
        consumer: ConsumerId,
        token: Token,
    },
    /// Whether a single active consumer is the one that is served. It precedes the deliveries.
    ActiveChanged {
        session: SessionId,
        consumer: ConsumerId,
        is_active: bool,
    },
    /// The queue was deleted, and its consumer with it.
    Cancelled {
        session: SessionId,
        consumer: ConsumerId,
    },
    /// These deliveries were not settled in time, so they were returned to the queue. The consumer
    /// gets nothing more until it has new credit.
    TimedOut {
        session: SessionId,
        consumer: ConsumerId,
        queue: QueueId,
        positions: Vec<Position>,
        timeout_ms: u64,
    },
    /// The answer to `Read`.
    Read {
        session: SessionId,
        token: Token,
        result: ReadResult,
    },
    /// A message has expired, was dead-lettered, or was dropped above a length limit. Only a session that watches
    /// removals gets this, when the removal is decided; it may not be durable yet.
    Removed {
        session: SessionId,
        removed: RemovedMessage,
    },
    /// The topology has changed.
    Changed(Arc<TopologyFact>),
}

impl Event {
    /// The session that receives the event; `None` if every front end does.
    pub fn session(&self) -> Option<SessionId> {
        match self {
            Event::Deliver(delivery) => Some(delivery.session),
            Event::Done { session, .. }
            | Event::Stored { session, .. }
            | Event::Unroutable { session, .. }
            | Event::Got { session, .. }
            | Event::Ready { session, .. }
            | Event::BrowseEnded { session, .. }
            | Event::Annotated { session, .. }
            | Event::Drained { session, .. }
            | Event::Chunk { session, .. }
            | Event::ActiveChanged { session, .. }
            | Event::Cancelled { session, .. }
            | Event::TimedOut { session, .. }
            | Event::Removed { session, .. }
            | Event::Read { session, .. } => Some(*session),
            Event::Changed(_) => None,
        }
    }
}

/// Its record can be read without waiting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RemovedMessage {
    pub queue: QueueId,
    pub message: MessageRef,
    pub reason: DeathReason,
    pub is_dead_lettered: bool,
}

/// The answer to a successful command.
#[derive(Clone, PartialEq, Debug)]
pub enum CommandAnswer {
    Done,
    Topology(TopologyAnswer),
    /// One answer for each change, in order.
    Changes(Vec<TopologyAnswer>),
    Series(Box<SeriesOutcome>),
    /// The queue, as it was before its deletion.
    Deleted(QueueStatus),
    Purged {
        messages: u64,
    },
    Status(QueueStatus),
    /// All messages of a queue, with those that consumers hold. The size of a long queue is an estimate.
    Measured {
        messages: u64,
        body_bytes: u64,
        /// The same two numbers for the persistent ones.
        persistent: (u64, u64),
    },
    /// The prepared branches, by name.
    Branches(Vec<BranchReport>),
    Bounds(PartitionBounds),
    StreamBounds(StreamBounds),
    Offset(Option<Position>),
    Lease(LeaseAnswer),
    Cursors(Vec<(PartitionId, ConsumerGroupId, Position)>),
    Figures(Box<LogFigures>),
    Message(MessageRef),
    /// Oldest first.
    Found(Vec<FoundMessage>),
    /// The messages of a search by key that has skipped a part of the log, oldest first.
    FoundPartly(Vec<FoundMessage>),
    Delayed(DelayedMessages),
    Identities(Box<IdentityPage>),
    Occurred(Box<JobOccurrence>),
    Bookmark(Box<Bookmark>),
    /// Sorted by name.
    QueueBookmarks(Vec<(Arc<str>, u64)>),
    Retained(Box<RetainedPage>),
    History(Box<HistoryPage>),
    /// The log entry that has the mark of a recall.
    Marked(Index),
    /// The number of a replay.
    Replay(u64),
    /// It answers no command, and no front end gets it.
    HandOff(Box<HandOffEvent>),
}

/// Figures about the whole log, over all namespaces.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogFigures {
    /// When the oldest message of all partitions was stored.
    pub oldest_time: Option<Millis>,
    /// The ids of all live messages are in this range.
    pub messages: Range<MessageRef>,
    /// The delayed messages that have not fired, also the recalled ones.
    pub delayed: u64,
    /// The recalls whose time has not come. A recall may name no message.
    pub recalled: u64,
    /// For how long the next delayed message has been due, to 64 ms.
    pub overdue_ms: u64,
    pub fired_per_second: u64,
}

/// A part of the list of delayed messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DelayedMessages {
    pub messages: Vec<DelayedMessage>,
    /// Where the list continues; `None` at its end.
    pub next: Option<DelayedPlace>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DelayedMessage {
    pub message: MessageRef,
    pub due: Millis,
    /// The message was due, and waits for room in a queue.
    pub awaits_room: bool,
    /// An address holds it, and routes it when it is due.
    pub is_held: bool,
}

/// A place in the list of delayed messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DelayedPlace {
    pub(crate) bucket: Bucket,
    pub(crate) position: Position,
}

impl DelayedPlace {
    /// Reads what [`Display`](std::fmt::Display) writes.
    pub fn parse(text: &str) -> Option<DelayedPlace> {
        let (bucket, position) = text.split_once('.')?;
        Some(DelayedPlace {
            bucket: Bucket::from_number(bucket.parse().ok()?),
            position: Position(position.parse().ok()?),
        })
    }
}

impl std::fmt::Display for DelayedPlace {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}.{}", self.bucket.as_number(), self.position.0)
    }
}

/// A prepared branch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BranchReport {
    pub name: Arc<str>,
    pub user: Arc<str>,
    /// No other branch ever has this number.
    pub transaction: u64,
    /// When it was prepared.
    pub time: Millis,
    pub sends: u64,
    pub acknowledgements: u64,
    /// The queues that it uses, sorted.
    pub queues: Arc<[QueueId]>,
    /// The branch also sends to partitions, or messages that are routed after the commit or to no queue.
    pub has_other_sends: bool,
}

/// A message in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FoundMessage {
    pub message: MessageRef,
    pub partition: PartitionId,
    pub position: Position,
}

/// Message and consumer counts of a queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QueueStatus {
    pub ready: u64,
    /// Delivered, or acknowledged by a prepared branch.
    pub unsettled: u64,
    /// Returned messages that are ready again after a delay. Reports and deletions also count those that wait for
    /// their delivery time.
    pub delayed: u64,
    /// Dead letters that stay in the queue until their targets accept them.
    pub undelivered: u64,
    /// Delayed messages that are due and wait for room. They are not in the queue yet. Only reports
    /// and deletions count them.
    pub awaiting_room: u64,
    pub consumers: u32,
}

impl QueueStatus {
    /// All messages in the queue.
    pub fn messages(&self) -> u64 {
        self.ready + self.unsettled + self.delayed + self.undelivered
    }

    /// All messages that are lost if the queue is deleted.
    pub fn lost_with_queue(&self) -> u64 {
        self.messages() + self.awaiting_room
    }
}

/// The first and the next offset of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PartitionBounds {
    /// The oldest offset that is still stored.
    pub first: Position,
    /// The offset of the newest message.
    pub last: Option<Position>,
    /// The offset that the next message gets.
    pub next: Position,
    /// Without the [holes](crate::offsets) between the offsets.
    pub messages: u64,
    /// Retention has removed messages.
    pub is_trimmed: bool,
    /// The oldest message that is still stored; its record has the time when it was stored.
    pub earliest: Option<MessageRef>,
}

impl PartitionBounds {
    /// Where a new group begins, if retention has removed nothing and there are fewer messages than `few`.
    pub fn start_if_fewer(&self, few: u64) -> Option<Position> {
        (!self.is_trimmed && self.messages < few).then_some(self.first)
    }

    /// The number of messages from an offset on. Between two holes it can be too high, but never above `messages`.
    pub fn estimate_from(&self, offset: Position) -> u64 {
        let end = self.last.map_or(0, |last| last.next().0);
        let (before, after) = (
            offset.0.saturating_sub(self.first.0),
            end.saturating_sub(offset.0),
        );
        match after > self.messages {
            true => self.messages.checked_sub(before).unwrap_or(self.messages),
            false => after,
        }
    }
}

/// A message delivered to a consumer. Its record can be read without waiting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delivery {
    pub session: SessionId,
    pub consumer: ConsumerId,
    pub queue: QueueId,
    pub position: Position,
    pub message: MessageRef,
    /// Its place in a packed record, for [`Record::decode_at`]; else 0.
    pub packed_at: u16,
    /// The message was delivered before.
    pub redelivered: bool,
    pub counts: ReleaseCounts,
    pub in_message_group: InMessageGroup,
}

/// The result of reading a partition.
#[derive(Clone, PartialEq, Debug)]
pub struct ReadResult {
    pub outcome: ReadOutcome,
    /// The offset from which to continue.
    pub next: Position,
    pub bounds: PartitionBounds,
    /// The read began at a [foreign](crate::shard_state::ShardState::is_foreign) offset, and has only found the end
    /// of the hole. A group should continue at its cursor, which such offsets do not advance.
    pub is_foreign: bool,
    /// Their records can be read without waiting.
    pub messages: Vec<(Position, MessageRef)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadOutcome {
    Found,
    /// Messages were scanned, but none matched.
    NoneMatched,
    /// The offset is the end of the partition; no message arrived while waiting.
    AtEnd,
    /// The offset is past the end.
    PastEnd,
    /// Retention has already removed this offset.
    BeforeFirst,
    /// The partition never held a message.
    Empty,
}

/// One entry for the log, or for memory if the shard has no log.
#[derive(Clone, PartialEq, Debug)]
pub struct ShardEntry {
    pub shard: ShardId,
    pub index: Index,
    pub time: Millis,
    /// The records back to back; `heads` has their sizes.
    pub records: PaddedBytes,
    /// What is still missing in `records`. An entry of the log is applied only when it is synced, then.
    pub late: LateBodies,
    pub heads: Arc<[MessageHead]>,
    /// Encoded facts.
    pub facts: Vec<u8>,
    /// A client waits for something in this entry to be durable.
    pub must_sync: bool,
    /// The entry frees space, so it is written even when the disk is full.
    pub essential: bool,
}

impl ShardEntry {
    /// Copies the late bodies at once.
    pub fn fill_bodies(&mut self) {
        self.late.fill(&mut self.records);
    }
}

/// Names a page of index entries in the page file, or in the spill file of the volatile shard.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PageSlot(pub u64);

impl PageSlot {
    /// The highest bit marks pages of the volatile shard, so that the slot alone names its file.
    const VOLATILE: u64 = 1 << 63;

    /// A page of the volatile shard.
    pub fn volatile(number: u64) -> PageSlot {
        PageSlot(number | Self::VOLATILE)
    }

    pub fn is_volatile(self) -> bool {
        self.0 & Self::VOLATILE != 0
    }
}

/// What must be read before the node can continue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Load {
    /// Each record is answered by [`Node::record_loaded`](crate::node::Node::record_loaded),
    /// [`Node::record_gone`](crate::node::Node::record_gone) or [`Node::record_lost`](crate::node::Node::record_lost).
    Records(Vec<MessageRef>),
    /// Answered by [`Node::page_loaded`](crate::node::Node::page_loaded).
    Page(PageSlot),
    /// Answered by [`Node::candidates`](crate::node::Node::candidates) with the same number.
    Candidates { number: u64, query: Query },
}

/// A search for messages in the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Query {
    Message(MessageRef),
    /// The newest messages with a key, newest first.
    Key {
        search: KeySearch,
        /// Only messages of this log entry and later ones.
        from: Index,
        /// Only messages older than this one.
        before: MessageRef,
    },
}

/// A message found in the log, with its data as written by [`MessageHead::encode_meta`]. The shard
/// state decides whether a partition still holds it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LookupCandidate {
    pub message: MessageRef,
    pub meta: Box<[u8]>,
}

/// The output of one step of the node, in order.
#[derive(Debug, Default)]
pub struct Effects {
    pub entries: Vec<ShardEntry>,
    pub events: Vec<Event>,
    pub loads: Vec<Load>,
    /// Messages of the volatile shard that no queue holds any more.
    pub released: Vec<MessageRef>,
    /// Acknowledged messages whose records the log need not write. If it omits one, it must write this head.
    pub omitted: Vec<(MessageRef, MessageHead)>,
    /// Pages of the volatile shard that are no longer used.
    pub freed: Vec<PageSlot>,
    /// The queue of each volatile message that was dropped because of damage.
    pub damaged: Vec<QueueId>,
    /// For a record of who changed what.
    pub changes: Vec<ReportedChange>,
}

/// A change that a session requested or caused, and whether it was refused.
#[derive(Debug)]
pub struct ReportedChange {
    /// `None` if no session caused it.
    pub session: Option<SessionId>,
    pub namespace: NamespaceId,
    pub action: ReportedAction,
    /// Whether the object belongs to a session, or is deleted after its last use.
    pub is_temporary: bool,
    /// Messages that were deleted with it.
    pub messages: u64,
    /// The user as it was before this change of it.
    pub replaced_user: Option<Arc<UserSpec>>,
    pub result: Result<(), Refusal>,
}

#[derive(Debug)]
pub enum ReportedAction {
    Change(TopologyChange),
    /// All messages of a queue that no consumer held were deleted.
    Purge(Arc<str>),
    /// A queue was deleted because it was not used for its idle limit.
    Expire(Arc<str>),
    /// A queue with messages was deleted with its last consumer, or with its session.
    AutoDelete(Arc<str>),
}

/// Delayed messages whose address was deleted. They are lost, unless it exists again when they are
/// due.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OrphanedMessages {
    pub namespace: NamespaceId,
    pub address: Arc<str>,
    pub messages: u64,
    /// The namespace was deleted, too, so the address cannot exist again.
    pub is_final: bool,
}

impl dyn Records + '_ {
    /// Shares a body that is [large](SharedBytes::is_large) and part of its record. The caller copies any other.
    #[inline]
    pub fn large_body(&self, message: MessageRef, body: &[u8]) -> Option<SharedBytes> {
        if body.len() < SharedBytes::LARGE_BYTES {
            return None;
        }
        self.share(message, body).filter(SharedBytes::is_large)
    }
}

/// A smaller record is converted when it is delivered, unless its body inflates to more than
/// [`INFLATED_IN_TURN_BYTES_MAX`].
pub const CONVERTED_AHEAD_BYTES_MIN: usize = 16 << 10;
/// Inflating this much takes about one [share](crate::work::SHARE) of work.
pub const INFLATED_IN_TURN_BYTES_MAX: u64 = 256 << 10;

/// Access to the records that are in memory.
pub trait Records {
    /// A stored record, if it is in memory.
    fn record(&self, message: MessageRef) -> Option<&[u8]>;

    /// Whether a record that is not in memory is damaged and set aside, so that readers must skip it.
    fn is_lost(&self, _message: MessageRef) -> bool {
        false
    }

    /// A part of that record, for a socket. `None`: it must be copied.
    fn share(&self, _message: MessageRef, _part: &[u8]) -> Option<SharedBytes> {
        None
    }

    /// Whether a delivery must wait, because its message is converted for this receiver on another thread.
    /// [`Node::conversion_ended`](crate::node::Node::conversion_ended) follows. It is asked from
    /// [`CONVERTED_AHEAD_BYTES_MIN`] on, and beyond [`INFLATED_IN_TURN_BYTES_MAX`].
    fn awaits_conversion(&self, _message: MessageRef, _receiver: SessionId) -> bool {
        false
    }

    /// The result of that conversion. `None`: the front end converts the message itself.
    fn converted(&self, _message: MessageRef, _receiver: SessionId) -> Option<&dyn std::any::Any> {
        None
    }

    /// Passes the properties of a record to `look`.
    fn with_properties(&self, record: &Record<'_>, visit: &mut dyn FnMut(&dyn Properties));

    /// The range of the body in a message of a packed record, which nobody has read so far.
    fn body_of_packed(&self, message: &[u8]) -> Range<u32> {
        0..message.len() as u32
    }

    /// Whether a record has a compressed body, which its conversion inflates.
    fn may_inflate(&self, _record: &[u8]) -> bool {
        false
    }

    /// Whether the body may be [too large for a partition](crate::partition_body). It does not read the body.
    fn may_exceed_partition(&self, _record: &Record<'_>) -> bool {
        false
    }

    /// The size of such a body once it is converted for the readers of a partition.
    fn body_bytes_in_partition(&self, record: &Record<'_>) -> usize {
        record.envelope.body.len()
    }

    /// The size of a compressed body once it is inflated for this receiver; 0 if it is not. Beyond
    /// [`INFLATED_IN_TURN_BYTES_MAX`], it may be an upper bound. A delivery counts this in addition to its record.
    fn inflated_bytes(&self, _message: MessageRef, _record: &[u8], _receiver: SessionId) -> u64 {
        0
    }

    /// `false` if a record with a body of this size has no sampled trace. While such messages are recorded, it is asked
    /// of each, and spares most their decoding.
    fn may_be_sampled(&self, _record: &[u8], _body_bytes: u32) -> bool {
        true
    }

    /// The id of the message's trace, if that is sampled.
    fn sampled_trace(&self, _record: &Record<'_>) -> Option<[u8; 16]> {
        None
    }

    /// What the [timeline](crate::timeline) of a message is found by.
    fn identity(&self, _record: &Record<'_>) -> MessageIdentity {
        MessageIdentity::default()
    }

    /// The message of a job as its receivers get it; `None` if that is the stored one.
    fn copy_of_job(
        &self,
        _record: &Record<'_>,
        _schedule: &Schedule<'_>,
        _copy: JobCopy<'_>,
    ) -> Option<RewrittenMessage> {
        None
    }

    /// A replayed message as its receivers get it: it names the replay, and has no time to live. `None` if the stored
    /// one cannot be changed. A [large](SharedBytes::LARGE_BYTES) body may be zeros behind its
    /// [start](LateBodies::EARLY_BYTES).
    fn replayed_copy(&self, _record: &Record<'_>, _copy: ReplayedCopy) -> Option<RewrittenMessage> {
        None
    }

    /// The first time of a rule that is later than `after`; `None` if the rule is not understood.
    fn next_cron_time(&self, _rule: CronRule<'_>, _after: Millis) -> Option<Millis> {
        None
    }
}

/// The bytes of a page as stored in the page file.
pub fn page_bytes(entries: &[IndexEntry]) -> Vec<u8> {
    entries.iter().flat_map(|entry| entry.to_bytes()).collect()
}
