//! Publishes the message of a SEND frame.

use std::sync::Arc;

use amqp::error::SHORT_STRING_MAX;
use amqp::{
    AmqpValue, BasicProperties, ChannelNumber, Content, Method, PropertiesRef, ShortString, Table,
    TableRef,
};
use broker::record::Envelope;
use broker::topology::Address;
use declarations::activemq::destination::{DestinationName, is_plain};
use declarations::activemq::names::TOPICS;
use declarations::activemq::object::JmsObject;
use declarations::activemq::wildcard::is_wildcard;
use declarations::rabbitmq::error::AmqpError;
use formats::convert::from_amqp::body_mark;
use formats::openwire::message_group::group_of;
use gateway::common_limits;
use gateway::guard::SendPermit;
use openwire::DestinationKind;
use stomp::{StompCommand, StompFrame};

use super::declaration::{QueueHeaders, StompDeclaration};
use super::destination::{RabbitmqDestination, TEMP_QUEUE};
use super::error::{AdapterError, AdapterResult};
use super::headers::{flag, is_true, kept, number, text_field, too_long};
use super::jms_client::{JmsIdentity, use_topic};
use super::jms_message::{self, SentToTopic, StoredJmsMessage};
use super::steps::AdapterStep;
use super::subscriptions::{AdapterSubscription, tag_of};
use super::transactions::within;
use super::{CHANNEL, FrameProgress, StompAdapter};
use crate::connection::{AmqpConnection, AmqpScope};
use crate::publish::RoutedMessage;

/// The properties of a message must fit one frame of an AMQP consumer, which has 128 KB by default.
const PROPERTIES_BYTES_MAX: usize = 120 << 10;

/// The headers that are texts among AMQP's properties. A value that is too long for its field goes into the AMQP
/// header of the second name, as from other protocols.
pub(super) const TEXT_FIELDS: [(&str, &str); 7] = [
    ("content-type", "x-content-type"),
    ("content-encoding", "x-content-encoding"),
    ("correlation-id", "x-correlation-id"),
    ("reply-to", "x-reply-to"),
    ("amqp-message-id", "x-message-id"),
    ("type", "x-type"),
    ("app-id", "x-app-id"),
];

/// Whether a header of SEND is passed on under its own name.
pub(super) fn is_user_header(name: &str) -> bool {
    match name {
        "destination" | "transaction" | "receipt" | "content-length" => false,
        "persistent" | "priority" | "expiration" | "timestamp" | "user-id" => false,
        // Only the server sets these. A client may send a message on with all its headers.
        "message-id" | "redelivered" | "subscription" | "JMSXUserID" => false,
        _ => TEXT_FIELDS.iter().all(|(field, _)| *field != name),
    }
}

/// The encoded properties of a frame's message. `reply_queue` replaces its `reply-to`.
fn properties(frame: &StompFrame<'_>, reply_queue: Option<&str>) -> AdapterResult<Vec<u8>> {
    let mut headers = Table::new();
    for (name, value) in frame
        .headers
        .iter()
        .filter(|(name, _)| is_user_header(name))
    {
        let key = ShortString::new(name.as_bytes());
        let key = key.map_err(|_| too_long("name of a header", SHORT_STRING_MAX))?;
        let sequence = (name == "JMSXGroupSeq").then(|| number::<i32>(frame, name));
        let sequence = sequence.transpose()?.flatten().map(AmqpValue::I32);
        headers.push(key, sequence.unwrap_or_else(|| AmqpValue::from(&**value)));
    }
    let fields = TEXT_FIELDS.map(|(name, long_name)| {
        let value = reply_queue
            .filter(|_| name == "reply-to")
            .or(text_field(frame, name))?;
        if value.len() > SHORT_STRING_MAX {
            headers.set(ShortString::literal(long_name), value.into());
            return None;
        }
        Some(value.as_bytes())
    });
    let [
        content_type,
        content_encoding,
        correlation_id,
        reply_to,
        message_id,
        kind,
        app_id,
    ] = fields;
    let priority = number::<i64>(frame, "priority")?.or(number(frame, "JMSPriority")?);
    let is_persistent = match frame.header("persistent") {
        Some(value) => is_true(value),
        None => matches!(frame.header("JMSDeliveryMode"), Some("2" | "PERSISTENT")),
    };
    let headers = headers.to_bytes();
    let properties = BasicProperties {
        content_type,
        content_encoding,
        headers: TableRef::parse(&headers).ok(),
        delivery_mode: is_persistent.then_some(2),
        priority: priority.map(|priority| priority.clamp(0, 255) as u8),
        correlation_id,
        reply_to,
        expiration: frame
            .header("expiration")
            .map(|text| text.trim().as_bytes()),
        message_id,
        timestamp: number(frame, "timestamp")?,
        kind,
        user_id: frame.header("user-id").map(str::as_bytes),
        app_id,
        cluster_id: None,
    };
    match properties.to_bytes() {
        Ok(bytes) if bytes.len() <= PROPERTIES_BYTES_MAX => Ok(bytes),
        Ok(_) => Err(too_long("sum of the headers", PROPERTIES_BYTES_MAX)),
        Err(_) => Err(too_long("expiration or user-id", SHORT_STRING_MAX)),
    }
}

