//! Messages that need a feature of ActiveMQ are stored as JMS messages: jobs, maps, retained messages, and those to
//! which its plugins, policies or virtual destinations apply.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use amqp::Content;
use broker::command_batch::{Destination as Target, IfDeleted, PublishCommand, RetainChange};
use broker::id::Millis;
use broker::record::Envelope;
use broker::topology::{OtherTargets, RulePlace};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::TOPICS;
use declarations::rabbitmq::error::AmqpError;
use formats::language::StoredLanguage;
use gateway::guard::SendPermit;
use jms::map_forms::{self, StompForm};
use jms::{
    ClientNotice, JobSender, RETAIN, RoutedJmsMessage, ScheduledJob, is_marked, set_first_time,
    take_retain_change,
};
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{
    Destination, DestinationKind, JavaString, Message, MessageKind, body, encode_canonical,
};
use stomp::StompFrame;

use super::CHANNEL;
use super::error::{AdapterError, AdapterResult};
use super::headers::{number, text_field};
use super::jms_client::{JmsIdentity, jms_place};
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

/// The names of virtual topics begin with it, unless the settings have rules.
const VIRTUAL_TOPIC: &str = "VirtualTopic.";

/// An encoded JMS message.
pub(super) struct StoredJmsMessage {
    native: Vec<u8>,
    body: Range<usize>,
    persistent: bool,
    expires: Option<Millis>,
    priority: u8,
    retain: Option<RetainChange>,
    job: Option<Box<ScheduledJob>>,
}

/// A message that JMS clients may get later, or of which they are advised.
pub(super) struct SentToTopic {
    topic: DestinationName,
    message: StoredJmsMessage,
    sender: Arc<str>,
    permit: SendPermit,
    is_routed: bool,
}

pub(super) fn is_needed(
    frame: &StompFrame<'_>,
    route: (&str, &str),
    sender: &JmsIdentity,
    scope: &AmqpScope<'_, '_>,
) -> bool {
    let is_asked = frame.headers.iter().any(|(name, _)| match &**name {
        "transformation" => transformation(frame).is_some(),
        "JMSTimestamp" => true,
        RETAIN => is_jms_topic(route),
        name => name.starts_with("AMQ_SCHEDULED_"),
    });
    is_asked || sender.has_no_local || settings_apply(route, scope)
}

/// Whether a plugin or a policy needs the message, or JMS consumers get it with an original destination.
fn settings_apply(route @ (exchange, key): (&str, &str), scope: &AmqpScope<'_, '_>) -> bool {
    let (jms, topology) = (scope.shared.jms.state(scope.cx.names), scope.cx.topology);
    let plugins = &jms.settings.plugins;
    if plugins.forces_persistence || plugins.time_stamping.is_some() {
        return true;
    }
    if exchange.is_empty() {
        return topology.has_rules() && scope.cx.names.is_forwarded(&RulePlace::Queue(key.into()));
    }
    let has_policy = || {
        let policy = jms.settings.policies.named(DestinationKind::Topic, key);
        policy.recovery.is_some() || policy.advisories.delivered || policy.advisories.no_consumer
    };
    let may_be_virtual = topology.has_rules() || key.starts_with(VIRTUAL_TOPIC);
    (may_be_virtual || (jms.policy_steps.publishing && has_policy())) && is_jms_topic(route)
}

fn transformation<'f>(frame: &'f StompFrame<'_>) -> Option<&'f str> {
    let name = frame.header("transformation");
    name.filter(|name| !frame.is_sized() && *name != "jms-byte")
}

fn encoded(entries: &[(JavaString, OpenwireValue)]) -> Cow<'static, [u8]> {
    let mut bytes = Vec::new();
    encode_map(entries, &mut bytes);
    Cow::Owned(bytes)
}

