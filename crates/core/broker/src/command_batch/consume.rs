//! Options of consumers, and outcomes of deliveries.

use std::sync::Arc;

use crate::filter::Predicate;
use crate::id::{Millis, Position, QueueId, Token};
use crate::topology::DeadLetter;

#[derive(Clone, PartialEq, Debug)]
pub struct ConsumerOptions {
    pub ack_mode: AckMode,
    pub exclusivity: Exclusivity,
    /// Higher values are served first. Consumers with lower values receive only what the others
    /// cannot take.
    pub priority: i32,
    pub filter: Option<Arc<Predicate>>,
    pub credit: Credit,
    /// A delivery that is not settled after this time is returned to the queue, and the consumer gets
    /// nothing more. `None` for no limit. Answered by
    /// [`Event::TimedOut`](crate::event::Event::TimedOut).
    pub ack_timeout_ms: Option<u64>,
    /// Without effect unless the queue is a stream. But any browser can start at an offset.
    pub start: StreamStart,
}

impl ConsumerOptions {
    /// Whether it may read the exclusive queue of another session. The broker does so to learn the age of a message.
    pub(crate) fn ignores_owner(&self) -> bool {
        self.ack_mode == AckMode::Inspect && self.exclusivity == Exclusivity::Independent
    }
}

/// Where a consumer of a stream, or a browser, begins to read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum StreamStart {
    /// With the oldest stored message.
    First,
    /// With the newest stored message.
    Last,
    /// With the next message that arrives.
    #[default]
    Next,
    /// The offset can be in the future.
    Offset(Position),
    /// With the first message that was stored at or after this time, or the next one that arrives.
    Time(Millis),
}

/// When a delivered message is settled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AckMode {
    /// The client settles it.
    Manual,
    /// Like `Manual`, but the client may wait for further deliveries before it settles one.
    Batched,
    /// The broker settles it on delivery.
    Auto,
    /// For a client that acknowledges nothing: the front end accepts it when it sends it. Until then, it can return to
    /// the queue. It counts like `Auto`.
    OnSend,
    /// Never: the message stays in the queue, and is read even if it is delivered to another
    /// consumer. Ends with `BrowseEnded`.
    Browse,
    /// Like `Browse`, for operators: it also reads dead letters that wait for their targets.
    Inspect,
}

impl AckMode {
    /// Whether messages are only read.
    pub fn browses(self) -> bool {
        match self {
            AckMode::Browse | AckMode::Inspect => true,
            AckMode::Manual | AckMode::Batched | AckMode::Auto | AckMode::OnSend => false,
        }
    }
}

/// Which other consumers may share the queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exclusivity {
    Shared,
    /// Refused if the queue has another consumer; while attached, every other consumer is refused.
    Exclusive,
    /// Only one of the consumers with this option is served; the others wait, by priority, then in
    /// order of arrival. While one is attached, consumers without this option receive nothing.
    SingleActive(TakeOver),
    /// Reads a stream even while another consumer is its single active one. In a queue, it is shared, and has no
    /// conflict with an exclusive consumer: the link of a migration must keep no application out.
    Independent,
}

/// When a new consumer replaces the active one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TakeOver {
    Never,
    /// If the active one has a lower priority.
    FromLowerPriority,
    /// The same, but only when all deliveries of the queue are settled. Until then, nothing more is
    /// delivered.
    WhenSettled,
    Always,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Credit {
    /// Delivers only on `Fetch`.
    None,
    Set(u32),
    Add(u32),
    Unlimited,
}

/// Positions of one queue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Positions {
    One(Position),
    Many(Vec<Position>),
}

impl Positions {
    pub fn as_slice(&self) -> &[Position] {
        match self {
            Positions::One(one) => std::slice::from_ref(one),
            Positions::Many(many) => many,
        }
    }
}

impl DeliveryOutcome {
    /// Whether the message returns to its queue.
    pub fn requeues(&self) -> bool {
        if let DeliveryOutcome::Annotated(annotated) = self {
            return annotated.outcome.requeues();
        }
        matches!(
            self,
            DeliveryOutcome::Release
                | DeliveryOutcome::ReleaseFailed
                | DeliveryOutcome::ReleaseCounted
                | DeliveryOutcome::ReleaseUntouched
        )
    }
}

/// The outcome of a delivery.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DeliveryOutcome {
    Accept,
    /// An operator deletes the message. It counts as purged.
    Discard,
    /// Returns the message to its queue, marked as redelivered. Queues with
    /// [`ReturnOptions::first`](crate::topology::ReturnOptions::first) count all such returns.
    Release,
    /// The same; these queues also count a failed attempt.
    ReleaseFailed,
    /// The same; every queue counts a failed attempt.
    ReleaseCounted,
    /// Returns the message to its queue as if it was never delivered.
    ReleaseUntouched,
    /// Sends the message to the dead-letter address of the queue, else to `fallback`, else drops
    /// it. `cause` is a text of the consumer.
    Reject {
        fallback: Option<DeadLetter>,
        cause: Option<Arc<str>>,
    },
    /// The consumer found that the message has expired.
    Expired,
    /// Forwards the message, then settles it, in one log entry.
    Forward(ForwardOptions),
    /// Boxed because it is rare.
    Annotated(Box<AnnotatedOutcome>),
}

/// An outcome with bytes that stay with the message: in its later deliveries from this queue, and in its dead letter.
/// The broker does not read them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AnnotatedOutcome {
    pub outcome: DeliveryOutcome,
    /// They replace the earlier ones.
    pub annotations: Arc<[u8]>,
    /// In a queue with [`ReturnOptions::first`](crate::topology::ReturnOptions::first), a returned message waits this
    /// long, whatever the queue's own delay is.
    pub delay_ms: Option<u64>,
    /// Answered only with a refusal. The outcome then applies without these annotations.
    pub token: Token,
}

impl AnnotatedOutcome {
    /// The limit for one message.
    pub const BYTES_MAX: usize = 4096;
}

/// How to forward a stored message. The copy gets a new time; its native bytes do not change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ForwardOptions {
    pub address: Arc<str>,
    pub key: Arc<str>,
    pub partition: Option<u32>,
    /// Stores the message in this queue only, even if it is a duplicate there. The message keeps the
    /// address and the key for its consumers.
    pub queue: Option<QueueId>,
    /// Delays the message until this time.
    pub due: Option<Millis>,
    /// Answered by `Stored` or by a refusal.
    pub token: Option<Token>,
    pub attempts: u32,
}
