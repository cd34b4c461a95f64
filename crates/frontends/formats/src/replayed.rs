//! The copy of a message that a [replay](broker::queue_history) stores. It is in the format of the original, so
//! conversions and selectors treat its mark like a property of the sender.
//!
//! | format | the mark is | also changed |
//! |---|---|---|
//! | AMQP 0-9-1 | a header | no `expiration` |
//! | AMQP 1.0 | an application property, because JMS clients see no annotation | no `ttl` and `absolute-expiry-time` |
//! | OpenWire | a property | no expiration and transaction; another producer, with the same `JMSMessageID` |
//! | MQTT | a user property | |
//! | RocketMQ | a property | |

use std::borrow::Cow;
use std::ops::Range;

use amqp::{AmqpValueRef, BasicProperties, BorrowedTable, PropertiesRef};
use amqp10::{Amqp10Encoder, Value, descriptor};
use broker::late_bodies::LateBodies;
use broker::queue_history::ReplayedCopy;
use broker::record::Record;
use broker::schedule::RewrittenMessage;
use broker::shared_bytes::SharedBytes;
use mqtt::MqttProperty;
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{MessageId, decode_canonical, encode_canonical};
use remoting::message::RemotingRecord;

use crate::language::StoredLanguage;
use crate::mqtt::stored::StoredMqtt;
use crate::openwire::job_copies::numbered_id;
use crate::openwire::job_properties::SchedulerProperties;
use crate::rocketmq::body::body_range;

/// The property with the number of the replay. Selectors can name it.
pub const REPLAY_PROPERTY: &str = "TROIKA_REPLAY";
/// About what the mark adds to a message.
const MARK_BYTES: usize = 128;

/// For [`Records::replayed_copy`](broker::event::Records::replayed_copy).
pub fn replayed_copy(record: &Record<'_>, copy: ReplayedCopy) -> Option<RewrittenMessage> {
    let mut native =
        Vec::with_capacity(record.native.len().min(SharedBytes::LARGE_BYTES) + MARK_BYTES);
    let out = &mut native;
    let body = match StoredLanguage::of(record) {
        StoredLanguage::Amqp => write_amqp(record, copy.replay, out)?,
        StoredLanguage::Amqp10 => write_amqp10(record, copy.replay, out)?,
        StoredLanguage::Openwire => write_openwire(record, copy, out)?,
        StoredLanguage::Mqtt => write_mqtt(record, copy.replay, out)?,
        StoredLanguage::Rocketmq => write_rocketmq(record, copy.replay, out)?,
        StoredLanguage::Note => return None,
    };
    Some(RewrittenMessage { native, body })
}

/// The copy that an operator sends again, without a mark. `series` names no other copy. `None` if the bytes of the
/// original serve, as in all formats but OpenWire.
pub fn resent_copy(record: &Record<'_>, series: &str) -> Option<RewrittenMessage> {
    if StoredLanguage::of(record) != StoredLanguage::Openwire {
        return None;
    }
    let mut message = decode_canonical(record.native).ok()?;
    (message.transaction_id, message.original_transaction_id) = (None, None);
    message.message_id = Some(renumbered(message.message_id.take(), series, 1));
    let mut native = Vec::new();
    let body = encode_canonical(&message, &mut native).ok()?;
    let body = body.start as u32..body.end as u32;
    Some(RewrittenMessage { native, body })
}

/// Keeps the `JMSMessageID`. A client with failover discards a message whose producer and number it has seen.
fn renumbered(original: Option<MessageId>, series: &str, sequence: u64) -> MessageId {
    let text = |id: MessageId| {
        id.text_view
            .clone()
            .unwrap_or_else(|| id.to_string().into())
    };
    MessageId {
        text_view: original.map(text),
        ..numbered_id(series, sequence)
    }
}

fn append_body(record: &Record<'_>, out: &mut Vec<u8>) -> Range<u32> {
    insert_body(record.body(), out.len(), out)
}

/// A large body becomes zeros behind its start, which costs no copy: the broker takes it from the original.
fn insert_body(body: &[u8], at: usize, out: &mut Vec<u8>) -> Range<u32> {
    if body.len() < SharedBytes::LARGE_BYTES {
        out.splice(at..at, body.iter().copied());
    } else {
        let mut whole = vec![0; out.len() + body.len()];
        whole[..at].copy_from_slice(&out[..at]);
        whole[at..][..LateBodies::EARLY_BYTES].copy_from_slice(&body[..LateBodies::EARLY_BYTES]);
        whole[at + body.len()..].copy_from_slice(&out[at..]);
        *out = whole;
    }
    at as u32..(at + body.len()) as u32
}

fn write_amqp(record: &Record<'_>, replay: u64, out: &mut Vec<u8>) -> Option<Range<u32>> {
    let raw = record.native.get(..record.envelope.body.start as usize)?;
    let properties = PropertiesRef::trusted(raw).to_properties();
    let mut headers = BorrowedTable::from(properties.headers.unwrap_or_default());
    headers.set(REPLAY_PROPERTY, AmqpValueRef::I64(replay.cast_signed()));
    let headers = headers.encode();
    let marked = BasicProperties {
        headers: Some(headers.as_table()),
        expiration: None,
        ..properties
    };
    out.extend_from_slice(&marked.to_bytes().ok()?);
    Some(append_body(record, out))
}

