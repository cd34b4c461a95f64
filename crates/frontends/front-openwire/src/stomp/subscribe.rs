//! Opens and closes subscriptions.

use broker::id::ConsumerId as Attached;
use broker::work::WorkAccount;
use declarations::activemq::destination::{DestinationName, single};
use declarations::activemq::error::OpenwireError;
use declarations::activemq::wildcard::is_wildcard;
use formats::selector::{self, CONVERTING};
use gateway::access::Action;
use jms::map_forms::StompForm;
use jms::stomp_subscription_queue;
use openwire::{
    ConsumerInfo, Destination, DestinationKind, JavaString, OpenwireCommand, RemoveSubscriptionInfo,
};
use stomp::{StompFrame, StompVersion};

use super::answers::{StompEffect, execute_for};
use super::declare::{StompQueue, check_change, durable};
use super::destination::StompDestination;
use super::headers::{flag, invalid, kept, number, short};
use super::subscriptions::{StompAckMode, StompSubscription};
use super::{StompChange, StompConnection, StompOutput};
use crate::connection::OpenwireConnection;
use crate::consume::attachments::{AttachmentSource, QueueAttachment};
use crate::consume::requeue::LastDelivered;
use crate::limits::PREFETCH_MAX;
use crate::produce::sessions::DEFAULT_SESSION;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

/// ActiveMQ's windows. Other subscriptions have the largest one.
const QUEUE_PREFETCH: i32 = 1_000;
const DURABLE_PREFETCH: i32 = 100;
const BROWSER_PREFETCH: i32 = 500;

/// RabbitMQ's headers for streams.
const UNSUPPORTED: [&str; 3] = [
    "x-stream-offset",
    "x-stream-filter",
    "x-stream-match-unfiltered",
];

/// Old clients have a spelling mistake.
fn subscription_name(frame: &StompFrame<'_>) -> Option<JavaString> {
    let name = frame.header("activemq.subscriptionName");
    name.or(frame.header("activemq.subcriptionName"))
        .map(JavaString::from)
}

/// Whether a client asks for a durable subscription to a topic only in RabbitMQ's words. It would lose
/// messages if they were ignored.
fn is_durable_for_rabbitmq(frame: &StompFrame<'_>) -> bool {
    frame
        .header("destination")
        .is_some_and(|text| text.starts_with("/topic/"))
        && (durable(frame), flag(frame, "auto-delete")) == (Some(true), Some(false))
        && subscription_name(frame).is_none()
}

/// A queue as the destination of a consumer, for which some characters have a meaning.
fn exact_queue(name: &str) -> Result<Destination, OpenwireError> {
    let destination = Destination::queue(name);
    let is_exact = single(&destination).is_ok_and(|place| *place.name == *name);
    if !is_exact || is_wildcard(name) {
        let message = format!("A queue with a name like '{name}' cannot be consumed over STOMP");
        return Err(OpenwireError::jms(message));
    }
    Ok(destination)
}

/// The options of a consumer, without its id, destination and default window.
fn options(frame: &StompFrame<'_>, work: &WorkAccount) -> Result<ConsumerInfo, OpenwireError> {
    if let Some(name) = UNSUPPORTED.iter().find(|name| frame.header(name).is_some()) {
        return Err(OpenwireError::jms(format!(
            "The header {name} needs RabbitMQ's dialect"
        )));
    }
    let text = frame
        .header("selector")
        .or(frame.header("activemq.selector"));
    // All properties of STOMP messages are texts.
    let selector = text.filter(|text| !text.trim().is_empty());
    let selector = selector.map(|text| format!("{CONVERTING}{text}"));
    if let Some(Err(why)) = selector.as_deref().map(|it| selector::parse(it, work)) {
        let error = invalid("selector", text.unwrap_or_default());
        return Err(why.explain(error, OpenwireError::at));
    }
    let prefetch = number::<i32>(frame, "activemq.prefetchSize")?;
    if let Some(none @ ..=0) = prefetch {
        return Err(invalid("activemq.prefetchSize", &none.to_string()));
    }
    let count = number::<u16>(frame, "prefetch-count")?;
    let count = count.map(|count| if count == 0 { i32::MAX } else { count.into() });
    let priority = number(frame, "activemq.priority")?.or(number(frame, "x-priority")?);
    let pending_max = number(frame, "activemq.maximumPendingMessageLimit")?;
    let is_set = |name| flag(frame, name).unwrap_or(false);
    Ok(ConsumerInfo {
        browser: is_set("browser"),
        prefetch_size: prefetch.or(count).unwrap_or(0),
        maximum_pending_message_limit: pending_max.unwrap_or(0),
        dispatch_async: true,
        selector: selector.map(JavaString::from),
        subscription_name: subscription_name(frame),
        no_local: is_set("activemq.noLocal"),
        exclusive: is_set("activemq.exclusive"),
        retroactive: is_set("activemq.retroactive"),
        priority: priority.unwrap_or(0),
        ..ConsumerInfo::default()
    })
}

