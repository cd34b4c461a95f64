//! Scrubbing finds damage in an open store, and only damage.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use store::{
    AppendDurability, Completion, CrashLoss, Disk, EntryClass, FileDisk, LogIndex, LogTime,
    ScrubPace, ShardCheckpoint, SimDisk, Store, StoreOptions, inspect, member,
};

use crate::member::record;
use crate::workload::{SHARD, entry, options, run_with_compaction, segments};

/// More than a pass has.
const SLICES: usize = 40;

fn scrubbing() -> StoreOptions {
    let pace = ScrubPace {
        bytes_per_second: u64::MAX,
        pause: Duration::from_millis(1),
    };
    StoreOptions {
        scrub: Some(pace),
        ..options()
    }
}

pub fn open(disk: &SimDisk) -> Store {
    let opened = Store::open_manual(Arc::new(disk.clone()), scrubbing());
    opened.unwrap().0
}

pub fn scrub(store: &mut Store, slices: usize) -> Vec<String> {
    (0..slices).for_each(|_| store.idle());
    let found = store.poll().into_iter().filter_map(|it| match it {
        Completion::Damaged(error) => Some(error.to_string()),
        _ => None,
    });
    found.collect()
}

fn append(store: &mut Store) {
    let entry = entry(store.last_index(SHARD).number() + 1);
    let appended = store.append(entry, AppendDurability::Awaited, EntryClass::Ordinary);
    appended.unwrap();
}

/// No message is live.
fn checkpoint(store: &mut Store) {
    let mark = ShardCheckpoint {
        shard: SHARD,
        applied: store.last_index(SHARD),
        low_water: LogIndex::new(store.last_index(SHARD).number() + 1),
        term: store.last_term(SHARD),
        time: store.last_time(SHARD),
    };
    store.checkpoint(Vec::new(), &[mark], [], LogTime(0));
    store.step();
}

fn filled() -> SimDisk {
    let disk = SimDisk::new();
    run_with_compaction(&disk);
    disk.crash(CrashLoss::Nothing)
}

#[test]
fn damage_to_any_segment_or_page_is_reported_once() {
    let disk = filled();
    let survey = inspect(Arc::new(disk.crash(CrashLoss::Nothing))).unwrap();
    let needed = survey.segments.iter().filter(|row| !row.ranges.is_empty());
    let needed = Vec::from_iter(needed.map(|row| &*row.file));
    assert!(needed.iter().any(|name| name.ends_with(".cold")));
    let slot = survey.checkpoint().unwrap().pages[0].0 as usize;
    let page = ("pages", Some(4096 + slot * (32 + store::PAGE_BYTES) + 8));
    let places = needed
        .iter()
        .flat_map(|name| [Some(9), Some(4096 + 105), None].map(|at| (*name, at)));
    for (name, byte) in places.chain([page]) {
        let disk = disk.crash(CrashLoss::Nothing);
        let mut store = open(&disk);
        assert_eq!(scrub(&mut store, SLICES), [""; 0]);
        match byte {
            Some(byte) => disk.flip(name, byte, 0),
            None => disk.remove(name).unwrap(),
        }
        let found = scrub(&mut store, SLICES);
        let start = format!("{name:?} is damaged");
        assert!(
            matches!(&found[..], [one] if one.starts_with(&start)),
            "{name} {byte:?}: {found:?}"
        );
        assert_eq!(store.known_damage().len(), 1);
    }
}

#[test]
fn segments_that_grow_and_go_are_no_damage_and_take_theirs_along() {
    let disk = SimDisk::new();
    let mut store = open(&disk);
    append(&mut store);
    store.step();
    disk.flip("log/0000000001.log", 4096 + 105, 0);
    assert_eq!(scrub(&mut store, SLICES).len(), 1);
    for round in 0..200 {
        append(&mut store);
        if round % 8 == 0 {
            checkpoint(&mut store);
        }
        assert_eq!(scrub(&mut store, 1), [""; 0]);
    }
    assert_eq!(store.known_damage(), []);
}

#[test]
fn a_member_is_never_told_to_restore_or_repair() {
    let disk = filled();
    member::create(&disk, &record(1)).unwrap();
    let mut store = open(&disk);
    for name in segments(&disk, ".log")
        .iter()
        .chain(&segments(&disk, ".cold"))
    {
        disk.flip(name, 4096 + 105, 0);
    }
    let mut said = scrub(&mut store, SLICES);
    // A start passes over that, but not over a missing segment.
    let closed = Arc::new(disk.crash(CrashLoss::Nothing));
    segments(&disk, ".log")
        .iter()
        .for_each(|name| closed.remove(name).unwrap());
    let refusal = Store::open_manual(closed.clone(), options()).err().unwrap();
    let survey = inspect(closed).unwrap();
    let verified = survey.verify().filter_map(|step| step.damage);
    said.extend(verified.chain([refusal]).map(|error| error.to_string()));
    said.push(survey.refusal.unwrap().to_string());
    assert!(said.len() > 4, "{said:?}");
    for text in said {
        assert!(
            text.contains("replaces its data") && !text.contains("restore"),
            "{text}"
        );
    }
}

#[test]
fn the_pool_scrubs_real_files_by_itself() {
    let dir = std::env::temp_dir().join(format!("troika-scrub-{}", std::process::id()));
    let disk = Arc::new(FileDisk::new(&dir));
    let (mut store, _) = Store::open(disk.clone(), options()).unwrap();
    (0..3).for_each(|_| append(&mut store));
    store.close().unwrap();
    let (wake, woken) = mpsc::channel();
    let waker = Arc::new(move || wake.send(()).unwrap_or(()));
    let (mut store, _) = Store::open(
        disk.clone(),
        StoreOptions {
            waker,
            ..scrubbing()
        },
    )
    .unwrap();
    let sealed = disk.open("log/0000000001.log").unwrap();
    sealed.set_len(4096 + 200).unwrap();
    while store.known_damage().is_empty() {
        woken.recv_timeout(Duration::from_secs(120)).unwrap();
        store.poll();
    }
    store.close().unwrap();
    std::fs::remove_dir_all(&dir).unwrap();
}
