//! The firehose: while an operator traces messages, `amq.rabbitmq.trace` gets a copy of each message
//! that an AMQP client publishes (`publish.EXCHANGE`) or receives (`deliver.QUEUE`), with its
//! properties in a header. Tracing is off after a start, as in RabbitMQ.
//!
//! Caveat: messages from and to clients of other protocols are not copied.

use amqp::{AmqpValue, BasicProperties, ShortString, Table, TableRef};
use broker::command_batch::Destination;
use broker::event::Delivery;
use broker::record::{Envelope, Record};
use declarations::predeclared::TRACE;
use formats::amqp::rendering::{self, AddedHeaders};

use crate::connection::{AmqpConnection, AmqpScope};
use crate::own_message::OwnMessage;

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
        if !scope.is_observed(TRACE) {
            return;
        }
        let topology = scope.cx.topology;
        let queues = scope.shared.routing.destinations.iter();
        let names = queues.filter_map(|destination| match destination {
            Destination::Queue(id) => Some(&*topology.queue_by_id(*id)?.spec.name),
            Destination::Partition(_) | Destination::Timer(_) => None,
        });
        let names = names.filter(|name| !name.is_empty()).map(AmqpValue::from);
        let headers = traced(envelope, properties, scope)
            .with("vhost", &*self.vhost)
            .with("connection", self.client.connection_name())
            .with("channel", i32::from(channel))
            .with("user", self.client.user_name())
            .with("routed_queues", names.collect::<Vec<_>>());
        let key = format!("publish.{}", envelope.address);
        self.send_trace(&key, &headers, body, scope);
    }

    /// Copies a message to the client.
    pub fn trace_delivery(
        &self,
        channel: u16,
        delivery: &Delivery,
        record: &Record<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if !scope.is_observed(TRACE) || record.envelope.address == TRACE {
            return;
        }
        let queue = scope.cx.topology.queue_by_id(delivery.queue);
        let queue = queue.map_or("", |queue| &queue.spec.name);
        let added = AddedHeaders::of_returns(delivery, scope.cx.topology);
        rendering::with_added(record, added, |properties, body| {
            let properties = amqp::PropertiesRef::trusted(properties).to_properties();
            let headers = traced(&record.envelope, &properties, scope)
                .with("redelivered", i32::from(delivery.redelivered))
                .with("vhost", &*self.vhost)
                .with("connection", self.client.connection_name())
                .with("channel", i32::from(channel))
                .with("user", self.client.user_name());
            self.send_trace(&format!("deliver.{queue}"), &headers, body, scope);
        });
    }

    fn send_trace(&self, key: &str, headers: &Table, body: &[u8], scope: &mut AmqpScope<'_, '_>) {
        let headers = headers.to_bytes();
        let message = OwnMessage {
            exchange: TRACE,
            key,
            properties: BasicProperties {
                headers: TableRef::parse(&headers).ok(),
                ..BasicProperties::default()
            },
            body,
        };
        scope.publish_own(self.session, &message);
    }
}

/// The headers that both kinds of copies have.
fn traced(
    envelope: &Envelope<'_>,
    properties: &BasicProperties<'_>,
    scope: &AmqpScope<'_, '_>,
) -> Table {
    let keys = envelope.keys().into_iter().map(AmqpValue::from);
    Table::new()
        .with("exchange_name", envelope.address)
        .with("routing_keys", keys.collect::<Vec<_>>())
        .with("properties", properties_table(properties))
        .with("node", scope.shared.settings.node_name.as_str())
}

/// The properties that are set, last field first.
fn properties_table(properties: &BasicProperties<'_>) -> Table {
    let text = |octets: &[u8]| AmqpValue::LongString(octets.to_vec());
    let number = |number: u8| AmqpValue::I32(number.into());
    let seconds = |seconds: u64| match i32::try_from(seconds) {
        Ok(seconds) => AmqpValue::I32(seconds),
        Err(_) => AmqpValue::I64(seconds as i64),
    };
    let mut table = Table::new();
    for (name, value) in [
        ("cluster_id", properties.cluster_id.map(text)),
        ("app_id", properties.app_id.map(text)),
        ("user_id", properties.user_id.map(text)),
        ("type", properties.kind.map(text)),
        ("timestamp", properties.timestamp.map(seconds)),
        ("message_id", properties.message_id.map(text)),
        ("expiration", properties.expiration.map(text)),
        ("reply_to", properties.reply_to.map(text)),
        ("correlation_id", properties.correlation_id.map(text)),
        ("priority", properties.priority.map(number)),
        ("delivery_mode", properties.delivery_mode.map(number)),
        (
            "headers",
            properties.headers.map(|headers| {
                let mut headers = headers.to_table();
                headers.remove("BCC");
                headers.into()
            }),
        ),
        ("content_encoding", properties.content_encoding.map(text)),
        ("content_type", properties.content_type.map(text)),
    ] {
        if let Some(value) = value {
            table.push(ShortString::literal(name), value);
        }
    }
    table
}
