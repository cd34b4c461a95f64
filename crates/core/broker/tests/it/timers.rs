//! Delayed messages: they never fire early, they fire in order, none is lost, and few of their
//! pages are in memory.

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, Destination, Exclusivity, StreamStart,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{ConsumerId, Millis, NamespaceId, SessionId, Token};
use broker::record::{Envelope, Language};
use broker::topology::TopologyChange;
use support::Rng;

use super::test_node::{START, SyncMode, TestNode, queue};

const SESSION: SessionId = SessionId(1);
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// A node with one queue, and a consumer that receives everything.
struct TimerHarness {
    world: TestNode,
    consumers: u64,
    next: u64,
    /// Delayed messages, by due time.
    kept: BTreeSet<(Millis, u64)>,
    due: BTreeMap<u64, Millis>,
    /// Not confirmed yet.
    sent: BTreeMap<Token, u64>,
    /// Messages delivered since the last check.
    came: Vec<(Millis, u64)>,
}

impl TimerHarness {
    fn new() -> TimerHarness {
        let mut world = TestNode::new();
        let change = TopologyChange::DeclareQueue(queue("jobs"));
        let made = world.done(SESSION, |token| {
            Command::change(token, NamespaceId::DEFAULT, change)
        });
        assert!(matches!(made, Some(Ok(_))));
        let mut harness = TimerHarness {
            world,
            consumers: 0,
            next: 0,
            kept: BTreeSet::new(),
            due: BTreeMap::new(),
            sent: BTreeMap::new(),
            came: Vec::new(),
        };
        harness.attach();
        harness
    }

