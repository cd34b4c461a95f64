//! Bookmarks are stored with their messages or not at all, and end with their parameter.

use broker::bookmark::{Bookmark, BookmarkChange, BookmarkOwner};
use broker::command_batch::{Command, Destination};
use broker::deduplication_key::DeduplicationKey;
use broker::event::{CommandAnswer, Event};
use broker::id::{QueueId, SessionId};
use broker::record::{Envelope, Language};
use broker::topology::{
    ComponentChange, ComponentParameter, NamespaceSpec, Overflow, TopologyChange,
};

use super::test_node::{SyncMode, TestNode, queue, round};

const SESSION: SessionId = SessionId(1);

fn change(test: &mut TestNode, change: TopologyChange) {
    let namespace = test.namespace;
    let done = test.done(SESSION, |token| Command::change(token, namespace, change));
    assert!(matches!(done, Some(Ok(_))), "{done:?}");
}

fn set(test: &mut TestNode, value: &str) {
    let parameter = ComponentParameter::new("c", "n", value);
    change(
        test,
        TopologyChange::Component(ComponentChange::Set(parameter)),
    );
}

fn owner(test: &TestNode) -> BookmarkOwner {
    BookmarkOwner {
        namespace: test.namespace,
        component: "c".into(),
        name: "n".into(),
    }
}

/// With the parameter, and a queue for three messages.
fn prepared(mut test: TestNode) -> (TestNode, QueueId) {
    let mut spec = queue("q");
    spec.options.messages_max = Some(3);
    spec.options.overflow = Some(Overflow::Refuse);
    let id = test.fill_queue(SESSION, spec, 0, "");
    set(&mut test, "1");
    (test, id)
}

/// Stores one message with the offset behind it, and with a key.
fn copy(test: &mut TestNode, queue: QueueId, offset: u64) {
    let mut envelope = Envelope::new(Language(1), "", "q", test.now);
    envelope.persistent = true;
    let change = BookmarkChange {
        owner: owner(test),
        offsets: vec![(DeduplicationKey::of_bytes(b"lane"), Some(offset))],
        keys: vec![DeduplicationKey::of_bytes(&offset.to_be_bytes())],
    };
    test.commands.begin(SESSION);
    test.publish(SESSION, None, &envelope, &[Destination::Queue(queue)], "");
    test.commands
        .push(SESSION, Command::Bookmark(Box::new(change)));
    let token = test.token();
    test.commands.commit(SESSION, token);
}

fn ask(test: &mut TestNode) {
    let owner = Box::new(owner(test));
    test.events.clear();
    test.ask(SESSION, |token| Command::ReadBookmark { token, owner });
    test.run();
}

/// The offset and the number of keys.
fn answer(test: &TestNode) -> Option<(Option<u64>, usize)> {
    test.events.iter().find_map(|event| match event {
        Event::Done {
            result: Ok(CommandAnswer::Bookmark(found)),
            ..
        } => Some((found.offsets.values().next().copied(), found.keys.len())),
        _ => None,
    })
}

fn read(test: &mut TestNode) -> (Option<u64>, usize) {
    ask(test);
    test.sync();
    test.run();
    answer(test).expect("an answer")
}

#[test]
fn a_crash_and_a_refusal_keep_offset_and_messages_together() {
    let (mut test, id) = prepared(TestNode::new());
    let entries = test.entries.len();
    copy(&mut test, id, 1);
    test.run();
    assert_eq!(test.entries.len(), entries + 1);
    test.checkpoint();
    test.durability = SyncMode::OnRequest;
    copy(&mut test, id, 2);
    test.run();
    test.crash();
    assert_eq!(read(&mut test), (Some(1), 1));
    for offset in 2..=5 {
        copy(&mut test, id, offset);
    }
    assert_eq!(read(&mut test), (Some(3), 3), "the queue is full");
    test.crash();
    assert_eq!(read(&mut test), (Some(3), 3));
    test.compare_with_replay();
}

#[test]
fn a_read_waits_for_decided_changes_and_includes_them() {
    let (mut test, id) = prepared(TestNode::new());
    test.durability = SyncMode::OnRequest;
    copy(&mut test, id, 1);
    test.run();
    copy(&mut test, id, 2);
    ask(&mut test);
    assert_eq!(answer(&test), None);
    test.sync();
    test.run();
    assert_eq!(answer(&test), Some((Some(2), 2)));
}

#[test]
fn a_moved_message_without_persistence_is_confirmed_when_its_count_is_durable() {
    let (mut test, id) = prepared(TestNode::new());
    test.durability = SyncMode::OnRequest;
    test.events.clear();
    let change = BookmarkChange {
        owner: owner(&test),
        offsets: vec![(Bookmark::moved_key(), Some(1))],
        keys: Vec::new(),
    };
    let (envelope, token) = (Envelope::new(Language(1), "", "q", test.now), test.token());
    let queues = [Destination::Queue(id)];
    test.publish(SESSION, Some(token), &envelope, &queues, "");
    test.commands
        .push(SESSION, Command::Bookmark(Box::new(change)));
    test.run();
    assert!(test.events.is_empty(), "{:?}", test.events);
    test.sync();
    test.run();
    assert_eq!(test.events.len(), 1, "{:?}", test.events);
}

#[test]
fn it_survives_another_value_but_no_deletion() {
    let (mut test, id) = prepared(TestNode::new());
    copy(&mut test, id, 1);
    set(&mut test, "2");
    assert_eq!(read(&mut test), (Some(1), 1));
    let (component, name) = ("c".into(), "n".into());
    let delete = ComponentChange::Delete { component, name };
    change(&mut test, TopologyChange::Component(delete));
    copy(&mut test, id, 2);
    set(&mut test, "2");
    assert_eq!(read(&mut test), (None, 0));
    test.compare_with_replay();
}

#[test]
fn it_ends_with_its_namespace() {
    let mut test = TestNode::new();
    change(
        &mut test,
        TopologyChange::SetNamespace(NamespaceSpec::new("other")),
    );
    test.namespace = test.node.topology().namespace("other").unwrap().id;
    let (mut test, id) = prepared(test);
    copy(&mut test, id, 1);
    assert_eq!(read(&mut test), (Some(1), 1));
    let name = "other".into();
    change(&mut test, TopologyChange::DeleteNamespace { name });
    assert_eq!(read(&mut test), (None, 0));
}

#[test]
fn members_compare_it_in_slices() {
    let slices = |offsets: &[u64]| {
        let mut test = TestNode::new();
        test.node.set_replicated();
        let (mut test, id) = prepared(test);
        offsets
            .iter()
            .for_each(|offset| copy(&mut test, id, *offset));
        test.compare_with_replay();
        round(&test.node, 1)
    };
    let (one, other) = (slices(&[1, 2]), slices(&[1, 3]));
    let differing = one.iter().zip(&other).filter(|(one, other)| one != other);
    assert_eq!(differing.count(), 2, "the offset and the last key");
}
