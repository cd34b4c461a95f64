//! Presents an MQTT message as named properties, for filters and header bindings.

use std::borrow::Cow;
use std::cell::OnceCell;

use broker::properties::{Properties, Value};
use broker::record::{Envelope, Record};

use super::stored::StoredMqtt;
use crate::amqp10::address::ReplyAddress;
use crate::convert::JMS_PRIORITY_DEFAULT;
use crate::convert::from_amqp10::VALUES_MAX;
use crate::convert::from_mqtt::{MQTT_QOS, correlation_text};
use crate::convert::vouched::VouchedName;
use crate::property_index::PropertyIndex;

/// User properties by their names, of equal names the first. If there is none: fields by their JMS selector names, and
/// the routing key as RocketMQ's `TAGS`.
pub struct MqttView<'a> {
    message: &'a StoredMqtt<'a>,
    envelope: &'a Envelope<'a>,
    index: PropertyIndex<&'a str, &'a str>,
    correlation_id: OnceCell<Option<Cow<'a, str>>>,
    reply_to: OnceCell<Option<String>>,
}

impl<'a> MqttView<'a> {
    #[inline]
    pub(super) fn new(message: &'a StoredMqtt<'a>, envelope: &'a Envelope<'a>) -> MqttView<'a> {
        MqttView {
            message,
            envelope,
            index: PropertyIndex::default(),
            correlation_id: OnceCell::new(),
            reply_to: OnceCell::new(),
        }
    }

    fn user_property(&self, name: &str) -> Option<&'a str> {
        let properties = self.message.properties;
        let entries = || properties.users().take(VALUES_MAX);
        match self.index.sorted(properties.bytes().len(), entries) {
            Some(sorted) => sorted.find(name.as_bytes()).copied(),
            None => entries().find_map(|(own, value)| (own == name).then_some(value)),
        }
    }

    fn field(&self, name: &str) -> Option<Value<'_>> {
        let (message, envelope) = (self.message, self.envelope);
        let correlation_id = || message.properties.correlation_data().map(correlation_text);
        let reply_to = || Some(ReplyAddress::jms(&message.reply()?).text);
        Some(match name {
            "JMSCorrelationID" => {
                Value::Text(self.correlation_id.get_or_init(correlation_id).as_deref()?)
            }
            "JMSReplyTo" => Value::Text(self.reply_to.get_or_init(reply_to).as_deref()?),
            "JMSPriority" => Value::Int(JMS_PRIORITY_DEFAULT.into()),
            "JMSDeliveryMode" if envelope.persistent => Value::Text("PERSISTENT"),
            "JMSDeliveryMode" => Value::Text("NON_PERSISTENT"),
            "JMSTimestamp" => Value::Long(envelope.received.0.cast_signed()),
            "JMSExpiration" => Value::Long(envelope.expires.map_or(0, |at| at.0.cast_signed())),
            "TAGS" => Value::Text(envelope.key),
            _ => return None,
        })
    }
}

impl Properties for MqttView<'_> {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        match name {
            MQTT_QOS => Some(Value::Int(self.message.qos.number().into())),
            _ if VouchedName::of(name).is_some() => None,
            _ => (self.user_property(name).map(Value::Text)).or_else(|| self.field(name)),
        }
    }
}

/// Calls `look` with the properties of a stored MQTT record. An unreadable one has none.
pub(crate) fn with_properties(record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
    match StoredMqtt::of(record) {
        Some(message) => look(&MqttView::new(&message, &record.envelope)),
        None => look(&()),
    }
}
