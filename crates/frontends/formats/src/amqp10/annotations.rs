//! The header and the message annotations of a delivery.

use std::collections::BTreeSet;

use amqp10::{Amqp10Encoder, Array, Header, Map, Value, descriptor};
use broker::record::{Death, Envelope};

use super::delivery::Amqp10Delivery;
use super::view::value_of;
use crate::amqp::rendering::{DELAY, STREAM_OFFSET, death_headers, death_reason, first_death};
use crate::convert::vouched::VouchedName;

pub(crate) const CC: &str = "x-cc";
pub(crate) const BASIC_TYPE: &str = "x-basic-type";
pub(crate) const JMS_TYPE: &str = "x-opt-jms-msg-type";
pub(crate) const JMS_DESTINATION: &str = "x-opt-jms-dest";
pub(crate) const JMS_REPLY_TO: &str = "x-opt-jms-reply-to";
const EXCHANGE: &str = "x-exchange";
const ROUTING_KEY: &str = "x-routing-key";
const DEATHS: &str = "x-opt-deaths";

/// The broker's notes, which are stored as delivery annotations.
pub(crate) const SENDER_NOTE: &str = "x-sender";
pub(crate) const JOB_NOTE: &str = "x-job";

/// The values of [`JMS_TYPE`].
pub(crate) mod jms_type {
    pub const PLAIN: i8 = 0;
    pub const OBJECT: i8 = 1;
    pub const MAP: i8 = 2;
    pub const BYTES: i8 = 3;
    pub const STREAM: i8 = 4;
    pub const TEXT: i8 = 5;
}

/// Whether only the broker may set this annotation.
pub(crate) fn is_vouched_annotation(name: &str) -> bool {
    matches!(name, EXCHANGE | ROUTING_KEY | DEATHS) || VouchedName::of(name).is_some()
}

/// The entries of an encoded map of annotations; none if there are no bytes.
pub(crate) fn annotations_in(encoded: &[u8]) -> Map<'_> {
    if encoded.is_empty() {
        return Map::default();
    }
    Value::decode(encoded)
        .ok()
        .and_then(Value::as_map)
        .unwrap_or_default()
}

/// Writes the sections that precede the bare message.
pub(crate) struct DeliveryHead<'a> {
    pub envelope: &'a Envelope<'a>,
    pub delivery: &'a Amqp10Delivery<'a>,
    /// The annotations of earlier `modified` outcomes, and their names.
    modified: Map<'a>,
    replaced: BTreeSet<&'a str>,
}

impl<'a> DeliveryHead<'a> {
    pub fn new(envelope: &'a Envelope<'a>, delivery: &'a Amqp10Delivery<'a>) -> Self {
        let modified = annotations_in(match delivery.annotations {
            [] => envelope.annotations.unwrap_or_default(),
            newer => newer,
        });
        let mut replaced = BTreeSet::new();
        replaced.extend(modified.iter().filter_map(|(name, _)| name.as_str()));
        DeliveryHead {
            envelope,
            delivery,
            modified,
            replaced,
        }
    }

    /// `ttl` is the sender's. `own` adds the annotations of the message, with [`DeliveryHead::add`].
    pub fn write(
        &self,
        (priority, ttl): (Option<u8>, Option<u32>),
        out: &mut Vec<u8>,
        own: impl FnOnce(&mut Amqp10Encoder<'_>),
    ) {
        let (envelope, delivery) = (self.envelope, self.delivery);
        let is_alive = envelope.deaths.is_empty();
        let header = Header {
            durable: envelope.persistent,
            priority,
            ttl: if is_alive { ttl } else { self.envelope_ttl() },
            first_acquirer: is_alive && !delivery.redelivered && delivery.delivery_count == 0,
            delivery_count: delivery.delivery_count,
        };
        header.encode(out);
        Amqp10Encoder::new(out)
            .descriptor(descriptor::MESSAGE_ANNOTATIONS)
            .map(|map| {
                own(map);
                for (name, value) in self.modified {
                    if name
                        .as_str()
                        .is_some_and(|name| !is_vouched_annotation(name))
                    {
                        map.entry(name, value);
                    }
                }
                map.entry(Value::Symbol(EXCHANGE), Value::String(envelope.address));
                map.entry(Value::Symbol(ROUTING_KEY), Value::String(envelope.key));
                if let Some(offset) = delivery.offset {
                    map.entry(
                        Value::Symbol(STREAM_OFFSET),
                        Value::Long(offset.0.cast_signed()),
                    );
                }
                if let Some(summary) = death_headers(&envelope.deaths) {
                    for (name, text) in summary {
                        map.entry(Value::Symbol(name), Value::String(text));
                    }
                    map.value(Value::Symbol(DEATHS));
                    map.with(|out| write_deaths(&envelope.deaths, ttl, out));
                }
            });
    }

    /// The time to live that was left when the broker received the message, if the header can hold it.
    pub fn envelope_ttl(&self) -> Option<u32> {
        u32::try_from(self.envelope.expires?.since(self.envelope.received)).ok()
    }

    /// Whether an annotation of the message is delivered.
    pub fn keeps(&self, name: &str) -> bool {
        !is_vouched_annotation(name) && !self.replaced.contains(name)
    }

    /// Adds an annotation of the message. The delay of a held message becomes negative, as in AMQP 0-9-1.
    pub fn add(&self, name: &str, value: Value<'_>, map: &mut Amqp10Encoder<'_>) {
        if self.keeps(name) {
            let is_held = self.envelope.delivery_time.is_some() && name == DELAY;
            let held_ms = is_held.then(|| value_of(value).as_delay_ms()).flatten();
            map.entry(
                Value::Symbol(name),
                held_ms.map_or(value, |ms| Value::Long(-ms.cast_signed())),
            );
        }
    }
}

/// An array of maps, newest first. Only the earliest death has the time to live, which was removed then.
fn write_deaths(deaths: &[Death<'_>], ttl: Option<u32>, out: &mut Vec<u8>) {
    const ARRAY32: u8 = 0xf0;
    const MAP32: u8 = 0xd1;
    let first = first_death(deaths);
    out.push(ARRAY32);
    write_counted(deaths.len(), out, |out| {
        out.push(MAP32);
        for death in deaths {
            let is_first = first.is_some_and(|first| std::ptr::eq(death, first));
            let ttl = ttl.filter(|_| is_first).map(|ms| ("ttl", Value::Uint(ms)));
            // The envelope has no time of the latest death.
            let time = Value::Timestamp(death.time.0.cast_signed());
            let entries = [
                ("queue", Value::String(death.queue)),
                ("reason", Value::Symbol(death_reason(death.reason))),
                ("count", Value::Ulong(death.count)),
                ("first-time", time),
                ("last-time", time),
                ("exchange", Value::String(death.address)),
                ("routing-keys", Value::Array(Array::strings(&death.keys))),
            ];
            write_counted(
                2 * (entries.len() + usize::from(ttl.is_some())),
                out,
                |out| {
                    for (name, value) in ttl.into_iter().chain(entries) {
                        Amqp10Encoder::new(out).entry(Value::Symbol(name), value);
                    }
                },
            );
        }
    });
}

/// The size, the count and the items of a wide map or array.
fn write_counted(count: usize, out: &mut Vec<u8>, items: impl FnOnce(&mut Vec<u8>)) {
    write_sized(out, |out| {
        out.extend_from_slice(&(count as u32).to_be_bytes());
        items(out);
    });
}

/// Precedes the content by its size in four bytes.
pub(crate) fn write_sized(out: &mut Vec<u8>, content: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    content(out);
    let size = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&size.to_be_bytes());
}
