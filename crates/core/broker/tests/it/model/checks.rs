//! Checks of the model: no message is lost, duplicated or out of order.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use broker::command_batch::{AckMode, Command, ConsumerOptions, Credit, Exclusivity, StreamStart};
use broker::event::{CommandAnswer, Delivery, Event};
use broker::id::{ConsumerId, SessionId, Token};
use broker::refusal::Refusal;
use broker::topology::{Overflow, QueueOptions};

use super::{
    BrokerModel, DELAY_MS_MAX, LIMITED, ModelKey, ModelMessage, ModelMessageState, QUEUES,
};
use crate::test_node::SyncMode;

impl BrokerModel {
    /// Every session ends: the process dies, or the node ceases to lead and begins again.
    pub fn crash(&mut self) {
        self.world.run();
        self.check_events();
        match self.rng.below(3) {
            0 => self.world.change_lead(),
            _ => self.world.crash(),
        }
        self.consumers.clear();
        self.confirms.clear();
        self.barriers.clear();
        self.settled.clear();
        // Messages without a confirmation or a durable settlement may exist or not. Messages that
        // are not persistent may be lost in any case.
        for message in self.messages.values_mut() {
            message.held = None;
            message.marked |= message.seen && !message.untouched;
            message.may_be_marked = true;
            message.attempts = None;
        }
        self.freshest.clear();
        self.wait_for_kept();
        let unsure = |m: &ModelMessage| match m.state {
            ModelMessageState::Sent | ModelMessageState::Settled => true,
            ModelMessageState::Confirmed => !m.persistent,
            ModelMessageState::Gone => false,
        };
        let mut present = self.present();
        present.extend(self.waiting());
        let limits = self.limits.clone();
        self.messages.retain(|key, message| {
            let there = present.contains(key);
            match message.state {
                ModelMessageState::Gone => {
                    assert!(!there, "{key:?} was settled for good and came again");
                    true
                }
                ModelMessageState::Confirmed
                | ModelMessageState::Sent
                | ModelMessageState::Settled
                    if there =>
                {
                    message.state = ModelMessageState::Confirmed;
                    true
                }
                ModelMessageState::Confirmed
                | ModelMessageState::Sent
                | ModelMessageState::Settled => {
                    let is_dropped = may_be_dropped(&limits, *key, message);
                    assert!(
                        unsure(message) || is_dropped,
                        "{key:?} was confirmed and is lost"
                    );
                    false
                }
            }
        });
        self.check_events();
    }

    /// Advances the clock until every delayed message is due.
    fn wait_for_kept(&mut self) {
        let durability = std::mem::replace(&mut self.world.durability, SyncMode::Immediate);
        self.world.sync();
        self.world.tick(DELAY_MS_MAX);
        self.check_events();
        self.world.durability = durability;
    }

    /// The delayed messages. After [`BrokerModel::wait_for_kept`], all of them wait for room.
    fn waiting(&mut self) -> BTreeSet<ModelKey> {
        let list = |token| Command::ListDelayed {
            token,
            from: None,
            messages_max: u32::MAX,
        };
        let Some(Ok(CommandAnswer::Delayed(list))) = self.world.done(SessionId(99), list) else {
            panic!("seed {}: no list", self.seed)
        };
        assert_eq!(
            list.messages.len() as u64,
            self.world.node.waiting_for_room()
        );
        let names = list
            .messages
            .iter()
            .map(|one| self.world.message_name(one.message));
        names
            .map(|name| (LIMITED, name.parse().expect("a number")))
            .collect()
    }

