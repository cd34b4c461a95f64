//! Text messages with headers and properties by name, as both interfaces get them.

use engine::clock::since_1970;
use openwire::body::{decode_text, encode_text};
use openwire::primitive::{OpenwireValue, OpenwireValueRef, encode_map};
use openwire::{Destination, Message, MessageKind, OpenwireMalformed};

/// Of the decompressed bodies in one answer.
pub(super) const BODY_BYTES_MAX: usize = 64 << 20;
/// Headers that are no properties of the message.
const HEADERS: [&str; 8] = [
    "JMSCorrelationID",
    "JMSDeliveryMode",
    "JMSExpiration",
    "JMSPriority",
    "JMSReplyTo",
    "JMSTimeToLive",
    "JMSType",
    "JMSXGroupID",
];

/// What a message has if its headers do not say.
#[derive(Clone, Copy)]
pub(super) struct MessageDefaults {
    pub persistent: bool,
    pub priority: i8,
}

pub(super) struct MessageHeaders(pub Vec<(String, OpenwireValue)>);

/// # Errors
/// The text of Java's exception.
pub(super) fn parse_number(text: &str) -> Result<i64, String> {
    let parsed = text.parse();
    parsed.map_err(|_| format!("For input string: \"{text}\""))
}

impl MessageHeaders {
    fn text(&self, name: &str) -> Option<String> {
        let mut all = self.0.iter();
        let (_, value) = all.find(|(known, _)| known == name)?;
        match value {
            OpenwireValue::String(text) => Some(text.to_string()),
            OpenwireValue::Bool(value) => Some(value.to_string()),
            OpenwireValue::Long(value) => Some(value.to_string()),
            OpenwireValue::Double(value) => Some(value.to_string()),
            _ => None,
        }
    }

    fn number(&self, name: &str) -> Result<Option<i64>, String> {
        let number = |text: String| parse_number(text.trim());
        self.text(name).map(number).transpose()
    }

    pub fn message(
        &self,
        destination: Destination,
        text: &str,
        defaults: MessageDefaults,
    ) -> Result<Message<'static>, String> {
        let now = since_1970().as_millis() as i64;
        let expiration = match self.number("JMSTimeToLive")? {
            Some(time @ 1..) => now.saturating_add(time),
            _ => self.number("JMSExpiration")?.unwrap_or(0).max(0),
        };
        let priority = self.number("JMSPriority")?;
        let priority = priority.map(|priority| priority.clamp(0, 9) as i8);
        let mode = self.text("JMSDeliveryMode");
        let persistent = mode.map(|mode| {
            let mode = mode.trim();
            mode.eq_ignore_ascii_case("persistent") || mode == "2"
        });
        Ok(Message {
            kind: MessageKind::Text,
            destination: Some(destination),
            correlation_id: self.text("JMSCorrelationID").map(Into::into),
            message_type: self.text("JMSType").map(Into::into),
            reply_to: self.text("JMSReplyTo").map(|name| queue_or_topic(&name)),
            group_id: self.text("JMSXGroupID").map(Into::into),
            persistent: persistent.unwrap_or(defaults.persistent),
            priority: priority.unwrap_or(defaults.priority),
            expiration,
            timestamp: now,
            content: Some(encode_text(text).into()),
            marshalled_properties: self.properties().map(Into::into),
            ..Message::default()
        })
    }

    fn properties(&self) -> Option<Vec<u8>> {
        let all = self.0.iter();
        let properties = all.filter(|(name, _)| !HEADERS.contains(&&**name));
        let entries: Vec<_> = properties
            .map(|(name, value)| ((&**name).into(), value.clone()))
            .collect();
        let mut encoded = Vec::new();
        encode_map(&entries, &mut encoded);
        (!entries.is_empty()).then_some(encoded)
    }
}

/// A name without a prefix is a queue.
pub(super) fn queue_or_topic(name: &str) -> Destination {
    match name.strip_prefix("topic://") {
        Some(name) => Destination::topic(name),
        None => Destination::queue(name.strip_prefix("queue://").unwrap_or(name)),
    }
}

/// Empty for messages without text.
///
/// # Errors
/// The content is malformed, or was compressed and is longer than `bytes_max`.
pub(super) fn text_of(
    message: &Message<'_>,
    bytes_max: usize,
) -> Result<String, OpenwireMalformed> {
    if message.kind != MessageKind::Text {
        return Ok(String::new());
    }
    match message.plain_content(bytes_max)? {
        None => Ok(String::new()),
        Some(content) => Ok(decode_text(&content)?.to_str().into_owned()),
    }
}

/// `None` for values that have no text.
pub(super) fn property_text(value: OpenwireValueRef<'_>) -> Option<String> {
    match value {
        OpenwireValueRef::Bool(value) => Some(value.to_string()),
        OpenwireValueRef::Byte(value) => Some(value.to_string()),
        OpenwireValueRef::Short(value) => Some(value.to_string()),
        OpenwireValueRef::Int(value) => Some(value.to_string()),
        OpenwireValueRef::Long(value) => Some(value.to_string()),
        OpenwireValueRef::Float(value) => Some(value.to_string()),
        OpenwireValueRef::Double(value) => Some(value.to_string()),
        OpenwireValueRef::String(value) => Some(value.to_string()),
        OpenwireValueRef::Null
        | OpenwireValueRef::Char(_)
        | OpenwireValueRef::Bytes(_)
        | OpenwireValueRef::Map(_)
        | OpenwireValueRef::List(_) => None,
    }
}
