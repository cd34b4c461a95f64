//! Converts a stored message to AMQP properties and body.
//!
//! An AMQP message is delivered unchanged, with these exceptions. `BCC` was removed when it was
//! published. A dead-lettered message gets its death history as headers and loses `expiration`. The
//! header `x-delay` of a message that an exchange has held becomes negative, so that no other
//! exchange holds it again. A message that was returned to a quorum queue gets the numbers of its
//! returns as headers. A message from a stream gets its offset as a header, and a delivery mode if it
//! has none. The annotations that an AMQP 1.0 consumer gave a dead letter become headers. Messages
//! of other protocols are converted, and a routing key above 255 bytes becomes a header.

use amqp::error::SHORT_STRING_MAX;
use amqp::{
    AmqpValueRef, BasicProperties, BorrowedTable, EncodedArray, EncodedTable, PropertiesRef,
    TableRef,
};
use broker::event::Delivery;
use broker::id::{Millis, Position};
use broker::record::{Death, DeathReason, Envelope, Record};
use broker::shard_state::ReleaseCounts;
use broker::topology::{QueueType, Topology};

use super::view::value_of;
use crate::conversions::{Conversion, ConvertedForm};
use crate::convert::to_amqp::AmqpMessage;
use crate::convert::vouched::{ACQUIRED_COUNT, DELIVERY_COUNT};
use crate::convert::{self, amqp10_to_amqp, from_mqtt};
use crate::interceptors::SENT_TIME;
use crate::language::StoredLanguage;

/// The header with the offset of a message in its stream.
pub(crate) const STREAM_OFFSET: &str = "x-stream-offset";
/// The header with a routing key that is too long for a method, which has only its start.
const LONG_KEY: &str = "x-routing-key";
/// The delivery mode of messages that are not persistent.
const TRANSIENT: u8 = 1;

/// What a queue adds to the headers of a delivered message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AddedHeaders {
    /// Its place in a stream.
    pub offset: Option<Position>,
    /// How often it was returned to a quorum queue.
    pub returns: ReleaseCounts,
    /// Consumers of such a queue rely on its counts, so those of the publisher are removed.
    pub is_counted: bool,
    /// The time of the delivery, if an [interceptor](crate::interceptors) adds it.
    pub sent: Option<Millis>,
}

impl AddedHeaders {
    #[inline]
    pub fn of(delivery: &Delivery, queue_type: QueueType) -> Self {
        AddedHeaders {
            offset: (queue_type == QueueType::Stream).then_some(delivery.position),
            returns: delivery.counts,
            is_counted: queue_type == QueueType::Quorum,
            sent: None,
        }
    }

    #[inline]
    pub fn sent_at(self, sent: Option<Millis>) -> Self {
        AddedHeaders { sent, ..self }
    }

    /// For a fetched or traced message, which shows no offset.
    pub fn of_returns(delivery: &Delivery, topology: &Topology) -> Self {
        let queue = topology.queue_by_id(delivery.queue);
        let queue_type = queue.map_or(QueueType::Classic, |queue| queue.spec.queue_type);
        AddedHeaders {
            offset: None,
            ..AddedHeaders::of(delivery, queue_type)
        }
    }

    /// Whether a message with these properties stays as it is.
    #[inline]
    fn are_none(self, raw: &[u8]) -> bool {
        let is_count = |name: &[u8]| {
            [ACQUIRED_COUNT, DELIVERY_COUNT]
                .iter()
                .any(|it| it.as_bytes() == name)
        };
        let claims_count = || {
            let headers = PropertiesRef::trusted(raw).headers();
            headers.is_some_and(|table| table.entries().any(|(name, _)| is_count(name)))
        };
        self.offset.is_none()
            && self.sent.is_none()
            && self.returns.releases == 0
            && !(self.is_counted && claims_count())
    }
}

/// Calls `look` with the AMQP properties and body of a record.
pub fn with_native(record: &Record<'_>, look: impl FnOnce(&[u8], &[u8])) {
    with_added(record, AddedHeaders::default(), look);
}

/// The same for a delivered message.
pub fn with_added(record: &Record<'_>, added: AddedHeaders, look: impl FnOnce(&[u8], &[u8])) {
    with_shared(record, added, Conversion::default(), look);
}

