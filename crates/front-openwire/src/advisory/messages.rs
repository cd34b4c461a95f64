//! Advisories about single messages, and about consumers and producers that cannot keep up.
//!
//! Expired and MessageDLQd need no policy. The broker reports removed messages only while somebody watches them.
//! An advisory that shows a message goes only to watchers that may read its destination.
//!
//! The names of the properties have ActiveMQ's spelling.

use std::collections::VecDeque;

use broker::event::{Delivery, RemovedMessage};
use broker::id::{MessageRef, QueueId};
use broker::record::{DeathReason, Record};
use broker::topology::QueueSpec;
use declarations::activemq::destination::{ADVISORY, DestinationName};
use declarations::activemq::names::{LISTENER, SUBSCRIPTION, TOPICS};
use formats::convert;
use formats::language::StoredLanguage;
use formats::openwire::temporary::is_temporary_name;
use openwire::primitive::OpenwireValue;
use openwire::{
    BaseCommand, DestinationKind, Message, OpenwireCommand, ProducerId, ProducerInfo,
    decode_canonical, encode_canonical,
};

use crate::advisory::{Advisory, AdvisorySubject, topic_of};
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::consume::consumer::{ConsumerKey, OpenwireConsumer};
use crate::limits::CONSUMED_ADVISORY_BYTES_MAX;
use crate::policy::OptionalAdvisories;
use crate::produce::send::PreparedMessage;

pub(crate) const EXPIRED: &str = "Expired";
pub(crate) const DEAD_LETTERED: &str = "MessageDLQd";
pub(crate) const DISCARDED: &str = "MessageDiscarded";

/// What the advisories about a consumer need.
#[derive(Default)]
pub(crate) struct ConsumerAdvisories {
    /// The number of messages that it was sent.
    pub dispatched: u64,
    discarded: i32,
    /// Its last delivery has filled its window.
    is_slow: bool,
    /// In the order of dispatch.
    unconsumed: VecDeque<UnconsumedAdvisory>,
    unconsumed_bytes: usize,
}

/// A MessageConsumed that waits for the acknowledgement, which has no message.
struct UnconsumedAdvisory {
    advisory: Advisory,
    queue: QueueId,
    sequence: i64,
    /// [`ConsumerAdvisories::dispatched`] after this message.
    number: u64,
}

/// The acknowledged messages that are advised.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConsumedOrder {
    /// Those before the first one that is not acknowledged.
    OfDispatch,
    Any,
}

impl ConsumerAdvisories {
    /// The queue was deleted, so its messages were not consumed.
    pub fn forget_queue(&mut self, queue: QueueId) {
        self.unconsumed.retain(|it| it.queue != queue);
        self.unconsumed_bytes = self.unconsumed.iter().map(|it| it.advisory.size()).sum();
    }
}

