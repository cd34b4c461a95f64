//! The queues of a scenario, and where their dead letters go.
//!
//! Each queue gets dead letters from at most one other queue. So if a message was sent to several
//! queues, its copies can be distinguished.

use std::sync::Arc;

use broker::id::{Durability, NamespaceId, QueueId};
use broker::topology::{
    DeadLetter, DeadLetterStrategy, DeduplicationSpec, KeyRetention, KeyWindowSpec, Overflow,
    QueueOptions, QueueSpec, ReturnOptions,
};

use super::message::NUMBER;

/// A queue of the scenario.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum SimQueue {
    /// No options. Some of its messages are forwarded to the archive.
    Plain,
    Archive,
    /// Its rejected messages go to `StrictDeadLetters`. They stay until they have arrived.
    Strict,
    StrictDeadLetters,
    /// Its expired and rejected messages go to `Expired`.
    Expiring,
    Expired,
    /// A volatile queue. Its rejected messages go to `VolatileDeadLetters`.
    Volatile,
    VolatileDeadLetters,
    /// Gets the delayed messages.
    Delayed,
    /// Is deleted and declared again.
    Temporary,
}

pub(super) const QUEUES: [SimQueue; 10] = [
    SimQueue::Plain,
    SimQueue::Archive,
    SimQueue::Strict,
    SimQueue::StrictDeadLetters,
    SimQueue::Expiring,
    SimQueue::Expired,
    SimQueue::Volatile,
    SimQueue::VolatileDeadLetters,
    SimQueue::Delayed,
    SimQueue::Temporary,
];

/// In most runs, these queues deliver by priority.
pub(super) const PRIORITIZED: [SimQueue; 4] = [
    SimQueue::Plain,
    SimQueue::Expiring,
    SimQueue::Volatile,
    SimQueue::Delayed,
];

/// In half of the runs, [`SimQueue::Plain`] recognises duplicates by the number of a message.
pub(super) fn deduplication() -> Arc<DeduplicationSpec> {
    Arc::new(DeduplicationSpec {
        property: NUMBER.into(),
        retention: KeyRetention::Window(KeyWindowSpec {
            keys_max: DeduplicationSpec::KEYS_MAX,
            ttl_ms: None,
            ttl_property: None,
        }),
    })
}

/// Time to live in [`SimQueue::Expiring`].
pub(super) const EXPIRING_TTL_MS: u64 = 5_000;

/// The namespace that the scenario creates.
pub(super) const OTHER_NAMESPACE: NamespaceId = NamespaceId(1);

impl SimQueue {
    /// Some queues in different namespaces have the same name.
    pub fn namespace(self) -> NamespaceId {
        match self {
            SimQueue::Strict | SimQueue::StrictDeadLetters => OTHER_NAMESPACE,
            SimQueue::Plain
            | SimQueue::Archive
            | SimQueue::Expiring
            | SimQueue::Expired
            | SimQueue::Volatile
            | SimQueue::VolatileDeadLetters
            | SimQueue::Delayed
            | SimQueue::Temporary => NamespaceId::DEFAULT,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            SimQueue::Plain | SimQueue::Strict => "plain",
            SimQueue::Archive | SimQueue::StrictDeadLetters => "archive",
            SimQueue::Expiring => "mortal",
            SimQueue::Expired => "tomb",
            SimQueue::Volatile => "fleeting",
            SimQueue::VolatileDeadLetters => "ash",
            SimQueue::Delayed => "late",
            SimQueue::Temporary => "passing",
        }
    }

    /// The queue whose dead letters it gets.
    pub fn origin(self) -> Option<SimQueue> {
        match self {
            SimQueue::Archive => Some(SimQueue::Plain),
            SimQueue::StrictDeadLetters => Some(SimQueue::Strict),
            SimQueue::Expired => Some(SimQueue::Expiring),
            SimQueue::VolatileDeadLetters => Some(SimQueue::Volatile),
            SimQueue::Plain
            | SimQueue::Strict
            | SimQueue::Expiring
            | SimQueue::Volatile
            | SimQueue::Delayed
            | SimQueue::Temporary => None,
        }
    }

    /// The queue for its rejected and expired messages.
    pub fn dead_letters(self) -> Option<SimQueue> {
        match self {
            SimQueue::Strict => Some(SimQueue::StrictDeadLetters),
            SimQueue::Expiring => Some(SimQueue::Expired),
            SimQueue::Volatile => Some(SimQueue::VolatileDeadLetters),
            SimQueue::Plain
            | SimQueue::Archive
            | SimQueue::StrictDeadLetters
            | SimQueue::Expired
            | SimQueue::VolatileDeadLetters
            | SimQueue::Delayed
            | SimQueue::Temporary => None,
        }
    }

    /// Whether the queue counts all returned messages, and delivers them first.
    pub fn counts_returns(self) -> bool {
        self == SimQueue::Archive
    }

    pub fn durability(self) -> Durability {
        match self {
            SimQueue::Volatile => Durability::Volatile,
            SimQueue::Plain
            | SimQueue::Archive
            | SimQueue::Strict
            | SimQueue::StrictDeadLetters
            | SimQueue::Expiring
            | SimQueue::Expired
            | SimQueue::VolatileDeadLetters
            | SimQueue::Delayed
            | SimQueue::Temporary => Durability::Durable,
        }
    }

    pub fn spec(self) -> QueueSpec {
        let dead_letter = self.dead_letters().map(|target| DeadLetter {
            address: "".into(),
            key: Some(target.name().into()),
            persistent_only: false,
            create_queue: false,
        });
        let is_strict = self == SimQueue::Strict;
        QueueSpec {
            options: QueueOptions {
                message_ttl_ms: (self == SimQueue::Expiring).then_some(EXPIRING_TTL_MS),
                dead_letter,
                dead_letter_strategy: is_strict.then_some(DeadLetterStrategy::AtLeastOnce),
                overflow: is_strict.then_some(Overflow::Refuse),
                returns: ReturnOptions {
                    first: self.counts_returns(),
                    attempts_max: Some(-1),
                    ..ReturnOptions::default()
                }
                .into(),
                ..QueueOptions::default()
            },
            ..QueueSpec::new(self.name(), self.durability())
        }
    }
}

/// Ids of the existing queues.
#[derive(Default)]
pub(super) struct SimQueueIds([Option<QueueId>; QUEUES.len()]);

impl SimQueueIds {
    pub fn set(&mut self, queue: SimQueue, id: Option<QueueId>) {
        self.0[queue as usize] = id;
    }

    pub fn id(&self, queue: SimQueue) -> Option<QueueId> {
        self.0[queue as usize]
    }

    pub fn queue(&self, id: QueueId) -> Option<SimQueue> {
        QUEUES.into_iter().find(|queue| self.id(*queue) == Some(id))
    }
}
