//! Reports a connection with its consumers.

use broker::command_batch::{AckMode, Exclusivity};
use declarations::activemq::consumer_options::JmsConsumerOptions;
use gateway::report::{ConnectionReport, ConnectionState, ConsumerReport};

use super::connections::ServedConnection;
use crate::consume::consumer::OpenwireConsumer;
use crate::wire::lifecycle::OpenwirePhase;

impl ServedConnection {
    pub fn report(&self) -> ConnectionReport {
        let forwarder = self.connection.forwarder.as_ref();
        ConnectionReport {
            state: self.state(),
            counters: self.wire.counters,
            channels: Vec::new(),
            consumers: self.connection.consumers.len()
                + forwarder.map_or(0, |it| it.consumer_count()),
            amqp: None,
            container: None,
        }
    }

    fn state(&self) -> ConnectionState {
        match self.wire.lifecycle.phase() {
            _ if self.wire.lifecycle.is_closing() => ConnectionState::Closing,
            OpenwirePhase::Negotiating | OpenwirePhase::Connecting => ConnectionState::Opening,
            OpenwirePhase::Open if !self.connection.blocked_sends.is_empty() => {
                ConnectionState::Blocked
            }
            OpenwirePhase::Open => ConnectionState::Running,
            OpenwirePhase::Refused | OpenwirePhase::Removed => ConnectionState::Closing,
        }
    }
}

pub(super) fn consumer(consumer: &OpenwireConsumer) -> ConsumerReport {
    let parts = consumer.attachments.iter();
    let selector = consumer.info.selector.as_ref();
    let options = JmsConsumerOptions {
        priority: consumer.info.priority.into(),
        no_local: consumer.info.no_local,
        is_retroactive: consumer.info.retroactive,
    };
    ConsumerReport {
        name: consumer.id.to_string(),
        channel: None,
        queues: parts.clone().map(|part| part.queue).collect(),
        acknowledges: parts.clone().any(|part| part.ack_mode == AckMode::Manual),
        exclusive: consumer.exclusivity() == Exclusivity::Exclusive,
        prefetch: consumer.window.prefetch(),
        unsettled: consumer.dispatched.len(),
        arguments: options.to_arguments(),
        selector: selector.map(|text| text.to_str().into()),
        is_network: false,
        membership: None,
        counters: consumer.counters,
    }
}
