//! Messages of the scenario: their numbers, bodies and destinations.

use super::super::failure::{SimFailure, SimResult};

/// A queue of the scenario. It has the same name in all protocols.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum ScenarioQueue {
    /// Declared by AMQP, without options.
    Orders,
    Invoices,
    /// Bound to the topics `news.#` and to the RocketMQ topic.
    Notes,
    /// Its dead letters go to [`ScenarioQueue::Dead`].
    Jobs,
    Dead,
    /// Created by its first use in JMS. Its dead letters go to [`ScenarioQueue::DeadLetters`].
    Parcels,
    DeadLetters,
    /// Of a durable subscription to `news.>`.
    Forecasts,
}

/// A message in a queue.
pub(super) type MessageKey = (ScenarioQueue, u64);

/// Number of partitions of the topic.
pub(super) const PARTITIONS: u32 = 2;

/// The stream, and its number among the partitions.
pub(super) const STORY: &str = "story";
pub(super) const STORY_PARTITION: u32 = PARTITIONS;

/// The queues from which all clients consume.
pub(super) const QUEUES: [ScenarioQueue; 7] = [
    ScenarioQueue::Orders,
    ScenarioQueue::Invoices,
    ScenarioQueue::Notes,
    ScenarioQueue::Jobs,
    ScenarioQueue::Dead,
    ScenarioQueue::Parcels,
    ScenarioQueue::DeadLetters,
];

/// Destination of a message. It is copied to each of the queues, and may also go to a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ScenarioTarget {
    Queue(ScenarioQueue),
    /// A composite destination, which only JMS has.
    Both(ScenarioQueue, ScenarioQueue),
    /// A JMS topic, or a key of `amq.topic`.
    News,
    /// The RocketMQ topic, or its exchange.
    Ticks,
    /// An exchange that delays messages and then distributes them. It has one queue.
    Later,
    /// The stream.
    Story,
}

/// Client and name of the durable subscription.
pub(super) const SUBSCRIBER: &str = "ID:story-1";
pub(super) const SUBSCRIPTION: &str = "forecasts";
/// The key of [`ScenarioTarget::News`].
pub(super) const NEWS: &str = "news.today";
/// The exchange of [`ScenarioTarget::Later`].
pub(super) const LATER: &str = "later";
/// The RocketMQ topic.
pub(super) const TICKS: &str = "Ticks";

impl ScenarioQueue {
    pub fn name(self) -> &'static str {
        match self {
            ScenarioQueue::Orders => "orders",
            ScenarioQueue::Invoices => "invoices",
            ScenarioQueue::Notes => "notes",
            ScenarioQueue::Jobs => "jobs",
            ScenarioQueue::Dead => "dead",
            ScenarioQueue::Parcels => "parcels",
            ScenarioQueue::DeadLetters => "ActiveMQ.DLQ",
            ScenarioQueue::Forecasts => "amq.sub.client-ID%3Astory-1.forecasts",
        }
    }

    /// The dead-letter queue for messages that are rejected over AMQP. `None`: they are discarded.
    pub fn dead_letter_queue(self) -> Option<ScenarioQueue> {
        match self {
            ScenarioQueue::Jobs => Some(ScenarioQueue::Dead),
            ScenarioQueue::Parcels => Some(ScenarioQueue::DeadLetters),
            ScenarioQueue::Orders
            | ScenarioQueue::Invoices
            | ScenarioQueue::Notes
            | ScenarioQueue::Dead
            | ScenarioQueue::Forecasts
            | ScenarioQueue::DeadLetters => None,
        }
    }

    /// The dead-letter queue for poison acknowledgements of JMS.
    pub fn poison_queue(self) -> Option<ScenarioQueue> {
        match self {
            ScenarioQueue::DeadLetters => None,
            ScenarioQueue::Jobs => Some(ScenarioQueue::Dead),
            ScenarioQueue::Orders
            | ScenarioQueue::Invoices
            | ScenarioQueue::Notes
            | ScenarioQueue::Dead
            | ScenarioQueue::Parcels
            | ScenarioQueue::Forecasts => Some(ScenarioQueue::DeadLetters),
        }
    }
}

impl ScenarioTarget {
    pub fn queues(self) -> Vec<ScenarioQueue> {
        match self {
            ScenarioTarget::Queue(queue) => vec![queue],
            ScenarioTarget::Both(one, other) => vec![one, other],
            ScenarioTarget::News => vec![ScenarioQueue::Notes, ScenarioQueue::Forecasts],
            ScenarioTarget::Ticks => vec![ScenarioQueue::Notes],
            ScenarioTarget::Later => vec![ScenarioQueue::Orders],
            ScenarioTarget::Story => vec![],
        }
    }

    /// Whether the partitions' judge expects the message, and in which partition.
    pub fn partition(self) -> Option<Option<u32>> {
        match self {
            ScenarioTarget::Ticks => Some(None),
            ScenarioTarget::Story => Some(Some(STORY_PARTITION)),
            ScenarioTarget::Queue(_)
            | ScenarioTarget::Both(..)
            | ScenarioTarget::News
            | ScenarioTarget::Later => None,
        }
    }
}

/// Whether AMQP clients send the message to [`ScenarioTarget::Later`] instead of
/// [`ScenarioQueue::Orders`].
pub(super) fn is_delayed(number: u64) -> bool {
    number.is_multiple_of(5)
}

/// The body of a message. It is the same in all protocols.
pub(super) fn body(number: u64) -> String {
    let padding = match number % 23 {
        0 => 9_000,
        1 | 2 => 700,
        some => some as usize,
    };
    format!("{number}:{}", "x".repeat(padding))
}

/// The number of a received body. All its bytes must be correct.
pub(super) fn check_body(bytes: &[u8]) -> SimResult<u64> {
    number_of(bytes).ok_or_else(|| {
        let shown = String::from_utf8_lossy(&bytes[..bytes.len().min(40)]);
        SimFailure::Violation(format!("other bytes were sent: {shown}"))
    })
}

/// The number of a body, if all its bytes are correct.
pub(super) fn number_of(bytes: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(bytes).ok()?;
    let number = text.split_once(':')?.0.parse().ok()?;
    (text == body(number)).then_some(number)
}
