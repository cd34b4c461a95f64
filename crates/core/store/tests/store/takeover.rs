//! A holder that lost its lock, and its successor.

use store::{AppendDurability, Completion, CrashLoss, SimDisk, StoreError};

use crate::workload::{TestStore, check};

fn is_superseded(completions: &[Completion]) -> bool {
    completions
        .iter()
        .any(|completion| matches!(completion, Completion::Fault(StoreError::Superseded(_))))
}

#[test]
fn a_store_without_the_lock_confirms_nothing() {
    let disk = SimDisk::new();
    let mut old = TestStore::begin(&disk).unwrap();
    old.append(AppendDurability::Awaited);
    old.step();
    assert_eq!(old.acknowledged.synced, 1);
    disk.break_lock();
    old.append(AppendDurability::Awaited);
    assert!(is_superseded(&old.step()));
    assert_eq!(old.acknowledged.synced, 1);
}

#[test]
fn without_work_the_loss_of_the_lock_is_noticed_too() {
    let disk = SimDisk::new();
    let mut old = TestStore::begin(&disk).unwrap();
    disk.break_lock();
    old.store.idle();
    assert!(is_superseded(&old.store.poll()));
}

/// A write of the old holder arrives after the new one has started, wherever the old log ends.
#[test]
fn a_late_write_of_the_old_holder_does_no_harm() {
    for entries in 0..60 {
        let disk = SimDisk::new();
        let mut old = TestStore::begin(&disk).unwrap();
        for _ in 0..entries {
            old.append(AppendDurability::Awaited);
            old.step();
        }
        (0..3).for_each(|_| assert!(old.append(AppendDurability::Awaited)));
        disk.break_lock();
        let mut next = TestStore::begin(&disk).unwrap();
        assert_eq!(next.acknowledged.synced, entries);
        next.append(AppendDurability::Awaited);
        next.step();
        assert!(is_superseded(&old.step()), "after {entries} log entries");
        drop(old);
        for _ in 0..5 {
            next.append(AppendDurability::Awaited);
            next.step();
        }
        assert_eq!(next.acknowledged.synced, entries + 6);
        check(&disk.crash(CrashLoss::Everything), &next.acknowledged)
            .unwrap_or_else(|error| panic!("after {entries} log entries: {error}"));
    }
}
