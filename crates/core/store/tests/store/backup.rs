//! Backups that are copied while the log continues.

use std::io::IoSlice;
use std::sync::Arc;

use store::{BackupFile, BackupFileReader, Disk, SimDisk, StoreError, seal_backup};

use crate::workload::{TestStore, check, segments};

/// Entries that are appended between two copied files: enough for three checkpoints.
const STEPS_BETWEEN: u64 = 30;

/// Copies a listed file durably, and verifies it on the way.
pub fn copy_backup_file(from: &SimDisk, to: &SimDisk, file: &BackupFile) -> Result<(), StoreError> {
    let mut reader = BackupFileReader::verifying(from, file)?;
    let copy = to.create(&file.name).unwrap();
    while let Some(chunk) = reader.next_chunk()? {
        let end = copy.len().unwrap();
        copy.write_vectored_at(&mut [IoSlice::new(chunk)], end)
            .unwrap();
    }
    copy.sync_data().unwrap();
    Ok(())
}

/// Begins a backup after `entries`, and copies it while the log continues. Without `is_held`, the
/// store does not know that it is being copied. Returns the number of segments that are left at the
/// end, and whether the copy is complete.
fn back_up(entries: u64, is_held: bool) -> (usize, Result<(), String>) {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    life.acknowledged.pinned_every = Some(5);
    let mut wanted_from = 1;
    for _ in 0..entries {
        life.compacting_step(&mut wanted_from);
    }
    let acknowledged = life.acknowledged.clone();
    let files = life.store.begin_backup();
    if !is_held {
        life.store.end_backup();
    }
    let copy = SimDisk::new();
    copy.create_dir("log").unwrap();
    let mut copied = Ok(());
    for (place, file) in files.iter().enumerate() {
        life.store.release_backup_files(place);
        for _ in 0..STEPS_BETWEEN {
            life.compacting_step(&mut wanted_from);
        }
        copied = copied.and_then(|()| copy_backup_file(&disk, &copy, file));
    }
    life.store.end_backup();
    // Enough to compact what the backup has held.
    for _ in 0..10 * STEPS_BETWEEN {
        life.compacting_step(&mut wanted_from);
    }
    let left = segments(&disk, "").len();
    let sealed = copied.and_then(|()| seal_backup(Arc::new(copy.clone())));
    let checked = match sealed {
        Ok(notes) if notes.is_empty() => check(&copy, &acknowledged),
        Ok(notes) => Err(notes.join("; ")),
        Err(error) => Err(error.to_string()),
    };
    (left, checked)
}

#[test]
fn a_backup_has_everything_that_was_synced_when_it_began() {
    // Before the first checkpoint, with one, and with compacted segments.
    for entries in [0, 1, 8, 9, 10, 19, 45, 46, 47, 90, 131] {
        let (left, copied) = back_up(entries, true);
        copied.unwrap_or_else(|error| panic!("after {entries} entries: {error}"));
        let (left_without, _) = back_up(entries, false);
        assert!(
            left <= left_without + 2,
            "after {entries} entries: {left} segments, {left_without} without a backup"
        );
    }
}

#[test]
fn a_copy_is_incomplete_if_the_store_does_not_know_of_it() {
    back_up(90, false).1.unwrap_err();
}

#[test]
fn a_backup_holds_no_segment_that_is_written_after_it_began() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    let mut wanted_from = 1;
    let mut segments_after = |life: &mut TestStore, steps| {
        (0..steps).for_each(|_| life.compacting_step(&mut wanted_from));
        segments(&disk, "").len()
    };
    segments_after(&mut life, 90);
    life.store.begin_backup();
    let (early, end) = (segments_after(&mut life, 90), life.store.log_end());
    let late = segments_after(&mut life, 900);
    assert!(late <= early + 2, "{early} segments, then {late}");
    assert!(life.store.log_end() > 5 * end);
    check(
        &disk.crash(store::CrashLoss::Everything),
        &life.acknowledged,
    )
    .unwrap();
}

#[test]
fn a_backup_stops_no_compaction_and_holds_no_file_that_is_copied() {
    let files_left = |released: Option<usize>| {
        let disk = SimDisk::new();
        let mut life = TestStore::begin(&disk).unwrap();
        life.acknowledged.pinned_every = Some(5);
        let mut wanted_from = 1;
        (0..90).for_each(|_| life.compacting_step(&mut wanted_from));
        let listed = life.store.begin_backup().len();
        match released {
            Some(count) => life.store.release_backup_files(count),
            None => life.store.end_backup(),
        }
        (0..600).for_each(|_| life.compacting_step(&mut wanted_from));
        (segments(&disk, "").len(), listed)
    };
    let (without, listed) = files_left(None);
    let (held, _) = files_left(Some(0));
    assert!(
        (without + 1..=without + listed).contains(&held),
        "{held}, and {without} without a backup"
    );
    assert_eq!(files_left(Some(listed)).0, without);
}
