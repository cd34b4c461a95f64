//! The messages of `amq.rabbitmq.event` and `amq.rabbitmq.trace`. They are AMQP 0-9-1 messages, whichever protocol
//! they report on.

use std::net::{IpAddr, SocketAddr};

use amqp::{AmqpValue, BasicProperties, PropertiesRef, ShortString, Table, TableRef};
use broker::command_batch::Destination;
use broker::id::{Millis, NamespaceId};
use broker::properties::Properties;
use broker::record::Envelope;
use broker::topology::Topology;
use formats::amqp::view::AmqpView;
use formats::language::StoredLanguage;

use crate::predeclared::{EVENTS, TRACE};

/// A message for an exchange that only the broker publishes to.
pub struct ObservedMessage<'a> {
    pub envelope: Envelope<'a>,
    /// Encoded.
    properties: Vec<u8>,
    body: &'a [u8],
}

impl<'a> ObservedMessage<'a> {
    /// All events go to the default virtual host. `None` if the headers cannot be encoded.
    pub fn event(key: &'a str, headers: Table, now: Millis) -> Option<ObservedMessage<'a>> {
        let mut headers = headers.with("timestamp_in_ms", now.0 as i64);
        headers.0.sort_by(|(a, _), (b, _)| a.cmp(b));
        let properties = BasicProperties {
            delivery_mode: Some(2),
            timestamp: Some(now.0 / 1000),
            ..BasicProperties::default()
        };
        let envelope = Envelope {
            namespace: NamespaceId::DEFAULT,
            persistent: true,
            ..Envelope::new(StoredLanguage::Amqp.id(), EVENTS, key, now)
        };
        ObservedMessage::new(envelope, properties, &headers, &[])
    }

    /// A copy for the firehose of a virtual host. `None` if the headers cannot be encoded.
    pub fn trace(
        (namespace, key): (NamespaceId, &'a str),
        headers: &Table,
        body: &'a [u8],
        now: Millis,
    ) -> Option<ObservedMessage<'a>> {
        let envelope = Envelope {
            namespace,
            persistent: false,
            ..Envelope::new(StoredLanguage::Amqp.id(), TRACE, key, now)
        };
        ObservedMessage::new(envelope, BasicProperties::default(), headers, body)
    }

    fn new(
        mut envelope: Envelope<'a>,
        properties: BasicProperties<'_>,
        headers: &Table,
        body: &'a [u8],
    ) -> Option<ObservedMessage<'a>> {
        let headers = headers.to_bytes();
        let properties = BasicProperties {
            headers: TableRef::parse(&headers).ok(),
            ..properties
        };
        let properties = properties.to_bytes().ok()?;
        let start = properties.len() as u32;
        envelope.body = start..start + body.len() as u32;
        Some(ObservedMessage {
            envelope,
            properties,
            body,
        })
    }

    /// The bytes to store.
    pub fn native(&self) -> [&[u8]; 2] {
        [&self.properties, self.body]
    }

    /// The properties for routing.
    pub fn view(&self) -> impl Properties + '_ {
        AmqpView::new(PropertiesRef::trusted(&self.properties), &self.envelope)
    }

    pub fn announces_alarm(&self) -> bool {
        self.envelope.address == EVENTS && self.envelope.key.starts_with("alarm.")
    }
}

/// The headers of events about a connection. `protocol` is an Erlang term, such as `{1,0}`.
pub fn address_headers(remote: SocketAddr, local: SocketAddr, protocol: &str) -> Table {
    Table::new()
        .with("host", address_term(local.ip()))
        .with("port", i64::from(local.port()))
        .with("peer_host", address_term(remote.ip()))
        .with("peer_port", i64::from(remote.port()))
        .with("protocol", protocol)
}

/// An address as an Erlang term, such as `{127,0,0,1}`.
fn address_term(address: IpAddr) -> String {
    let parts = match address.to_canonical() {
        IpAddr::V4(address) => address.octets().map(|part| part.to_string()).join(","),
        IpAddr::V6(address) => address.segments().map(|part| part.to_string()).join(","),
    };
    format!("{{{parts}}}")
}

/// The headers that the copies of publishes and of deliveries have.
pub fn trace_headers(
    envelope: &Envelope<'_>,
    properties: &BasicProperties<'_>,
    node: &str,
) -> Table {
    let keys = envelope.keys().into_iter().map(AmqpValue::from);
    Table::new()
        .with("exchange_name", envelope.address)
        .with("routing_keys", keys.collect::<Vec<_>>())
        .with("properties", properties_table(properties))
        .with("node", node)
}

/// For the header `routed_queues`.
pub fn routed_queues(destinations: &[Destination], topology: &Topology) -> Vec<AmqpValue> {
    let names = destinations
        .iter()
        .filter_map(|destination| match destination {
            Destination::Queue(id) => Some(&*topology.queue_by_id(*id)?.spec.name),
            Destination::Partition(_) | Destination::Timer(_) => None,
        });
    Vec::from_iter(names.filter(|name| !name.is_empty()).map(AmqpValue::from))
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
