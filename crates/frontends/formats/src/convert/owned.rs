//! Copies the parts of a [`PortableMessage`] that it borrows.

use std::borrow::Cow;

use super::{PortableBody, PortableMessage, PortableValue, ReplyDestination};

type Members<'a> = Vec<(Cow<'a, str>, PortableValue<'a>)>;

impl PortableMessage<'_> {
    pub(crate) fn into_owned(self) -> PortableMessage<'static> {
        PortableMessage {
            body: owned_body(self.body),
            persistent: self.persistent,
            mqtt_qos: self.mqtt_qos,
            amqp10_fields: owned_members(self.amqp10_fields),
            priority: self.priority,
            message_id: self.message_id.map(owned_text),
            correlation_id: self.correlation_id.map(owned_text),
            reply_to: self.reply_to.map(|to| match to {
                ReplyDestination::Queue(name) => ReplyDestination::Queue(owned_text(name)),
                ReplyDestination::Topic(key) => ReplyDestination::Topic(owned_text(key)),
                ReplyDestination::Address { address, key } => ReplyDestination::Address {
                    address: owned_text(address),
                    key: owned_text(key),
                },
            }),
            kind: self.kind.map(owned_text),
            timestamp: self.timestamp,
            expires: self.expires,
            user: self.user.map(owned_text),
            group: self.group.map(owned_text),
            group_sequence: self.group_sequence,
            keys: self.keys.map(owned_text),
            content_type: self.content_type.map(owned_text),
            content_encoding: self.content_encoding.map(owned_text),
            properties: owned_members(self.properties),
        }
    }
}

fn owned_text(text: Cow<'_, str>) -> Cow<'static, str> {
    Cow::Owned(text.into_owned())
}

pub(super) fn owned_body<'a>(body: PortableBody<'_>) -> PortableBody<'a> {
    match body {
        PortableBody::None => PortableBody::None,
        PortableBody::Text(text) => PortableBody::Text(Cow::Owned(text.into_owned())),
        PortableBody::Bytes(bytes) => PortableBody::Bytes(Cow::Owned(bytes.into_owned())),
        PortableBody::Object(bytes) => PortableBody::Object(Cow::Owned(bytes.into_owned())),
        PortableBody::Map(members) => PortableBody::Map(owned_members(members)),
        PortableBody::List(items) => PortableBody::List(items.into_iter().map(owned).collect()),
    }
}

fn owned_members<'a>(members: Members<'_>) -> Members<'a> {
    members
        .into_iter()
        .map(|(key, value)| (Cow::Owned(key.into_owned()), owned(value)))
        .collect()
}

fn owned<'a>(scalar: PortableValue<'_>) -> PortableValue<'a> {
    match scalar {
        PortableValue::Null => PortableValue::Null,
        PortableValue::Bool(value) => PortableValue::Bool(value),
        PortableValue::Byte(value) => PortableValue::Byte(value),
        PortableValue::Short(value) => PortableValue::Short(value),
        PortableValue::Int(value) => PortableValue::Int(value),
        PortableValue::Long(value) => PortableValue::Long(value),
        PortableValue::Float(value) => PortableValue::Float(value),
        PortableValue::Double(value) => PortableValue::Double(value),
        PortableValue::Char(value) => PortableValue::Char(value),
        PortableValue::Text(text) => PortableValue::Text(Cow::Owned(text.into_owned())),
        PortableValue::Bytes(bytes) => PortableValue::Bytes(Cow::Owned(bytes.into_owned())),
        PortableValue::Map(members) => PortableValue::Map(owned_members(members)),
        PortableValue::List(items) => PortableValue::List(items.into_iter().map(owned).collect()),
        PortableValue::Timestamp(at) => PortableValue::Timestamp(at),
    }
}
