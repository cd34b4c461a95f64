//! Advisories about single messages, and about consumers and producers that cannot keep up.
//!
//! Expired and MessageDLQd need no policy. The broker reports removed messages only while somebody watches them.
//! An advisory that shows a message goes only to watchers that may read its destination.
//!
//! The names of the properties have ActiveMQ's spelling.

use std::sync::Arc;

use broker::id::{Index, MessageRef, Millis, QueueId, ShardId};
use broker::record::Record;
use declarations::activemq::destination::{ADVISORY, DestinationName};
use declarations::activemq::names::{LISTENER, SUBSCRIPTION, TOPICS};
use formats::convert;
use formats::language::StoredLanguage;
use formats::openwire::temporary::is_temporary_name;
use gateway::frontend::Context;
use openwire::{BaseCommand, DestinationKind, Message, decode_canonical, encode_canonical};

use super::{Advisory, AdvisorySubject, AdvisoryValue, topic_of};
use crate::state::JmsState;

/// What has happened to a stored message.
#[derive(Clone, Copy)]
pub enum MessageEvent {
    Dispatched,
    Consumed,
    Expired,
    DeadLettered,
    Discarded,
}

/// A message that was just routed from a destination.
pub struct RoutedJmsMessage<'a> {
    pub place: &'a DestinationName,
    /// The stored form, and the destination that it names: that of a composite's first part.
    pub record: &'a [u8],
    pub named: &'a DestinationName,
    pub body_bytes: usize,
    pub persistent: bool,
    pub expires: Option<Millis>,
    pub sender: &'a Arc<str>,
    pub is_routed: bool,
}

impl MessageEvent {
    pub(crate) fn name(self) -> &'static str {
        match self {
            MessageEvent::Dispatched => "MessageDispatched",
            MessageEvent::Consumed => "MessageConsumed",
            MessageEvent::Expired => "Expired",
            MessageEvent::DeadLettered => "MessageDLQd",
            MessageEvent::Discarded => "MessageDiscarded",
        }
    }
}

impl Advisory {
    /// A delivery has filled the window of a consumer.
    pub fn of_slow_consumer(place: &DestinationName) -> Advisory {
        let topic = typed_topic("SlowConsumer", place);
        Advisory::about(topic, place, AdvisorySubject::Client)
    }
}

impl JmsState {
    /// `None` if nobody watches the event, or the record is gone.
    pub fn advisory_of_stored(
        &self,
        event: MessageEvent,
        place: &DestinationName,
        name: MessageRef,
        cx: &Context<'_>,
    ) -> Option<Advisory> {
        let topic = match event {
            MessageEvent::Expired => topic_of(event.name(), place),
            _ => typed_topic(event.name(), place),
        };
        let record = cx.record(name).filter(|_| self.is_watched(&topic))?;
        if StoredLanguage::of(&record) == StoredLanguage::Openwire {
            return self.advisory_of(topic, place, decode_canonical(record.native).ok()?);
        }
        let portable = convert::portable(&record);
        let message = convert::to_openwire::message(&portable, &record.envelope, name);
        self.advisory_of(topic, place, message)
    }

    /// Counts and keeps a message as the policy of its destination says. Returns the advisories to send: ActiveMQ
    /// calls such a message delivered, to the broker.
    pub fn apply_sent_policy(&mut self, sent: &RoutedJmsMessage<'_>, now: Millis) -> Vec<Advisory> {
        let (place, mut advisories) = (sent.place, Vec::new());
        self.memory_usage.count(place, sent.body_bytes);
        let policy = self.settings.policies.of(place);
        if let Some(recovery) = policy.recovery
            && place.kind == DestinationKind::Topic
        {
            self.recovery_buffers.keep(sent, recovery, now);
        }
        if !self.watchers.watch_others() {
            return advisories;
        }
        if policy.advisories.delivered
            && let topic = typed_topic("MessageDelivered", place)
            && self.is_watched(&topic)
            && let Ok(message) = decode_canonical(sent.record)
        {
            advisories.extend(self.advisory_of(topic, place, message));
        }
        let is_unheard = policy.advisories.no_consumer
            && !sent.persistent
            && match place.kind.is_topic() {
                true => !sent.is_routed,
                false => !self.consumers.covers(place),
            };
        if is_unheard
            && let topic = topic_of("NoConsumer", place)
            && self.is_watched(&topic)
            && let Ok(message) = decode_canonical(sent.record)
            && let Some(subject) = shown(message, place).map(AdvisorySubject::Readdressed)
        {
            advisories.push(Advisory::about(topic, place, subject));
        }
        advisories
    }

