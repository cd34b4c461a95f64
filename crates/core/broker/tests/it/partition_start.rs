//! A partition can begin at a later position, and the offsets of partitions and streams can have holes.

use broker::command_batch::{Command, Destination, OffsetBoundary, PartitionRead, StreamStart};
use broker::event::{CommandAnswer, Event};
use broker::id::{ConsumerId, Millis, PartitionId, Position, QueueId, SessionId};
use broker::offsets::{OffsetJump, OffsetOwner};
use broker::record::{Envelope, Language};
use broker::refusal::Refusal;
use broker::streams::{StreamCommand, StreamSubscription};
use broker::topology::{TopologyAnswer, TopologyChange};
use support::Rng;

use super::streams::stream_of;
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

/// A partition and a stream that get the same messages and the same holes.
struct HoleModel {
    test: TestNode,
    partition: PartitionId,
    stream: QueueId,
    /// The offset and the time of each message.
    messages: Vec<(u64, Millis)>,
    next: u64,
}

impl HoleModel {
    fn change(&mut self, rng: &mut Rng) {
        let (test, partition, stream) = (&mut self.test, self.partition, self.stream);
        match rng.below(7) {
            0 | 1 => {
                let mut envelope = Envelope::new(Language(1), "t", "", test.now);
                envelope.persistent = true;
                let both = [
                    Destination::Partition(partition),
                    Destination::Queue(stream),
                ];
                for _ in 0..[1, 3, 600][rng.below(3) as usize] {
                    // Equal pages would get the same slot in the test's page file.
                    for destination in both {
                        test.publish(SESSION, None, &envelope, &[destination], "m");
                    }
                    self.messages.push((self.next, test.now));
                    self.next += 1;
                }
            }
            2 => {
                let jump = OffsetJump::between(test.node.log_state().time(), test.now);
                test.node.jump_offsets(jump).unwrap();
                self.next = jump.target(Position(self.next)).0;
            }
            3 => {
                self.next += rng.below(2_000);
                let to = Position(self.next);
                for owner in [
                    OffsetOwner::Partition(partition),
                    OffsetOwner::Stream(stream),
                ] {
                    let done =
                        test.done(SESSION, |token| Command::SkipOffsets { token, owner, to });
                    assert_eq!(done, Some(Ok(CommandAnswer::Done)));
                }
            }
            4 => test.checkpoint(),
            5 => test.crash(),
            _ => test.tick(rng.below(3_000)),
        }
        test.run();
    }

    /// Reads both from an offset that is not beyond their end.
    fn check_from(&mut self, offset: u64, consumer: ConsumerId) {
        let (test, partition, stream) = (&mut self.test, self.partition, self.stream);
        let later = &self.messages[self.messages.partition_point(|it| it.0 < offset)..];
        let read = PartitionRead {
            group: None,
            partition,
            offset: Position(offset),
            messages_max: 1,
            bytes_max: u32::MAX,
            tags: None,
            filter: None,
            wait_until: None,
        };
        let subscription = StreamSubscription {
            start: StreamStart::Offset(Position(offset)),
            credit: 2,
            chunk_bytes_max: 1 << 10,
            first_chunk_messages: 1,
            filter: None,
        };
        test.events.clear();
        test.ask(SESSION, |token| Command::Read { token, read });
        let subscribe = |token| StreamCommand::Subscribe {
            token,
            consumer,
            stream,
            subscription,
        };
        test.ask(SESSION, |token| subscribe(token).into());
        test.run();
        let (mut read, mut chunks) = (Vec::new(), Vec::new());
        for event in &test.events {
            match event {
                Event::Read { result, .. } => {
                    read.extend(result.messages.iter().map(|it| it.0.0));
                    let has_passed = result.is_foreign && result.next < result.bounds.next;
                    read.extend(has_passed.then_some(result.next.0));
                }
                Event::Chunk {
                    consumer: id,
                    chunk,
                    ..
                } if *id == consumer => chunks.push(chunk.first.0),
                _ => {}
            }
        }
        let first = |count| Vec::from_iter(later.iter().take(count).map(|it| it.0));
        assert_eq!((read, chunks), (first(1), first(2)), "from {offset}");
        let (pages, _) = test.node.log_state().partition(partition).unwrap();
        let from = Position(offset);
        let lags = [pages.count_from(from), test.node.stream_lag(stream, from)];
        assert_eq!(lags, [later.len() as u64; 2], "from {offset}");
    }

    fn check_time(&mut self, time: Millis) {
        let (test, partition) = (&mut self.test, self.partition);
        let lower = self.messages.iter().find(|it| it.1 >= time);
        let upper = self.messages.iter().rfind(|it| it.1 <= time);
        for (boundary, found) in [
            (OffsetBoundary::Lower, lower),
            (OffsetBoundary::Upper, upper),
        ] {
            let search = |token| Command::OffsetAt {
                token,
                partition,
                time,
                boundary,
            };
            let expected = Position(found.map_or(self.next, |it| it.0));
            let answer = test.done(SESSION, search);
            assert_eq!(answer, Some(Ok(CommandAnswer::Offset(Some(expected)))));
        }
    }
}

#[test]
fn reads_lags_and_searches_pass_random_holes() {
    for seed in 0..8 {
        let (mut test, partition) = prepared();
        let (stream, mut rng) = (stream_of(&mut test, None), Rng::new(seed));
        start(&mut test, partition, 0).unwrap();
        let mut model = HoleModel {
            test,
            partition,
            stream,
            messages: Vec::new(),
            next: 0,
        };
        for step in 1..=40 {
            model.change(&mut rng);
            let near = model
                .messages
                .get(rng.below(model.messages.len() as u64 + 1) as usize);
            let (near, time) = near.copied().unwrap_or((0, model.test.now));
            let offset = [near, near + rng.below(700), rng.below(model.next + 1)];
            model.check_from(offset[step % 3].min(model.next), ConsumerId(step as u64));
            if !model.messages.is_empty() {
                model.check_time(time.plus(rng.below(2)));
            }
            let report = model.test.node.partition_report(partition);
            let counted = (model.next, model.messages.len() as u64);
            assert_eq!((report.next.0, report.messages), counted, "seed {seed}");
        }
        model.test.compare_with_replay();
    }
}
