//! Log entries stay below their limits, and copies of messages are refused before they are made.

use std::sync::Arc;

use broker::command_batch::{
    Command, Destination, IfDeleted, MessageBatch, MessageCopies, PublishCommand,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{NamespaceId, QueueId, SessionId, Token};
use broker::record::{Envelope, Language, Record};
use broker::record_parts::RecordPart;
use broker::refusal::Refusal;
use broker::topology::{
    AddressSpec, BindingTargetName, DeadLetter, Hold, QueueOptions, QueueSpec, Router,
    TopologyChange,
};

use super::test_node::{START, TestNode, address, queue};

const SESSION: SessionId = SessionId(7);

fn change(world: &mut TestNode, change: TopologyChange) -> Token {
    world.ask(SESSION, |token| {
        Command::change(token, NamespaceId::DEFAULT, change)
    })
}

fn answer(world: &TestNode, asked: Token) -> Option<Result<CommandAnswer, Refusal>> {
    world.events.iter().find_map(|event| match event {
        Event::Done { token, result, .. } if *token == asked => Some(result.clone()),
        _ => None,
    })
}

fn logged_records(world: &TestNode) -> usize {
    world.entries.iter().map(|entry| entry.heads.len()).sum()
}

fn publish_held(world: &mut TestNode, token: Option<Token>, holds: usize, body: &[u8]) {
    let hold = |number| Hold {
        queues: None,
        address: format!("h{number}").into(),
        ms: 1000,
    };
    let publish = PublishCommand {
        token,
        envelope: &Envelope::new(Language(1), "in", "", START),
        destinations: &[],
        tag_hash: 0,
        producer: None,
        if_deleted: IfDeleted::Notify,
    };
    let holds: Vec<_> = (0..holds).map(hold).collect();
    world
        .commands
        .publish_and_hold(SESSION, publish, &holds, &[body]);
}

#[test]
fn a_message_with_too_many_copies_is_refused() {
    for (holds, bytes, is_stored) in [(257, 1, true), (258, 1, false), (66, 1 << 20, false)] {
        let mut world = TestNode::new();
        let token = world.token();
        publish_held(&mut world, Some(token), holds, &vec![b'x'; bytes]);
        world.run();
        let refusal = (!is_stored).then(|| Err(MessageCopies::refusal()));
        assert_eq!(answer(&world, token), refusal, "{holds}");
        assert_eq!(logged_records(&world), if is_stored { holds } else { 0 });
    }
}

#[test]
fn a_transaction_with_too_many_copies_is_refused_as_a_whole() {
    let mut world = TestNode::new();
    let (refused, stored) = (world.token(), world.token());
    world.commands.begin(SESSION);
    for bytes in [1, 1 << 20, 1] {
        publish_held(&mut world, None, 100, &vec![b'x'; bytes]);
    }
    world.commands.commit(SESSION, refused);
    world.commands.begin(SESSION);
    publish_held(&mut world, None, 3, b"x");
    world.commands.commit(SESSION, stored);
    world.run();
    assert_eq!(answer(&world, refused), Some(Err(MessageCopies::refusal())));
    assert_eq!(answer(&world, stored), Some(Ok(CommandAnswer::Done)));
    assert_eq!(logged_records(&world), 3);
}

#[test]
fn destinations_count_toward_the_size_of_an_entry() {
    let mut world = TestNode::new();
    let queues = (1000..11_000).map(|id| Destination::Queue(QueueId(id)));
    let queues: Vec<_> = queues.collect();
    let envelope = Envelope::new(Language(1), "in", "", START);
    for _ in 0..40 {
        world.publish(SESSION, None, &envelope, &queues, "m");
    }
    world.run();
    let fitting = MessageBatch::BYTES_MAX / MessageBatch::DESTINATION_BYTES_MAX / queues.len();
    let most = world.entries.iter().map(|entry| entry.heads.len()).max();
    assert_eq!((logged_records(&world), most), (40, Some(fitting + 1)));
}

/// Declares queues whose facts have 120 KB each. Returns the token of the last one.
fn declare_large(world: &mut TestNode, count: usize) -> Token {
    let arguments: Arc<[u8]> = vec![0; 120 << 10].into();
    let declare = |number| {
        let spec = QueueSpec {
            arguments: Arc::clone(&arguments),
            ..queue(&format!("born.{number}"))
        };
        change(world, TopologyChange::DeclareQueue(spec))
    };
    (0..count).map(declare).fold(Token(0), |_, token| token)
}

#[test]
fn facts_beyond_the_limit_get_another_entry() {
    let mut world = TestNode::new();
    let last = declare_large(&mut world, 600);
    world.run();
    assert!(matches!(answer(&world, last), Some(Ok(_))));
    let sizes: Vec<_> = world
        .entries
        .iter()
        .map(|it| it.facts.len() >> 20)
        .collect();
    assert_eq!(sizes, [64, 6]);
    let id = world.queue("born.599");
    world.crash();
    assert_eq!(world.queue("born.599"), id);
}

#[test]
fn a_transaction_does_not_share_its_entry_with_many_facts() {
    let mut world = TestNode::new();
    let small = world.fill_queue(SESSION, queue("q"), 0, "");
    declare_large(&mut world, 80);
    let token = world.token();
    world.commands.begin(SESSION);
    let envelope = Envelope::new(Language(1), "", "q", START);
    world.publish(SESSION, None, &envelope, &[Destination::Queue(small)], "m");
    world.commands.commit(SESSION, token);
    world.run();
    let entry = world.entries.iter().find(|entry| !entry.heads.is_empty());
    assert_eq!(entry.map(|entry| entry.facts.len()), Some(0));
}

/// Otherwise its copies could need more slots than a log entry has.
#[test]
fn a_dead_letter_with_too_many_copies_has_no_route() {
    let mut world = TestNode::new();
    change(
        &mut world,
        TopologyChange::DeclareAddress(address("dead", Router::Fanout)),
    );
    for number in 0..MessageCopies::COUNT_MAX + 2 {
        let name: Arc<str> = format!("h{number}").into();
        let spec = AddressSpec {
            delay_property: Some("delay".into()),
            ..address(&name, Router::Fanout)
        };
        change(&mut world, TopologyChange::DeclareAddress(spec));
        let bind = TopologyChange::Bind {
            source: "dead".into(),
            target: BindingTargetName::Address(name),
            key: "".into(),
            filter: None,
            arguments: Arc::default(),
        };
        change(&mut world, bind);
    }
    let options = QueueOptions {
        message_ttl_ms: Some(0),
        dead_letter: Some(DeadLetter {
            address: "dead".into(),
            key: None,
            create_queue: false,
            persistent_only: false,
        }),
        ..QueueOptions::default()
    };
    let spec = QueueSpec {
        options,
        ..queue("q")
    };
    let id = world.fill_queue(SESSION, spec, 0, "");
    let envelope = Envelope::new(Language(1), "", "q", START);
    world.publish(
        SESSION,
        None,
        &envelope,
        &[Destination::Queue(id)],
        "m delay=1000",
    );
    world.run();
    world.now = world.now.plus(100);
    world.run();
    let dropped = world
        .node
        .drop_counters()
        .of(broker::drops::DropReason::DeadLetterUnroutable);
    assert_eq!((logged_records(&world), dropped), (1, 1));
}

#[test]
fn a_part_creates_its_deleted_queue_again_and_raises_the_version_of_checkpoints() {
    let mut world = TestNode::new();
    let [kept, deleted] = ["a", "b"].map(|name| world.fill_queue(SESSION, queue(name), 0, ""));
    let mut parts = Vec::new();
    for (key, id) in [("a", kept), ("b", deleted)] {
        let part = RecordPart {
            label: b"",
            address: "",
            key,
            creates_queue: true,
        };
        part.encode(&mut [id], &mut parts);
    }
    let publish = PublishCommand {
        token: None,
        envelope: &Envelope {
            parts: Some(&parts),
            ..Envelope::new(Language(1), "", "a", START)
        },
        destinations: &[kept, deleted].map(Destination::Queue),
        tag_hash: 0,
        producer: None,
        if_deleted: IfDeleted::CreateQueuesOfParts,
    };
    change(&mut world, TopologyChange::DeleteQueue { name: "b".into() });
    world.commands.publish(SESSION, publish, &[b"m"]);
    world.run();
    let created = world.queue("b");
    let entry = world
        .entries
        .iter()
        .find(|it| !it.heads.is_empty())
        .unwrap();
    let destinations = entry.heads[0].destinations.as_slice();
    assert_eq!(destinations, [kept, created].map(Destination::Queue));
    let record = Record::decode_in(&entry.records, created).unwrap();
    assert_eq!(record.envelope.key, "b");

    let version = |world: &mut TestNode| {
        world.restart_cold();
        world.node.checkpoint(&mut |_| unreachable!()).state[1]
    };
    assert_eq!(version(&mut world), 2);
    for queue in [kept, created] {
        world.done(SESSION, |token| Command::Purge { token, queue });
    }
    assert_eq!(version(&mut world), 1);
}
