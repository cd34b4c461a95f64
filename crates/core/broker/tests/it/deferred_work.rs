//! Large jobs run in slices: ending a session that owns many objects, and settling thousands of
//! messages.

use std::collections::BTreeSet;

use broker::command_batch::{
    AckMode, Command, DeliveryOutcome, Destination, ForwardOptions, Positions,
};
use broker::event::{CommandAnswer, Effects, Event};
use broker::id::{ConsumerId, Durability, NamespaceId, Position, QueueId, SessionId, Token};
use broker::record::{Envelope, Language};
use broker::refusal::Refusal;
use broker::topology::{Overflow, QueueOptions, QueueSpec, QueueType, TopologyChange};

use super::test_node::{TestNode, queue};

const S: SessionId = SessionId(7);
const OWNED: usize = 200;
/// The most queues that may be deleted per millisecond, including a slice that started before.
const PART_MAX: usize = 40;

fn own(world: &mut TestNode, number: usize) {
    let name = format!("own{number}");
    let change = TopologyChange::DeclareQueue(QueueSpec {
        durability: Durability::Volatile,
        owner: Some(S),
        ..queue(&name)
    });
    let made = world.done(S, |token| {
        Command::change(token, NamespaceId::DEFAULT, change)
    });
    assert!(matches!(made, Some(Ok(_))), "{made:?}");
    let queue = world.queue(&name);
    attach(world, S, ConsumerId(number as u64), queue);
}

fn attach(world: &mut TestNode, session: SessionId, consumer: ConsumerId, queue: QueueId) {
    let attached = world.attach(session, consumer, queue, AckMode::Manual);
    world.run();
    assert!(is_answered(world, attached));
}

/// Advances the clock step by step until at most `left` queues remain. Returns how many queues each
/// step deleted.
fn steps(world: &mut TestNode, left: usize) -> Vec<usize> {
    let mut steps = Vec::new();
    while world.node.topology().queue_count() > left {
        let before = world.node.topology().queue_count();
        let batch = std::mem::take(&mut world.commands);
        let mut effects = Effects::default();
        world
            .node
            .handle(batch, world.now, &world.records, &mut effects);
        world.node.advance(world.now, &world.records, &mut effects);
        assert!(effects.entries.is_empty(), "nothing of it is logged");
        steps.push(before - world.node.topology().queue_count());
        if let Some(deadline) = world.node.deadline() {
            world.now = world.now.max(deadline);
        }
    }
    steps
}

#[test]
fn a_session_with_many_objects_ends_in_slices() {
    let mut world = TestNode::new();
    (0..OWNED).for_each(|number| own(&mut world, number));
    let others = world.node.topology().queue_count() - OWNED;
    let begin = world.now;
    world.commands.push(S, Command::End { token: None });
    let steps = steps(&mut world, others);
    assert!(steps.iter().all(|gone| *gone <= PART_MAX), "{steps:?}");
    assert!(world.now.since(begin) >= (OWNED / PART_MAX) as u64);
    world.compare_with_replay();
}

/// A session with little to delete does not wait for one with much.
#[test]
fn sessions_end_in_rotation() {
    let mut world = TestNode::new();
    (0..OWNED).for_each(|number| own(&mut world, number));
    world.commands.push(S, Command::End { token: None });
    let token = Token(77);
    let end = Command::End { token: Some(token) };
    world.commands.push(SessionId(8), end);
    let others = world.node.topology().queue_count() - OWNED;
    let is_answer = |event: &Event| matches!(event, Event::Done { token: of, .. } if *of == token);
    while !world.events.iter().any(is_answer) {
        world.run();
        assert!(world.node.topology().queue_count() > others + OWNED / 2);
        world.now = world.now.plus(1);
    }
}

/// More than [`Node::set_slice_limits`] allows to settle at once by default.
const MANY: usize = 10_000;
const OTHER: SessionId = SessionId(8);

/// A queue with 10,000 messages that are delivered to one session. A second session waits for the
/// next message.
fn hold_many() -> (TestNode, QueueId, Vec<Position>) {
    let mut world = TestNode::new();
    let change = TopologyChange::DeclareQueue(queue("jobs"));
    world.done(S, |token| {
        Command::change(token, NamespaceId::DEFAULT, change)
    });
    let jobs = world.queue("jobs");
    (0..MANY).for_each(|_| publish(&mut world, jobs, None));
    attach(&mut world, S, ConsumerId(1), jobs);
    let held = delivered(&mut world, S);
    assert_eq!(held.len(), MANY);
    attach(&mut world, OTHER, ConsumerId(2), jobs);
    (world, jobs, held)
}

