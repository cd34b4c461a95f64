//! Makes a message of a SEND frame.

use std::borrow::Cow;

use broker::shared_bytes::SharedBytes;
use declarations::activemq::destination::{DestinationName, is_plain};
use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::TOPICS;
use declarations::activemq::wildcard::is_wildcard;
use formats::convert::JMS_PRIORITY_DEFAULT;
use jms::map_forms::{self, StompForm};
use openwire::primitive::OpenwireValue;
use openwire::{
    Destination, JavaString, Message, MessageId, MessageKind, OpenwireCommand, ProducerId, body,
};
use stomp::{StompCommand, StompFrame};

use super::StompConnection;
use super::answers::{StompEffect, execute_for};
use super::destination::{JmsPart, StompDestination, has_rabbitmq_prefix};
use super::headers::{is_true, parsed};
use super::large_text::LargeText;
use crate::connection::OpenwireConnection;
use crate::produce::sessions::DEFAULT_SESSION;
use crate::wire::codec::encoded_map;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

type StompProperties = Vec<(JavaString, OpenwireValue)>;

fn text_property(name: &str, value: &str) -> (JavaString, OpenwireValue) {
    (name.into(), OpenwireValue::String(value.into()))
}

impl StompConnection {
    pub(super) fn send_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let text = frame
            .header("destination")
            .ok_or_else(|| OpenwireError::jms("SEND received without a Destination specified!"))?;
        let transaction = self.transaction_of(frame)?;
        let (mut message, mut properties) = (Message::default(), Vec::new());
        message.destination = self.send_destination(text, conn, scope)?;
        if message.destination.is_none() {
            return Ok(CommandProgress::Retry);
        }
        match frame.header("reply-to") {
            Some(text) if is_destination(text) => {
                message.reply_to = self.reply_destination(text, conn, scope)?;
                if message.reply_to.is_none() {
                    return Ok(CommandProgress::Retry);
                }
            }
            Some(text) => properties.push(text_property("reply-to", text)),
            None => {}
        }
        let now = scope.system_ms();
        read_headers(frame, now, &mut message, &mut properties)?;
        let large = self.large_text.as_deref();
        if let Some(LargeText::Encoded(_, content)) = large {
            scope.cx.commands.lend_upload(content);
        }
        read_body(frame, large, &mut message, &mut properties)?;
        if !properties.is_empty() {
            message.marshalled_properties = encoded_map(&properties);
        }

