//! Cold reads take at most 1.5 times as much of the disk's time as the cheaper of "a request for each record" and
//! "read everything". Scattered records are read side by side, and dense backlogs in large requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use store::{
    AppendDurability, Completion, CrashLoss, DiskSpeed, EntryClass, EntryStamp, LogEntryBuilder,
    LogIndex, LogTime, RecordId, Rng, ShardCheckpoint, Store, StoreOptions, Term,
};

use crate::cold_disk::{ColdDisk, DeviceReads};
use crate::workload::{NODE, SHARD, segments};

const SEGMENT_BYTES: u64 = 4 << 20;

struct ColdLog {
    disk: ColdDisk,
    store: Store,
    /// The size of each record, and of the heads of its entry.
    records: BTreeMap<RecordId, (u64, u64)>,
}

fn open(disk: &ColdDisk) -> Store {
    let mut options = StoreOptions::new(NODE, Arc::new(|| {}));
    options.segment_bytes = SEGMENT_BYTES;
    (options.tail_bytes_max, options.read_bytes_max) = (0, 0);
    Store::open_manual(Arc::new(disk.clone()), options)
        .unwrap()
        .0
}

fn body(index: LogIndex, slot: u64, bytes: u64) -> Vec<u8> {
    (index.number() << 12 | slot)
        .to_le_bytes()
        .repeat(bytes as usize / 8)
}

impl ColdLog {
    /// A log of `bytes` in entries of up to `slots` records, each of up to `record_bytes`.
    fn filled(rng: &mut Rng, bytes: u64, slots: u64, record_bytes: u64) -> ColdLog {
        let disk = ColdDisk::default();
        let (mut store, mut records, mut written) = (open(&disk), BTreeMap::new(), 0);
        while written < bytes {
            let (index, count) = (store.last_index(SHARD).next(), 1 + rng.below(slots));
            let mut builder = LogEntryBuilder::new();
            for slot in 0..count {
                let size = 8 + rng.below(record_bytes / 8) * 8;
                let slot = builder.push_record(&[&body(index, slot, size)]).unwrap();
                records.insert(RecordId::new(SHARD, index, slot), (size, count * 16));
            }
            let entry = builder.finish(index, SHARD, Term(1), LogTime(1));
            written += entry.disk_bytes();
            let appended = store.append(entry, AppendDurability::Awaited, EntryClass::Ordinary);
            appended.unwrap();
        }
        let mut log = ColdLog {
            disk,
            store,
            records,
        };
        log.settle();
        log
    }

    /// Lets the store finish its work, including the key index.
    fn settle(&mut self) {
        for _ in 0..20 {
            self.store.step();
            self.store.poll();
        }
    }

    fn checkpoint_twice(&mut self) {
        let mark = ShardCheckpoint {
            shard: SHARD,
            applied: self.store.last_index(SHARD),
            low_water: LogIndex::new(1),
            term: Term(1),
            time: LogTime(1),
        };
        for _ in 0..2 {
            self.store.checkpoint(Vec::new(), &[mark], [], LogTime(1));
            self.settle();
        }
    }

    fn restart(&mut self) {
        self.disk.below = self.disk.below.crash(CrashLoss::Everything);
        self.store = open(&self.disk);
        self.settle();
    }

    /// About one of `share` records, in bursts.
    fn choose(&self, rng: &mut Rng, share: u64, burst: usize) -> Vec<RecordId> {
        let all: Vec<_> = self.records.keys().copied().collect();
        let chosen = all.chunks(burst).filter(|_| rng.below(share) == 0);
        chosen.flatten().copied().collect()
    }

    fn read<'a>(&mut self, loads: impl Iterator<Item = &'a [RecordId]>) -> DeviceReads {
        self.disk.evict();
        for ids in loads {
            self.store.load(ids.to_vec(), 1);
            self.store.step();
            let Some(Completion::Loaded { records, .. }) = self.store.poll().pop() else {
                panic!("the load is not answered");
            };
            assert_eq!(records.len(), ids.len());
            for (id, found) in records {
                let expected = body(id.index(), id.slot().number().into(), self.records[&id].0);
                assert!(*found.unwrap() == expected[..], "{id:?}");
            }
        }
        self.disk.evict()
    }

    /// Compacts all sealed segments, and forgets the other records.
    fn compact(&mut self, mut live: Vec<RecordId>, case: &str) {
        self.checkpoint_twice();
        let run = self.store.candidates();
        let (_, _, last) = *run.iter().flat_map(|it| &it.ranges).last().unwrap();
        live.retain(|id| id.index() <= last);
        self.disk.evict();
        let run = run.iter().map(|it| it.key).collect();
        self.store.compact(run, live.clone());
        while !self.store.can_compact() {
            self.store.step();
            self.store.poll();
        }
        self.check(&self.disk.evict(), &live, case);
        self.records.retain(|id, _| live.binary_search(id).is_ok());
        self.checkpoint_twice();
        assert_eq!(
            segments(&self.disk.below, ".cold").is_empty(),
            live.is_empty()
        );
    }

    fn check(&self, reads: &DeviceReads, wanted: &[RecordId], case: &str) {
        let time_of = |bytes| DiskSpeed::CLOUD.time_of(bytes);
        let own = wanted.iter().map(|id| time_of(self.records[id].0));
        // The heads lie apart from the records of a large entry.
        let entries = wanted.chunk_by(|a, b| a.index() == b.index());
        let heads = entries.map(|ids| self.records[&ids[0]].1);
        let each = own.chain(heads.filter(|it| *it > 16).map(time_of));
        let everything = self.records.values().map(|it| it.0 + 128).sum();
        let cheaper = each.sum::<Duration>().min(time_of(everything));
        // Each segment has a seek table.
        let bound = cheaper * 3 / 2 + 6 * time_of(0);
        let (busy, count) = (reads.busy, wanted.len());
        assert!(
            busy <= bound,
            "{case}: {busy:?} for {count} records, over {bound:?}"
        );
    }
}

