//! Tests of the judge: it must detect every kind of violation.

use std::collections::BTreeMap;

use super::super::failure::{SimFailure, SimResult};
use super::{
    HolderId, JudgedDelivery, PartitionJudge, QueueJudge, ReceivedMessage, ReceiverId, SenderId,
};

const JOBS: &str = "jobs";
const HOLDER: HolderId = HolderId(1_000);
const OTHER: HolderId = HolderId(1_001);
const RECEIVER: ReceiverId = ReceiverId(1_002);
const SENDER: SenderId = SenderId(1_003);

/// A model with this number of confirmed messages.
fn confirmed(messages: u64) -> QueueJudge<&'static str> {
    let mut model = QueueJudge::default();
    model.consumed(JOBS);
    for number in 1..=messages {
        model.sent((JOBS, number), SENDER, true);
        assert!(model.confirmed(number, &[JOBS]).is_ok());
    }
    model
}

fn deliver(
    model: &mut QueueJudge<&'static str>,
    number: u64,
    redelivered: bool,
    holder: HolderId,
) -> SimResult<ReceivedMessage<&'static str>> {
    model.delivered(&JudgedDelivery {
        key: (JOBS, number),
        redelivered,
        receiver: RECEIVER,
        holder,
        position: None,
    })
}

fn check<T>(verdict: SimResult<T>, expected: &str) {
    match verdict {
        Err(SimFailure::Violation(words)) => assert!(words.contains(expected), "{words}"),
        Err(other @ (SimFailure::Fault(_) | SimFailure::LeadEnded)) => panic!("{other}"),
        Ok(_) => panic!("nobody minds: {expected}"),
    }
}

#[test]
fn a_correct_queue_passes() {
    let mut model = confirmed(3);
    for (number, redelivered) in [(1, false), (2, false), (3, false)] {
        assert!(deliver(&mut model, number, redelivered, HOLDER).is_ok());
    }
    // Message 1 is durably settled, 2 is returned, and the state of 3 is unknown.
    let keys = [(JOBS, 1), (JOBS, 2), (JOBS, 3)];
    model.settle_requested(keys[0], HOLDER);
    model.settle_requested(keys[2], HOLDER);
    assert!(model.settled_durably(&keys[..1]).is_ok());
    model.released(keys[1]);
    model.crashed();
    assert!(deliver(&mut model, 2, true, OTHER).is_ok());
    model.settle_requested(keys[1], OTHER);
    assert!(model.check_end().is_ok());
}

#[test]
fn queue_violations_are_found() {
    let key = (JOBS, 1);
    check(confirmed(1).check_end(), "was promised and is lost");
    check(
        deliver(&mut confirmed(1), 2, false, HOLDER),
        "was never sent",
    );
    check(
        deliver(&mut confirmed(1), 1, true, HOLDER),
        "is marked and was never handed out",
    );
    let mut model = confirmed(2);
    assert!(deliver(&mut model, 2, false, HOLDER).is_ok());
    check(
        deliver(&mut model, 1, false, HOLDER),
        "comes behind Some(2)",
    );

    let mut model = confirmed(1);
    assert!(deliver(&mut model, 1, false, HOLDER).is_ok());
    check(deliver(&mut model, 1, true, OTHER), "is held by another");
    model.released(key);
    check(
        deliver(&mut model, 1, false, OTHER),
        "comes again without a mark",
    );
    model.settle_requested(key, HOLDER);
    check(deliver(&mut model, 1, true, OTHER), "was settled by");
    model.settled(&[key]);
    check(
        deliver(&mut model, 1, true, OTHER),
        "was settled and came again",
    );
    assert!(model.settled_durably(&[key]).is_ok());
    model.crashed();
    check(
        deliver(&mut model, 1, true, OTHER),
        "is gone for good and came again",
    );

    let mut model = QueueJudge::default();
    model.sent(key, SENDER, true);
    assert!(model.refused(1).is_ok());
    check(
        deliver(&mut model, 1, false, HOLDER),
        "was refused and came",
    );
    check(model.confirmed(1, &[JOBS]), "was refused and is confirmed");
}

