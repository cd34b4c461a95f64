//! The acknowledgements of one connection in an XA branch that is not prepared.
//!
//! A client may close a consumer between the end of a branch and its prepare. The acknowledged messages then
//! stay with the connection, and return to their queues only if the branch is rolled back.

use std::collections::BTreeMap;

use broker::command_batch::{DeliveryOutcome, Positions};
use broker::id::{Position, QueueId, SessionId};
use gateway::frontend::Context;
use jms::ConsumerKey;

use crate::consume::dispatched::DispatchedMessages;

#[derive(Default)]
pub(crate) struct BranchAcks {
    /// The dispatch numbers of open consumers.
    pub by_consumer: BTreeMap<ConsumerKey, Vec<i64>>,
    pub detached: DetachedDeliveries,
    /// How many were added.
    count: usize,
}

/// Acknowledged messages whose consumer is closed.
#[derive(Default)]
pub(crate) struct DetachedDeliveries(pub Vec<(ConsumerKey, QueueId, Position)>);

impl BranchAcks {
    pub fn count(&self) -> usize {
        self.count
    }

    pub fn add(&mut self, consumer: ConsumerKey, sequence: i64) {
        self.count += 1;
        self.by_consumer.entry(consumer).or_default().push(sequence);
    }

    /// Takes the acknowledged messages from a consumer that closes, so that it does not return them.
    pub fn detach(&mut self, consumer: ConsumerKey, dispatched: &mut DispatchedMessages) {
        let sequences = self.by_consumer.remove(&consumer).into_iter().flatten();
        let held = sequences.filter_map(|sequence| dispatched.take_held(sequence));
        let deliveries = held.map(|(queue, position)| (consumer, queue, position));
        self.detached.0.extend(deliveries);
    }
}

impl DetachedDeliveries {
    /// The branch is rolled back. The client has seen the messages, so this counts as an attempt.
    pub fn release(self, session: SessionId, cx: &mut Context<'_>) {
        for (_, queue, position) in self.0 {
            let outcome = DeliveryOutcome::ReleaseCounted;
            cx.settle(session, queue, Positions::One(position), outcome);
        }
    }
}
