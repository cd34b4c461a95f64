//! `rabbitmq-queues peek`: one message of a quorum queue. It stays there.

use api::answer::{FoundState, MessageRow};
use api::json::to_json;
use api::message_request::{FindRequest, MessageSelection};
use api::question;
use api::rabbitmq::RabbitProperties;
use serde::Serialize;
use serde_json::{Map, Value};

use super::call::Call;
use super::failure::{CtlError, ExitStatus, UsageError, quoted};
use super::output::{Answer, Cell, Format};
use super::verbs::{CtlVerb, verb};
use super::verdict::{CtlVerdict, OK};

const BODY_BYTES_MAX: usize = 64;
/// Messages that one request reads.
const PAGE: usize = 256;
/// In RabbitMQ's order.
const PROPERTIES: [&str; 13] = api::fields!(RabbitProperties:
    cluster_id, app_id, user_id, r#type, timestamp, message_id, expiration, reply_to,
    correlation_id, priority, delivery_mode, content_encoding, content_type,
);

pub(super) static VERBS: [CtlVerb; 1] = [verb(
    "peek",
    "[--vhost <vhost>] <queue> <position> [--timeout <timeout>]",
    peek,
)
.arguments(2, 2)
.checked(|call| position(call).map(drop))
.formatted(Format::PrettyTable)
.banner("Peeking at quorum queue {0} at position {1} on node {node} ...")];

#[derive(Serialize)]
struct CtlPeeked {
    result: &'static str,
    /// Its properties and headers by name.
    message: Map<String, Value>,
}

/// The first message is 1.
fn position(call: &Call) -> Result<usize, UsageError> {
    let position = call.argument(1).parse().ok();
    let position = position.filter(|position| *position > 0);
    position.ok_or_else(|| quoted("position value must be a positive integer"))
}

fn peek(call: &Call) -> Result<Answer, CtlError> {
    config::private_file::restrict_output();
    check_queue(call)?;
    let position = position(call).unwrap_or(1);
    match find(call, position)? {
        Some(message) => Ok(answer(call, fields(&message))),
        None => Err(refused(
            call,
            "Target queue does not have a message at that position",
        )),
    }
}

fn check_queue(call: &Call) -> Result<(), CtlError> {
    let vhost = call.vhost();
    let missing = || {
        let text = format!("Target queue was not found in virtual host '{vhost}'");
        refused(call, &text)
    };
    match call.queue_type()?.as_deref() {
        Some("quorum") => Ok(()),
        Some("classic") => Err(refused(call, "Cannot peek into a classic queue")),
        Some(_) => Err(refused(call, "not_quorum_queue")),
        None => Err(missing()),
    }
}

/// Programs get the error as an object.
fn refused(call: &Call, text: &str) -> CtlError {
    match call.format {
        Format::Json => {
            let object = CtlVerdict::ERROR.with_message(text);
            CtlError::plain(ExitStatus::Unavailable, object.line())
        }
        _ => CtlError::new(ExitStatus::Unavailable, text),
    }
}

/// The message at this position among those that no consumer has.
fn find(call: &Call, position: usize) -> Result<Option<MessageRow>, CtlError> {
    let mut left = position;
    let mut selection = MessageSelection::default();
    loop {
        let asked = call.ask(&question::find(FindRequest {
            vhost: Some(call.vhost().to_owned()),
            queue: Some(call.argument(0).to_owned()),
            selection: selection.clone(),
            limit: PAGE,
            body_bytes_max: BODY_BYTES_MAX,
        }));
        let messages = asked.map_err(|error| call.failure(error))?.rows;
        selection.after = messages.last().and_then(|message| message.id.clone());
        let is_last_page = messages.len() < PAGE;
        let waiting = messages
            .into_iter()
            .filter(|message| message.state != Some(FoundState::Delivered));
        for message in waiting {
            left -= 1;
            if left == 0 {
                return Ok(Some(message));
            }
        }
        if is_last_page {
            return Ok(None);
        }
    }
}

/// RabbitMQ's names and values.
fn fields(message: &MessageRow) -> Vec<(String, Value)> {
    let properties = to_json(&message.properties);
    let set = PROPERTIES.iter().filter_map(|name| {
        let value = properties.get(*name)?;
        Some(((*name).to_owned(), value.clone()))
    });
    let mut fields: Vec<_> = set.collect();
    fields.extend([
        (
            "routing_keys".to_owned(),
            vec![&*message.routing_key].into(),
        ),
        ("exchange".to_owned(), message.exchange.as_str().into()),
        (
            format!("payload (max {BODY_BYTES_MAX} bytes)"),
            message.payload.as_str().into(),
        ),
    ]);
    let headers = message.properties.headers.iter().flatten();
    fields.extend(headers.map(|(name, value)| (format!("header.{name}"), value.clone())));
    fields.push((
        "header.x-delivery-count".to_owned(),
        message.attempts.into(),
    ));
    fields
}

fn answer(call: &Call, fields: Vec<(String, Value)>) -> Answer {
    if call.format == Format::Json {
        let object = CtlPeeked {
            result: OK,
            message: fields.into_iter().collect(),
        };
        return Answer::report("", &object);
    }
    let row = |(name, value): (String, Value)| {
        // A list with one key is shown as this key.
        let value = match value {
            Value::Array(mut keys) if keys.len() == 1 => keys.remove(0),
            other => other,
        };
        vec![Cell::Value(name.into()), Cell::Value(value)]
    };
    Answer::Rows {
        columns: vec!["keys", "values"],
        rows: fields.into_iter().map(row).collect(),
    }
}
