//! Compaction: unsettled messages stay readable, the space of the others is freed.

use std::sync::Arc;

use store::{AppendDurability, Completion, CrashLoss, RecordId, SimDisk, Store};

use crate::workload::{
    SHARD, TestStore, check, ids, options, records, run_with_compaction, segments,
};

#[test]
fn a_log_with_compacted_segments_is_recovered() {
    let disk = SimDisk::new();
    let acknowledged = run_with_compaction(&disk);
    assert!(
        acknowledged.compactions >= 4 && !acknowledged.faulted,
        "{acknowledged:?}"
    );
    // Each was made from the one before it and newer segments.
    let compacted = segments(&disk, ".cold");
    assert!(
        compacted.len() <= 2 && compacted[0].starts_with("log/0000000001-"),
        "{compacted:?}"
    );
    assert_eq!(disk.bytes("log/0000000001.log"), None);
    for loss in [
        CrashLoss::Nothing,
        CrashLoss::Everything,
        CrashLoss::Some(1),
        CrashLoss::Some(2),
    ] {
        check(&disk.crash(loss), &acknowledged).unwrap();
    }
}

/// With one unsettled message in each of many segments, only a few files remain.
#[test]
fn one_unsettled_message_pins_no_segment() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    life.acknowledged.pinned_every = Some(5);
    while segments(&disk, ".log").len() < 100 {
        for _ in 0..4 {
            life.append(AppendDurability::Awaited);
        }
        life.step();
    }
    for _ in 0..2 {
        life.append(AppendDurability::Awaited);
        life.checkpoint(life.acknowledged.appended);
        life.step();
    }
    let before = life.store.log_bytes();
    loop {
        let candidates = life.store.candidates();
        // Every fifth entry is live, so five segments make one.
        let Some(first) = candidates.iter().position(|it| !it.key.is_compacted()) else {
            break;
        };
        let run = &candidates[first..candidates.len().min(first + 5)];
        let spans = run.iter().flat_map(|candidate| &candidate.ranges);
        let indexes = spans.flat_map(|(_, first, last)| first.number()..=last.number());
        let live = ids(indexes.filter(|index| life.acknowledged.is_pinned(*index)));
        let merges = life.acknowledged.compactions;
        life.store
            .compact(run.iter().map(|candidate| candidate.key).collect(), live);
        while life.acknowledged.compactions == merges {
            assert!(!life.store.can_compact(), "one at a time, and not given up");
            life.step();
        }
        // Compacted messages are read from the new segment at once.
        let wanted = ids(
            (1..life.acknowledged.appended).filter(|index| life.acknowledged.is_pinned(*index))
        );
        life.store.load(wanted.clone(), 9);
        for completion in life.step() {
            let Completion::Loaded { records: found, .. } = completion else {
                continue;
            };
            assert_eq!(found.len(), wanted.len());
            for (id, found) in found {
                let record = &records(id.index().number())[id.slot().number() as usize];
                assert_eq!(*found.unwrap(), record[..], "{id:?}");
            }
        }
    }
    for _ in 0..2 {
        life.append(AppendDurability::Awaited);
        life.checkpoint(life.acknowledged.appended);
        life.step();
    }
    let files = segments(&disk, ".log").len() + segments(&disk, ".cold").len();
    let after = life.store.log_bytes();
    assert!(
        files < 40 && after * 5 < before * 2,
        "{files} files, {before} bytes to {after}"
    );
    let acknowledged = life.acknowledged.clone();
    drop(life);
    check(&disk.crash(CrashLoss::Everything), &acknowledged).unwrap();
}

#[test]
fn a_run_without_anything_live_goes_without_a_trace() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    for _ in 0..60 {
        life.append(AppendDurability::Awaited);
    }
    life.step();
    for round in 0..4u64 {
        life.append(AppendDurability::Awaited);
        life.checkpoint(1);
        life.step();
        if round == 1 {
            let run = life
                .store
                .candidates()
                .iter()
                .map(|candidate| candidate.key)
                .collect();
            life.store.compact(run, Vec::new());
            life.step();
            assert_eq!(life.acknowledged.compactions, 1);
        }
    }
    assert_eq!(
        segments(&disk, ".cold").len() + segments(&disk, ".log").len(),
        1
    );
    assert_eq!(life.store.last_index(SHARD).number(), 64);
}

