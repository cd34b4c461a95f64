//! Declarations that a client has sent without waiting for their answers, as one
//! [command](crate::command_batch::Command::DeclareSeries). They share a commit, and the first refusal ends them.

use crate::event::QueueStatus;
use crate::id::QueueId;
use crate::refusal::Refusal;
use crate::topology::TopologyChange;
use crate::work::{SHARE, cost};

/// The steps of a series. Together they cost no more than a connection's share of a turn.
pub const SERIES_STEPS_MAX: usize = (SHARE / cost::CHANGE) as usize;

/// One declaration of a series. Repeating it does no harm.
#[derive(Clone, PartialEq, Debug)]
pub enum SeriesStep {
    /// Declares a queue, an address or a binding, as [`Command::Change`](crate::command_batch::Command::Change) does.
    Change(Box<TopologyChange>),
    /// As [`Command::Status`](crate::command_batch::Command::Status).
    Status(QueueId),
}

/// How far a series has come.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct SeriesOutcome {
    /// For each step that has succeeded: the status of its queue, or an empty one for an address or a binding.
    pub executed: Vec<QueueStatus>,
    /// Why the next step has failed. Those behind it were not executed.
    pub refusal: Option<Refusal>,
}
