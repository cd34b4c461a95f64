//! The firehose: while an operator traces messages, `amq.rabbitmq.trace` gets a copy of each message
//! that an AMQP client publishes (`publish.EXCHANGE`) or receives (`deliver.QUEUE`), with its
//! properties in a header. Tracing is off after a start, as in RabbitMQ.
//!
//! Caveat: messages from and to clients of other protocols are not copied.

use amqp::BasicProperties;
use broker::event::Delivery;
use broker::record::{Envelope, Record};
use declarations::predeclared::TRACE;
use declarations::rabbitmq::observation::{routed_queues, trace_headers};
use formats::amqp::rendering::{self, AddedHeaders};

use crate::connection::{AmqpConnection, AmqpScope};

impl AmqpConnection {
    /// Copies a message from the client. Its destinations are known.
    pub fn trace_publish(
        &self,
        channel: u16,
        envelope: &Envelope<'_>,
        properties: &BasicProperties<'_>,
        body: &[u8],
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let queues = routed_queues(&scope.shared.routing.destinations, scope.cx.topology);
        let headers = trace_headers(envelope, properties, &scope.shared.settings.node_name)
            .with("vhost", &*self.vhost)
            .with("connection", self.client.peer().connection_name())
            .with("channel", i32::from(channel))
            .with("user", self.client.user_name())
            .with("routed_queues", queues);
        let key = format!("publish.{}", envelope.address);
        scope.observer(self.session).trace(&key, &headers, body);
    }

    /// Copies a message to the client.
    pub fn trace_delivery(
        &self,
        channel: u16,
        delivery: &Delivery,
        record: &Record<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if record.envelope.address == TRACE {
            return;
        }
        let queue = scope.cx.topology.queue_by_id(delivery.queue);
        let queue = queue.map_or("", |queue| &queue.spec.name);
        let added = AddedHeaders::of_returns(delivery, scope.cx.topology);
        rendering::with_added(record, added, |properties, body| {
            let properties = amqp::PropertiesRef::trusted(properties).to_properties();
            let node = &scope.shared.settings.node_name;
            let headers = trace_headers(&record.envelope, &properties, node)
                .with("redelivered", i32::from(delivery.redelivered))
                .with("vhost", &*self.vhost)
                .with("connection", self.client.peer().connection_name())
                .with("channel", i32::from(channel))
                .with("user", self.client.user_name());
            let key = format!("deliver.{queue}");
            scope.observer(self.session).trace(&key, &headers, body);
        });
    }
}
