//! The encoding of a node's state in a checkpoint, format 1. It must never change.
//!
//! `TROIKA_WRITE_FIXTURE=1 cargo test -p broker golden` writes `tests/golden/state-5.hex` again. Do
//! this only as long as the format is not released. `state.hex` is the same state as releases before machine
//! version 5 wrote it: without store times, and with a trimmed entry in the tail of its partition.

use std::path::PathBuf;

use broker::command_batch::{CommandBatch, Destination, Destinations, IndexSummary, MessageHead};
use broker::event::{Effects, PageSlot};
use broker::filter::{Comparison, HeaderMatch, HeaderRule, Literal, Operand, Predicate};
use broker::id::{
    AddressId, BindingId, ConsumerGroupId, Durability, Index, NamespaceId, PartitionId, Position,
    QueueId, ShardId,
};
use broker::index_entry::EntryFlags;
use broker::node::{Node, NodeConfig};
use broker::position_set::PositionSet;
use broker::shard_state::{Bucket, Fact, ReleaseCounts, SettleReason, TransactionDecision};
use broker::topology::{
    BindingSpec, BindingTarget, ConsumerGroupSpec, DeadLetter, QueueOptions, QueueSpec, Router,
    TopologyFact, TopologyLimits, UserSpec,
};

use super::test_node::{START, address, partitioned, tag_hash};
use super::test_records::TestRecords;

/// The first two index entries of a page: log entry 2, slots 0 and 1, persistent and expiring, 20 bytes
/// of body and 80 of other data, and the expiry after one minute in units of 8 ms.
const PAGE: &str = "0200000000000043140000054da70b630200000000100043140000054da70b63\n";
/// The number of bytes per line of the file, to keep differences readable.
const LINE_BYTES: usize = 48;

pub const JOBS: QueueId = QueueId(14);
pub const PLAIN: QueueId = QueueId(16);
const TOPIC: AddressId = AddressId(2001);
pub const PARTITION: PartitionId = PartitionId {
    address: TOPIC,
    number: 1,
};

pub fn config() -> NodeConfig {
    NodeConfig {
        addresses: vec![address("", Router::Direct)],
        implicit_binding: |_| None,
        limits: TopologyLimits::default(),
        tag_hash,
        implicit_options: |_| QueueOptions::default(),
        partition_age_ms: |_| None,
        default_age_ms: |_, configured| configured,
    }
}

fn topology() -> Vec<TopologyFact> {
    let spec = |name: &str, options| QueueSpec {
        implicit: true,
        options,
        arguments: [1, 2].into(),
        ..QueueSpec::new(name, Durability::Durable)
    };
    let jobs = QueueOptions {
        message_ttl_ms: Some(60_000),
        idle_ms: Some(1_800_000),
        dead_letter: Some(DeadLetter {
            address: "heads".into(),
            key: Some("dead".into()),
            persistent_only: true,
            create_queue: true,
        }),
        ..QueueOptions::default()
    };
    let mut heads = address("heads", Router::Headers);
    heads.alternate = Some("topic".into());
    let criteria = vec![HeaderMatch {
        name: "region".into(),
        value: Some(Literal::Text("eu".into())),
    }];
    let rule = HeaderRule::All;
    let size = |comparison, literal| {
        Predicate::compare(
            Operand::property("size"),
            comparison,
            Operand::Literal(literal),
        )
    };
    let selector = size(Comparison::GreaterOrEqual, Literal::Int(1))
        .and(size(Comparison::LessOrEqual, Literal::Double(2.5)));
    let bound = |id, source, target, filter| TopologyFact::Bound {
        id: BindingId(id),
        binding: BindingSpec {
            filter: Some(std::sync::Arc::new(filter)),
            arguments: [3].into(),
            ..BindingSpec::new(AddressId(source), target, "a.#")
        },
        durability: Durability::Durable,
    };
    vec![
        TopologyFact::AddressSet {
            id: AddressId(2000),
            spec: heads,
        },
        TopologyFact::AddressSet {
            id: TOPIC,
            spec: partitioned("topic", 4),
        },
        TopologyFact::QueueSet {
            id: JOBS,
            spec: spec("jobs", jobs),
        },
        TopologyFact::QueueSet {
            id: PLAIN,
            spec: spec("plain", QueueOptions::default()),
        },
        bound(
            1,
            2000,
            BindingTarget::Queue(JOBS),
            Predicate::Headers { rule, criteria },
        ),
        bound(2, 2001, BindingTarget::Address(AddressId(2000)), selector),
        TopologyFact::GroupSet {
            id: ConsumerGroupId(1),
            spec: ConsumerGroupSpec::new("CG", [4]),
        },
        TopologyFact::UserSet(UserSpec {
            tags: vec!["administrator".into()],
            loopback_only: true,
            ..UserSpec::configured("ann", "hash")
        }),
    ]
}

