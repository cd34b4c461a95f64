//! The arguments of queues and exchanges that recognise duplicates: those of RabbitMQ's plugin
//! `rabbitmq_message_deduplication`, and those that LavinMQ adds.

use std::sync::Arc;

use amqp::{AmqpValueRef, TableRef};
use broker::topology::{DeduplicationSpec, KeyRetention, KeyWindowSpec, QueueType, Router};

use super::arguments::{not_of_type, number_error, unacceptable};
use super::error::{self, AmqpError};
use super::exchange_kind::field_property;

const DEDUPLICATION: &str = "x-message-deduplication";
const SIZE: &str = "x-cache-size";
/// Also a header of messages that have their own time.
const TTL: &str = "x-cache-ttl";
const PERSISTENCE: &str = "x-cache-persistence";
/// The header that identifies a message, and the argument with the name of another one.
const HEADER: &str = "x-deduplication-header";
/// The field that identifies a message, instead of a header.
const PROPERTY: &str = "x-deduplication-property";
pub(super) const ARGUMENTS: [&str; 6] = [DEDUPLICATION, SIZE, TTL, PERSISTENCE, HEADER, PROPERTY];

/// What `x-message-deduplication` means in a policy for queues.
pub fn queued_deduplication() -> Arc<DeduplicationSpec> {
    Arc::new(DeduplicationSpec {
        property: HEADER.into(),
        retention: KeyRetention::WhileQueued,
    })
}

/// How a new queue recognises duplicates. As in the plugin, a key leaves with its message, unless the
/// arguments describe a window.
pub(super) fn of_queue(
    name: &str,
    queue_type: QueueType,
    table: TableRef<'_>,
) -> Result<Option<Arc<DeduplicationSpec>>, AmqpError> {
    let thing = error::queue(name);
    if !is_requested(&thing, table)? {
        return Ok(None);
    }
    if queue_type == QueueType::Stream {
        return Err(not_of_type(DEDUPLICATION, &thing, queue_type));
    }
    let has_window = table.find(SIZE).is_some() || table.find(TTL).is_some();
    let retention = match has_window {
        true => KeyRetention::Window(window(&thing, table)?),
        false => KeyRetention::WhileQueued,
    };
    spec(table, retention).map(Some)
}

/// How a new exchange recognises duplicates.
pub(super) fn of_exchange(
    name: &str,
    router: Router,
    table: TableRef<'_>,
) -> Result<Option<Arc<DeduplicationSpec>>, AmqpError> {
    let thing = error::exchange(name);
    let is_required = router == Router::Deduplicating;
    if !is_required && !is_requested(&thing, table)? {
        return Ok(None);
    }
    if is_required && table.find(SIZE).is_none() {
        return Err(AmqpError::precondition(format!(
            "Missing or invalid argument, '{SIZE}' must be an integer greater than 0"
        )));
    }
    if let Some(value) = table.find(PERSISTENCE)
        && !matches!(value, AmqpValueRef::LongString(b"disk" | b"memory"))
    {
        return Err(AmqpError::precondition(format!(
            "Invalid argument, '{PERSISTENCE}' must be either 'disk' or 'memory'"
        )));
    }
    spec(table, KeyRetention::Window(window(&thing, table)?)).map(Some)
}

fn is_requested(thing: &str, table: TableRef<'_>) -> Result<bool, AmqpError> {
    match table.find(DEDUPLICATION) {
        None => Ok(false),
        Some(value) => value
            .as_bool()
            .ok_or_else(|| AmqpError::invalid_argument(DEDUPLICATION, thing, &unacceptable(value))),
    }
}

fn window(thing: &str, table: TableRef<'_>) -> Result<KeyWindowSpec, AmqpError> {
    let keys_max = positive(SIZE, thing, table)?.unwrap_or(DeduplicationSpec::KEYS_MAX);
    if keys_max > DeduplicationSpec::KEYS_MAX {
        let detail = format!("{{value_too_large,{keys_max}}}");
        return Err(AmqpError::invalid_argument(SIZE, thing, &detail));
    }
    Ok(KeyWindowSpec {
        keys_max,
        ttl_ms: positive(TTL, thing, table)?,
        ttl_property: Some(TTL.into()),
    })
}

/// A positive number. As in the plugin, it can also be a text.
fn positive(key: &str, thing: &str, table: TableRef<'_>) -> Result<Option<u64>, AmqpError> {
    let Some(value) = table.find(key) else {
        return Ok(None);
    };
    let text = value
        .as_long_string()
        .and_then(|octets| str::from_utf8(octets).ok());
    let number = value.as_int().or_else(|| text?.parse().ok());
    match number {
        Some(number @ 1..) => Ok(Some(number as u64)),
        Some(_) | None => {
            let number = number.map_or(value, AmqpValueRef::I64);
            let detail = number_error(number, 1, None).unwrap_or_default();
            Err(AmqpError::invalid_argument(key, thing, &detail))
        }
    }
}

fn spec(table: TableRef<'_>, retention: KeyRetention) -> Result<Arc<DeduplicationSpec>, AmqpError> {
    let text = |key: &str| match table.find(key) {
        None => Ok(None),
        Some(AmqpValueRef::LongString(octets)) => Ok(Some(String::from_utf8_lossy(octets))),
        Some(other) => Err(AmqpError::precondition(format!(
            "invalid argument '{key}': expected longstr, got {}",
            other.type_name()
        ))),
    };
    let property = match (text(HEADER)?, text(PROPERTY)?) {
        (Some(_), Some(_)) => {
            return Err(AmqpError::precondition(format!(
                "{HEADER} and {PROPERTY} are mutually exclusive"
            )));
        }
        (Some(header), None) => header.into(),
        (None, Some(property)) => field_property(&property)?.into(),
        (None, None) => HEADER.into(),
    };
    Ok(Arc::new(DeduplicationSpec {
        property,
        retention,
    }))
}
