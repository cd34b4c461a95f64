//! A damaged end of the log is reported, and a torn write is not.

use std::sync::Arc;

use store::{
    AppendDurability, CrashLoss, CutEnd, Disk, LastEntry, LogIndex, MemberRecord, SimDisk, Store,
    Term, inspect, member,
};

use crate::member::record;
use crate::workload::{
    SHARD, TestStore, options, run_with_compaction, run_with_reuse, run_workload, segments,
};

const ENTRIES: u64 = 7;
const MEMBER_TERM: u64 = 4;

fn open(disk: &SimDisk) -> Store {
    let opened = Store::open_manual(Arc::new(disk.clone()), options());
    opened.unwrap().0
}

fn cut_end(disk: &SimDisk) -> Option<CutEnd> {
    let inspected = inspect(Arc::new(disk.clone())).unwrap().cut_end;
    assert_eq!(open(disk).cut_end(), inspected.as_ref());
    inspected
}

fn last(term: u64, index: u64) -> LastEntry {
    LastEntry {
        term: Term(term),
        index: LogIndex::new(index),
    }
}

/// A member's second segment has all entries, each in a group of its own.
fn written() -> (SimDisk, TestStore) {
    let disk = SimDisk::new();
    member::create(&disk, &record(MEMBER_TERM)).unwrap();
    open(&disk).close().unwrap();
    let mut life = TestStore::begin(&disk).unwrap();
    for _ in 0..ENTRIES {
        life.append(AppendDurability::Awaited);
        life.step();
    }
    (disk, life)
}

/// The last segment, its bytes, and the offsets of its entries.
fn last_segment(disk: &SimDisk) -> (String, Vec<u8>, Vec<usize>) {
    let name = segments(disk, ".log").pop().unwrap();
    let bytes = disk.bytes(&name).unwrap();
    let offsets = (0..bytes.len()).step_by(8);
    let offsets = offsets.filter(|at| bytes[*at..].starts_with(b"TrFm"));
    let offsets = offsets.collect();
    (name, bytes, offsets)
}

/// Copies of the disk with each kind of damage to the last entries.
fn damaged(disk: &SimDisk) -> Vec<(&'static str, SimDisk)> {
    let (name, bytes, offsets) = last_segment(disk);
    let (middle, newest) = (offsets[3], offsets[ENTRIES as usize - 1]);
    let zeroed = |from: usize| [&bytes[..from], &vec![0; bytes.len() - from]].concat();
    let mut flipped = zeroed(offsets.get(ENTRIES as usize).map_or(bytes.len(), |at| *at));
    flipped[newest + 300] ^= 1;
    let kinds = [
        ("cut between entries", Some(bytes[..middle].to_vec())),
        ("cut in an entry", Some(bytes[..newest + 200].to_vec())),
        ("zeroed between entries", Some(zeroed(middle))),
        ("zeroed in an entry", Some(zeroed(newest + 200))),
        ("zeroed whole", Some(zeroed(0))),
        ("flipped", Some(flipped)),
        ("empty", Some(Vec::new())),
        ("missing", None),
    ];
    let copies = kinds.into_iter().map(|(kind, bytes)| {
        let copy = disk.crash(CrashLoss::Nothing);
        match bytes {
            Some(bytes) => copy.put(&name, &bytes),
            None => copy.remove(&name).unwrap(),
        }
        (kind, copy)
    });
    copies.collect()
}

#[test]
fn no_crash_looks_like_damage() {
    for live in [run_workload, run_with_compaction, run_with_reuse] {
        let whole = SimDisk::new();
        live(&whole);
        for step in 1..=whole.steps() {
            let disk = SimDisk::new();
            disk.cut_power_at(step);
            live(&disk);
            let losses = [
                CrashLoss::Nothing,
                CrashLoss::Everything,
                CrashLoss::Some(step),
            ];
            for loss in losses {
                let store = open(&disk.crash(loss));
                assert_eq!(store.cut_end(), None, "step {step}, {loss:?}");
            }
        }
    }
}

#[test]
fn after_a_kill_or_a_stop_the_last_synced_entry_is_known() {
    let (disk, life) = written();
    let killed = disk.crash(CrashLoss::Nothing);
    life.store.close().unwrap();
    for disk in [killed, disk.crash(CrashLoss::Everything)] {
        for (kind, damaged) in damaged(&disk) {
            let found = cut_end(&damaged).map(|cut| cut.last);
            assert_eq!(found, Some(Some(last(1, ENTRIES))), "{kind}");
        }
    }
}

