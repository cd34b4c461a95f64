//! A node whose log entries wait for their commit, as in a cluster.

use broker::command_batch::{AckMode, Command, DeliveryOutcome, Destination, Positions};
use broker::event::{Event, ShardEntry};
use broker::id::{ConsumerId, Index, Millis, Position, QueueId, SessionId, ShardId};
use broker::node::StateSlice;
use broker::record::{Envelope, Language};
use broker::topology::TopologyChange;

use super::test_node::{SyncMode, TestNode, queue};

const SESSION: SessionId = SessionId(1);

/// With a queue that has `messages`. Nothing more is committed until the test asks for it.
fn member(messages: usize) -> (TestNode, QueueId) {
    let mut test = TestNode::new();
    test.node.set_replicated();
    let id = test.fill_queue(SESSION, queue("q"), messages, "body");
    test.durability = SyncMode::OnRequest;
    test.events.clear();
    (test, id)
}

fn publish_transient(test: &mut TestNode, id: QueueId) {
    let envelope = Envelope::new(Language(1), "", "q", test.now);
    let token = Some(test.token());
    test.publish(SESSION, token, &envelope, &[Destination::Queue(id)], "");
    test.run();
}

/// Appends an entry of consensus.
fn skip(test: &mut TestNode) -> Index {
    skip_at(test, test.now)
}

fn skip_at(test: &mut TestNode, time: Millis) -> Index {
    let index = test.entries.last().unwrap().index.next();
    test.entries.push(ShardEntry {
        late: Default::default(),
        shard: ShardId::LOG,
        index,
        time,
        records: Vec::new().into(),
        essential: true,
        heads: [].into(),
        facts: Vec::new(),
        must_sync: true,
    });
    test.node.skip(index, time);
    index
}

fn commit(test: &mut TestNode) {
    test.sync();
    test.run();
}

#[test]
fn a_transient_message_is_confirmed_after_its_commit() {
    let (mut test, id) = member(0);
    publish_transient(&mut test, id);
    assert!(test.entries.last().unwrap().must_sync && test.events.is_empty());
    commit(&mut test);
    assert!(matches!(test.events[..], [Event::Stored { .. }]));
}

#[test]
fn a_settlement_is_lazy_until_an_answer_waits_behind_it() {
    let (mut test, id) = member(1);
    test.attach(SESSION, ConsumerId(1), id, AckMode::Manual);
    test.run();
    let is_delivery = |event: &Event| matches!(event, Event::Deliver(_));
    assert!(
        !test.events.iter().any(is_delivery),
        "its mark is not committed"
    );
    commit(&mut test);
    assert!(test.events.iter().any(is_delivery));
    commit(&mut test);

    let applied = test.node.applied();
    let settle = Command::Settle {
        queue: id,
        positions: Positions::One(Position(0)),
        outcome: DeliveryOutcome::Accept,
    };
    test.commands.push(SESSION, settle);
    test.run();
    assert!(!test.entries.last().unwrap().must_sync);
    assert_eq!(test.node.applied(), applied);

    // Declaring a queue again logs nothing.
    let (namespace, again) = (test.namespace, TopologyChange::DeclareQueue(queue("q")));
    let answer = test.done(SESSION, |token| Command::change(token, namespace, again));
    assert!(answer.is_none() && test.entries.last().unwrap().must_sync);
    test.events.clear();
    commit(&mut test);
    assert!(matches!(test.events[..], [Event::Done { .. }]));
}

#[test]
fn entries_of_consensus_take_indexes() {
    let (mut test, id) = member(0);
    let first = skip(&mut test);
    test.run();
    assert!(test.node.applied() < first);
    commit(&mut test);
    assert_eq!(test.node.applied(), first);

    let second = skip(&mut test);
    publish_transient(&mut test, id);
    assert_eq!(test.entries.last().unwrap().index, second.next());
}

#[test]
fn the_end_of_a_lead_drops_what_is_not_applied() {
    let (mut test, id) = member(0);
    let applied = test.node.applied();
    publish_transient(&mut test, id);
    test.node.cease_lead();
    assert!(test.node.has_followed());
    assert_eq!(test.node.applied(), applied);
}

/// Otherwise the next leader's entries could be older than this member's state, and get other timers there.
#[test]
fn an_entry_of_consensus_is_applied_with_its_own_time() {
    let (mut test, _) = member(1);
    let logged = test.entries.last().unwrap().time;
    test.now = test.now.plus(1000);
    let (namespace, again) = (test.namespace, TopologyChange::DeclareQueue(queue("q")));
    let answer = test.done(SESSION, |token| Command::change(token, namespace, again));
    assert!(answer.is_some(), "it logs nothing");
    let index = skip_at(&mut test, logged);
    test.run();
    commit(&mut test);
    assert_eq!(
        (test.node.applied(), test.node.applied_time()),
        (index, logged)
    );
}

#[test]
fn a_leader_takes_a_digest_between_the_entries_around_its_request() {
    let (start, size) = ([0; 4], 1000);
    let slice = StateSlice { start, size };
    let expected = {
        let (mut test, id) = member(1);
        publish_transient(&mut test, id);
        commit(&mut test);
        test.node.slice_digest(slice)
    };
    let (mut test, id) = member(1);
    publish_transient(&mut test, id);
    let index = skip(&mut test);
    test.node.request_digest(index, slice);
    publish_transient(&mut test, id);
    assert_eq!(test.node.take_digest(), None);
    commit(&mut test);
    assert_eq!(test.node.take_digest(), Some((index, slice, expected)));
    assert_ne!(test.node.slice_digest(slice), expected);
}
