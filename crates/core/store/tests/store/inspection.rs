//! Inspection changes nothing, and correctly predicts what a start does.

use std::collections::BTreeSet;
use std::sync::Arc;

use store::{AppendDurability, CrashLoss, Disk, Inspection, SimDisk, inspect};

use crate::workload::{NODE, TestStore, check, ids, records, run_with_compaction, run_workload};

fn inspect_disk(disk: &SimDisk) -> Inspection {
    let before: Vec<_> = disk.names().iter().map(|name| disk.bytes(name)).collect();
    let survey = inspect(Arc::new(disk.clone())).unwrap();
    let after: Vec<_> = disk.names().iter().map(|name| disk.bytes(name)).collect();
    assert_eq!(before, after, "a look changes nothing");
    survey
}

fn damages(survey: &Inspection) -> Vec<String> {
    let verified: Vec<_> = survey.verify().collect();
    let done: Vec<_> = verified.iter().map(|step| step.bytes_done).collect();
    assert!(
        done.is_sorted()
            && verified
                .iter()
                .all(|step| step.bytes_done <= step.bytes_total)
    );
    verified
        .into_iter()
        .filter_map(|step| Some(step.damage?.to_string()))
        .collect()
}

#[test]
fn a_sound_directory_is_told_whole() {
    for live in [run_workload, run_with_compaction] {
        let disk = SimDisk::new();
        let acknowledged = live(&disk);
        let disk = disk.crash(CrashLoss::Nothing);
        let survey = inspect_disk(&disk);
        assert_eq!(survey.node, Some(NODE));
        assert!(
            survey.refusal.is_none() && survey.in_use.is_none(),
            "{:?}",
            survey.refusal
        );
        assert_eq!(survey.checkpoints.len(), 2);
        assert_eq!(damages(&survey), [""; 0]);
        let last = survey
            .replay()
            .map(|entry| entry.unwrap().index().number())
            .last();
        let state = survey.checkpoint().unwrap().applied[0].1.number();
        assert_eq!(last.unwrap_or(state), acknowledged.appended);
        let entries: BTreeSet<_> = survey
            .log_entries()
            .map(|entry| entry.unwrap().index().number())
            .collect();
        let wanted = ids((1..=acknowledged.appended).filter(|index| entries.contains(index)));
        let mut count = 0;
        survey.records(&wanted, |id, record| {
            count += 1;
            if let Ok(record) = record {
                let same = &records(id.index().number())[id.slot().number() as usize];
                assert_eq!(*record, same[..]);
            }
        });
        assert_eq!(count, wanted.len());
        for slot in survey.checkpoint().unwrap().pages {
            survey.page(slot).unwrap();
        }
        drop(survey);
        check(&disk, &acknowledged).unwrap();
    }
}

#[test]
fn a_segment_that_was_half_removed_is_no_damage() {
    const FIRST: &str = "log/0000000001.log";
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    let mut last = Vec::new();
    for n in 1..=88 {
        life.append(AppendDurability::Awaited);
        if n % 8 == 0 && life.store.can_checkpoint() {
            life.checkpoint(n);
        }
        life.step();
        last = disk.bytes(FIRST).unwrap_or(last);
    }
    assert_eq!(disk.bytes(FIRST), None);
    let disk = disk.crash(CrashLoss::Nothing);
    let entry = last.windows(4).rposition(|bytes| bytes == b"TrFm").unwrap();
    disk.put(FIRST, &last[..entry - 10]);
    let survey = inspect_disk(&disk);
    assert_eq!(survey.segments[0].state, store::SegmentState::NotNeeded);
    assert_eq!(damages(&survey), [""; 0]);
    drop(survey);
    check(&disk, &life.acknowledged).unwrap();
}