#[test]
fn after_a_power_failure_any_entry_of_the_term_may_be_lost() {
    let (disk, mut life) = written();
    life.store.idle();
    for (kind, damaged) in damaged(&disk.crash(CrashLoss::Everything)) {
        let any = last(MEMBER_TERM, LogIndex::MAX.number());
        assert_eq!(open(&damaged).doubt(), Some(any), "{kind}");
    }
}

#[test]
fn a_sync_just_before_a_power_failure_is_judged_by_the_shape_of_the_end() {
    let disk = written().0.crash(CrashLoss::Everything);
    let found = damaged(&disk).into_iter();
    let found = found.filter_map(|(kind, disk)| cut_end(&disk).map(|_| kind));
    let expected = ["cut between entries", "cut in an entry", "flipped", "empty"];
    assert_eq!(Vec::from_iter(found), expected);
    // Up to the last bytes of the last record, where a wrong bit can be the start of zeros.
    let (name, bytes, offsets) = last_segment(&disk);
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    for byte in *offsets.last().unwrap()..end {
        let (damaged, bit) = (disk.crash(CrashLoss::Nothing), byte as u8 % 8);
        damaged.flip(&name, byte, bit);
        let rest_of_sector = &damaged.bytes(&name).unwrap()[byte..(byte + 1).next_multiple_of(512)];
        let looks_torn = rest_of_sector.iter().all(|byte| *byte == 0);
        assert_eq!(
            open(&damaged).cut_end().is_none(),
            looks_torn,
            "byte {byte}"
        );
    }
}

#[test]
fn a_doubt_survives_every_crash_until_it_is_ended() {
    let (_, damaged) = damaged(&written().0).swap_remove(2);
    let whole = damaged.crash(CrashLoss::Nothing);
    open(&whole);
    for step in damaged.steps() + 1..=whole.steps() + 1 {
        let disk = damaged.crash(CrashLoss::Nothing);
        disk.cut_power_at(step);
        drop(Store::open_manual(Arc::new(disk.clone()), options()));
        let doubt = open(&disk.crash(CrashLoss::Nothing)).doubt();
        assert!(doubt >= Some(last(1, ENTRIES)), "step {step}");
    }
    let disk = whole.crash(CrashLoss::Everything);
    let mut store = open(&disk);
    assert_eq!(store.last_index(SHARD).number(), 3);
    assert_eq!(
        (store.cut_end(), store.doubt()),
        (None, Some(last(1, ENTRIES)))
    );

    let flipped = disk.crash(CrashLoss::Nothing);
    flipped.flip("log/doubt", 32, 1);
    assert!(open(&flipped).doubt() > Some(last(MEMBER_TERM, 1 << 40)));
    let successor = disk.crash(CrashLoss::Nothing);
    let id = 1;
    member::create(&successor, &MemberRecord { id, ..record(1) }).unwrap();
    assert_eq!(open(&successor).doubt(), None);

    store.end_doubt();
    store.step();
    assert_eq!(open(&disk.crash(CrashLoss::Everything)).doubt(), None);
}

#[test]
fn a_damaged_record_is_ignored() {
    let (disk, _life) = written();
    for bit in 0..disk.bytes("log/synced").unwrap().len() * 8 {
        let damaged = disk.crash(CrashLoss::Nothing);
        damaged.flip("log/synced", bit / 8, (bit % 8) as u8);
        assert_eq!(open(&damaged).doubt(), None, "bit {bit}");
    }
}

#[test]
fn a_commit_has_one_sync() {
    let (disk, mut life) = written();
    let before = (disk.steps(), disk.syncs());
    life.append(AppendDurability::Awaited);
    life.step();
    // The entry, its sync, and the record.
    assert_eq!((disk.steps(), disk.syncs()), (before.0 + 3, before.1 + 1));
}

#[test]
fn a_single_node_that_has_lost_a_vital_entry_does_not_start() {
    for vital in [1, ENTRIES] {
        let disk = SimDisk::new();
        open(&disk).close().unwrap();
        let mut life = TestStore::begin(&disk).unwrap();
        for index in 1..=ENTRIES {
            if index == vital {
                life.store.mark_next_as_vital();
            }
            life.append(AppendDurability::Awaited);
            life.step();
        }
        let cut = disk.crash(CrashLoss::Nothing);
        let (name, bytes, offsets) = last_segment(&cut);
        cut.put(&name, &bytes[..offsets[3]]);
        let refusal = inspect(Arc::new(cut.clone())).unwrap().refusal;
        let refusal = refusal.map(|it| it.to_string());
        let opened = Store::open_manual(Arc::new(cut), options());
        assert_eq!(opened.err().map(|it| it.to_string()), refusal);
        let names_repair = refusal.map(|it| it.contains("--repair"));
        assert_eq!(names_repair, (vital == ENTRIES).then_some(true));
    }
}
