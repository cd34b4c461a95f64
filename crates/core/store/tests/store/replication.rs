//! Truncation, reads by range, syncs by position and the floor, case by case.

use std::sync::Arc;

use store::{
    AppendDurability, Completion, CrashLoss, EntryClass, LoadError, LogEntry, LogEntryBuilder,
    LogEntryKind, LogIndex, LogShard, LogTime, RecordId, RecordSlot, SimDisk, Store, Term,
    WriteNumber, member,
};

use crate::backup::copy_backup_file;
use crate::workload::{SHARD, options, segments};

pub fn entry(index: u64, term: u64) -> LogEntry {
    entry_of(SHARD, index, term)
}

/// Its contents tell its term. Its time is its index, so a truncation turns the time back.
pub fn entry_of(shard: LogShard, index: u64, term: u64) -> LogEntry {
    let mut builder = LogEntryBuilder::new();
    let name = format!("{index} of term {term};");
    let kind = match index {
        1 => LogEntryKind::Membership,
        _ => LogEntryKind::Batch,
    };
    for _ in 0..1 + (index + term) % 2 {
        let slot = builder.push_record(&[name.repeat(40).as_bytes()]).unwrap();
        builder.set_meta(slot, name.as_bytes()).unwrap();
    }
    builder.push_facts(name.as_bytes()).unwrap();
    builder.mark_keys();
    builder.finish_as(
        kind,
        LogIndex::new(index),
        shard,
        Term(term),
        LogTime(index),
    )
}

fn id(index: u64, slot: u16) -> RecordId {
    RecordId::new(SHARD, LogIndex::new(index), RecordSlot::new(slot))
}

/// Index and term of an entry, whose contents must be those of [`entry`].
pub fn checked(found: &LogEntry) -> (u64, u64) {
    let (index, term) = (found.index().number(), found.term().0);
    let wanted = entry_of(found.shard(), index, term);
    assert_eq!(
        (found.kind(), found.stamp()),
        (wanted.kind(), wanted.stamp())
    );
    assert!(found.sections() == wanted.sections(), "{found:?}");
    (index, term)
}

pub fn open(disk: &SimDisk) -> (Store, Vec<(u64, u64)>) {
    let (store, recovered) = Store::open_manual(Arc::new(disk.clone()), options()).unwrap();
    let replayed = recovered.replay.map(|entry| checked(&entry.unwrap()));
    (store, replayed.collect())
}

pub fn append(store: &mut Store, count: u64, term: u64) {
    for _ in 0..count {
        let next = entry(store.last_index(SHARD).number() + 1, term);
        let appended = store.append(next, AppendDurability::Awaited, EntryClass::Essential);
        appended.unwrap();
    }
}

pub fn truncate(store: &mut Store, index: u64, term: u64) {
    store.truncate(SHARD, entry(index, term).stamp()).unwrap();
}

pub fn step(store: &mut Store) -> Vec<Completion> {
    store.step();
    let completions = store.poll();
    let is_fault = |completion| matches!(completion, &Completion::Fault(_));
    assert!(!completions.iter().any(is_fault), "{completions:?}");
    completions
}

/// No message of the applied entries is needed any more.
pub fn mark(applied: u64, term: u64) -> store::ShardCheckpoint {
    store::ShardCheckpoint {
        shard: SHARD,
        applied: LogIndex::new(applied),
        low_water: LogIndex::new(applied + 1),
        term: Term(term),
        time: LogTime(applied),
    }
}

pub fn checkpoint(store: &mut Store, applied: u64, term: u64) {
    store.checkpoint(Vec::new(), &[mark(applied, term)], [], LogTime(0));
    step(store);
}

fn answer(store: &mut Store) -> Result<Vec<(u64, u64)>, LoadError> {
    let found = step(store).into_iter().find_map(|done| match done {
        Completion::Entries { entries, .. } => Some(entries),
        _ => None,
    });
    Ok(found.unwrap()?.iter().map(checked).collect())
}

pub fn read(store: &mut Store, from: u64, bytes_max: usize) -> Result<Vec<(u64, u64)>, LoadError> {
    store.read_entries(SHARD, LogIndex::new(from), bytes_max, 0);
    answer(store)
}

