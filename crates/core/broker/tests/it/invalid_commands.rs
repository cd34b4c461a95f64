//! Commands that no front end should send: unknown ids, extreme numbers, deleted objects. Each must
//! be answered, and none may panic.

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeleteCondition, DeliveryOutcome, Destination,
    Exclusivity, ForwardOptions, IfDeleted, KeySearch, OffsetBoundary, PartitionRead, Positions,
    PublishCommand, StreamStart,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{
    AddressId, ConsumerGroupId, ConsumerId, MessageRef, Millis, NamespaceId, PartitionId, Position,
    QueueId, SessionId, ShardId,
};
use broker::record::{Envelope, Language};
use broker::topology::TopologyChange;

use super::test_node::{TestNode, queue};

const S: SessionId = SessionId(7);

fn options(mode: AckMode) -> ConsumerOptions {
    let (sharing, priority, credit) = (Exclusivity::Shared, 0, Credit::Unlimited);
    ConsumerOptions {
        ack_mode: mode,
        exclusivity: sharing,
        priority,
        filter: None,
        credit,
        start: StreamStart::Next,
        ack_timeout_ms: None,
    }
}

fn outcomes() -> Vec<DeliveryOutcome> {
    let forward = ForwardOptions {
        address: "nowhere".into(),
        key: "".into(),
        partition: Some(u32::MAX),
        queue: None,
        due: None,
        token: None,
        attempts: u32::MAX,
    };
    vec![
        DeliveryOutcome::Accept,
        DeliveryOutcome::Release,
        DeliveryOutcome::ReleaseCounted,
        DeliveryOutcome::ReleaseUntouched,
        DeliveryOutcome::Reject {
            fallback: None,
            cause: None,
        },
        DeliveryOutcome::Discard,
        DeliveryOutcome::Expired,
        DeliveryOutcome::Forward(forward),
    ]
}

fn publish(world: &mut TestNode, destination: Destination) {
    let mut envelope = Envelope::new(Language(1), "", "jobs", world.now);
    envelope.expires = Some(Millis(u64::MAX));
    let publish = PublishCommand {
        token: Some(world.token()),
        envelope: &envelope,
        destinations: &[destination],
        tag_hash: u32::MAX,
        producer: None,
        if_deleted: IfDeleted::Notify,
    };
    world.commands.publish(S, publish, &[b"m"]);
}