impl StompOutput {
    /// The header `id`, which is optional in 1.0.
    fn subscription_id<'f>(
        &self,
        frame: &'f StompFrame<'_>,
    ) -> Result<Option<&'f str>, OpenwireError> {
        let id = kept(frame, "id")?;
        if id.is_none() && self.version > StompVersion::V1_0 {
            let name = frame.command.name();
            return Err(OpenwireError::jms(format!(
                "{name} received without a subscription id!"
            )));
        }
        Ok(id)
    }

    /// The subscription of a frame, without its queue.
    fn new_subscription(&self, frame: &StompFrame<'_>) -> Result<StompSubscription, OpenwireError> {
        let id = self.subscription_id(frame)?;
        let destination = frame.header("destination").filter(|text| !text.is_empty());
        let destination = destination
            .ok_or_else(|| OpenwireError::jms("Invalid empty or 'null' Destination header"))?;
        let ack_mode = match frame.header("ack") {
            Some("client") => StompAckMode::Client,
            Some("client-individual") => StompAckMode::ClientIndividual,
            Some("auto") | None => StompAckMode::Auto,
            Some(other) => return Err(invalid("ack", other)),
        };
        let form = frame
            .header("transformation")
            .map(StompForm::of_subscription);
        Ok(StompSubscription {
            id: id.map(Box::from),
            destination: destination.into(),
            ack_mode,
            form: form.transpose()?.flatten(),
            ..StompSubscription::default()
        })
    }
}

