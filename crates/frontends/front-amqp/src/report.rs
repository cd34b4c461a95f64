//! Reports a connection with its channels and consumers.

use gateway::report::{
    AmqpConnectionReport, ChannelReport, ConnectionReport, ConnectionState, ConsumerReport,
};

use crate::channel::AmqpChannel;
use crate::connection::{AmqpConnection, AmqpConnectionPhase};
use crate::consumer::AmqpConsumer;

impl AmqpConnection {
    pub fn report(&self) -> ConnectionReport {
        let channels = self.channels.iter();
        ConnectionReport {
            state: self.state(),
            counters: self.channels.counters(),
            channels: channels.map(|(number, c)| channel(number, c)).collect(),
            consumers: self.channels.consumer_count(),
            amqp: Some(AmqpConnectionReport {
                channel_max: self.tuning.channel_max,
                frame_max: self.tuning.frame_max.octets(),
                heartbeat_s: self.tuning.heartbeat_s,
                mechanism: self.client.mechanism(),
                client_properties: self.client.properties().into(),
            }),
            container: None,
        }
    }

    /// In order of channel and tag.
    pub fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport> + '_ {
        self.channels.consumers().map(|(_, one)| consumer(one))
    }

    fn state(&self) -> ConnectionState {
        match self.phase() {
            AmqpConnectionPhase::Greeting
            | AmqpConnectionPhase::Starting
            | AmqpConnectionPhase::Securing
            | AmqpConnectionPhase::Authenticating
            | AmqpConnectionPhase::Tuning
            | AmqpConnectionPhase::Opening => ConnectionState::Opening,
            AmqpConnectionPhase::Running if self.is_blocked() => ConnectionState::Blocked,
            AmqpConnectionPhase::Running => ConnectionState::Running,
            AmqpConnectionPhase::Closing | AmqpConnectionPhase::Closed => ConnectionState::Closing,
        }
    }
}

fn channel(number: u16, channel: &AmqpChannel) -> ChannelReport {
    ChannelReport {
        number,
        prefetch: channel.prefetch,
        confirms: channel.confirms.is_some(),
        consumers: channel.consumers().len(),
        unsettled: channel.unsettled.len(),
        unconfirmed: channel
            .confirms
            .as_ref()
            .map_or(0, |confirms| confirms.pending()),
        transaction: channel.transaction.as_ref().map(|open| open.report()),
        counters: channel.counters,
    }
}

fn consumer(consumer: &AmqpConsumer) -> ConsumerReport {
    let (prefetch, unsettled) = consumer.prefetch_and_unsettled();
    ConsumerReport {
        name: consumer.tag.to_string(),
        channel: Some(consumer.channel),
        queues: vec![consumer.queue],
        acknowledges: consumer.is_manual(),
        exclusive: consumer.is_exclusive,
        prefetch: u32::from(prefetch),
        unsettled,
        arguments: consumer.arguments.clone(),
        selector: None,
        is_network: false,
        membership: None,
        counters: consumer.counters,
    }
}