/// A transaction that removes message 1 and adds 2 and 3.
fn model_with_transaction() -> (QueueJudge<&'static str>, usize) {
    let mut model = confirmed(1);
    let group = model.open_group();
    for number in [2, 3] {
        model.sent((JOBS, number), SENDER, true);
        model.add_to_group(group, (JOBS, number));
    }
    assert!(deliver(&mut model, 1, false, HOLDER).is_ok());
    model.request_group(group, vec![(JOBS, 1)], HOLDER);
    model.crashed();
    (model, group)
}

#[test]
fn torn_transactions_are_found() {
    let mut open = confirmed(0);
    let group = open.open_group();
    open.sent((JOBS, 1), SENDER, true);
    open.add_to_group(group, (JOBS, 1));
    check(
        deliver(&mut open, 1, false, HOLDER),
        "before it was decided",
    );

    let (mut model, _) = model_with_transaction();
    check(model.check_end(), "neither applied nor discarded");
    assert!(deliver(&mut model, 2, true, HOLDER).is_ok());
    model.settle_requested((JOBS, 2), HOLDER);
    check(model.check_end(), "(\"jobs\", 3) was promised and is lost");
    check(
        deliver(&mut model, 1, true, OTHER),
        "is gone for good and came again",
    );

    let (mut model, group) = model_with_transaction();
    assert!(deliver(&mut model, 1, true, HOLDER).is_ok());
    check(deliver(&mut model, 3, true, OTHER), "was refused and came");
    check(model.group_applied(group), "it was undone and has happened");
}

#[test]
fn partition_violations_are_found() {
    let sent = |count: u64| {
        let mut partitions = PartitionJudge::default();
        (1..=count).for_each(|number| partitions.sent(number, SENDER, None));
        partitions
    };
    let mut sound = sent(2);
    assert!(sound.answered(1, 0, 0).is_ok());
    assert!(sound.check_offset(0, 1, 2).is_ok());
    assert!(sound.check_end().is_ok());
    check(
        sound.check_offset(0, 0, 2),
        "2 stands at Some((0, 1)) and at (0, 0)",
    );
    check(sent(1).check_offset(0, 0, 2), "was never sent");
    let mut other = sent(2);
    assert!(other.answered(1, 0, 0).is_ok());
    check(other.check_offset(0, 0, 2), "1 and 2 stand at (0, 0)");
    let mut unsorted = sent(2);
    assert!(unsorted.answered(2, 0, 0).is_ok());
    check(
        unsorted.answered(1, 0, 1),
        "stands between Some(2) and None",
    );
    let mut lost = sent(1);
    assert!(lost.confirmed(1).is_ok());
    check(lost.check_end(), "was confirmed and is in no partition");
    let mut gap = sent(1);
    assert!(gap.answered(1, 0, 1).is_ok());
    check(gap.check_end(), "partition 0 has gaps");
    let mut refused = sent(1);
    assert!(refused.refused(1).is_ok());
    check(refused.check_offset(0, 0, 1), "was refused");
}

#[test]
fn a_group_offset_is_what_was_committed() {
    let mut partitions = PartitionJudge::default();
    let told = |partitions: &mut PartitionJudge, offset: Option<u64>| {
        let since = partitions.offset_requested(1, 0);
        partitions.check_group_offset(1, 0, since..=usize::MAX, offset)
    };
    assert!(told(&mut partitions, None).is_ok());
    let first = partitions.offset_committed(1, 0, 7);
    partitions.offset_acknowledged((1, 0, first));
    partitions.offset_committed(1, 0, 9);
    assert!(told(&mut partitions, Some(9)).is_ok());
    check(told(&mut partitions, Some(7)), "stands at Some(7)");
    // Only commits without an answer may be lost.
    partitions.crashed();
    check(told(&mut partitions, None), "stands at None");
    assert!(told(&mut partitions, Some(7)).is_ok());
    check(told(&mut partitions, Some(9)), "stands at Some(9)");
}

/// Compares the judge with a listing of the queue after a restart.
fn list(judge: &mut QueueJudge<&'static str>, numbers: &[u64]) -> SimResult {
    let found = numbers.iter().map(|number| ((JOBS, *number), *number));
    judge.listed(&found.collect(), |_| false)
}

