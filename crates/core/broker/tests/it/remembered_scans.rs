//! Consumers that select messages in a backlog which earlier ones have scanned.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeliveryOutcome, Destination, Exclusivity,
    Positions, StreamStart,
};
use broker::event::Event;
use broker::filter::{Comparison, Operand, Predicate};
use broker::id::{ConsumerId, Millis, Position, QueueId, SessionId};
use broker::record::{Envelope, Language};
use broker::topology::{QueueSpec, QueueType};
use support::Rng;

use super::test_node::{TestNode, queue};

const CLIENT: SessionId = SessionId(1);

struct Backlog {
    test: TestNode,
    queue: QueueId,
    sent: u64,
    last_consumer: u64,
}

impl Backlog {
    fn new(spec: QueueSpec) -> Backlog {
        let mut test = TestNode::new();
        let queue = test.fill_queue(CLIENT, spec, 0, "");
        Backlog {
            test,
            queue,
            sent: 0,
            last_consumer: 0,
        }
    }

    /// Each message has its number as the property `to`.
    fn of_replies(spec: QueueSpec, count: u64) -> Backlog {
        let mut backlog = Backlog::new(spec);
        for number in 0..count {
            backlog.publish(&number.to_string(), 0, None);
        }
        backlog.test.run();
        backlog
    }

    fn publish(&mut self, to: &str, priority: u8, expires: Option<Millis>) -> u64 {
        let mut envelope = Envelope::new(Language(1), "", "q", self.test.now);
        (envelope.priority, envelope.expires) = (Some(priority), expires);
        envelope.persistent = true;
        let text = format!("{} kind=reply to={to}", self.sent);
        let destinations = [Destination::Queue(self.queue)];
        self.test
            .publish(CLIENT, None, &envelope, &destinations, &text);
        self.sent += 1;
        self.sent - 1
    }

    fn attach(&mut self, to: &[&str], ack_mode: AckMode, credit: u32) -> ConsumerId {
        let is = |name, text| {
            let (name, text) = (Operand::property(name), Operand::text(text));
            Predicate::compare(name, Comparison::Equal, text)
        };
        let alternatives = Predicate::Or(to.iter().map(|to| is("to", to)).collect());
        let options = ConsumerOptions {
            ack_mode,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: Some(Arc::new(is("kind", "reply").and(alternatives))),
            credit: Credit::Set(credit),
            start: StreamStart::First,
            ack_timeout_ms: None,
        };
        self.last_consumer += 1;
        let (consumer, queue) = (ConsumerId(self.last_consumer), self.queue);
        self.test.ask(CLIENT, |token| Command::Attach {
            token,
            consumer,
            queue,
            options,
        });
        consumer
    }

    /// The numbers and positions of the messages that are delivered now.
    fn delivered(&mut self) -> Vec<(u64, Position)> {
        self.test.run();
        let events = std::mem::take(&mut self.test.events).into_iter();
        let found = events.filter_map(|event| match event {
            Event::Deliver(it) => {
                let number = self.test.message_name(it.message).parse().unwrap();
                Some((number, it.position))
            }
            _ => None,
        });
        found.collect()
    }

    /// What a new consumer gets before it leaves.
    fn select(&mut self, to: &[&str], ack_mode: AckMode, credit: u32) -> Vec<(u64, Position)> {
        let consumer = self.attach(to, ack_mode, credit);
        let found = self.delivered();
        self.test
            .done(CLIENT, |token| Command::Detach { token, consumer });
        found
    }

    /// How many messages are read to select one.
    fn reads_for(&mut self, number: u64, ack_mode: AckMode) -> u64 {
        self.test.records.filter_reads.set(0);
        let found = self.select(&[&number.to_string()], ack_mode, 10);
        assert!(found.len() == 1 && found[0].0 == number, "{found:?}");
        self.test.records.filter_reads.get()
    }

    fn settle(&mut self, position: Position, outcome: DeliveryOutcome) {
        let settle = Command::Settle {
            queue: self.queue,
            positions: Positions::One(position),
            outcome,
        };
        self.test.commands.push(CLIENT, settle);
    }

    fn charged_bytes(&self) -> u64 {
        self.test.node.topology().memory().charged_bytes()
    }
}

