//! Every fact keeps its encoding and is decoded again.

use super::*;
use crate::bytes::{ByteReader, Undecodable};
use crate::command_batch::{Destination, Destinations, IndexSummary, MessageHead};
use crate::deduplication_key::{DeduplicationKey, KeyInQueue};
use crate::hand_off::{HandOffCopy, HandOffOrigin, SentHandOff};
use crate::id::{AddressId, Index, Millis, ReactorId, ShardId};
use crate::index_entry::EntryFlags;
use crate::position_set::PositionSet;
use crate::properties::Value;
use crate::queue_history::ReplayProgress;
use crate::shard_state::HandOffFact;
use crate::shard_state::NamedPartitionFact;
use crate::workers::{PublishNotes, Unstored};

/// The bytes of every fact in format 1. They never change; a new fact gets a new number.
#[test]
fn facts_keep_their_bytes() {
    let worker = ReactorId::new(512);
    let queue = QueueId(300);
    let partition = PartitionId {
        address: AddressId(2),
        number: 3,
    };
    let range = Position(7)..Position(9);
    let mut bucket = ByteReader::new(&[1, 5]);
    let rescheduled = Fact::Rescheduled {
        bucket: Bucket::decode(&mut bucket).unwrap(),
        first: Position(6),
        entries: [IndexEntry::new(Index(1), 2, EntryFlags(1), 3, 4)].into(),
    };
    for (fact, golden) in [
        (
            Fact::Settled {
                queue,
                range,
                reason: SettleReason::Accepted,
            },
            "01ac02070201",
        ),
        (
            Fact::Returned {
                queue,
                position: Position(1),
                counts: ReleaseCounts {
                    attempts: 2,
                    releases: 0,
                },
                wait: None,
            },
            "02ac020102",
        ),
        (
            Fact::Returned {
                queue,
                position: Position(1),
                counts: ReleaseCounts {
                    attempts: 2,
                    releases: 3,
                },
                wait: None,
            },
            "32ac02010203",
        ),
        (
            Fact::Returned {
                queue,
                position: Position(1),
                counts: ReleaseCounts {
                    attempts: 2,
                    releases: 3,
                },
                wait: Some(RetryWait {
                    delay_ms: 1000,
                    group: Some(crate::message_group::MessageGroupKey(9)),
                }),
            },
            "44ac02010203e8070109",
        ),
        (
            Fact::Annotated {
                queue,
                position: Position(1),
                annotations: b"ab".as_slice().into(),
            },
            "3eac0201026162",
        ),
        (
            Fact::Marked {
                queue,
                positions: PositionSet::range(Position(1)..Position(4097)),
            },
            "03ac0201018020",
        ),
        (
            Fact::Fired {
                bucket: Bucket::finest(Millis(300 << 6)),
                range: Position(6)..Position(9),
                holder: None,
            },
            "0400ac020603",
        ),
        (
            Fact::Fired {
                bucket: Bucket::finest(Millis(300 << 6)),
                range: Position(6)..Position(9),
                holder: Some(HolderKey(300)),
            },
            "3300ac020603ac02",
        ),
        (rescheduled, "0b0105060101000000002000010300000004000000"),
        (
            Fact::Trimmed {
                partition,
                below: Position(8),
            },
            "05020308",
        ),
        (
            Fact::Started {
                partition,
                at: Position(8),
            },
            "3d020308",
        ),
        (
            Fact::Offsets(Box::new(crate::shard_state::OffsetFact::Skipped {
                owner: crate::offsets::OffsetOwner::Partition(partition),
                to: Position(8),
            })),
            "5002020308",
        ),
        (
            Fact::Offsets(Box::new(crate::shard_state::OffsetFact::Jumped {
                jump: crate::offsets::OffsetJump {
                    floor: Position(9),
                    distance: 4,
                },
                spared_addresses: vec![partition.address],
                spared_streams: Vec::new(),
            })),
            "50010904010200",
        ),
        (
            Fact::KeysKept {
                queue: QueueId(2),
                count: 8,
            },
            "420208",
        ),
        (
            Fact::NamedPartition(Box::new(NamedPartitionFact::Used {
                partition: PartitionId::first_named(partition.address),
                name: "a".into(),
            })),
            "4b010280808080080161",
        ),
        (
            Fact::NamedPartition(Box::new(NamedPartitionFact::Removed {
                partition: PartitionId::first_named(partition.address),
            })),
            "4b02028080808008",
        ),
        (WorkerFact::LeadBegan.into(), "4301"),
        (
            WorkerFact::Registered { worker, member: 3 }.into(),
            "4302800403",
        ),
        (
            WorkerFact::Executed {
                worker,
                notes: PublishNotes {
                    through: 9,
                    unstored: vec![(7, Unstored::Refused), (8, Unstored::Unroutable)],
                },
                answered: 6,
            }
            .into(),
            "4303800409020701080006",
        ),
        (WorkerFact::Ended(worker).into(), "43048004"),
        (WorkerFact::Removed(worker).into(), "43058004"),
        (WorkerFact::Temporary(QueueId(2)).into(), "430602"),
        (WorkerFact::Consumed(QueueId(2)).into(), "430702"),
        (
            HandOffFact::Late(
                worker,
                SentHandOff {
                    origin: HandOffOrigin {
                        worker,
                        since: crate::id::Index(4),
                        number: 5,
                    },
                    record: [0xaa].into(),
                    copies: vec![HandOffCopy {
                        queue: QueueId(2),
                        position: Position(6),
                        record_bytes: 1,
                        body_bytes: 7,
                        is_persistent: true,
                        expires: Some(crate::id::Millis(9)),
                        is_redelivered: false,
                        holder: None,
                    }],
                },
            )
            .into(),
            "43080180048004040501aa01020607010109",
        ),
        (
            HandOffFact::Received(worker, Position(6)).into(),
            "430802800406",
        ),
        (
            HandOffFact::DeadLettered(QueueId(2), 6).into(),
            "4308030206",
        ),
        (
            Fact::Cursor {
                group: ConsumerGroupId(1),
                partition,
                offset: Position(2),
            },
            "0601020302",
        ),
        (
            Fact::Producer {
                name: "p".into(),
                sequence: 9,
            },
            "07017009",
        ),
        (
            Fact::Bookmark(Box::new(crate::bookmark::BookmarkChange {
                owner: crate::bookmark::BookmarkOwner {
                    namespace: crate::id::NamespaceId(2),
                    component: "c".into(),
                    name: "n".into(),
                },
                offsets: vec![(
                    crate::deduplication_key::DeduplicationKey::of_bytes(b"a"),
                    Some(9),
                )],
                keys: vec![crate::deduplication_key::DeduplicationKey::of_bytes(b"a")],
            })),
            "3c020163016e0119d5f57c8e8b3cd760f853bb8d7900d601090119d5f57c8e8b3cd760f853bb8d7900d6",
        ),
        (
            Fact::QueueBookmarks(Box::new(QueueBookmarkChange {
                queue,
                values: vec![("a".into(), Some(9)), ("b".into(), None)],
            })),
            "3fac020201610109016200",
        ),
        (
            Fact::Retained(Box::new(RetainedFact {
                set: crate::retained::RetainedSet::Address(AddressId(2)),
                key: "k".into(),
                entry: Some(crate::retained::RetainedEntry {
                    message: crate::id::MessageRef::new(ShardId::LOG, Index(1), 2),
                    size: 3,
                    expires: Some(Millis(4)),
                    user: "u".into(),
                }),
            })),
            "400002016b0182200301040175",
        ),
        (Fact::Prepared { transaction: 4 }, "0804"),
        (
            Fact::Decided {
                transaction: 4,
                decision: TransactionDecision::Commit,
            },
            "090401",
        ),
        (
            Fact::Decided {
                transaction: 4,
                decision: TransactionDecision::Abort,
            },
            "090400",
        ),
        (Fact::Finished { transaction: 4 }, "0c04"),
        (
            QueueHistoryFact::Kept {
                queue,
                entries: vec![IndexEntry::from_bytes(7u128.to_le_bytes())],
            }
            .into(),
            "4101ac0201070000000000000000000000",
        ),
        (
            QueueHistoryFact::ReplayAdvanced {
                number: 7,
                progress: ReplayProgress {
                    next: Position(3),
                    sent: 2,
                    missed: 1,
                },
            }
            .into(),
            "410407030201",
        ),
        (
            Fact::Branched {
                transaction: 4,
                branch: Box::new(PreparedBranch {
                    name: "x".into(),
                    user: "u".into(),
                    time: Millis(9),
                    fingerprint: Some(7),
                    acknowledged: vec![(QueueId(2), PositionSet::range(Position(3)..Position(5)))],
                }),
            },
            "3404017801750901070102010302",
        ),
        (
            Fact::Forwarded {
                source: ShardId::VOLATILE,
                target: ShardId::LOG,
                sequence: 300,
                slots: 1..3,
            },
            "0d7f00ac020102",
        ),
    ] {
        let mut bytes = Vec::new();
        fact.encode(&mut bytes);
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, golden, "{fact:?}");
        assert_eq!(Fact::decode_all(&bytes), Ok(vec![fact]));
        for end in 1..bytes.len() {
            assert!(Fact::decode_all(&bytes[..end]).is_err());
        }
    }
}

