//! Writes a stored message of any protocol for an AMQP 1.0 receiver.

use std::borrow::Cow;
use std::collections::BTreeMap;

use amqp10::{Amqp10Encoder, Amqp10MessageHead, Message, Value, descriptor};
use broker::command_batch::AnnotatedOutcome;
use broker::id::{MessageRef, Position};
use broker::record::Record;
use broker::streams::FILTER_VALUE;
use openwire::DestinationKind;

use super::address::{ReplyAddress, TOPICS, jms_kind_number};
use super::annotations::{DeliveryHead, annotations_in};
use super::chunks::added_filter_value;
use super::received::InvalidAmqp10Message;
use crate::conversions::{Conversion, ConvertedForm};
use crate::convert::{self, PortableBody, ReplyDestination, amqp_to_amqp10, to_amqp10};
use crate::language::StoredLanguage;
use crate::large_conversion::LargeConversion;

/// What the queue and the link add to a message.
#[derive(Clone, Copy, Debug, Default)]
pub struct Amqp10Delivery<'a> {
    /// The failed deliveries.
    pub delivery_count: u32,
    pub redelivered: bool,
    /// Its place in a stream.
    pub offset: Option<Position>,
    /// The result of [`merge_annotations`]. If it is empty, those of the envelope apply.
    pub annotations: &'a [u8],
    /// The source of a link in ActiveMQ's dialect, with its name as clients know it.
    pub jms_source: Option<(DestinationKind, &'a str)>,
    /// On a JMS link: an MQTT message, which has neither an id nor a time, gets an id from this name, and its time of
    /// arrival.
    pub name: Option<MessageRef>,
}

/// The body of a converted message.
pub(crate) enum ConvertedBody<'r> {
    Data(Cow<'r, [u8]>),
    /// UTF-8, for a string value.
    Text(Cow<'r, [u8]>),
    /// Whole sections.
    Encoded(Cow<'r, [u8]>),
}

/// Appends the first bytes of the message to `head`, and returns the others.
pub fn write<'r>(
    record: &Record<'r>,
    delivery: &Amqp10Delivery<'_>,
    head: &mut Vec<u8>,
) -> Cow<'r, [u8]> {
    let body = write_before_body(record, delivery, head);
    begin_body(body, head)
}

/// Appends the start of the body's section to `head`, and returns the rest.
#[inline]
fn begin_body<'r>(body: ConvertedBody<'r>, head: &mut Vec<u8>) -> Cow<'r, [u8]> {
    const BINARY32: u8 = 0xb0;
    const STRING32: u8 = 0xb1;
    let (section, code, content) = match body {
        ConvertedBody::Encoded(sections) => return sections,
        ConvertedBody::Data(bytes) => (descriptor::DATA, BINARY32, bytes),
        ConvertedBody::Text(text) => (descriptor::AMQP_VALUE, STRING32, text),
    };
    Amqp10Encoder::new(head).descriptor(section);
    head.push(code);
    head.extend_from_slice(&(content.len() as u32).to_be_bytes());
    content
}

/// A converted first delivery, and what its link has added.
struct SharedDelivery {
    offset: Option<Position>,
    jms_source: Option<(DestinationKind, String)>,
    head: Vec<u8>,
    rest: Vec<u8>,
}

/// Like [`write()`], for a message that other subscribers may get, too.
#[inline]
pub fn write_shared<'r>(
    record: &Record<'r>,
    delivery: &Amqp10Delivery<'_>,
    conversion: Conversion<'r>,
    head: &mut Vec<u8>,
) -> Cow<'r, [u8]> {
    if StoredLanguage::of(record) != StoredLanguage::Amqp10 {
        if let Some(large) = conversion.large(record) {
            return write_large(record, delivery, large, head);
        }
        if let Some(shared) = shared(record, delivery, conversion) {
            head.extend_from_slice(&shared.head);
            return Cow::Borrowed(&shared.rest);
        }
    }
    write(record, delivery, head)
}

#[cold]
fn write_large<'r>(
    record: &Record<'r>,
    delivery: &Amqp10Delivery<'_>,
    large: &'r LargeConversion,
    out: &mut Vec<u8>,
) -> Cow<'r, [u8]> {
    let head = DeliveryHead::new(&record.envelope, delivery);
    let body = if StoredLanguage::of(record) == StoredLanguage::Amqp {
        let is_text = matches!(large.heading.body, PortableBody::Text(_));
        amqp_to_amqp10::write(record, Some(is_text), &head, out)
    } else {
        let bytes = Cow::Borrowed(large.body(record));
        match to_amqp10::write(large.heading.clone(), &head, out) {
            ConvertedBody::Data(_) => ConvertedBody::Data(bytes),
            ConvertedBody::Text(_) => ConvertedBody::Text(bytes),
            ConvertedBody::Encoded(_) => ConvertedBody::Encoded(bytes),
        }
    };
    begin_body(body, out)
}

