//! The file `member`: a vote that was reported as written is never forgotten.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use store::{Completion, CrashLoss, MemberRecord, SimDisk, Store, inspect, member};

use crate::workload::options;

pub fn record(term: u64) -> MemberRecord {
    MemberRecord {
        cluster: u128::MAX - 1,
        id: u128::MAX - 2,
        number: 3,
        term,
        vote: term + 4,
        election_timeout_ms: 1500,
        applied_membership: term + 5,
        is_alone: term % 2 == 1,
        witnessed: None,
    }
}

fn new_member() -> SimDisk {
    let disk = SimDisk::new();
    member::create(&disk, &record(0)).unwrap();
    disk
}

fn open(disk: &SimDisk) -> Option<(Store, u64)> {
    let (store, recovered) = Store::open_manual(Arc::new(disk.clone()), options()).ok()?;
    let found = recovered.member.unwrap();
    assert_eq!(found, record(found.term));
    Some((store, found.term))
}

fn term(disk: &SimDisk) -> u64 {
    member::read(disk).unwrap().unwrap().term
}

/// Starts and votes in the next two terms. Returns the last term that the store has reported.
fn vote_twice(disk: &SimDisk) -> u64 {
    let Some((mut store, mut term)) = open(disk) else {
        return 0;
    };
    for _ in 0..2 {
        store.write_member(record(term + 1));
        store.step();
        if !matches!(store.poll().first(), Some(Completion::MemberWritten)) {
            break;
        }
        term += 1;
    }
    term
}

#[test]
fn the_file_is_created_read_and_removed() {
    let disk = SimDisk::new();
    assert_eq!(member::read(&disk).unwrap(), None);
    member::remove(&disk).unwrap();
    member::create(&disk, &record(7)).unwrap();
    member::create(&disk, &record(1)).unwrap();
    let disk = disk.crash(CrashLoss::Everything);
    assert_eq!(vote_twice(&disk), 3);
    let found = inspect(Arc::new(disk.clone())).unwrap().member;
    assert_eq!(found, Some(record(3)));
    let (mut store, _) = open(&disk).unwrap();
    let files = [store.begin_backup(), store::unused_files(&disk).unwrap()].concat();
    assert!(files.iter().all(|file| file.name != member::FILE));
    store.write_member(record(4));
    store.close().unwrap();
    assert_eq!(term(&disk), 4);
    member::remove(&disk).unwrap();
    assert_eq!(
        member::read(&disk.crash(CrashLoss::Everything)).unwrap(),
        None
    );
}

#[test]
fn two_crashes_at_any_steps_and_a_damaged_slot_lose_no_vote() {
    let used = new_member();
    vote_twice(&used);
    let whole = used.crash(CrashLoss::Nothing);
    vote_twice(&whole);
    let steps = whole.steps() - used.steps();
    for (first, second) in (1..=steps).flat_map(|a| (1..=steps).map(move |b| (a, b))) {
        let (mut disk, mut reported) = (used.crash(CrashLoss::Nothing), 2);
        let seed = first * 100 + second;
        let between = [CrashLoss::Nothing, CrashLoss::Some(seed)][second as usize % 2];
        for (step, loss) in [(first, between), (second, CrashLoss::Some(seed + 1))] {
            disk.cut_power_at(disk.steps() + step);
            reported = vote_twice(&disk).max(reported);
            disk = disk.crash(loss);
            assert!(term(&disk) >= reported, "steps {first}, {second}");
        }
        // What a start has seen is in both slots.
        let (_, seen) = open(&disk).unwrap();
        for slot in [0, 4096] {
            let damaged = disk.crash(CrashLoss::Everything);
            damaged.flip(member::FILE, slot + 64, 0);
            assert_eq!(term(&damaged), seen, "steps {first}, {second}");
        }
    }
}

#[test]
fn a_flipped_bit_is_repaired_and_damage_to_both_slots_is_refused() {
    let disk = new_member();
    assert_eq!(vote_twice(&disk), 2);
    let intact = disk.bytes(member::FILE);
    for (slot, bit) in [0, 4096]
        .into_iter()
        .flat_map(|slot| (0..92 * 8).map(move |bit| (slot, bit)))
    {
        let damaged = disk.crash(CrashLoss::Everything);
        damaged.flip(member::FILE, slot + bit / 8, (bit % 8) as u8);
        assert_eq!(term(&damaged), 2);
        if bit % 64 == 0 {
            open(&damaged).unwrap();
            let repaired = damaged.crash(CrashLoss::Everything);
            assert!(repaired.bytes(member::FILE) == intact);
        }
    }
    disk.flip(member::FILE, 70, 0);
    disk.flip(member::FILE, 4096 + 70, 0);
    assert!(open(&disk).is_none());
    let refusal = inspect(Arc::new(disk))
        .unwrap()
        .refusal
        .unwrap()
        .to_string();
    assert!(refusal.starts_with("\"member\" is damaged"), "{refusal}");
}

#[test]
fn a_full_disk_takes_votes_and_a_failed_sync_stops_them() {
    let disk = new_member();
    let (mut store, _) = open(&disk).unwrap();
    disk.fill_up_at(disk.steps());
    (1..=3).for_each(|term| store.write_member(record(term)));
    store.step();
    let written = |completion: &&Completion| matches!(completion, Completion::MemberWritten);
    assert_eq!(store.poll().iter().filter(written).count(), 3);
    assert_eq!(term(&disk.crash(CrashLoss::Everything)), 3);
    disk.fail_sync_at(disk.syncs() + 2);
    store.write_member(record(4));
    store.step();
    assert!(matches!(&store.poll()[..], [Completion::Fault(_)]));
}

#[test]
fn its_thread_answers_every_call() {
    let disk = new_member();
    let (wake, woken) = mpsc::channel();
    let mut options = options();
    options.waker = Arc::new(move || wake.send(()).unwrap_or(()));
    let (mut store, _) = Store::open(Arc::new(disk.clone()), options).unwrap();
    (1..=20).for_each(|term| store.write_member(record(term)));
    let mut written = 0;
    while written < 20 {
        woken.recv_timeout(Duration::from_secs(120)).unwrap();
        for completion in store.poll() {
            assert!(matches!(completion, Completion::MemberWritten));
            written += 1;
        }
        assert!(term(&disk.crash(CrashLoss::Everything)) >= written);
    }
    store.write_member(record(21));
    store.close().unwrap();
    assert_eq!(term(&disk.crash(CrashLoss::Everything)), 21);
}