#[test]
fn a_message_head_round_trips() {
    let partition = PartitionId {
        address: AddressId(2),
        number: 3,
    };
    for destinations in [
        Destinations::One(Destination::Queue(QueueId(4))),
        Destinations::Many(Box::new([
            Destination::Partition(partition),
            Destination::Timer(Millis(77)),
        ])),
        Destinations::Many(Box::new([])),
        keyed(),
    ] {
        let summary = IndexSummary {
            flags: EntryFlags(3),
            priority: Some(4),
            expires: Some(Millis(9)),
            tag_hash: u32::MAX,
            body_size: u32::MAX,
            is_extended: false,
            is_omitted: false,
        };
        let head = MessageHead {
            size: 12,
            summary,
            destinations,
        };
        let mut meta = Vec::new();
        head.encode_meta(&mut meta);
        assert_eq!(MessageHead::decode_meta(12, &meta), Ok(head));
    }
}

/// A destination that recognises the message, and a queue that has only its key.
fn keyed() -> Destinations {
    let key = DeduplicationKey::of(Value::Text("a")).unwrap();
    let in_queue = |queue, expires| KeyInQueue {
        queue: QueueId(queue),
        key,
        expires,
    };
    let keys = vec![in_queue(1, Some(Millis(5))), in_queue(2, None)];
    Destinations::One(Destination::Queue(QueueId(1))).with_keys(keys)
}