#[test]
fn invalid_commands_are_answered() {
    let mut world = TestNode::new();
    let mut spec = queue("jobs");
    spec.options.message_ttl_ms = Some(u64::MAX);
    world.done(S, |token| {
        Command::change(
            token,
            NamespaceId::DEFAULT,
            TopologyChange::DeclareQueue(spec),
        )
    });
    let jobs = world.queue("jobs");
    let nowhere = PartitionId {
        address: AddressId(u64::MAX),
        number: u32::MAX,
    };
    let mut asked = 0;
    let missing = ShardId::ALL.map(|shard| QueueId::new(QueueId::NUMBER_MAX, shard));
    for queue in missing.into_iter().chain([jobs]) {
        publish(&mut world, Destination::Queue(queue));
        publish(&mut world, Destination::Partition(nowhere));
        publish(&mut world, Destination::Timer(Millis(u64::MAX)));
        world.run();
        for outcome in outcomes() {
            for position in [Position(0), Position(1), Position(u64::MAX)] {
                let (positions, outcome) = (Positions::One(position), outcome.clone());
                world.commands.push(
                    S,
                    Command::Settle {
                        queue,
                        positions,
                        outcome,
                    },
                );
            }
            world.run();
        }
        world.ask(S, |token| Command::Purge { token, queue });
        world.ask(S, |token| Command::Status { token, queue });
        let consumer = ConsumerId(queue.0);
        for mode in [AckMode::Manual, AckMode::Browse] {
            let options = options(mode);
            world.ask(S, |token| Command::Attach {
                token,
                consumer,
                queue,
                options,
            });
        }
        let holder = consumer;
        world.ask(S, |token| Command::Get {
            token,
            queue,
            holder,
            ack_mode: AckMode::Manual,
            ack_timeout_ms: None,
        });
        asked += 5 + 3;
    }
    let consumer = ConsumerId(jobs.0);
    for _ in 0..2 {
        world.commands.push(
            S,
            Command::Credit {
                consumer,
                credit: Credit::Add(u32::MAX),
            },
        );
        world.commands.push(
            S,
            Command::Fetch {
                consumer,
                count: u32::MAX,
            },
        );
        world.commands.push(S, Command::Resume);
        world.ask(S, |token| Command::Detach { token, consumer });
        world.commands.push(S, Command::Pause);
        asked += 1;
    }
    world.run();
    // A paused session gets no messages of a partition.
    world.commands.push(S, Command::Resume);
    for offset in [0, 1, u64::MAX] {
        let read = PartitionRead {
            group: None,
            partition: nowhere,
            offset: Position(offset),
            messages_max: u32::MAX,
            bytes_max: u32::MAX,
            tags: None,
            filter: None,
            wait_until: None,
        };
        world.ask(S, |token| Command::Read { token, read });
        let time = Millis(offset);
        for side in [OffsetBoundary::Lower, OffsetBoundary::Upper] {
            let partition = nowhere;
            world.ask(S, |token| Command::OffsetAt {
                token,
                partition,
                time,
                boundary: side,
            });
        }
        asked += 3;
    }
    let (group, partition) = (ConsumerGroupId(u64::MAX), nowhere);
    world.ask(S, |token| Command::Bounds { token, partition });
    world.ask(S, |token| Command::Cursor {
        token,
        group,
        partition,
    });
    world.commands.push(
        S,
        Command::SetCursor {
            group,
            partition,
            offset: Position(u64::MAX),
        },
    );
    let message = MessageRef::from_u64(i64::MAX as u64).expect("a name");
    world.ask(S, |token| Command::Find { token, message });
    world.ask(S, |token| Command::Locate { token, message });
    for messages_max in [0, u32::MAX] {
        let search = KeySearch {
            address: nowhere.address,
            scope: u64::MAX,
            word: [].into(),
            stored: Millis(u64::MAX)..=Millis(0),
            messages_max,
        };
        world.ask(S, |token| Command::Search { token, search });
    }
    let (name, condition) = ("nothing".into(), DeleteCondition::default());
    world.ask(S, |token| Command::DeleteQueue {
        token,
        namespace: NamespaceId::DEFAULT,
        name,
        condition,
    });
    // The queue is deleted in the same batch in which a consumer attaches.
    let (name, consumer) = ("jobs".into(), ConsumerId(99));
    world.ask(S, |token| Command::DeleteQueue {
        token,
        namespace: NamespaceId::DEFAULT,
        name,
        condition,
    });
    let (queue, options) = (jobs, options(AckMode::Manual));
    world.ask(S, |token| Command::Attach {
        token,
        consumer,
        queue,
        options,
    });
    world.ask(S, |token| Command::Get {
        token,
        queue,
        holder: consumer,
        ack_mode: AckMode::Auto,
        ack_timeout_ms: None,
    });
    publish(&mut world, Destination::Queue(jobs));
    world.ask(S, |token| Command::Barrier { token });
    asked += 12;
    world.run();
    for session in [S, SessionId(u64::MAX)] {
        world.commands.push(session, Command::End { token: None });
        world.commands.push(session, Command::Resume);
        world.commands.push(session, Command::End { token: None });
    }
    world.run();
    let answers = world.events.iter().filter(|event| match event {
        Event::Done { .. }
        | Event::Stored { .. }
        | Event::Unroutable { .. }
        | Event::Got { .. }
        | Event::Read { .. } => true,
        Event::Deliver(_)
        | Event::Ready { .. }
        | Event::BrowseEnded { .. }
        | Event::Annotated { .. }
        | Event::Chunk { .. }
        | Event::Drained { .. }
        | Event::ActiveChanged { .. }
        | Event::Cancelled { .. }
        | Event::TimedOut { .. }
        | Event::Removed { .. }
        | Event::Changed(_) => false,
    });
    assert_eq!(answers.count(), asked);
    world.compare_with_replay();
}

/// On a full disk, one batch contains a message that is refused and one that must be stored because
/// it has no token.
#[test]
fn a_refused_message_is_not_stored_with_its_batch() {
    let mut world = TestNode::new();
    world.done(S, |token| {
        Command::change(
            token,
            NamespaceId::DEFAULT,
            TopologyChange::DeclareQueue(queue("jobs")),
        )
    });
    let queue = world.queue("jobs");
    world.node.disk_full(true);
    let envelope = Envelope::new(Language(1), "", "jobs", world.now);
    for answered in [true, false, true] {
        let token = answered.then(|| world.token());
        world.publish(S, token, &envelope, &[Destination::Queue(queue)], "m");
    }
    world.run();
    match world.done(S, |token| Command::Status { token, queue }) {
        Some(Ok(CommandAnswer::Status(status))) => assert_eq!(status.ready, 1),
        other => panic!("{other:?}"),
    }
}
