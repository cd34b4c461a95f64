//! Reads the values of a frame's headers.

use std::str::FromStr;

use gateway::common_limits;
use stomp::StompFrame;

use super::error::{AdapterError, AdapterResult};

/// The longest name that a connection keeps for its client: of a receipt, subscription, transaction or temporary
/// queue.
const NAME_BYTES_MAX: usize = 1_024;

pub(super) fn number<T: FromStr>(frame: &StompFrame<'_>, name: &str) -> AdapterResult<Option<T>> {
    let parse = |value: &str| (value.trim().parse()).map_err(|_| AdapterError::header(name, value));
    frame.header(name).map(parse).transpose()
}

pub(super) fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

/// # Errors
/// The value is neither `true` nor `false`.
pub(super) fn flag(frame: &StompFrame<'_>, name: &str) -> AdapterResult<Option<bool>> {
    match frame.header(name) {
        None => Ok(None),
        Some(value) if is_true(value) => Ok(Some(true)),
        Some(value) if value.trim().eq_ignore_ascii_case("false") => Ok(Some(false)),
        Some(value) => Err(AdapterError::header(name, value)),
    }
}

/// `persistent` is the older name of the header, except in SEND.
pub(super) fn durable(frame: &StompFrame<'_>) -> AdapterResult<Option<bool>> {
    Ok(flag(frame, "durable")?.or(flag(frame, "persistent")?))
}

/// ActiveMQ's clients can give a field under its name in JMS. RabbitMQ passes such a header on, so it stays one, too.
pub(super) fn text_field<'f>(frame: &'f StompFrame<'_>, name: &str) -> Option<&'f str> {
    frame.header(name).or_else(|| match name {
        "correlation-id" => frame.header("JMSCorrelationID"),
        "type" => frame.header("JMSType"),
        _ => None,
    })
}

/// A header whose value the connection keeps.
pub(super) fn kept<'f>(frame: &'f StompFrame<'_>, name: &str) -> AdapterResult<Option<&'f str>> {
    match frame.header(name) {
        Some(value) if value.len() > NAME_BYTES_MAX => Err(too_long(name, NAME_BYTES_MAX)),
        value => Ok(value),
    }
}

pub(super) fn too_long(what: &str, bytes_max: usize) -> AdapterError {
    let detail = format!("The {what} has more than {bytes_max} bytes");
    AdapterError::frame("Invalid header", detail).at(common_limits::STOMP_HEADERS)
}
