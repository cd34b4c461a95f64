//! The frames that an AMQP 1.0 client sends.

use amqp10::client::{Amqp10LinkId, Amqp10Send};
use amqp10::{
    Attach, DeliveryState, Disposition, Header, Map, Modified, Outcome, Properties,
    ReceiverSettleMode, Rejected, Role, SenderSettleMode, Source, Symbol, Value, descriptor,
    write_section,
};

use super::super::super::judge::priority_of;
use super::super::client::SimContext;
use super::super::message::{self, NEWS, STORY, ScenarioQueue, ScenarioTarget, TICKS};
use super::{SimAmqp10Client, SimLinkPhase, SimReceivingLink, UNCONFIRMED_MAX};

const IS_OPEN: &str = "the link is open";

impl SimReceivingLink {
    /// The client ignores all further deliveries.
    pub(super) fn release(&mut self, context: &mut SimContext<'_>) {
        self.phase = SimLinkPhase::Detaching;
        for key in std::mem::take(&mut self.unsettled).into_values() {
            context.queues.released(key);
        }
        context
            .queues
            .detach_requested(self.receiver, &[self.queue]);
    }
}

impl SimAmqp10Client {
    pub(super) fn pick(
        &self,
        context: &mut SimContext<'_>,
        is_wanted: impl Fn(&SimReceivingLink) -> bool,
    ) -> Option<Amqp10LinkId> {
        let wanted = self
            .session
            .links
            .iter()
            .filter(|(_, link)| is_wanted(link));
        context.pick(&Vec::from_iter(wanted.map(|(id, _)| *id)))
    }

    pub(super) fn send(&mut self, context: &mut SimContext<'_>) {
        let relay = self.session.relay();
        if !self.client.can_send(relay.id) || self.session.unconfirmed.len() >= UNCONFIRMED_MAX {
            return;
        }
        let to_queue = |queue: ScenarioQueue| {
            (
                ScenarioTarget::Queue(queue),
                format!("/queues/{}", queue.name()),
            )
        };
        let (target, to) = match context.rng.below(10) {
            0 | 1 => (ScenarioTarget::News, format!("/exchanges/amq.topic/{NEWS}")),
            2 => (ScenarioTarget::Ticks, format!("/exchange/{TICKS}/tag")),
            3 => (ScenarioTarget::Story, format!("/queues/{STORY}")),
            4 | 5 => to_queue(ScenarioQueue::Jobs),
            6 => to_queue(ScenarioQueue::Parcels),
            _ => to_queue(ScenarioQueue::Orders),
        };
        let durable = target == ScenarioTarget::Ticks || !context.once_in(6);
        let number = context.queues.number();
        for queue in target.queues() {
            context.queues.sent((queue, number), relay.sender, durable);
        }
        if let Some(partition) = target.partition() {
            context.partitions.sent(number, relay.sender, partition);
        }
        let mut payload = Vec::new();
        Header {
            durable,
            priority: Some(priority_of(number)),
            ..Header::default()
        }
        .encode(&mut payload);
        let content_type = number.is_multiple_of(2).then_some(Symbol("text/plain"));
        Properties {
            to: Some(&to),
            content_type,
            ..Properties::default()
        }
        .encode(&mut payload);
        write_section(
            descriptor::DATA,
            Value::Binary(message::body(number).as_bytes()),
            &mut payload,
        );
        let sent = self
            .client
            .send(relay.id, &[&payload], Amqp10Send::default(), context.out);
        self.session
            .unconfirmed
            .insert(sent.expect("it has credit"), (number, target));
    }