    fn attach(&mut self) {
        self.consumers += 1;
        let consumer = ConsumerId(self.consumers);
        let options = ConsumerOptions {
            ack_mode: AckMode::Auto,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::Unlimited,
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let queue = self.world.queue("jobs");
        self.world.ask(SESSION, |token| Command::Attach {
            token,
            consumer,
            queue,
            options,
        });
        self.run();
    }

    fn publish(&mut self, due: Millis) {
        let number = self.next;
        self.next += 1;
        let mut envelope = Envelope::new(Language(1), "", "jobs", self.world.now);
        envelope.persistent = true;
        let token = self.world.token();
        let destination = [Destination::Timer(due)];
        let name = number.to_string();
        self.world
            .publish(SESSION, Some(token), &envelope, &destination, &name);
        self.sent.insert(token, number);
        self.due.insert(number, due);
    }

    fn run(&mut self) {
        self.world.run();
        for event in std::mem::take(&mut self.world.events) {
            match event {
                Event::Stored { token, .. } => {
                    if let Some(number) = self.sent.remove(&token) {
                        self.kept.insert((self.due[&number], number));
                    }
                }
                Event::Deliver(delivery) => {
                    let name = self.world.message_name(delivery.message);
                    self.came
                        .push((self.world.now, name.parse().expect("a number")));
                }
                Event::Done { .. } | Event::Changed(_) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    /// Advances the clock, stopping at each deadline, and returns the delivered messages.
    fn pass(&mut self, ms: u64) -> Vec<(Millis, u64)> {
        let end = self.world.now.plus(ms);
        while let Some(at) = self.world.node.deadline()
            && at < end
        {
            self.world.now = at.max(self.world.now.plus(1));
            self.run();
        }
        self.world.now = end;
        self.run();
        std::mem::take(&mut self.came)
    }

    /// The same without crashes: checks that each message arrives on time and in order.
    fn pass_exactly(&mut self, ms: u64) {
        let end = self.world.now.plus(ms);
        let came = self.pass(ms);
        let later = self.kept.split_off(&(end.plus(1), 0));
        let expected: Vec<_> = std::mem::replace(&mut self.kept, later)
            .into_iter()
            .collect();
        assert_eq!(came.len(), expected.len());
        for (came, expected) in came.into_iter().zip(expected) {
            assert_eq!(came, expected, "when and what came, when and what was due");
        }
    }

    /// Checks that every message arrived, ordered by due time.
    fn came_in_order(&mut self) {
        let came = std::mem::take(&mut self.came).into_iter();
        let came: Vec<u64> = came.map(|(_, number)| number).collect();
        let kept = std::mem::take(&mut self.kept).into_iter();
        let expected: Vec<u64> = kept.map(|(_, number)| number).collect();
        assert_eq!(came.len(), expected.len());
        assert!(came == expected, "in the order of their times");
    }

    fn checkpoint(&mut self) {
        self.world.sync();
        self.run();
        self.world.checkpoint();
    }

    fn crash(&mut self) {
        self.world.crash();
        self.sent.clear();
        self.attach();
    }

    fn change_lead(&mut self) {
        self.world.change_lead();
        self.sent.clear();
        self.attach();
    }
}

#[test]
fn each_message_fires_when_it_is_due() {
    for seed in 0..20 {
        let mut harness = TimerHarness::new();
        let mut rng = Rng::mmix(seed);
        for _ in 0..30 {
            for _ in 0..rng.below(40) {
                let reach = 1 << (1 + rng.below(31));
                let due = harness.world.now.plus(1 + rng.below(reach));
                harness.publish(due);
            }
            harness.run();
            match rng.below(6) {
                0 => harness.checkpoint(),
                1 => harness.crash(),
                2 => harness.change_lead(),
                _ => {
                    let reach = 1 << (1 + rng.below(26));
                    harness.pass_exactly(rng.below(reach));
                }
            }
        }
        harness.pass_exactly(30 * DAY_MS);
        assert!(harness.kept.is_empty());
        harness.world.compare_with_replay();
    }
}

/// A crash loses log entries at any point between two buckets. Confirmed messages still arrive in
/// order and never early. They arrive twice only if the crash lost the fact that they fired.
#[test]
fn a_crash_between_two_buckets_loses_nothing() {
    for seed in 0..12 {
        let mut harness = TimerHarness::new();
        let mut rng = Rng::mmix(seed);
        let mut seen = BTreeSet::new();
        for _ in 0..1500 {
            let due = START.plus(HOUR_MS + rng.below(20_000));
            harness.publish(due);
        }
        harness.run();
        assert!(harness.sent.is_empty() && harness.kept.len() == 1500);
        if seed % 2 == 0 {
            harness.checkpoint();
            harness.crash();
            harness.world.records.resident = Some(BTreeSet::new());
        }
        harness.world.durability = SyncMode::OnRequest;
        let mut note = |came: Vec<(Millis, u64)>, due: &BTreeMap<u64, Millis>| {
            for (at, number) in came {
                assert!(at >= due[&number], "seed {seed}: {number} is early");
                seen.insert(number);
            }
        };
        harness.pass(HOUR_MS - 10_000);
        for _ in 0..30 {
            let came = harness.pass(rng.below(3_000));
            note(came, &harness.due);
            match rng.below(4) {
                0 => harness.checkpoint(),
                1 => {
                    harness.crash();
                    harness.world.durability = SyncMode::OnRequest;
                }
                _ => {
                    let frames = rng.below(harness.world.unsynced() as u64 + 1);
                    harness.world.sync_some(frames as usize);
                }
            }
        }
        harness.world.durability = SyncMode::Immediate;
        harness.world.sync();
        let came = harness.pass(HOUR_MS);
        note(came, &harness.due);
        assert_eq!(seen.len(), 1500, "seed {seed}");
        harness.world.compare_with_replay();
        let status = harness.world.node.deadline();
        assert!(
            status.is_none_or(|at| at > harness.world.now),
            "seed {seed}"
        );
    }
}

/// After a long downtime, all overdue messages fire at once, ordered by due time.
#[test]
fn overdue_messages_fire_in_order() {
    let mut harness = TimerHarness::new();
    let mut rng = Rng::mmix(1);
    for _ in 0..6000 {
        let due = harness.world.now.plus(1 + rng.below(40 * DAY_MS));
        harness.publish(due);
    }
    harness.checkpoint();
    harness.crash();
    harness.world.now = START.plus(50 * DAY_MS);
    harness.run();
    harness.came_in_order();
    harness.world.compare_with_replay();
}

/// Every delayed message is listed, though most pages are on disk and messages are rescheduled
/// meanwhile.
#[test]
fn delayed_messages_can_be_listed() {
    let mut harness = TimerHarness::new();
    let mut rng = Rng::mmix(1);
    for _ in 0..6000 {
        let due = harness.world.now.plus(HOUR_MS + rng.below(40 * DAY_MS));
        harness.publish(due);
    }
    harness.run();
    harness.checkpoint();
    harness.crash();
    let (mut listed, mut from) = (BTreeSet::new(), None);
    loop {
        let answer = harness.world.done(SESSION, |token| Command::ListDelayed {
            token,
            from,
            messages_max: 100,
        });
        let Some(Ok(CommandAnswer::Delayed(list))) = answer else {
            panic!("{answer:?}");
        };
        assert!(list.messages.len() <= 100);
        let named = list.messages.iter().map(|one| {
            let name = harness.world.message_name(one.message);
            (one.due, name.parse().expect("a number"))
        });
        listed.extend(named);
        from = list.next;
        if from.is_none() {
            break;
        }
        harness.pass(4 * HOUR_MS);
    }
    let waiting = harness.kept.split_off(&(harness.world.now, 0));
    assert!(waiting.len() > 3000 && listed.is_superset(&waiting));
}

/// A bucket with pages in the page file is read completely and sorted before its first message
/// fires.
#[test]
fn a_bucket_is_read_completely_before_it_fires() {
    let mut harness = TimerHarness::new();
    let mut rng = Rng::mmix(1);
    // The start of a finest bucket.
    let start = Millis((START.0 >> 6 << 6) + 3200);
    for _ in 0..6000 {
        harness.publish(start.plus(rng.below(64)));
    }
    harness.checkpoint();
    harness.crash();
    harness.world.now = START.plus(5000);
    harness.run();
    harness.came_in_order();
}

/// 200,000 messages are delayed by up to two days. Only the pages that are being read or
/// rescheduled are in memory.
#[test]
fn many_timers_need_few_pages_in_memory() {
    const COUNT: u64 = 200_000;
    const PAGES_MAX: usize = 96;
    let mut harness = TimerHarness::new();
    let mut rng = Rng::mmix(1);
    for _ in 0..COUNT {
        let due = harness.world.now.plus(HOUR_MS + rng.below(2 * DAY_MS));
        harness.publish(due);
    }
    harness.run();
    assert!(harness.world.node.resident_pages() > COUNT as usize / 512 - 100);
    harness.checkpoint();
    let state = harness.world.state_bytes();
    assert!(state < 400_000, "a checkpoint of {state} bytes");
    harness.crash();
    assert_eq!(harness.world.node.resident_pages(), 0);
    harness.world.resident_max = Some(0);
    harness.pass_exactly(3 * HOUR_MS + 60_000);
    let most = harness.world.resident_max;
    assert!(most < Some(PAGES_MAX), "{most:?} pages");
}

/// Rescheduled messages fill pages that only a checkpoint can spill, so the node requests one.
#[test]
fn rescheduled_buckets_request_a_checkpoint() {
    const COUNT: u64 = 140_000;
    let mut harness = TimerHarness::new();
    // All in one bucket of 2¹⁸ ms, which is rescheduled twice before the first message is due.
    let start = Millis(START.plus(10 * HOUR_MS).0 >> 18 << 18);
    for number in 0..COUNT {
        harness.publish(start.plus(70_000 + number));
    }
    harness.checkpoint();
    harness.crash();
    assert_eq!(harness.pass(start.0 - START.0 - 1), []);
    assert!(!harness.world.node.wants_checkpoint());
    assert_eq!(harness.pass(1), []);
    assert!(harness.world.node.wants_checkpoint());
    assert!(harness.world.node.resident_pages() > 200);
    harness.checkpoint();
    assert!(!harness.world.node.wants_checkpoint());
    harness.pass_exactly(71_000);
    harness.world.compare_with_replay();
}

#[test]
fn delays_can_last_for_years() {
    let mut harness = TimerHarness::new();
    for years in 1..=30 {
        let due = harness.world.now.plus(years * 365 * DAY_MS + years);
        harness.publish(due);
    }
    harness.run();
    harness.checkpoint();
    harness.crash();
    for _ in 0..31 {
        harness.pass_exactly(365 * DAY_MS);
    }
    assert!(harness.kept.is_empty());
    harness.world.compare_with_replay();
}

/// A record that is no longer in the log does not block other messages.
#[test]
fn an_unreadable_message_does_not_block_others() {
    let mut harness = TimerHarness::new();
    for after in [10, 20, 30] {
        harness.publish(START.plus(after));
    }
    harness.run();
    let first = *harness.world.records.log.keys().next().expect("a record");
    harness.world.records.log.remove(&first);
    harness.world.records.resident = Some(BTreeSet::new());
    let came: Vec<_> = harness.pass(100).into_iter().map(|(_, n)| n).collect();
    assert_eq!(came, [1, 2]);
    harness.world.compare_with_replay();
}
