//! Publishes and gets single messages, for tests and for a look into a queue.

use amqp::{AmqpEvent, BasicProperties, Content, DeliveryTag, Method, TableRef};
use api::fields;
use api::rabbitmq::{RabbitMessage, RabbitProperties, RabbitPublished};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use broker::id::NamespaceId;
use broker::limits_met::Limit;
use broker::memory::MemoryShortage;
use broker::topology::{PublishRate, Topology};
use config::HttpConfig;
use control::amqp_session::{AmqpFailure, AmqpSession};
use control::rabbitmq::{arguments, message};
use serde_json::{Map, Value, json};

use super::body;
use super::client_refusal::{check_name, refused_message};
use super::login::ApiUser;
use super::reply::{ApiError, ApiReply, ApiResult, EncodedList};
use super::request::ApiRequest;

const GET_COUNT: Limit = Limit::set_by("messages of an HTTP request", "http.max_get_count");
/// A reply can have this size even if memory is short.
const REPLY_BYTES_MIN: usize = 256 << 10;

const PROPERTIES: [&str; 14] = fields!(RabbitProperties:
    content_type, content_encoding, headers, delivery_mode, priority, correlation_id, reply_to,
    expiration, message_id, timestamp, r#type, user_id, app_id, cluster_id
);

pub(super) fn publish(request: &ApiRequest) -> ApiResult<RabbitPublished> {
    let exchange = request.exchange("exchange");
    let scope = request.scope();
    if scope.and_then(|scope| scope.address(exchange)).is_none() {
        return Err(ApiError::not_found("exchange_not_found"));
    }
    let fields = request.fields(
        &["routing_key", "properties", "payload", "payload_encoding"],
        &[],
    )?;
    let key = body::text(&fields, "routing_key")?.unwrap_or_default();
    check_name(key)?;
    let payload = payload(&fields)?;
    let empty = Map::new();
    let properties = body::table(&fields, "properties")?.unwrap_or(&empty);
    request.warn_of_unknown(properties, &PROPERTIES);
    let headers = headers(properties)?;
    let properties = read_properties(properties, &headers)?;
    let mut session =
        AmqpSession::open_publisher(&request.local_user()).map_err(refused_message)?;
    let namespace = scope.map(|scope| scope.namespace());
    if let Some((limit, text)) = lasting_block(&request.topology, namespace, &request.user) {
        return Err(ApiError::unavailable(text).at(limit));
    }
    session.send(&Method::ConfirmSelect { nowait: true });
    let method = Method::BasicPublish {
        exchange,
        routing_key: key,
        mandatory: true,
        immediate: false,
    };
    session.send_content(&method, &properties, &payload);
    let mut is_routed = true;
    let is_stored = session.wait_for(|event| match event {
        AmqpEvent::Content(Content {
            method: Method::BasicReturn { .. },
            ..
        }) => {
            is_routed = false;
            None
        }
        AmqpEvent::Method { method, .. } => match method {
            Method::BasicAck { .. } => Some(true),
            Method::BasicNack { .. } => Some(false),
            _ => None,
        },
        _ => None,
    });
    let is_stored = is_stored.map_err(refused_message)?;
    session.keep();
    match is_stored {
        true => Ok(ApiReply::json(&RabbitPublished { routed: is_routed })),
        false => Err(ApiError::bad_request(
            "rejected Unable to publish message. Check queue limits.",
        )),
    }
}

/// These blocks can last, and a request would wait for its time-out without learning why.
pub(super) fn lasting_block(
    topology: &Topology,
    namespace: Option<NamespaceId>,
    user: &ApiUser,
) -> Option<(Limit, String)> {
    let of_vhost = namespace.and_then(|id| Some(topology.namespace_by_id(id)?.spec.publish_rate));
    let of_user = topology.user(user.identity.id()).map(|it| it.publish_rate);
    let is_stopped = of_vhost
        .into_iter()
        .chain(of_user)
        .any(PublishRate::is_zero);
    let (limit, cause) = if namespace.is_some_and(|id| topology.is_full(id)) {
        (
            Limit::STORED_BYTES,
            "the virtual host has reached max-stored-bytes",
        )
    } else if topology
        .blocked_publishers()
        .users
        .contains(user.identity.id())
    {
        (Limit::MEMORY, MemoryShortage::TEXT)
    } else if is_stopped {
        let limit = Limit::set_by(
            "publishes of a stopped virtual host or user",
            PublishRate::MESSAGES,
        );
        (
            limit,
            "the publish rate of the virtual host or the user is 0",
        )
    } else {
        return None;
    };
    Some((limit, format!("the message is not stored: {cause}")))
}

