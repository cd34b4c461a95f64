//! Streams, as RabbitMQ's clients see them: where a consumer begins to read, what it filters, and
//! which methods are refused.

use std::ops::RangeInclusive;
use std::sync::Arc;

use amqp::{AmqpValueRef, TableRef};
use broker::command_batch::{AckMode, StreamStart};
use broker::filter::{FilterLimits, Operand, Predicate};
use broker::id::{Millis, Position};
use broker::streams::FILTER_VALUE;

use super::equivalence::erlang;
use super::error::{self, AmqpError};

pub(super) const MAX_AGE: &str = "x-max-age";
pub(super) const INITIAL_OFFSET: &str = "x-stream-initial-offset";
const SEGMENT_SIZE: &str = "x-stream-max-segment-size-bytes";
const FILTER_SIZE: &str = "x-stream-filter-size-bytes";
const OFFSET: &str = "x-stream-offset";
const FILTER: &str = "x-stream-filter";
const MATCH_UNFILTERED: &str = "x-stream-match-unfiltered";

const SEGMENT_SIZE_MAX: i64 = 3_000_000_000;
const FILTER_SIZES: RangeInclusive<i64> = 16..=255;
const DAY_MS: u64 = 24 * 3600 * 1000;

/// Parses an age such as `7D` to milliseconds. It is not 0.
pub fn age_ms(text: &[u8]) -> Option<u64> {
    let digits = text.iter().take_while(|octet| octet.is_ascii_digit());
    let (number, unit) = text.split_at(digits.count());
    let unit_ms = match unit {
        b"Y" => 365 * DAY_MS,
        b"M" => 30 * DAY_MS,
        b"D" => DAY_MS,
        b"h" => 3600 * 1000,
        b"m" => 60 * 1000,
        b"s" => 1000,
        _ => return None,
    };
    let number: u64 = str::from_utf8(number).ok()?.parse().ok()?;
    (number > 0).then(|| number.saturating_mul(unit_ms))
}

/// Checks the sizes in the declaration of a new stream. They have no effect: the log is divided into
/// segments of its own, and filters are evaluated exactly.
pub(super) fn check_sizes(table: TableRef<'_>) -> Result<(), AmqpError> {
    let size = |key| table.find(key).and_then(|value| value.as_int());
    if size(SEGMENT_SIZE).is_some_and(|size| size > SEGMENT_SIZE_MAX) {
        let text = format!("Exceeded max value for {SEGMENT_SIZE}");
        return Err(AmqpError::precondition(text));
    }
    if size(INITIAL_OFFSET).is_some_and(|offset| offset != 0) {
        let text =
            format!("the argument '{INITIAL_OFFSET}' is not supported: a stream begins at 0");
        return Err(AmqpError::precondition(text));
    }
    if size(FILTER_SIZE).is_some_and(|size| !FILTER_SIZES.contains(&size)) {
        let text = format!("Invalid value for {FILTER_SIZE}");
        return Err(AmqpError::precondition(text));
    }
    Ok(())
}

/// Where a consumer begins to read.
pub(super) fn start(
    thing: &str,
    table: TableRef<'_>,
    now: Millis,
) -> Result<StreamStart, AmqpError> {
    let Some(value) = table.find(OFFSET) else {
        return Ok(StreamStart::Next);
    };
    let start = match value {
        AmqpValueRef::LongString(b"first") => Some(StreamStart::First),
        AmqpValueRef::LongString(b"last") => Some(StreamStart::Last),
        AmqpValueRef::LongString(b"next") => Some(StreamStart::Next),
        AmqpValueRef::LongString(age) => {
            age_ms(age).map(|age| StreamStart::Time(Millis(now.0.saturating_sub(age))))
        }
        AmqpValueRef::Timestamp(seconds) => {
            Some(StreamStart::Time(Millis(seconds.saturating_mul(1000))))
        }
        // Like RabbitMQ, a negative offset means the first.
        other => other
            .as_int()
            .map(|offset| StreamStart::Offset(Position(offset.max(0) as u64))),
    };
    start.ok_or_else(|| {
        let shown = match value {
            AmqpValueRef::LongString(b"") => "<<>>".into(),
            AmqpValueRef::LongString(_) => format!("<<\"{}\">>", erlang(value)),
            _ => erlang(value),
        };
        let kind = value.type_name();
        let detail = format!("{{invalid_stream_offset_arg,{{{kind},{shown}}}}}");
        AmqpError::invalid_argument(OFFSET, thing, &detail)
    })
}

