//! Implements basic.ack, basic.reject, basic.nack and basic.recover.

use std::collections::BTreeMap;

use amqp::{DeliveryTag, Method};
use broker::command_batch::{DeliveryOutcome, Positions};
use broker::id::{Position, QueueId};
use broker::topology::QueueType;
use declarations::rabbitmq::error::AmqpError;

use crate::channel::AmqpChannel;
use crate::connection::{AmqpConnection, AmqpScope};
use crate::consumer::AmqpConsumer;
use crate::unsettled::{UnsettledDeliveries, UnsettledDelivery};

impl AmqpScope<'_, '_> {
    /// For counters. The type of a deleted queue is unknown; most are classic.
    pub fn queue_type(&self, queue: QueueId) -> QueueType {
        let queue = self.cx.topology.queue_by_id(queue);
        queue.map_or(QueueType::Classic, |queue| queue.spec.queue_type)
    }

    /// Counts acknowledged messages of a queue.
    pub fn count_acknowledged(&mut self, queue: QueueId, messages: u64) {
        let queue_type = self.queue_type(queue);
        let delivered = self.shared.traffic.delivered(queue_type);
        delivered.deliveries.acknowledged += messages;
    }
}

/// What a client decides about a delivery.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Settlement {
    Acknowledge,
    Requeue,
    /// Quorum queues count a failed delivery.
    RequeueFailed,
    Reject,
}

impl Settlement {
    /// For basic.nack.
    pub fn nack(requeue: bool) -> Settlement {
        match requeue {
            true => Settlement::Requeue,
            false => Settlement::Reject,
        }
    }

    /// For basic.reject.
    pub fn reject(requeue: bool) -> Settlement {
        match requeue {
            true => Settlement::RequeueFailed,
            false => Settlement::Reject,
        }
    }

    pub fn outcome(self) -> DeliveryOutcome {
        match self {
            Settlement::Acknowledge => DeliveryOutcome::Accept,
            Settlement::Requeue => DeliveryOutcome::Release,
            Settlement::RequeueFailed => DeliveryOutcome::ReleaseFailed,
            Settlement::Reject => DeliveryOutcome::Reject {
                fallback: None,
                cause: None,
            },
        }
    }
}

/// Positions grouped by queue.
#[derive(Default)]
struct PerQueue(BTreeMap<QueueId, Vec<Position>>);

impl PerQueue {
    fn add(&mut self, held: UnsettledDelivery) {
        self.0.entry(held.queue).or_default().push(held.position);
    }
}

impl AmqpConnection {
    pub fn settling_method(
        &mut self,
        number: u16,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        match *method {
            Method::BasicAck {
                delivery_tag,
                multiple: false,
            } => {
                let held = self.take(number, delivery_tag)?;
                self.acknowledged(number, held);
                self.count_acknowledged(number, 1)
            }
            Method::BasicAck {
                delivery_tag,
                multiple: true,
            } => {
                // Taken out and put back, so that frequent acks of few deliveries do not allocate.
                let mut unsettled = std::mem::take(&mut self.channels.get(number)?.unsettled);
                let mut count = 0;
                let taken = take_many(&mut unsettled, delivery_tag, |_, held| {
                    count += 1;
                    self.acknowledged(number, held);
                });
                self.channels.get(number)?.unsettled = unsettled;
                self.count_acknowledged(number, count)?;
                taken
            }
            Method::BasicReject {
                delivery_tag,
                requeue,
            } => self.refuse(number, delivery_tag, Settlement::reject(requeue), scope),
            Method::BasicNack {
                delivery_tag,
                multiple: false,
                requeue,
            } => self.refuse(number, delivery_tag, Settlement::nack(requeue), scope),
            Method::BasicNack {
                delivery_tag,
                multiple: true,
                requeue,
            } => self.refuse_many(number, delivery_tag, requeue, scope),
            Method::BasicRecover { requeue: false }
            | Method::BasicRecoverAsync { requeue: false } => {
                Err(AmqpError::not_implemented("requeue=false"))
            }
            Method::BasicRecover { requeue: true } => {
                self.refuse_many(number, DeliveryTag(0), true, scope)?;
                self.send(number, &Method::BasicRecoverOk, scope);
                Ok(())
            }
            Method::BasicRecoverAsync { requeue: true } => {
                self.refuse_many(number, DeliveryTag(0), true, scope)
            }
            _ => unreachable!("the caller gives methods of this kind only"),
        }
    }

