//! The options of a queue that the messages of its shard depend on.

use std::ops::Bound;
use std::sync::Arc;

use super::{QueueState, ReleaseCounts, ShardState};
use crate::band::Band;
use crate::id::QueueId;
use crate::message_group::GroupBy;
use crate::topology::{
    DelayedReturns, DispatchStart, Overflow, QueueOptions, QueueSpec, QueueType, RetryDelay,
    ReturnOptions, Topology,
};

/// How many messages a partition or stream retains.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Retention {
    /// Older messages are removed.
    pub age_ms: Option<u64>,
    /// The oldest message is removed while the records of the others have this size.
    pub bytes_max: Option<u64>,
    /// No setting has ordered the age. While there is room, it removes no unread message of a partition.
    pub keeps_unread: bool,
}

impl Default for Retention {
    /// 72 hours, which clients of partitioned topics expect.
    fn default() -> Retention {
        Retention {
            age_ms: Some(72 * 3600 * 1000),
            bytes_max: None,
            keeps_unread: true,
        }
    }
}

/// The length limits of a queue. Only ready messages count.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LengthLimits {
    pub messages_max: Option<u64>,
    pub body_bytes_max: Option<u64>,
    pub pending_max: Option<u64>,
    pub pending_keeps_persistent: bool,
    /// See [`QueueOptions::keeps_transient_for_consumers_only`]. `pending_max` is `None` then.
    pub transient_needs_consumer: bool,
    pub overflow: Overflow,
    /// Dropped messages are dead-lettered or reported, so the node decides about each.
    pub has_dead_letter: bool,
}

impl LengthLimits {
    /// `None` if the options limit nothing.
    fn of(options: &QueueOptions) -> Option<LengthLimits> {
        let QueueOptions {
            messages_max,
            body_bytes_max,
            pending_max,
            pending_keeps_persistent,
            overflow,
            ..
        } = *options;
        let is_limited =
            messages_max.is_some() || body_bytes_max.is_some() || pending_max.is_some();
        let transient_needs_consumer = options.keeps_transient_for_consumers_only();
        is_limited.then_some(LengthLimits {
            messages_max,
            body_bytes_max,
            pending_max: pending_max.filter(|_| !transient_needs_consumer),
            transient_needs_consumer,
            pending_keeps_persistent,
            overflow: overflow.unwrap_or_default(),
            has_dead_letter: options.dead_letter.is_some()
                || options.has_removal(|it| it.reports_overflow),
        })
    }

    /// Whether a full queue refuses new messages, instead of dropping old ones.
    pub fn refuses(&self) -> bool {
        match self.overflow {
            Overflow::DropHead => false,
            Overflow::Refuse | Overflow::RefuseAndDeadLetter => true,
        }
    }
}

/// What holds the deliveries of a queue back.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeliveryLimits {
    pub is_paused: bool,
    pub per_second: Option<u64>,
    pub start: Option<DispatchStart>,
}

impl DeliveryLimits {
    /// `None` if nothing does.
    pub fn of(spec: &QueueSpec) -> Option<Box<DeliveryLimits>> {
        let options = spec.effective_options();
        let limits = DeliveryLimits {
            is_paused: spec.is_paused,
            per_second: options.delivery_rate,
            start: options.dispatch_start,
        };
        (limits != DeliveryLimits::default()).then(|| Box::new(limits))
    }
}

/// How a queue treats returned messages that it delivers before all others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReturnRules {
    /// A message with more failed attempts is dead-lettered.
    pub attempts_max: Option<u32>,
    /// Every counted return is a failed attempt.
    pub all_fail: bool,
    /// The queue has given up its default limit, so a poison message could block it for ever. From its second return
    /// on, a message waits for a moment, and others pass it.
    lets_others_pass: bool,
    delay: RetryDelay,
}

impl ReturnRules {
    /// `None` if returned messages get their places back.
    fn of(options: &ReturnOptions) -> Option<ReturnRules> {
        options.first.then(|| ReturnRules {
            attempts_max: options.effective_attempts_max(),
            all_fail: options.all_fail,
            lets_others_pass: options.attempts_default.is_some()
                && options.effective_attempts_max().is_none(),
            delay: options.delay,
        })
    }

    /// How long a message waits after its last release.
    pub fn delay_ms(&self, has_failed: bool, counts: ReleaseCounts) -> u64 {
        let RetryDelay {
            returns,
            min_ms,
            max_ms,
        } = self.delay;
        let is_delayed = match returns {
            None | Some(DelayedReturns::Never) => false,
            Some(DelayedReturns::All) => true,
            Some(DelayedReturns::Failed) => has_failed,
            Some(DelayedReturns::NotFailed) => !has_failed,
        };
        let min_ms = min_ms.filter(|_| is_delayed).unwrap_or(0);
        let delay_ms = min_ms.saturating_mul(u64::from(counts.attempts.max(1)));
        let passing_ms = u64::from(self.lets_others_pass && counts.releases > 1);
        delay_ms.min(max_ms.unwrap_or(min_ms)).max(passing_ms)
    }
}

/// The options that the messages of a queue depend on.
#[derive(Default)]
pub(super) struct EnforcedOptions {
    pub message_ttl_ms: Option<u64>,
    priority_max: Option<u8>,
    priority_default: u8,
    priority_min: u8,
    is_single_active: bool,
    group_by: Option<Arc<GroupBy>>,
    is_history: bool,
    has_dead_letter: bool,
    return_rules: Option<Box<ReturnRules>>,
    /// `None` if the queue has no limits.
    length_limits: Option<Box<LengthLimits>>,
    delivery_limits: Option<Box<DeliveryLimits>>,
    /// Present if and only if the queue is a stream.
    retention: Option<Box<Retention>>,
    keeps_history: bool,
    syncs_all: bool,
    pub has_backlog_arrived: bool,
}