fn write_amqp10(record: &Record<'_>, replay: u64, out: &mut Vec<u8>) -> Option<Range<u32>> {
    let mut message = amqp10::Message::scan(record.native).ok()?;
    let (bounds, content) = (message.bounds.clone(), message.content_range());
    match message.header.ttl.take() {
        Some(_) => message.header.encode(out),
        None => out.extend_from_slice(&record.native[bounds.header.clone()]),
    }
    out.extend_from_slice(&record.native[bounds.header.end..bounds.properties.start]);
    match message.properties.absolute_expiry_time.take() {
        Some(_) => message.properties.encode(out),
        None => out.extend_from_slice(&record.native[bounds.properties]),
    }
    Amqp10Encoder::new(out)
        .descriptor(descriptor::APPLICATION_PROPERTIES)
        .map(|map| {
            for (name, value) in message.application_properties {
                if name.as_str() != Some(REPLAY_PROPERTY) {
                    map.entry(name, value);
                }
            }
            let number = Value::Long(replay.cast_signed());
            map.entry(Value::String(REPLAY_PROPERTY), number);
        });
    out.extend_from_slice(&record.native[bounds.body.start..content.start]);
    let at = out.len();
    out.extend_from_slice(&record.native[content.end..]);
    // Several sections have their sizes between their contents.
    if message.body.section_count > 1 || content.len() != record.body().len() {
        out.splice(at..at, record.native[content.clone()].iter().copied());
        return Some(at as u32..(at + content.len()) as u32);
    }
    Some(insert_body(record.body(), at, out))
}

fn write_openwire(
    record: &Record<'_>,
    copy: ReplayedCopy,
    out: &mut Vec<u8>,
) -> Option<Range<u32>> {
    let mut message = decode_canonical(record.native).ok()?;
    let SchedulerProperties(mut properties) = SchedulerProperties::of(&message).ok()?;
    properties.retain(|(name, _)| *name != *REPLAY_PROPERTY);
    let number = OpenwireValue::Long(copy.replay.cast_signed());
    properties.push((REPLAY_PROPERTY.into(), number));
    let mut bytes = Vec::new();
    encode_map(&properties, &mut bytes);
    message.marshalled_properties = Some(Cow::Owned(bytes));
    (message.transaction_id, message.original_transaction_id) = (None, None);
    message.expiration = 0;
    let series = format!("ID:replay-{}-{}", copy.started, copy.replay);
    message.message_id = Some(renumbered(
        message.message_id.take(),
        &series,
        copy.sequence,
    ));
    let is_large = |it: &Cow<'_, [u8]>| {
        it.len() >= SharedBytes::LARGE_BYTES && it.len() == record.body().len()
    };
    let is_left_out = message.content.as_ref().is_some_and(is_large);
    if is_left_out {
        message.content = Some(Cow::Borrowed(&[]));
    }
    let body = encode_canonical(&message, out).ok()?;
    if !is_left_out {
        return Some(body.start as u32..body.end as u32);
    }
    let length = (record.body().len() as u32).to_be_bytes();
    out[body.start - length.len()..body.start].copy_from_slice(&length);
    Some(insert_body(record.body(), body.start, out))
}

fn write_mqtt(record: &Record<'_>, replay: u64, out: &mut Vec<u8>) -> Option<Range<u32>> {
    let properties = StoredMqtt::of(record)?.properties;
    let start = record.envelope.body.start as usize - properties.bytes().len();
    out.extend_from_slice(&record.native[..start]);
    for property in properties.iter() {
        if !matches!(property, MqttProperty::User(REPLAY_PROPERTY, _)) {
            property.encode(out);
        }
    }
    MqttProperty::User(REPLAY_PROPERTY, &replay.to_string()).encode(out);
    Some(append_body(record, out))
}

fn write_rocketmq(record: &Record<'_>, replay: u64, out: &mut Vec<u8>) -> Option<Range<u32>> {
    let (stored, _) = RemotingRecord::decode(record.native).ok()?;
    let others = stored.properties().without(REPLAY_PROPERTY);
    let unmarked = RemotingRecord {
        properties: &others,
        ..stored
    };
    let number = replay.to_string();
    (unmarked.encode_appending(&[(REPLAY_PROPERTY, &number)], out)).ok()?;
    Some(body_range(out))
}

#[cfg(test)]
mod tests {
    use broker::record::Envelope;

    use super::*;
    use crate::samples::{NOW, RecordSample};
    use crate::trace_context::tests::origins;

    fn replayed(sample: &RecordSample, replay: u64) -> RecordSample {
        let record = sample.record();
        let copy = ReplayedCopy {
            replay,
            started: NOW,
            sequence: 1,
        };
        let RewrittenMessage { native, body } = replayed_copy(&record, copy).unwrap();
        let envelope = Envelope {
            body,
            ..record.envelope
        };
        RecordSample::new(&envelope, &[&native])
    }

    fn count(sample: &RecordSample, text: &str) -> usize {
        let parts = sample.record().native.windows(text.len());
        parts.filter(|part| *part == text.as_bytes()).count()
    }

    #[test]
    fn consumers_of_all_protocols_see_one_mark() {
        for (origin, original) in origins(&[("colour", "red")]) {
            let copy = replayed(&replayed(&original, 1), 2);
            assert_eq!(copy.record().body(), original.record().body(), "{origin}");
            assert_eq!(count(&copy, "colour"), 1, "{origin}");
            for (receiver, received) in [
                ("AMQP", copy.through_amqp()),
                ("STOMP", copy.through_stomp()),
                ("OpenWire", copy.through_openwire()),
                ("AMQP 1.0", copy.through_amqp10()),
                ("MQTT", copy.through_mqtt()),
                ("RocketMQ", copy.through_rocketmq()),
            ] {
                let marks = count(&received, REPLAY_PROPERTY);
                assert_eq!(marks, 1, "from {origin} to {receiver}");
            }
        }
    }
}
