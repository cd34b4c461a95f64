//! The engine's own work is spread over turns, and what it stores meanwhile is right.

use std::collections::BTreeMap;

use broker::command_batch::{Command, Destination, IfDeleted, PublishCommand};
use broker::event::PageSlot;
use broker::id::{Durability, NamespaceId, QueueId, SessionId, Token};
use broker::node::{Node, PublisherPace};
use broker::record::Envelope;
use broker::topology::{DeadLetter, QueueSpec, TopologyChange};
use broker::work::{TURN, cost};
use formats::language::StoredLanguage;
use gateway::frontend::Alarms;
use store::{CrashLoss, SimDisk};

use super::event_loop::{TestEventLoop, event_loop};
use super::start_memory::{NOW, start};
use crate::node_config;

const SESSION: SessionId = SessionId(1);

/// Executes and applies all commands, without any upkeep.
fn apply(server: &mut TestEventLoop) {
    while server.turn(|_| Alarms::NONE).unwrap() {
        server.engine.records.store.step();
    }
    server.internal_events.clear();
}

fn change(server: &mut TestEventLoop, change: TopologyChange) {
    let command = Command::change(Token(0), NamespaceId::DEFAULT, change);
    server.commands.push(SESSION, command);
}

fn spec(number: usize) -> QueueSpec {
    QueueSpec::new(format!("q{number}").as_str(), Durability::Durable)
}

fn id_of(server: &TestEventLoop, number: usize) -> QueueId {
    let names = server.engine.topology().scope(NamespaceId::DEFAULT);
    names.queue(&spec(number).name).unwrap().id
}

pub(super) fn with_queues(disk: &SimDisk, count: usize) -> (TestEventLoop, Vec<Destination>) {
    let mut server = event_loop(start(disk), NOW);
    for number in 0..count {
        change(&mut server, TopologyChange::DeclareQueue(spec(number)));
    }
    apply(&mut server);
    let queues = (0..count)
        .map(|it| Destination::Queue(id_of(&server, it)))
        .collect();
    (server, queues)
}

