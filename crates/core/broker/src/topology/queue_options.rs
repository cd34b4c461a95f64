//! What the declaration of a queue or a policy decides about its messages and consumers.

use std::ops::{Deref, DerefMut};
use std::sync::{Arc, LazyLock};

use super::deduplication::DeduplicationSpec;
use crate::message_group::GroupBy;
use crate::record::DeathReason;

/// The type of a queue. Operators list it, and policies select queues by it. What it means for
/// messages and consumers is in the options.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum QueueType {
    #[default]
    Classic,
    Quorum,
    Stream,
}

impl QueueType {
    pub const ALL: [QueueType; 3] = [QueueType::Classic, QueueType::Quorum, QueueType::Stream];

    pub fn name(self) -> &'static str {
        match self {
            QueueType::Classic => "classic",
            QueueType::Quorum => "quorum",
            QueueType::Stream => "stream",
        }
    }

    pub fn from_name(name: &str) -> Option<QueueType> {
        QueueType::ALL
            .into_iter()
            .find(|known| known.name() == name)
    }
}

/// The options of a queue.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct QueueOptions {
    pub message_ttl_ms: Option<u64>,
    /// Messages are delivered in the order of their priorities, from this one down to 0. Higher
    /// priorities count as this one. `None` for the order of arrival.
    pub priority_max: Option<u8>,
    /// The priority of messages without one.
    pub priority_default: u8,
    /// Lower priorities count as this one.
    pub priority_min: u8,
    pub returns: QueueReturns,
    /// The queue is deleted after this time without consumers, declarations and fetches.
    pub idle_ms: Option<u64>,
    pub dead_letter: Option<DeadLetter>,
    pub dead_letter_strategy: Option<DeadLetterStrategy>,
    /// Only one consumer is served; the others wait until it is detached.
    pub single_active_consumer: bool,
    /// Messages with the same key are delivered one at a time, in order. Only a policy sets it.
    pub group_by: Option<Arc<GroupBy>>,
    /// The maximum number of ready messages.
    pub messages_max: Option<u64>,
    /// The maximum total body size of the ready messages. In a stream, that of its records.
    pub body_bytes_max: Option<u64>,
    /// How long a stream retains its messages.
    pub age_ms_max: Option<u64>,
    /// The maximum number of ready messages beyond the credit of the consumers.
    pub pending_max: Option<u64>,
    /// Above `pending_max`, only transient messages are dropped.
    pub pending_keeps_persistent: bool,
    /// What happens above these limits; `None` means [`Overflow::DropHead`].
    pub overflow: Option<Overflow>,
    /// `None` if the queue stores duplicates like other messages.
    pub deduplication: Option<Arc<DeduplicationSpec>>,
    /// How long a consumer may take to settle a delivery. The front end applies it to the consumers
    /// that it attaches.
    pub ack_timeout_ms: Option<u64>,
    /// The front end answers a late settlement with an error, instead of only detaching the consumer.
    pub ack_timeout_is_error: bool,
    /// `None` means the defaults.
    pub removal: Option<Arc<RemovalOptions>>,
    /// How long the queue keeps settled messages in its [history](crate::queue_history).
    pub history_ms: Option<u64>,
    /// The maximum size of their records. With neither of the two, the queue has no history.
    pub history_bytes_max: Option<u64>,
    /// The maximum number of deliveries per second, to all consumers together. Only a policy sets it.
    pub delivery_rate: Option<u64>,
    /// `None` if the first consumer is served at once.
    pub dispatch_start: Option<DispatchStart>,
}

/// How long deliveries wait when a queue without consumers gets one, so that message groups are spread over several.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DispatchStart {
    /// This many consumers end the wait. 0 if no number does.
    pub consumers: u32,
    pub wait_ms: u32,
}

impl DispatchStart {
    pub fn is_reached_by(self, consumers: usize) -> bool {
        (1..=consumers).contains(&(self.consumers as usize))
    }
}

/// Refines how messages leave a queue without being consumed, and when an idle queue is deleted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RemovalOptions {
    /// Without a dead-letter target, a rejected message is dropped even if its consumer names a fallback.
    pub ignores_fallback: bool,
    /// Expired messages are not dead-lettered.
    pub drops_expired: bool,
    /// A dead letter is persistent, whatever the message was.
    pub makes_persistent: bool,
    /// The time to live of a dead letter.
    pub dead_letter_ttl_ms: Option<u64>,
    /// The key of a dead letter is that of its message between these texts, unless that is too long for a name.
    pub key_affixes: Option<(Arc<str>, Arc<str>)>,
    /// Messages that are dropped above a length limit are reported even without a dead-letter target: see
    /// [`Event::Removed`](crate::event::Event::Removed).
    pub reports_overflow: bool,
    /// [`QueueOptions::idle_ms`] deletes the queue only if it is empty.
    pub is_idle_only_if_empty: bool,
}

impl RemovalOptions {
    /// As [`QueueOptions::removal`] has them.
    pub fn unless_default(self) -> Option<Arc<RemovalOptions>> {
        (self != RemovalOptions::default()).then(|| Arc::new(self))
    }
}

impl QueueOptions {
    pub fn has_history(&self) -> bool {
        self.history_ms.is_some() || self.history_bytes_max.is_some()
    }

    /// Whether an option is set that machine version 6 lacks.
    pub fn needs_seventh_version(&self) -> bool {
        let returns = &self.returns;
        returns.all_fail
            || returns.attempts_default.is_some()
            || self.priority_min > 0
            || self.ack_timeout_is_error
    }