/// Like [`with_added`], for a message that other subscribers may get, too.
#[inline]
pub fn with_shared(
    record: &Record<'_>,
    added: AddedHeaders,
    conversion: Conversion<'_>,
    look: impl FnOnce(&[u8], &[u8]),
) {
    let envelope = &record.envelope;
    if StoredLanguage::of(record) != StoredLanguage::Amqp {
        return with_foreign(record, added, (ConvertedForm::Amqp, conversion), look);
    }
    let start = envelope.body.start as usize;
    let raw = record.native.get(..start).unwrap_or_default();
    // Only dead-lettered, delayed and returned messages, and those of streams, need an allocation.
    match changed(raw, envelope, added) {
        None => look(raw, record.body()),
        Some(properties) => look(&properties, record.body()),
    }
}

/// The same for STOMP clients and operators, who can read neither a body in the encoding of AMQP 1.0 nor binary
/// correlation data.
pub fn with_readable(record: &Record<'_>, added: AddedHeaders, look: impl FnOnce(&[u8], &[u8])) {
    with_shared_readable(record, added, Conversion::default(), look);
}

/// Like [`with_readable`], for a message that other subscribers may get, too.
pub fn with_shared_readable(
    record: &Record<'_>,
    added: AddedHeaders,
    conversion: Conversion<'_>,
    look: impl FnOnce(&[u8], &[u8]),
) {
    if StoredLanguage::of(record) == StoredLanguage::Amqp {
        return with_added(record, added, look);
    }
    with_foreign(
        record,
        added,
        (ConvertedForm::ReadableAmqp, conversion),
        look,
    );
}

