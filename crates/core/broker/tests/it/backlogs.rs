//! Publishers wait when their messages have used up the memory of a holder, and go on when it is free again.

use std::sync::Arc;

use broker::command_batch::{Command, Destination};
use broker::id::{Durability, QueueId, SessionId};
use broker::memory::BlockCause;
use broker::record::{Envelope, Language};
use broker::topology::{
    DeduplicationSpec, KeyRetention, KeyWindowSpec, QueueOptions, QueueSpec, TopologyChange,
};

use super::memory::{ANN, BOB, log_in};
use super::test_node::{SyncMode, TestNode, queue};

const LIMIT: u64 = 2 << 20;
const BATCH: usize = 100;

fn limited() -> TestNode {
    let test = TestNode::new();
    test.node.topology().memory().set_exact_limit(LIMIT);
    test
}

fn keyed(test: &mut TestNode, retention: KeyRetention) -> Destination {
    with_keys(test, queue("q"), retention)
}

fn with_keys(test: &mut TestNode, spec: QueueSpec, retention: KeyRetention) -> Destination {
    let property = "id".into();
    let options = QueueOptions {
        deduplication: Some(Arc::new(DeduplicationSpec {
            property,
            retention,
        })),
        ..QueueOptions::default()
    };
    let spec = QueueSpec { options, ..spec };
    Destination::Queue(test.fill_queue(ANN, spec, 0, ""))
}

fn window(keys_max: u64, ttl_ms: Option<u64>) -> KeyRetention {
    KeyRetention::Window(KeyWindowSpec {
        keys_max,
        ttl_ms,
        ttl_property: None,
    })
}

fn send(test: &mut TestNode, by: SessionId, to: &[Destination], count: usize) {
    let envelope = Envelope::new(Language(1), "", "q", test.now);
    for _ in 0..count {
        let body = format!("m id={}", test.token().0);
        test.publish(by, None, &envelope, to, &body);
    }
    test.run();
    test.events.clear();
}

fn is_blocked(test: &TestNode, session: SessionId) -> bool {
    let topology = test.node.topology();
    let holder = topology.memory().of_session(session).unwrap();
    let blocked = topology.blocked_publishers();
    blocked.contains(session, Some(holder.user()))
}

fn causes(test: &TestNode) -> Vec<BlockCause> {
    let blocked = test.node.topology().blocked_publishers();
    blocked.causes.iter().copied().collect()
}

/// Returns the number of messages. No time passes.
fn send_until_blocked(test: &mut TestNode, by: SessionId, to: &[Destination]) -> usize {
    let batches = (1..1_000).find(|_| {
        send(test, by, to, BATCH);
        is_blocked(test, by)
    });
    let charged = test.node.topology().memory().charged_bytes();
    assert!((LIMIT / 2..LIMIT).contains(&charged), "{charged}");
    batches.expect("the publisher is blocked") * BATCH
}

fn delete(test: &mut TestNode, name: &str) {
    let (namespace, change) = (
        test.namespace,
        TopologyChange::DeleteQueue { name: name.into() },
    );
    test.done(ANN, |token| Command::change(token, namespace, change));
    test.tick(2_000);
}

#[test]
fn keys_block_their_publisher_and_no_other() {
    let mut test = limited();
    let _users = log_in(&test);
    let full = [keyed(&mut test, KeyRetention::WhileQueued)];
    let other = [Destination::Queue(test.fill_queue(
        ANN,
        queue("other"),
        0,
        "",
    ))];
    // The holder of the queue is not the publisher.
    send_until_blocked(&mut test, BOB, &full);
    send(&mut test, ANN, &full, BATCH);
    send(&mut test, ANN, &other, 1_000);
    test.tick(2_000);
    send(&mut test, ANN, &other, 1_000);
    assert!(is_blocked(&test, BOB) && !is_blocked(&test, ANN));
    let met = &test.node.topology().limits_met().report()[0];
    assert_eq!(met.limit.name, "memory for waiting messages");
    assert_eq!(met.party.subject.as_deref(), Some("q"));
    assert_eq!(causes(&test), [BlockCause::Queue(test.queue("q"))]);
    delete(&mut test, "q");
    assert!(test.node.topology().blocked_publishers().is_empty());
}

#[test]
fn keys_that_wait_for_the_disk_block_their_publisher() {
    let mut test = limited();
    let _users = log_in(&test);
    let full = [keyed(&mut test, KeyRetention::WhileQueued)];
    test.durability = SyncMode::OnRequest;
    send_until_blocked(&mut test, ANN, &full);
    let account = test.node.topology().memory().clone();
    let before = account.charged_bytes();
    test.sync();
    test.tick(2_000);
    let after = account.charged_bytes();
    assert!((before..LIMIT).contains(&after), "{before} {after}");
    delete(&mut test, "q");
    test.sync();
    test.tick(2_000);
    assert!(test.node.topology().blocked_publishers().is_empty());
}