    /// All messages in the queues, read by browsers.
    fn present(&mut self) -> BTreeSet<ModelKey> {
        let session = SessionId(99);
        let mut present = BTreeSet::new();
        let durability = std::mem::replace(&mut self.world.durability, SyncMode::Immediate);
        self.world.sync();
        self.world.run();
        for (queue, name) in QUEUES.iter().enumerate() {
            let consumer = ConsumerId(self.next_consumer);
            self.next_consumer += 1;
            let options = ConsumerOptions {
                ack_mode: AckMode::Browse,
                exclusivity: Exclusivity::Shared,
                priority: 0,
                filter: None,
                credit: Credit::Unlimited,
                start: StreamStart::Next,
                ack_timeout_ms: None,
            };
            let id = self.world.queue(name);
            let command = |token| Command::Attach {
                token,
                consumer,
                queue: id,
                options,
            };
            self.world.ask(session, command);
            self.world.run();
            let (mut last, mut ended) = (None, false);
            for event in std::mem::take(&mut self.world.events) {
                match event {
                    Event::Deliver(delivery) if delivery.consumer == consumer => {
                        let number = self
                            .world
                            .message_name(delivery.message)
                            .parse()
                            .expect("a number");
                        if let Some(message) = self.messages.get(&(queue, number))
                            && message.due.is_none()
                        {
                            let order = (Reverse(message.priority), number);
                            assert!(last < Some(order), "seed {}: out of order", self.seed);
                            last = Some(order);
                        }
                        present.insert((queue, number));
                    }
                    Event::BrowseEnded { consumer: of, .. } => ended |= of == consumer,
                    other => self.note(other),
                }
            }
            assert!(ended, "a browser ends");
        }
        self.world
            .commands
            .push(session, Command::End { token: None });
        self.world.run();
        self.world.durability = durability;
        present
    }

    pub fn check_events(&mut self) {
        for event in std::mem::take(&mut self.world.events) {
            self.note(event);
        }
    }

    fn note(&mut self, event: Event) {
        match event {
            Event::Stored { token, .. } => self.confirmed(token),
            Event::Done {
                token,
                result: Err(Refusal::QueueFull { .. }),
                ..
            } => self.refused(token),
            Event::Done { token, result, .. } => {
                assert!(result.is_ok(), "seed {}: {result:?}", self.seed);
                self.settled.remove(&token);
                self.confirmed(token);
                for key in self.barriers.remove(&token).unwrap_or_default() {
                    self.messages.get_mut(&key).expect("known").state = ModelMessageState::Gone;
                }
            }
            Event::Deliver(delivery) => self.delivered(delivery),
            Event::Unroutable { .. } => panic!("no queue is deleted"),
            Event::Got { .. }
            | Event::Ready { .. }
            | Event::BrowseEnded { .. }
            | Event::Annotated { .. }
            | Event::Chunk { .. }
            | Event::Drained { .. }
            | Event::ActiveChanged { .. }
            | Event::Cancelled { .. }
            | Event::TimedOut { .. }
            | Event::Removed { .. }
            | Event::Read { .. }
            | Event::Changed(_) => {}
        }
    }

    /// A full queue refused a message or a transaction, so nothing of it was stored or settled.
    fn refused(&mut self, token: Token) {
        assert_eq!(
            self.limits.overflow,
            Some(Overflow::Refuse),
            "seed {}",
            self.seed
        );
        for key in self.confirms.remove(&token).expect("a publish") {
            self.messages.remove(&key);
        }
        self.barriers.remove(&token);
        if let Some((key, held, state)) = self.settled.remove(&token) {
            let message = self.messages.get_mut(&key).expect("known");
            message.held = Some(held);
            message.state = state;
        }
    }

    fn delivered(&mut self, delivery: Delivery) {
        let seed = self.seed;
        let number: u64 = self
            .world
            .message_name(delivery.message)
            .parse()
            .expect("a number");
        let (session, queue) = self.consumers[&delivery.consumer];
        assert_eq!(session, delivery.session);
        assert!(!self.paused[queue], "seed {seed}: {number} passed a pause");
        let message = self
            .messages
            .get_mut(&(queue, number))
            .expect("what was sent");
        assert!(
            message.held.is_none(),
            "seed {seed}: {number} was handed out twice"
        );
        assert!(
            matches!(
                message.state,
                ModelMessageState::Sent | ModelMessageState::Confirmed
            ),
            "seed {seed}: {number} is {:?} and was handed out",
            message.state
        );
        assert!(
            delivery.redelivered || !message.marked,
            "seed {seed}: {number} came again without a mark"
        );
        assert!(
            !delivery.redelivered || message.marked || message.may_be_marked,
            "seed {seed}: {number} is marked and was never handed out"
        );
        if let Some(attempts) = message.attempts {
            assert_eq!(
                delivery.counts.attempts, attempts,
                "seed {seed}: attempts of {number}"
            );
        }
        message.attempts = Some(delivery.counts.attempts);
        let now = self.world.now;
        assert!(message.due <= Some(now), "seed {seed}: {number} is early");
        if !message.seen && !message.may_be_marked && message.due.is_none() {
            let last = self.freshest.insert((queue, message.priority), number);
            assert!(last < Some(number), "seed {seed}: {number} is out of order");
        }
        message.marked |= delivery.redelivered;
        message.seen = true;
        message.untouched = false;
        message.held = Some((session, delivery.queue, delivery.position));
    }