fn with_foreign(
    record: &Record<'_>,
    added: AddedHeaders,
    (form, conversion): (ConvertedForm, Conversion<'_>),
    look: impl FnOnce(&[u8], &[u8]),
) {
    if let Some(large) = conversion.large(record) {
        let written = AmqpMessage {
            properties: large.amqp_properties.clone(),
            body: large.body(record).into(),
        };
        return with_converted(&written, &record.envelope, added, look);
    }
    let shared = conversion.shared(form, record, || {
        let (mut properties, mut body) = (Vec::new(), Vec::new());
        convert_to(form, record, |it| {
            (properties, body) = (it.properties.clone(), it.body.to_vec())
        });
        let (bytes, body) = (properties.len() + body.len(), body.into());
        (AmqpMessage { properties, body }, bytes)
    });
    let look = |written: &AmqpMessage<'_>| with_converted(written, &record.envelope, added, look);
    match shared {
        Some(written) => look(written),
        None => convert_to(form, record, look),
    }
}

pub(crate) fn convert_to(
    form: ConvertedForm,
    record: &Record<'_>,
    look: impl FnOnce(&AmqpMessage<'_>),
) {
    let (language, is_direct) = (StoredLanguage::of(record), form == ConvertedForm::Amqp);
    if is_direct && language == StoredLanguage::Mqtt {
        return from_mqtt::with_amqp(record, look);
    }
    let portable = if language != StoredLanguage::Amqp10 {
        convert::portable(record)
    } else if is_direct && let Some(written) = amqp10_to_amqp::write(record) {
        return look(&written);
    } else {
        amqp10_to_amqp::common_form(record)
    };
    look(&convert::to_amqp::write(&portable, &record.envelope));
}

fn with_converted(
    written: &AmqpMessage<'_>,
    envelope: &Envelope<'_>,
    added: AddedHeaders,
    look: impl FnOnce(&[u8], &[u8]),
) {
    let with_key = with_long_key(&written.properties, envelope.key);
    let raw = with_key.as_deref().unwrap_or(&written.properties);
    let properties = changed(raw, envelope, added);
    look(properties.as_deref().unwrap_or(raw), &written.body);
}

/// Whether the properties of a converted message have this routing key, so that a method may have only its start.
pub fn has_long_key(raw: &[u8], key: &str) -> bool {
    let headers = PropertiesRef::trusted(raw).headers().unwrap_or_default();
    headers.find(LONG_KEY).and_then(|it| it.as_long_string()) == Some(key.as_bytes())
}

/// The routing key of a delivery, from its header if the method has only its start.
pub fn whole_key<'a>(properties: PropertiesRef<'a>, key: &'a str) -> &'a str {
    let long = || {
        let long = properties.headers()?.find(LONG_KEY)?.as_long_string()?;
        let long = str::from_utf8(long).ok()?;
        let start = &long[..long.floor_char_boundary(SHORT_STRING_MAX)];
        (start == key && long.len() <= broker::retained::KEY_BYTES_MAX).then_some(long)
    };
    // A cut drops less than one character of UTF-8 beyond the limit.
    let may_be_cut = key.len() + 4 > SHORT_STRING_MAX;
    may_be_cut.then(long).flatten().unwrap_or(key)
}

/// The properties with the key as a header; `None` if a method can hold the key.
fn with_long_key(raw: &[u8], key: &str) -> Option<Vec<u8>> {
    if key.len() <= SHORT_STRING_MAX {
        return None;
    }
    let properties = PropertiesRef::trusted(raw).to_properties();
    let mut headers = BorrowedTable::from(properties.headers.unwrap_or_default());
    headers.set(LONG_KEY, text(key));
    BasicProperties {
        headers: Some(headers.encode().as_table()),
        ..properties
    }
    .to_bytes()
    .ok()
}

/// The properties as consumers see them; `None` if they are unchanged.
#[inline]
fn changed(raw: &[u8], envelope: &Envelope<'_>, added: AddedHeaders) -> Option<Vec<u8>> {
    let is_as_sent = envelope.deaths.is_empty() && envelope.annotations.is_none();
    if is_as_sent && envelope.delivery_time.is_none() && added.are_none(raw) {
        return None;
    }
    rewritten(raw, envelope, added, is_as_sent)
}

fn rewritten(
    raw: &[u8],
    envelope: &Envelope<'_>,
    added: AddedHeaders,
    is_as_sent: bool,
) -> Option<Vec<u8>> {
    let mut properties = PropertiesRef::trusted(raw).to_properties();
    let table = properties.headers.unwrap_or_default();
    let delay = table.find(DELAY).map(value_of);
    let held_ms = delay
        .filter(|_| envelope.delivery_time.is_some())
        .and_then(|value| value.as_delay_ms());
    if is_as_sent && held_ms.is_none() && added.are_none(raw) {
        return None;
    }
    let annotated = envelope
        .annotations
        .map(|it| amqp10_to_amqp::annotated_headers(table, it));
    let annotated = annotated.as_deref().and_then(|it| TableRef::parse(it).ok());
    let mut headers = BorrowedTable::from(annotated.unwrap_or(table));
    if let Some(ms) = held_ms {
        headers.set(DELAY, AmqpValueRef::I64(-(ms as i64)));
    }
    if let Some(offset) = added.offset {
        headers.set(STREAM_OFFSET, AmqpValueRef::I64(offset.0.cast_signed()));
        properties.delivery_mode.get_or_insert(TRANSIENT);
    }
    if let Some(sent) = added.sent {
        headers.set(SENT_TIME, AmqpValueRef::I64(sent.0.cast_signed()));
    }
    let deaths;
    if !envelope.deaths.is_empty() {
        let inherited =
            || super::deaths::original_expiration(table, first_death(&envelope.deaths)?);
        deaths = death_history(&envelope.deaths, properties.expiration.or_else(inherited));
        add_deaths(&mut headers, &envelope.deaths, &deaths);
        properties.expiration = None;
    }
    if added.is_counted {
        headers.remove(ACQUIRED_COUNT);
        headers.remove(DELIVERY_COUNT);
    }
    if added.returns.releases > 0 {
        add_returns(&mut headers, added.returns);
    }
    // RabbitMQ sorts the headers whenever it adds some.
    headers.sort();
    BasicProperties {
        headers: Some(headers.encode().as_table()),
        ..properties
    }
    .to_bytes()
    .ok()
}

/// Adds how often the message was returned, and how many of these deliveries have failed.
fn add_returns(headers: &mut BorrowedTable<'_>, returns: ReleaseCounts) {
    for (key, count) in [
        (ACQUIRED_COUNT, returns.releases),
        (DELIVERY_COUNT, returns.attempts),
    ] {
        if count > 0 {
            headers.set(key, AmqpValueRef::I64(count.into()));
        }
    }
}

/// Adds the first death, the last one, and the whole history.
fn add_deaths<'a>(
    headers: &mut BorrowedTable<'a>,
    deaths: &'a [Death<'a>],
    history: &'a EncodedArray,
) {
    let Some(summary) = death_headers(deaths) else {
        return;
    };
    for (key, value) in summary {
        headers.set(key, text(value));
    }
    headers.set("x-death", AmqpValueRef::Array(history.as_array()));
}

/// The headers about the first and the last death; `None` if the message is no dead letter.
pub(crate) fn death_headers<'a>(deaths: &[Death<'a>]) -> Option<[(&'static str, &'a str); 6]> {
    let (last, first) = (deaths.first()?, first_death(deaths)?);
    Some([
        ("x-first-death-queue", first.queue),
        ("x-first-death-reason", death_reason(first.reason)),
        ("x-first-death-exchange", first.address),
        ("x-last-death-queue", last.queue),
        ("x-last-death-reason", death_reason(last.reason)),
        ("x-last-death-exchange", last.last_address),
    ])
}