fn payload(fields: &Map<String, Value>) -> Result<Vec<u8>, ApiError> {
    let Some(text) = fields["payload"].as_str() else {
        return Err(ApiError::bad_request("payload_not_string"));
    };
    match fields["payload_encoding"].as_str() {
        Some("string") => Ok(text.as_bytes().to_vec()),
        Some("base64") => {
            // `base64` and MIME break their lines.
            let decoded = BASE64.decode(String::from_iter(text.split_ascii_whitespace()));
            decoded.map_err(|_| ApiError::bad_request(json!(["not_base64", text])))
        }
        _ => Err(ApiError::bad_request(json!([
            "unsupported_encoding",
            fields["payload_encoding"]
        ]))),
    }
}

/// The encoded headers.
fn headers(properties: &Map<String, Value>) -> Result<Option<Vec<u8>>, ApiError> {
    let Some(headers) = body::table(properties, "headers")? else {
        return Ok(None);
    };
    let table = arguments::to_table(headers).map_err(ApiError::bad_request)?;
    Ok(Some(table.to_bytes()))
}

fn read_properties<'a>(
    fields: &'a Map<String, Value>,
    headers: &'a Option<Vec<u8>>,
) -> Result<BasicProperties<'a>, ApiError> {
    let wrong = |error: &str, name: &str| ApiError::bad_request(json!([error, name]));
    let text = |name: &str| match fields.get(name) {
        None => Ok(None),
        Some(Value::String(text)) if text.len() <= 255 => Ok(Some(text.as_bytes())),
        Some(_) => Err(wrong("not_string", name)),
    };
    let number = |name: &str| match fields.get(name) {
        None => Ok(None),
        Some(value) => value
            .as_u64()
            .map(Some)
            .ok_or_else(|| wrong("not_int", name)),
    };
    let octet = |name: &str| match number(name)? {
        None => Ok(None),
        Some(value) => u8::try_from(value)
            .map(Some)
            .map_err(|_| wrong("not_int", name)),
    };
    let headers = headers.as_ref();
    Ok(BasicProperties {
        content_type: text("content_type")?,
        content_encoding: text("content_encoding")?,
        headers: headers.map(|table| TableRef::parse(table).expect("just encoded")),
        delivery_mode: octet("delivery_mode")?,
        priority: octet("priority")?,
        correlation_id: text("correlation_id")?,
        reply_to: text("reply_to")?,
        expiration: text("expiration")?,
        message_id: text("message_id")?,
        timestamp: number("timestamp")?,
        kind: text("type")?,
        user_id: text("user_id")?,
        app_id: text("app_id")?,
        cluster_id: text("cluster_id")?,
    })
}

/// What happens to the messages afterwards.
#[derive(Clone, Copy, PartialEq, Eq)]
enum GetMode {
    /// They are acknowledged at the end, so that a request that fails loses none.
    Take,
    /// They come back in their order.
    Nack,
    Reject {
        requeue: bool,
    },
}

impl GetMode {
    fn parse(name: &str) -> Result<GetMode, ApiError> {
        match name {
            "ack_requeue_false" => Ok(GetMode::Take),
            "ack_requeue_true" => Ok(GetMode::Nack),
            "reject_requeue_true" => Ok(GetMode::Reject { requeue: true }),
            "reject_requeue_false" => Ok(GetMode::Reject { requeue: false }),
            other => Err(ApiError::bad_request(format!(
                "Invalid ackmode value: {other}. Valid values are: ack_requeue_true, \
                 ack_requeue_false, reject_requeue_true, reject_requeue_false"
            ))),
        }
    }

    fn settle(self, delivery_tag: DeliveryTag) -> Method<'static> {
        match self {
            GetMode::Take => Method::BasicAck {
                delivery_tag,
                multiple: false,
            },
            GetMode::Nack => Method::BasicNack {
                delivery_tag,
                multiple: false,
                requeue: true,
            },
            GetMode::Reject { requeue } => Method::BasicReject {
                delivery_tag,
                requeue,
            },
        }
    }
}