    fn confirmed(&mut self, token: Token) {
        for key in self.confirms.remove(&token).unwrap_or_default() {
            if let Some(message) = self.messages.get_mut(&key)
                && message.state == ModelMessageState::Sent
            {
                message.state = ModelMessageState::Confirmed;
            }
        }
    }

    pub fn finish(&mut self) {
        self.world.durability = SyncMode::Immediate;
        self.wait_for_kept();
        let expected: BTreeSet<_> = self
            .messages
            .iter()
            .filter(|(_, m)| {
                matches!(
                    m.state,
                    ModelMessageState::Sent | ModelMessageState::Confirmed
                )
            })
            .map(|(key, _)| *key)
            .collect();
        let present = self.present();
        let waiting = self.waiting();
        assert!(waiting.is_subset(&expected) && waiting.is_disjoint(&present));
        for key in expected.difference(&waiting) {
            let is_dropped = may_be_dropped(&self.limits, *key, &self.messages[key]);
            let seed = self.seed;
            assert!(present.contains(key) || is_dropped, "seed {seed}: {key:?}");
        }
        assert!(present.is_subset(&expected), "seed {}", self.seed);
        for (queue, name) in QUEUES.iter().enumerate() {
            let queue_id = self.world.queue(name);
            let status = |token| Command::Status {
                token,
                queue: queue_id,
            };
            let status = self.world.done(SessionId(1), status);
            let Some(Ok(CommandAnswer::Status(status))) = status else {
                panic!("{status:?}")
            };
            let mine = self.messages.iter().filter(|((of, _), _)| *of == queue);
            let held = mine.filter(|(_, m)| m.held.is_some()).count() as u64;
            let there = present.iter().filter(|(of, _)| *of == queue).count() as u64;
            assert_eq!(
                (status.unsettled, status.ready),
                (held, there - held),
                "seed {}",
                self.seed
            );
        }
        self.check_limits(&present);
        if super::history::keeps_history(self.seed) {
            self.check_histories(&present);
        }
        self.world.compare_with_replay();
    }

    /// A queue that drops messages never has more ready ones than its limits allow.
    fn check_limits(&self, present: &BTreeSet<ModelKey>) {
        let is_ready = |key: &&ModelKey| key.0 == LIMITED && self.messages[key].held.is_none();
        let ready: Vec<_> = present.iter().filter(is_ready).collect();
        let messages = ready.len() as u64;
        let bytes: usize = ready.iter().map(|(_, n)| n.to_string().len()).sum();
        if self.limits.overflow == Some(Overflow::DropHead) {
            let QueueOptions {
                messages_max,
                body_bytes_max,
                ..
            } = self.limits;
            let seed = self.seed;
            assert!(messages <= messages_max.unwrap_or(u64::MAX), "seed {seed}");
            assert!(
                bytes as u64 <= body_bytes_max.unwrap_or(u64::MAX),
                "seed {seed}"
            );
        }
    }
}

/// Whether a message can be missing because its queue was full. A queue that refuses messages tells
/// the publisher, or lets a delayed message wait.
fn may_be_dropped(limits: &QueueOptions, key: ModelKey, message: &ModelMessage) -> bool {
    let is_limited = limits.messages_max.is_some() || limits.body_bytes_max.is_some();
    let may_drop = limits.overflow == Some(Overflow::DropHead);
    key.0 == LIMITED && is_limited && may_drop && message.held.is_none()
}
