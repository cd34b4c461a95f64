//! Counts the messages of connections, and reports a connection with its consumers.

use broker::command_batch::{AckMode, Exclusivity};
use gateway::report::{ConnectionReport, ConnectionState, ConsumerReport};
use jms::ConsumerKey;

use super::{OpenwireConnection, OpenwireScope};
use crate::consume::consumer::OpenwireConsumer;
use crate::wire::lifecycle::OpenwirePhase;

impl OpenwireConnection {
    /// Counts acknowledged messages of a consumer, which may be closed by now.
    pub fn count_acknowledged(
        &mut self,
        key: ConsumerKey,
        count: u64,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if let Some(consumer) = self.consumers.get_mut(key) {
            consumer.counters.acknowledged += count;
        }
        self.counters.deliveries.acknowledged += count;
        scope.shared.counters.deliveries.acknowledged += count;
    }

    /// Counts messages that are stored, of which the client is informed.
    pub fn count_confirmed(&mut self, count: u64, scope: &mut OpenwireScope<'_, '_>) {
        self.counters.confirmed += count;
        scope.shared.counters.confirmed += count;
    }
}

impl OpenwireConnection {
    pub fn report(&self) -> ConnectionReport {
        ConnectionReport {
            state: self.state(),
            counters: self.counters,
            channels: Vec::new(),
            consumers: self.consumers.len()
                + self.forwarder.as_ref().map_or(0, |it| it.consumer_count()),
            amqp: None,
        }
    }

    pub fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport> + '_ {
        let demands = self.forwarder.iter().flat_map(|it| it.consumer_reports());
        self.consumers.iter().map(consumer).chain(demands)
    }

    fn state(&self) -> ConnectionState {
        match self.lifecycle.phase() {
            _ if self.lifecycle.is_closing() => ConnectionState::Closing,
            OpenwirePhase::Negotiating | OpenwirePhase::Connecting => ConnectionState::Opening,
            OpenwirePhase::Open if !self.blocked_sends.is_empty() => ConnectionState::Blocked,
            OpenwirePhase::Open => ConnectionState::Running,
            OpenwirePhase::Refused | OpenwirePhase::Removed => ConnectionState::Closing,
        }
    }
}

fn consumer(consumer: &OpenwireConsumer) -> ConsumerReport {
    let parts = consumer.attachments.iter();
    let selector = consumer.info.selector.as_ref();
    ConsumerReport {
        name: consumer.id.to_string(),
        channel: None,
        queues: parts.clone().map(|part| part.queue).collect(),
        acknowledges: parts.clone().any(|part| part.ack_mode == AckMode::Manual),
        exclusive: consumer.exclusivity() == Exclusivity::Exclusive,
        prefetch: consumer.window.prefetch(),
        unsettled: consumer.dispatched.len(),
        arguments: Box::default(),
        selector: selector.map(|text| text.to_str().into()),
        is_network: false,
        counters: consumer.counters,
    }
}