fn publish(world: &mut TestNode, queue: QueueId, token: Option<Token>) {
    let mut envelope = Envelope::new(Language(1), "", "jobs", world.now);
    envelope.persistent = true;
    world.publish(S, token, &envelope, &[Destination::Queue(queue)], "m");
}

/// The messages delivered to a session since the last call.
fn delivered(world: &mut TestNode, session: SessionId) -> Vec<Position> {
    let mut given = Vec::new();
    world.events.retain(|event| match event {
        Event::Deliver(delivery) if delivery.session == session => {
            given.push(delivery.position);
            false
        }
        _ => true,
    });
    given
}

fn is_answered(world: &TestNode, token: Token) -> bool {
    world.events.iter().any(
        |event| matches!(event, Event::Done { token: of, .. } | Event::Stored { token: of, .. } if *of == token),
    )
}

fn unsettled(world: &mut TestNode, queue: QueueId) -> u64 {
    match world.done(OTHER, |token| Command::Status { token, queue }) {
        Some(Ok(CommandAnswer::Status(status))) => status.unsettled,
        other => panic!("{other:?}"),
    }
}

/// Advances the clock by one millisecond per step until a token is answered. Returns the number of
/// steps and the messages delivered to the other session. They must arrive in a single step,
/// otherwise their order could change.
fn wait_for(world: &mut TestNode, token: Token) -> (u64, Vec<Position>) {
    let begin = world.now;
    let mut all = Vec::new();
    loop {
        world.run();
        let given = delivered(world, OTHER);
        assert!(given.is_empty() || all.is_empty(), "one part after another");
        all.extend(given);
        if is_answered(world, token) {
            return (world.now.since(begin), all);
        }
        world.now = world.now.plus(1);
    }
}

fn settle(queue: QueueId, positions: &[Position], outcome: DeliveryOutcome) -> Command {
    Command::Settle {
        queue,
        positions: Positions::Many(positions.to_vec()),
        outcome,
    }
}

#[test]
fn messages_requeued_in_slices_keep_their_order() {
    let (mut world, jobs, held) = hold_many();
    world.ask(S, |token| Command::Detach {
        token,
        consumer: ConsumerId(1),
    });
    world
        .commands
        .push(S, settle(jobs, &held, DeliveryOutcome::Release));
    publish(&mut world, jobs, None);
    let back = world.ask(S, |token| Command::Barrier { token });
    let (steps, given) = wait_for(&mut world, back);
    assert!(steps > 0, "they came back at once");
    assert_eq!(given.len(), MANY + 1);
    assert!(given.is_sorted());
    world.compare_with_replay();
}

#[test]
fn commands_after_a_large_settlement_wait_except_publishes() {
    let (mut world, jobs, held) = hold_many();
    world
        .commands
        .push(S, settle(jobs, &held, DeliveryOutcome::Accept));
    let (published, barrier) = (world.token(), world.token());
    world.commands.push(S, Command::Barrier { token: barrier });
    publish(&mut world, jobs, Some(published));
    world.run();
    assert!(is_answered(&world, published) && !is_answered(&world, barrier));
    let left = unsettled(&mut world, jobs);
    assert!(left > 0 && left < MANY as u64, "{left} left");
    assert_eq!(
        delivered(&mut world, OTHER).len() + delivered(&mut world, S).len(),
        1
    );
    wait_for(&mut world, barrier);
    assert_eq!(unsettled(&mut world, jobs), 1, "what was published");
    world.compare_with_replay();
}

#[test]
fn a_transaction_starts_after_a_large_settlement() {
    let (mut world, jobs, held) = hold_many();
    world
        .commands
        .push(S, settle(jobs, &held, DeliveryOutcome::Accept));
    world.commands.push(S, Command::Begin);
    let token = world.ask(S, |token| Command::Commit { token });
    assert_eq!(wait_for(&mut world, token).0, 0);
    assert_eq!(unsettled(&mut world, jobs), 0);
    world.compare_with_replay();
}

#[test]
fn messages_are_requeued_before_the_session_end_is_answered() {
    let (mut world, jobs, held) = hold_many();
    let change = TopologyChange::DeclareQueue(queue("more"));
    world.done(S, |token| {
        Command::change(token, NamespaceId::DEFAULT, change)
    });
    let more = world.queue("more");
    attach(&mut world, S, ConsumerId(3), more);
    let token = world.token();
    // The second half is still being acknowledged.
    let (first, second) = held.split_at(MANY / 2);
    world
        .commands
        .push(S, settle(jobs, second, DeliveryOutcome::Accept));
    world.commands.push(S, Command::End { token: Some(token) });
    world.commands.push(S, Command::Resume);
    publish(&mut world, more, None);
    let (steps, given) = wait_for(&mut world, token);
    assert!(steps > 0, "all of it went at once");
    assert!(given == first, "{} of {}", given.len(), first.len());
    assert_eq!(
        delivered(&mut world, S),
        [],
        "no delivery after the end of the session"
    );
    world.compare_with_replay();
}

