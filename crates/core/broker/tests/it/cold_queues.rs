//! Queues whose messages are not in memory, after a restart.

use std::collections::BTreeSet;

use broker::command_batch::{AckMode, Command};
use broker::event::{CommandAnswer, Event};
use broker::id::{ConsumerId, QueueId, SessionId};
use broker::topology::{QueueOptions, QueueSpec};

use super::test_node::{TestNode, queue};

const SESSION: SessionId = SessionId(7);
const MINUTE_MS: u64 = 60_000;

/// The cache is too small for the first messages of all queues.
#[test]
fn each_of_many_cold_queues_progresses() {
    const QUEUES: u64 = 60;
    const MESSAGES: usize = 600;
    let mut world = TestNode::new();
    for number in 0..QUEUES {
        world.fill_queue(SESSION, queue(&format!("q{number}")), MESSAGES, "m");
    }
    world.restart_cold();
    world.cached_records_max = 4096;
    // A queue that is alone is read faster.
    world.held_loads = Some(Vec::new());
    for number in 0..QUEUES {
        let queue = world.queue(&format!("q{number}"));
        world.attach(SESSION, ConsumerId(number), queue, AckMode::Manual);
    }
    world.load_held();
    world.tick(MINUTE_MS);
    let delivered = world.events.iter().filter_map(|event| match event {
        Event::Deliver(delivery) => Some(delivery.queue),
        _ => None,
    });
    let delivered: Vec<QueueId> = delivered.collect();
    assert_eq!(delivered.len(), QUEUES as usize * MESSAGES);
    let first_half: BTreeSet<_> = delivered[..delivered.len() / 2].iter().collect();
    assert_eq!(first_half.len(), QUEUES as usize, "some waited for others");
}

/// Otherwise, a consumer that has fallen behind busy producers never catches up.
#[test]
fn a_cold_queue_is_read_in_large_steps() {
    const MESSAGES: usize = 3000;
    let mut world = TestNode::new();
    let cold = world.fill_queue(SESSION, queue("cold"), MESSAGES, "m");
    world.restart_cold();
    world.attach(SESSION, ConsumerId(1), cold, AckMode::Manual);
    world.run();
    let delivered = world.events.iter();
    let delivered = delivered.filter(|event| matches!(event, Event::Deliver(_)));
    assert_eq!(delivered.count(), MESSAGES);
    assert!(world.delivered_max >= 900, "{}", world.delivered_max);
}

/// A busy queue whose messages are in memory delivers as much as a step allows.
#[test]
fn a_cold_queue_progresses_beside_a_busy_one() {
    const BUSY_MESSAGES: usize = 100;
    let mut world = TestNode::new();
    let cold = world.fill_queue(SESSION, queue("cold"), 300, "m");
    world.restart_cold();
    world.records.cold_until = world.entries.last().map(|entry| entry.index);
    let body = "x".repeat(512 << 10);
    let busy = world.fill_queue(SESSION, queue("busy"), BUSY_MESSAGES, &body);
    for (number, queue) in (0..).zip([busy, cold]) {
        world.attach(SESSION, ConsumerId(number), queue, AckMode::Manual);
    }
    world.run();
    let delivered = world.events.iter().filter_map(|event| match event {
        Event::Deliver(delivery) => Some(delivery.queue),
        _ => None,
    });
    let delivered: Vec<QueueId> = delivered.collect();
    let first = delivered.iter().position(|queue| *queue == cold);
    let first = first.expect("a message of the cold queue");
    assert!(first < BUSY_MESSAGES / 2, "{first} messages before");
    assert_eq!(delivered.len(), BUSY_MESSAGES + 300);
}

/// The sizes of messages are estimated while their page of the index is on disk.
#[test]
fn a_limit_in_bytes_holds_after_a_restart() {
    const MESSAGES: usize = 1300;
    const BODY_BYTES: usize = 1000;
    let limited = QueueSpec {
        options: QueueOptions {
            body_bytes_max: Some((MESSAGES * BODY_BYTES) as u64),
            ..QueueOptions::default()
        },
        ..queue("limited")
    };
    let body = "x".repeat(BODY_BYTES);
    let mut world = TestNode::new();
    let queue = world.fill_queue(SESSION, limited, MESSAGES, &body);
    assert_eq!(ready(&mut world, queue), MESSAGES as u64);
    world.restart_cold();
    world.publish_many(SESSION, queue, MESSAGES / 2, &body);
    let ready = ready(&mut world, queue) as f64 / MESSAGES as f64;
    assert!((0.85..1.15).contains(&ready), "{ready} of the limit");
    world.compare_with_replay();
}

fn ready(world: &mut TestNode, queue: QueueId) -> u64 {
    match world.done(SESSION, |token| Command::Status { token, queue }) {
        Some(Ok(CommandAnswer::Status(status))) => status.ready,
        other => panic!("{other:?}"),
    }
}
