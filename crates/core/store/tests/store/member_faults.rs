//! The faults of the disk, against a log that is truncated again and again.

use std::sync::Arc;

use store::{CrashLoss, LoadError, SimDisk, Store};

use crate::member_model::{PossibleLogs, WorkloadCounts};
use crate::replication::{append, checkpoint, mark, open, read, step, truncate};
use crate::workload::{SHARD, options};

const FILE: &str = "log/0000000001.log";

/// Names the case in which a check panics.
struct FaultCase(String);

impl Drop for FaultCase {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("in {}", self.0);
        }
    }
}

fn newest_checkpoint(disk: &SimDisk) -> Option<String> {
    let mut names = disk.names().into_iter().rev();
    names.find(|name| name.starts_with("checkpoint-") && !name.contains('.'))
}

/// `TROIKA_STORE_SEEDS` sets the number of seeds.
#[test]
fn every_answer_and_every_start_agrees_with_the_model() {
    let seeds = std::env::var("TROIKA_STORE_SEEDS").map_or(16, |seeds| seeds.parse().unwrap());
    let mut sum = WorkloadCounts::default();
    for seed in 0..seeds {
        let mut disk = SimDisk::new();
        let mut logs = PossibleLogs::new(&disk, seed);
        for life in 0..4 {
            let _case = FaultCase(format!("seed {seed}, life {life}"));
            let mut member = logs.open(&disk, seed * 4 + life).unwrap();
            member.work(90);
            logs = member.possible_logs();
            disk = disk.crash(CrashLoss::Some(seed));
            member.read_everything();
            sum.truncations += member.counts.truncations;
            sum.checkpoints += member.counts.checkpoints;
            sum.compactions += member.counts.compactions;
            sum.overtaken_reads += member.counts.overtaken_reads;
            logs = logs.check(&disk);
            // After a start, the older checkpoint is still a fallback.
            if let Some(name) = newest_checkpoint(&disk) {
                let damaged = disk.crash(CrashLoss::Everything);
                damaged.flip(&name, 100, 0);
                logs.check(&damaged);
            }
        }
    }
    let least = [
        sum.truncations,
        sum.checkpoints,
        sum.compactions,
        sum.overtaken_reads,
    ];
    assert!(least.iter().all(|count| *count >= 10), "{sum:?}");
}

/// Runs two workloads, one with deletions and one with compactions, with a fault at each place.
fn with_each_fault(count: fn(&SimDisk) -> u64, plan: fn(&SimDisk, u64), losses: &[CrashLoss]) {
    for seed in [0, 11] {
        let whole = SimDisk::new();
        let new = PossibleLogs::new(&whole, seed);
        let first = count(&whole) + 1;
        let mut member = new.open(&whole, seed).unwrap();
        member.work(140);
        let counts = &member.counts;
        assert!(
            counts.truncations >= 3 && counts.checkpoints >= 3,
            "{counts:?}"
        );
        assert!(seed == 0 || counts.compactions > 0, "{counts:?}");
        for place in first..=count(&whole) {
            let disk = SimDisk::new();
            let new = PossibleLogs::new(&disk, seed);
            plan(&disk, place);
            let logs = new.live(&disk, seed, 140);
            for loss in losses {
                let loss = match loss {
                    CrashLoss::Some(_) => CrashLoss::Some(place),
                    other => *other,
                };
                let _case = FaultCase(format!("seed {seed}, place {place}, {loss:?}"));
                let found = disk.crash(loss);
                // What a start has seen survives the next power failure.
                let seen = logs.check(&found);
                seen.open(&found.crash(CrashLoss::Everything), 0).unwrap();
            }
        }
    }
}

#[test]
fn a_crash_at_any_step_leaves_the_log_as_it_was_after_some_write() {
    let losses = [CrashLoss::Nothing, CrashLoss::Some(0)];
    with_each_fault(SimDisk::steps, SimDisk::cut_power_at, &losses);
}

#[test]
fn so_does_a_disk_that_fills_up_at_any_step() {
    with_each_fault(
        SimDisk::steps,
        SimDisk::fill_up_at,
        &[CrashLoss::Everything],
    );
}

#[test]
fn so_does_any_failed_sync() {
    with_each_fault(SimDisk::syncs, SimDisk::fail_sync_at, &[CrashLoss::Nothing]);
}

/// Five entries, then a truncation to two whose sync did not happen; and where it lies in [`FILE`].
fn with_unsynced_truncation() -> (SimDisk, std::ops::Range<usize>) {
    let disk = SimDisk::new();
    let (mut store, _) = open(&disk);
    append(&mut store, 5, 1);
    step(&mut store);
    let start = store.log_bytes() as usize;
    truncate(&mut store, 2, 1);
    // The entry, the seal, the sync.
    disk.cut_power_at(disk.steps() + 3);
    store.step();
    (disk.crash(CrashLoss::Nothing), start..start + 104 + 25)
}

#[test]
fn a_truncation_torn_at_any_byte_has_not_happened() {
    let (disk, entry) = with_unsynced_truncation();
    assert_eq!(open(&disk.crash(CrashLoss::Nothing)).1.len(), 2);
    for cut in entry.clone() {
        let (torn, mut bytes) = (disk.crash(CrashLoss::Nothing), disk.bytes(FILE).unwrap());
        bytes[cut..entry.end].fill(0xa5);
        torn.put(FILE, &bytes);
        assert_eq!(open(&torn).1.len(), 5, "cut at {cut}");
    }
}

#[test]
fn no_flipped_bit_undoes_a_durable_truncation() {
    let (disk, entry) = with_unsynced_truncation();
    drop(open(&disk));
    for bit in entry.start * 8..entry.end * 8 {
        let damaged = disk.crash(CrashLoss::Everything);
        damaged.flip(FILE, bit / 8, (bit % 8) as u8);
        let refusal = Store::open_manual(Arc::new(damaged), options()).err();
        let wanted = format!("{FILE:?} is damaged at offset {}", entry.start);
        assert!(refusal.unwrap().to_string().contains(&wanted), "bit {bit}");
    }
}

#[test]
fn a_damaged_entry_is_never_read_for_a_peer() {
    let disk = SimDisk::new();
    let (mut store, _) = open(&disk);
    append(&mut store, 8, 1);
    step(&mut store);
    for byte in 4096..4096 + 104 + crate::replication::entry(1, 1).sections().concat().len() {
        disk.flip(FILE, byte, byte as u8 % 8);
        let damage = read(&mut store, 1, usize::MAX).unwrap_err();
        assert!(matches!(damage, LoadError::Failed(error) if error.is_corrupt()));
        disk.flip(FILE, byte, byte as u8 % 8);
    }
    assert_eq!(read(&mut store, 1, usize::MAX).unwrap().len(), 8);
}

#[test]
fn a_start_keeps_the_segments_without_entries_that_a_fallback_replays() {
    for has_older in [false, true] {
        let disk = SimDisk::new();
        let (mut store, _) = open(&disk);
        append(&mut store, 2, 1);
        if has_older {
            checkpoint(&mut store, 2, 1);
        }
        for term in 2..5 {
            append(&mut store, 1, term);
            truncate(&mut store, 2, 1);
        }
        // All messages stay needed.
        let mark = store::ShardCheckpoint {
            low_water: store::LogIndex::new(1),
            ..mark(2, 1)
        };
        store.checkpoint(Vec::new(), &[mark], [], store::LogTime(0));
        store.close().unwrap();
        drop(open(&disk));
        disk.flip(&newest_checkpoint(&disk).unwrap(), 100, 0);
        assert_eq!(open(&disk).0.last_index(SHARD).number(), 2);
    }
}
