//! The messages of a scenario. All their bytes follow from their number, so a reader can check
//! them.

use std::ops::Range;
use std::sync::Arc;

use amqp::{BasicProperties, Table, TableRef};
use amqp10::{Map, Value, descriptor, write_section};
use broker::filter::{Comparison, Literal, Operand, Predicate};
use broker::record::Record;
use formats::language::StoredLanguage;

/// The property with the number, by which a queue recognises duplicates.
pub(super) const NUMBER: &str = "number";

/// Of so many messages, one has 20 KB.
pub(super) const LARGE_EVERY: u64 = 61;

/// The property for filters.
pub(super) fn parity(number: u64) -> &'static str {
    if number.is_multiple_of(2) {
        "even"
    } else {
        "odd"
    }
}

/// A filter for the messages of one parity.
pub(super) fn parity_filter(parity: &str) -> Arc<Predicate> {
    Arc::new(Predicate::compare(
        Operand::property("parity"),
        Comparison::Equal,
        Operand::Literal(Literal::Text(parity.into())),
    ))
}

/// The native bytes, and the range of the body in them.
pub(super) fn native(number: u64) -> (Vec<u8>, Range<u32>) {
    let headers = Table::new()
        .with("parity", parity(number))
        .with(NUMBER, number as i64)
        .to_bytes();
    let properties = BasicProperties {
        headers: Some(TableRef::parse(&headers).expect("just written")),
        ..BasicProperties::default()
    };
    let mut native = properties.to_bytes().expect("short");
    let start = native.len() as u32;
    native.extend_from_slice(format!("{number}:").as_bytes());
    // Most are short. Some need their own log entry or segment.
    let filling = match number % LARGE_EVERY {
        0 => 20_000,
        1..6 => 2_000,
        rest => rest as usize,
    };
    native.resize(native.len() + filling, number as u8);
    let end = native.len() as u32;
    (native, start..end)
}

/// The same message in AMQP 1.0, for a packed record.
pub(super) fn sections(number: u64) -> Vec<u8> {
    let (native, body) = native(number);
    let properties = [(Value::String("parity"), Value::String(parity(number)))];
    let (properties, mut out) = (Value::Map(Map::of(&properties)), Vec::new());
    write_section(descriptor::APPLICATION_PROPERTIES, properties, &mut out);
    let body = Value::Binary(&native[body.start as usize..]);
    write_section(descriptor::DATA, body, &mut out);
    out
}

/// The number of a message, if all its bytes are correct.
pub(super) fn number_of(record: &Record<'_>) -> Option<u64> {
    let Range { start, end } = record.envelope.body;
    let body = record.native.get(start as usize..end as usize)?;
    let digits = body.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let number = std::str::from_utf8(&body[..digits]).ok()?.parse().ok()?;
    if StoredLanguage::of(record) == StoredLanguage::Amqp10 {
        return (sections(number) == record.native).then_some(number);
    }
    (native(number) == (record.native.to_vec(), start..end)).then_some(number)
}