impl StompConnection {
    pub(super) fn subscribe_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let (mut subscription, mut info) = (
            scope.wire.stomp().new_subscription(frame)?,
            options(frame, scope.cx.topology.work())?,
        );
        conn.consumers.check_room()?;
        if info.browser && self.decoder.version == StompVersion::V1_0 {
            let message = "Queue Browser feature only valid for Stomp v1.1+ clients!";
            return Err(OpenwireError::jms(message));
        }
        let Some(destination) = self.source(frame, &info, &mut subscription, conn, scope)? else {
            return Ok(CommandProgress::Retry);
        };
        if info.prefetch_size == 0 {
            info.prefetch_size = match destination.kind.is_topic() {
                _ if info.browser => BROWSER_PREFETCH,
                true if info.subscription_name.is_some() => DURABLE_PREFETCH,
                false if !subscription.shows_exchange => QUEUE_PREFETCH,
                _ => PREFETCH_MAX.cast_signed(),
            };
        }
        let stomp = scope.wire.stomp();
        let number = stomp.subscriptions.next_number();
        info.consumer_id = Some(self.consumer_id(number));
        info.destination = Some(destination);
        // Advisories and retained messages are dispatched while the command is executed.
        stomp.subscriptions.add(subscription);
        let effect = StompEffect::Subscribe(number);
        let info = OpenwireCommand::ConsumerInfo(info);
        let progress = execute_for(frame, effect, info, conn, scope);
        if progress != Ok(CommandProgress::Done) {
            scope.wire.stomp().subscriptions.take_back();
        }
        progress
    }

    /// The destination of the consumer. `None`: the frame must wait until that exists.
    fn source(
        &mut self,
        frame: &StompFrame<'_>,
        info: &ConsumerInfo,
        subscription: &mut StompSubscription,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<Destination>, OpenwireError> {
        let text = frame.header("destination").unwrap_or_default();
        let parsed = StompDestination::parse(text)?;
        let name = match &parsed {
            StompDestination::Jms(_) if is_durable_for_rabbitmq(frame) => {
                let message = "The headers durable and auto-delete need RabbitMQ's dialect; \
                               use activemq.subscriptionName or /exchange/amq.topic/";
                return Err(OpenwireError::jms(message));
            }
            StompDestination::Jms(text) => return self.jms_destination(text, conn, scope),
            StompDestination::ExistingQueue(name) => name.to_string(),
            StompDestination::Exchange { .. } => {
                let number = scope.wire.stomp().subscriptions.next_number();
                self.bound_queue_name(frame, number)
            }
        };
        let queue = exact_queue(&name)?;
        let progress = match &parsed {
            StompDestination::Jms(_) | StompDestination::ExistingQueue(_) => CommandProgress::Done,
            // The other messages would stay in its queue.
            StompDestination::Exchange { .. } if info.selector.is_some() || info.no_local => {
                let message = format!("A subscription to '{text}' cannot select messages");
                return Err(OpenwireError::jms(message));
            }
            StompDestination::Exchange {
                name: exchange,
                key,
            } => {
                subscription.bound_queue = Some(short("name of the queue", &name)?.into());
                let bound = StompQueue::bound(&name, frame);
                self.bind_for(frame, &bound, (exchange, key), scope)?
            }
        };
        if progress == CommandProgress::Retry {
            return Ok(None);
        }
        subscription.shows_exchange = true;
        let place = DestinationName::new(DestinationKind::Queue, &name);
        if scope.must_wait(|_, rehearsal| rehearsal.needs_jms(Action::Read, &place.object())) {
            return Ok(None);
        }
        scope
            .client
            .jms_rights()
            .authorize(Action::Read, &place, "read from", scope.cx)?;
        match scope.cx.names.queue(&name) {
            None => Err(OpenwireError::jms(format!(
                "The queue '{name}' does not exist"
            ))),
            Some(_) => Ok(Some(queue)),
        }
    }

    pub(super) fn unsubscribe_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let (id, destination) = (
            scope.wire.stomp().subscription_id(frame)?,
            frame.header("destination"),
        );
        if let Some(name) = subscription_name(frame) {
            let removal = OpenwireCommand::RemoveSubscriptionInfo(RemoveSubscriptionInfo {
                subscription_name: Some(name),
                ..RemoveSubscriptionInfo::default()
            });
            return execute_for(frame, StompEffect::Nothing, removal, conn, scope);
        }
        if self.requested.is_some() {
            check_change(scope)?;
            scope.confirm_later(frame);
            return Ok(CommandProgress::Done);
        }
        let subscriptions = &mut scope.wire.stomp().subscriptions;
        let number = match (id, destination) {
            (Some(id), _) => subscriptions.named(id),
            (None, Some(destination)) => subscriptions.of_destination(destination),
            (None, None) => {
                return Err(OpenwireError::jms(
                    "Must specify the subscriptionId or the destination you are unsubscribing from",
                ));
            }
        };
        let bound_queue = number.and_then(|number| subscriptions.get(number)?.bound_queue.clone());
        // RabbitMQ's clients end a durable subscription with the headers that began it. No other queue is deleted.
        let derived = destination.zip(id).filter(|_| number.is_none());
        let derived = derived.map(|(to, id)| stomp_subscription_queue(to, id));
        let deleted = bound_queue.map(String::from).or(derived);
        let deleted = deleted.filter(|name| scope.cx.names.queue(name).is_some());
        let deleted = deleted.filter(|_| durable(frame) == Some(true));
        if scope.must_wait(|_, rehearsal| {
            let queue = deleted
                .as_deref()
                .map(declarations::resource::Resource::Queue);
            queue.map(|queue| rehearsal.needs(Action::Configure, queue))
        }) {
            return Ok(CommandProgress::Retry);
        }
        if let Some(number) = number {
            scope.wire.stomp().subscriptions.remove(number);
            conn.close_consumer((DEFAULT_SESSION, number), LastDelivered::Unknown, scope);
        }
        match (deleted, number) {
            (Some(name), _) => {
                let place = DestinationName::new(DestinationKind::Queue, &name);
                scope.client.jms_rights().authorize(
                    Action::Configure,
                    &place,
                    "remove",
                    scope.cx,
                )?;
                self.requested = Some(StompChange::Deletion);
                scope.delete_queue(place.name)
            }
            (None, Some(_)) => {
                scope.confirm_later(frame);
                Ok(CommandProgress::Done)
            }
            (None, None) => Err(OpenwireError::jms("No subscription matched.")),
        }
    }
}

impl OpenwireConnection {
    /// The queue of an attachment was deleted. A subscription to a JMS queue continues when that is created again.
    /// Any other would wait for ever, or for a queue without its binding: it is ended.
    pub fn end_stomp_subscription(
        &mut self,
        attached: Attached,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let (Some(stomp), Some(key)) = (&mut scope.wire.stomp, self.consumers.key_of(attached))
        else {
            return;
        };
        let (Some(subscription), Some(consumer)) =
            (stomp.subscriptions.get(key.1), self.consumers.get(key))
        else {
            return;
        };
        // A composite has the kind of its first part, so the attachment decides.
        let is_jms_queue = |part: &QueueAttachment| match &part.source {
            AttachmentSource::Queue(queue) => queue.kind == DestinationKind::Queue,
            AttachmentSource::Topic { .. } => false,
        };
        let lost = (consumer.attachments.iter()).find(|part| part.attached == attached);
        let is_queue = lost.is_some_and(is_jms_queue) && !subscription.shows_exchange;
        if consumer.opening.is_some() || (is_queue && !consumer.info.browser) {
            return;
        }
        let reason = format!("the queue of {} is deleted", subscription.destination);
        scope.cancel_subscription(key.1, &reason);
        self.close_consumer(key, LastDelivered::Unknown, scope);
    }
}
