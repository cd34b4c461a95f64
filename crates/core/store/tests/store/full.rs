//! The disk fills up, is drained, and the log continues.

use store::{AppendDurability, AppendError, Completion, CrashLoss, EntryClass, SimDisk};

use crate::workload::{
    AcknowledgedWork, TestStore, check, entry, options, run_with_compaction, run_with_reuse,
    run_workload, segments,
};

#[test]
fn a_full_disk_is_drained_and_goes_on() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    life.step();
    disk.set_capacity(Some(disk.used_bytes() + 100_000));
    let full = (0..1000).find(|_| {
        life.append(AppendDurability::Awaited);
        life.step()
            .iter()
            .any(|completion| matches!(completion, Completion::DiskFull))
    });
    assert!(full.is_some() && !life.acknowledged.faulted);
    assert!(
        !life.append(AppendDurability::Awaited),
        "ordinary log entries are refused"
    );
    let next = life.acknowledged.appended + 1;
    let refused = life
        .store
        .append(entry(next), AppendDurability::Awaited, EntryClass::Ordinary);
    assert_eq!(refused, Err(AppendError::DiskFull));
    // Settlements are still accepted.
    for _ in 0..10 {
        let next = life.acknowledged.appended + 1;
        life.store
            .append(
                entry(next),
                AppendDurability::Awaited,
                EntryClass::Essential,
            )
            .unwrap();
        life.acknowledged.appended = next;
        life.step();
    }
    assert_eq!(life.acknowledged.synced, life.acknowledged.appended);
    // Two checkpoints later there is free space again.
    let mut freed = false;
    for _ in 0..2 {
        let low_water = life.acknowledged.appended;
        life.checkpoint(low_water);
        freed |= life
            .step()
            .iter()
            .any(|c| matches!(c, Completion::DiskFreed));
        let next = life.acknowledged.appended + 1;
        life.store
            .append(
                entry(next),
                AppendDurability::Awaited,
                EntryClass::Essential,
            )
            .unwrap();
        life.acknowledged.appended = next;
        life.step();
    }
    assert!(freed && !life.acknowledged.faulted);
    assert!(life.append(AppendDurability::Awaited));
    life.step();
    check(&disk.crash(CrashLoss::Everything), &life.acknowledged).unwrap();
}

#[test]
fn whatever_room_there_is_nothing_confirmed_is_lost() {
    let whole = SimDisk::new();
    run_workload(&whole);
    for capacity in (0..whole.used_bytes() + 200_000).step_by(2048) {
        let disk = SimDisk::new();
        disk.set_capacity(Some(capacity));
        let acknowledged = run_workload(&disk);
        let after = disk.crash(CrashLoss::Everything);
        after.set_capacity(None);
        check(&after, &acknowledged).unwrap_or_else(|error| panic!("{capacity} bytes: {error}"));
    }
}

#[test]
fn a_disk_that_fills_up_at_any_step_loses_nothing_and_goes_on_when_it_has_room() {
    for live in [run_workload, run_with_compaction, run_with_reuse] {
        let whole = SimDisk::new();
        live(&whole);
        for step in 1..=whole.steps() {
            let disk = SimDisk::new();
            disk.fill_up_at(step);
            let acknowledged = live(&disk);
            check(&disk.crash(CrashLoss::Everything), &acknowledged)
                .unwrap_or_else(|error| panic!("full from step {step}: {error}"));
        }
    }
}

/// Every 25th entry is never settled: a few in each segment.
const PINNED_EVERY: u64 = 25;

/// Fills a small disk with entries of which few are live.
fn fill(disk: &SimDisk) -> Result<TestStore, AcknowledgedWork> {
    let mut life = TestStore::begin(disk).map_err(|_| AcknowledgedWork::default())?;
    life.acknowledged.pinned_every = Some(PINNED_EVERY);
    life.step();
    disk.set_capacity(Some(disk.used_bytes() + 104_000));
    while !life.store.disk_full() {
        life.append(AppendDurability::Awaited);
        life.step();
        if life.acknowledged.faulted {
            return Err(life.acknowledged);
        }
    }
    Ok(life)
}

/// Compacts the sparse segments of a full disk until space is free. Returns the acknowledged work,
/// and whether the disk has free space again.
fn drain_sparse(disk: &SimDisk) -> (AcknowledgedWork, bool) {
    let mut life = match fill(disk) {
        Ok(life) => life,
        Err(acknowledged) => return (acknowledged, false),
    };
    let wanted_from = life.acknowledged.appended;
    let mut freed = false;
    for round in 0..12 {
        // A checkpoint, and in the next round a compaction of what it allows.
        if round % 2 == 0 && life.store.can_checkpoint() {
            life.checkpoint(wanted_from);
        }
        if round % 2 == 1 {
            if round == 3 {
                // The copy must use the space of a spare.
                disk.set_capacity(Some(disk.used_bytes()));
            }
            life.compact_all(wanted_from);
        }
        for _ in 0..20 {
            let acknowledged = life.step();
            freed |= acknowledged
                .iter()
                .any(|c| matches!(c, Completion::DiskFreed));
            if life.acknowledged.faulted {
                return (life.acknowledged, freed);
            }
        }
    }
    if freed {
        life.append(AppendDurability::Awaited);
        life.step();
    }
    (life.acknowledged, freed)
}

