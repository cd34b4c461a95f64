//! Crashes at and within every step, torn writes, failed syncs.

use std::sync::Arc;

use store::{AppendDurability, CrashLoss, SimDisk, Store};

use crate::workload::{
    AcknowledgedWork, TestStore, check, ids, options, run_with_compaction, run_with_reuse,
    run_workload,
};

const LOSSES: [CrashLoss; 4] = [
    CrashLoss::Nothing,
    CrashLoss::Everything,
    CrashLoss::Some(1),
    CrashLoss::Some(2),
];

/// The workloads that faults are injected into.
const WORKLOADS: [fn(&SimDisk) -> AcknowledgedWork; 3] =
    [run_workload, run_with_compaction, run_with_reuse];

#[test]
fn a_life_without_faults_is_found_again() {
    let disk = SimDisk::new();
    let acknowledged = run_workload(&disk);
    assert_eq!(
        (
            acknowledged.appended,
            acknowledged.synced,
            acknowledged.checkpoints
        ),
        (60, 60, 3)
    );
    LOSSES
        .iter()
        .for_each(|loss| check(&disk.crash(*loss), &acknowledged).unwrap());
    // Checkpoints delete old segments.
    assert_eq!(disk.bytes("log/0000000001.log"), None);
}

#[test]
fn a_crash_at_any_step_loses_nothing_that_was_confirmed() {
    for live in WORKLOADS {
        let whole = SimDisk::new();
        live(&whole);
        for step in 1..=whole.steps() {
            let disk = SimDisk::new();
            disk.cut_power_at(step);
            let acknowledged = live(&disk);
            for loss in [
                CrashLoss::Nothing,
                CrashLoss::Everything,
                CrashLoss::Some(step),
            ] {
                let after = disk.crash(loss);
                check(&after, &acknowledged)
                    .unwrap_or_else(|error| panic!("step {step}, {loss:?}: {error}"));
            }
        }
    }
}

/// One group on several unsynced pages: each subset of the pages may be lost.
#[test]
fn whatever_pages_of_a_group_are_lost_its_beginning_is_found() {
    for life in [0, 2, 5] {
        let disk = SimDisk::new();
        let mut life = {
            let mut begun = TestStore::begin(&disk).unwrap();
            for _ in 0..life {
                begun.append(AppendDurability::Awaited);
            }
            begun.step();
            begun
        };
        (0..22).for_each(|_| assert!(life.append(AppendDurability::Awaited)));
        // The write is one step, its sync the next.
        disk.cut_power_at(disk.steps() + 2);
        life.step();
        assert!(life.acknowledged.faulted);
        let pages = disk.unsynced_pages() as u32;
        assert!((3..=10).contains(&pages), "{pages} pages");
        for lost in 0..1 << pages {
            check(&disk.crash(CrashLoss::Pages(lost)), &life.acknowledged)
                .unwrap_or_else(|error| panic!("pages {lost:b}: {error}"));
        }
    }
}

/// Faults while a store is opened, at the step or sync with this number.
const OPEN_FAULTS: [fn(&SimDisk, u64); 3] = [
    |disk, n| disk.cut_power_at(disk.steps() + n),
    |disk, n| disk.fill_up_at(disk.steps() + n),
    |disk, n| disk.fail_sync_at(disk.syncs() + n),
];

#[test]
fn a_crash_a_full_disk_or_a_failed_sync_during_recovery_loses_nothing_either() {
    for trouble in OPEN_FAULTS {
        for (live, stride) in WORKLOADS.into_iter().zip([17, 41]) {
            recover_with_fault(trouble, live, stride);
        }
    }
}

fn recover_with_fault(
    trouble: fn(&SimDisk, u64),
    live: fn(&SimDisk) -> AcknowledgedWork,
    stride: usize,
) {
    let whole = SimDisk::new();
    live(&whole);
    for step in (1..=whole.steps()).step_by(stride) {
        let disk = SimDisk::new();
        disk.cut_power_at(step);
        let acknowledged = live(&disk);
        let found = disk.crash(CrashLoss::Some(step));
        for more in 1.. {
            let again = found.crash(CrashLoss::Nothing);
            trouble(&again, more);
            let opened = Store::open_manual(Arc::new(again.clone()), options());
            let done = opened.is_ok();
            drop(opened);
            for loss in [
                CrashLoss::Nothing,
                CrashLoss::Everything,
                CrashLoss::Some(more),
            ] {
                check(&again.crash(loss), &acknowledged)
                    .unwrap_or_else(|error| panic!("step {step}, then {more}, {loss:?}: {error}"));
            }
            if done {
                break;
            }
        }
    }
}

