//! Random commands on the volatile shard: each message is released exactly once, when the last
//! queue that holds it removes it.

use std::collections::BTreeSet;

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeleteCondition, DeliveryOutcome, Destination,
    Exclusivity, Positions, StreamStart,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{ConsumerId, Durability, NamespaceId, Position, QueueId, SessionId};
use broker::record::{Envelope, Language};
use broker::topology::{DeadLetter, QueueOptions, QueueSpec, TopologyChange};
use support::Rng;

use super::test_node::{TestNode, queue};

const SEEDS: u64 = 150;
const STEPS: u64 = 150;
const SPILLING_SEEDS: u64 = 8;
const NAMES: [&str; 4] = ["a", "b", "c", "dlq"];
const SESSION: SessionId = SessionId(1);

struct VolatileHarness {
    world: TestNode,
    rng: Rng,
    /// The maximum number of messages published at a time.
    burst: u64,
    next: u64,
    next_consumer: u64,
    held: BTreeSet<(QueueId, Position)>,
}

#[test]
fn everything_is_released_once() {
    for seed in 0..SEEDS {
        let mut harness = VolatileHarness::begin(TestNode::new(), seed, 6);
        for _ in 0..STEPS {
            harness.step();
            harness.world.run();
            harness.check_events();
        }
        harness.finish(seed);
    }
}

/// The same with hundreds of messages at a time, and almost no pages and records in memory.
#[test]
fn spilled_messages_are_released_once() {
    let mut pages_max = 0;
    for seed in 0..SPILLING_SEEDS {
        let mut world = TestNode::new();
        world.volatile_pages_max = Some(2);
        world.records.resident = Some(BTreeSet::new());
        let mut harness = VolatileHarness::begin(world, seed, 200);
        for _ in 0..STEPS {
            harness.step();
            harness.world.run();
            harness.check_events();
            pages_max = pages_max.max(harness.world.volatile_pages());
        }
        harness.finish(seed);
    }
    assert!(pages_max > 8, "only {pages_max} pages were spilled");
}

/// Messages whose record or index page is damaged are dropped, and the others are delivered.
#[test]
fn damaged_messages_hold_up_no_queue() {
    for seed in 0..SPILLING_SEEDS {
        let mut world = TestNode::new();
        world.volatile_pages_max = Some(2);
        world.records.resident = Some(BTreeSet::new());
        let mut harness = VolatileHarness::begin(world, seed, 200);
        for step in 0..STEPS {
            harness.world.is_spill_damaged = step % 10 == 0;
            harness.step();
            harness.world.run();
            harness.check_events();
        }
        harness.world.is_spill_damaged = true;
        harness
            .world
            .commands
            .push(SESSION, Command::End { token: None });
        for name in NAMES {
            harness.drain(name);
        }
    }
}

