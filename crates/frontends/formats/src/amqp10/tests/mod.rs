//! Samples of sent and stored messages, for the tests in the modules below.

mod chunks;
mod conversions;
mod random;
mod stored;

use amqp::{AmqpValue, BasicProperties, PropertiesRef, Table, TableRef};
use amqp10::{
    Header, List, Map, Message, Properties, Symbol, Timestamp, Value, descriptor, write_section,
};
use broker::id::{Index, MessageRef, Millis, Position, ShardId};
use broker::properties::Value as Seen;
use broker::record::{Death, DeathReason, Envelope, Record};
use broker::schedule::Schedule;
use openwire::{Destination, DestinationKind};

use crate::amqp::rendering::{AddedHeaders, with_native, with_readable};
use crate::amqp10::address::{ReplyAddress, percent_decoded, reply_destination};
use crate::amqp10::delivery::{Amqp10Delivery, merge_annotations, write};
use crate::amqp10::ids::{TypedId, jms_text};
use crate::amqp10::received::ReceivedAmqp10;
use crate::convert::{
    PortableBody, PortableValue, ReplyDestination, from_amqp10, portable, to_openwire,
};
use crate::language::StoredLanguage;

const NOW: Millis = Millis(1_000);
const UUID: Value<'static> = Value::Uuid(*b"0123456789abcdef");
const URN: &str = "urn:uuid:30313233-3435-3637-3839-616263646566";
const JMS_TYPE: &str = "x-opt-jms-msg-type";

type NamedValues<'a> = &'a [(&'a str, Value<'a>)];

fn encoded_map<'a>(entries: NamedValues<'a>, key: fn(&'a str) -> Value<'a>) -> Vec<u8> {
    let entries: Vec<_> = entries
        .iter()
        .map(|(name, value)| (key(name), *value))
        .collect();
    let mut bytes = Vec::new();
    Value::Map(Map::of(&entries)).encode(&mut bytes);
    bytes
}

#[derive(Clone, Copy, Default)]
struct SentSections<'a> {
    header: Header,
    notes: NamedValues<'a>,
    annotations: NamedValues<'a>,
    properties: Properties<'a>,
    application: NamedValues<'a>,
    body: &'a [(u64, Value<'a>)],
}

impl SentSections<'_> {
    fn bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let section = |code, map: Vec<u8>, out: &mut _| {
            write_section(code, Value::decode(&map).unwrap(), out)
        };
        self.header.encode(&mut out);
        section(
            descriptor::DELIVERY_ANNOTATIONS,
            encoded_map(self.notes, Value::Symbol),
            &mut out,
        );
        section(
            descriptor::MESSAGE_ANNOTATIONS,
            encoded_map(self.annotations, Value::Symbol),
            &mut out,
        );
        self.properties.encode(&mut out);
        section(
            descriptor::APPLICATION_PROPERTIES,
            encoded_map(self.application, Value::String),
            &mut out,
        );
        self.body
            .iter()
            .for_each(|(code, value)| write_section(*code, *value, &mut out));
        out
    }

    fn stored(&self) -> StoredSample {
        StoredSample::received(&self.bytes())
    }
}

/// An encoded record.
struct StoredSample(Vec<u8>);

impl StoredSample {
    fn new(envelope: &Envelope<'_>, native: &[&[u8]]) -> StoredSample {
        let mut bytes = Vec::new();
        envelope.encode(&mut bytes);
        bytes.extend(native.concat());
        StoredSample(bytes)
    }

    fn received(payload: &[u8]) -> StoredSample {
        let received = ReceivedAmqp10::parse(payload).unwrap();
        StoredSample::new(&received.envelope("ex", "key", NOW), &received.native())
    }

    fn published(properties: &[u8], body: &[u8]) -> StoredSample {
        let envelope = Envelope {
            persistent: PropertiesRef::parse(properties).unwrap().delivery_mode() == Some(2),
            body: properties.len() as u32..(properties.len() + body.len()) as u32,
            ..Envelope::new(StoredLanguage::Amqp.id(), "ex", "key", NOW)
        };
        StoredSample::new(&envelope, &[properties, body])
    }

    fn record(&self) -> Record<'_> {
        Record::decode(&self.0).unwrap()
    }

    /// What an AMQP 0-9-1 client stores if it publishes what it received.
    fn through_amqp(&self) -> StoredSample {
        let mut stored = None;
        with_native(&self.record(), |raw, body| {
            stored = Some(StoredSample::published(raw, body))
        });
        stored.unwrap()
    }

    fn through_openwire(&self) -> StoredSample {
        let (record, mut native) = (self.record(), Vec::new());
        let name = MessageRef::new(ShardId::LOG, Index(9), 0);
        let message = to_openwire::message(&portable(&record), &record.envelope, name);
        let body = openwire::encode_canonical(&message, &mut native).unwrap();
        let envelope = Envelope {
            language: StoredLanguage::Openwire.id(),
            body: body.start as u32..body.end as u32,
            ..record.envelope
        };
        StoredSample::new(&envelope, &[&native])
    }

    fn basic(&self) -> BasicProperties<'_> {
        let record = self.record();
        BasicProperties::decode(&record.native[..record.envelope.body.start as usize]).unwrap()
    }

    fn delivered(&self) -> Vec<u8> {
        deliver(&self.record(), Amqp10Delivery::default())
    }

    fn delivered_to_jms(&self) -> Vec<u8> {
        let jms_source = Some((DestinationKind::Queue, "q"));
        deliver(
            &self.record(),
            Amqp10Delivery {
                jms_source,
                ..Amqp10Delivery::default()
            },
        )
    }

    fn check_view(&self, expected: &[(&str, Option<Seen<'_>>)]) {
        crate::view::with_properties(&self.record(), &mut |view| {
            for (name, value) in expected {
                assert_eq!(view.property(name), *value, "{name}");
            }
        });
    }
}

fn deliver(record: &Record<'_>, delivery: Amqp10Delivery<'_>) -> Vec<u8> {
    let mut head = Vec::new();
    let rest = write(record, &delivery, &mut head);
    [&head[..], &rest].concat()
}

fn named(map: Map<'_>) -> Vec<(&str, Value<'_>)> {
    map.iter()
        .map(|(name, value)| (name.as_str().unwrap(), value))
        .collect()
}

fn sample() -> SentSections<'static> {
    const KEYS: List<'static> = List::of(&[Value::String("k2")]);
    SentSections {
        header: Header {
            durable: true,
            priority: Some(7),
            ttl: Some(500),
            ..Header::default()
        },
        notes: &[],
        annotations: &[
            ("x-own", Value::Int(1)),
            ("x-cc", Value::List(KEYS)),
            ("x-basic-type", Value::String("kind")),
        ],
        properties: Properties {
            message_id: UUID,
            user_id: Some(b"ann"),
            reply_to: Some("/queues/my%20replies"),
            correlation_id: Value::Binary(b"id"),
            content_type: Some(Symbol("text/plain")),
            creation_time: Some(Timestamp(5_000)),
            group_id: Some("group"),
            ..Properties::default()
        },
        application: &[("region", Value::String("eu")), ("count", Value::Ushort(3))],
        body: &[(descriptor::DATA, Value::Binary(b"hello"))],
    }
}
