//! Many messages that are removed from their queues at the same time.

use std::collections::BTreeSet;

use broker::command_batch::{AckMode, Command, DeliveryOutcome, Destination, Positions};
use broker::id::{ConsumerId, Durability, NamespaceId, Position, QueueId, SessionId};
use broker::record::{Envelope, Language};
use broker::topology::{DeadLetter, QueueOptions, QueueSpec, TopologyChange};

use super::test_node::{SyncMode, TestNode, queue};

const SESSION: SessionId = SessionId(1);

/// A queue whose messages are dead-lettered when they expire.
fn expiring(name: &str) -> QueueSpec {
    QueueSpec {
        options: QueueOptions {
            message_ttl_ms: Some(10),
            dead_letter: Some(DeadLetter {
                address: "".into(),
                key: Some(format!("dead-{name}").into()),
                persistent_only: false,
                create_queue: true,
            }),
            ..QueueOptions::default()
        },
        ..queue(name)
    }
}

/// More messages than may be removed at once.
#[test]
fn queues_with_expired_messages_take_turns() {
    const MESSAGES: usize = 6000;
    const QUEUES: [&str; 3] = ["a", "b", "c"];
    let mut world = TestNode::new();
    for name in QUEUES {
        world.fill_queue(SESSION, expiring(name), MESSAGES, "m");
    }
    let before = world.entries.len();
    world.tick(60_000);
    let targets = world.entries[before..]
        .iter()
        .flat_map(|entry| entry.heads.iter());
    let targets: Vec<QueueId> = targets
        .filter_map(|head| match head.destinations.as_slice() {
            [Destination::Queue(queue)] => Some(*queue),
            _ => None,
        })
        .collect();
    assert_eq!(targets.len(), QUEUES.len() * MESSAGES);
    let first_half: BTreeSet<_> = targets[..targets.len() / 2].iter().collect();
    assert_eq!(first_half.len(), QUEUES.len(), "some waited for others");
}

/// Dead letters and due messages are in memory until they are synced.
#[test]
fn a_stalled_disk_pauses_what_the_broker_publishes() {
    const MESSAGES: usize = 200;
    let body = "m".repeat(100_000);
    for (is_delayed, is_persistent) in [(false, true), (false, false), (true, true)] {
        let mut world = TestNode::new();
        let queue = world.fill_queue(SESSION, expiring("q"), 0, "");
        let mut envelope = Envelope::new(Language(1), "", "q", world.now);
        envelope.persistent = is_persistent;
        let destination = match is_delayed {
            true => Destination::Timer(world.now.plus(60_000)),
            false => Destination::Queue(queue),
        };
        for _ in 0..MESSAGES {
            world.publish(SESSION, None, &envelope, &[destination], &body);
        }
        world.run();
        let before = world.entries.len();
        let republished = |world: &TestNode| -> usize {
            let entries = world.entries[before..].iter();
            entries.map(|entry| entry.heads.len()).sum()
        };
        world.durability = SyncMode::OnRequest;
        world.tick(60_000);
        let waiting = republished(&world);
        assert!((1..MESSAGES / 8).contains(&waiting), "{waiting} wait");
        let last = world.entries.last().expect("some were republished");
        assert!(last.must_sync, "nothing would end the pause");
        world.durability = SyncMode::Immediate;
        world.run();
        assert_eq!(republished(&world), MESSAGES);
    }
}

/// Declares a queue whose messages are all delivered and not settled.
fn fill_and_deliver(world: &mut TestNode, spec: QueueSpec, messages: usize, body: &str) -> QueueId {
    let queue = world.fill_queue(SESSION, spec, messages, body);
    world.attach(SESSION, ConsumerId(queue.0), queue, AckMode::Manual);
    world.run();
    queue
}

fn reject(world: &mut TestNode, queue: QueueId, messages: usize) {
    world.ask(SESSION, |_| Command::Settle {
        queue,
        positions: Positions::Many((0..messages as u64).map(Position).collect()),
        outcome: DeliveryOutcome::Reject {
            fallback: None,
            cause: None,
        },
    });
}

/// Deletes the queue `q`, and returns how many messages were logged until the answer.
fn delete_and_count(world: &mut TestNode) -> usize {
    let before = world.entries.len();
    let change = TopologyChange::DeleteQueue { name: "q".into() };
    let deleted = world.done(SESSION, |token| {
        Command::change(token, NamespaceId::DEFAULT, change)
    });
    assert!(matches!(deleted, Some(Ok(_))), "{deleted:?}");
    let entries = world.entries[before..].iter();
    entries.map(|entry| entry.heads.len()).sum()
}

/// More bytes than may wait for a sync.
#[test]
fn messages_that_are_rejected_before_their_queue_is_deleted_are_dead_lettered() {
    for durability in [Durability::Durable, Durability::Volatile] {
        let mut world = TestNode::new();
        let spec = QueueSpec {
            options: expiring("q").options,
            ..QueueSpec::new("q", durability)
        };
        let queue = fill_and_deliver(&mut world, spec, 100, &"m".repeat(100_000));
        reject(&mut world, queue, 100);
        assert_eq!(delete_and_count(&mut world), 100, "{durability:?}");
    }
}

#[test]
fn a_deletion_waits_for_the_pages_of_rejected_messages() {
    let mut world = TestNode::new();
    world.node.set_cached_pages_max(1);
    let queue = fill_and_deliver(&mut world, expiring("q"), 20_000, "m");
    world.checkpoint();
    world.publish_many(SESSION, queue, 1, "m");
    let loads = world.loads;
    reject(&mut world, queue, 10);
    assert_eq!(delete_and_count(&mut world), 10);
    assert!(world.loads > loads, "the page was in memory");
}

#[test]
fn a_deletion_does_not_wait_for_the_dead_letters_of_other_queues() {
    let mut world = TestNode::new();
    let other = fill_and_deliver(&mut world, expiring("other"), 100, &"m".repeat(100_000));
    let queue = fill_and_deliver(&mut world, expiring("q"), 1, "m");
    reject(&mut world, other, 100);
    reject(&mut world, queue, 1);
    let before = world.entries.len();
    assert_eq!(delete_and_count(&mut world), 101);
    let target = world.queue("dead-q");
    let entries = world.entries[before..].iter();
    let mut heads = entries.flat_map(|entry| entry.heads.iter());
    let at = heads.position(|head| head.destinations.as_slice() == [Destination::Queue(target)]);
    assert!(at.is_some_and(|at| at < 50), "{at:?}");
}