    /// A limit of 0 for transient messages drops all of them while the queue has no consumer, and otherwise none.
    pub fn keeps_transient_for_consumers_only(&self) -> bool {
        self.pending_keeps_persistent && self.pending_max == Some(0)
    }

    /// Whether one of the removal options is set.
    pub fn has_removal(&self, option: impl FnOnce(&RemovalOptions) -> bool) -> bool {
        self.removal.as_deref().is_some_and(option)
    }

    /// Whether a message is removed for this reason by a limit that no setting has ordered.
    pub fn is_default_limit(&self, reason: DeathReason) -> bool {
        reason == DeathReason::AttemptsExhausted && self.returns.attempts_max.is_none()
    }

    /// Whether a dead letter stays in the queue until its targets have accepted it. A queue that
    /// drops messages for lack of space promises no such thing.
    pub fn keeps_dead_letters(&self) -> bool {
        self.dead_letter_strategy == Some(DeadLetterStrategy::AtLeastOnce)
            && self.overflow == Some(Overflow::Refuse)
    }
}

/// What happens to messages that consumers return.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReturnOptions {
    /// Returned messages are delivered before all others, in the order of their return, and all
    /// returns are counted. Otherwise messages return to their places, and the options below have
    /// no effect.
    pub first: bool,
    /// A message with more failed attempts is dead-lettered. Negative for no limit; `None` means
    /// `attempts_default`.
    pub attempts_max: Option<i64>,
    /// The limit that a policy replaces, even by a higher one. `None` means [`ReturnOptions::ATTEMPTS_MAX`].
    pub attempts_default: Option<i64>,
    /// Every counted return is a failed attempt.
    pub all_fail: bool,
    pub delay: RetryDelay,
}

impl ReturnOptions {
    pub const ATTEMPTS_MAX: u32 = 20;

    /// `None` for no limit.
    pub fn effective_attempts_max(&self) -> Option<u32> {
        let attempts_max = self.attempts_max.or(self.attempts_default);
        let attempts_max = attempts_max.unwrap_or(Self::ATTEMPTS_MAX.into());
        u32::try_from(attempts_max).ok().filter(|_| self.first)
    }
}

/// The [`ReturnOptions`] of a queue. Most queues have the defaults, which take no memory here.
#[derive(Clone, Eq, Debug, Default)]
pub struct QueueReturns(Option<Arc<ReturnOptions>>);

impl From<ReturnOptions> for QueueReturns {
    fn from(options: ReturnOptions) -> QueueReturns {
        QueueReturns((options != ReturnOptions::default()).then(|| Arc::new(options)))
    }
}

impl Deref for QueueReturns {
    type Target = ReturnOptions;

    fn deref(&self) -> &ReturnOptions {
        static DEFAULT: LazyLock<ReturnOptions> = LazyLock::new(ReturnOptions::default);
        self.0.as_deref().unwrap_or(&DEFAULT)
    }
}

impl DerefMut for QueueReturns {
    fn deref_mut(&mut self) -> &mut ReturnOptions {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl PartialEq for QueueReturns {
    fn eq(&self, other: &QueueReturns) -> bool {
        **self == **other
    }
}

/// What happens to a message for a full queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Overflow {
    /// The new message is stored, and the oldest ready messages are dropped or dead-lettered.
    #[default]
    DropHead,
    /// The new message is refused.
    Refuse,
    /// The new message is refused, and dead-lettered by the queue.
    RefuseAndDeadLetter,
}

/// How long a returned message waits until it is delivered again: `min_ms` for each failed attempt,
/// at most `max_ms`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RetryDelay {
    /// `None` for no delay.
    pub returns: Option<DelayedReturns>,
    /// Without it, there is no delay.
    pub min_ms: Option<u64>,
    /// `None` means `min_ms`.
    pub max_ms: Option<u64>,
}

/// The returned messages that wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DelayedReturns {
    Never,
    All,
    /// After a failed attempt.
    Failed,
    /// Without a failed attempt.
    NotFailed,
}

/// What happens to a dead letter that no target accepts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DeadLetterStrategy {
    /// The dead letter is dropped.
    AtMostOnce,
    /// See [`QueueOptions::keeps_dead_letters`].
    AtLeastOnce,
}

/// The target of rejected and expired messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeadLetter {
    pub address: Arc<str>,
    /// Replaces the message's own key.
    pub key: Option<Arc<str>>,
    /// Drops non-persistent messages instead of dead-lettering them.
    pub persistent_only: bool,
    /// If no queue has the name given by the key, creates an implicit durable one.
    pub create_queue: bool,
}

impl DeadLetter {
    /// The queue that takes the dead letters without a target, if no setting has ordered their removal. Each namespace
    /// gets one when it is needed. It is for operators, and has the messages of all other queues.
    pub const LAST_RESORT_QUEUE: &'static str = "amq.dead-letters";

    /// The target that is [`DeadLetter::LAST_RESORT_QUEUE`].
    pub fn last_resort() -> &'static DeadLetter {
        static TARGET: LazyLock<DeadLetter> = LazyLock::new(|| DeadLetter {
            address: "".into(),
            key: Some(DeadLetter::LAST_RESORT_QUEUE.into()),
            persistent_only: false,
            create_queue: false,
        });
        &TARGET
    }
}