impl VolatileHarness {
    /// Consumes everything that can be read.
    fn drain(&mut self, name: &str) {
        let consumer = ConsumerId(self.next_consumer);
        self.next_consumer += 1;
        let options = ConsumerOptions {
            ack_mode: AckMode::Auto,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::Unlimited,
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let queue = self.world.queue(name);
        self.world.ask(SESSION, |token| Command::Attach {
            token,
            consumer,
            queue,
            options,
        });
        self.world.run();
        let status = self
            .world
            .done(SESSION, |token| Command::Status { token, queue });
        let Some(Ok(CommandAnswer::Status(status))) = status else {
            panic!("{status:?}");
        };
        assert_eq!((status.ready, status.unsettled), (0, 0), "{name}");
    }

    fn begin(world: TestNode, seed: u64, burst: u64) -> VolatileHarness {
        let rng = Rng::mmix(seed);
        let mut harness = VolatileHarness {
            world,
            rng,
            burst,
            next: 0,
            next_consumer: 1,
            held: BTreeSet::new(),
        };
        NAMES.iter().for_each(|name| harness.declare(name));
        harness
    }

    /// All queues dead-letter expired and rejected messages into the last one, which keeps them.
    fn declare(&mut self, name: &str) {
        let lives = name != "dlq";
        let dead_letter = lives.then(|| DeadLetter {
            address: "".into(),
            key: Some("dlq".into()),
            persistent_only: false,
            create_queue: false,
        });
        let message_ttl_ms = (name == "b").then_some(5000);
        let spec = QueueSpec {
            durability: Durability::Volatile,
            options: QueueOptions {
                message_ttl_ms,
                dead_letter,
                ..QueueOptions::default()
            },
            ..queue(name)
        };
        let change = TopologyChange::DeclareQueue(spec);
        let result = self.world.done(SESSION, |token| {
            Command::change(token, NamespaceId::DEFAULT, change)
        });
        assert!(matches!(result, Some(Ok(_))), "{result:?}");
    }

    fn step(&mut self) {
        let name = NAMES[self.rng.below(NAMES.len() as u64) as usize];
        match self.rng.below(100) {
            0..40 => (0..self.rng.below(self.burst)).for_each(|_| self.publish()),
            40..50 => self.attach(name),
            50..75 => self.settle(),
            75..82 => {
                let queue = self.world.queue(name);
                self.world
                    .ask(SESSION, |token| Command::Purge { token, queue });
                self.world
                    .ask(SESSION, |token| Command::Purge { token, queue });
                // Undelivered messages can be settled, too; some are settled twice.
                let position = Position(self.rng.below(self.next + 1));
                self.world.commands.push(
                    SESSION,
                    Command::Settle {
                        queue,
                        positions: Positions::One(position),
                        outcome: DeliveryOutcome::Accept,
                    },
                );
            }
            82..86 => {
                // Published in the same batch in which the queue is deleted: stored, but in no
                // queue.
                self.publish();
                let condition = DeleteCondition::default();
                self.world.ask(SESSION, |token| Command::DeleteQueue {
                    token,
                    namespace: NamespaceId::DEFAULT,
                    name: name.into(),
                    condition,
                });
                self.publish();
                self.world.run();
                self.check_events();
                self.declare(name);
            }
            86..94 => self.world.tick(2000),
            _ => self
                .world
                .commands
                .push(SESSION, Command::End { token: None }),
        }
    }

    fn publish(&mut self) {
        let mut destinations: Vec<_> = Vec::new();
        for name in NAMES {
            if self.rng.below(2) == 0 {
                destinations.push(Destination::Queue(self.world.queue(name)));
            }
        }
        if destinations.is_empty() {
            return;
        }
        let native = self.next.to_string();
        self.next += 1;
        let envelope = Envelope::new(Language(1), "", "", self.world.now);
        self.world
            .publish(SESSION, None, &envelope, &destinations, &native);
    }

    fn attach(&mut self, name: &str) {
        let consumer = ConsumerId(self.next_consumer);
        self.next_consumer += 1;
        let mode = if self.rng.below(3) == 0 {
            AckMode::Auto
        } else {
            AckMode::Manual
        };
        let credit = Credit::Set(self.rng.below(5) as u32);
        let (sharing, priority, filter) = (Exclusivity::Shared, 0, None);
        let options = ConsumerOptions {
            ack_mode: mode,
            exclusivity: sharing,
            priority,
            filter,
            credit,
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let queue = self.world.queue(name);
        self.world.ask(SESSION, |token| Command::Attach {
            token,
            consumer,
            queue,
            options,
        });
    }

    fn settle(&mut self) {
        for _ in 0..1 + self.rng.below(4) {
            let Some((queue, position)) = self.held.pop_first() else {
                return;
            };
            let outcome = match self.rng.below(5) {
                0 | 1 => DeliveryOutcome::Accept,
                2 => DeliveryOutcome::Release,
                3 => DeliveryOutcome::ReleaseCounted,
                _ => DeliveryOutcome::Reject {
                    fallback: None,
                    cause: None,
                },
            };
            let positions = Positions::One(position);
            self.world.commands.push(
                SESSION,
                Command::Settle {
                    queue,
                    positions,
                    outcome,
                },
            );
        }
    }

    fn check_events(&mut self) {
        for event in std::mem::take(&mut self.world.events) {
            if let Event::Deliver(delivery) = event {
                self.held.insert((delivery.queue, delivery.position));
            }
        }
    }

    /// When all queues are deleted, every message must be released.
    fn finish(mut self, seed: u64) {
        for name in NAMES {
            let condition = DeleteCondition::default();
            self.world.ask(SESSION, |token| Command::DeleteQueue {
                token,
                namespace: NamespaceId::DEFAULT,
                name: name.into(),
                condition,
            });
        }
        self.world.run();
        assert!(self.next > 0);
        assert_eq!(
            self.world.records.volatile.len(),
            0,
            "seed {seed}: messages were never released"
        );
        assert_eq!(
            self.world.volatile_pages(),
            0,
            "seed {seed}: pages that nothing refers to"
        );
        assert!(
            self.world.node.deadline().is_none(),
            "seed {seed}: there is nothing to wait for"
        );
    }
}
