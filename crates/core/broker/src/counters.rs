//! Message counters, and the reports that contain them.
//!
//! Every counted object has counters of fixed size, which only its owner increments. They count
//! since the node began to lead, or since the object was created if that was later. They are in
//! memory only.

use crate::command_batch::AckMode;
use crate::event::{Delivery, QueueStatus};
use crate::id::{ConsumerGroupId, MessageRef, Millis, PartitionId, Position, SessionId};
use crate::record::DeathReason;

/// Deliveries to consumers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeliveryCounters {
    /// Includes redeliveries.
    pub delivered: u64,
    pub redelivered: u64,
    pub acknowledged: u64,
}

/// Where a message of a queue is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MessageState {
    /// No longer in the queue, or about to leave it.
    Settled,
    Ready,
    /// The session has not settled it yet.
    Delivered(SessionId),
    /// A consumer returned it. It is ready again later.
    Returning,
    /// A dead letter that stays in the queue until its targets accept it.
    Undelivered,
}

/// Messages from and to clients: of a channel, a connection or a protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClientCounters {
    /// Messages from producers, with or without a destination.
    pub published: u64,
    /// Their size in the format of the protocol, without frames.
    pub published_bytes: u64,
    /// The producer was told that the message is stored.
    pub confirmed: u64,
    /// The message had no destination and was returned to its producer.
    pub returned: u64,
    /// The message had no destination and was discarded.
    pub dropped: u64,
    pub deliveries: DeliveryCounters,
    pub methods: DeliveryMethods,
}

/// How clients got some of their deliveries. The others went to consumers that acknowledge them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeliveryMethods {
    /// To consumers, settled when they were sent.
    pub settled: u64,
    /// Single ones on request.
    pub fetched: u64,
    /// Single ones on request, settled when they were sent.
    pub fetched_settled: u64,
    /// Requests to a queue without ready messages.
    pub fetched_nothing: u64,
}

/// Messages from all producers of a protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ProducerCounters {
    /// Messages whose producer wanted a confirm, whether it has it yet or not.
    pub awaiting_confirm: u64,
    /// Destinations of all messages: a message to three queues counts three times.
    pub destinations: u64,
    pub body_sizes: BodySizes,
}

/// How many message bodies have which size.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BodySizes {
    /// One counter for each of [`BodySizes::LIMITS`], and one for larger bodies.
    pub counts: [u64; BodySizes::LIMITS.len() + 1],
    pub bytes: u64,
}

/// Messages of a queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QueueCounters {
    pub stored: StoredCounters,
    pub deliveries: DeliveryCounters,
    pub methods: DeliveryMethods,
    /// Messages that consumers rejected.
    pub rejected: u64,
    pub expired: u64,
    /// Messages that were purged, dropped for lack of space, or not stored because they were
    /// duplicates.
    pub dropped: u64,
    /// Messages that were sent to the dead-letter address. They also count as rejected, expired or
    /// dropped, except new messages that the full queue refused.
    pub dead_lettered: u64,
    /// Those of `dead_lettered` that went into a retry queue, or back from one.
    pub retried: u64,
    /// Dead letters that were lost instead, because their address led to no queue that accepted them.
    pub dead_letters_lost: u64,
    /// Messages that have left the history early, because a disk was filling.
    pub history_shed: u64,
}

/// Messages that queues sent to their dead-letter addresses.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeadLetterCounters {
    /// From classic queues.
    pub classic: DeathCounters,
    /// From quorum queues.
    pub quorum: DeathCounters,
    /// From quorum queues that keep a message until a target accepts it.
    pub kept: DeathCounters,
}

/// Dead-lettered messages, by reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeathCounters {
    pub rejected: u64,
    pub expired: u64,
    pub overflow: u64,
    pub attempts_exhausted: u64,
}

/// Messages that were stored in a queue or partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StoredCounters {
    pub messages: u64,
    /// The size of their records.
    pub bytes: u64,
}

/// Messages that producers sent to an address.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AddressCounters {
    pub published: u64,
    /// Those without a destination.
    pub unroutable: u64,
    /// Messages that the address holds now before it routes them. Only the node knows them: for a
    /// front end they are 0.
    pub held: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QueueReport {
    pub status: QueueStatus,
    pub counters: QueueCounters,
    /// Whether a consumer can receive another message.
    pub has_waiting_consumer: bool,
    /// Under order by key: messages wait, and unsettled ones hold the keys of all that the queue has looked at.
    pub waits_for_keys: bool,
    /// Ready messages that consumers have returned.
    pub returned: u64,
    pub held: Option<HeldDeliveries>,
    /// The last period in which the queue was too full.
    pub overflow: Option<TroublePeriod>,
    /// The last period in which its dead letters reached no queue and were lost.
    pub dead_letter_loss: Option<TroublePeriod>,
    /// The last message that it has delivered again and again, unless that is settled.
    pub redelivery_loop: Option<RedeliveryLoop>,
    /// `None` if the queue keeps no history.
    pub history: Option<crate::queue_history::HistorySize>,
}