impl EnforcedOptions {
    pub fn of(spec: &QueueSpec) -> EnforcedOptions {
        let options = &*spec.enforced_options();
        let syncs_all = match spec.queue_type {
            QueueType::Classic => false,
            QueueType::Quorum | QueueType::Stream => true,
        };
        if spec.queue_type == QueueType::Stream {
            return EnforcedOptions {
                retention: Some(Box::new(Retention {
                    age_ms: options.age_ms_max,
                    bytes_max: options.body_bytes_max,
                    keeps_unread: false,
                })),
                is_single_active: options.single_active_consumer,
                delivery_limits: DeliveryLimits::of(spec),
                syncs_all,
                ..EnforcedOptions::default()
            };
        }
        EnforcedOptions {
            message_ttl_ms: options.message_ttl_ms,
            priority_max: options.priority_max,
            priority_default: options.priority_default,
            priority_min: options.priority_min,
            is_single_active: options.single_active_consumer,
            group_by: options.group_by.clone(),
            is_history: spec.name.is_empty(),
            has_dead_letter: options.dead_letter.is_some(),
            return_rules: ReturnRules::of(&options.returns).map(Box::new),
            length_limits: LengthLimits::of(options).map(Box::new),
            delivery_limits: DeliveryLimits::of(spec),
            retention: None,
            keeps_history: spec.keeps_history(),
            has_backlog_arrived: spec.has_backlog_arrived,
            syncs_all,
        }
    }

    /// The band of messages with this priority.
    pub fn band_of(&self, priority: Option<u8>) -> Band {
        let priority = priority.unwrap_or(self.priority_default);
        let priority = priority.max(self.priority_min);
        self.priority_max
            .map_or(Band::FIRST, |max| Band::of(priority, max))
    }
}

impl QueueState {
    pub fn message_ttl_ms(&self) -> Option<u64> {
        self.options.message_ttl_ms
    }

    pub(crate) fn has_dead_letter(&self) -> bool {
        self.options.has_dead_letter
    }

    pub fn has_priorities(&self) -> bool {
        self.options.priority_max.is_some()
    }

    /// Whether the queue belongs to an address, and has only copies of messages that were routed.
    pub fn is_history(&self) -> bool {
        self.options.is_history
    }

    /// Whether only one consumer is served at a time.
    pub fn is_single_active(&self) -> bool {
        self.options.is_single_active
    }

    /// `None` if returned messages get their places back.
    pub fn return_rules(&self) -> Option<&ReturnRules> {
        self.options.return_rules.as_deref()
    }

    pub fn group_by(&self) -> Option<&GroupBy> {
        self.options.group_by.as_deref()
    }

    pub fn length_limits(&self) -> Option<&LengthLimits> {
        self.options.length_limits.as_deref()
    }

    pub fn delivery_limits(&self) -> Option<&DeliveryLimits> {
        self.options.delivery_limits.as_deref()
    }

    /// Whether messages stay in the queue when they are delivered.
    pub fn is_stream(&self) -> bool {
        self.options.retention.is_some()
    }

    /// `None` if the queue is not a stream.
    pub fn retention(&self) -> Option<Retention> {
        self.options.retention.as_deref().copied()
    }

    /// Whether settled messages enter the [history](crate::queue_history) of the queue.
    pub fn keeps_history(&self) -> bool {
        self.options.keeps_history
    }

    /// Whether the total size of the bodies is limited.
    pub fn limits_bytes(&self) -> bool {
        let limits = self.length_limits();
        limits.is_some_and(|limits| limits.body_bytes_max.is_some())
    }
}

impl ShardState {
    /// Takes the options of all queues from the topology, after the state was read from a
    /// checkpoint.
    pub fn restore_options(&mut self, topology: &Topology) {
        for (id, queue) in self.queues.all_unencoded_mut() {
            if let Some(known) = topology.queue_by_id(*id) {
                queue.options = EnforcedOptions::of(&known.spec);
                let options = known.spec.enforced_options();
                self.keys.configure(*id, options.deduplication.as_ref());
                if known.spec.keeps_history() {
                    self.keeping_history.insert(*id);
                }
            }
        }
        self.streams = self
            .queues
            .iter()
            .filter(|(_, queue)| queue.is_stream())
            .map(|(id, _)| *id)
            .collect();
        self.restore_store_times();
    }

    /// The queues that refuse messages when they are full, in no order.
    pub fn refusing_queues(&self) -> impl Iterator<Item = QueueId> + '_ {
        let refuses = |queue: &QueueState| queue.length_limits().is_some_and(LengthLimits::refuses);
        let queues = self.queues.iter();
        queues.filter_map(move |(id, queue)| refuses(queue).then_some(*id))
    }

    /// Whether the queue syncs a message before its confirm even if the message is not persistent.
    pub fn syncs_all(&self, queue: QueueId) -> bool {
        self.queue(queue).is_some_and(|it| it.options.syncs_all)
    }

    pub fn is_stream(&self, queue: QueueId) -> bool {
        self.streams.contains(&queue)
    }

    /// The streams after `last`, in order; all streams if it is `None`.
    pub fn streams_after(
        &self,
        last: Option<QueueId>,
    ) -> impl Iterator<Item = (QueueId, &QueueState)> + '_ {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let streams = self.streams.range((from, Bound::Unbounded));
        streams.map(|id| (*id, &*self.queues[id]))
    }
}