impl OpenwireConsumer {
    fn take_consumed(&mut self, order: ConsumedOrder) -> Vec<Advisory> {
        let (dispatched, advisories) = (&self.dispatched, &mut self.advisories);
        let acknowledged = advisories.dispatched - u64::from(dispatched.len());
        let is_consumed = |it: &UnconsumedAdvisory| match dispatched.is_tracked() {
            true => dispatched.find_sequence(it.sequence).is_none(),
            false => it.number <= acknowledged,
        };
        if order == ConsumedOrder::Any {
            advisories.unconsumed.retain(is_consumed);
        }
        let count = advisories
            .unconsumed
            .iter()
            .take_while(|it| is_consumed(it))
            .count();
        let consumed: Vec<_> = advisories
            .unconsumed
            .drain(..count)
            .map(|it| it.advisory)
            .collect();
        advisories.unconsumed_bytes -= consumed.iter().map(Advisory::size).sum::<usize>();
        consumed
    }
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

fn text(text: impl ToString) -> OpenwireValue {
    OpenwireValue::String(text.to_string().into())
}

/// The destination of a message in this queue, as JMS clients name it.
fn destination_of(queue: &QueueSpec, record: &Record<'_>) -> DestinationName {
    let is_listener = queue.name.starts_with(LISTENER);
    let envelope = &record.envelope;
    if is_listener && envelope.address != TOPICS && envelope.key.is_empty() {
        DestinationName::new(DestinationKind::TempTopic, envelope.address)
    } else if is_listener || queue.name.starts_with(SUBSCRIPTION) {
        DestinationName::new(DestinationKind::Topic, envelope.key)
    } else if queue.owner.is_some() && is_temporary_name(&queue.name) {
        DestinationName::new(DestinationKind::TempQueue, &queue.name)
    } else {
        DestinationName::new(DestinationKind::Queue, &queue.name)
    }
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

impl OpenwireScope<'_, '_> {
    fn is_watched(&self, topic: &str) -> bool {
        !self.shared.watchers.of(topic).is_empty()
    }

    /// An advisory that contains a message; `None` if nobody watches the topic.
    fn advisory_of(
        &self,
        topic: String,
        place: &DestinationName,
        mut message: Message<'_>,
    ) -> Option<Advisory> {
        if !self.is_watched(&topic) {
            return None;
        }
        if !self
            .shared
            .settings
            .activemq
            .policies
            .of(place)
            .advisories
            .with_body
        {
            message.content = None;
        }
        let id = message.message_id.as_ref().map(ToString::to_string);
        let advisory = Advisory::about(
            topic,
            place,
            AdvisorySubject::Message(shown(message, place)?),
        );
        let advisory = advisory.with("orignalMessageId", text(id.unwrap_or_default()));
        Some(advisory.with("orignalDestination", text(place.qualified())))
    }

    /// The same for a stored message of any protocol.
    fn advisory_of_stored(
        &self,
        topic: String,
        place: &DestinationName,
        name: MessageRef,
    ) -> Option<Advisory> {
        let record = self.cx.record(name).filter(|_| self.is_watched(&topic))?;
        if StoredLanguage::of(&record) == StoredLanguage::Openwire {
            return self.advisory_of(topic, place, decode_canonical(record.native).ok()?);
        }
        let portable = convert::portable(&record);
        let message = convert::to_openwire::message(&portable, &record.envelope, name);
        self.advisory_of(topic, place, message)
    }

    fn destination_in(&self, queue: QueueId, message: MessageRef) -> Option<DestinationName> {
        let queue = self.cx.topology.queue_by_id(queue)?;
        // A queue without a name belongs to an address.
        let record = self
            .cx
            .record_in(message, queue.id)
            .filter(|_| !queue.spec.name.is_empty())?;
        Some(destination_of(&queue.spec, &record))
    }

    /// The broker has removed a message from its queue.
    pub fn advise_removed(&mut self, removed: &RemovedMessage) {
        let Some(place) = self.destination_in(removed.queue, removed.message) else {
            return;
        };
        let dead_lettered = removed
            .is_dead_lettered
            .then(|| typed_topic(DEAD_LETTERED, &place));
        let expired = (removed.reason == DeathReason::Expired).then(|| topic_of(EXPIRED, &place));
        for topic in dead_lettered.into_iter().chain(expired) {
            if let Some(advisory) = self.advisory_of_stored(topic, &place, removed.message) {
                self.advise(&advisory);
            }
        }
        if removed.reason == DeathReason::Overflow
            && let Some(advisory) = self.discarded(removed, &place)
        {
            self.advise(&advisory);
        }
    }

    /// Counts a message that a non-durable subscriber has lost to its pending limit.
    fn discarded(&mut self, removed: &RemovedMessage, place: &DestinationName) -> Option<Advisory> {
        let queue = &self.cx.topology.queue_by_id(removed.queue)?.spec;
        // The name of its queue ends with the key of the consumer.
        let mut numbers = queue.name.strip_prefix(LISTENER)?.split('.').skip(1);
        let key: ConsumerKey = (numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?);
        let mut counted = None;
        self.with_other(queue.owner?, |connection, _| {
            counted = connection.consumers.get_mut(key).map(|consumer| {
                consumer.advisories.discarded = consumer.advisories.discarded.saturating_add(1);
                (text(&consumer.id), consumer.advisories.discarded)
            });
        });
        let (consumer, count) = counted?;
        let advisory =
            self.advisory_of_stored(typed_topic(DISCARDED, place), place, removed.message)?;
        Some(
            advisory
                .with("consumerId", consumer)
                .with("discardedCount", OpenwireValue::Int(count)),
        )
    }
}

impl OpenwireScope<'_, '_> {
    /// A message was just routed. ActiveMQ calls that delivered: to the broker.
    pub fn advisories_of_sent(
        &self,
        sent: &PreparedMessage,
        place: &DestinationName,
        wanted: OptionalAdvisories,
        is_routed: bool,
    ) -> Vec<Advisory> {
        let mut advisories = Vec::new();
        if !self.shared.watchers.watch_others() {
            return advisories;
        }
        let is_unheard = wanted.no_consumer
            && !sent.persistent
            && match place.kind.is_topic() {
                true => !is_routed,
                false => !self.shared.consumers.covers(place),
            };
        if wanted.delivered
            && let Ok(message) = decode_canonical(&sent.record)
            && let Some(advisory) =
                self.advisory_of(typed_topic("MessageDelivered", place), place, message)
        {
            advisories.push(advisory);
        }
        if is_unheard
            && let topic = topic_of("NoConsumer", place)
            && self.is_watched(&topic)
            && let Some(record) = decode_canonical(&sent.record)
                .ok()
                .and_then(|it| shown(it, place))
        {
            advisories.push(Advisory::about(
                topic,
                place,
                AdvisorySubject::Readdressed(record),
            ));
        }
        advisories
    }
}

impl OpenwireConnection {
    /// A message was sent to a consumer with this sequence number.
    pub fn advise_dispatched(
        &mut self,
        key: ConsumerKey,
        delivery: &Delivery,
        sequence: i64,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let consumer = self.consumers.get_mut(key);
        let Some(consumer) =
            consumer.filter(|it| !it.info.browser && scope.shared.watchers.watch_others())
        else {
            return;
        };
        let Some(place) = scope.destination_in(delivery.queue, delivery.message) else {
            return;
        };
        let wanted = scope
            .shared
            .settings
            .activemq
            .policies
            .of(&place)
            .advisories;
        let is_full = consumer.room() == 0 && consumer.window.prefetch() > 0;
        let advisories = &mut consumer.advisories;
        if wanted.consumed
            && advisories.unconsumed_bytes < CONSUMED_ADVISORY_BYTES_MAX
            && let topic = typed_topic("MessageConsumed", &place)
            && let Some(advisory) = scope.advisory_of_stored(topic, &place, delivery.message)
        {
            advisories.unconsumed_bytes += advisory.size();
            advisories.unconsumed.push_back(UnconsumedAdvisory {
                advisory,
                queue: delivery.queue,
                sequence,
                number: advisories.dispatched,
            });
        }
        let was_full = std::mem::replace(&mut advisories.is_slow, is_full);
        let slow = (wanted.slow_consumer && is_full && !was_full).then(|| {
            let info = OpenwireCommand::ConsumerInfo((*consumer.info).clone());
            let about = AdvisorySubject::Structure(Box::new(info.into()));
            Advisory::about(typed_topic("SlowConsumer", &place), &place, about)
        });
        let dispatched = wanted.dispatched.then(|| {
            let topic = typed_topic("MessageDispatched", &place);
            scope.advisory_of_stored(topic, &place, delivery.message)
        });
        let id = consumer.id.clone();
        for advisory in dispatched.flatten().into_iter().chain(slow) {
            self.publish_advisory(&advisory.with("consumerId", text(&id)), scope);
        }
    }

    pub fn advise_consumed(
        &mut self,
        key: ConsumerKey,
        order: ConsumedOrder,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let consumed = self
            .consumers
            .get_mut(key)
            .map(|it| it.take_consumed(order));
        for advisory in consumed.into_iter().flatten() {
            self.publish_advisory(&advisory, scope);
        }
    }

    /// A send has found no space. `usage` is ActiveMQ's name of what is used up, and its amount.
    pub fn advise_full(
        &mut self,
        place: &DestinationName,
        usage: (&str, u64),
        producer: Option<&ProducerId>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let wanted = scope.shared.settings.activemq.policies.of(place).advisories;
        if wanted.full {
            let advisory =
                Advisory::about(typed_topic("FULL", place), place, AdvisorySubject::Nothing);
            let advisory = advisory.with("usageName", text(usage.0));
            self.publish_advisory(
                &advisory.with("usageCount", OpenwireValue::Long(usage.1.cast_signed())),
                scope,
            );
        }
        if wanted.fast_producer
            && let Some(id) = producer
            && let Some(producer) = self.sessions.producer(id)
        {
            let info = OpenwireCommand::ProducerInfo(ProducerInfo::clone(&producer.info));
            let about = AdvisorySubject::Structure(Box::new(info.into()));
            let advisory = Advisory::about(typed_topic("FastProducer", place), place, about);
            self.publish_advisory(&advisory.with("producerId", text(id)), scope);
        }
    }
}