/// A message with the body and the properties of a frame.
pub(super) fn with_content<'a>(frame: &StompFrame<'a>) -> AdapterResult<Message<'a>> {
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
        .zip(transformation(frame))
        .map(|(text, name)| match name {
            "jms-map-json" => map_forms::read(text, StompForm::Json),
            "jms-map-xml" => map_forms::read(text, StompForm::Xml),
            other => Err(format!("The transformation {other} is not supported")),
        });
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
        route: (&str, &str),
        sender: &mut JmsIdentity,
        conn: &AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<StoredJmsMessage> {
        let place = jms_place(route);
        let fields = content.properties.to_properties();
        let now = scope
            .cx
            .now
            .0
            .saturating_sub(scope.cx.ahead_ms)
            .cast_signed();
        let id = sender.next_message_id();
        let reply_to = fields.reply_to.map(String::from_utf8_lossy);
        let sent = fields
            .timestamp
            .and_then(|seconds| i64::try_from(seconds).ok());
        let sent = sent.map(|seconds| seconds.saturating_mul(1000));
        let mut message = Message {
            destination: Some(place.destination()),
            persistent: fields.delivery_mode.is_some(),
            priority: fields.priority.unwrap_or(0).min(9).cast_signed(),
            timestamp: sent.or(number(frame, "JMSTimestamp")?).unwrap_or(now),
            expiration: number::<u32>(frame, "expiration")?.map_or(0, |ms| now + i64::from(ms)),
            broker_in_time: scope.cx.now.0.cast_signed(),
            correlation_id: text_field(frame, "correlation-id").map(JavaString::from),
            message_type: text_field(frame, "type").map(JavaString::from),
            user_id: frame.header("user-id").map(JavaString::from),
            group_id: frame.header("JMSXGroupID").map(JavaString::from),
            group_sequence: number(frame, "JMSXGroupSeq")?.unwrap_or(0),
            reply_to: reply_to.map(|name| Destination::queue(&*name)),
            producer_id: id.producer_id.clone(),
            message_id: Some(id),
            ..with_content(frame)?
        };
        let interceptors = &scope.shared.settings.interceptors;
        if interceptors.stamps_all() {
            interceptors.stamp_openwire(&mut message, scope.cx.system_now());
        }
        let settings = &scope.shared.jms.settings;
        message.persistent |= settings.plugins.forces_persistence;
        if let Some(plugin) = &settings.plugins.time_stamping {
            let sent = (message.timestamp, message.expiration);
            (message.timestamp, message.expiration) = plugin.stamp(sent, now);
        }
        let mut scheduling = JobSender {
            rights: conn.client.rights(),
            settings: &settings.scheduler,
            cx: scope.cx,
        };
        let job = ScheduledJob::of(&message, &place, 0, &mut scheduling)?;
        if job.is_some() && is_marked(&message, &place) {
            return Err(AdapterError::frame(
                "Invalid header",
                "A scheduled message cannot be retained",
            ));
        }
        let retain = match place.kind == DestinationKind::Topic {
            true => take_retain_change(&mut message, &place),
            false => None,
        };
        Ok(StoredJmsMessage {
            retain,
            job,
            ..StoredJmsMessage::encode(&message, scope.cx.ahead_ms)?
        })
    }

    /// `ahead_ms` is that of the broker's clock.
    pub fn encode(message: &Message<'_>, ahead_ms: u64) -> AdapterResult<StoredJmsMessage> {
        let mut native = Vec::new();
        let body = encode_canonical(message, &mut native).map_err(|error| {
            AdapterError::frame(
                "Invalid header",
                format!("The message cannot be stored: {error}"),
            )
        })?;
        let expires = u64::try_from(message.expiration).ok().filter(|at| *at > 0);
        Ok(StoredJmsMessage {
            native,
            body,
            persistent: message.persistent,
            expires: expires.map(|at| Millis(at).plus(ahead_ms)),
            priority: message.priority.cast_unsigned(),
            retain: None,
            job: None,
        })
    }

    /// `None` if the message has no effect outside its queues. A job has them when it is due.
    pub fn sent_to(
        self,
        topic: &DestinationName,
        (permit, is_routed): (SendPermit, bool),
        conn: &AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> Option<SentToTopic> {
        let has_policies = scope
            .shared
            .jms
            .state(scope.cx.names)
            .policy_steps
            .publishing;
        let has_effects = has_policies || self.retain.is_some();
        (has_effects && self.job.is_none()).then(|| SentToTopic {
            topic: topic.clone(),
            message: self,
            sender: conn.client.user_id(),
            permit,
            is_routed,
        })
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
            persistent: self.persistent,
            expires: self.expires,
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
            mark: None,
            ..*routed
        };
        if let Some(due) = due {
            scope.shared.routing.destinations = vec![Target::Timer(due)];
            (message.others, message.is_held, message.tag_hash) = (&no_others, false, 0);
        }
        conn.accept(CHANNEL, &message, scope)
    }
}

impl SentToTopic {
    /// Retains the message, and applies the policy of its topic.
    pub fn apply(&self, conn: &AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        if let Some(change) = self.message.retain {
            self.retain(change, conn, scope);
        }
        let (mut jms, message) = (scope.shared.jms.state(scope.cx.names), &self.message);
        if !jms.policy_steps.publishing {
            return;
        }
        let routed = RoutedJmsMessage {
            place: &self.topic,
            record: &message.native,
            named: &self.topic,
            body_bytes: message.body.len(),
            persistent: message.persistent,
            expires: message.expires,
            sender: &self.sender,
            is_routed: self.is_routed,
        };
        let advisories = jms.apply_sent_policy(&routed, scope.cx.now);
        drop(jms);
        for advisory in advisories {
            scope
                .shared
                .jms
                .notify(scope.cx.names, ClientNotice::Advised(advisory));
        }
    }

    /// With a record of its own, so that AMQP's publishes need no extras. At the limit, it counts as a refused message.
    fn retain(&self, change: RetainChange, conn: &AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        let (message, cx) = (&self.message, &mut *scope.cx);
        let envelope = Envelope {
            persistent: message.persistent,
            priority: Some(message.priority),
            expires: message.expires,
            namespace: cx.names.namespace(),
            body: message.body.start as u32..message.body.end as u32,
            ..Envelope::new(
                StoredLanguage::Openwire.id(),
                TOPICS,
                &self.topic.name,
                cx.now,
            )
        };
        let publish = PublishCommand {
            token: None,
            envelope: &envelope,
            destinations: &[],
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let (extras, native) = (
            conn.client.rights().permit_retain(change),
            &[&*message.native],
        );
        (cx.commands).publish_with_extras(conn.session, self.permit, publish, &[], extras, native);
    }
}
