//! Workers whose sessions outlast a lead. The log knows each of them, and how far its publishes were executed.
//!
//! ```text
//! Register ─▶ registered ── End ─▶ ended ── its sessions and their queues are gone ─▶ the id is free
//! ```
//!
//! A lead that [admits](crate::node::Node::admit_workers) workers delivers nothing until [`WorkerCommand::Resume`].
//! Before that, each worker's consumers and deliveries are restored, or the worker is ended. Any other lead ends all
//! workers that it finds.
//!
//! The node treats a session of a [worker](crate::id::SessionId::worker) differently in three ways:
//! - Its temporary queues are logged. Messages for its exclusive queues are usually [handed off](crate::hand_off).
//! - Its deliveries stay unsettled even with [`AckMode::Auto`](crate::command_batch::AckMode::Auto), because they may
//!   never reach the worker. Its front end accepts them when it sends them.
//! - It is told when a consumer is the single active one, and where a consumer of a stream begins.
//!
//! Caveat: the first consumer of an auto-delete queue is answered before the log knows of it. If the lead and that
//! worker end in between, the queue stays until another consumer leaves it.

use crate::command_batch::ConsumerOptions;
use crate::hand_off::HandOffCommand;
use crate::id::{ConsumerId, Index, Position, QueueId, ReactorId, Token};

#[derive(Clone, PartialEq, Debug)]
pub enum WorkerCommand {
    /// The id must be free, or [kept](WorkerCommand::Keep). Answered when this is durable.
    Register {
        token: Token,
        worker: ReactorId,
        member: u64,
    },
    /// Its sessions end once this is durable, so that no later lead takes them back. Not answered.
    End(ReactorId),
    /// Like `End`, but its id and its notes stay until it registers again, an `End` follows, or the lead ends.
    Keep(ReactorId),
    /// The worker is at another site, so no confirm may wait for its receipts. Not answered.
    Distant(ReactorId),
    /// Restores deliveries of the session. One that is settled, or that another session has, is skipped.
    Hold(HeldDeliveries),
    /// Restores a consumer of the session. Answered only by `Cancelled`, if that is impossible.
    Reattach {
        consumer: ConsumerId,
        queue: QueueId,
        options: ConsumerOptions,
    },
    /// Begins to deliver. Answered when all that ended workers have left is deleted.
    Resume {
        token: Token,
        /// These auto-delete queues stay without a consumer, because a worker is about to attach one again.
        wanted: Vec<QueueId>,
    },
    /// Like [`Command::Barrier`](crate::command_batch::Command::Barrier), for the settlements of all sessions.
    Barrier { token: Token },
    /// For the worker of the session.
    HandOff(HandOffCommand),
}

/// Unsettled deliveries of one consumer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HeldDeliveries {
    pub queue: QueueId,
    pub consumer: ConsumerId,
    /// It begins again.
    pub ack_timeout_ms: Option<u64>,
    pub positions: Vec<Position>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RegisteredWorker {
    /// The member of the cluster on which it runs.
    pub member: u64,
    /// The log entry of the registration. It tells this worker from earlier ones with the same id.
    pub since: Index,
    pub is_ended: bool,
    pub notes: PublishNotes,
}

/// What has become of the publishes of a worker. Those with a copy for the log are numbered from 1, unless they are
/// part of a transaction.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PublishNotes {
    /// The last one that was executed.
    pub through: u64,
    /// Ascending. Hand-offs, and others with a token, are listed until the worker has their answers.
    pub unstored: Vec<(u64, Unstored)>,
}

/// The answer to a publish, if it is not `Stored`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unstored {
    Refused,
    Unroutable,
    /// Its receivers may lack it.
    HandedOff,
}

/// The numbers of the publishes in a command batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PublishNumbers {
    pub worker: ReactorId,
    /// The last one before this batch.
    pub last: u64,
    /// The worker has the answers up to this one.
    pub answered: u64,
}
