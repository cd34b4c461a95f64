//! Tests of forwards, transaction decisions and the spilling of tails.

use super::*;
use crate::band::Band;
use crate::bytes::ByteReader;
use crate::command_batch::{Destination, Destinations, IndexSummary};
use crate::index_entry::EntryFlags;
use crate::topology::{QueueSpec, TopologyFact};

const JOBS: QueueId = QueueId(2);
const OTHER: ShardId = ShardId(1);

/// A shard state with one queue.
fn shard_state() -> ShardState {
    let spec = QueueSpec::new("jobs", crate::id::Durability::Durable);
    let mut state = ShardState::new(ShardId::LOG);
    let made = TopologyFact::QueueSet { id: JOBS, spec };
    apply(&mut state, 0, &[Fact::Topology(made)]);
    state
}

fn apply(state: &mut ShardState, messages: usize, facts: &[Fact]) {
    let head = MessageHead {
        size: 100,
        summary: IndexSummary {
            flags: EntryFlags::PERSISTENT,
            priority: None,
            expires: None,
            tag_hash: 0,
            body_size: 0,
            is_extended: false,
            is_omitted: false,
        },
        destinations: Destinations::One(Destination::Queue(JOBS)),
    };
    let (index, heads) = (state.applied().next(), vec![head; messages]);
    state.apply(index, Millis(index.0), &heads, facts);
}

fn live(state: &ShardState) -> u64 {
    state.queue(JOBS).expect("made above").message_count()
}

/// The same, after encoding and decoding.
fn restored(state: &ShardState) -> ShardState {
    let mut bytes = Vec::new();
    state.encode(&mut bytes);
    let restored =
        ShardState::decode(state.shard, &mut ByteReader::new(&bytes)).expect("written by us");
    let mut again = Vec::new();
    restored.encode(&mut again);
    assert_eq!(again, bytes);
    restored
}

#[test]
fn a_resent_forward_is_not_stored_again() {
    let from = |source, sequence, slots| Fact::Forwarded {
        source,
        target: ShardId::LOG,
        sequence,
        slots,
    };
    let mut state = shard_state();
    let mut expected = 0;
    for (source, sequence, slots, stored) in [
        (OTHER, 1, 0..3, 3),
        // The same messages again, some of them, and some followed by new ones.
        (OTHER, 1, 0..3, 0),
        (OTHER, 2, 0..2, 0),
        (OTHER, 2, 0..4, 2),
        // Each source has its own sequence.
        (ShardId::VOLATILE, 1, 0..1, 1),
        (OTHER, 6, 0..1, 1),
    ] {
        let messages = usize::from(slots.end);
        apply(&mut state, messages, &[from(source, sequence, slots)]);
        expected += stored;
        assert_eq!(live(&state), expected, "from {source:?}: {sequence}");
        state = restored(&state);
    }
    assert_eq!(state.forwarded(OTHER, ShardId::LOG), 6);
    // Other messages in the log entry are stored, including those of other sources.
    let facts = [from(OTHER, 5, 0..2), from(ShardId::VOLATILE, 2, 2..3)];
    apply(&mut state, 5, &facts);
    assert_eq!(live(&state), expected + 3);
    // A forward that is prepared twice is committed once.
    let parts = [
        (from(OTHER, 7, 0..1), Fact::Prepared { transaction: 9 }),
        (from(OTHER, 7, 0..1), Fact::Prepared { transaction: 9 }),
    ];
    for (forwarded, prepared) in parts {
        apply(&mut state, 1, &[forwarded, prepared]);
    }
    let decision = TransactionDecision::Commit;
    let transaction = 9;
    let decided = Fact::Decided {
        transaction,
        decision,
    };
    apply(&mut state, 0, &[decided]);
    assert_eq!(live(&state), expected + 4);
}

#[test]
fn a_decision_is_kept_until_it_is_finished() {
    let mut state = shard_state();
    let before = |state: &ShardState| state.unfinished().collect::<Vec<_>>();
    let decided = |transaction, decision| Fact::Decided {
        transaction,
        decision,
    };
    apply(&mut state, 1, &[Fact::Prepared { transaction: 3 }]);
    apply(
        &mut state,
        0,
        &[
            decided(3, TransactionDecision::Commit),
            decided(4, TransactionDecision::Abort),
        ],
    );
    let mut state = restored(&state);
    assert_eq!(
        before(&state),
        [
            (3, TransactionDecision::Commit),
            (4, TransactionDecision::Abort)
        ]
    );
    assert_eq!((live(&state), state.undecided().count()), (1, 0));
    apply(&mut state, 0, &[Fact::Finished { transaction: 3 }]);
    let mut state = restored(&state);
    assert_eq!(before(&state), [(4, TransactionDecision::Abort)]);
    // With a single participant, one log entry has both facts.
    let finished = Fact::Finished { transaction: 4 };
    apply(
        &mut state,
        0,
        &[decided(4, TransactionDecision::Abort), finished],
    );
    assert_eq!(before(&restored(&state)), []);
}

#[test]
fn long_tails_are_spilled_above_the_total_limit() {
    let entry = |number| IndexEntry::new(Index(number), 0, EntryFlags::PERSISTENT, 100, 0);
    // The number of queues, the length of their tails, and the expected number of pages on disk.
    for (queues, length, pages) in [
        (1_000, 131, 0),
        (1_000, 132, 1_000),
        (3_000, 63, 0),
        (3_000, 64, 3_000),
    ] {
        let mut state = ShardState::new(ShardId::LOG);
        for id in 1..=queues {
            let queue = state.queues.get_or_default(QueueId(id * 2));
            let pages = queue.pages.get_mut(Band::FIRST).unwrap();
            (0..length).for_each(|number| {
                pages.push(entry(number), Millis(1));
            });
        }
        let mut written = 0;
        state.close_long_tails(usize::MAX);
        let spilled = state.spill(&mut |bytes| {
            assert_eq!(bytes.len() as u64, length * IndexEntry::BYTES as u64);
            written += 1;
            PageSlot(written)
        });
        assert_eq!((spilled.len(), written), (pages, pages as u64), "{queues}");
        let state = restored(&state);
        assert_eq!(state.spilled.len(), pages);
        let of_one = state.queue(QueueId(2)).unwrap().pages.first();
        let last = Position(length - 1);
        assert_eq!((of_one.live(), of_one.next()), (length, last.next()));
        let is_spilled = matches!(of_one.get(last), EntryLookup::Spilled(_));
        assert_eq!(is_spilled, pages > 0);
    }
}

/// However slowly a backlog grows, most of its pages are long.
#[test]
fn tails_are_closed_later_as_a_backlog_grows() {
    let entry = IndexEntry::new(Index(1), 0, EntryFlags::PERSISTENT, 100, 0);
    let mut state = ShardState::new(ShardId::LOG);
    let (mut written, mut last_bytes) = (0, 0);
    for _checkpoint in 0..40 {
        for id in 1..=1_000 {
            let queue = state.queues.get_or_default(QueueId(id * 2));
            let pages = queue.pages.get_mut(Band::FIRST).unwrap();
            for _ in 0..140 {
                pages.push(entry, Millis(1));
            }
        }
        state.close_long_tails(usize::MAX);
        let spilled = state.spill(&mut |bytes| {
            (written, last_bytes) = (written + 1, bytes.len());
            PageSlot(written)
        });
        for (owner, first) in spilled {
            state.evict(owner, first);
        }
    }
    assert_eq!(last_bytes, PAGE_ENTRIES * IndexEntry::BYTES);
    assert!(written <= 20_000, "{written} pages");
}
