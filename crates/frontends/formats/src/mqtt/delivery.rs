//! Writes a stored message of any protocol as a PUBLISH.

use std::borrow::Cow;

use broker::id::Millis;
use broker::record::Record;
use mqtt::{MqttProperties, MqttProperty, MqttPublish, MqttVersion, Qos};

use super::stored::StoredMqtt;
use super::topics::TopicMapping;
use crate::conversions::{Conversion, ConvertedForm};
use crate::convert::to_mqtt;
use crate::language::StoredLanguage;

/// What is the same for all subscribers of a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MqttDelivery<'r> {
    pub qos: Qos,
    /// As published.
    pub retain: bool,
    /// The publisher's, if that was an MQTT client.
    pub client_id: Option<&'r str>,
    pub(crate) topic: Cow<'r, str>,
    /// Without the expiry.
    pub(crate) properties: Cow<'r, [u8]>,
    pub(crate) payload: Cow<'r, [u8]>,
    pub(crate) expires: Option<Millis>,
}

/// What a session adds.
#[derive(Clone, Copy, Debug)]
pub struct MqttDeliveryHead<'a> {
    pub version: MqttVersion,
    pub qos: Qos,
    pub retain: bool,
    pub dup: bool,
    pub id: u16,
    pub subscription_ids: &'a [u32],
    pub now: Millis,
}

impl<'r> MqttDelivery<'r> {
    /// `exchange` is the one whose keys are the topics.
    #[inline]
    pub fn of(record: &Record<'r>, mapping: TopicMapping, exchange: &str) -> MqttDelivery<'r> {
        let Some(stored) = StoredMqtt::of(record) else {
            return to_mqtt::delivery(record, mapping, exchange);
        };
        let envelope = &record.envelope;
        // A dead letter or a shovel may have given the message another key. That of the default exchange names a queue.
        let keeps_topic = mapping != TopicMapping::VirtualTopics
            && stored.mapping.is_key_of(stored.topic, envelope.key)
            || envelope.address.is_empty()
            || mapping == TopicMapping::Sparkplug
                && mapping.binding_key(stored.topic) == envelope.key;
        MqttDelivery {
            qos: stored.qos,
            retain: stored.retain,
            client_id: Some(stored.client_id),
            topic: match keeps_topic {
                true => stored.topic.into(),
                false => mapping.topic(envelope.key).into(),
            },
            properties: stored.properties.bytes().into(),
            payload: stored.payload.into(),
            expires: envelope.expires,
        }
    }

    /// Like [`MqttDelivery::of`], for a message that other subscribers with the same mapping may get, too.
    #[inline]
    pub fn shared(
        record: &Record<'r>,
        mapping: TopicMapping,
        exchange: &str,
        conversion: Conversion<'r>,
    ) -> MqttDelivery<'r> {
        let convert = || {
            let it = to_mqtt::delivery(record, mapping, exchange);
            let bytes = it.topic.len() + it.properties.len() + it.payload.len();
            let owned = MqttDelivery {
                qos: it.qos,
                retain: it.retain,
                client_id: None,
                topic: it.topic.into_owned().into(),
                properties: it.properties.into_owned().into(),
                payload: it.payload.into_owned().into(),
                expires: it.expires,
            };
            (owned, bytes)
        };
        let is_foreign = StoredLanguage::of(record) != StoredLanguage::Mqtt;
        if is_foreign && let Some(large) = conversion.large(record) {
            return MqttDelivery {
                payload: large.body(record).into(),
                ..to_mqtt::of_portable(large.heading.clone(), record, mapping, exchange)
            };
        }
        if is_foreign && let Some(it) = conversion.shared(ConvertedForm::Mqtt, record, convert) {
            return MqttDelivery {
                topic: Cow::Borrowed(&it.topic),
                properties: Cow::Borrowed(&it.properties),
                payload: Cow::Borrowed(&it.payload),
                ..*it
            };
        }
        MqttDelivery::of(record, mapping, exchange)
    }

    #[inline]
    pub fn topic(&self) -> &str {
        &self.topic
    }

    #[inline]
    pub fn payload(&self) -> &[u8] {
        &self.payload
    }

    /// Without the expiry.
    #[inline]
    pub fn properties(&self) -> MqttProperties<'_> {
        MqttProperties::trusted(&self.properties)
    }

    /// The length of the whole packet. It must not exceed [`mqtt::PACKET_BYTES_MAX`] when the packet is written.
    #[inline]
    pub fn size(&self, head: &MqttDeliveryHead<'_>) -> usize {
        self.publish(head).size(head.version, self.added(head))
    }

    #[inline]
    pub fn write(&self, head: &MqttDeliveryHead<'_>, out: &mut Vec<u8>) {
        self.write_head(head, out);
        out.extend_from_slice(&self.payload);
    }

    /// Appends all that precedes the [payload](Self::payload).
    #[inline]
    pub fn write_head(&self, head: &MqttDeliveryHead<'_>, out: &mut Vec<u8>) {
        self.publish(head)
            .write_head(head.version, self.added(head), out);
    }

    #[inline]
    fn publish(&self, head: &MqttDeliveryHead<'_>) -> MqttPublish<'_> {
        MqttPublish {
            topic: &self.topic,
            payload: &self.payload,
            qos: head.qos,
            retain: head.retain,
            dup: head.dup,
            id: head.id,
            properties: self.properties(),
        }
    }

    /// The rest of the expiry, rounded up, and the subscription identifiers.
    #[inline]
    fn added(
        &self,
        head: &MqttDeliveryHead<'_>,
    ) -> impl Iterator<Item = MqttProperty<'static>> + Clone {
        let rest_s = self.expires.map(|at| at.since(head.now).div_ceil(1000));
        let expiry =
            rest_s.map(|rest| MqttProperty::MessageExpiry(rest.try_into().unwrap_or(u32::MAX)));
        let ids = head.subscription_ids.iter().copied();
        expiry
            .into_iter()
            .chain(ids.map(MqttProperty::SubscriptionId))
    }
}
