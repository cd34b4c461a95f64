//! A partition can begin at a later position.

use broker::command_batch::{Command, Destination};
use broker::event::CommandAnswer;
use broker::id::{PartitionId, Position, SessionId};
use broker::record::{Envelope, Language};
use broker::refusal::Refusal;
use broker::topology::{TopologyAnswer, TopologyChange};

use super::test_node::{TestNode, partitioned};

const SESSION: SessionId = SessionId(1);

fn prepared() -> (TestNode, PartitionId) {
    let mut test = TestNode::new();
    let (namespace, change) = (
        test.namespace,
        TopologyChange::DeclareAddress(partitioned("t", 1)),
    );
    let done = test.done(SESSION, |token| Command::change(token, namespace, change));
    let Some(Ok(CommandAnswer::Topology(TopologyAnswer::AddressDeclared { id, .. }))) = done else {
        panic!("{done:?}");
    };
    let partition = PartitionId {
        address: id,
        number: 0,
    };
    (test, partition)
}

fn start(test: &mut TestNode, partition: PartitionId, at: u64) -> Result<CommandAnswer, Refusal> {
    let command = |token| Command::StartPartition {
        token,
        partition,
        at: Position(at),
    };
    test.done(SESSION, command).expect("an answer")
}

fn store(test: &mut TestNode, partition: PartitionId, count: usize) {
    let mut envelope = Envelope::new(Language(1), "t", "", test.now);
    envelope.persistent = true;
    for _ in 0..count {
        let destinations = [Destination::Partition(partition)];
        test.publish(SESSION, None, &envelope, &destinations, "m");
    }
    test.run();
}

fn bounds(test: &mut TestNode, partition: PartitionId) -> (u64, u64) {
    match test.done(SESSION, |token| Command::Bounds { token, partition }) {
        Some(Ok(CommandAnswer::Bounds(found))) => {
            assert_eq!(found.earliest.is_some(), found.first < found.next);
            (found.first.0, found.next.0)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_start_survives_a_crash_and_drops_the_earlier_messages() {
    let (mut test, partition) = prepared();
    start(&mut test, partition, 70_001).unwrap();
    test.crash();
    assert_eq!(bounds(&mut test, partition), (70_001, 70_001));
    store(&mut test, partition, 1_100);
    test.checkpoint();
    test.crash();
    assert_eq!(bounds(&mut test, partition), (70_001, 71_101));
    start(&mut test, partition, 71_101).unwrap();
    assert_eq!(bounds(&mut test, partition), (70_001, 71_101), "no gap");
    start(&mut test, partition, 80_000).unwrap();
    store(&mut test, partition, 2);
    test.compare_with_replay();
    test.checkpoint();
    test.crash();
    assert_eq!(bounds(&mut test, partition), (80_000, 80_002));
}

#[test]
fn a_missing_partition_and_a_huge_position_are_refused() {
    let (mut test, partition) = prepared();
    let missing = PartitionId {
        number: 1,
        ..partition
    };
    let refused = start(&mut test, missing, 1);
    assert!(matches!(refused, Err(Refusal::NotFound { .. })));
    let refused = start(&mut test, partition, u64::MAX);
    assert!(matches!(refused, Err(Refusal::LimitReached { .. })));
    assert_eq!(bounds(&mut test, partition), (0, 0));
}
