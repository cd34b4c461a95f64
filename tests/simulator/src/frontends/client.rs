//! The interface of all simulated clients: they receive and send bytes.

use gateway::frontend::Protocol;
use store::Rng;

use super::super::counters::SimCounters;
use super::super::failure::{SimFailure, SimResult};
use super::super::judge::{PartitionJudge, QueueJudge, RecallJudge};
use super::message::ScenarioQueue;

/// The state that a client may use in a step.
pub(super) struct SimContext<'a> {
    pub rng: &'a mut Rng,
    pub queues: &'a mut QueueJudge<ScenarioQueue>,
    pub partitions: &'a mut PartitionJudge,
    pub recalls: &'a mut RecallJudge,
    pub counters: &'a mut SimCounters,
    /// Bytes that the client sends.
    pub out: &'a mut Vec<u8>,
}

impl SimContext<'_> {
    pub fn once_in(&mut self, times: u64) -> bool {
        self.rng.below(times) == 0
    }

    /// A random element.
    pub fn pick<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        let at = self.rng.below(all.len().max(1) as u64) as usize;
        all.get(at).cloned()
    }
}

/// A client of one of the protocols, with one connection at a time.
pub(super) trait SimClient {
    fn wire(&self) -> Protocol;

    /// A new connection is open.
    fn connected(&mut self, context: &mut SimContext<'_>);

    /// Whether the client can send commands.
    fn is_open(&self) -> bool;

    /// Sends random commands.
    fn act(&mut self, context: &mut SimContext<'_>);

    /// Handles received bytes.
    fn receive(&mut self, bytes: &[u8], context: &mut SimContext<'_>) -> SimResult;

    /// The connection was closed in order, so the client can disconnect.
    fn is_done(&self) -> bool;

    /// The connection is closed, by either side.
    fn disconnected(&mut self, context: &mut SimContext<'_>);

    /// Describes pending requests. In the end every request must be answered.
    fn unanswered(&self) -> Option<String>;

    /// The queues from which the client has free credit.
    fn consumed_queues(&self) -> Vec<ScenarioQueue>;

    /// Whether it has an XA branch for which no decision is answered.
    fn has_branch(&self) -> bool {
        false
    }

    /// Sends the decision on that branch.
    fn decide(&mut self, _context: &mut SimContext<'_>) {}

    /// Starts to consume from all queues.
    fn drain_queues(&mut self, context: &mut SimContext<'_>);

    /// Settles all its deliveries. `false`: there were none.
    fn settle_all(&mut self, context: &mut SimContext<'_>) -> bool;

    /// Makes its settlements durable, and closes the connection in order.
    fn finish(&mut self, context: &mut SimContext<'_>);
}

/// The violation that a client has received something unexpected.
pub(super) fn unexpected(who: &str, what: impl std::fmt::Debug) -> SimFailure {
    SimFailure::Violation(format!("{who} is told {what:?}"))
}