/// Compares the results of verification and of a start for flipped bits.
#[test]
fn damage_is_found_wherever_it_is() {
    let disk = SimDisk::new();
    let acknowledged = run_with_compaction(&disk);
    for name in disk.names().iter().filter(|name| !name.contains("spare")) {
        let bytes = disk.bytes(name).unwrap();
        let end = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        let (mut found, mut tried) = (0, 0);
        for byte in (0..end).step_by(97) {
            let damaged = disk.crash(CrashLoss::Nothing);
            damaged.flip(name, byte, 6);
            let survey = inspect_disk(&damaged);
            let refusal = survey.refusal.as_ref().map(|refusal| refusal.to_string());
            let damages = damages(&survey);
            drop(survey);
            tried += 1;
            found += u32::from(refusal.is_some() || !damages.is_empty());
            // A start is refused exactly when the inspection says so.
            let opened = store::Store::open_manual(Arc::new(damaged), crate::workload::options());
            assert_eq!(
                opened.err().map(|error| error.to_string()),
                refusal,
                "{name} {byte}"
            );
        }
        // Not checked: unused pages, padding, unwritten space, and blocks of the key index, which
        // are rebuilt (see `keys`), as the record of syncs is.
        let is_checked = !["pages", "log/synced"].contains(&&**name) && !name.ends_with(".keys");
        assert!(
            !is_checked || found * 2 >= tried,
            "{name}: {found} of {tried}"
        );
    }
    assert!(acknowledged.compactions > 0);
}

#[test]
fn entries_after_damage_are_read_and_a_torn_tail_is_no_damage() {
    let disk = SimDisk::new();
    let mut life = TestStore::begin(&disk).unwrap();
    for _ in 0..20 {
        life.append(AppendDurability::Awaited);
        life.step();
    }
    const FILE: &str = "log/0000000001.log";
    let bytes = disk.bytes(FILE).unwrap();
    let second = (0..bytes.len() / 8)
        .map(|n| n * 8)
        .filter(|at| bytes[*at..].starts_with(b"TrFm"))
        .nth(1)
        .unwrap();
    let damaged = disk.crash(CrashLoss::Nothing);
    damaged.flip(FILE, second + 30, 0);
    let survey = inspect_disk(&damaged);
    let refusal = survey.refusal.as_ref().unwrap().to_string();
    assert!(
        refusal.contains(&format!("{FILE:?} is damaged at offset {second}")),
        "{refusal}"
    );
    let acknowledged: Vec<_> = survey
        .log_entries()
        .map(|entry| entry.map(|f| f.index().number()))
        .collect();
    let indexes: Vec<_> = acknowledged
        .iter()
        .filter_map(|entry| entry.as_ref().ok())
        .copied()
        .collect();
    assert_eq!(indexes, [1].into_iter().chain(3..=20).collect::<Vec<_>>());
    assert_eq!(
        acknowledged.iter().filter(|entry| entry.is_err()).count(),
        1
    );
    assert_eq!(damages(&survey).len(), 1);

    // The power failure takes the record of the last syncs.
    let torn = disk.crash(CrashLoss::Everything);
    let last = (0..bytes.len() / 8)
        .map(|n| n * 8)
        .rfind(|at| bytes[*at..].starts_with(b"TrFm"))
        .unwrap();
    let mut lost = bytes.clone();
    lost[last + 30..].fill(0);
    torn.put(FILE, &lost);
    let survey = inspect_disk(&torn);
    assert!(survey.refusal.is_none());
    assert!(
        survey
            .notes
            .iter()
            .any(|note| note.contains("never confirmed")),
        "{:?}",
        survey.notes
    );
    assert_eq!((damages(&survey), survey.cut_end), (Vec::new(), None));
}

#[test]
fn a_directory_in_use_and_an_empty_one_are_told_apart() {
    let disk = SimDisk::new();
    let survey = inspect_disk(&disk);
    assert!(survey.node.is_none() && survey.refusal.is_none() && survey.segments.is_empty());
    drop(survey);
    let life = TestStore::begin(&disk).unwrap();
    assert!(inspect_disk(&disk).in_use.is_some());
    drop(life);
    assert!(inspect_disk(&disk).in_use.is_none());
    assert_eq!(disk.list("log").unwrap(), ["0000000001.log", "synced"]);
}
