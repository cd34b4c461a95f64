//! The files of unneeded segments are written again. `faults` crashes a workload that does so.

use std::sync::Arc;

use store::{
    AppendDurability, CrashLoss, EntryClass, LogEntryBuilder, LogIndex, LogTime, SimDisk, Store,
    Term,
};

use crate::workload::{SHARD, TestStore, options, run_with_reuse, segments};

/// Appends an entry with this body, and settles it.
fn pass(life: &mut TestStore, body: &[u8]) {
    life.acknowledged.appended += 1;
    let index = life.acknowledged.appended;
    let mut builder = LogEntryBuilder::new();
    builder.push_record(&[body]).unwrap();
    let entry = builder.finish(LogIndex::new(index), SHARD, Term(1), LogTime(index));
    let (durability, class) = (AppendDurability::Awaited, EntryClass::Ordinary);
    life.store.append(entry, durability, class).unwrap();
    life.checkpoint(index + 1);
    life.step();
}

fn has_in_newest_segment(disk: &SimDisk, text: &[u8]) -> bool {
    let newest = disk.bytes(segments(disk, ".log").last().unwrap()).unwrap();
    newest.windows(text.len()).any(|part| part == text)
}

/// Whether a later segment shows the bytes of an earlier message that ends with `end`.
fn is_left_over(end: &[u8]) -> bool {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    pass(&mut life, &[&[1; 7000], end].concat());
    (0..6).any(|_| {
        pass(&mut life, &[2; 3000]);
        has_in_newest_segment(&disk, end)
    })
}

#[test]
fn a_file_is_reused_unless_a_message_in_it_resembles_an_entry() {
    assert!(is_left_over(b"an old body"));
    assert!(!is_left_over(b"an old body with TrFm"));
}

#[test]
fn a_segment_with_a_large_unused_end_is_shortened() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    for _ in 0..2 {
        pass(&mut life, &[3; 5000]);
    }
    let sealed = disk.bytes(&segments(&disk, ".log")[0]).unwrap();
    assert!((sealed.len() as u64) < options().segment_bytes / 4 * 3);
}

#[test]
fn reused_files_take_the_place_of_spares() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    let mut most_used = 0;
    for _ in 0..20 {
        pass(&mut life, &[3; 7000]);
        let names = disk.names();
        let zeroed = names.iter().filter(|name| name.contains("spare")).count();
        let used = segments(&disk, ".draft").len();
        assert_eq!(zeroed + used, 3, "{names:?}");
        most_used = most_used.max(used);
    }
    assert!(most_used > 0);
}

#[test]
fn leftovers_after_the_last_entry_are_not_reported_as_a_torn_one() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    for n in 0..40 {
        pass(&mut life, &vec![4; 1200 + 72 * n]);
        let after = Arc::new(disk.crash(CrashLoss::Everything));
        let (store, recovered) = Store::open_manual(after, options()).unwrap();
        assert_eq!(recovered.notes, [""; 0]);
        assert_eq!(store.last_index(SHARD).number(), n as u64 + 1);
    }
}

fn has_older_entries(disk: &SimDisk, name: &str) -> bool {
    let number: u32 = name["log/".len()..][..10].parse().unwrap();
    let is_older = |word: &[u8]| word[..4] == *b"TrFm" && word[8..] != number.to_le_bytes();
    disk.bytes(name).unwrap().windows(12).any(is_older)
}

#[test]
fn crashes_of_the_workload_for_faults_leave_old_entries_behind_new_ones() {
    let whole = SimDisk::new();
    run_with_reuse(&whole);
    let leaves_some = |step: &u64| {
        let disk = SimDisk::new();
        disk.cut_power_at(*step);
        run_with_reuse(&disk);
        let after = disk.crash(CrashLoss::Everything);
        let names = segments(&after, ".log");
        names.iter().any(|name| has_older_entries(&after, name))
    };
    assert!((1..=whole.steps()).filter(leaves_some).count() >= 10);
}
