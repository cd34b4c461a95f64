//! Requests that are executed as a client of the user: their refusals, as RabbitMQ answers them.

use std::io;

use amqp::ReplyCode;
use broker::limits_met::Limit;
use control::amqp_session::{AmqpFailure, NAME_BYTES_MAX};

use super::reply::ApiError;

/// The refusal of a change of a queue, an exchange or a binding.
pub(super) fn refused_change(failure: AmqpFailure) -> ApiError {
    match failure {
        AmqpFailure::Refused { code, text } => {
            let explanation = explanation(&text);
            if code == ReplyCode::NotFound.code() {
                ApiError::not_found(explanation)
            } else if is_denied(code) {
                ApiError::not_authorised("Access refused.")
            } else {
                ApiError::bad_request(explanation)
            }
        }
        AmqpFailure::NoAnswer(error) => no_answer(&error),
    }
}

/// The refusal of a message, or of a request for messages.
pub(super) fn refused_message(failure: AmqpFailure) -> ApiError {
    match failure {
        AmqpFailure::Refused { code, text } => {
            if code == ReplyCode::NotFound.code() {
                ApiError::not_found(text)
            } else if is_denied(code) {
                ApiError::not_authorised(&text)
            } else if code == ReplyCode::NotImplemented.code() {
                // It ends the connection, not only the channel.
                ApiError::bad_request(format!("{code} {}", explanation(&text)))
            } else {
                ApiError::bad_request(format!("{code} {text}"))
            }
        }
        AmqpFailure::NoAnswer(error) => no_answer(&error),
    }
}

/// The text without the name of the error.
fn explanation(text: &str) -> &str {
    text.split_once(" - ").map_or(text, |(_, text)| text)
}

fn is_denied(code: u16) -> bool {
    [ReplyCode::AccessRefused, ReplyCode::NotAllowed]
        .iter()
        .any(|denied| denied.code() == code)
}

fn no_answer(error: &io::Error) -> ApiError {
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => ApiError::bad_request(
            "confirm_timeout Timed out waiting for a publisher confirm. The message may still have \
             been enqueued. Check the health of the queues bound to this exchange.",
        ),
        _ => ApiError::unavailable(format!("the server closed an internal connection: {error}")),
    }
}

/// Refuses names that no method can have.
pub(super) fn check_name(name: &str) -> Result<(), ApiError> {
    match name.len() <= NAME_BYTES_MAX {
        true => Ok(()),
        false => Err(ApiError::bad_request(format!(
            "name '{name}' is longer than {NAME_BYTES_MAX} bytes"
        ))
        .at(Limit::NAME)),
    }
}