    /// Settles deliveries, after the collected acks.
    pub fn settle(
        &mut self,
        queue: QueueId,
        positions: Positions,
        outcome: DeliveryOutcome,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        self.flush_accepted(scope);
        scope.cx.settle(self.session, queue, positions, outcome);
    }

    /// Counts acknowledged messages of a channel. The totals count them by queue.
    pub fn count_acknowledged(&mut self, number: u16, count: u64) -> Result<(), AmqpError> {
        let counters = &mut self.channels.get(number)?.counters;
        counters.deliveries.acknowledged += count;
        Ok(())
    }

    pub fn take(&mut self, number: u16, tag: DeliveryTag) -> Result<UnsettledDelivery, AmqpError> {
        self.channels
            .get(number)?
            .unsettled
            .take(tag.0)
            .map_err(|_| unknown(tag))
    }

    fn acknowledged(&mut self, number: u16, held: UnsettledDelivery) {
        self.collected.accept(held.queue, held.position);
        if let Some(consumer) = self.settled(number, held) {
            consumer.counters.acknowledged += 1;
        }
    }

    /// Returns the consumer if it still exists.
    pub fn settled(&mut self, number: u16, held: UnsettledDelivery) -> Option<&mut AmqpConsumer> {
        let id = held.consumer?;
        if let Some(window) = self.channels.window(number) {
            window.count_settled();
            self.collected.window(number);
        }
        let consumer = self.channels.consumer(id)?;
        if consumer.count_settled() {
            self.collected.credit(id);
        }
        Some(consumer)
    }

    fn refuse(
        &mut self,
        number: u16,
        tag: DeliveryTag,
        settlement: Settlement,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let held = self.take(number, tag)?;
        let positions = Positions::One(held.position);
        self.settle(held.queue, positions, settlement.outcome(), scope);
        self.settled(number, held);
        Ok(())
    }

    fn refuse_many(
        &mut self,
        number: u16,
        tag: DeliveryTag,
        requeue: bool,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let mut all = Vec::new();
        take_many(&mut self.channels.get(number)?.unsettled, tag, |_, held| {
            all.push(held)
        })?;
        let mut queues = PerQueue::default();
        all.iter().for_each(|held| queues.add(*held));
        for (queue, positions) in queues.0 {
            let outcome = Settlement::nack(requeue).outcome();
            self.settle(queue, Positions::Many(positions), outcome, scope);
        }
        for held in all {
            self.settled(number, held);
        }
        Ok(())
    }

    /// Releases the deliveries of a closed channel.
    pub fn release_all(&mut self, channel: &mut AmqpChannel, scope: &mut AmqpScope<'_, '_>) {
        let mut queues = PerQueue::default();
        channel.unsettled.take_all(|_, held| queues.add(held));
        if let Some(transaction) = &channel.transaction {
            transaction
                .held_deliveries()
                .for_each(|held| queues.add(held));
        }
        for (queue, positions) in queues.0 {
            self.settle(
                queue,
                Positions::Many(positions),
                DeliveryOutcome::ReleaseFailed,
                scope,
            );
        }
    }
}

/// Takes all deliveries up to a tag; tag 0 means all.
pub(crate) fn take_many(
    unsettled: &mut UnsettledDeliveries,
    tag: DeliveryTag,
    taken: impl FnMut(u64, UnsettledDelivery),
) -> Result<(), AmqpError> {
    if tag == DeliveryTag(0) {
        unsettled.take_all(taken);
        return Ok(());
    }
    unsettled.take_up_to(tag.0, taken).map_err(|_| unknown(tag))
}

fn unknown(tag: DeliveryTag) -> AmqpError {
    AmqpError::precondition(format!("unknown delivery tag {}", tag.0))
}
