//! Advisories about the messages of a consumer, and about a consumer that cannot keep up.

use std::collections::VecDeque;

use broker::event::{Delivery, RemovedMessage};
use broker::id::QueueId;
use broker::limits_met::Limit;
use broker::record::DeathReason;
use declarations::activemq::destination::DestinationName;
use jms::{
    Advisory, AdvisoryValue, CONSUMED_ADVISORY_BYTES_MAX, ConsumerKey, MessageEvent,
    TopicSubscription, destination_in,
};

use super::OpenwireAdvisory;
use crate::connection::connections::CoordinatorScope;
use crate::consume::consumer::OpenwireConsumer;
use crate::consume::consumers::OpenwireConsumers;
use crate::wire::scope::OpenwireScope;

/// What the advisories about a consumer need.
#[derive(Default)]
pub(crate) struct ConsumerAdvisories {
    /// The number of messages that it was sent.
    pub dispatched: u64,
    discarded: i32,
    /// The last delivery has filled the window.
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
    /// The messages before the first one that is not acknowledged.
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
        let waiting = &mut advisories.unconsumed;
        let count = waiting.iter().take_while(|it| is_consumed(it)).count();
        let consumed = Vec::from_iter(waiting.drain(..count).map(|it| it.advisory));
        advisories.unconsumed_bytes -= consumed.iter().map(Advisory::size).sum::<usize>();
        consumed
    }
}

impl CoordinatorScope<'_, '_> {
    /// The broker has removed a message from its queue.
    pub fn advise_removed(&mut self, removed: &RemovedMessage) {
        let Some(place) = destination_in(removed.queue, removed.message, self.cx) else {
            return;
        };
        let dead_lettered = removed
            .is_dead_lettered
            .then_some(MessageEvent::DeadLettered);
        let expired = (removed.reason == DeathReason::Expired).then_some(MessageEvent::Expired);
        for event in dead_lettered.into_iter().chain(expired) {
            let advisory = (self.jms).advisory_of_stored(event, &place, removed.message, self.cx);
            self.advise_all(advisory);
        }
        if removed.reason == DeathReason::Overflow {
            let advisory = self.discarded(removed, &place);
            self.advise_all(advisory);
        }
    }

    /// Counts a message that a non-durable subscriber has lost to its pending limit.
    fn discarded(&mut self, removed: &RemovedMessage, place: &DestinationName) -> Option<Advisory> {
        let queue = self.cx.topology.queue_by_id(removed.queue)?;
        let (session, key) = TopicSubscription::listener_of(&queue.spec)?;
        let connection = &mut self.others.get_mut(session)?.connection;
        let consumer = connection.consumers.get_mut(key)?;
        consumer.advisories.discarded = consumer.advisories.discarded.saturating_add(1);
        let (event, count) = (MessageEvent::Discarded, consumer.advisories.discarded);
        let advisory = (self.jms).advisory_of_stored(event, place, removed.message, self.cx)?;
        let advisory = advisory.with_text("consumerId", &consumer.id);
        Some(advisory.with("discardedCount", AdvisoryValue::Int(count)))
    }
}

impl OpenwireConsumers {
    /// A message was sent to a consumer with this sequence number.
    pub fn advise_dispatched(
        &mut self,
        key: ConsumerKey,
        delivery: &Delivery,
        sequence: i64,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let consumer = self.get_mut(key);
        let Some(consumer) =
            consumer.filter(|it| !it.info.browser && scope.jms.watchers.watch_others())
        else {
            return;
        };
        let Some(place) = destination_in(delivery.queue, delivery.message, scope.cx) else {
            return;
        };
        let wanted = scope.jms.settings.policies.of(&place).advisories;
        let stored =
            |event| (scope.jms).advisory_of_stored(event, &place, delivery.message, scope.cx);
        let is_full = consumer.room() == 0 && consumer.window.prefetch() > 0;
        let advisories = &mut consumer.advisories;
        if wanted.consumed && advisories.unconsumed_bytes >= CONSUMED_ADVISORY_BYTES_MAX {
            scope.cx.topology.limit_met(
                scope.session,
                Limit::fixed("waiting MessageConsumed advisories of a consumer"),
            );
        }
        if wanted.consumed
            && advisories.unconsumed_bytes < CONSUMED_ADVISORY_BYTES_MAX
            && let Some(advisory) = stored(MessageEvent::Consumed)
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
        let named = |advisory: Advisory| advisory.with_text("consumerId", &consumer.id);
        let dispatched = wanted.dispatched.then(|| stored(MessageEvent::Dispatched));
        let dispatched = dispatched.flatten().map(|it| named(it).into());
        let slow = (wanted.slow_consumer && is_full && !was_full).then(|| {
            OpenwireAdvisory::of_consumer(named(Advisory::of_slow_consumer(&place)), &consumer.info)
        });
        self.advise(dispatched.into_iter().chain(slow), scope);
    }

    pub fn advise_consumed(
        &mut self,
        key: ConsumerKey,
        order: ConsumedOrder,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let consumed = self.get_mut(key).map(|it| it.take_consumed(order));
        self.advise(consumed.into_iter().flatten().map(Into::into), scope);
    }
}