/// A compacted segment of two small entries, small enough to flip every bit.
#[test]
fn a_flipped_bit_in_a_compacted_segment_is_detected_or_corrected() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    life.acknowledged.pinned_every = Some(24);
    while life.acknowledged.appended < 60 {
        life.append(AppendDurability::Awaited);
        life.step();
    }
    for round in 0..4 {
        life.checkpoint(life.acknowledged.appended);
        life.step();
        if round == 1 {
            life.compact_all(u64::MAX);
            while !life.store.can_compact() {
                life.step();
            }
        }
    }
    let wanted = ids([1, 25, 49].into_iter());
    let [name] = &segments(&disk, ".cold")[..] else {
        panic!("{:?}", disk.names());
    };
    let bytes = disk.bytes(name).unwrap();
    let (mut refused, mut harmless) = (0, 0);
    for byte in (0..48).chain(4096..bytes.len()) {
        for bit in 0..8 {
            let damaged = disk.crash(CrashLoss::Nothing);
            damaged.flip(name, byte, bit);
            match read(&damaged, &wanted) {
                // Header and seal repeat what the checkpoint and the entries have. Padding has no meaning.
                // In the header and the heads of each of the three entries, the bit is corrected.
                Ok(()) => harmless += 1,
                Err(error) => {
                    refused += 1;
                    let named = error.contains(&format!("{name:?} is damaged at offset"));
                    assert!(named && error.contains("restore"), "byte {byte}: {error}");
                }
            }
        }
    }
    assert!(
        refused > 8 * 500 && harmless < 8 * (80 + 140 + 3 * 130),
        "{refused} refused, {harmless} harmless"
    );
}

/// Opens the disk, reads these messages and compares them with the written ones.
fn read(disk: &SimDisk, wanted: &[RecordId]) -> Result<(), String> {
    let opened = Store::open_manual(Arc::new(disk.clone()), options());
    let (mut store, _) = opened.map_err(|error| error.to_string())?;
    store.load(wanted.to_vec(), 0);
    store.step();
    for completion in store.poll() {
        let Completion::Loaded { records: found, .. } = completion else {
            continue;
        };
        assert_eq!(found.len(), wanted.len());
        for (id, found) in found {
            let found = found.map_err(|error| error.to_string())?;
            let record = &records(id.index().number())[id.slot().number() as usize];
            assert_eq!(*found, record[..], "{id:?}");
        }
    }
    Ok(())
}

#[test]
fn a_damaged_segment_is_not_compacted_and_a_missing_one_is_named() {
    let disk = SimDisk::new();
    let acknowledged = run_with_compaction(&disk);
    let name = segments(&disk, ".cold").pop().unwrap();
    let gone = disk.crash(CrashLoss::Nothing);
    store::Disk::remove(&gone, &name).unwrap();
    let refused = check(&gone, &acknowledged).unwrap_err();
    assert!(
        refused.contains(&name) && refused.contains("missing"),
        "{refused}"
    );

    let found = disk.crash(CrashLoss::Nothing);
    let mut life = TestStore::begin(&found).unwrap();
    let candidates = life.store.candidates();
    let compacted = candidates
        .iter()
        .find(|candidate| candidate.key.file() == name)
        .unwrap();
    found.flip(&name, 4096 + 200, 1);
    let live = ids(compacted
        .ranges
        .iter()
        .flat_map(|(_, first, last)| first.number()..=last.number()))
    .into_iter()
    .filter(|id| acknowledged.is_pinned(id.index().number()))
    .collect();
    life.store.compact(vec![compacted.key], live);
    let mut failed = false;
    while !life.store.can_compact() {
        let failure =
            |c: &Completion| matches!(c, Completion::CompactionFailed(e) if e.is_corrupt());
        failed |= life.step().iter().any(failure);
    }
    assert!(failed && segments(&found, ".draft").is_empty());
    assert_eq!(life.store.candidates(), candidates);
}