pub fn head(destination: Destination) -> MessageHead {
    MessageHead {
        size: 100,
        summary: IndexSummary {
            flags: EntryFlags::PERSISTENT,
            priority: None,
            expires: None,
            tag_hash: 7,
            body_size: 20,
            is_extended: false,
            is_omitted: false,
        },
        destinations: Destinations::One(destination),
    }
}

/// A log that contains everything that a state can store.
pub fn log_entries() -> Vec<(Vec<MessageHead>, Vec<Fact>)> {
    let due = Destination::Timer(START.plus(3_600_000));
    let mut expiring = head(Destination::Queue(PLAIN));
    expiring.summary.flags = EntryFlags::PERSISTENT.with(EntryFlags::EXPIRES);
    expiring.summary.expires = Some(START.plus(1000));
    let both = MessageHead {
        destinations: [
            Destination::Queue(PLAIN),
            Destination::Partition(PARTITION),
            due,
        ]
        .into_iter()
        .collect(),
        ..head(due)
    };
    let settled = |queue, range: std::ops::Range<u64>, reason| Fact::Settled {
        queue,
        range: Position(range.start)..Position(range.end),
        reason,
    };
    vec![
        (vec![], topology().into_iter().map(Fact::Topology).collect()),
        // More than one page in a single queue, whose messages expire after a minute.
        (vec![head(Destination::Queue(JOBS)); 520], vec![]),
        (
            vec![expiring, both, head(due)],
            vec![Fact::Producer {
                name: "ID:1:1:1".into(),
                sequence: 12,
            }],
        ),
        (
            vec![head(Destination::Partition(PARTITION)); 3],
            vec![
                settled(JOBS, 3..10, SettleReason::Accepted),
                settled(JOBS, 515..516, SettleReason::Rejected),
                settled(PLAIN, 0..1, SettleReason::Expired),
                Fact::Returned {
                    queue: JOBS,
                    position: Position(12),
                    counts: ReleaseCounts {
                        attempts: 3,
                        releases: 0,
                    },
                    wait: None,
                },
                Fact::Marked {
                    queue: JOBS,
                    positions: PositionSet::range(Position(0)..Position(4096)),
                },
                Fact::Trimmed {
                    partition: PARTITION,
                    below: Position(1),
                },
                Fact::Cursor {
                    group: ConsumerGroupId(1),
                    partition: PARTITION,
                    offset: Position(2),
                },
                Fact::Fired {
                    bucket: Bucket::of(START.plus(3_600_000), START),
                    range: Position(1)..Position(2),
                    holder: None,
                },
                Fact::Forwarded {
                    source: ShardId::VOLATILE,
                    target: ShardId::LOG,
                    sequence: 7,
                    slots: 1..3,
                },
            ],
        ),
        (
            vec![head(Destination::Queue(PLAIN))],
            vec![Fact::Prepared { transaction: 5 }],
        ),
        (
            vec![head(Destination::Queue(PLAIN))],
            vec![Fact::Prepared { transaction: 6 }],
        ),
        (
            vec![],
            vec![Fact::Decided {
                transaction: 5,
                decision: TransactionDecision::Commit,
            }],
        ),
        (
            vec![],
            vec![
                Fact::Decided {
                    transaction: 4,
                    decision: TransactionDecision::Abort,
                },
                Fact::Finished { transaction: 4 },
            ],
        ),
    ]
}