/// For JMS consumers, a body without `content-length` is text.
pub(super) fn is_text(frame: &StompFrame<'_>) -> AdapterResult<bool> {
    match frame.header("amq-msg-type") {
        None => Ok(!frame.is_sized()),
        Some(kind) if kind.eq_ignore_ascii_case("text") => Ok(true),
        Some(kind) if kind.eq_ignore_ascii_case("bytes") => Ok(false),
        Some(kind) => Err(AdapterError::header("amq-msg-type", kind)),
    }
}

/// Whether JMS clients know the key as a topic.
pub(super) fn is_jms_topic((exchange, key): (&str, &str)) -> bool {
    exchange == TOPICS && is_plain(key) && !is_wildcard(key)
}

/// ActiveMQ's authorization names topics, and no exchange.
pub(super) fn permit_by_entries(
    route: (&str, &str),
    conn: &AmqpConnection,
    scope: &AmqpScope<'_, '_>,
) -> AdapterResult<Option<(Arc<Address>, SendPermit)>> {
    let rights = conn.client.rights();
    let applies = rights.has_entries() && is_jms_topic(route);
    let Some(address) = applies.then(|| scope.cx.names.address(TOPICS)).flatten() else {
        return Ok(None);
    };
    let permit = rights.permit_jms_send(&JmsObject::Topic(route.1), scope.cx)?;
    Ok(Some((Arc::clone(address), permit)))
}

/// `topic` is the route as JMS clients know it. Returns what is left to do when the message is committed.
fn publish(
    frame: &StompFrame<'_>,
    (route, topic): ((&str, &str), Option<&DestinationName>),
    properties: &[u8],
    sender: &mut JmsIdentity,
    conn: &mut AmqpConnection,
    scope: &mut AmqpScope<'_, '_>,
) -> AdapterResult<Option<SentToTopic>> {
    let content = Content {
        channel: ChannelNumber(CHANNEL),
        method: Method::BasicPublish {
            exchange: route.0,
            routing_key: route.1,
            mandatory: false,
            immediate: false,
        },
        properties: PropertiesRef::trusted(properties),
        body: frame.body,
        buffer: None,
    };
    let sequence = number(frame, "JMSXGroupSeq")?.unwrap_or(0);
    let group = (frame.header("JMSXGroupID")).map(|id| group_of(id.as_bytes(), sequence));
    let jms = match jms_message::is_needed(frame, route, sender, scope) {
        true => Some(StoredJmsMessage::of(
            frame, &content, route, sender, conn, scope,
        )?),
        false => None,
    };
    let mark = body_mark(content.properties, is_text(frame)?);
    let permitted = permit_by_entries(route, conn, scope)?;
    let mut routing = None;
    conn.publish_as(&content, permitted, scope, |conn, routed, scope| {
        routing = Some((routed.permit, !scope.shared.routing.destinations.is_empty()));
        let envelope = Envelope {
            message_group: group,
            ..routed.envelope.clone()
        };
        let message = RoutedMessage {
            envelope: &envelope,
            mark,
            ..*routed
        };
        match &jms {
            Some(jms) => jms.store_in_place_of(&message, conn, scope),
            None => conn.accept(CHANNEL, &message, scope),
        }
    })?;
    Ok(jms
        .zip(topic.zip(routing))
        .and_then(|(jms, (topic, routing))| jms.sent_to(topic, routing, conn, scope)))
}

