//! Messages as ActiveMQ's management shows them.

use std::time::{Duration, UNIX_EPOCH};

use openwire::primitive::{OpenwireValueRef, PrimitiveLimits, PrimitiveMap};
use openwire::{JavaString, Message, MessageKind};
use serde_json::{Map, Value, json};

use crate::activemq::text_message::{property_text, text_of};

/// Bytes that are shown of a message without text.
const PREVIEW_BYTES_MAX: usize = 255;
/// The last millisecond of the year 9999. Producers choose the time, and later ones have no text.
const TIME_MS_MAX: u64 = 253_402_300_799_999;
/// Fields with the properties of a type.
const PROPERTY_FIELDS: [&str; 8] = [
    "StringProperties",
    "BooleanProperties",
    "ByteProperties",
    "ShortProperties",
    "IntProperties",
    "LongProperties",
    "FloatProperties",
    "DoubleProperties",
];

/// `room` is for the bodies of all messages in one answer: a small message can have a large body.
pub(super) fn json(message: &Message<'_>, room: &mut usize) -> Value {
    let text = |text: &Option<JavaString>| text.as_ref().map(ToString::to_string);
    let sent = u64::try_from(message.timestamp).unwrap_or(0);
    let sent = Duration::from_millis(sent.min(TIME_MS_MAX));
    let origin = message.original_destination.as_ref();
    let path = message.broker_path.as_ref();
    let path = path.map(|ids| Vec::from_iter(ids.iter().map(ToString::to_string)));
    let mut row = json!({
        "JMSMessageID": message.message_id.as_ref().map(ToString::to_string),
        "JMSDestination": message.destination.as_ref().map(ToString::to_string),
        "OriginalDestination": origin.map(ToString::to_string),
        "JMSReplyTo": message.reply_to.as_ref().map(ToString::to_string),
        "JMSCorrelationID": text(&message.correlation_id),
        "JMSType": text(&message.message_type),
        "JMSXGroupID": text(&message.group_id),
        "JMSXGroupSeq": message.group_sequence,
        "JMSXUserID": text(&message.user_id),
        "JMSDeliveryMode": if message.persistent { "PERSISTENT" } else { "NON-PERSISTENT" },
        "JMSPriority": message.priority,
        "JMSExpiration": message.expiration,
        "JMSTimestamp": humantime::format_rfc3339_seconds(UNIX_EPOCH + sent).to_string(),
        "JMSRedelivered": message.redelivery_counter > 0,
        "BrokerPath": path.map_or("null".into(), |ids| format!("[{}]", ids.join(", "))),
    });
    add_properties(&mut row, message);
    add_body(&mut row, message, room);
    row
}

fn add_properties(row: &mut Value, message: &Message<'_>) {
    for field in PROPERTY_FIELDS {
        row[field] = json!({});
    }
    let properties = message.marshalled_properties.as_deref().unwrap_or_default();
    let entries = PrimitiveMap::parse(properties, PrimitiveLimits::default());
    let mut texts = Vec::new();
    for (name, value) in entries.into_iter().flatten().flatten() {
        let name = name.to_string();
        texts.extend(property_text(value).map(|text| format!("{name}={text}")));
        let (field, value): (_, Value) = match value {
            OpenwireValueRef::String(value) => ("StringProperties", value.to_string().into()),
            OpenwireValueRef::Bool(value) => ("BooleanProperties", value.into()),
            OpenwireValueRef::Byte(value) => ("ByteProperties", value.into()),
            OpenwireValueRef::Short(value) => ("ShortProperties", value.into()),
            OpenwireValueRef::Int(value) => ("IntProperties", value.into()),
            OpenwireValueRef::Long(value) => ("LongProperties", value.into()),
            OpenwireValueRef::Float(value) => ("FloatProperties", value.into()),
            OpenwireValueRef::Double(value) => ("DoubleProperties", value.into()),
            OpenwireValueRef::Null
            | OpenwireValueRef::Char(_)
            | OpenwireValueRef::Bytes(_)
            | OpenwireValueRef::Map(_)
            | OpenwireValueRef::List(_) => continue,
        };
        row[field][name] = value;
    }
    row["PropertiesText"] = format!("{{{}}}", texts.join(", ")).into();
}

/// Fields of a body without room are null.
fn add_body(row: &mut Value, message: &Message<'_>, room: &mut usize) {
    let fields = match message.kind {
        MessageKind::Text => {
            let text = text_of(message, *room).ok();
            *room = room.saturating_sub(text.as_ref().map_or(0, String::len));
            json!({ "Text": text })
        }
        MessageKind::Bytes => match message.plain_content(*room) {
            Ok(content) => {
                let content = content.as_deref().unwrap_or_default();
                *room = room.saturating_sub(content.len());
                let shown = &content[..content.len().min(PREVIEW_BYTES_MAX)];
                let shown: Vec<_> = shown.iter().map(|byte| byte.cast_signed()).collect();
                json!({ "BodyLength": content.len(), "BodyPreview": shown })
            }
            Err(_) => json!({ "BodyLength": null, "BodyPreview": null }),
        },
        MessageKind::Plain
        | MessageKind::Map
        | MessageKind::Object
        | MessageKind::Stream
        | MessageKind::Blob => Value::Object(Map::new()),
    };
    if let (Value::Object(row), Value::Object(fields)) = (row, fields) {
        row.extend(fields);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_time_has_a_text() {
        for (timestamp, shown) in [
            (i64::MIN, "1970-01-01T00:00:00Z"),
            (86_400_000, "1970-01-02T00:00:00Z"),
            (253_402_300_800_000, "9999-12-31T23:59:59Z"),
            (i64::MAX, "9999-12-31T23:59:59Z"),
        ] {
            let message = Message {
                timestamp,
                ..Message::default()
            };
            assert_eq!(json(&message, &mut 0)["JMSTimestamp"], shown, "{timestamp}");
        }
    }
}