#[test]
fn losses_and_returns_after_a_restart_are_found() {
    let mut correct = confirmed(2);
    correct.sent((JOBS, 3), SENDER, true);
    correct.crashed();
    assert!(list(&mut correct, &[1, 2]).is_ok());
    // The unconfirmed message is lost for ever.
    check(list(&mut correct, &[1, 2, 3]), "gone for good and is there");

    let mut lossy = confirmed(2);
    lossy.crashed();
    check(list(&mut lossy, &[1]), "was confirmed and is lost");

    let mut returning = confirmed(1);
    assert!(deliver(&mut returning, 1, false, HOLDER).is_ok());
    returning.settle_requested((JOBS, 1), HOLDER);
    returning.settled(&[(JOBS, 1)]);
    assert!(returning.stopped().is_ok());
    check(list(&mut returning, &[1]), "gone for good and is there");

    // A change of the lead loses nothing that was handled.
    let mut unconfirmed = confirmed(0);
    unconfirmed.sent((JOBS, 1), SENDER, true);
    unconfirmed.all_stored();
    assert!(unconfirmed.lead_changed().is_ok());
    check(list(&mut unconfirmed, &[]), "was confirmed and is lost");

    // An orderly stop marks only messages that were delivered.
    let mut marked = confirmed(1);
    assert!(marked.stopped().is_ok());
    check(
        deliver(&mut marked, 1, true, HOLDER),
        "is marked and was never handed out",
    );
}

#[test]
fn torn_transactions_are_found_after_a_restart() {
    let (mut model, _) = model_with_transaction();
    check(list(&mut model, &[2]), "was confirmed and is lost");
    let (mut model, _) = model_with_transaction();
    check(list(&mut model, &[1, 2, 3]), "gone for good and is there");
    let (mut model, _) = model_with_transaction();
    check(list(&mut model, &[]), "was confirmed and is lost");
    let (mut model, _) = model_with_transaction();
    assert!(list(&mut model, &[2, 3]).is_ok());
}

#[test]
fn a_transaction_is_lost_even_if_it_removes_an_expired_message() {
    // The message has left its queue, and is not in the one for dead letters yet.
    let has_expired = |key| key == (JOBS, 1);
    let (mut lost, _) = model_with_transaction();
    assert!(lost.listed(&BTreeMap::new(), has_expired).is_ok());
    let returned = BTreeMap::from([((JOBS, 2), 2), ((JOBS, 3), 3)]);
    check(
        lost.listed(&returned, has_expired),
        "gone for good and is there",
    );

    let (mut confirmed, group) = model_with_transaction();
    assert!(confirmed.group_applied(group).is_ok());
    check(
        confirmed.listed(&BTreeMap::new(), has_expired),
        "was confirmed and is lost",
    );
}

#[test]
fn a_position_belongs_to_one_message() {
    let mut model = confirmed(3);
    assert!(model.check_position((JOBS, 2), 7).is_ok());
    check(
        model.check_position((JOBS, 3), 7),
        "2 and 3 stand at (\"jobs\", 7)",
    );
    let mut model = confirmed(3);
    assert!(model.check_position((JOBS, 2), 7).is_ok());
    check(
        model.check_position((JOBS, 1), 8),
        "stands between Some(2) and None",
    );
    model.settle_requested((JOBS, 2), HOLDER);
    model.settled(&[(JOBS, 2)]);
    check(model.browsed((JOBS, 2), 7), "is still there");
}

#[test]
fn a_crash_may_undo_a_dead_letter_but_not_lose_it() {
    // The message was rejected, and its transient dead letter was seen.
    let dead_lettered = || {
        let mut model = confirmed(1);
        assert!(deliver(&mut model, 1, false, HOLDER).is_ok());
        model.request_dead_letter((JOBS, 1), "dead letters", false, HOLDER);
        assert!(model.moved((JOBS, 1)).is_ok());
        model
    };
    let mut model = dead_lettered();
    check(
        deliver(&mut model, 1, true, OTHER),
        "was settled and came again",
    );
    model.crashed();
    assert!(list(&mut model, &[1]).is_ok());
    assert!(deliver(&mut model, 1, true, OTHER).is_ok());

    let mut lost = dead_lettered();
    lost.crashed();
    check(list(&mut lost, &[]), "was confirmed and is lost");
    let mut stopped = dead_lettered();
    assert!(stopped.stopped().is_ok());
    check(
        list(&mut stopped, &[1]),
        "(\"dead letters\", 1) was confirmed and is lost",
    );
}