fn publish(server: &mut TestEventLoop, destinations: &[Destination], count: usize) {
    let mut envelope = Envelope::new(StoredLanguage::Amqp.id(), "", "q0", NOW);
    (envelope.persistent, envelope.body) = (true, 2..2);
    for _ in 0..count {
        let publish = PublishCommand {
            token: None,
            envelope: &envelope,
            destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        server.commands.publish(SESSION, publish, &[&[0, 0]]);
    }
}

/// Ends a turn, and checks the work of that.
fn keep_up(server: &mut TestEventLoop) {
    let before = server.engine.topology().work().spent();
    server.engine.checkpoint_if_due(NOW);
    let spent = server.engine.topology().work().spent() - before;
    assert!(spent <= TURN, "{spent} units in one turn");
    server.engine.records.store.step();
}

/// Creates and deletes a queue, and sends a message to queues in all groups.
fn stir(server: &mut TestEventLoop, queues: &[Destination], round: usize) {
    let some = Vec::from_iter(queues.iter().copied().skip(round % 61).step_by(61));
    publish(server, &some, 1);
    change(
        server,
        TopologyChange::DeclareQueue(spec(queues.len() + round)),
    );
    let name = spec(round * 7919 % queues.len()).name;
    change(server, TopologyChange::DeleteQueue { name });
    apply(server);
}

#[test]
fn a_checkpoint_of_many_busy_queues_takes_short_turns_and_survives_a_crash_in_any() {
    let disk = SimDisk::new();
    let (mut server, queues) = with_queues(&disk, 3000);
    publish(&mut server, &queues, 70);
    apply(&mut server);
    let before = server.engine.checkpointed;
    assert!(!server.engine.prepare_checkpoint());
    let mut turns = 0;
    while server.engine.checkpointed == before {
        assert!(server.engine.upkeep_deadline().is_some_and(|at| at <= NOW));
        stir(&mut server, &queues, turns);
        keep_up(&mut server);
        let started = start(&disk.crash(CrashLoss::Everything));
        assert_eq!(started.checkpointed, server.engine.checkpointed);
        assert_eq!(started.node.digest(), server.engine.node.digest());
        turns += 1;
        assert!(turns < 40, "the checkpoint does not end");
    }
    assert!(
        turns >= 5 && server.engine.node.stored_pages() > 2900,
        "{turns} turns"
    );
}

#[test]
fn a_checkpoint_in_slices_has_each_index_entry() {
    let (mut server, queues) = with_queues(&SimDisk::new(), 2500);
    let (mut pages, mut round) = (BTreeMap::new(), 0);
    for messages in [30, 40] {
        publish(&mut server, &queues, messages);
        apply(&mut server);
        let write = &mut |page| {
            let slot = PageSlot(pages.len() as u64);
            pages.insert(slot, page);
            slot
        };
        while !server.engine.node.prepare_checkpoint(usize::MAX, write) {
            round += 1;
            stir(&mut server, &queues, round);
        }
        let state = server.engine.node.begin_checkpoint(write).state.encode();
        let restored = Node::restore(node_config(), &state).unwrap();
        let digest = |node: &Node| node.digest_with_index(&mut |it| pages.get(&it).cloned());
        assert_eq!(
            digest(&restored).unwrap(),
            digest(&server.engine.node).unwrap()
        );
    }
    assert!(round > 5 && !pages.is_empty());
}

#[test]
fn pages_that_fill_together_are_written_in_short_turns() {
    let (mut server, queues) = with_queues(&SimDisk::new(), 600);
    publish(&mut server, &queues, 513);
    apply(&mut server);
    keep_up(&mut server);
    assert!((1..200).contains(&server.engine.node.stored_pages()));
    while server.engine.node.is_writing_pages() {
        assert!(server.engine.upkeep_deadline().is_some_and(|at| at <= NOW));
        keep_up(&mut server);
    }
    assert_eq!(server.engine.node.stored_pages(), 600);
}

#[test]
fn expired_and_due_messages_move_in_short_turns() {
    const MESSAGES: u64 = 12_000;
    for is_delayed in [false, true] {
        let (mut server, _) = with_queues(&SimDisk::new(), 1);
        let mut expiring = spec(1);
        expiring.options.message_ttl_ms = Some(1000);
        expiring.options.dead_letter = Some(DeadLetter {
            address: "".into(),
            key: None,
            persistent_only: false,
            create_queue: false,
        });
        change(&mut server, TopologyChange::DeclareQueue(expiring));
        apply(&mut server);
        let source = if is_delayed {
            Destination::Timer(NOW.plus(1000))
        } else {
            Destination::Queue(id_of(&server, 1))
        };
        for _ in 0..MESSAGES / 1000 {
            publish(&mut server, &[source], 1000);
            apply(&mut server);
        }
        server.now = NOW.plus(5000);
        let work = server.engine.topology().work().clone();
        let first = work.spent();
        for _ in 0..200 {
            let before = work.spent();
            server.turn(|_| Alarms::NONE).unwrap();
            let spent = work.spent() - before;
            assert!(spent <= 3 * TURN, "{spent} units in one turn");
            server.engine.records.store.step();
        }
        let target = server.engine.node.queue_report(id_of(&server, 0)).unwrap();
        assert_eq!(target.status.ready, MESSAGES);
        assert!(work.spent() - first >= MESSAGES * cost::REPUBLISH);
    }
}

#[test]
fn only_publishers_to_the_log_are_held_until_a_slow_sync_ends() {
    let (mut server, queues) = with_queues(&SimDisk::new(), 1);
    server.engine.set_unsynced_limit(1000);
    for _ in 0..2 {
        publish(&mut server, &queues, 100);
        server.turn(|_| Alarms::NONE).unwrap();
        server.engine.checkpoint_if_due(NOW);
    }
    let paces = |node: &Node| [SESSION, SessionId(2)].map(|it| node.publisher_pace(it, NOW));
    assert_eq!(
        paces(&server.engine.node),
        [PublisherPace::Held, PublisherPace::Free]
    );
    server.engine.records.store.step();
    apply(&mut server);
    keep_up(&mut server);
    assert_eq!(paces(&server.engine.node), [PublisherPace::Free; 2]);
}
