//! Random commands in a queue whose message groups a policy forms. The model knows only the messages and their
//! holders, and checks three rules:
//!
//! 1. No message is delivered while another one of its key is held.
//! 2. No message is delivered before an earlier one of its key and priority is settled.
//! 3. No consumer with credit is idle while a key is free and has a message.
//!
//! In every fifth seed, half of the consumers settle in batches. Such a consumer may hold several messages of a key, and
//! must not wait for the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::{AckMode, Command, Credit, DeliveryOutcome, Destination, Positions};
use broker::event::{Delivery, Event};
use broker::id::{ConsumerId, NamespaceId, QueueId, SessionId};
use broker::message_group::GroupBy;
use broker::record::{Envelope, Language};
use broker::topology::{DelayedReturns, PolicyLayer, PolicySpec, TopologyChange};
use support::Rng;

use crate::test_node::{TestNode, queue};

const ADMIN: SessionId = SessionId(1);
const DELAY_MS: u64 = 1000;
/// The policy names one of these. Each message has both, or neither.
const HEADERS: [&str; 2] = ["a", "b"];

struct KeyedMessage {
    keys: Option<[u64; 2]>,
    priority: u8,
    held: Option<Delivery>,
}

struct KeyModel {
    world: TestNode,
    rng: Rng,
    seed: u64,
    queue: QueueId,
    header: Option<usize>,
    /// The unsettled messages, by the order of sending.
    messages: BTreeMap<u64, KeyedMessage>,
    /// The credit of each consumer. Its session has the same number.
    credits: BTreeMap<u64, u32>,
    next: u64,
}

fn set_policy(world: &mut TestNode, header: Option<&str>) {
    let mut spec = PolicySpec::new("keys", PolicyLayer::User, "");
    spec.targets.queues = true;
    spec.options.group_by = header.map(|name| Arc::new(GroupBy::Header(name.into())));
    let change = TopologyChange::SetPolicy(spec);
    world.ask(ADMIN, |token| {
        Command::change(token, NamespaceId::DEFAULT, change)
    });
}

fn publish(world: &mut TestNode, queue: QueueId, priority: u8, native: &str) {
    let mut envelope = Envelope::new(Language(1), "", "q", world.now);
    (envelope.persistent, envelope.priority) = (true, Some(priority));
    envelope.body = 0..native.len() as u32;
    world.publish(ADMIN, None, &envelope, &[Destination::Queue(queue)], native);
}

fn settle(world: &mut TestNode, delivery: &Delivery, outcome: DeliveryOutcome) {
    let settle = Command::Settle {
        queue: delivery.queue,
        positions: Positions::One(delivery.position),
        outcome,
    };
    world.commands.push(delivery.session, settle);
}

fn set_credit(world: &mut TestNode, number: u64, credit: u32) {
    let (consumer, credit) = (ConsumerId(number), Credit::Set(credit));
    let command = Command::Credit { consumer, credit };
    world.commands.push(SessionId(number), command);
}

fn attach(world: &mut TestNode, queue: QueueId, number: u64, credit: u32, mode: AckMode) {
    let (session, consumer) = (SessionId(number), ConsumerId(number));
    world.attach(session, consumer, queue, mode);
    set_credit(world, number, credit);
}

fn deliveries(world: &mut TestNode) -> Vec<Delivery> {
    world.run();
    let delivery = |event| match event {
        Event::Deliver(delivery) => Some(delivery),
        Event::Got { delivery, .. } => delivery,
        _ => None,
    };
    world.events.drain(..).filter_map(delivery).collect()
}

impl KeyModel {
    fn new(seed: u64) -> KeyModel {
        let (mut world, mut spec) = (TestNode::new(), queue("q"));
        spec.options.priority_max = seed.is_multiple_of(2).then_some(1);
        let returns = &mut spec.options.returns;
        (returns.first, returns.attempts_max) = (seed.is_multiple_of(3), Some(-1));
        returns.delay.returns = Some(DelayedReturns::Failed);
        returns.delay.min_ms = Some(DELAY_MS);
        let queue = world.fill_queue(ADMIN, spec, 0, "");
        set_policy(&mut world, Some(HEADERS[0]));
        world.run();
        KeyModel {
            world,
            rng: Rng::mmix(seed),
            seed,
            queue,
            header: Some(0),
            messages: BTreeMap::new(),
            credits: BTreeMap::new(),
            next: 2,
        }
    }

    fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    fn has_batches(&self) -> bool {
        self.seed.is_multiple_of(5)
    }

    fn mode(&self, consumer: ConsumerId) -> AckMode {
        if self.has_batches() && consumer.0.is_multiple_of(2) {
            AckMode::Batched
        } else {
            AckMode::Manual
        }
    }

    fn key(&self, message: &KeyedMessage) -> Option<u64> {
        Some(message.keys?[self.header?])
    }

    fn step(&mut self) {
        let some_consumer = self.rng.below(self.credits.len().max(1) as u64) as usize;
        let some_consumer = self.credits.keys().nth(some_consumer).copied();
        match (self.rng.below(100), some_consumer) {
            (0..15, _) => self.publish(),
            (15..22, _) => {
                let (number, credit) = (self.number(), self.rng.below(4) as u32);
                let mode = self.mode(ConsumerId(number));
                attach(&mut self.world, self.queue, number, credit, mode);
                self.credits.insert(number, credit);
            }
            (22..40, Some(number)) => {
                let credit = self.rng.below(6) as u32;
                set_credit(&mut self.world, number, credit);
                self.credits.insert(number, credit);
            }
            (40..45, Some(number)) => {
                let end = Command::End { token: None };
                self.world.commands.push(SessionId(number), end);
                self.credits.remove(&number);
                for message in self.messages.values_mut() {
                    message.held.take_if(|it| it.session == SessionId(number));
                }
            }
            (45..50, _) => {
                _ = self.world.ask(ADMIN, |token| Command::Get {
                    token,
                    queue: self.queue,
                    holder: ConsumerId(1),
                    ack_mode: AckMode::Manual,
                    ack_timeout_ms: None,
                })
            }
            // The messages that a batch has under the earlier policy hold no key.
            (50..53, _) if !self.has_batches() => {
                self.header = Some(self.rng.below(3) as usize).filter(|it| *it < HEADERS.len());
                set_policy(&mut self.world, self.header.map(|it| HEADERS[it]));
            }
            (53..55, _) => self.restart(),
            (55..60, _) => return self.check_progress(),
            (60, _) => {
                let queue = self.queue;
                self.world
                    .ask(ADMIN, |token| Command::Purge { token, queue });
                self.messages.retain(|_, message| message.held.is_some());
            }
            _ => self.settle(),
        }
        self.check_deliveries();
    }

    /// The first key is hot, so that it gets long runs.
    fn publish(&mut self) {
        for _ in 0..1 + self.rng.below(30) {
            let mut key = || self.rng.below(8).saturating_sub(3);
            let keys = Some([key(), key()]).filter(|_| self.rng.below(10) > 0);
            let priority = u8::from(self.seed.is_multiple_of(2) && self.rng.below(4) == 0);
            let number = self.number();
            let headers = keys.map_or(String::new(), |[a, b]| format!(" a={a} b={b}"));
            let native = format!("{number}{headers}");
            publish(&mut self.world, self.queue, priority, &native);
            let message = KeyedMessage {
                keys,
                priority,
                held: None,
            };
            self.messages.insert(number, message);
        }
    }

    fn settle(&mut self) {
        for number in Vec::from_iter(self.messages.keys().copied()) {
            let held = &mut self.messages.get_mut(&number).expect("listed").held;
            let Some(delivery) = held.take_if(|_| self.rng.below(2) == 0) else {
                continue;
            };
            let outcome = match self.rng.below(12) {
                0 => DeliveryOutcome::Release,
                1 => DeliveryOutcome::ReleaseFailed,
                2 => DeliveryOutcome::ReleaseCounted,
                3 => DeliveryOutcome::ReleaseUntouched,
                4 => DeliveryOutcome::Expired,
                _ => DeliveryOutcome::Accept,
            };
            if matches!(outcome, DeliveryOutcome::Accept | DeliveryOutcome::Expired) {
                self.messages.remove(&number);
            }
            settle(&mut self.world, &delivery, outcome);
        }
    }

