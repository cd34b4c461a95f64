//! Destination policies: ActiveMQ's `policyEntry`. One policy applies to a destination, that of the closest pattern.
//!
//! | part of a policy | takes effect in |
//! |---|---|
//! | priorities, dead letters, idle queues, pending limit | the options of the queue: `options`, `housekeeping` |
//! | memory limit, failing sends | `flow_control` |
//! | recovery | `recovery_buffers` |
//! | advisories | `advisory` |
//! | prefetch, order of consumers, slow ones | the front end of OpenWire, with `dispatch` |

mod dispatch;
mod options;

use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::DEAD_LETTERS;
use declarations::activemq::wildcard::closest;
use openwire::DestinationKind;

use crate::limits::PENDING_MAX;
use crate::settings::ActivemqSettings;
pub use dispatch::{DispatchPolicy, SlowAckPolicy};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DestinationPolicies {
    /// With their patterns.
    pub queues: Vec<(String, DestinationPolicy)>,
    pub topics: Vec<(String, DestinationPolicy)>,
    /// The policy of the destinations that no pattern matches.
    pub others: DestinationPolicy,
    /// A durable subscription is removed after this time without a subscriber.
    pub offline_subscriber_ms: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DestinationPolicy {
    pub is_prioritized: bool,
    /// All consumers of a queue are exclusive ones.
    pub is_exclusive: bool,
    /// Sends wait while the destination holds this much.
    pub memory_bytes_max: Option<u64>,
    /// The memory limit applies to queues, too. ActiveMQ's queues otherwise move messages to disk before they reach it.
    pub counts_queued: bool,
    /// A send fails when it has waited this long for space. `None`: never.
    pub space_timeout_ms: Option<u64>,
    /// An empty destination is removed after this time without consumers and producers.
    pub idle_ms: Option<u64>,
    pub pending: PendingLimit,
    /// All subscribers of a topic are retroactive ones.
    pub is_retroactive: bool,
    pub recovery: Option<RecoveryPolicy>,
    pub dead_letters: DeadLetterPolicy,
    pub advisories: OptionalAdvisories,
    pub dispatch: DispatchPolicy,
}

/// How many messages may wait for a non-durable subscriber beyond its window.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PendingLimit {
    Count(u64),
    PercentOfPrefetch(u64),
    Unlimited,
}

impl Default for PendingLimit {
    fn default() -> PendingLimit {
        PendingLimit::Count(PENDING_MAX)
    }
}

/// The latest messages that a topic keeps for retroactive subscribers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecoveryPolicy {
    Bytes(u64),
    Count(u64),
    AgeMs(u64),
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DeadLetterPolicy {
    pub queues: DeadLetterQueues,
    pub drops_expired: bool,
    pub keeps_non_persistent: bool,
    pub ttl_ms: Option<u64>,
}

/// Where dead letters go.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DeadLetterQueues {
    Shared(String),
    /// The name of the destination between a prefix and a suffix.
    Individual {
        of_queue: (String, String),
        of_topic: (String, String),
        /// The name also has the client id and the name of the durable subscription.
        is_per_subscriber: bool,
    },
    None,
}

impl Default for DeadLetterQueues {
    fn default() -> DeadLetterQueues {
        DeadLetterQueues::Shared(DEAD_LETTERS.to_owned())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OptionalAdvisories {
    pub no_consumer: bool,
    pub delivered: bool,
    pub dispatched: bool,
    pub consumed: bool,
    pub discarded: bool,
    pub slow_consumer: bool,
    pub fast_producer: bool,
    pub full: bool,
    /// The message in an advisory has its body.
    pub with_body: bool,
}

impl DestinationPolicies {
    pub fn of(&self, place: &DestinationName) -> &DestinationPolicy {
        self.named(place.kind, &place.name)
    }

    pub fn named(&self, kind: DestinationKind, name: &str) -> &DestinationPolicy {
        let entries = match kind {
            DestinationKind::Queue => &self.queues,
            DestinationKind::Topic => &self.topics,
            DestinationKind::TempQueue | DestinationKind::TempTopic => return &self.others,
        };
        let entries = entries.iter().map(|(pattern, policy)| (&**pattern, policy));
        closest(entries, name).unwrap_or(&self.others)
    }

    pub fn all(&self) -> impl Iterator<Item = &DestinationPolicy> {
        let entries = self.queues.iter().chain(&self.topics);
        entries.map(|(_, policy)| policy).chain([&self.others])
    }
}

impl DestinationPolicy {
    pub fn memory_limit(&self, kind: DestinationKind) -> Option<u64> {
        self.memory_bytes_max
            .filter(|_| kind.is_topic() || self.counts_queued)
    }

    /// Whether it has a say in when a send waits or fails.
    pub fn controls_sends(&self) -> bool {
        let OptionalAdvisories {
            full,
            fast_producer,
            ..
        } = self.advisories;
        self.memory_bytes_max.is_some() || self.space_timeout_ms.is_some() || full || fast_producer
    }
}

/// The steps of a message in which any policy, or the statistics plugin, takes part. The others look up no policy.
#[derive(Clone, Copy)]
pub struct PolicySteps {
    pub admitting: bool,
    pub publishing: bool,
    pub delivering: bool,
}

impl PolicySteps {
    pub fn of(settings: &ActivemqSettings) -> PolicySteps {
        let policies = &settings.policies;
        PolicySteps {
            admitting: policies.all().any(DestinationPolicy::controls_sends),
            publishing: policies.all().any(|it| {
                let is_advised = it.advisories.delivered || it.advisories.no_consumer;
                is_advised || it.memory_bytes_max.is_some() || it.recovery.is_some()
            }),
            delivering: settings.plugins.statistics
                || policies
                    .all()
                    .map(|it| it.advisories)
                    .any(|it| it.dispatched || it.consumed || it.slow_consumer),
        }
    }
}