/// The messages of a stream stay, whatever one reader decides. The others must read on.
#[test]
fn a_large_settlement_stops_no_reader_of_a_stream() {
    let mut world = TestNode::new();
    let spec = QueueSpec {
        queue_type: QueueType::Stream,
        ..queue("log")
    };
    let log = world.fill_queue(S, spec, MANY, "m");
    attach(&mut world, S, ConsumerId(1), log);
    let held = delivered(&mut world, S);
    assert_eq!(held.len(), MANY);
    world.records.resident = Some(BTreeSet::new());
    world.held_loads = Some(Vec::new());
    let readers = [SessionId(8), SessionId(9)];
    for (consumer, reader) in (2..).zip(readers) {
        attach(&mut world, reader, ConsumerId(consumer), log);
        assert_eq!(delivered(&mut world, reader), [], "it waits for a load");
    }
    world
        .commands
        .push(S, settle(log, &held, DeliveryOutcome::Release));
    let settled = world.ask(S, |token| Command::Barrier { token });
    world.run();
    world.load_held();
    while !is_answered(&world, settled) {
        world.tick(1);
    }
    // Lost loads are requested again after a second.
    world.tick(5000);
    for reader in readers {
        let given = delivered(&mut world, reader);
        assert!(given == held, "{reader:?} has got {}", given.len());
    }
    assert_eq!(delivered(&mut world, S), [], "nothing comes back");
}

fn into(queue: QueueId, token: Option<Token>) -> DeliveryOutcome {
    DeliveryOutcome::Forward(ForwardOptions {
        address: "".into(),
        key: "to".into(),
        partition: None,
        queue: Some(queue),
        due: None,
        token,
        attempts: 0,
    })
}

/// An operator moves more messages at once than the other queue has room for. The last ones stay.
#[test]
fn a_full_queue_takes_the_first_moved_messages() {
    const MESSAGES: usize = 5;
    let limited = |overflow, body_bytes_max| QueueOptions {
        messages_max: Some(3),
        body_bytes_max,
        overflow,
        ..QueueOptions::default()
    };
    for options in [
        limited(None, None),
        limited(Some(Overflow::Refuse), None),
        limited(None, Some(u64::MAX)),
    ] {
        let mut world = TestNode::new();
        let from = world.fill_queue(S, queue("from"), MESSAGES, "m");
        let spec = QueueSpec {
            options,
            ..queue("to")
        };
        let to = world.fill_queue(S, spec, 1, "old");
        for number in 0..MESSAGES as u64 {
            world.ask(OTHER, |token| {
                settle(from, &[Position(number)], into(to, Some(token)))
            });
        }
        world.run();
        let refused = world.events.iter().filter(|event| match event {
            Event::Done { result, .. } => matches!(result, Err(Refusal::QueueFull { .. })),
            _ => false,
        });
        assert_eq!(refused.count(), 3);
        let ready = [from, to].map(|queue| world.node.queue_report(queue).unwrap().status.ready);
        assert_eq!(ready, [3, 3]);
        attach(&mut world, S, ConsumerId(1), from);
        let delivered = world.events.iter().filter_map(|event| match event {
            Event::Deliver(delivery) => Some((delivery.position.0, delivery.redelivered)),
            _ => None,
        });
        let delivered: Vec<_> = delivered.collect();
        assert_eq!(delivered, [(2, false), (3, false), (4, false)]);
        world.compare_with_replay();
    }
}

/// An operator moves messages that another one purges.
#[test]
fn a_message_is_purged_or_moved_but_not_both() {
    const MESSAGES: usize = 3;
    for (moves_first, purged, moved) in [(false, 3, 0), (true, 2, 1)] {
        let mut world = TestNode::new();
        let from = world.fill_queue(S, queue("from"), MESSAGES, "m");
        let to = world.fill_queue(S, queue("to"), 0, "");
        let moving = settle(from, &[Position(1)], into(to, None));
        if moves_first {
            world.commands.push(OTHER, moving.clone());
        }
        let token = world.ask(S, |token| Command::Purge { token, queue: from });
        if !moves_first {
            world.commands.push(OTHER, moving);
        }
        world.run();
        let answer = world.events.iter().find_map(|event| match event {
            Event::Done {
                token: of, result, ..
            } if *of == token => Some(result.clone()),
            _ => None,
        });
        let expected = CommandAnswer::Purged { messages: purged };
        assert_eq!(answer, Some(Ok(expected)));
        let ready = [from, to].map(|queue| world.node.queue_report(queue).unwrap().status.ready);
        assert_eq!(ready, [0, moved]);
        world.compare_with_replay();
    }
}
