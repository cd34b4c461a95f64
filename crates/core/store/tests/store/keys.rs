//! Lost and damaged files of the key index. After every other fault, `workload` checks that
//! messages are found by key.

use std::sync::Arc;

use store::{
    AppendDurability, Completion, CrashLoss, Disk, KeyExtractor, KeyQuery, LogIndex, LogTime,
    RecordId, RecordSlot, Rng, SimDisk, Store,
};

use crate::workload::{
    KEYS, SHARD, TestStore, found, ids, options, run_with_compaction, search, segments,
};

/// A store with several segments; all have a block but the active one.
fn indexed() -> (SimDisk, TestStore) {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    for _ in 0..60 {
        life.append(AppendDurability::Awaited);
        life.step();
    }
    for _ in 0..10 {
        life.step();
    }
    (disk, life)
}

#[test]
fn each_sealed_segment_has_a_block_that_dies_with_it() {
    let (disk, mut life) = indexed();
    let blocks = |disk: &SimDisk| segments(disk, ".keys").len();
    let sealed = segments(&disk, ".log").len() - 1;
    assert!(sealed >= 3 && blocks(&disk) == sealed, "{:?}", disk.names());
    let sizes = segments(&disk, ".keys")
        .into_iter()
        .map(|name| disk.bytes(&name).unwrap().len() as u64);
    assert_eq!(life.store.space(SHARD).index_bytes, sizes.sum::<u64>());
    for _ in 0..3 {
        life.append(AppendDurability::Awaited);
        life.checkpoint(life.acknowledged.appended);
        life.step();
    }
    assert_eq!((segments(&disk, ".log").len(), blocks(&disk)), (1, 0));
    assert_eq!(segments(&disk, "keys.draft"), [""; 0]);
}

#[test]
fn a_compacted_segment_has_its_own_block() {
    let disk = SimDisk::new();
    let acknowledged = run_with_compaction(&disk);
    let mut life = TestStore::begin(&disk.crash(CrashLoss::Nothing)).unwrap();
    for _ in 0..20 {
        life.step();
    }
    assert!(acknowledged.compactions > 0);
    let hits = search(&mut life.store, 1, "every").unwrap();
    let pinned = (1..=acknowledged.appended).filter(|index| acknowledged.is_pinned(*index));
    for id in ids(pinned) {
        assert!(hits.iter().any(|hit| hit.message == id), "{id:?}");
    }
}

/// Blocks that are missing, truncated, overwritten or from another segment: all messages are found,
/// and the blocks are rebuilt.
#[test]
fn lost_blocks_are_made_anew() {
    let (whole, life) = indexed();
    drop(life);
    let blocks = segments(&whole, ".keys");
    for (n, name) in blocks.iter().enumerate() {
        let bytes = whole.bytes(name).unwrap();
        let other = whole.bytes(&blocks[(n + 1) % blocks.len()]).unwrap();
        for damage in [None, Some(&bytes[..5000]), Some(&[0; 9000]), Some(&other)] {
            let disk = whole.crash(CrashLoss::Nothing);
            match damage {
                None => disk.remove(name).unwrap(),
                Some(bytes) => disk.put(name, bytes),
            }
            let mut life = TestStore::begin(&disk).unwrap();
            let hits = search(&mut life.store, 1, "every").unwrap();
            assert_eq!(hits.len(), ids(1..=60).len());
            for _ in 0..10 {
                life.step();
            }
            assert!(disk.bytes(name) == Some(bytes.clone()), "{name}");
        }
    }
}