#[test]
fn a_drain_costs_little_more_than_the_cheaper_way_and_keeps_the_line_short() {
    for (slots, record_bytes) in [(1, 2000), (200, 2000), (100, 8000)] {
        let mut log = ColdLog::filled(&mut Rng(3), 16 << 20, slots, record_bytes);
        for queues in [2, 5, 12, 20, 40, 100, 300] {
            log.restart();
            let case = format!("{queues} queues, {slots} slots, {record_bytes} bytes");
            let wanted = Vec::from_iter(log.records.keys().copied().step_by(queues));
            let reads = log.read(wanted.chunks(128));
            log.check(&reads, &wanted, &case);
            let line = reads.longest_line;
            assert!(
                line <= Duration::from_millis(8),
                "{case}: {line:?} in front of a sync"
            );
            let is_parallel = reads.now <= reads.busy * 5 / 2;
            assert!(is_parallel, "{case}: {:?} for {:?}", reads.now, reads.busy);
        }
    }
}

#[test]
fn a_backlog_of_large_records_is_read_in_one_sweep() {
    let mut log = ColdLog::filled(&mut Rng(3), 16 << 20, 1, 128_000);
    let all = Vec::from_iter(log.records.keys().copied());
    let reads = log.read(all.chunks(8));
    let sweep = DiskSpeed::CLOUD.time_of(reads.bytes());
    assert!(
        reads.busy <= sweep * 4 / 3,
        "{:?} for {sweep:?}",
        reads.busy
    );
}

#[test]
fn reads_cost_what_is_wanted() {
    let shapes = [(1, 1000), (4, 8000), (30, 1000), (300, 8000), (2, 100_000)];
    for seed in 0..5 {
        let rng = &mut Rng(seed);
        let (slots, record_bytes) = shapes[seed as usize % shapes.len()];
        let mut log = ColdLog::filled(rng, 6 << 20, slots, record_bytes);
        let share = 2 + rng.below(log.records.len() as u64 / 30);
        let burst = [1, 1, 5, 80][seed as usize % 4];
        for stage in ["written", "replayed", "restored", "compacted"] {
            match stage {
                "restored" => log.checkpoint_twice(),
                "compacted" => log.compact(log.choose(rng, 1, 1), "all are live"),
                _ => {}
            }
            if stage != "written" {
                log.restart();
            }
            let wanted = log.choose(rng, share, burst);
            let reads = log.read(wanted.chunks(1 + rng.below(128) as usize));
            log.check(&reads, &wanted, &format!("seed {seed}, {stage}"));
        }
        log.compact(
            log.choose(rng, share, burst),
            &format!("seed {seed}, compaction"),
        );
    }
}

#[test]
fn dense_backlogs_are_read_ahead_even_if_many_queues_share_them() {
    for (queues, slots) in [(1, 1), (1, 300), (4, 1), (16, 1), (16, 300)] {
        let mut log = ColdLog::filled(&mut Rng(1), 8 << 20, slots, 2000);
        let all: Vec<_> = log.records.keys().copied().collect();
        let loads = all.chunks(32 * queues).flat_map(|round| {
            let of_queue = move |n| round.iter().copied().skip(n).step_by(queues).collect();
            (0..queues).map(of_queue)
        });
        let loads: Vec<Vec<_>> = loads.collect();
        let reads = log.read(loads.iter().map(Vec::as_slice));
        let average = reads.bytes() / reads.requests;
        let least = if queues == 1 { 64 << 10 } else { 16 << 10 };
        assert!(
            average >= least,
            "{queues} queues, {slots} slots: requests of {average} bytes"
        );
    }
}

#[test]
fn a_damaged_seek_table_hides_no_record() {
    let rng = &mut Rng(2);
    let mut log = ColdLog::filled(rng, 1 << 20, 1, 1000);
    log.restart();
    log.checkpoint_twice();
    let name = segments(&log.disk.below, ".log").remove(0);
    let bytes = log.disk.below.bytes(&name).unwrap();
    let seal = bytes.windows(4).rposition(|it| it == b"TrFm").unwrap();
    let mut costs = Vec::new();
    let wanted = log.choose(rng, 30, 1);
    for _ in 0..20 {
        log.restart();
        costs.push(log.read(wanted.chunks(1)).bytes());
        for _ in 0..100 {
            let byte = seal - 1 - rng.below(256 * 8) as usize;
            log.disk.below.flip(&name, byte, rng.below(8) as u8);
        }
    }
    assert!(
        costs[19] > 2 * costs[0],
        "the table was not used: {costs:?}"
    );
}

#[test]
fn a_crash_at_any_step_of_a_seal_loses_nothing() {
    for (step, truncates) in (1..5).flat_map(|step| [(step, false), (step, true)]) {
        let rng = &mut Rng(step);
        let mut log = ColdLog::filled(rng, 200 << 10, 1, 1000);
        let below = log.disk.below.clone();
        below.cut_power_at(below.steps() + step);
        if truncates {
            let (last, _) = log.records.pop_last().unwrap();
            let index = LogIndex::new(last.index().number() - 1);
            let (term, time) = (Term(1), LogTime(1));
            log.store
                .truncate(SHARD, EntryStamp { index, term, time })
                .unwrap();
        }
        // The close fails if it has as many steps.
        let _ = log.store.close();
        log.disk.below = below.crash(CrashLoss::Some(step));
        log.store = open(&log.disk);
        log.restart();
        log.read(log.choose(rng, 1, 1).chunks(1));
    }
}