#[test]
fn the_bytes_of_heads_stay_the_same() {
    let plain = IndexSummary {
        flags: EntryFlags(1),
        ..IndexSummary::default()
    };
    let full = IndexSummary {
        flags: EntryFlags(3),
        priority: Some(0),
        expires: Some(Millis(300)),
        tag_hash: 7,
        body_size: 1,
        is_extended: false,
        is_omitted: false,
    };
    let partition = PartitionId {
        address: AddressId(9),
        number: PartitionId::PER_GROUP_MAX,
    };
    let all = Destinations::Many(Box::new([
        Destination::Partition(partition),
        Destination::Timer(Millis(5)),
        Destination::Queue(QueueId::new(2, ShardId::LOG)),
    ]));
    for (summary, destinations, golden) in [
        (
            plain,
            Destinations::One(Destination::Queue(QueueId(1))),
            "01 01 00 01 0101",
        ),
        (
            IndexSummary {
                is_omitted: true,
                ..plain
            },
            Destinations::One(Destination::Queue(QueueId(1))),
            "01 01 40 01 0101 01",
        ),
        (full, all, "01 03 0f 00 ac02 07 01 03 0209808004 0305 0102"),
        (
            plain,
            keyed(),
            "01 01 10 01 0101 02 01 19d5f57c8e8b3cd760f853bb8d7900d6 0105 \
             02 19d5f57c8e8b3cd760f853bb8d7900d6 00",
        ),
    ] {
        let head = MessageHead {
            size: 1,
            summary,
            destinations,
        };
        let mut meta = Vec::new();
        head.encode_meta(&mut meta);
        let hex: String = meta.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, golden.replace(' ', ""));
        meta[0] += 1;
        let newer = Err(Undecodable("message head version"));
        assert_eq!(MessageHead::decode_meta(1, &meta), newer);
    }
}
