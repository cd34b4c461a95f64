//! Requests to ActiveMQ's statistics plugin. The front end of JMS clients makes the replies, and this connection
//! publishes them with the rights of its user.

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;

use amqp::{ChannelNumber, Content, Method, PropertiesRef};
use declarations::activemq::destination::DestinationName;
use jms::ClientNotice;
use jms::statistics::{StatisticsReplies, StatisticsRequest, is_subject};
use openwire::{DestinationKind, JavaString, Message};
use stomp::StompFrame;

use super::declaration::QueueHeaders;
use super::destination::RabbitmqDestination;
use super::error::{AdapterError, AdapterResult};
use super::headers::text_field;
use super::jms_client::{jms_place, jms_rights};
use super::jms_message::{StoredJmsMessage, with_content};
use super::send::{is_jms_topic, permit_by_entries};
use super::steps::AdapterStep;
use super::{CHANNEL, StompAdapter};
use crate::connection::{AmqpConnection, AmqpScope};

/// The replies to a request, and their route.
pub(super) struct AwaitedStatistics {
    replies: StatisticsReplies,
    exchange: Box<str>,
    key: Box<str>,
}

fn unavailable() -> AdapterError {
    let detail = "Statistics need ActiveMQ's dialect: see listeners.stomp_dialect";
    AdapterError::frame("Invalid destination", detail)
}

impl StompAdapter {
    /// The destination of a SEND, if it asks for statistics.
    #[inline]
    pub(super) fn statistics_subject(
        &self,
        frame: &StompFrame<'_>,
        route @ (exchange, key): (&str, &str),
        scope: &AmqpScope<'_, '_>,
    ) -> Option<DestinationName> {
        let is_request = is_subject(key)
            && frame.header("reply-to").is_some()
            && scope.shared.jms.settings.plugins.statistics;
        match exchange {
            _ if !is_request => None,
            "" => Some(DestinationName::new(DestinationKind::Queue, key)),
            _ => is_jms_topic(route).then(|| DestinationName::new(DestinationKind::Topic, key)),
        }
    }

    /// Adds the steps of a request. `reply_queue` replaces its `reply-to`.
    pub(super) fn request_statistics(
        &mut self,
        frame: &StompFrame<'_>,
        place: DestinationName,
        reply_queue: Option<Arc<str>>,
        conn: &AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> AdapterResult<()> {
        // An outside backend would have to be asked about each destination first.
        if conn.client.rights().is_asked() {
            return Err(unavailable());
        }
        let rights = jms_rights(conn, scope);
        rights.permit_jms_send(&place.object(), scope.cx)?;
        let reply_to = match &reply_queue {
            Some(name) => RabbitmqDestination::ExistingQueue(Cow::Borrowed(&**name)),
            None => RabbitmqDestination::named(frame.header("reply-to").unwrap_or_default())?,
        };
        let (exchange, key) = reply_to.route(&scope.shared.stomp.default_topic_exchange);
        let properties = with_content(frame)?.marshalled_properties;
        let message = Message {
            reply_to: Some(jms_place((exchange, key)).destination()),
            correlation_id: text_field(frame, "correlation-id").map(JavaString::from),
            marshalled_properties: properties.map(|bytes| Cow::Owned(bytes.into_owned())),
            ..Message::default()
        };
        if matches!(reply_to, RabbitmqDestination::Queue(_)) && scope.cx.names.queue(key).is_none()
        {
            let declaration = QueueHeaders::of(frame, None)?.of_shared_queue(key, scope.cx);
            self.steps.extend(declaration.map(AdapterStep::Declare));
        }
        let awaited = AwaitedStatistics {
            replies: StatisticsReplies::default(),
            exchange: exchange.into(),
            key: key.into(),
        };
        let request = StatisticsRequest {
            place,
            message,
            rights,
            peer: *conn.client.peer(),
            replies: Rc::clone(&awaited.replies),
        };
        self.steps.extend([
            // The counts must include what this connection has sent before.
            AdapterStep::Barrier,
            AdapterStep::Notify(ClientNotice::Statistics(Box::new(request))),
            AdapterStep::PublishStatistics(awaited),
            AdapterStep::Finish,
        ]);
        Ok(())
    }

    pub(super) fn publish_statistics(
        &mut self,
        awaited: AwaitedStatistics,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<()> {
        // The request is taken when a batch ends, which a barrier awaits.
        if Rc::strong_count(&awaited.replies) > 1 {
            self.steps
                .push_front(AdapterStep::PublishStatistics(awaited));
            self.steps.push_front(AdapterStep::Barrier);
            return Ok(());
        }
        let replies = awaited.replies.take().ok_or_else(unavailable)??;
        // The RECEIPT waits for no confirm of theirs.
        let confirms = conn.channels.get(CHANNEL)?.confirms.take();
        let route = (&*awaited.exchange, &*awaited.key);
        let published = replies
            .iter()
            .try_for_each(|reply| publish(reply, route, conn, scope));
        conn.channels.get(CHANNEL)?.confirms = confirms;
        published
    }
}

fn publish(
    reply: &Message<'_>,
    route: (&str, &str),
    conn: &mut AmqpConnection,
    scope: &mut AmqpScope<'_, '_>,
) -> AdapterResult<()> {
    const NO_PROPERTIES: &[u8] = &[0, 0];
    let content = Content {
        channel: ChannelNumber(CHANNEL),
        method: Method::BasicPublish {
            exchange: route.0,
            routing_key: route.1,
            mandatory: false,
            immediate: false,
        },
        properties: PropertiesRef::trusted(NO_PROPERTIES),
        body: &[],
        buffer: None,
    };
    let stored = StoredJmsMessage::encode(reply, 0)?;
    let permitted = permit_by_entries(route, conn, scope)?;
    conn.publish_as(&content, permitted, scope, |conn, routed, scope| {
        stored.store_in_place_of(routed, conn, scope)
    })?;
    Ok(())
}
