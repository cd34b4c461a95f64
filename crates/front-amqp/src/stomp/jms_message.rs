//! Messages that AMQP's format cannot hold: jobs of ActiveMQ's scheduler, and maps. They are stored as JMS messages.

use std::borrow::Cow;
use std::ops::Range;

use amqp::Content;
use broker::command_batch::Destination as Target;
use broker::record::Envelope;
use broker::topology::OtherTargets;
use declarations::activemq::destination::DestinationName;
use declarations::rabbitmq::error::AmqpError;
use formats::convert::from_openwire::STOMP_CONNECTION;
use formats::language::StoredLanguage;
use jms::map_forms::{self, StompForm};
use jms::{JobSender, ScheduledJob, set_first_time};
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{
    Destination, DestinationKind, JavaString, Message, MessageId, MessageKind, ProducerId, body,
    encode_canonical,
};
use stomp::StompFrame;

use super::CHANNEL;
use super::error::{AdapterError, AdapterResult};
use super::headers::number;
use super::send::{is_jms_topic, is_text, is_user_header};
use crate::connection::{AmqpConnection, AmqpScope};
use crate::publish::RoutedMessage;

/// Conversions read these properties of a STOMP client as fields.
const FIELD_PROPERTIES: [&str; 4] = [
    "content-type",
    "content-encoding",
    "amqp-message-id",
    "app-id",
];

/// An encoded JMS message.
pub(super) struct StoredJmsMessage {
    native: Vec<u8>,
    body: Range<usize>,
    job: Option<Box<ScheduledJob>>,
}

pub(super) fn is_needed(frame: &StompFrame<'_>) -> bool {
    let mut names = frame.headers.iter().map(|(name, _)| name);
    names.any(|name| name.starts_with("AMQ_SCHEDULED_")) || map_form(frame).is_some()
}

fn map_form(frame: &StompFrame<'_>) -> Option<StompForm> {
    match frame
        .header("transformation")
        .filter(|_| !frame.is_sized())?
    {
        "jms-map-json" => Some(StompForm::Json),
        "jms-map-xml" => Some(StompForm::Xml),
        _ => None,
    }
}

fn encoded(entries: &[(JavaString, OpenwireValue)]) -> Cow<'static, [u8]> {
    let mut bytes = Vec::new();
    encode_map(entries, &mut bytes);
    Cow::Owned(bytes)
}

/// A message with the body and the properties of a frame.
fn with_content<'a>(frame: &StompFrame<'a>) -> AdapterResult<Message<'a>> {
    let property = |name: &str, value: &str| (name.into(), OpenwireValue::String(value.into()));
    let headers = frame.headers.iter().filter(|(name, _)| {
        (is_user_header(name) || FIELD_PROPERTIES.contains(&&**name))
            && !name.starts_with("JMSXGroup")
    });
    let mut properties = Vec::from_iter(headers.map(|(name, value)| property(name, value)));
    let text = is_text(frame)?
        .then(|| str::from_utf8(frame.body).ok())
        .flatten();
    let map = text
        .zip(map_form(frame))
        .map(|(text, form)| map_forms::read(text, form));
    if let Some(Err(reason)) = &map {
        properties.push(property("transformation-error", reason));
    }
    let (kind, content) = match (map, text) {
        (Some(Ok(entries)), _) => (MessageKind::Map, encoded(&entries)),
        (_, Some(text)) => (MessageKind::Text, body::encode_text(text).into()),
        (_, None) => (MessageKind::Bytes, Cow::Borrowed(frame.body)),
    };
    Ok(Message {
        kind,
        content: Some(content),
        marshalled_properties: Some(encoded(&properties)),
        ..Message::default()
    })
}

impl StoredJmsMessage {
    /// `content` is the same message for AMQP, which is checked before this one is stored.
    pub fn of(
        frame: &StompFrame<'_>,
        content: &Content<'_>,
        (exchange, key): (&str, &str),
        conn: &AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<StoredJmsMessage> {
        let place = match is_jms_topic((exchange, key)) {
            true => DestinationName::new(DestinationKind::Topic, key),
            false => DestinationName::of_exchange(exchange, key),
        };
        let fields = content.properties.to_properties();
        let now = scope
            .cx
            .now
            .0
            .saturating_sub(scope.cx.ahead_ms)
            .cast_signed();
        let producer = ProducerId {
            connection_id: format!("{STOMP_CONNECTION}{:016x}", (scope.cx.entropy)()).into(),
            session_id: -1,
            value: 1,
        };
        let reply_to = fields.reply_to.map(String::from_utf8_lossy);
        let sent = fields
            .timestamp
            .and_then(|seconds| i64::try_from(seconds).ok());
        let message = Message {
            destination: Some(place.destination()),
            persistent: fields.delivery_mode.is_some(),
            priority: fields.priority.unwrap_or(0).min(9).cast_signed(),
            timestamp: sent.map_or(now, |seconds| seconds.saturating_mul(1000)),
            expiration: number::<u32>(frame, "expiration")?.map_or(0, |ms| now + i64::from(ms)),
            broker_in_time: scope.cx.now.0.cast_signed(),
            correlation_id: frame.header("correlation-id").map(JavaString::from),
            message_type: frame.header("type").map(JavaString::from),
            user_id: frame.header("user-id").map(JavaString::from),
            group_id: frame.header("JMSXGroupID").map(JavaString::from),
            group_sequence: number(frame, "JMSXGroupSeq")?.unwrap_or(0),
            reply_to: reply_to.map(|name| Destination::queue(&*name)),
            producer_id: Some(producer.clone()),
            message_id: Some(MessageId {
                producer_id: Some(producer),
                producer_sequence_id: 1,
                ..MessageId::default()
            }),
            ..with_content(frame)?
        };
        let refused = |detail: String| AdapterError::frame("Invalid header", detail);
        let mut sender = JobSender {
            rights: conn.client.rights(),
            settings: &scope.shared.jms.state().settings.scheduler.clone(),
            cx: scope.cx,
        };
        let job = ScheduledJob::of(&message, &place, 0, &mut sender);
        let job = job.map_err(|error| refused(error.message))?;
        let mut native = Vec::new();
        let body = encode_canonical(&message, &mut native);
        let body =
            body.map_err(|error| refused(format!("The message cannot be stored: {error}")))?;
        Ok(StoredJmsMessage { native, body, job })
    }

    /// Stores this message with the route and the permit of its AMQP form. A job is routed when it is due.
    pub fn store_in_place_of(
        &self,
        routed: &RoutedMessage<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let mut envelope = Envelope {
            language: StoredLanguage::Openwire.id(),
            body: self.body.start as u32..self.body.end as u32,
            schedule: self.job.as_ref().map(|job| &*job.schedule),
            ..routed.envelope.clone()
        };
        let due = set_first_time(&mut envelope);
        let (properties, body) = self.native.split_at(self.body.start);
        let no_others = OtherTargets::default();
        let mut message = RoutedMessage {
            envelope: &envelope,
            properties,
            body,
            ..*routed
        };
        if let Some(due) = due {
            scope.shared.routing.destinations = vec![Target::Timer(due)];
            (message.others, message.is_held, message.tag_hash) = (&no_others, false, 0);
        }
        conn.accept(CHANNEL, &message, scope)
    }
}
