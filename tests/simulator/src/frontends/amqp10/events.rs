//! Checks what an AMQP 1.0 client receives.

use amqp10::client::{Amqp10Client, Amqp10ClientEvent, Amqp10LinkId};
use amqp10::{DeliveryState, Message, Outcome, condition};

use super::super::super::failure::SimResult;
use super::super::super::judge::JudgedDelivery;
use super::super::client::{SimContext, unexpected};
use super::super::message::{ScenarioQueue, check_body};
use super::{CLIENT, SimAmqp10Phase, SimAmqp10Session, SimLinkPhase, SimRelayLink};

impl SimAmqp10Session {
    pub(super) fn event(
        &mut self,
        client: &mut Amqp10Client,
        event: Amqp10ClientEvent<'_>,
        out: &mut Vec<u8>,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        match event {
            Amqp10ClientEvent::Opened(_) => {
                let session = client.begin(out)?;
                let id = client.attach_sender(session, "relay", "", out)?;
                let (sender, holder) = (context.queues.sender(), context.queues.holder());
                self.relay = Some(SimRelayLink { id, sender, holder });
                self.phase = SimAmqp10Phase::Open;
            }
            Amqp10ClientEvent::Begun { .. } | Amqp10ClientEvent::Flow { .. } => {}
            Amqp10ClientEvent::Attached { link, .. } => {
                if let Some(link) = self
                    .links
                    .get_mut(&link)
                    .filter(|it| it.phase == SimLinkPhase::Attaching)
                {
                    link.phase = SimLinkPhase::Attached;
                }
            }
            Amqp10ClientEvent::Delivery {
                link,
                delivery_id,
                settled: false,
                payload,
                ..
            } => {
                self.on_delivery(link, delivery_id, payload, context)?;
            }
            Amqp10ClientEvent::Drained { link } => {
                context.counters.count("AMQP 1.0 drain");
                self.link(link).phase = SimLinkPhase::Attached;
            }
            Amqp10ClientEvent::Settled {
                delivery_id,
                state: Some(DeliveryState::Outcome(outcome)),
                ..
            } => {
                self.on_outcome(delivery_id, outcome, context)?;
            }
            Amqp10ClientEvent::SenderDisposition { disposition, .. } if disposition.settled => {
                for delivery in disposition.first..=disposition.last.unwrap_or(disposition.first) {
                    let key = self
                        .accepting
                        .remove(&delivery)
                        .ok_or_else(|| unexpected(CLIENT, event))?;
                    context.counters.count("AMQP 1.0 second settlement");
                    context.queues.settled_durably(&[key])?;
                }
            }
            Amqp10ClientEvent::Detached {
                link, error: None, ..
            } if self.links.contains_key(&link) => {
                context.counters.count("AMQP 1.0 detach");
                self.on_link_ended(link, context)?;
            }
            Amqp10ClientEvent::Closed { error: None } if self.phase == SimAmqp10Phase::Closing => {
                context.counters.count("AMQP 1.0 close");
                for link in Vec::from_iter(self.links.keys().copied()) {
                    self.on_link_ended(link, context)?;
                }
                self.phase = SimAmqp10Phase::Closed;
            }
            Amqp10ClientEvent::Closed { error: Some(error) }
                if error.condition == condition::CONNECTION_FORCED =>
            {
                self.phase = SimAmqp10Phase::Closed;
            }
            _ => return Err(unexpected(CLIENT, event)),
        }
        Ok(())
    }

    fn on_outcome(
        &mut self,
        delivery: u32,
        outcome: Outcome<'_>,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        let (number, target) = self
            .unconfirmed
            .remove(&delivery)
            .expect("the client reports it once");
        let has_partition = target.partition().is_some();
        match outcome {
            Outcome::Accepted => {
                context.counters.count("AMQP 1.0 confirm");
                if has_partition {
                    context.partitions.confirmed(number)?;
                }
                context.queues.confirmed(number, &target.queues())
            }
            Outcome::Rejected(rejected)
                if rejected
                    .error
                    .is_some_and(|it| it.condition == condition::RESOURCE_LIMIT_EXCEEDED) =>
            {
                context.counters.count("AMQP 1.0 refusal");
                if has_partition {
                    context.partitions.refused(number)?;
                }
                context.queues.refused(number)
            }
            _ => Err(unexpected(CLIENT, outcome)),
        }
    }

    fn on_delivery(
        &mut self,
        id: Amqp10LinkId,
        delivery: u32,
        payload: &[u8],
        context: &mut SimContext<'_>,
    ) -> SimResult {
        let message = Message::scan(payload).map_err(|malformed| unexpected(CLIENT, malformed))?;
        let text = || Some(message.body.value().ok()??.as_str()?.as_bytes());
        let body = message.body.single_data().or_else(text).unwrap_or_default();
        let holder = self.relay().holder;
        let link = self.link(id);
        let key = (link.queue, check_body(body)?);
        // A dead letter was acquired in its earlier queue.
        let is_dead = matches!(link.queue, ScenarioQueue::Dead | ScenarioQueue::DeadLetters);
        let is_new = context
            .queues
            .copies
            .get(&key)
            .is_some_and(|copy| !copy.delivered);
        let redelivered = !(message.header.first_acquirer || is_dead && is_new);
        context.counters.count(if redelivered {
            "AMQP 1.0 redelivery"
        } else {
            "AMQP 1.0 delivery"
        });
        let receiver = link.receiver;
        context.queues.delivered(&JudgedDelivery {
            key,
            redelivered,
            receiver,
            holder,
            position: None,
        })?;
        link.unsettled.insert(delivery, key);
        self.annotations
            .check(key, message.message_annotations, context)
    }

    /// All outcomes that the client has sent on the link are durable.
    fn on_link_ended(&mut self, id: Amqp10LinkId, context: &mut SimContext<'_>) -> SimResult {
        let link = self.links.remove(&id).expect("it is known");
        if link.phase != SimLinkPhase::Detaching {
            return Err(unexpected(CLIENT, "a detach that it has not asked for"));
        }
        self.annotations.link_ended(id, context);
        context.queues.detached(link.receiver, &[link.queue]);
        context.queues.settled_durably(&link.settled)
    }
}