#[test]
fn a_consumer_gets_the_first_matching_messages_whatever_was_scanned_before() {
    // Long values are hashed by their ends, so these three collide.
    let long = (0..3).map(|middle| format!("{0}{middle}{0}", "x".repeat(300)));
    let values = Vec::from_iter((0..20).map(|number| number.to_string()).chain(long));
    for seed in 0..6 {
        let (mut rng, mut spec) = (Rng::new(seed), queue("q"));
        spec.options.priority_max = Some(2);
        let mut backlog = Backlog::new(spec);
        if seed % 3 == 0 {
            backlog.test.records.resident = Some(Default::default());
        }
        let mut free = BTreeMap::<(Reverse<u8>, u64), (&str, Option<Millis>)>::new();
        let mut held = Vec::new();
        for _ in 0..120 {
            match rng.below(20) {
                action if action < 2 || free.len() < 300 => {
                    for _ in 0..rng.below(500) {
                        let (to, priority) =
                            (&*values[rng.index(23)], rng.choose(&[0, 0, 0, 1, 2]));
                        let expires = rng.one_in(4).then(|| backlog.test.now.plus(2500));
                        let number = backlog.publish(to, priority, expires);
                        free.insert((Reverse(priority), number), (to, expires));
                    }
                }
                2..5 => backlog.test.tick(rng.choose(&[1000, 1000, 1000, 70_000])),
                5 => {
                    let queue = backlog.queue;
                    backlog
                        .test
                        .ask(CLIENT, |token| Command::Purge { token, queue });
                    free.clear();
                }
                6..10 => {
                    for (key, message, position) in held.drain(..) {
                        if rng.one_in(2) {
                            backlog.settle(position, DeliveryOutcome::Accept);
                        } else {
                            backlog.settle(position, DeliveryOutcome::Release);
                            free.insert(key, message);
                        }
                    }
                }
                _ => {
                    let wanted = [(); 2].map(|()| &*values[rng.index(23)]);
                    let browses = held.is_empty() && rng.one_in(2);
                    let mode = [AckMode::Manual, AckMode::Browse][usize::from(browses)];
                    let (credit, now) = (1 + rng.index(60), backlog.test.now);
                    free.retain(|_, (_, expires)| expires.is_none_or(|at| at > now));
                    let matching = free.iter().filter(|(_, (to, _))| wanted.contains(to));
                    let expected = Vec::from_iter(matching.take(credit).map(|(key, _)| *key));
                    let found = backlog.select(&wanted, mode, credit as u32);
                    let numbers = found.iter().map(|(number, _)| number);
                    assert!(numbers.eq(expected.iter().map(|key| &key.1)), "seed {seed}");
                    for (key, (_, position)) in expected.into_iter().zip(found) {
                        if !browses {
                            held.push((key, free.remove(&key).unwrap(), position));
                        }
                    }
                }
            }
            assert_eq!(backlog.delivered(), []);
        }
    }
}

#[test]
fn a_backlog_is_read_once_until_its_hashes_are_unused() {
    let mut backlog = Backlog::of_replies(queue("q"), 5000);
    assert!(backlog.reads_for(4000, AckMode::Manual) >= 5000);
    // A message is read again after its delivery mark.
    assert!(backlog.reads_for(4001, AckMode::Manual) <= 2);
    assert_eq!(backlog.reads_for(4002, AckMode::Browse), 1);
    backlog.test.tick(20_000);
    let charged = backlog.charged_bytes();
    backlog.test.tick(60_000);
    let freed = charged - backlog.charged_bytes();
    assert!((2 * 4 * 5000..2 * 5 * 5000).contains(&freed), "{freed}");
    assert!(backlog.reads_for(4003, AckMode::Manual) > 4000);
}

#[test]
fn the_hashes_are_dropped_when_memory_is_short() {
    let mut backlog = Backlog::of_replies(queue("q"), 5000);
    backlog.reads_for(4000, AckMode::Manual);
    let charged = backlog.charged_bytes();
    let account = backlog.test.node.topology().memory().clone();
    account.set_exact_limit(2 * charged);
    backlog.test.run();
    assert!(account.charged_bytes() < charged - 30_000);
    account.set_limit(None);
    assert!(backlog.reads_for(4001, AckMode::Manual) > 4000);
}

#[test]
fn many_consumers_read_a_burst_of_messages_about_once() {
    const CONSUMERS: u64 = 200;
    for queue_type in [QueueType::Classic, QueueType::Stream] {
        let mut backlog = Backlog::new(QueueSpec {
            queue_type,
            ..queue("q")
        });
        for number in 0..CONSUMERS {
            backlog.attach(&[&number.to_string()], AckMode::Manual, 100);
        }
        backlog.test.run();
        backlog.test.records.filter_reads.set(0);
        for number in 0..5 * CONSUMERS {
            backlog.publish(&(number * 7 % CONSUMERS).to_string(), 0, None);
        }
        assert_eq!(backlog.delivered().len() as u64, 5 * CONSUMERS);
        let reads = backlog.test.records.filter_reads.get();
        assert!(reads <= 4 * 5 * CONSUMERS, "{queue_type:?}: {reads}");
    }
}