        let producer = ProducerId {
            connection_id: self.id.clone(),
            session_id: DEFAULT_SESSION,
            value: 1,
        };
        message.transaction_id = transaction.map(|number| self.transaction_id(number));
        message.producer_id = Some(producer.clone());
        message.message_id = Some(MessageId {
            producer_id: Some(producer),
            producer_sequence_id: self.last_message + 1,
            ..MessageId::default()
        });
        let message = OpenwireCommand::Message(message);
        let progress = execute_for(frame, StompEffect::Nothing, message, conn, scope)?;
        self.last_message += i64::from(progress == CommandProgress::Done);
        Ok(progress)
    }

    /// `None`: the frame must wait until the destination exists.
    fn send_destination(
        &mut self,
        text: &str,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<Destination>, OpenwireError> {
        let (exchange, key) = match StompDestination::parse(text)? {
            StompDestination::Jms(text) => return self.jms_destination(text, conn, scope),
            StompDestination::ExistingQueue(name) => ("".into(), name),
            StompDestination::Exchange { name, key } => (name, key),
        };
        // JMS subscribers see such a message in their topic.
        if exchange == TOPICS && is_plain(&key) && !is_wildcard(&key) {
            return Ok(Some(Destination::topic(&*key)));
        }
        Ok(Some(
            DestinationName::of_exchange(&exchange, &key).destination(),
        ))
    }

    /// `None`: the frame must wait until the destination exists.
    fn reply_destination(
        &mut self,
        text: &str,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<Destination>, OpenwireError> {
        match JmsPart::parse(text) {
            JmsPart::Named(..) | JmsPart::Own(..) => self.jms_destination(text, conn, scope),
            // RabbitMQ passes the text on as it is.
            JmsPart::WithoutPrefix(_) => Ok(Some(Destination::queue(text))),
        }
    }
}

/// A body without `content-length` is text, unless it is not UTF-8.
fn is_text(frame: &StompFrame<'_>) -> Result<bool, OpenwireError> {
    match frame.header("amq-msg-type") {
        None => Ok(!frame.is_sized()),
        Some(kind) if kind.eq_ignore_ascii_case("text") => Ok(true),
        Some(kind) if kind.eq_ignore_ascii_case("bytes") => Ok(false),
        Some(kind) => Err(OpenwireError::jms(format!(
            "Unsupported message type '{kind}'"
        ))),
    }
}

/// Whether the frame needs a [`LargeText`] before it is executed.
#[inline]
pub(super) fn has_large_text(frame: &StompFrame<'_>) -> bool {
    // No map is read from such a text.
    const _: () = assert!(map_forms::TEXT_BYTES_MAX <= SharedBytes::LARGE_BYTES);
    frame.body.len() > SharedBytes::LARGE_BYTES
        && frame.command == StompCommand::Send
        && is_text(frame).unwrap_or(false)
}

fn read_body<'a>(
    frame: &StompFrame<'a>,
    large: Option<&'a LargeText>,
    message: &mut Message<'a>,
    properties: &mut StompProperties,
) -> Result<(), OpenwireError> {
    let is_small_text = is_text(frame)? && large.is_none();
    let text = is_small_text
        .then(|| str::from_utf8(frame.body).ok())
        .flatten();
    let encoded = match large {
        Some(LargeText::Encoded(start, content)) => Some(&content[*start..]),
        Some(LargeText::Begun(..) | LargeText::NotUtf8) | None => None,
    };
    if text.is_none() && encoded.is_none() {
        (message.kind, message.content) = (MessageKind::Bytes, Some(Cow::Borrowed(frame.body)));
        return Ok(());
    }
    let read = |form| {
        text.map_or_else(
            || Err(map_forms::too_long()),
            |it| map_forms::read(it, form),
        )
    };
    let map = match frame.header("transformation").filter(|_| !frame.is_sized()) {
        None | Some("jms-byte") => None,
        Some("jms-map-json") => Some(read(StompForm::Json)),
        Some("jms-map-xml") => Some(read(StompForm::Xml)),
        Some(other) => Some(Err(format!("The transformation {other} is not supported"))),
    };
    if let Some(Err(reason)) = &map {
        properties.push(text_property("transformation-error", reason));
    }
    (message.kind, message.content) = match (map, text) {
        (Some(Ok(entries)), _) => (MessageKind::Map, encoded_map(&entries)),
        (_, Some(text)) => (MessageKind::Text, Some(body::encode_text(text).into())),
        (_, None) => (MessageKind::Text, encoded.map(Cow::Borrowed)),
    };
    Ok(())
}

/// Any other `reply-to` is a property.
fn is_destination(text: &str) -> bool {
    has_rabbitmq_prefix(text) || !matches!(JmsPart::parse(text), JmsPart::WithoutPrefix(_))
}

/// `now` is the time of the system's clock.
fn read_headers(
    frame: &StompFrame<'_>,
    now: i64,
    message: &mut Message<'_>,
    properties: &mut StompProperties,
) -> Result<(), OpenwireError> {
    message.timestamp = now;
    message.priority = JMS_PRIORITY_DEFAULT.cast_signed();
    for (name, value) in &frame.headers {
        let value = &**value;
        match &**name {
            "destination" | "reply-to" | "transaction" | "receipt" | "content-length" => {}
            // Only the broker sets these. A client may send a message on with all its headers.
            "message-id" | "redelivered" | "subscription" | "JMSXUserID" => {}
            "correlation-id" | "JMSCorrelationID" => message.correlation_id = Some(value.into()),
            "type" | "JMSType" => message.message_type = Some(value.into()),
            "persistent" => message.persistent = is_true(value),
            "JMSDeliveryMode" => message.persistent = matches!(value, "2" | "PERSISTENT"),
            "priority" | "JMSPriority" => {
                message.priority = parsed::<i32>(name, value)?.clamp(0, 9) as i8;
            }
            "JMSXGroupID" => message.group_id = Some(value.into()),
            "JMSXGroupSeq" => message.group_sequence = parsed(name, value)?,
            "timestamp" | "JMSTimestamp" => message.timestamp = parsed(name, value)?,
            "expires" | "JMSExpiration" => {
                message.expiration = parsed(name, value)?;
            }
            "" => return Err(OpenwireError::jms("A header has no name")),
            name => properties.push(text_property(name, value)),
        }
    }
    Ok(())
}
