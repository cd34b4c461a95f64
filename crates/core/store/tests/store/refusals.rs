//! The file system refuses space at any call, and drops unsynced pages when it does. The store never fails, reports
//! only what is durable, and goes on when there is room.

use std::ops::Range;

use store::{AppendDurability, Completion, CrashLoss, EntryClass, Rng, SimDisk};

use crate::member::record;
use crate::member_model::PossibleLogs;
use crate::workload::{TestStore, check, entry, run_with_compaction};

const NEVER: Range<u64> = 0..0;

fn begin(disk: &SimDisk) -> TestStore {
    let mut life = TestStore::begin(disk).unwrap();
    life.store.set_waits_for_space(true);
    life.step();
    life
}

fn append_essential(life: &mut TestStore) {
    life.acknowledged.appended += 1;
    let entry = entry(life.acknowledged.appended);
    let appended = life
        .store
        .append(entry, AppendDurability::Awaited, EntryClass::Essential);
    appended.unwrap();
}

/// Writes entries, marks, pages and checkpoints. It compacts if `pins`, and else reuses segments.
fn work(life: &mut TestStore, pins: bool) {
    life.acknowledged.pinned_every = pins.then_some(5);
    let mut wanted_from = 1;
    for n in 1..=72u64 {
        append_essential(life);
        if n.is_multiple_of(9) && life.store.can_checkpoint() {
            wanted_from = n - 4;
            life.write_page(n as u8);
            life.checkpoint(wanted_from);
        }
        if pins && n.is_multiple_of(3) {
            life.compact_all(wanted_from);
        }
        if n.is_multiple_of(6) {
            life.store.idle();
        }
        if n.is_multiple_of(2) {
            life.step();
        }
        assert!(!life.acknowledged.faulted);
    }
}

fn wait(life: &mut TestStore) {
    for _ in 0..20 {
        life.store.idle();
        life.step();
    }
}

/// Checks a crash right after the workload, and another one after the store has had room.
fn check_refusals(pins: bool, after_start: Range<u64>, percent: u64) {
    let case = format!("{percent} % of {after_start:?}, pins: {pins}");
    let disk = SimDisk::new();
    let mut life = begin(&disk);
    let first = disk.steps() + 1;
    disk.refuse_space(first + after_start.start..first + after_start.end, percent);
    work(&mut life, pins);
    let loss = CrashLoss::Some(after_start.start);
    let early = (disk.crash(loss), life.acknowledged.clone());

    disk.refuse_space(NEVER, 0);
    wait(&mut life);
    assert!(life.append(AppendDurability::Awaited), "{case}");
    life.step();
    let done = &life.acknowledged;
    assert!(
        !done.faulted && done.synced == done.appended,
        "{case}: {done:?}"
    );
    assert!(
        life.store.can_checkpoint() && !life.store.is_waiting_for_space(),
        "{case}"
    );
    let names = disk.names();
    let count = |part: &str| names.iter().filter(|name| name.contains(part)).count();
    assert!(
        count("checkpoint-") <= 2 && count("spare-") <= 3,
        "{case}: {names:?}"
    );
    let late = (disk.crash(CrashLoss::Everything), done.clone());
    let (crashed, acknowledged) = if after_start.start.is_multiple_of(2) {
        late
    } else {
        early
    };
    check(&crashed, &acknowledged).unwrap_or_else(|error| panic!("{case}: {error}"));
}

fn steps_of_work(pins: bool) -> u64 {
    let disk = SimDisk::new();
    let mut life = begin(&disk);
    let before = disk.steps();
    work(&mut life, pins);
    assert_eq!(life.acknowledged.compactions > 0, pins);
    disk.steps() - before
}

#[test]
fn one_refusal_at_any_step_costs_nothing() {
    for pins in [false, true] {
        for step in 0..steps_of_work(pins) {
            // With a length of two, the removal of a spare is refused, too.
            check_refusals(pins, step..step + 1 + step / 2 % 2, 100);
        }
    }
}

#[test]
fn lasting_refusals_end_in_a_wait() {
    for seed in support::tiered_seeds(0..200) {
        let (mut rng, pins) = (Rng(seed), seed % 2 == 0);
        let start = rng.below(250);
        let percent = [10, 30, 60, 100][rng.below(4) as usize];
        check_refusals(pins, start..start + 1 + rng.below(400), percent);
    }
}

