//! Makes a message of a SEND frame.

use std::borrow::Cow;

use declarations::activemq::destination::{DestinationName, is_plain};
use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::TOPICS;
use declarations::activemq::wildcard::is_wildcard;
use formats::convert::JMS_PRIORITY_DEFAULT;
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{
    Destination, DestinationKind, JavaString, Message, MessageId, MessageKind, OpenwireCommand,
    ProducerId, body,
};
use stomp::StompFrame;

use super::answers::StompEffect;
use super::declare::StompQueue;
use super::destination::{JmsPart, StompDestination, TEMP_QUEUE, has_rabbitmq_prefix};
use super::headers::{invalid, is_true, parsed};
use super::map_forms::StompForm;
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::produce::sessions::DEFAULT_SESSION;
use crate::stomp::map_forms;

type StompProperties = Vec<(JavaString, OpenwireValue)>;

fn text_property(name: &str, value: &str) -> (JavaString, OpenwireValue) {
    (name.into(), OpenwireValue::String(value.into()))
}

impl OpenwireConnection {
    pub(super) fn send_frame(
        &mut self,
        frame: &StompFrame<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let text = frame
            .header("destination")
            .ok_or_else(|| OpenwireError::jms("SEND received without a Destination specified!"))?;
        let transaction = self.transaction_of(frame)?;
        let (mut message, mut properties) = (Message::default(), Vec::new());
        message.destination = self.send_destination(text, frame, scope)?;
        if message.destination.is_none() {
            return Ok(CommandProgress::Retry);
        }
        match frame.header("reply-to") {
            Some(text) if self.is_destination(text) => {
                message.reply_to = self.reply_destination(text, scope)?;
                if message.reply_to.is_none() {
                    return Ok(CommandProgress::Retry);
                }
            }
            Some(text) => properties.push(text_property("reply-to", text)),
            None => {}
        }
        let now = scope
            .cx
            .now
            .0
            .saturating_sub(scope.cx.ahead_ms)
            .cast_signed();
        self.read_headers(frame, now, &mut message, &mut properties)?;
        read_body(frame, &mut message, &mut properties)?;
        if !properties.is_empty() {
            let mut bytes = Vec::new();
            encode_map(&properties, &mut bytes);
            message.marshalled_properties = Some(Cow::Owned(bytes));
        }
        let stomp = self.stomp();
        let producer = ProducerId {
            connection_id: stomp.id.clone(),
            session_id: DEFAULT_SESSION,
            value: 1,
        };
        message.transaction_id = transaction.map(|number| stomp.transaction_id(number));
        message.producer_id = Some(producer.clone());
        message.message_id = Some(MessageId {
            producer_id: Some(producer),
            producer_sequence_id: stomp.last_message + 1,
            ..MessageId::default()
        });
        let message = OpenwireCommand::Message(message);
        let progress = self.execute_for(frame, StompEffect::Nothing, message, scope)?;
        self.stomp().last_message += i64::from(progress == CommandProgress::Done);
        Ok(progress)
    }