/// Where the oldest messages of a queue are. Their records have their times.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct QueueHeads {
    /// The first message of the highest priority, even if a consumer holds it.
    pub first: Option<Position>,
    /// The first ready message of each priority, from the highest one on.
    pub ready: Vec<Position>,
    /// When the first waiting hand-off arrived. It is older than all stored messages, so the other fields are empty.
    pub handed_off: Option<Millis>,
    /// The oldest message of a stream. None of its messages waits, so the other fields are empty.
    pub retained: Option<Position>,
}

/// The deliveries of a queue that have been unsettled for the longest time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HeldDeliveries {
    pub messages: u64,
    /// All of them were delivered before, or at this time.
    pub since: Millis,
}

/// A time in which a queue has lost or refused messages again and again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TroublePeriod {
    pub since: Millis,
    last: Millis,
}

/// A message that returns to its queue again and again, without a delay.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RedeliveryLoop {
    pub message: LoopingMessage,
    /// How often it has returned.
    pub times: u64,
    pub since: Millis,
    pub last: Millis,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoopingMessage {
    /// It keeps its position. The record of a hand-off is not in the log.
    Requeued(Position, Option<MessageRef>),
    /// Consumers reject it, and its dead letter is routed to the same queue.
    DeadLettered,
}

/// The sizes of the messages in a queue, estimated if there are many.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QueueSizes {
    /// The size of the bodies of all messages.
    pub body_bytes: u64,
    /// The size of the messages that were delivered and are not settled.
    pub unsettled_bytes: u64,
    /// The size of the dead letters that wait for their targets.
    pub undelivered_bytes: u64,
    /// Messages that their publishers marked as persistent.
    pub persistent: u64,
    pub persistent_bytes: u64,
    /// What the queue needs in memory, without the messages themselves.
    pub memory_bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PartitionReport {
    /// The oldest offset that is still stored.
    pub first: Position,
    /// The offset that the next message gets.
    pub next: Position,
    /// Without the [holes](crate::offsets) between the two.
    pub messages: u64,
    pub stored: StoredCounters,
}

/// The cursor of a group in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CursorReport {
    pub partition: PartitionId,
    pub group: ConsumerGroupId,
    pub offset: Position,
    /// Otherwise the group has no cursor here, and `offset` is that of the oldest message.
    pub is_committed: bool,
    /// The offset that the next message of the partition gets.
    pub end: Position,
    /// The number of stored messages after the cursor, without those that were acknowledged one by one.
    pub lag: u64,
    /// The part of the lag that members have leased.
    pub leased: u64,
}

impl TroublePeriod {
    /// A period ends with a pause of this length.
    pub(crate) const PAUSE_MS: u64 = 60_000;

    pub fn has_ended(&self, now: Millis) -> bool {
        now.since(self.last) >= Self::PAUSE_MS
    }

    pub(crate) fn between(since: Millis, last: Millis) -> TroublePeriod {
        TroublePeriod { since, last }
    }

    /// Adds a message to the last period of a queue, or begins a new one.
    pub(crate) fn extend(period: &mut Option<Box<TroublePeriod>>, now: Millis) {
        let new = TroublePeriod::between(now, now);
        let period = period.get_or_insert_with(|| Box::new(new));
        match period.has_ended(now) {
            true => **period = new,
            false => period.last = now,
        }
    }
}

impl RedeliveryLoop {
    /// A loop ends with a pause of a minute. A slow one, as of a consumer that crashes and is started again, ends
    /// after three of its rounds.
    pub fn has_ended(&self, now: Millis) -> bool {
        let round_ms = self.last.since(self.since) / self.times.max(1);
        now.since(self.last) >= TroublePeriod::PAUSE_MS.max(3 * round_ms)
    }
}

impl DeathCounters {
    pub fn count(&mut self, reason: DeathReason) {
        *match reason {
            DeathReason::Rejected => &mut self.rejected,
            DeathReason::Expired => &mut self.expired,
            DeathReason::Overflow => &mut self.overflow,
            DeathReason::AttemptsExhausted => &mut self.attempts_exhausted,
        } += 1;
    }
}

impl ProducerCounters {
    /// Counts a message from a producer. Its destinations are counted separately.
    pub fn publish(&mut self, body_bytes: usize, awaits_confirm: bool) {
        self.awaiting_confirm += u64::from(awaits_confirm);
        self.body_sizes.count(body_bytes);
    }
}