#[test]
fn a_log_that_is_truncated_meanwhile_agrees_with_the_model() {
    for seed in support::tiered_seeds(0..48) {
        eprintln!("seed {seed}");
        let (disk, mut rng) = (SimDisk::new(), Rng(seed));
        let mut member = PossibleLogs::new(&disk, seed).open(&disk, seed).unwrap();
        member.store().set_waits_for_space(true);
        for _ in 0..3 {
            let start = disk.steps() + rng.below(30);
            disk.refuse_space(start..u64::MAX, [10, 40, 100][rng.below(3) as usize]);
            member.work(45);
            let crashed = disk.crash(CrashLoss::Some(seed));
            member.possible_logs().check(&crashed);
            disk.refuse_space(NEVER, 0);
            assert!(member.recovers());
        }
        assert!(disk.refused_steps() > 0);
        member.read_everything();
        let crashed = disk.crash(CrashLoss::Everything);
        member.possible_logs().check(&crashed);
    }
}

#[test]
fn a_vote_waits_for_space_and_is_reported_only_when_it_is_durable() {
    for (first, count) in (1..=4).flat_map(|first| [(first, 1), (first, 1000)]) {
        let disk = SimDisk::new();
        store::member::create(&disk, &record(0)).unwrap();
        let mut life = begin(&disk);
        let first = disk.steps() + first;
        disk.refuse_space(first..first + count, 100);
        life.store.write_member(record(1));
        let is_written = |life: &mut TestStore| {
            let mut done = life.step().into_iter();
            done.any(|it| matches!(it, Completion::MemberWritten))
        };
        assert_eq!(is_written(&mut life), count == 1);
        let found = || store::member::read(&disk.crash(CrashLoss::Everything)).unwrap();
        assert!([Some(record(0)), Some(record(1))].contains(&found()));
        disk.refuse_space(NEVER, 0);
        assert_eq!(is_written(&mut life), count > 1);
        assert_eq!(found(), Some(record(1)));
    }
}

#[test]
fn pages_that_a_refusal_has_dropped_are_written_again() {
    for percent in [5, 20, 100] {
        let disk = SimDisk::new();
        let mut life = begin(&disk);
        disk.refuse_space(disk.steps() + 100..u64::MAX, percent);
        let mut pages = Vec::new();
        for number in 0..300u32 {
            pages.push((life.store.write_page(&number.to_le_bytes()), number));
            life.step();
        }
        disk.refuse_space(NEVER, 0);
        let slots = pages.iter().map(|(slot, _)| *slot);
        life.store
            .checkpoint(Vec::new(), &[], slots, store::LogTime(0));
        wait(&mut life);
        let mut life = begin(&disk.crash(CrashLoss::Everything));
        for (slot, number) in pages {
            life.store.load_page(slot, 0);
            let loaded = life.step().into_iter().find_map(|it| match it {
                Completion::PageLoaded { page, .. } => page.ok(),
                _ => None,
            });
            assert_eq!(loaded.as_deref(), Some(&number.to_le_bytes()[..]));
        }
    }
}

#[test]
fn a_store_that_may_not_wait_fails_and_so_does_a_close() {
    for waits in [false, true] {
        let disk = SimDisk::new();
        let mut life = begin(&disk);
        life.store.set_waits_for_space(waits);
        disk.refuse_space(0..u64::MAX, 100);
        append_essential(&mut life);
        life.step();
        assert_eq!(
            (life.acknowledged.faulted, life.acknowledged.synced),
            (!waits, 0)
        );
        assert_eq!(life.store.is_waiting_for_space(), waits);
        if waits {
            assert!(life.store.close().is_err_and(|error| error.is_full()));
        }
    }
}

#[test]
fn a_start_that_is_refused_at_any_step_can_be_repeated() {
    let used = SimDisk::new();
    let acknowledged = run_with_compaction(&used);
    let whole = used.crash(CrashLoss::Nothing);
    drop(TestStore::begin(&whole).unwrap());
    for step in used.steps() + 1..=whole.steps() {
        let disk = used.crash(CrashLoss::Nothing);
        disk.refuse_space(step..step + 1, 100);
        if let Err(error) = TestStore::begin(&disk) {
            assert!(error.contains("no storage space"), "step {step}: {error}");
            store::make_room_for_start(&disk);
        }
        assert_eq!(disk.refused_steps(), 1);
        check(&disk, &acknowledged).unwrap_or_else(|error| panic!("step {step}: {error}"));
    }
}

#[test]
fn a_start_that_needs_space_for_every_change_takes_it_from_a_spare() {
    let used = SimDisk::new();
    let acknowledged = run_with_compaction(&used);
    let disk = used.crash(CrashLoss::Nothing);
    disk.copy_on_write();
    disk.set_capacity(Some(disk.used_bytes()));
    assert!(store::check_room_for_start(&disk).is_err_and(|error| error.is_full()));
    while store::check_room_for_start(&disk).is_err() || TestStore::begin(&disk).is_err() {
        assert!(store::make_room_for_start(&disk));
    }
    disk.set_capacity(None);
    check(&disk, &acknowledged).unwrap();
}