fn log(terms: &[(u64, u64)]) -> Vec<(u64, u64)> {
    let terms = terms
        .iter()
        .flat_map(|(count, term)| (0..*count).map(|_| *term));
    (1..).zip(terms).collect()
}

#[test]
fn voided_entries_are_gone_after_a_restart() {
    let disk = SimDisk::new();
    let (mut store, _) = open(&disk);
    append(&mut store, 40, 1);
    step(&mut store);
    truncate(&mut store, 5, 1);
    step(&mut store);
    let (reopened, replayed) = open(&disk.crash(CrashLoss::Everything));
    assert_eq!(replayed, log(&[(5, 1)]));
    assert_eq!(reopened.last_stamp(SHARD), entry(5, 1).stamp());
    append(&mut store, 30, 2);
    step(&mut store);
    let (_, replayed) = open(&disk.crash(CrashLoss::Everything));
    assert_eq!(replayed, log(&[(5, 1), (30, 2)]));
}

#[test]
fn the_sync_of_a_voided_entry_does_not_count_for_its_replacement() {
    let (mut store, _) = open(&SimDisk::new());
    append(&mut store, 5, 1);
    store.step();
    truncate(&mut store, 2, 1);
    append(&mut store, 2, 2);
    let synced = store.poll();
    assert!(matches!(&synced[..], [Completion::Synced { index, .. }] if index.number() == 2));
    assert_eq!(store.ready(SHARD).number(), 2);
    assert_eq!(store.synced_write(), WriteNumber(5));
    step(&mut store);
    assert_eq!(store.ready(SHARD).number(), 4);
    assert_eq!(
        [store.synced_write(), store.last_write()],
        [WriteNumber(8); 2]
    );
}

#[test]
fn reads_keep_to_their_size_and_return_nothing_that_is_voided_meanwhile() {
    let (mut store, _) = open(&SimDisk::new());
    append(&mut store, 30, 1);
    let two = entry(3, 1).wire_bytes() + entry(4, 1).wire_bytes();
    // From the cache, then from the disk.
    for is_cached in [true, false] {
        assert_eq!(store.entry(SHARD, LogIndex::new(3)).is_some(), is_cached);
        assert_eq!(read(&mut store, 3, two).unwrap(), [(3, 1), (4, 1)]);
    }
    assert_eq!(read(&mut store, 3, two - 1).unwrap(), [(3, 1)]);
    assert_eq!(read(&mut store, 3, 0).unwrap(), [(3, 1)]);
    for outside in [0, 31] {
        assert!(matches!(
            read(&mut store, outside, 0),
            Err(LoadError::Gone(_))
        ));
    }
    store.read_entries(SHARD, LogIndex::new(3), usize::MAX, 0);
    store.load(vec![id(5, 0)], 0);
    store.step();
    truncate(&mut store, 4, 1);
    assert_eq!(answer(&mut store).unwrap(), [(3, 1), (4, 1)]);
    assert_eq!(store.record(id(5, 0)), None);
}

#[test]
fn kept_entries_stay_cached_up_to_their_budget() {
    let mut options = options();
    options.kept_tail_bytes_max = 20 << 10;
    let (mut store, _) = Store::open_manual(Arc::new(SimDisk::new()), options).unwrap();
    store.keep_cached_from(SHARD, LogIndex::new(3));
    append(&mut store, 12, 1);
    step(&mut store);
    store.evict_unneeded(SHARD, |_| LogIndex::MAX);
    let is_cached = |store: &Store, index| store.entry(SHARD, LogIndex::new(index)).is_some();
    assert!(!is_cached(&store, 2) && is_cached(&store, 3));
    append(&mut store, 30, 1);
    step(&mut store);
    assert!((18 << 10..=20 << 10).contains(&store.cached_bytes().0));
    store.keep_cached_from(SHARD, LogIndex::MAX);
    assert!(store.cached_bytes().0 <= 2 << 10);
}