    pub(super) fn attach(
        &mut self,
        queue: ScenarioQueue,
        context: &mut SimContext<'_>,
    ) -> Amqp10LinkId {
        self.session.link_count += 1;
        let (settles_second, address) = (context.once_in(2), format!("/queues/{}", queue.name()));
        let attach = Attach {
            name: &self.session.link_count.to_string(),
            role: Role::Receiver,
            snd_settle_mode: SenderSettleMode::Unsettled,
            rcv_settle_mode: if settles_second {
                ReceiverSettleMode::Second
            } else {
                ReceiverSettleMode::First
            },
            source: Some(Source {
                address: Some(&address),
                ..Source::default()
            }),
            ..Attach::default()
        };
        let id = self
            .client
            .attach(self.session.relay().id.session, &attach, context.out);
        let id = id.expect("the session is open");
        context.queues.consumed(queue);
        let link = SimReceivingLink {
            queue,
            receiver: context.queues.receiver(),
            phase: SimLinkPhase::Attaching,
            settles_second,
            unsettled: Default::default(),
            settled: Vec::new(),
        };
        self.session.links.insert(id, link);
        id
    }

    /// The new credit may be lower than the present one.
    pub(super) fn grant(&mut self, id: Amqp10LinkId, context: &mut SimContext<'_>) {
        let credit = context.rng.below(16) as u32;
        self.client
            .set_credit(id, credit, context.out)
            .expect(IS_OPEN);
    }

    pub(super) fn drain(&mut self, id: Amqp10LinkId, credit: u32, context: &mut SimContext<'_>) {
        self.session.link(id).phase = SimLinkPhase::Draining;
        self.client.drain(id, credit, context.out).expect(IS_OPEN);
    }

    pub(super) fn detach(&mut self, context: &mut SimContext<'_>) {
        if let Some(id) = self.pick(context, |link| link.phase != SimLinkPhase::Detaching) {
            self.session.link(id).release(context);
            self.client.close_link(id, context.out).expect(IS_OPEN);
        }
    }

    pub(super) fn accept(&mut self, id: Amqp10LinkId, delivery: u32, context: &mut SimContext<'_>) {
        let holder = self.session.relay().holder;
        let link = self.session.link(id);
        let key = link.unsettled.remove(&delivery).expect("it is unsettled");
        context.queues.settle_requested(key, holder);
        link.settled.push(key);
        let disposition = Disposition {
            role: Role::Receiver,
            first: delivery,
            settled: !link.settles_second,
            state: Some(DeliveryState::ACCEPTED),
            ..Disposition::default()
        };
        self.session
            .accepting
            .extend((!disposition.settled).then_some((delivery, key)));
        self.client
            .dispose(id.session, &disposition, context.out)
            .expect(IS_OPEN);
    }

    pub(super) fn settle_randomly(&mut self, context: &mut SimContext<'_>) {
        let Some(id) = self.pick(context, |link| !link.unsettled.is_empty()) else {
            return;
        };
        let holder = self.session.relay().holder;
        let link = self.session.links.get_mut(&id).expect(IS_OPEN);
        let all = Vec::from_iter(link.unsettled.clone());
        let (delivery, key) = context.pick(&all).expect("it has some");
        let annotations;
        let outcome = match (context.rng.below(10), key.0.dead_letter_queue()) {
            (0, _) => Outcome::Released,
            (1..4, _) => {
                annotations = self.session.annotations.write(key, id);
                Outcome::Modified(Modified {
                    delivery_failed: context.once_in(2),
                    undeliverable_here: false,
                    message_annotations: Map::of(&annotations),
                })
            }
            (4 | 5, Some(dead_letters)) if context.queues.can_dead_letter(key, dead_letters) => {
                context.counters.count("AMQP 1.0 dead letter");
                context
                    .queues
                    .request_dead_letter(key, dead_letters, true, holder);
                Outcome::Rejected(Rejected::default())
            }
            _ => return self.accept(id, delivery, context),
        };
        link.unsettled.remove(&delivery);
        match outcome {
            Outcome::Rejected(_) => link.settled.push(key),
            _ => context.queues.released(key),
        }
        let settled =
            self.client
                .settle(id.session, delivery, delivery, outcome.into(), context.out);
        settled.expect(IS_OPEN);
    }
}
