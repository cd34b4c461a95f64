//! Applies the client's outcomes to its deliveries (section 3.4). The node of a link decides what each one means.

use std::collections::BTreeMap;

use amqp10::{DeliveryState, Disposition, Outcome, Role, Value, write_disposition};
use broker::command_batch::{AnnotatedOutcome, DeliveryOutcome, Positions};
use broker::id::{Millis, Position, QueueId};
use formats::amqp10::delivery::merge_annotations;
use formats::view::DELIVERY_TIME;

use super::unsettled::SentDelivery;
use super::without_details;
use crate::activemq::transactions;
use crate::answers::Amqp10Token;
use crate::error::Amqp10Error;
use crate::rabbitmq::consumer_timeout;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

/// 100 years, as for delayed messages.
const DELAY_MS_MAX: u64 = 100 * 365 * 24 * 3_600_000;

impl Amqp10Session {
    pub fn disposition(
        &mut self,
        disposition: &Disposition<'_>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        if self.overdue.len() > 0 {
            consumer_timeout::settle(self, disposition, scope);
        }
        let outcome = match disposition.state {
            Some(DeliveryState::Transactional(state)) => {
                return transactions::settle(self, disposition, &state, scope);
            }
            Some(DeliveryState::Outcome(outcome)) => Some(outcome),
            Some(DeliveryState::Received(_)) | None if disposition.settled => None,
            Some(DeliveryState::Received(_)) | None => return Ok(()),
        };
        let (first, last) = (
            disposition.first,
            disposition.last.unwrap_or(disposition.first),
        );
        let before = self.unsettled.len();
        if let Some(Outcome::Accepted) = outcome {
            self.accept(first, last, scope);
        } else {
            let mut deliveries = Vec::new();
            self.unsettled
                .take_range(first, last, |sent| deliveries.push(sent));
            self.apply(deliveries, outcome.as_ref(), scope);
        }
        if let Some(outcome) =
            outcome.filter(|_| !disposition.settled && self.unsettled.len() < before)
        {
            let state = without_details(&outcome).into();
            write_disposition(
                self.channel,
                Role::Sender,
                first,
                last,
                state,
                &mut self.settlements,
            );
        }
        Ok(())
    }

    /// The usual outcome, which means the same in all dialects.
    fn accept(&mut self, first: u32, last: u32, scope: &mut Amqp10Scope<'_, '_>) {
        self.unsettled.take_range(first, last, |sent| {
            scope.client.accepted.add(sent.queue, sent.position);
            let link = self
                .outgoing
                .get_mut(&sent.handle)
                .expect("an unsettled delivery has a link");
            if link.credit.count_settled() {
                self.stale_credit.push(sent.handle);
            }
            link.counters.acknowledged += 1;
            scope.client.counters.deliveries.acknowledged += 1;
            let queue_type = link.consumer.as_ref().map(|it| it.queue_type);
            scope
                .shared
                .traffic
                .delivered(queue_type.unwrap_or_default())
                .deliveries
                .acknowledged += 1;
        });
    }

    pub fn apply_default_outcomes(
        &mut self,
        deliveries: Vec<SentDelivery>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        self.apply(deliveries, None, scope);
    }

    /// Without an outcome, each delivery gets the default of its link.
    fn apply(
        &mut self,
        deliveries: Vec<SentDelivery>,
        outcome: Option<&Outcome<'_>>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let added = added_annotations(outcome);
        // Deliveries with the same link, queue, count and earlier annotations share a command.
        let mut groups: BTreeMap<_, Vec<Position>> = BTreeMap::new();
        for sent in deliveries {
            let earlier = sent.annotations.filter(|_| !added.is_empty());
            groups
                .entry(((sent.handle, sent.queue, sent.redeliveries), earlier))
                .or_default()
                .push(sent.position);
        }
        let mut failures = Vec::new();
        for ((group @ (handle, ..), earlier), positions) in groups {
            let earlier = earlier.as_deref().unwrap_or_default();
            let annotations = (!added.is_empty()).then(|| merge_annotations(earlier, &added));
            // A message is not lost or kept back because its annotations are invalid.
            let annotations = annotations.transpose().unwrap_or_else(|invalid| {
                failures.push((handle, Amqp10Error::invalid_field(invalid.to_string())));
                None
            });
            self.settle_group(group, positions, outcome, annotations, scope);
        }
        for (handle, error) in failures {
            self.fail_link(handle, &error, scope);
        }
    }

    fn settle_group(
        &mut self,
        (handle, queue, redeliveries): (u32, QueueId, u32),
        positions: Vec<Position>,
        outcome: Option<&Outcome<'_>>,
        annotations: Option<Vec<u8>>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let link = self
            .outgoing
            .get_mut(&handle)
            .expect("an unsettled delivery has a link");
        for _ in &positions {
            if link.credit.count_settled() {
                self.stale_credit.push(handle);
            }
        }
        // A default outcome can remove the messages, which a crash would have kept.
        if outcome.is_none() && scope.client.is_dismissed {
            return scope.settle(queue, Positions::Many(positions), DeliveryOutcome::Release);
        }
        let delay_ms = outcome.and_then(|it| asked_delay_ms(it, scope));
        let may_be_seen = outcome.is_none() && !link.is_rest_unseen;
        let mut outcome = link
            .node
            .outcome(outcome.unwrap_or(&link.default_outcome), queue, scope);
        // The client may have processed the message, so the next delivery must be flagged.
        if may_be_seen && outcome == DeliveryOutcome::ReleaseUntouched {
            outcome = DeliveryOutcome::Release;
        }
        if let DeliveryOutcome::Reject { .. } = outcome
            && let Some(instead) = link.node.instead_of_rejection(queue, redeliveries, scope)
        {
            return scope.settle(queue, Positions::Many(positions), instead);
        }
        if let Some(annotations) = annotations {
            outcome = DeliveryOutcome::Annotated(Box::new(AnnotatedOutcome {
                outcome,
                annotations: annotations.into(),
                delay_ms,
                token: Amqp10Token::Link(link.identity.number).into(),
            }));
        }
        scope.settle(queue, Positions::Many(positions), outcome);
    }

    /// A receiver that settles second gets the server's settlement when its outcome is durable.
    pub fn send_settlements_when_durable(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        if self.settlements.is_empty() {
            return;
        }
        let (frames, token) = (std::mem::take(&mut self.settlements), scope.barrier());
        scope
            .client
            .answers
            .expect(token, self.channel, move |_, _, scope| {
                scope.out().extend_from_slice(&frames)
            });
    }
}

/// The annotations of `modified` as an encoded map; empty if there are none.
fn added_annotations(outcome: Option<&Outcome<'_>>) -> Vec<u8> {
    let mut encoded = Vec::new();
    if let Some(Outcome::Modified(modified)) = outcome
        && !modified.message_annotations.is_empty()
    {
        Value::Map(modified.message_annotations).encode(&mut encoded);
    }
    encoded
}

/// How long a returned message must wait. As in RabbitMQ, a time that has passed leaves the queue's own delay.
fn asked_delay_ms(outcome: &Outcome<'_>, scope: &Amqp10Scope<'_, '_>) -> Option<u64> {
    let Outcome::Modified(modified) = outcome else {
        return None;
    };
    let due = match modified.message_annotations.get(DELIVERY_TIME)? {
        Value::Timestamp(ms) => u64::try_from(ms).ok()?,
        number => number.as_integer::<u64>()?,
    };
    let delay_ms = Millis(due).plus(scope.cx.ahead_ms).since(scope.cx.now);
    (delay_ms > 0).then_some(delay_ms.min(DELAY_MS_MAX))
}