/// The earliest death; if times are equal, the one further back in the list.
pub(crate) fn first_death<'a, 'b>(deaths: &'b [Death<'a>]) -> Option<&'b Death<'a>> {
    deaths.iter().rev().min_by_key(|death| death.time)
}

/// All deaths, newest first. Only the first one has the original expiration, which was removed then.
fn death_history(deaths: &[Death<'_>], expiration: Option<&[u8]>) -> EncodedArray {
    let first = first_death(deaths);
    let mut history = EncodedArray::default();
    for death in deaths {
        let is_first = first.is_some_and(|first| std::ptr::eq(death, first));
        let table = death_table(death, expiration.filter(|_| is_first));
        history.push(AmqpValueRef::Table(table.as_table()));
    }
    history
}

/// A text value.
fn text(text: &str) -> AmqpValueRef<'_> {
    AmqpValueRef::LongString(text.as_bytes())
}

fn death_table(death: &Death<'_>, expiration: Option<&[u8]>) -> EncodedTable {
    let mut keys = EncodedArray::default();
    for key in &death.keys {
        keys.push(AmqpValueRef::LongString(&amqp::sent_key(key.as_bytes())));
    }
    let mut table = BorrowedTable::new();
    table.set("count", AmqpValueRef::I64(death.count as i64));
    table.set("reason", text(death_reason(death.reason)));
    table.set("queue", text(death.queue));
    table.set("time", AmqpValueRef::Timestamp(death.time.0 / 1000));
    table.set("exchange", text(death.address));
    table.set("routing-keys", AmqpValueRef::Array(keys.as_array()));
    if let Some(octets) = expiration {
        table.set("original-expiration", AmqpValueRef::LongString(octets));
    }
    table.encode()
}

/// RabbitMQ's word.
pub fn death_reason(reason: DeathReason) -> &'static str {
    match reason {
        DeathReason::Rejected => "rejected",
        DeathReason::Expired => "expired",
        DeathReason::Overflow => "maxlen",
        DeathReason::AttemptsExhausted => "delivery_limit",
    }
}

/// The header with the delay in milliseconds.
pub const DELAY: &str = "x-delay";

#[cfg(test)]
mod tests {
    use amqp::{AmqpValue, Table};
    use broker::id::Millis;

    use super::*;

    fn death(queue: &str, reason: DeathReason, count: u64, time: u64) -> Death<'_> {
        Death {
            queue,
            reason,
            count,
            time: Millis(time),
            address: "x",
            keys: vec!["k"],
            last_address: "y",
            expires: None,
            cause: None,
        }
    }

    fn envelope<'a>(key: &'a str, deaths: Vec<Death<'a>>) -> Envelope<'a> {
        Envelope {
            deaths,
            ..Envelope::new(StoredLanguage::Amqp.id(), "", key, Millis(0))
        }
    }

    #[test]
    fn a_history_becomes_headers() {
        let table = Table::new().with("z", 1).with("x-death", "mine").to_bytes();
        let properties = BasicProperties {
            headers: TableRef::parse(&table).ok(),
            expiration: Some(b"100"),
            message_id: Some(b"id"),
            ..BasicProperties::default()
        };
        let raw = properties.to_bytes().unwrap();
        let nothing = AddedHeaders::default();
        assert_eq!(changed(&raw, &envelope("k", vec![]), nothing), None);
        let deaths = vec![
            death("work", DeathReason::Rejected, 2, 9_500),
            death("wait", DeathReason::Expired, 1, 3_000),
        ];
        let shown = changed(&raw, &envelope("k", deaths), nothing).unwrap();
        let shown = PropertiesRef::parse(&shown).unwrap().to_properties();
        assert_eq!(
            (shown.expiration, shown.message_id),
            (None, Some(&b"id"[..]))
        );
        let entry = |count: i64, reason: &str, queue: &str, time| {
            Table::new()
                .with("count", count)
                .with("reason", reason)
                .with("queue", queue)
                .with("time", AmqpValue::Timestamp(time))
                .with("exchange", "x")
                .with("routing-keys", vec![AmqpValue::from("k")])
        };
        let expected = Table::new()
            .with(
                "x-death",
                vec![
                    entry(2, "rejected", "work", 9).into(),
                    entry(1, "expired", "wait", 3)
                        .with("original-expiration", "100")
                        .into(),
                ],
            )
            .with("x-first-death-exchange", "x")
            .with("x-first-death-queue", "wait")
            .with("x-first-death-reason", "expired")
            .with("x-last-death-exchange", "y")
            .with("x-last-death-queue", "work")
            .with("x-last-death-reason", "rejected")
            .with("z", 1);
        assert_eq!(shown.headers.unwrap().to_table(), expected);
    }
}
