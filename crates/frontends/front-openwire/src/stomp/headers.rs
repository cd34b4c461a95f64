//! Reads the values of a frame's headers.

use std::str::FromStr;

use declarations::activemq::error::OpenwireError;
use gateway::common_limits;
use stomp::StompFrame;

/// The longest name that a connection keeps for its client: of a receipt, subscription, transaction
/// or temporary destination.
const NAME_BYTES_MAX: usize = 1_024;

pub(super) fn invalid(name: &str, value: &str) -> OpenwireError {
    OpenwireError::jms(format!("Invalid {name} header: {value}"))
}

pub(super) fn parsed<T: FromStr>(name: &str, value: &str) -> Result<T, OpenwireError> {
    value.trim().parse().map_err(|_| invalid(name, value))
}

pub(super) fn number<T: FromStr>(
    frame: &StompFrame<'_>,
    name: &str,
) -> Result<Option<T>, OpenwireError> {
    frame
        .header(name)
        .map(|value| parsed(name, value))
        .transpose()
}

/// As in Java, every text but `true` is false.
pub(super) fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

pub(super) fn flag(frame: &StompFrame<'_>, name: &str) -> Option<bool> {
    frame.header(name).map(is_true)
}

/// A header whose value the connection keeps.
pub(super) fn kept<'f>(
    frame: &'f StompFrame<'_>,
    name: &str,
) -> Result<Option<&'f str>, OpenwireError> {
    frame
        .header(name)
        .map(|value| short(name, value))
        .transpose()
}

pub(super) fn short<'v>(what: &str, value: &'v str) -> Result<&'v str, OpenwireError> {
    if value.len() > NAME_BYTES_MAX {
        let message = format!("The {what} has more than {NAME_BYTES_MAX} bytes");
        return Err(OpenwireError::jms(message).at(common_limits::STOMP_HEADERS));
    }
    Ok(value)
}