/// With 100 entries that two checkpoints do not need.
fn settled(is_member: bool) -> (SimDisk, Store) {
    let disk = SimDisk::new();
    if is_member {
        member::create(&disk, &crate::member::record(1)).unwrap();
    }
    let (mut store, _) = open(&disk);
    append(&mut store, 100, 1);
    (0..2).for_each(|_| checkpoint(&mut store, 100, 1));
    (disk, store)
}

#[test]
fn a_member_keeps_its_log_whole_from_its_start_and_a_single_node_does_not() {
    let (disk, mut single) = settled(false);
    assert_eq!(segments(&disk, ".log").len(), 1);
    let floor = single.floor(SHARD).number();
    assert!(floor > 80 && read(&mut single, floor, 0).is_ok());
    assert!(matches!(
        read(&mut single, floor - 1, 0),
        Err(LoadError::Gone(_))
    ));

    let disk = settled(true).0.crash(CrashLoss::Everything);
    let (mut store, _) = open(&disk);
    checkpoint(&mut store, 100, 1);
    assert_eq!(store.floor(SHARD).number(), 1);
    assert_eq!(read(&mut store, 1, 0).unwrap(), [(1, 1)]);
    assert_eq!(store.candidates(), []);

    store.keep_whole(SHARD, LogIndex::new(40), u64::MAX);
    assert!(!store.candidates().is_empty());
    checkpoint(&mut store, 100, 1);
    assert!((25..=40).contains(&store.floor(SHARD).number()));
    store.keep_whole(SHARD, LogIndex::new(40), 32 << 10);
    checkpoint(&mut store, 100, 1);
    assert!((55..=85).contains(&store.floor(SHARD).number()));
    assert!((32 << 10..=48 << 10).contains(&store.log_bytes()));
}

#[test]
fn kept_segments_that_nobody_reads_leave_the_page_cache_once() {
    // What the budget evicts, somebody will read from the disk.
    let dropped = |displaced: u64, low_water: u64| {
        let disk = SimDisk::new();
        let (mut store, _) = open(&disk);
        for index in 1..=100 {
            append(&mut store, 1, 1);
            store.keep_cached_from(SHARD, LogIndex::new(index));
            step(&mut store);
            store.keep_cached_from(SHARD, LogIndex::MAX);
            if index > displaced {
                store.evict_unneeded(SHARD, |_| LogIndex::MAX);
            }
        }
        (0..2).for_each(|_| store.uncache_unneeded(SHARD, LogIndex::new(low_water)));
        step(&mut store);
        (disk.dropped_from_cache(), segments(&disk, ".log"))
    };
    let (all, mut sealed) = dropped(0, 1);
    sealed.pop();
    assert!(all.len() > 4 && all == sealed, "{all:?}");
    for (displaced, low_water) in [(50, 1), (0, 50)] {
        let later = dropped(displaced, low_water).0;
        assert!((1..all.len() - 1).contains(&later.len()) && all.ends_with(&later));
    }
    assert!(dropped(100, 1).0.is_empty() && dropped(0, 101).0.is_empty());
}

#[test]
fn a_member_drops_from_the_page_cache_once_what_a_single_node_deletes() {
    let single = settled(false).0;
    assert!(single.dropped_from_cache().is_empty());
    let (disk, mut store) = settled(true);
    checkpoint(&mut store, 100, 1);
    let mut deleted = segments(&disk, ".log");
    deleted.retain(|name| !single.names().contains(name));
    assert!(deleted.len() > 2);
    assert_eq!(disk.dropped_from_cache(), deleted);
}

#[test]
fn a_full_disk_takes_truncations_and_gives_up_the_floor() {
    let (disk, mut store) = settled(true);
    disk.set_capacity(Some(disk.used_bytes()));
    while !store.disk_full() {
        append(&mut store, 1, 1);
        step(&mut store);
    }
    // More than there are spare segments.
    for term in 2..7 {
        truncate(&mut store, 100, 1);
        append(&mut store, 1, term);
        step(&mut store);
    }
    assert_eq!(open(&disk.crash(CrashLoss::Everything)).1, [(101, 6)]);
    assert!(store.disk_full());
    checkpoint(&mut store, 100, 1);
    assert!(!store.disk_full() && store.floor(SHARD).number() > 80);
}