#[test]
fn compaction_frees_a_full_disk_of_sparse_segments() {
    let disk = SimDisk::new();
    let life = fill(&disk)
        .map_err(|acknowledged| format!("{acknowledged:?}"))
        .unwrap();
    let filled = life.acknowledged.appended;
    drop(life);
    let disk = SimDisk::new();
    let (acknowledged, freed) = drain_sparse(&disk);
    assert!(
        freed && acknowledged.compactions >= 1 && !acknowledged.faulted,
        "{acknowledged:?}"
    );
    assert_eq!(acknowledged.appended, filled + 1, "publishes go on");
    assert!(segments(&disk, ".log").len() + segments(&disk, ".cold").len() <= 4);
    for loss in [
        CrashLoss::Nothing,
        CrashLoss::Everything,
        CrashLoss::Some(1),
    ] {
        check(&disk.crash(loss), &acknowledged).unwrap();
    }
}

#[test]
fn a_crash_or_failed_sync_during_compaction_loses_nothing() {
    let filled = SimDisk::new();
    drop(fill(&filled));
    let (steps, syncs) = (filled.steps(), filled.syncs());
    let whole = SimDisk::new();
    drain_sparse(&whole);
    for step in steps..=whole.steps() {
        let disk = SimDisk::new();
        disk.cut_power_at(step);
        let (acknowledged, _) = drain_sparse(&disk);
        for loss in [
            CrashLoss::Nothing,
            CrashLoss::Everything,
            CrashLoss::Some(step),
        ] {
            let after = disk.crash(loss);
            if loss != CrashLoss::Nothing {
                // Removed files may exist again after a crash, and then exceed the capacity.
                after.set_capacity(None);
            }
            check(&after, &acknowledged)
                .unwrap_or_else(|error| panic!("step {step}, {loss:?}: {error}"));
        }
    }
    for sync in syncs..=whole.syncs() {
        let disk = SimDisk::new();
        disk.fail_sync_at(sync);
        let (acknowledged, _) = drain_sparse(&disk);
        let after = disk.crash(CrashLoss::Everything);
        after.set_capacity(None);
        check(&after, &acknowledged).unwrap_or_else(|error| panic!("sync {sync}: {error}"));
    }
}

/// A node that restarts again and again on a full disk reuses its empty segment.
#[test]
fn twenty_starts_on_a_full_disk_cost_no_room() {
    let mut disk = SimDisk::new();
    let mut life = fill(&disk)
        .map_err(|acknowledged| format!("{acknowledged:?}"))
        .unwrap();
    let mut last = life.acknowledged.appended;
    let mut files = None;
    for start in 0..20 {
        drop(life);
        let loss = match start % 2 {
            0 => CrashLoss::Nothing,
            _ => CrashLoss::Everything,
        };
        disk = disk.crash(loss);
        life = TestStore::begin(&disk).unwrap_or_else(|error| panic!("start {start}: {error}"));
        life.step();
        life.store.idle();
        assert_eq!(life.acknowledged.appended, last, "start {start}");
        assert!(life.store.disk_full() && !life.acknowledged.faulted);
        // The first start seals the segment that was written to.
        let now = segments(&disk, "");
        let before = files.replace(now.clone());
        assert!(
            before.is_none_or(|before| before == now),
            "start {start}: {now:?}"
        );
    }
    // Drain the disk.
    for _ in 0..3 {
        last += 1;
        life.store
            .append(
                entry(last),
                AppendDurability::Awaited,
                EntryClass::Essential,
            )
            .unwrap();
        life.acknowledged.appended = last;
        life.checkpoint(last);
        life.step();
    }
    assert!(!life.store.disk_full() && life.append(AppendDurability::Awaited));
    life.step();
    check(&disk.crash(CrashLoss::Everything), &life.acknowledged).unwrap();
}

#[test]
fn a_start_without_room_for_a_whole_segment_makes_a_smaller_one() {
    let disk = SimDisk::new();
    let life = fill(&disk)
        .map_err(|acknowledged| format!("{acknowledged:?}"))
        .unwrap();
    let acknowledged = life.acknowledged.clone();
    drop(life);
    let disk = disk.crash(CrashLoss::Nothing);
    for spare in disk.names().iter().filter(|name| name.contains("spare")) {
        store::Disk::remove(&disk, spare).unwrap();
    }
    // Space for a little more than a header and a seal, but not for a whole segment.
    let used = disk.used_bytes();
    let opened = (0..16).find_map(|extra| {
        let disk = disk.crash(CrashLoss::Nothing);
        disk.set_capacity(Some(used + extra * 1024));
        Some((TestStore::begin(&disk).ok()?, disk))
    });
    let (mut life, disk) = opened.unwrap();
    let newest = segments(&disk, ".log").pop().unwrap();
    let length = disk.bytes(&newest).unwrap().len() as u64;
    assert!(
        length < options().segment_bytes,
        "{newest} has {length} bytes"
    );
    // An entry that does not fit gets a new segment of the smallest possible size.
    disk.set_capacity(Some(disk.used_bytes() + 14 * 1024));
    let next = acknowledged.appended + 1;
    life.store
        .append(
            entry(next),
            AppendDurability::Awaited,
            EntryClass::Essential,
        )
        .unwrap();
    life.acknowledged.appended = next;
    life.step();
    assert_eq!(
        (life.acknowledged.synced, life.acknowledged.faulted),
        (next, false)
    );
    check_again(&disk, &acknowledged, next);
}

/// With free space again, all messages are found.
fn check_again(disk: &SimDisk, acknowledged: &AcknowledgedWork, last: u64) {
    let after = disk.crash(CrashLoss::Everything);
    after.set_capacity(None);
    let acknowledged = AcknowledgedWork {
        appended: last,
        synced: last,
        ..acknowledged.clone()
    };
    check(&after, &acknowledged).unwrap();
}