    /// Like [`JmsState::apply_sent_policy`], for a record of another protocol than OpenWire. It is converted only if
    /// the policy keeps or shows it.
    pub fn apply_sent_policy_to_record(
        &mut self,
        (place, record): (&DestinationName, &Record<'_>),
        sender: &Arc<str>,
        is_routed: bool,
        cx: &mut Context<'_>,
    ) -> Vec<Advisory> {
        let (policy, envelope) = (self.settings.policies.of(place), &record.envelope);
        let mut converted = Vec::new();
        if policy.recovery.is_some() || policy.advisories.delivered || policy.advisories.no_consumer
        {
            // It has no place in the log yet, but clients discard a second message with the same id.
            let index = Index((cx.entropy)() % MessageRef::INDEX_MAX);
            let name = MessageRef::new(ShardId::LOG, index, 0);
            let portable = convert::portable(record);
            let mut message = convert::to_openwire::message(&portable, envelope, name);
            message.destination = Some(place.destination());
            if encode_canonical(&message, &mut converted).is_err() {
                return Vec::new();
            }
        }
        let sent = RoutedJmsMessage {
            place,
            record: &converted,
            named: place,
            body_bytes: envelope.body.len(),
            persistent: envelope.persistent,
            expires: envelope.expires,
            sender,
            is_routed,
        };
        self.apply_sent_policy(&sent, cx.now)
    }

    /// A send has found no space. `usage` is ActiveMQ's name of what is used up.
    pub(crate) fn advisories_of_full(
        &self,
        place: &DestinationName,
        usage: &str,
        bytes: u64,
    ) -> Vec<Advisory> {
        let wanted = self.settings.policies.of(place).advisories;
        let about = |what, subject| Advisory::about(typed_topic(what, place), place, subject);
        let full = wanted.full.then(|| {
            let full = about("FULL", AdvisorySubject::Nothing).with_text("usageName", usage);
            full.with("usageCount", AdvisoryValue::Long(bytes.cast_signed()))
        });
        let fast = (wanted.fast_producer).then(|| about("FastProducer", AdvisorySubject::Client));
        full.into_iter().chain(fast).collect()
    }

    fn is_watched(&self, topic: &str) -> bool {
        !self.watchers.of(topic).is_empty()
    }

    fn advisory_of(
        &self,
        topic: String,
        place: &DestinationName,
        mut message: Message<'_>,
    ) -> Option<Advisory> {
        if !self.settings.policies.of(place).advisories.with_body {
            message.content = None;
        }
        let id = message.message_id.as_ref().map(ToString::to_string);
        let subject = AdvisorySubject::Message(shown(message, place)?);
        let advisory = Advisory::about(topic, place, subject);
        let advisory = advisory.with_text("orignalMessageId", id.unwrap_or_default());
        Some(advisory.with_text("orignalDestination", place.qualified()))
    }
}

/// The destination of a message in this queue, as JMS clients name it.
pub fn destination_in(
    queue: QueueId,
    message: MessageRef,
    cx: &Context<'_>,
) -> Option<DestinationName> {
    let (id, queue) = (queue, &cx.topology.queue_by_id(queue)?.spec);
    let record = cx.record_in(message, id)?;
    let (envelope, is_listener) = (&record.envelope, queue.name.starts_with(LISTENER));
    let (kind, name) = if queue.name.is_empty() {
        // A queue without a name belongs to an address.
        return None;
    } else if is_listener && envelope.address != TOPICS && envelope.key.is_empty() {
        (DestinationKind::TempTopic, envelope.address)
    } else if is_listener || queue.name.starts_with(SUBSCRIPTION) {
        (DestinationKind::Topic, envelope.key)
    } else if queue.owner.is_some() && is_temporary_name(&queue.name) {
        (DestinationKind::TempQueue, &*queue.name)
    } else {
        (DestinationKind::Queue, &*queue.name)
    };
    Some(DestinationName::new(kind, name))
}

/// These advisories have topics of their own for temporary destinations.
fn typed_topic(what: &str, place: &DestinationName) -> String {
    let kind = match place.kind {
        DestinationKind::Queue => "Queue",
        DestinationKind::Topic => "Topic",
        DestinationKind::TempQueue => "TempQueue",
        DestinationKind::TempTopic => "TempTopic",
    };
    format!("{ADVISORY}{what}.{kind}.{}", place.shown_name())
}

/// The stored form of a message that an advisory shows.
fn shown(mut message: Message<'_>, place: &DestinationName) -> Option<Vec<u8>> {
    message.base = BaseCommand::default();
    message.destination = Some(place.destination());
    message.transaction_id = None;
    message.data_structure = None;
    let mut record = Vec::new();
    encode_canonical(&message, &mut record).ok()?;
    Some(record)
}
