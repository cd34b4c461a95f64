//! Records of each format, for the tests of conversions.

use amqp::PropertiesRef;
use broker::id::{Index, MessageRef, Millis, ShardId};
use broker::record::{Envelope, Record};
use mqtt::{MqttProperties, MqttProperty, MqttPublish, Qos};
use openwire::DestinationKind;

use crate::amqp::rendering::{AddedHeaders, with_native, with_readable};
use crate::amqp10::address::TOPICS;
use crate::amqp10::delivery::Amqp10Delivery;
use crate::amqp10::received::ReceivedAmqp10;
use crate::convert::to_rocketmq::{self, RocketmqLocation};
use crate::convert::{PortableMessage, portable, to_openwire};
use crate::language::StoredLanguage;
use crate::mqtt::delivery::MqttDelivery;
use crate::mqtt::stored::ReceivedMqtt;
use crate::mqtt::topics::TopicMapping::{self, Swap};

pub const NOW: Millis = Millis(1_000);

fn name() -> MessageRef {
    MessageRef::new(ShardId::LOG, Index(9), 0)
}

/// An encoded record. Each `through_…` gives what a client of that protocol stores if it sends what it received.
pub struct RecordSample(pub Vec<u8>);

impl RecordSample {
    pub fn new(envelope: &Envelope<'_>, native: &[&[u8]]) -> RecordSample {
        let mut bytes = Vec::new();
        envelope.encode(&mut bytes);
        bytes.extend(native.concat());
        RecordSample(bytes)
    }

    pub fn published(topic: &str, properties: &[MqttProperty<'_>]) -> RecordSample {
        Self::published_to((Swap, TOPICS), topic, properties)
    }

    pub fn published_to(
        (mapping, exchange): (TopicMapping, &str),
        topic: &str,
        all: &[MqttProperty<'_>],
    ) -> RecordSample {
        let (mut buffer, mut scratch) = (Vec::new(), Vec::new());
        let publish = MqttPublish {
            qos: Qos::ExactlyOnce,
            retain: true,
            properties: MqttProperties::write(all.iter().copied(), &mut buffer),
            ..MqttPublish::new(topic, b"body")
        };
        let received = ReceivedMqtt::new(&publish, "me", mapping, exchange, &mut scratch);
        let key = mapping.binding_key(topic);
        RecordSample::new(&received.envelope(exchange, &key, NOW), &received.native())
    }

    pub fn of_amqp(properties: &[u8], body: &[u8]) -> RecordSample {
        let envelope = Envelope {
            persistent: PropertiesRef::parse(properties).unwrap().delivery_mode() == Some(2),
            body: properties.len() as u32..(properties.len() + body.len()) as u32,
            ..Envelope::new(StoredLanguage::Amqp.id(), TOPICS, "a.b", NOW)
        };
        RecordSample::new(&envelope, &[properties, body])
    }

    pub fn of_openwire(portable: &PortableMessage<'_>) -> RecordSample {
        let mut envelope = Envelope::new(StoredLanguage::Openwire.id(), TOPICS, "a.b", NOW);
        let (message, mut native) = (
            to_openwire::message(portable, &envelope, name()),
            Vec::new(),
        );
        let body = openwire::encode_canonical(&message, &mut native).unwrap();
        envelope.persistent = portable.persistent;
        envelope.body = body.start as u32..body.end as u32;
        RecordSample::new(&envelope, &[&native])
    }

    /// A compressed message of OpenWire.
    pub fn deflated(kind: openwire::MessageKind, plain: &[u8]) -> RecordSample {
        let mut envelope = Envelope::new(StoredLanguage::Openwire.id(), TOPICS, "a.b", NOW);
        let (portable, mut content) = (PortableMessage::default(), Vec::<u8>::new());
        if kind == openwire::MessageKind::Bytes {
            content.extend((plain.len() as u32).to_be_bytes());
        }
        content.extend(remoting::message::deflate(plain));
        let (mut message, mut native) = (
            to_openwire::message(&portable, &envelope, name()),
            Vec::new(),
        );
        (message.kind, message.content, message.compressed) = (kind, Some(content.into()), true);
        let body = openwire::encode_canonical(&message, &mut native).unwrap();
        envelope.body = body.start as u32..body.end as u32;
        RecordSample::new(&envelope, &[&native])
    }

    pub fn record(&self) -> Record<'_> {
        Record::decode(&self.0).unwrap()
    }

    pub fn through_amqp(&self) -> RecordSample {
        let mut stored = None;
        with_native(&self.record(), |raw, body| {
            stored = Some(Self::of_amqp(raw, body))
        });
        stored.unwrap()
    }

    pub fn through_stomp(&self) -> RecordSample {
        let mut stored = None;
        with_readable(&self.record(), AddedHeaders::default(), |raw, body| {
            stored = Some(Self::of_amqp(raw, body))
        });
        stored.unwrap()
    }

    pub fn through_openwire(&self) -> RecordSample {
        Self::of_openwire(&portable(&self.record()))
    }

    pub fn through_amqp10_link(&self, jms_source: Option<(DestinationKind, &str)>) -> RecordSample {
        let delivery = Amqp10Delivery {
            jms_source,
            ..Amqp10Delivery::default()
        };
        let mut bytes = Vec::new();
        let rest = crate::amqp10::delivery::write(&self.record(), &delivery, &mut bytes);
        bytes.extend_from_slice(&rest);
        let received = ReceivedAmqp10::parse(&bytes).unwrap();
        RecordSample::new(&received.envelope(TOPICS, "a.b", NOW), &received.native())
    }

    pub fn through_amqp10(&self) -> RecordSample {
        self.through_amqp10_link(None)
    }

    pub fn through_qpid_jms(&self) -> RecordSample {
        self.through_amqp10_link(Some((DestinationKind::Topic, "a.b")))
    }

    pub fn through_rocketmq(&self) -> RecordSample {
        let (record, mut native) = (self.record(), Vec::new());
        let host = "127.0.0.1:10911".parse().unwrap();
        let location = RocketmqLocation {
            topic: "T",
            queue_id: 0,
            queue_offset: 0,
            message: name(),
            host,
            own_host: host,
        };
        to_rocketmq::write(&portable(&record), &record.envelope, &location, &mut native);
        let envelope = Envelope {
            body: crate::rocketmq::body::body_range(&native),
            ..Envelope::new(StoredLanguage::Rocketmq.id(), "T", "a.b", NOW)
        };
        RecordSample::new(&envelope, &[&native])
    }

    pub fn through_mqtt(&self) -> RecordSample {
        let delivery = MqttDelivery::of(&self.record(), Swap, TOPICS);
        Self::published("a/b", &Vec::from_iter(delivery.properties().iter()))
    }
}