/// How a body is shown.
struct BodyFormat {
    is_always_base64: bool,
    bytes_max: usize,
}

pub(super) fn get(request: &ApiRequest) -> ApiResult<Vec<RabbitMessage>> {
    let queue = request.path("queue");
    let scope = request.scope();
    if scope.and_then(|scope| scope.queue(queue)).is_none() {
        return Err(ApiError::not_found("queue_not_found"));
    }
    let fields = request.fields(&["ackmode", "count", "encoding"], &["truncate"])?;
    let mode = GetMode::parse(fields["ackmode"].as_str().unwrap_or_default())?;
    let count = read_count(&fields["count"])?;
    if let Some(max) = request.node.http.max_get_count.filter(|max| count > *max) {
        let text =
            format!("Invalid count value: {count}. It must be an integer between 1 and {max}");
        return Err(ApiError::bad_request(text).at(GET_COUNT));
    }
    let format = BodyFormat {
        is_always_base64: match fields["encoding"].as_str() {
            Some("auto") => false,
            Some("base64") => true,
            _ => {
                let text = "Unsupported encoding. Please use auto or base64.";
                return Err(ApiError::bad_request(text));
            }
        },
        bytes_max: match fields.get("truncate") {
            None => usize::MAX,
            Some(value) => read_count(value)?,
        },
    };
    let messages = take(request, queue, mode, count, &format).map_err(refused_message)?;
    Ok(messages.into_reply())
}

/// A number, or a text that is one.
fn read_count(value: &Value) -> Result<usize, ApiError> {
    let number = match value {
        Value::String(text) => text.parse().ok(),
        other => other.as_u64(),
    };
    let number = number.and_then(|number| usize::try_from(number).ok());
    number.ok_or_else(|| ApiError::bad_request(json!(["not_integer", value])))
}

/// Returns the encoded list of messages.
fn take(
    request: &ApiRequest,
    queue: &str,
    mode: GetMode,
    count: usize,
    format: &BodyFormat,
) -> Result<EncodedList<RabbitMessage>, AmqpFailure> {
    let mut session = AmqpSession::open(&request.local_user())?;
    let (mut text, mut tags) = (EncodedList::new(), Vec::new());
    let mut body_bytes_left = request.node.http.max_get_bytes;
    while tags.len() < count && body_bytes_left > 0 && text.bytes() < HttpConfig::GET_BYTES_MAX {
        session.send(&Method::BasicGet {
            queue,
            no_ack: false,
        });
        let taken = session.wait_for(|event| match event {
            AmqpEvent::Content(content) => Some(row(content, format)),
            AmqpEvent::Method {
                method: Method::BasicGetEmpty,
                ..
            } => Some(None),
            _ => None,
        })?;
        let Some((tag, row)) = taken else {
            break;
        };
        let before = text.bytes();
        text.push(&row);
        tags.push(tag);
        body_bytes_left = body_bytes_left.saturating_sub(row.payload_bytes);
        // The buffer doubles when it grows.
        let has_room = request.memory.try_grow(2 * (text.bytes() - before));
        if !has_room && text.bytes() > REPLY_BYTES_MIN {
            break;
        }
    }
    // Not before: a returned message would be taken again.
    for tag in tags {
        session.send(&mode.settle(tag));
    }
    session.finish()?;
    Ok(text)
}

/// `None` for other contents than the answer to basic.get.
fn row(content: &Content<'_>, format: &BodyFormat) -> Option<(DeliveryTag, RabbitMessage)> {
    let Method::BasicGetOk {
        delivery_tag,
        redelivered,
        exchange,
        routing_key,
        message_count,
    } = content.method
    else {
        return None;
    };
    let shown = &content.body[..content.body.len().min(format.bytes_max)];
    let (payload, encoding) = message::payload(shown, format.is_always_base64);
    let mut properties = message::properties(&content.properties.to_properties());
    let headers = properties.headers.iter_mut().flat_map(Map::values_mut);
    headers.for_each(arguments::show_void);
    let row = RabbitMessage {
        payload_bytes: content.body.len(),
        redelivered,
        exchange: exchange.to_owned(),
        routing_key: routing_key.to_owned(),
        message_count,
        properties,
        payload,
        payload_encoding: encoding,
    };
    Some((delivery_tag, row))
}