fn shared<'r>(
    record: &Record<'_>,
    delivery: &Amqp10Delivery<'_>,
    conversion: Conversion<'r>,
) -> Option<&'r SharedDelivery> {
    let Amqp10Delivery {
        delivery_count: 0,
        redelivered: false,
        annotations: [],
        offset,
        jms_source,
        // The result is kept for this message only.
        name: _,
    } = *delivery
    else {
        return None;
    };
    let shared = conversion.shared(ConvertedForm::Amqp10, record, || {
        let mut head = Vec::new();
        let rest = write(record, delivery, &mut head).into_owned();
        let bytes = head.len() + rest.len();
        let jms_source = jms_source.map(|(kind, name)| (kind, name.to_owned()));
        (
            SharedDelivery {
                offset,
                jms_source,
                head,
                rest,
            },
            bytes,
        )
    })?;
    let source = shared
        .jms_source
        .as_ref()
        .map(|(kind, name)| (*kind, &**name));
    ((shared.offset, source) == (offset, jms_source)).then_some(shared)
}

/// Appends whole sections. Of an AMQP 1.0 message, the result has all of the bare message and the footer.
pub(super) fn write_before_body<'r>(
    record: &Record<'r>,
    delivery: &Amqp10Delivery<'_>,
    out: &mut Vec<u8>,
) -> ConvertedBody<'r> {
    let head = DeliveryHead::new(&record.envelope, delivery);
    let message = match StoredLanguage::of(record) {
        StoredLanguage::Amqp10 if is_raw(record) => None,
        StoredLanguage::Amqp10 => Amqp10MessageHead::scan(record.native).ok(),
        StoredLanguage::Amqp => return amqp_to_amqp10::write(record, None, &head, out),
        StoredLanguage::Openwire
        | StoredLanguage::Rocketmq
        | StoredLanguage::Mqtt
        | StoredLanguage::Note => None,
    };
    let Some(message) = message else {
        return to_amqp10::write(convert::portable(record), &head, out);
    };
    head.write((message.header.priority, message.header.ttl), out, |map| {
        for (key, value) in message.message_annotations {
            if let Some(name) = key.as_str() {
                head.add(name, value, map);
            } else {
                map.entry(key, value);
            }
        }
        if let Some(value) = added_filter_value(record, &[message.message_annotations]) {
            head.add(FILTER_VALUE, Value::String(value), map);
        }
    });
    ConvertedBody::Encoded(message.rest.into())
}

/// Whether a record has [unchecked bytes](super::chunks) that are not AMQP 1.0.
fn is_raw(record: &Record<'_>) -> bool {
    record.body().len() == record.native.len() && Message::scan(record.native).is_err()
}

impl DeliveryHead<'_> {
    /// On a JMS link, the `to` of a converted message and the number of its kind.
    pub fn destination(&self) -> Option<(String, Value<'static>)> {
        let (kind, name) = self.delivery.jms_source?;
        // The source may be a pattern.
        let is_published = kind == DestinationKind::Topic && self.envelope.address == TOPICS;
        let name = if is_published {
            self.envelope.key
        } else {
            name
        };
        Some(([kind.prefix(), name].concat(), jms_kind_number(kind)))
    }

    /// A reply address in the dialect of the link.
    pub fn reply_address(&self, reply: &ReplyDestination<'_>) -> ReplyAddress {
        match self.delivery.jms_source {
            Some(_) => ReplyAddress::jms(reply),
            None => ReplyAddress::rabbitmq(reply),
        }
    }
}

/// Merges the annotations of a `modified` outcome, an encoded map, into an earlier result or into no bytes.
pub fn merge_annotations(earlier: &[u8], added: &[u8]) -> Result<Vec<u8>, InvalidAmqp10Message> {
    let invalid =
        |rule: &str| InvalidAmqp10Message(format!("the annotations of a modified message {rule}"));
    let too_large = || {
        invalid(&format!(
            "must not exceed {} bytes",
            AnnotatedOutcome::BYTES_MAX
        ))
    };
    if added.len() > AnnotatedOutcome::BYTES_MAX {
        return Err(too_large());
    }
    let added = Value::decode(added)?
        .as_map()
        .ok_or_else(|| invalid("must be a map"))?;
    let mut entries = BTreeMap::new();
    for (key, value) in annotations_in(earlier).iter().chain(added) {
        let name = key.as_str().filter(|name| name.starts_with("x-"));
        entries.insert(
            name.ok_or_else(|| invalid("must have keys that begin with \"x-\""))?,
            value,
        );
    }
    let mut merged = Vec::new();
    Amqp10Encoder::new(&mut merged).map(|map| {
        for (name, value) in entries {
            map.entry(Value::Symbol(name), value);
        }
    });
    if merged.len() > AnnotatedOutcome::BYTES_MAX {
        return Err(too_large());
    }
    Ok(merged)
}