/// Which messages a consumer gets: those with one of its filter values, and those without one if it
/// asks for them. Arguments of other types are ignored.
pub(super) fn filter(table: TableRef<'_>) -> Result<Option<Arc<Predicate>>, AmqpError> {
    let text = |value: AmqpValueRef<'_>| -> Option<Box<str>> {
        let octets = value.as_long_string()?;
        Some(String::from_utf8_lossy(octets).into())
    };
    let mut texts: Vec<Box<str>> = match table.find(FILTER) {
        Some(AmqpValueRef::Array(array)) => array.values().filter_map(text).collect(),
        value => value.and_then(text).into_iter().collect(),
    };
    if texts.is_empty() {
        return Ok(None);
    }
    let takes_unfiltered = table.find(MATCH_UNFILTERED).and_then(|it| it.as_bool()) == Some(true);
    // As in RabbitMQ, an empty value counts as none.
    texts.extend(takes_unfiltered.then(Box::default));
    let operand = Operand::Property(FILTER_VALUE.into());
    let is_one_of_them = Predicate::In {
        operand: operand.clone(),
        texts: texts.into_iter().collect(),
    };
    let predicate = match takes_unfiltered {
        true => is_one_of_them.or(Predicate::IsUnknown(operand)),
        false => is_one_of_them,
    };
    predicate.check(FilterLimits::STORED)?;
    Ok(Some(Arc::new(predicate)))
}

/// Refuses a consumer without acknowledgements, or without a limit for them.
pub fn check_consumer(queue: &str, mode: AckMode, prefetch: u16) -> Result<(), AmqpError> {
    let thing = error::queue(queue);
    if prefetch == 0 {
        let text = format!("consumer prefetch count is not set for stream {thing}");
        return Err(AmqpError::precondition(text));
    }
    match mode {
        AckMode::Manual | AckMode::Batched => Ok(()),
        AckMode::Auto | AckMode::OnSend | AckMode::Browse | AckMode::Inspect => {
            Err(AmqpError::not_implemented(format!(
                "automatic acknowledgement not supported by stream {thing}"
            )))
        }
    }
}

/// Streams have no basic.get and no queue.purge.
pub fn unsupported(method: &str, queue: &str) -> AmqpError {
    let thing = error::queue(queue);
    AmqpError::not_implemented(format!("{method} not supported by stream queues {thing}"))
}

#[cfg(test)]
mod tests {
    use amqp::{AmqpValue, Table};

    use super::*;

    #[test]
    fn ages_have_a_unit() {
        for (text, expected) in [
            ("7D", Some(7 * DAY_MS)),
            ("1Y", Some(365 * DAY_MS)),
            ("2M", Some(60 * DAY_MS)),
            ("90s", Some(90_000)),
            ("99999999999999999999s", None),
            ("0D", None),
            ("D", None),
            ("7", None),
            ("7d", None),
            ("7D ", None),
        ] {
            assert_eq!(age_ms(text.as_bytes()), expected, "{text}");
        }
    }

    #[test]
    fn consumers_start_anywhere() {
        let now = Millis(10 * DAY_MS);
        for (value, expected) in [
            ("first".into(), Ok(StreamStart::First)),
            ("last".into(), Ok(StreamStart::Last)),
            ("3D".into(), Ok(StreamStart::Time(Millis(7 * DAY_MS)))),
            ("30D".into(), Ok(StreamStart::Time(Millis(0)))),
            (
                AmqpValue::Timestamp(5),
                Ok(StreamStart::Time(Millis(5_000))),
            ),
            (AmqpValue::U8(5), Ok(StreamStart::Offset(Position(5)))),
            (AmqpValue::I64(-5), Ok(StreamStart::Offset(Position(0)))),
            ("5".into(), Err("{longstr,<<\"5\">>}")),
            (AmqpValue::Bool(true), Err("{bool,true}")),
        ] {
            let table = Table::new().with(OFFSET, value).to_bytes();
            let found = start("s", TableRef::parse(&table).unwrap(), now);
            let text = |value| {
                format!("invalid arg '{OFFSET}' for s: {{invalid_stream_offset_arg,{value}}}")
            };
            let found = found.map_err(|error| error.text("/"));
            assert_eq!(found, expected.map_err(text));
        }
    }

    #[test]
    fn a_filter_has_a_limited_size() {
        let texts = |count| vec![AmqpValue::from("x"); count];
        for (count, is_accepted) in [(0, true), (100, true), (5_000, false)] {
            let table = Table::new().with(FILTER, texts(count)).to_bytes();
            let found = filter(TableRef::parse(&table).unwrap());
            assert_eq!(found.is_ok(), is_accepted, "{count}");
        }
    }
}