#[test]
fn keys_stop_in_time_if_the_free_memory_has_just_shrunk() {
    let mut test = TestNode::new();
    test.node.topology().memory().set_exact_limit(64 * LIMIT);
    let _users = log_in(&test);
    let full = [keyed(&mut test, KeyRetention::WhileQueued)];
    // This message starts a pass of the survey, which sees plenty.
    test.tick(2_000);
    test.tick(2_000);
    send(&mut test, ANN, &full, 1);
    test.node.topology().memory().set_exact_limit(LIMIT);
    send_until_blocked(&mut test, ANN, &full);
}

#[test]
fn reconnecting_does_not_help() {
    let mut test = limited();
    let _users = log_in(&test);
    let full = [keyed(&mut test, KeyRetention::WhileQueued)];
    send_until_blocked(&mut test, ANN, &full);
    let account = test.node.topology().memory().clone();
    let is_stopped = (10..20).map(SessionId).any(|session| {
        let _holder = account.open_session(session, &"ann".into(), test.namespace);
        let was_blocked = is_blocked(&test, session);
        send(&mut test, session, &full, BATCH);
        was_blocked
    });
    assert!(is_stopped && !is_blocked(&test, BOB));
}

#[test]
fn volatile_messages_in_several_queues_block_their_publisher() {
    let mut test = limited();
    let _users = log_in(&test);
    let queues: [QueueId; 2] = ["a", "b"]
        .map(|name| test.fill_queue(ANN, QueueSpec::new(name, Durability::Volatile), 0, ""));
    send_until_blocked(&mut test, ANN, &queues.map(Destination::Queue));
    ["a", "b"].iter().for_each(|name| delete(&mut test, name));
    assert!(!is_blocked(&test, ANN));
}

#[test]
fn a_window_blocks_only_while_it_would_grow() {
    let mut test = limited();
    let _users = log_in(&test);
    let expiring = [keyed(&mut test, window(1 << 20, Some(60_000)))];
    let count = send_until_blocked(&mut test, ANN, &expiring);
    test.tick(50_000);
    assert_eq!(causes(&test), [BlockCause::Keys(test.queue("q"))]);
    assert!(is_blocked(&test, ANN));
    test.tick(12_000);
    assert!(!is_blocked(&test, ANN));
    assert!(send_until_blocked(&mut test, ANN, &expiring) > count / 2);
    delete(&mut test, "q");

    let full = [keyed(&mut test, window(5_000, None))];
    send(&mut test, ANN, &full, 5_000);
    test.node.topology().memory().set_exact_limit(LIMIT / 2);
    test.tick(2_000);
    send(&mut test, ANN, &full, 1_000);
    assert!(!is_blocked(&test, ANN));
}

#[test]
fn a_window_that_never_expires_forgets_its_oldest_keys_to_end_a_block() {
    for durability in [Durability::Durable, Durability::Volatile] {
        let mut test = limited();
        let _users = log_in(&test);
        let spec = QueueSpec::new("q", durability);
        let endless = [with_keys(&mut test, spec, window(1 << 20, None))];
        let id = test.queue("q");
        let is_stored = |test: &mut TestNode, body: &str| {
            let ready = |test: &TestNode| test.node.queue_report(id).unwrap().status.ready;
            let (before, envelope) = (ready(test), Envelope::new(Language(1), "", "q", test.now));
            test.publish(BOB, None, &envelope, &endless, body);
            test.run();
            ready(test) > before
        };
        assert!(is_stored(&mut test, "m id=oldest"));
        let count = send_until_blocked(&mut test, ANN, &endless) as u64;
        assert!(is_stored(&mut test, "m id=newest"));
        (0..9).for_each(|_| test.tick(1_000));
        assert!(is_blocked(&test, ANN) && !is_stored(&mut test, "m id=oldest"));
        (0..9).for_each(|_| test.tick(1_000));
        assert!(!is_blocked(&test, ANN));
        let met = &test.node.topology().limits_met().report()[0];
        assert_eq!(met.limit.name, "memory for de-duplication keys");
        assert!(met.times < count / 2, "{} of {count}", met.times);
        assert!(is_stored(&mut test, "m id=oldest") && !is_stored(&mut test, "m id=newest"));
        test.compare_with_replay();
    }
}

#[test]
fn delayed_messages_block_their_publisher_until_memory_is_free() {
    const TWO_WEEKS_MS: u64 = 14 * 24 * 3_600_000;
    let mut test = limited();
    let _users = log_in(&test);
    let is_stopped = (1..400).any(|number| {
        // Each has a bucket of its own, whose last page stays in memory.
        let timer = [Destination::Timer(test.now.plus(number * TWO_WEEKS_MS))];
        send(&mut test, ANN, &timer, 300);
        test.tick(100);
        is_blocked(&test, ANN)
    });
    assert!(is_stopped && test.node.topology().memory().charged_bytes() < LIMIT);
    test.node.topology().memory().set_exact_limit(2 * LIMIT);
    test.tick(2_000);
    assert!(!is_blocked(&test, ANN));
}