impl BodySizes {
    /// The largest body of each class, in bytes.
    pub const LIMITS: [u64; 8] = [
        100,
        1_000,
        10_000,
        100_000,
        1_000_000,
        10_000_000,
        50_000_000,
        100_000_000,
    ];

    fn count(&mut self, bytes: usize) {
        let bytes = bytes as u64;
        let class = Self::LIMITS.iter().position(|limit| bytes <= *limit);
        self.counts[class.unwrap_or(Self::LIMITS.len())] += 1;
        self.bytes += bytes;
    }
}

impl StoredCounters {
    pub fn count(&mut self, size: u32) {
        self.messages += 1;
        self.bytes += u64::from(size);
    }

    pub fn add(&mut self, more: &StoredCounters) {
        self.messages += more.messages;
        self.bytes += more.bytes;
    }
}

impl QueueCounters {
    /// Messages that have left the queue, except moved ones.
    pub fn dequeued(&self) -> u64 {
        self.deliveries.acknowledged + self.rejected + self.expired + self.dropped
    }

    pub fn add(&mut self, more: &QueueCounters) {
        self.stored.add(&more.stored);
        self.deliveries.add(&more.deliveries);
        self.methods.add(&more.methods);
        self.rejected += more.rejected;
        self.expired += more.expired;
        self.dropped += more.dropped;
        self.dead_lettered += more.dead_lettered;
        self.retried += more.retried;
        self.dead_letters_lost += more.dead_letters_lost;
        self.history_shed += more.history_shed;
    }
}

impl AddressCounters {
    pub fn add(&mut self, more: &AddressCounters) {
        self.published += more.published;
        self.unroutable += more.unroutable;
        self.held += more.held;
    }
}

impl DeliveryCounters {
    pub fn count(&mut self, delivery: &Delivery) {
        self.delivered += 1;
        self.redelivered += u64::from(delivery.redelivered);
    }

    /// Counts a delivery that was settled when it was sent.
    pub fn count_settled(&mut self, delivery: &Delivery) {
        self.count(delivery);
        self.acknowledged += 1;
    }

    fn add(&mut self, more: &DeliveryCounters) {
        self.delivered += more.delivered;
        self.redelivered += more.redelivered;
        self.acknowledged += more.acknowledged;
    }
}

impl DeliveryMethods {
    /// Counts a delivery to a consumer. What a browser gets stays in the queue, and is no delivery.
    pub fn consume(&mut self, mode: AckMode) {
        match mode {
            AckMode::Auto | AckMode::OnSend => self.settled += 1,
            AckMode::Manual | AckMode::Batched | AckMode::Browse | AckMode::Inspect => {}
        }
    }

    /// Counts a delivery on request.
    pub fn fetch(&mut self, mode: AckMode) {
        match mode {
            AckMode::Manual | AckMode::Batched => self.fetched += 1,
            AckMode::Auto | AckMode::OnSend => self.fetched_settled += 1,
            AckMode::Browse | AckMode::Inspect => {}
        }
    }

    /// Deliveries to consumers that acknowledge them, of `delivered` in all.
    pub fn unsettled(&self, delivered: u64) -> u64 {
        delivered - self.settled - self.fetched - self.fetched_settled
    }

    fn add(&mut self, more: &DeliveryMethods) {
        self.settled += more.settled;
        self.fetched += more.fetched;
        self.fetched_settled += more.fetched_settled;
        self.fetched_nothing += more.fetched_nothing;
    }
}

impl ClientCounters {
    /// A message without a destination, which is returned to its producer or dropped.
    pub fn unroutable(bytes: usize, is_returned: bool) -> ClientCounters {
        ClientCounters {
            published: 1,
            published_bytes: bytes as u64,
            returned: u64::from(is_returned),
            dropped: u64::from(!is_returned),
            ..ClientCounters::default()
        }
    }

    /// Counts a message from a producer.
    pub fn publish(&mut self, bytes: usize) {
        self.published += 1;
        self.published_bytes += bytes as u64;
    }

    pub fn add(&mut self, more: &ClientCounters) {
        self.published += more.published;
        self.published_bytes += more.published_bytes;
        self.confirmed += more.confirmed;
        self.returned += more.returned;
        self.dropped += more.dropped;
        self.deliveries.add(&more.deliveries);
        self.methods.add(&more.methods);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_counts_in_the_smallest_class_that_it_fits() {
        let mut sizes = BodySizes::default();
        for bytes in [0, 100, 101, 1_000, 50_000_000, 100_000_000, 100_000_001] {
            sizes.count(bytes);
        }
        assert_eq!(sizes.counts, [2, 2, 0, 0, 0, 0, 1, 1, 1]);
        assert_eq!(sizes.bytes, 250_001_202);
    }
}
