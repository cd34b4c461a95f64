//! Properties and bodies of messages as JSON, as the HTTP API shows them.

use amqp::BasicProperties;
use api::rabbitmq::RabbitProperties;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::arguments;

/// A body as text, with the name of its encoding.
pub fn payload(body: &[u8], is_always_base64: bool) -> (String, &'static str) {
    let text = str::from_utf8(body).ok();
    match text.filter(|_| !is_always_base64) {
        Some(text) => (text.to_owned(), "string"),
        None => (BASE64.encode(body), "base64"),
    }
}

/// Only those that the message has.
pub fn properties(properties: &BasicProperties<'_>) -> RabbitProperties {
    let text = |octets: Option<&[u8]>| octets.map(|octets| String::from_utf8_lossy(octets).into());
    let headers = properties.headers;
    RabbitProperties {
        content_type: text(properties.content_type),
        content_encoding: text(properties.content_encoding),
        headers: headers.map(|table| arguments::to_json(table.as_bytes())),
        delivery_mode: properties.delivery_mode,
        priority: properties.priority,
        correlation_id: text(properties.correlation_id),
        reply_to: text(properties.reply_to),
        expiration: text(properties.expiration),
        message_id: text(properties.message_id),
        timestamp: properties.timestamp,
        r#type: text(properties.kind),
        user_id: text(properties.user_id),
        app_id: text(properties.app_id),
        cluster_id: text(properties.cluster_id),
    }
}