/// The searches follow each other without a pause, and the index must still be completed.
#[test]
fn a_search_skips_what_it_cannot_read_in_time_and_says_so() {
    let (disk, mut life) = indexed();
    for name in &segments(&disk, ".keys")[1..] {
        disk.remove(name).unwrap();
    }
    let query = KeyQuery {
        shard: SHARD,
        scope: 1,
        word: b"every"[..].into(),
        stored: LogTime(0)..=LogTime(u64::MAX),
        from: LogIndex::ZERO,
        before: RecordId::new(SHARD, LogIndex::MAX, RecordSlot::new(0)),
        messages_max: usize::MAX,
        unindexed_bytes_max: 0,
    };
    let (all, mut skipped) = (ids(1..=60), Vec::new());
    life.store.search(query.clone(), 0);
    for _ in 0..40 {
        for completion in life.step() {
            let Completion::Found { found, .. } = completion else {
                continue;
            };
            let answer = found.unwrap();
            let hits = Vec::from_iter(answer.hits.iter().rev().map(|hit| hit.message));
            assert_eq!((hits.first(), hits.last()), (all.first(), all.last()));
            assert_eq!(answer.skipped_bytes == 0, hits == all);
            skipped.push(answer.skipped_bytes);
            life.store.search(query.clone(), 0);
        }
    }
    assert!(skipped[0] > 0 && skipped.last() == Some(&0), "{skipped:?}");
}

#[test]
fn blocks_of_other_keys_are_made_anew() {
    let (disk, life) = indexed();
    drop(life);
    let mut options = options();
    options.keys = KeyExtractor {
        version: KEYS.version + 1,
        for_each: |meta, _, see| see(3, meta),
        ..KEYS
    };
    let disk = disk.crash(CrashLoss::Nothing);
    let opened = Store::open_manual(Arc::new(disk), options);
    let (mut store, _) = opened.unwrap();
    assert_eq!(search(&mut store, 1, "every"), Ok(Vec::new()));
    assert_eq!(
        search(&mut store, 3, "queue 7").map(|hits| hits.len()),
        Ok(3)
    );
}

#[test]
fn a_search_keeps_to_its_range() {
    let (_disk, mut life) = indexed();
    let all = ids(1..=60);
    let mut dice = Rng(5);
    for _ in 0..300 {
        let (from, to) = (dice.below(70), dice.below(70));
        let (first, before) = (dice.below(70), all[dice.below(all.len() as u64) as usize]);
        let most = 1 + dice.below(40) as usize;
        // An entry is written at 1000 ms plus its index.
        let expected = all.iter().rev().filter(|id| {
            let index = id.index().number();
            (from..=to).contains(&index) && index >= first && **id < before
        });
        let expected: Vec<_> = expected.take(most).copied().collect();
        let query = KeyQuery {
            shard: SHARD,
            scope: 1,
            word: b"every"[..].into(),
            stored: LogTime(1000 + from)..=LogTime(1000 + to),
            from: LogIndex::new(first),
            before,
            messages_max: most,
            unindexed_bytes_max: u64::MAX,
        };
        let hits = found(&mut life.store, query).unwrap();
        let hits: Vec<_> = hits.into_iter().map(|hit| hit.message).collect();
        assert_eq!(
            hits, expected,
            "{from}..={to}, from {first}, before {before:?}"
        );
    }
}

#[test]
fn a_message_is_found_by_its_name() {
    let (_disk, mut life) = indexed();
    for (id, is_there) in [
        (
            RecordId::new(SHARD, LogIndex::new(59), RecordSlot::new(2)),
            true,
        ),
        (
            RecordId::new(SHARD, LogIndex::new(3), RecordSlot::new(0)),
            true,
        ),
        (
            RecordId::new(SHARD, LogIndex::new(3), RecordSlot::new(3)),
            false,
        ),
        (
            RecordId::new(SHARD, LogIndex::new(61), RecordSlot::new(0)),
            false,
        ),
        (
            RecordId::new(SHARD, LogIndex::ZERO, RecordSlot::new(0)),
            false,
        ),
    ] {
        life.store.find(id, 5);
        let completions = life.step();
        let [Completion::Found { tag: 5, found }] = &completions[..] else {
            panic!("{completions:?}");
        };
        let found = &found.as_ref().unwrap().hits;
        assert_eq!(
            found.iter().any(|hit| hit.message == id),
            is_there,
            "{id:?}"
        );
    }
}