#[test]
fn a_failed_sync_stops_the_store_and_what_was_confirmed_stays() {
    WORKLOADS.into_iter().for_each(fail_syncs);
}

fn fail_syncs(live: fn(&SimDisk) -> AcknowledgedWork) {
    let whole = SimDisk::new();
    live(&whole);
    for sync in 1..=whole.syncs() {
        let disk = SimDisk::new();
        disk.fail_sync_at(sync);
        let acknowledged = live(&disk);
        assert!(
            acknowledged.faulted || acknowledged.appended == 0,
            "sync {sync} failed unnoticed"
        );
        // The process restarts on the same kernel, which wrongly marks pages as clean; what it
        // reads must survive a later power failure.
        let restarted = disk.crash(CrashLoss::Nothing);
        let seen = {
            let opened = Store::open_manual(Arc::new(restarted.clone()), options());
            opened
                .unwrap()
                .0
                .last_index(crate::workload::SHARD)
                .number()
        };
        let mut strict = acknowledged.clone();
        strict.synced = seen;
        check(&restarted.crash(CrashLoss::Everything), &strict)
            .unwrap_or_else(|error| panic!("sync {sync}: {error}"));
        check(&disk.crash(CrashLoss::Everything), &acknowledged)
            .unwrap_or_else(|error| panic!("sync {sync}: {error}"));
    }
}

/// A disk that ignores syncs must fail the check.
#[test]
fn a_disk_that_ignores_syncs_is_caught() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    disk.ignore_syncs();
    for _ in 0..5 {
        life.append(AppendDurability::Awaited);
        life.step();
    }
    assert_eq!(life.acknowledged.synced, 5);
    assert!(check(&disk.crash(CrashLoss::Nothing), &life.acknowledged).is_ok());
    assert!(check(&disk.crash(CrashLoss::Everything), &life.acknowledged).is_err());
}

/// A compaction that loses a live message must fail the check.
#[test]
fn a_compaction_that_loses_a_message_is_caught() {
    let disk = SimDisk::new();
    let mut acknowledged = run_with_compaction(&disk);
    assert!(check(&disk.crash(CrashLoss::Nothing), &acknowledged).is_ok());
    // The workload kept every fifth entry; a check for every fourth one misses some.
    acknowledged.pinned_every = Some(4);
    let missed = check(&disk.crash(CrashLoss::Nothing), &acknowledged).unwrap_err();
    assert!(missed.contains("is not in the log"), "{missed}");
    assert!(!ids([5].into_iter()).is_empty());
}

/// The offset of the last entry in the file.
fn last_entry(bytes: &[u8]) -> usize {
    let begins = |at: &usize| bytes[*at..].starts_with(b"TrFm");
    (0..bytes.len() / 8)
        .rev()
        .map(|n| n * 8)
        .find(begins)
        .unwrap()
}

#[test]
fn an_entry_torn_at_any_byte_is_cut_off() {
    const FILE: &str = "log/0000000001.log";
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    for _ in 0..7 {
        life.append(AppendDurability::Awaited);
        life.step();
    }
    let bytes = disk.bytes(FILE).unwrap();
    let start = last_entry(&bytes);
    let mut end = bytes.len();
    while bytes[end - 1] == 0 {
        end -= 1;
    }
    let mut acknowledged = life.acknowledged.clone();
    acknowledged.synced = 6;
    for cut in start..end {
        for rest in [0, 0xa5] {
            let torn = disk.crash(CrashLoss::Nothing);
            let mut short = bytes.clone();
            short[cut..end].fill(rest);
            torn.put(FILE, &short);
            // It names the entry only after its sync.
            torn.put("log/synced", &[]);
            if short[start..end] == bytes[start..end] {
                continue;
            }
            acknowledged.appended = 6;
            check(&torn, &acknowledged).unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
        }
    }
    // If a mark records that the entry was synced, the start or the read of a record refuses the same damage.
    life.store.idle();
    let marked = disk.bytes(FILE).unwrap();
    for cut in (start..end).step_by(5) {
        let damaged = disk.crash(CrashLoss::Nothing);
        let mut short = marked.clone();
        short[cut] ^= 0x55;
        damaged.put(FILE, &short);
        let refused = check(&damaged, &life.acknowledged).unwrap_err();
        let named = refused.split_once(&format!("{FILE:?} is damaged at offset "));
        let offset = named.and_then(|(_, rest)| rest.split(':').next()?.parse().ok());
        assert!(
            offset.is_some_and(|it| (start..=cut).contains(&it)),
            "{refused}"
        );
    }
}