fn replay(node: &mut Node) {
    for (number, (heads, facts)) in log_entries().into_iter().enumerate() {
        let metas: Vec<Vec<u8>> = heads
            .iter()
            .map(|head| {
                let mut meta = Vec::new();
                head.encode_meta(&mut meta);
                meta
            })
            .collect();
        let mut bytes = Vec::new();
        facts.iter().for_each(|fact| fact.encode(&mut bytes));
        let mut metas = metas.iter().map(|meta| (100, meta.as_slice()));
        let (index, time) = (Index(number as u64 + 1), START.plus(number as u64));
        node.replay(index, time, &mut metas, &bytes).unwrap();
    }
}

pub fn hex(bytes: &[u8]) -> String {
    let line = |line: &[u8]| line.iter().map(|byte| format!("{byte:02x}")).collect();
    let lines: Vec<String> = bytes.chunks(LINE_BYTES).map(line).collect();
    lines.join("\n") + "\n"
}

pub fn bytes(hex: &str) -> Vec<u8> {
    let digits: Vec<u8> = hex
        .chars()
        .filter_map(|digit| digit.to_digit(16))
        .map(|digit| digit as u8)
        .collect();
    digits
        .chunks_exact(2)
        .map(|pair| pair[0] << 4 | pair[1])
        .collect()
}

#[test]
fn a_state_keeps_its_bytes() {
    let mut node = Node::new(config());
    replay(&mut node);
    let mut pages = Vec::new();
    let checkpoint = node.checkpoint(&mut |page| {
        pages.push(page);
        PageSlot(pages.len() as u64 * 300)
    });
    assert_eq!((checkpoint.at, checkpoint.low_water), (Index(8), Index(2)));
    assert_eq!(checkpoint.pages, [PageSlot(300)]);
    assert_eq!(hex(&pages[0][..32]), PAGE);
    let found = hex(&checkpoint.state);
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden/state-5.hex");
    if std::env::var_os("TROIKA_WRITE_FIXTURE").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &found).unwrap();
    }
    let golden = std::fs::read_to_string(&path).unwrap();
    assert_eq!(found, golden, "this state has other bytes than it had");

    // The released state is decoded to an equal one. Its messages get the time of its last entry.
    let golden = std::fs::read_to_string(path.with_file_name("state.hex")).unwrap();
    let mut restored = Node::restore(config(), &bytes(&golden)).unwrap();
    assert_eq!(restored.digest(), node.digest());
    let again = restored.checkpoint(&mut |_| panic!("every full page has its place"));
    let store_times = again.state.strip_prefix(&bytes(&golden)[..]).map(hex);
    // Four empty parts, then the section with one mark: entry 8 and its time.
    assert_eq!(store_times.as_deref(), Some("0000000011010887a0f1c2b134\n"));
    let topology = restored.topology();
    assert_eq!(topology.binding_count(), 2);
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .queue("jobs")
            .unwrap()
            .id,
        JOBS
    );
    assert_eq!(again.low_water, Index(2));
}

#[test]
fn a_state_of_another_version_is_refused() {
    let node = Node::new(config()).checkpoint(&mut |_| PageSlot(0));
    let mut state = node.state;
    assert!(Node::restore(config(), &state).is_ok());
    state[0] += 1;
    assert!(Node::restore(config(), &state).is_err());
}

/// A restart finishes decided transactions and aborts undecided ones.
#[test]
fn transactions_are_finished_after_a_restart() {
    let mut node = Node::new(config());
    replay(&mut node);
    node.begin_lead(START);
    let mut effects = Effects::default();
    let records = TestRecords::default();
    node.handle(CommandBatch::default(), START, &records, &mut effects);
    let facts = Fact::decode_all(&effects.entries[0].facts).unwrap();
    let abort = Fact::Decided {
        transaction: 6,
        decision: TransactionDecision::Abort,
    };
    let finished = |transaction| Fact::Finished { transaction };
    assert_eq!(facts, [abort, finished(6), finished(5)]);
}
