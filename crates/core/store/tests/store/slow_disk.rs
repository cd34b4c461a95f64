//! What the store itself puts in front of a confirm on a slow disk, by the clock of the simulated one.

use std::sync::Arc;
use std::time::Duration;

use store::{
    AppendDurability, DiskSpeed, EntryClass, LogEntryBuilder, LogIndex, LogTime, PAGE_BYTES,
    RecordId, ShardCheckpoint, SimDisk, Store, StoreOptions, Term,
};

use crate::workload::{NODE, SHARD, segments};

fn append(store: &mut Store, bytes: usize, durability: AppendDurability) -> RecordId {
    let (index, mut builder) = (store.last_index(SHARD).next(), LogEntryBuilder::new());
    let slot = builder.push_record(&[&vec![7; bytes]]).unwrap();
    let entry = builder.finish(index, SHARD, Term(1), LogTime(1));
    store
        .append(entry, durability, EntryClass::Ordinary)
        .unwrap();
    RecordId::new(SHARD, index, slot)
}

fn step(store: &mut Store) {
    store.step();
    store.poll();
}

#[test]
fn compaction_pages_and_checkpoints_reach_the_disk_in_slices() {
    for (bytes_per_second, longest_ms) in [(125_000_000, 6), (25_000_000, 8)] {
        let disk = SimDisk::new();
        disk.set_speed(DiskSpeed {
            bytes_per_second,
            ..DiskSpeed::CLOUD
        });
        let mut options = StoreOptions::new(NODE, Arc::new(|| {}));
        options.segment_bytes = 4 << 20;
        let mut store = Store::open_manual(Arc::new(disk.clone()), options)
            .unwrap()
            .0;
        let mut live = Vec::new();
        for _ in 0..40 {
            live.push(append(&mut store, 300_000, AppendDurability::Awaited));
            step(&mut store);
        }
        let check = |what: &str| {
            let longest = disk.take_longest_call();
            let is_short = longest <= Duration::from_millis(longest_ms);
            assert!(
                is_short && !longest.is_zero(),
                "{what}: {longest:?} at {bytes_per_second}"
            );
        };
        disk.take_longest_call();
        let pages = Vec::from_iter((0..300).map(|_| store.write_page(&[1; PAGE_BYTES])));
        step(&mut store);
        check("pages");
        let mark = ShardCheckpoint {
            shard: SHARD,
            applied: store.last_index(SHARD),
            low_water: LogIndex::new(1),
            term: Term(1),
            time: LogTime(1),
        };
        for state_bytes in [900_000, 5_000_000] {
            store.checkpoint(vec![1; state_bytes], &[mark], pages.clone(), LogTime(1));
            step(&mut store);
            check("checkpoint");
        }
        let run = store.candidates();
        let (_, _, last) = *run.iter().flat_map(|it| &it.ranges).last().unwrap();
        live.retain(|id| id.index() <= last);
        store.set_hurried(true);
        store.compact(run.iter().map(|it| it.key).collect(), live);
        while !store.can_compact() {
            step(&mut store);
        }
        assert_eq!(segments(&disk, ".cold").len(), 1);
        check("compaction");
    }
}

#[test]
fn lazy_entries_alone_share_a_sync() {
    let disk = SimDisk::new();
    let mut options = StoreOptions::new(NODE, Arc::new(|| {}));
    options.segment_bytes = 1 << 20;
    let mut store = Store::open(Arc::new(disk.clone()), options).unwrap().0;
    let written = || {
        let bytes = disk.bytes(&segments(&disk, ".log")[0]).unwrap();
        bytes.iter().filter(|byte| **byte == 7).count() / 5000
    };
    for count in 1..=8 {
        append(&mut store, 5000, AppendDurability::Lazy);
        while written() < count {
            store.await_completion(Duration::from_millis(1));
            store.poll();
        }
    }
    while store.synced_index(SHARD) < store.last_index(SHARD) {
        store.await_completion(Duration::from_secs(1));
        store.poll();
    }
    let syncs: u64 = store.disk_figures().syncs.iter().sum();
    assert!(syncs < 8, "{syncs} syncs");
}