impl StompAdapter {
    pub(super) fn send(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<FrameProgress> {
        conn.block_publisher(scope);
        if conn.is_blocked() {
            return Ok(FrameProgress::Repeat);
        }
        let (size, size_max) = (
            frame.body.len(),
            scope.shared.settings.stomp_body_bytes_max(),
        );
        if size > size_max {
            let text = format!("message size {size} is larger than configured max size {size_max}");
            return Err(AmqpError::precondition(text)
                .at(common_limits::MESSAGE_BYTES)
                .into());
        }
        let destination = RabbitmqDestination::of(frame, conn, scope)?;
        self.transactions.of(frame)?;
        let replies = match frame.header("reply-to") {
            Some(name) if name.starts_with(TEMP_QUEUE) => kept(frame, "reply-to")?,
            Some(_) | None => None,
        };
        let reply_queue = replies.and_then(|id| self.subscriptions.tagged(&tag_of(Some(id), "")));
        let reply_queue = reply_queue.map(|(_, subscription)| Arc::clone(&subscription.queue));
        let properties = properties(frame, reply_queue.as_deref())?;
        let settings = Arc::clone(&scope.shared.stomp);
        let route = destination.route(&settings.default_topic_exchange);
        let statistics = self.statistics_subject(frame, route, scope);
        if let (RabbitmqDestination::Queue(name), None) = (&destination, &statistics) {
            self.declare_target(frame, name, scope)?;
        }
        if let (Some(id), None) = (replies, &reply_queue) {
            self.subscribe_to_replies(id);
        }
        if !self.steps.is_empty() {
            self.steps.push_back(AdapterStep::Repeat);
            return Ok(FrameProgress::Repeat);
        }
        (scope.cx).count_publish(conn.session, 1, properties.len() + size);
        if let Some(place) = statistics {
            self.request_statistics(frame, place, reply_queue, conn, scope)?;
            return Ok(FrameProgress::Consumed);
        }
        let topic =
            is_jms_topic(route).then(|| DestinationName::new(DestinationKind::Topic, route.1));
        if let Some(topic) = &topic {
            if self.request_service(frame, topic, reply_queue, conn, scope)? {
                return Ok(FrameProgress::Consumed);
            }
            // A refused sender must leave no topic behind.
            if (conn.client.rights())
                .permit_jms_send(&topic.object(), scope.cx)
                .is_ok()
            {
                use_topic(topic, conn, scope)?;
            }
        }
        let (to, sender) = ((route, topic.as_ref()), &mut self.jms);
        if let Some(transaction) = self.transactions.of(frame)? {
            let sent = within(transaction, conn, |conn| {
                publish(frame, to, &properties, sender, conn, scope)
            })?;
            transaction.sent.extend(sent);
            self.confirm_now(conn, scope);
            return Ok(FrameProgress::Consumed);
        }
        // Only a message with a receipt gets a confirm.
        let channel = conn.channels.get(CHANNEL)?;
        let sent = if self.receipt.is_some() {
            channel.confirms.get_or_insert_default();
            let sent = publish(frame, to, &properties, sender, conn, scope)?;
            let id = self.receipt.take().unwrap_or_default();
            self.receipts.add(id, StompCommand::Send);
            sent
        } else {
            let confirms = channel.confirms.take();
            let published = publish(frame, to, &properties, sender, conn, scope);
            conn.channels.get(CHANNEL)?.confirms = confirms;
            published?
        };
        if let Some(sent) = sent {
            sent.apply(conn, scope);
        }
        Ok(FrameProgress::Consumed)
    }

    /// Adds the step that declares the queue of a `/queue/`, if that is needed.
    fn declare_target(
        &mut self,
        frame: &StompFrame<'_>,
        name: &str,
        scope: &AmqpScope<'_, '_>,
    ) -> AdapterResult<()> {
        let headers = QueueHeaders::of(frame, flag(frame, "durable")?)?;
        match scope.cx.names.queue(name) {
            Some(queue) if self.is_prepared => self.declarations.add(queue.id, headers),
            Some(queue) if self.declarations.contains(queue.id, &headers) => {}
            // It has expired or was deleted at once. Another attempt might not end.
            None if self.is_prepared => return Err(AmqpError::no_queue(name).into()),
            Some(_) | None => {
                let declaration = headers.of_shared_queue(name, scope.cx);
                self.steps.extend(declaration.map(AdapterStep::Declare));
            }
        }
        Ok(())
    }

    /// A client gets the messages of the temporary queue in its `reply-to` without SUBSCRIBE.
    fn subscribe_to_replies(&mut self, id: &str) {
        let number = self.subscriptions.add(AdapterSubscription {
            tag: tag_of(Some(id), "").into(),
            destination: id.into(),
            ..AdapterSubscription::default()
        });
        self.steps.extend([
            AdapterStep::Declare(StompDeclaration::for_replies()),
            AdapterStep::ConsumeReplies(number),
        ]);
    }
}
