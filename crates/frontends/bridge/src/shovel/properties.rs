//! `dest-publish-properties`: basic properties that replace those of each message.

use amqp::{BasicProperties, PropertiesRef};
use broker::id::Millis;
use serde_json::Value;

use super::keys::Keys;
use crate::local::methods;

/// Encoded as in a content header.
#[derive(Debug)]
pub(super) struct PublishProperties(Vec<u8>);

impl PublishProperties {
    pub fn parse(key: &str, value: &Value) -> Result<PublishProperties, String> {
        let mut keys = Keys::of(key, value)?;
        let names = [
            "content_type",
            "content_encoding",
            "correlation_id",
            "reply_to",
            "expiration",
            "message_id",
            "type",
            "user_id",
            "app_id",
            "cluster_id",
        ];
        let texts: Result<Vec<_>, _> = names.iter().map(|name| keys.name(name)).collect();
        let texts = texts?;
        let text = |wanted: &str| {
            let at = names.iter().position(|name| *name == wanted);
            texts[at.expect("it is listed")]
                .as_deref()
                .map(str::as_bytes)
        };
        let properties = BasicProperties {
            content_type: text("content_type"),
            content_encoding: text("content_encoding"),
            headers: None,
            delivery_mode: keys.number("delivery_mode", 1, 2)?.map(|it| it as u8),
            priority: keys.number("priority", 0, 255)?.map(|it| it as u8),
            correlation_id: text("correlation_id"),
            reply_to: text("reply_to"),
            expiration: text("expiration"),
            message_id: text("message_id"),
            timestamp: keys.number("timestamp", 0, u64::MAX)?,
            kind: text("type"),
            user_id: text("user_id"),
            app_id: text("app_id"),
            cluster_id: text("cluster_id"),
        };
        keys.finish().map_err(|error| format!("{error} in {key}"))?;
        let encoded = properties.to_bytes().expect("all are short strings");
        match methods::envelope("", "", PropertiesRef::trusted(&encoded), 0, Millis(0)) {
            Ok(_) => Ok(PublishProperties(encoded)),
            Err(_) => Err("expiration should be a string with a number of milliseconds".into()),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0 == PropertiesRef::EMPTY.as_bytes()
    }

    pub fn user_id(&self) -> Option<&[u8]> {
        PropertiesRef::trusted(&self.0).to_properties().user_id
    }

    pub fn applied_to<'a>(&'a self, old: BasicProperties<'a>) -> BasicProperties<'a> {
        let new = PropertiesRef::trusted(&self.0).to_properties();
        BasicProperties {
            content_type: new.content_type.or(old.content_type),
            content_encoding: new.content_encoding.or(old.content_encoding),
            headers: old.headers,
            delivery_mode: new.delivery_mode.or(old.delivery_mode),
            priority: new.priority.or(old.priority),
            correlation_id: new.correlation_id.or(old.correlation_id),
            reply_to: new.reply_to.or(old.reply_to),
            expiration: new.expiration.or(old.expiration),
            message_id: new.message_id.or(old.message_id),
            timestamp: new.timestamp.or(old.timestamp),
            kind: new.kind.or(old.kind),
            user_id: new.user_id.or(old.user_id),
            app_id: new.app_id.or(old.app_id),
            cluster_id: new.cluster_id.or(old.cluster_id),
        }
    }
}