#[test]
fn the_copy_of_a_member_is_truncated_and_continued_offline() {
    let (disk, mut store) = settled(true);
    append(&mut store, 20, 1);
    step(&mut store);
    truncate(&mut store, 105, 1);
    append(&mut store, 30, 2);
    step(&mut store);
    let files = store.begin_backup();
    (0..3).for_each(|_| checkpoint(&mut store, 130, 2));
    let copy = SimDisk::new();
    for file in files {
        copy_backup_file(&disk, &copy, &file).unwrap();
    }
    let (mut offline, replayed) = open(&copy);
    assert_eq!(replayed, log(&[(105, 1), (30, 2)])[100..]);
    truncate(&mut offline, 110, 2);
    append(&mut offline, 1, 3);
    offline.close().unwrap();
    let (_, replayed) = open(&copy.crash(CrashLoss::Everything));
    assert_eq!(replayed, log(&[(105, 1), (5, 2), (1, 3)])[100..]);
}

#[test]
#[should_panic(expected = "lies outside")]
fn what_a_checkpoint_contains_cannot_be_truncated() {
    let (mut store, _) = open(&settled(true).0.crash(CrashLoss::Nothing));
    truncate(&mut store, 99, 1);
}

/// Releases without clusters refuse a checkpoint of version 2.
#[test]
fn only_a_log_that_had_members_has_checkpoints_of_version_2() {
    let versions = |disk: &SimDisk| {
        let names = disk.names().into_iter();
        let names = names.filter(|name| name.starts_with("checkpoint-"));
        names
            .map(|name| disk.bytes(&name).unwrap()[8])
            .collect::<Vec<_>>()
    };
    let single = SimDisk::new();
    crate::workload::run_workload(&single);
    assert_eq!(versions(&single), [1, 1]);
    // The segment with the membership entry is deleted.
    let disk = settled(false).0.crash(CrashLoss::Nothing);
    let (mut store, _) = open(&disk);
    checkpoint(&mut store, 100, 1);
    assert_eq!(versions(&disk), [2, 2]);
    // It is found only by the replay.
    let disk = SimDisk::new();
    let (mut store, _) = open(&disk);
    append(&mut store, 1, 1);
    store.close().unwrap();
    checkpoint(&mut open(&disk).0, 1, 1);
    assert_eq!(versions(&disk), [2]);
}

#[test]
fn with_threads_each_write_is_reported_and_each_read_sees_the_latest_term() {
    let disk = SimDisk::new();
    let (wake, woken) = std::sync::mpsc::channel();
    let mut options = options();
    options.waker = Arc::new(move || wake.send(()).unwrap_or(()));
    let (mut store, _) = Store::open(Arc::new(disk.clone()), options).unwrap();
    append(&mut store, 3, 1);
    for term in 2..30 {
        append(&mut store, term, term * 2);
        store.commit_in_background();
        truncate(&mut store, 3, 1);
        let next = entry(4, term * 2 + 1);
        let lazy = store.append(next, AppendDurability::Lazy, EntryClass::Ordinary);
        lazy.unwrap();
        store.sync_soon();
        store.read_entries(SHARD, LogIndex::new(3), usize::MAX, 0);
        let mut found = Vec::new();
        while found.is_empty() || store.synced_write() < store.last_write() {
            woken
                .recv_timeout(std::time::Duration::from_secs(120))
                .unwrap();
            for completion in store.poll() {
                match completion {
                    Completion::Entries { entries, .. } => found = entries.unwrap(),
                    Completion::Synced { index, .. } => assert!(index.number() <= 4),
                    other => panic!("{other:?}"),
                }
            }
        }
        let wanted = log(&[(3, 1), (1, term * 2 + 1)]);
        let found: Vec<_> = found.iter().map(checked).collect();
        assert!(wanted[2..].starts_with(&found), "{found:?}");
        assert_eq!(open(&disk.crash(CrashLoss::Everything)).1, wanted);
        truncate(&mut store, 3, 1);
    }
}