    fn restart(&mut self) {
        self.world.done(ADMIN, |token| Command::Barrier { token });
        match self.rng.below(2) {
            0 => self.world.change_lead(),
            _ => self.world.restart_cold(),
        }
        self.credits.clear();
        self.messages.values_mut().for_each(|it| it.held = None);
    }

    fn check_deliveries(&mut self) {
        for delivery in deliveries(&mut self.world) {
            let name = self.world.message_name(delivery.message);
            let (number, seed) = (name.parse::<u64>().expect("a number"), self.seed);
            let message = &self.messages[&number];
            assert!(message.held.is_none(), "seed {seed}: {number} is held");
            let key = self.key(message);
            let same = self.messages.iter();
            for (at, other) in same.filter(|(_, it)| key.is_some() && self.key(it) == key) {
                let holder = other.held.as_ref().map(|it| it.consumer);
                if holder == Some(delivery.consumer)
                    && self.mode(delivery.consumer) == AckMode::Batched
                {
                    continue;
                }
                assert!(
                    other.held.is_none(),
                    "seed {seed}: {at} holds the key of {number}"
                );
                let is_earlier = *at < number && other.priority >= message.priority;
                assert!(!is_earlier, "seed {seed}: {number} has overtaken {at}");
            }
            if let Some(credit) = self.credits.get_mut(&delivery.consumer.0) {
                *credit -= 1;
            }
            self.messages.get_mut(&number).expect("found").held = Some(delivery);
        }
    }

    fn check_progress(&mut self) {
        if self.has_batches() {
            // Only its consumer can take the messages of an assigned key.
            for (number, credit) in &mut self.credits {
                *credit = u32::MAX;
                set_credit(&mut self.world, *number, *credit);
            }
            self.check_deliveries();
        }
        self.world.tick(DELAY_MS);
        self.check_deliveries();
        if self.credits.values().all(|credit| *credit == 0) {
            return;
        }
        let is_awaited = |it: &Delivery| self.mode(it.consumer) == AckMode::Manual;
        let messages = self.messages.values();
        let held = messages.filter(|it| it.held.as_ref().is_some_and(is_awaited));
        let held: BTreeSet<_> = held.filter_map(|it| self.key(it)).collect();
        for (number, message) in &self.messages {
            let waits = self.key(message).is_some_and(|key| held.contains(&key));
            let seed = self.seed;
            assert!(
                waits || message.held.is_some(),
                "seed {seed}: {number} is left"
            );
        }
    }
}

#[test]
fn keys_have_one_holder_and_keep_their_order() {
    for seed in 0..120 {
        let mut model = KeyModel::new(seed);
        (0..250).for_each(|_| model.step());
        model.check_progress();
    }
}

/// The backlog is longer than the limit of sorted messages.
#[test]
fn a_hot_key_stops_no_other_and_each_key_is_read_once() {
    const MESSAGES: usize = 70_000;
    let mut world = TestNode::new();
    let queue = world.fill_queue(ADMIN, queue("q"), 0, "");
    set_policy(&mut world, Some("k"));
    for number in 0..MESSAGES {
        publish(&mut world, queue, 0, &format!("{number} k=hot"));
        if number % 100 == 99 {
            publish(&mut world, queue, 0, &format!("other k={number}"));
            world.run();
        }
    }
    attach(&mut world, queue, 2, u32::MAX, AckMode::Manual);
    attach(&mut world, queue, 3, u32::MAX, AckMode::Manual);
    let mut held = deliveries(&mut world);
    assert_eq!(held.len(), 1 + MESSAGES / 100);
    for number in 1..1000 {
        settle(&mut world, &held[0], DeliveryOutcome::Accept);
        held = deliveries(&mut world);
        let names = held.iter().map(|it| world.message_name(it.message));
        assert_eq!(Vec::from_iter(names), [number.to_string()]);
    }
    let reads = world.records.filter_reads.get();
    assert_eq!(reads as usize, MESSAGES + MESSAGES / 100);
    assert!(world.node.queue_report(queue).unwrap().waits_for_keys);
}
