//! The offsets and sequences of a stream have their own places, with a share for each user.

use broker::command_batch::Command;
use broker::id::{SessionId, Token};
use broker::queue_bookmarks::{BookmarkReply, NAMES_MAX, QueueBookmarkChange};
use broker::refusal::Refusal;
use broker::streams::{StreamCommand, StreamTracking};

use super::memory::{ANN, BOB, log_in};
use super::retained::outcome;
use super::streams::{append, numbered, stream_of};
use super::test_node::TestNode;

fn store(
    test: &mut TestNode,
    by: SessionId,
    kind: StreamTracking,
    names: &[String],
    value: u64,
) -> Token {
    let values = names
        .iter()
        .map(|name| (kind.bookmark(name), Some(value)))
        .collect();
    let change = Box::new(QueueBookmarkChange {
        queue: test.queue("s"),
        values,
    });
    let (reply, accepted) = (BookmarkReply::WhenDurable, Vec::new());
    test.ask(by, |token| Command::SetQueueBookmarks {
        token,
        reply,
        change,
        accepted,
    })
}

pub fn store_offset(test: &mut TestNode, by: SessionId, name: &str, offset: u64) -> Token {
    store(test, by, StreamTracking::Offset, &[name.into()], offset)
}

fn fill(test: &mut TestNode, by: SessionId, kind: StreamTracking) {
    for names in Vec::from_iter((0..NAMES_MAX).map(|it| format!("n{it:05}"))).chunks(4096) {
        store(test, by, kind, names, 0);
    }
    test.run();
}

fn has(test: &TestNode, bookmark: &str) -> bool {
    test.node
        .queue_bookmarks(test.queue("s"), None)
        .any(|(name, _)| **name == *bookmark)
}

/// Sends the first message of a publisher of Ann. Returns whether it was no duplicate.
fn publish(test: &mut TestNode, name: &str) -> bool {
    let stream = test.queue("s");
    let before = test.node.stream_bounds(stream);
    let token = append(test, stream, Some(name), &numbered(0..1));
    test.run();
    assert_eq!(outcome(test, token), Some(Ok(())));
    test.node.stream_bounds(stream) != before
}

fn declare(test: &mut TestNode, name: &str) {
    let (stream, sequence) = (test.queue("s"), StreamTracking::Sequence.bookmark(name));
    test.commands.push(
        ANN,
        StreamCommand::DeclarePublisher { stream, sequence }.into(),
    );
}

#[test]
fn the_offsets_of_a_reader_stop_nobody_else_and_leave_after_retention() {
    let mut test = TestNode::new();
    let (stream, _users) = (stream_of(&mut test, Some(10_000)), log_in(&test));
    fill(&mut test, BOB, StreamTracking::Offset);
    let tokens = [(BOB, "more"), (BOB, "n00000"), (ANN, "billing")]
        .map(|(by, name)| store_offset(&mut test, by, name, 4999));
    assert!(publish(&mut test, "shop"));
    let outcomes = tokens.map(|token| outcome(&test, token).unwrap());
    assert!(
        matches!(
            outcomes,
            [Err(Refusal::LimitReached { .. }), Ok(()), Ok(())]
        ),
        "{outcomes:?}"
    );

    append(&mut test, stream, None, &numbered(0..4999));
    test.run();
    test.tick(60_000);
    store_offset(&mut test, BOB, "more", 4999);
    test.run();
    let kept = [
        "offset:more",
        "offset:n00000",
        "offset:billing",
        "offset:n00001",
    ]
    .map(|name| has(&test, name));
    assert_eq!(kept, [true, true, true, false]);
    test.compare_with_replay();
}

#[test]
fn only_sequences_without_a_publisher_are_evicted() {
    let mut test = TestNode::new();
    let (stream, _users) = (stream_of(&mut test, None), log_in(&test));
    store(
        &mut test,
        BOB,
        StreamTracking::Sequence,
        &["of-bob".into()],
        0,
    );
    for name in ["live", "gone"] {
        declare(&mut test, name);
        assert!(publish(&mut test, name));
    }
    for (by, name) in [(BOB, "live"), (ANN, "gone")] {
        let sequence = StreamTracking::Sequence.bookmark(name);
        test.commands.push(
            by,
            StreamCommand::DeletePublisher { stream, sequence }.into(),
        );
    }
    fill(&mut test, ANN, StreamTracking::Sequence);
    assert_eq!(
        ["live", "of-bob", "n65535", "gone"].map(|name| publish(&mut test, name)),
        [false, false, false, true]
    );
    assert!(test.node.stored_contents().bookmarks <= NAMES_MAX as u64);
    test.compare_with_replay();
}

#[test]
fn a_new_lead_waits_for_publishers_before_it_evicts_their_sequences() {
    let mut test = TestNode::new();
    stream_of(&mut test, None);
    fill(&mut test, ANN, StreamTracking::Sequence);
    test.crash();
    let _users = log_in(&test);
    assert!(publish(&mut test, "early") && has(&test, "sequence:n00000"));
    declare(&mut test, "n00000");
    test.tick(300_000);
    assert!(publish(&mut test, "late"));
    let kept =
        ["sequence:early", "sequence:n00000", "sequence:n00001"].map(|name| has(&test, name));
    assert_eq!(kept, [true, true, false]);
    test.compare_with_replay();
}
