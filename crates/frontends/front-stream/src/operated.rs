//! What the front end of the stream protocol does for operators.

use broker::counters::ClientCounters;
use broker::id::SessionId;
use broker::streams::StreamTracking;
use broker::topology::QueueType;
use gateway::frontend::Protocol;
use gateway::operated::OperatedFrontend;
use gateway::report::{AmqpConnectionReport, ConnectionReport, ConnectionState, TrafficReport};
use gateway::stream_report::{
    OperatedStreams, StreamConsumerReport, StreamCounters, StreamPublisherReport,
};

use crate::StreamFrontend;
use crate::connection::{StreamConnection, StreamPhase};
use crate::input::StreamWait;

impl StreamConnection {
    pub fn subscription_reports(&self) -> impl Iterator<Item = StreamConsumerReport> {
        self.subscriptions.iter().map(|(id, subscription)| {
            let membership = subscription.membership.as_ref();
            StreamConsumerReport {
                id: *id,
                stream: subscription.stream,
                credits: subscription.credit,
                consumed: subscription.consumed,
                next_offset: subscription.next_offset,
                group: membership.map(|it| Box::from(&*it.group)),
                joined: membership.map_or(0, |it| it.arrival),
                is_active: membership.is_none_or(|it| it.is_active),
                properties: subscription.properties.clone(),
            }
        })
    }
}

impl OperatedFrontend for StreamFrontend {
    fn as_streams(&mut self) -> Option<&mut dyn OperatedStreams> {
        Some(self)
    }

    fn counters(&self, _protocol: Protocol) -> (ClientCounters, TrafficReport) {
        let total = self.shared.traffic;
        let traffic = TrafficReport::from(self.shared.producers);
        (total, traffic.with_deliveries(QueueType::Stream, &total))
    }

    fn connection_report(&self, session: SessionId) -> Option<ConnectionReport> {
        let connection = self.shell.get(session)?;
        let terms = &connection.terms;
        Some(ConnectionReport {
            state: match connection.phase {
                StreamPhase::Greeting | StreamPhase::Tuning => ConnectionState::Opening,
                StreamPhase::Open if connection.wait == Some(StreamWait::Alarm) => {
                    ConnectionState::Blocked
                }
                StreamPhase::Open => ConnectionState::Running,
                StreamPhase::Ending | StreamPhase::Ended => ConnectionState::Closing,
            },
            counters: connection.counters,
            channels: Vec::new(),
            consumers: connection.subscriptions.len(),
            amqp: Some(AmqpConnectionReport {
                channel_max: 0,
                frame_max: terms.frame_bytes_max,
                heartbeat_s: terms.heartbeat_s.try_into().unwrap_or(u16::MAX),
                mechanism: connection.mechanism(),
                client_properties: terms.client_properties.clone(),
            }),
            container: None,
        })
    }
}

impl OperatedStreams for StreamFrontend {
    fn stream_publishers(&self, session: SessionId) -> Vec<StreamPublisherReport> {
        let publishers = self
            .shell
            .get(session)
            .into_iter()
            .flat_map(|it| &it.publishers);
        let reports = publishers.map(|(id, publisher)| StreamPublisherReport {
            id: *id,
            stream: publisher.stream,
            reference: publisher
                .sequence
                .as_deref()
                .and_then(StreamTracking::of)
                .map(|(_, name)| name.into()),
            published: publisher.published,
            confirmed: publisher.confirmed,
            errored: publisher.errored,
        });
        reports.collect()
    }

    fn stream_consumers(&self, session: SessionId) -> Vec<StreamConsumerReport> {
        let connection = self.shell.get(session);
        connection.map_or_else(Vec::new, |it| it.subscription_reports().collect())
    }

    fn stream_counters(&self) -> StreamCounters {
        self.shared.counters
    }
}
