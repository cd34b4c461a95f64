//! Writes and reads the native bytes.

use broker::id::Millis;
use broker::record::{Envelope, Record};
use mqtt::{MqttProperties, MqttProperty, MqttPublish, MqttReader, Qos, put_text};

use super::topics::TopicMapping;
use super::view::MqttView;
use crate::amqp10::address::TOPICS;
use crate::convert::ReplyDestination;
use crate::language::StoredLanguage;

const QOS: u8 = 0x03;
const RETAIN: u8 = 0x04;
const DOTS_SEPARATE: u8 = 0x08;
const EXCHANGE: u8 = 0x10;
const ALL_FLAGS: u8 = 0x1F;

/// The fields of a stored message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StoredMqtt<'a> {
    pub qos: Qos,
    pub retain: bool,
    pub client_id: &'a str,
    pub topic: &'a str,
    pub properties: MqttProperties<'a>,
    pub payload: &'a [u8],
    /// Conversions know no settings, so the message has those that its response topic depends on.
    pub mapping: TopicMapping,
    pub reply_exchange: &'a str,
}

impl<'a> StoredMqtt<'a> {
    /// `None` for a record of another protocol, or an unreadable one.
    #[inline]
    pub fn of(record: &Record<'a>) -> Option<StoredMqtt<'a>> {
        if record.envelope.language != StoredLanguage::Mqtt.id() {
            return None;
        }
        let mut head = MqttReader(record.native.get(..record.envelope.body.start as usize)?);
        let flags = head.byte().ok().filter(|flags| flags & !ALL_FLAGS == 0)?;
        Some(StoredMqtt {
            qos: Qos::of(flags & QOS)?,
            retain: flags & RETAIN != 0,
            mapping: match flags & DOTS_SEPARATE {
                0 => TopicMapping::Swap,
                _ => TopicMapping::DotsSeparate,
            },
            client_id: head.text().ok()?,
            topic: head.text().ok()?,
            reply_exchange: match flags & EXCHANGE {
                0 => TOPICS,
                _ => head.text().ok()?,
            },
            properties: MqttProperties::trusted(head.0),
            payload: record.body(),
        })
    }

    /// The response topic as a routing key.
    pub(crate) fn reply_key(&self) -> Option<String> {
        Some(self.mapping.binding_key(self.properties.response_topic()?))
    }

    pub(crate) fn reply(&self) -> Option<ReplyDestination<'a>> {
        let key = self.reply_key()?.into();
        Some(match self.reply_exchange {
            TOPICS => ReplyDestination::Topic(key),
            address => ReplyDestination::Address {
                address: address.into(),
                key,
            },
        })
    }
}

/// A PUBLISH or a will that is not stored yet.
pub struct ReceivedMqtt<'a> {
    message: StoredMqtt<'a>,
    head: &'a [u8],
    expiry_s: Option<u32>,
}

impl<'a> ReceivedMqtt<'a> {
    /// `publish` has the topic that its alias stands for. The bytes before the payload replace those of `scratch`.
    #[inline]
    pub fn new(
        publish: &MqttPublish<'a>,
        client_id: &'a str,
        mapping: TopicMapping,
        exchange: &'a str,
        scratch: &'a mut Vec<u8>,
    ) -> ReceivedMqtt<'a> {
        let names_exchange = publish.properties.response_topic().is_some() && exchange != TOPICS;
        scratch.clear();
        scratch.push(
            publish.qos.number()
                | (u8::from(publish.retain) * RETAIN)
                | (u8::from(!mapping.swaps_dots()) * DOTS_SEPARATE)
                | (u8::from(names_exchange) * EXCHANGE),
        );
        put_text(client_id, scratch);
        put_text(publish.topic, scratch);
        if names_exchange {
            put_text(exchange, scratch);
        }
        let (start, mut expiry_s) = (scratch.len(), None);
        for property in publish.properties.iter() {
            match property {
                MqttProperty::MessageExpiry(seconds) => expiry_s = Some(seconds),
                MqttProperty::TopicAlias(_)
                | MqttProperty::WillDelay(_)
                | MqttProperty::SubscriptionId(_) => {}
                kept => kept.encode(scratch),
            }
        }
        let message = StoredMqtt {
            qos: publish.qos,
            retain: publish.retain,
            client_id,
            topic: publish.topic,
            properties: MqttProperties::trusted(&scratch[start..]),
            payload: publish.payload,
            mapping,
            reply_exchange: exchange,
        };
        ReceivedMqtt {
            message,
            head: scratch,
            expiry_s,
        }
    }

    /// The bytes to store, in two parts.
    #[inline]
    pub fn native(&self) -> [&'a [u8]; 2] {
        [self.head, self.message.payload]
    }

    /// The caller sets the namespace.
    #[inline]
    pub fn envelope<'e>(&self, address: &'e str, key: &'e str, now: Millis) -> Envelope<'e> {
        let start = self.head.len() as u32;
        Envelope {
            persistent: self.message.qos > Qos::AtMostOnce,
            expires: self
                .expiry_s
                .map(|seconds| now.plus(u64::from(seconds) * 1000)),
            body: start..start + self.message.payload.len() as u32,
            ..Envelope::new(StoredLanguage::Mqtt.id(), address, key, now)
        }
    }

    /// The properties for routing.
    #[inline]
    pub fn view<'v>(&'v self, envelope: &'v Envelope<'v>) -> MqttView<'v> {
        MqttView::new(&self.message, envelope)
    }
}