    /// `None`: the frame must wait until the destination exists.
    fn send_destination(
        &mut self,
        text: &str,
        frame: &StompFrame<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<Destination>, OpenwireError> {
        let (exchange, key) = match StompDestination::parse(text, self.stomp().dialect)? {
            StompDestination::Jms(text) => return self.jms_destination(text, scope),
            StompDestination::Queue(name) => {
                let queue = StompQueue::named(&name, frame);
                if self.declare_for(frame, &queue, scope)? == CommandProgress::Retry {
                    return Ok(None);
                }
                ("".into(), name)
            }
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

    /// In ActiveMQ's dialect, any other `reply-to` is a property.
    fn is_destination(&mut self, text: &str) -> bool {
        self.stomp().is_rabbitmq()
            || has_rabbitmq_prefix(text)
            || !matches!(JmsPart::parse(text), JmsPart::WithoutPrefix(_))
    }

    /// `None`: the frame must wait until the destination exists.
    fn reply_destination(
        &mut self,
        text: &str,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<Destination>, OpenwireError> {
        let is_rabbitmq = self.stomp().is_rabbitmq();
        if is_rabbitmq && text.starts_with(TEMP_QUEUE) {
            let part = JmsPart::Own(DestinationKind::TempQueue, text);
            let Some(queue) = self.jms_part(part, scope)? else {
                return Ok(None);
            };
            let is_ready = self.subscribe_to_replies(text, &queue, scope)?;
            return Ok(is_ready.then_some(queue));
        }
        match JmsPart::parse(text) {
            JmsPart::Named(..) | JmsPart::Own(..) if !is_rabbitmq => {
                self.jms_destination(text, scope)
            }
            // RabbitMQ passes the text on as it is.
            _ => Ok(Some(Destination::queue(text))),
        }
    }

    /// `now` is the time of the system's clock.
    fn read_headers(
        &mut self,
        frame: &StompFrame<'_>,
        now: i64,
        message: &mut Message<'_>,
        properties: &mut StompProperties,
    ) -> Result<(), OpenwireError> {
        let is_rabbitmq = self.stomp().is_rabbitmq();
        message.timestamp = now;
        if !is_rabbitmq {
            message.priority = JMS_PRIORITY_DEFAULT.cast_signed();
        }
        for (name, value) in &frame.headers {
            let value = &**value;
            match &**name {
                "destination" | "reply-to" | "transaction" | "receipt" | "content-length" => {}
                // Only the broker sets these. A client may send a message on with all its headers.
                "message-id" | "redelivered" | "subscription" | "JMSXUserID" => {}
                "correlation-id" | "JMSCorrelationID" => {
                    message.correlation_id = Some(value.into())
                }
                "type" | "JMSType" => message.message_type = Some(value.into()),
                "persistent" => message.persistent = is_true(value),
                "JMSDeliveryMode" => message.persistent = matches!(value, "2" | "PERSISTENT"),
                "priority" | "JMSPriority" => {
                    message.priority = parsed::<i32>(name, value)?.clamp(0, 9) as i8;
                }
                "JMSXGroupID" => message.group_id = Some(value.into()),
                "JMSXGroupSeq" => message.group_sequence = parsed(name, value)?,
                "timestamp" if is_rabbitmq => {
                    message.timestamp = parsed::<i64>(name, value)?.saturating_mul(1000);
                }
                "expiration" if is_rabbitmq => {
                    message.expiration = now + i64::from(parsed::<u32>(name, value)?);
                }
                "user-id" if is_rabbitmq => {
                    match self.client.as_sender().may_claim(value.as_bytes()) {
                        true => message.user_id = Some(value.into()),
                        false => return Err(invalid(name, value)),
                    }
                }
                "timestamp" | "JMSTimestamp" => message.timestamp = parsed(name, value)?,
                "expires" | "JMSExpiration" if !is_rabbitmq => {
                    message.expiration = parsed(name, value)?;
                }
                "" => return Err(OpenwireError::jms("A header has no name")),
                name => properties.push(text_property(name, value)),
            }
        }
        Ok(())
    }
}

/// A body without `content-length` is text, unless it is not UTF-8.
fn read_body<'a>(
    frame: &StompFrame<'a>,
    message: &mut Message<'a>,
    properties: &mut StompProperties,
) -> Result<(), OpenwireError> {
    let is_text = match frame.header("amq-msg-type") {
        None => !frame.is_sized(),
        Some(kind) if kind.eq_ignore_ascii_case("text") => true,
        Some(kind) if kind.eq_ignore_ascii_case("bytes") => false,
        Some(kind) => {
            return Err(OpenwireError::jms(format!(
                "Unsupported message type '{kind}'"
            )));
        }
    };
    let text = is_text.then(|| str::from_utf8(frame.body).ok()).flatten();
    let Some(text) = text else {
        (message.kind, message.content) = (MessageKind::Bytes, Some(Cow::Borrowed(frame.body)));
        return Ok(());
    };
    let map = match frame.header("transformation").filter(|_| !frame.is_sized()) {
        None | Some("jms-byte") => None,
        Some("jms-map-json") => Some(map_forms::read(text, StompForm::Json)),
        Some("jms-map-xml") => Some(map_forms::read(text, StompForm::Xml)),
        Some(other) => Some(Err(format!("The transformation {other} is not supported"))),
    };
    let (kind, content) = match map {
        Some(Ok(entries)) => {
            let mut content = Vec::new();
            encode_map(&entries, &mut content);
            (MessageKind::Map, content)
        }
        Some(Err(reason)) => {
            properties.push(text_property("transformation-error", &reason));
            (MessageKind::Text, body::encode_text(text))
        }
        None => (MessageKind::Text, body::encode_text(text)),
    };
    (message.kind, message.content) = (kind, Some(Cow::Owned(content)));
    Ok(())
}
