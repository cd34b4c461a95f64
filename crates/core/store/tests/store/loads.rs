//! Records of large log entries are read back in loads that share their reads.

use std::sync::Arc;

use store::{
    AppendDurability, Completion, EntryClass, LoadError, LoadedRecords, LogEntryBuilder, LogIndex,
    LogTime, RecordId, RecordSlot, SimDisk, Store, StoreOptions, Term,
};

use crate::workload::{NODE, SHARD, entry, options};

const ENTRIES: u64 = 4;
const SLOTS: u16 = 300;
const RECORD_BYTES: usize = 1000;

fn record(id: RecordId) -> Vec<u8> {
    id.number().to_le_bytes().repeat(RECORD_BYTES / 8)
}

fn id(index: u64, slot: u16) -> RecordId {
    RecordId::new(SHARD, LogIndex::new(index), RecordSlot::new(slot))
}

fn all_ids() -> Vec<RecordId> {
    let slots = |index| (0..SLOTS).map(move |slot| id(index, slot));
    (1..=ENTRIES).flat_map(slots).collect()
}

/// A store that has all its records on disk only.
fn filled(disk: &SimDisk) -> Store {
    filled_with(disk, ENTRIES, SLOTS)
}

fn filled_with(disk: &SimDisk, entries: u64, slots: u16) -> Store {
    let mut options = StoreOptions::new(NODE, Arc::new(|| {}));
    options.segment_bytes = 2 << 20;
    options.tail_bytes_max = 0;
    let (mut store, _) = Store::open_manual(Arc::new(disk.clone()), options).unwrap();
    for index in 1..=entries {
        let mut builder = LogEntryBuilder::new();
        for slot in 0..slots {
            builder.push_record(&[&record(id(index, slot))]).unwrap();
        }
        let entry = builder.finish(LogIndex::new(index), SHARD, Term(1), LogTime(index));
        let appended = store.append(entry, AppendDurability::Awaited, EntryClass::Ordinary);
        appended.unwrap();
    }
    store.commit();
    store.step();
    store.poll();
    assert_eq!(store.cached_bytes(), (0, 0));
    store
}

fn load(store: &mut Store, ids: &[RecordId]) -> LoadedRecords {
    store.load(ids.to_vec(), 1);
    store.step();
    let Some(Completion::Loaded { records, .. }) = store.poll().pop() else {
        panic!("the load is not answered");
    };
    assert!(records.iter().map(|(id, _)| id).eq(ids));
    records
}

#[test]
fn a_backlog_is_read_with_little_more_than_its_own_bytes() {
    let disk = SimDisk::new();
    let mut store = filled(&disk);
    let (ids, before) = (all_ids(), disk.read_bytes());
    for part in ids.chunks(128) {
        for (id, found) in load(&mut store, part) {
            assert_eq!(*found.unwrap(), record(id)[..]);
            assert_eq!(store.record(id), Some(&record(id)[..]));
        }
    }
    let (read, own) = (disk.read_bytes() - before, ids.len() * RECORD_BYTES);
    assert!(read < own as u64 * 5 / 4, "{read} bytes for {own}");
}

#[test]
fn entries_that_are_larger_than_the_window_are_not_read_twice() {
    let disk = SimDisk::new();
    let mut store = filled_with(&disk, 10, 100);
    let slots = |index| (0..100).map(move |slot| id(index, slot));
    let (ids, before) = (Vec::from_iter((1..=10).flat_map(slots)), disk.read_bytes());
    for (id, found) in load(&mut store, &ids) {
        assert_eq!(*found.unwrap(), record(id)[..]);
    }
    let (read, own) = (disk.read_bytes() - before, ids.len() * RECORD_BYTES);
    assert!(read < own as u64 * 11 / 10, "{read} bytes for {own}");
}

#[test]
fn records_are_found_in_any_order_and_with_gaps() {
    let mut store = filled(&SimDisk::new());
    let slots = [7, 8, 9, 11, 10, 10, 299, SLOTS, 0, 1];
    let mut ids = slots.map(|slot| id(2, slot)).to_vec();
    ids.extend([id(3, 2), id(1, 3), id(1, 4)]);
    for (id, found) in load(&mut store, &ids) {
        match id.slot().number() {
            SLOTS => assert!(matches!(found, Err(LoadError::Gone(_)))),
            _ => assert_eq!(*found.unwrap(), record(id)[..], "{id:?}"),
        }
    }
}

#[test]
fn a_damaged_record_does_not_fail_its_neighbours() {
    let disk = SimDisk::new();
    let mut store = filled(&disk);
    let damaged = id(2, 20);
    let name = disk.names().into_iter().find(|name| name.ends_with(".log"));
    let (name, wanted) = (name.unwrap(), record(damaged));
    let bytes = disk.bytes(&name).unwrap();
    let at = bytes
        .windows(RECORD_BYTES)
        .position(|bytes| bytes == wanted);
    disk.flip(&name, at.unwrap() + 500, 3);
    for (id, found) in load(&mut store, &all_ids()) {
        match id == damaged {
            true => assert!(matches!(found, Err(LoadError::Failed(_)))),
            false => assert_eq!(*found.unwrap(), record(id)[..]),
        }
    }
    assert_eq!(store.record(damaged), None);
}

#[test]
fn synced_entries_can_stay_cached_until_the_next_poll() {
    let mut options = options();
    options.tail_bytes_max = 0;
    let (mut store, _) = Store::open_manual(Arc::new(SimDisk::new()), options).unwrap();
    let (durability, class) = (AppendDurability::Awaited, EntryClass::Ordinary);
    store.append(entry(1), durability, class).unwrap();
    store.step();
    let completions = store.poll_keeping_synced();
    assert!(matches!(completions[..], [Completion::Synced { .. }]));
    assert!(store.cached_bytes().0 > 0);
    store.poll_keeping_synced();
    assert_eq!(store.cached_bytes(), (0, 0));
}
