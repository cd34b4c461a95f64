//! The store with its threads, mostly on a real disk.

use std::collections::VecDeque;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use store::{
    AppendDurability, Completion, CrashLoss, DIRECTORY_MODE, EntryClass, FILE_MODE, FileDisk,
    LogEntryBuilder, LogIndex, LogShard, LogTime, NodeId, PageFileSlot, RecordId, RecordSlot,
    ShardCheckpoint, SimDisk, Store, StoreError, StoreOptions, Term,
};

const SHARD: LogShard = LogShard::new(3);
const DEADLINE: Duration = Duration::from_secs(120);

struct TempDataDir(PathBuf);

impl TempDataDir {
    fn new(name: &str) -> TempDataDir {
        let path = std::env::temp_dir().join(format!("troika-store-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        TempDataDir(path)
    }

    fn disk(&self) -> Arc<FileDisk> {
        Arc::new(FileDisk::new(&self.0))
    }
}

impl Drop for TempDataDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Options with a waker that sends to a channel.
fn options() -> (StoreOptions, Receiver<()>) {
    let (sender, receiver) = channel();
    let sender = Mutex::new(sender);
    let ring = move || {
        let _ = sender.lock().unwrap().send(());
    };
    let mut options = StoreOptions::new(NodeId(9), Arc::new(ring));
    options.segment_bytes = 1 << 20;
    options.checkpoint_bytes = 1 << 20;
    options.tail_bytes_max = 64 << 10;
    (options, receiver)
}

struct ThreadedStore {
    store: Store,
    wakeups: Receiver<()>,
    seen: VecDeque<Completion>,
}

impl ThreadedStore {
    fn wait<T>(&mut self, mut wanted: impl FnMut(&Completion) -> Option<T>) -> T {
        loop {
            while let Some(completion) = self.seen.pop_front() {
                assert!(
                    !matches!(completion, Completion::Fault(_)),
                    "{completion:?}"
                );
                if let Some(found) = wanted(&completion) {
                    return found;
                }
            }
            self.wakeups
                .recv_timeout(DEADLINE)
                .expect("the store answers in time");
            self.seen.extend(self.store.poll());
        }
    }

    fn append(&mut self, durability: AppendDurability) -> LogIndex {
        let index = self.store.last_index(SHARD).next();
        let mut builder = LogEntryBuilder::new();
        for n in 0..10u64 {
            builder
                .push_record(&[&index.number().to_le_bytes(), &[n as u8; 500]])
                .unwrap();
        }
        let entry = builder.finish(index, SHARD, Term(0), LogTime(index.number()));
        self.store
            .append(entry, durability, EntryClass::Ordinary)
            .unwrap();
        index
    }

    fn wait_synced(&mut self, wanted: LogIndex) {
        if self.store.commit() {
            self.seen.extend(self.store.poll());
        }
        self.wait(|completion| match completion {
            Completion::Synced { index, .. } if *index >= wanted => Some(()),
            _ => None,
        });
    }
}

fn open(directory: &TempDataDir) -> (ThreadedStore, store::RecoveredStore) {
    let (options, receiver) = options();
    let (store, recovered) = Store::open(directory.disk(), options).unwrap();
    (
        ThreadedStore {
            store,
            wakeups: receiver,
            seen: VecDeque::new(),
        },
        recovered,
    )
}

#[test]
fn threads_write_load_and_checkpoint_on_a_real_disk() {
    let directory = TempDataDir::new("life");
    let (mut owner, recovered) = open(&directory);
    assert!(recovered.checkpoint.is_none());
    let locked = Store::open(directory.disk(), options().0);
    assert!(matches!(locked, Err(StoreError::Locked { .. })));

    for _ in 0..600 {
        owner.append(AppendDurability::Awaited);
    }
    owner.wait_synced(LogIndex::new(600));
    assert_eq!(owner.store.ready(SHARD), LogIndex::new(600));
    let lazy = owner.append(AppendDurability::Lazy);
    assert_eq!(owner.store.ready(SHARD), lazy);
    owner.wait_synced(lazy);
    assert!(owner.store.cached_bytes().0 <= 64 << 10);

    let ids: Vec<_> = (1..=600)
        .map(|n| RecordId::new(SHARD, LogIndex::new(n), RecordSlot::new(n as u16 % 10)))
        .collect();
    assert_eq!(owner.store.record(ids[0]), None);
    owner.store.load(ids, 77);
    let loaded = owner.wait(|completion| match completion {
        Completion::Loaded { tag: 77, records } => Some(
            records
                .iter()
                .filter(|(id, record)| {
                    let record = record.as_ref().unwrap();
                    record[..8] == id.index().number().to_le_bytes()
                        && record[8..] == [id.slot().number() as u8; 500]
                })
                .count(),
        ),
        _ => None,
    });
    assert_eq!(loaded, 600);

    let slot = owner.store.write_page(&[7; 8192]);
    assert!(owner.store.needs_checkpoint(LogTime(0)));
    assert_eq!(owner.store.checkpoint_due(), Some(LogTime(0)));
    let mark = ShardCheckpoint {
        shard: SHARD,
        applied: lazy,
        low_water: lazy.next(),
        term: owner.store.last_term(SHARD),
        time: owner.store.last_time(SHARD),
    };
    owner
        .store
        .checkpoint(b"state".to_vec(), &[mark], [slot], LogTime(0));
    assert!(!owner.store.needs_checkpoint(LogTime(10_000)));
    assert_eq!(owner.store.checkpoint_due(), None);
    owner.wait(|completion| matches!(completion, Completion::Checkpointed).then_some(()));
    owner.store.load_page(slot, 5);
    let page = owner.wait(|completion| match completion {
        Completion::PageLoaded { tag: 5, page, .. } => Some(page.as_ref().unwrap().len()),
        _ => None,
    });
    assert_eq!(page, 8192);
    let last = owner.append(AppendDurability::Awaited);
    owner.store.close().unwrap();

    let (owner, recovered) = open(&directory);
    let checkpoint = recovered.checkpoint.unwrap();
    assert_eq!(checkpoint.state, b"state");
    assert_eq!(checkpoint.applied, [(SHARD, lazy)]);
    assert_eq!(checkpoint.pages, [PageFileSlot(0)]);
    let entries: Vec<_> = recovered
        .replay
        .map(|entry| entry.unwrap().index())
        .collect();
    assert_eq!(entries, [last]);
    assert_eq!(recovered.notes, [""; 0]);
    drop(owner);
}

#[test]
fn only_the_owner_reads_the_files_whoever_made_the_directory() {
    let directory = TempDataDir::new("modes");
    fs::create_dir(&directory.0).unwrap();
    fs::set_permissions(&directory.0, Permissions::from_mode(0o755)).unwrap();
    let files = || -> Vec<PathBuf> {
        let dirs = [directory.0.clone(), directory.0.join("log")];
        let entries = dirs.iter().flat_map(|dir| fs::read_dir(dir).unwrap());
        let paths = entries.map(|entry| entry.unwrap().path());
        paths.filter(|path| path.is_file()).collect()
    };
    let mode = |path: &PathBuf| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    // The second time, the files are a copy with modes that let everyone read.
    for _ in 0..2 {
        let (mut owner, recovered) = open(&directory);
        recovered.replay.for_each(|entry| assert!(entry.is_ok()));
        owner.checkpoint();
        for path in files() {
            assert_eq!(mode(&path), FILE_MODE, "{path:?}");
        }
        assert_eq!(mode(&directory.0.join("log")), DIRECTORY_MODE);
        owner.store.close().unwrap();
        for path in files() {
            fs::set_permissions(path, Permissions::from_mode(0o644)).unwrap();
        }
    }
}

/// The first record of each entry is never settled.
fn wanted() -> Vec<RecordId> {
    (1..=600)
        .map(|n| RecordId::new(SHARD, LogIndex::new(n), RecordSlot::new(0)))
        .collect()
}

impl ThreadedStore {
    fn checkpoint(&mut self) {
        let applied = self.append(AppendDurability::Awaited);
        self.wait_synced(applied);
        let mark = ShardCheckpoint {
            shard: SHARD,
            applied,
            low_water: LogIndex::new(1),
            term: self.store.last_term(SHARD),
            time: self.store.last_time(SHARD),
        };
        self.store
            .checkpoint(Vec::new(), &[mark], [], LogTime(applied.number()));
        self.wait(|completion| matches!(completion, Completion::Checkpointed).then_some(()));
    }

    fn compact(&mut self) {
        let candidates = self.store.candidates();
        let run: Vec<_> = candidates.iter().map(|candidate| candidate.key).collect();
        assert!(run.len() >= 2, "{run:?}");
        let last = candidates
            .iter()
            .flat_map(|c| &c.ranges)
            .map(|range| range.2)
            .max();
        let live = wanted().into_iter().filter(|id| Some(id.index()) <= last);
        self.store.compact(run, live.collect());
    }
}

/// A compaction that would take ten minutes blocks neither the log, nor a read, nor closing.
#[test]
fn a_slow_compaction_blocks_nothing() {
    let directory = TempDataDir::new("merge");
    let files = |ending: &str| {
        let names = store::Disk::list(&*directory.disk(), "log").unwrap();
        names.iter().filter(|name| name.ends_with(ending)).count()
    };
    let (mut slow, receiver) = options();
    slow.compaction_bytes_per_second = 4 << 10;
    slow.compaction_slice_bytes = 64 << 10;
    let (store, _) = Store::open(directory.disk(), slow).unwrap();
    let mut owner = ThreadedStore {
        store,
        wakeups: receiver,
        seen: VecDeque::new(),
    };
    for _ in 0..600 {
        owner.append(AppendDurability::Awaited);
    }
    (0..2).for_each(|_| owner.checkpoint());
    owner.compact();
    for tag in 0..20 {
        let last = owner.append(AppendDurability::Awaited);
        owner.wait_synced(last);
        owner
            .store
            .load(wanted()[tag as usize * 10..][..10].to_vec(), tag);
        owner.wait(|c| matches!(c, Completion::Loaded { tag: of, .. } if *of == tag).then_some(()));
        assert!(!owner.store.can_compact(), "it is still at work");
    }
    owner.store.close().unwrap();
    assert_eq!(files(".cold"), 0);

    // The unfinished compaction is removed, and started again.
    let (mut owner, recovered) = open(&directory);
    recovered.replay.for_each(|entry| assert!(entry.is_ok()));
    assert_eq!(files(".draft"), 0);
    owner.compact();
    let (before, after) = owner.wait(|completion| match completion {
        Completion::Compacted {
            bytes_before,
            bytes_after,
        } => Some((*bytes_before, *bytes_after)),
        Completion::CompactionAbandoned | Completion::CompactionFailed(_) => {
            panic!("{completion:?}")
        }
        _ => None,
    });
    assert!(after * 5 < before, "{before} bytes became {after}");
    let segments = files(".log");
    (0..2).for_each(|_| owner.checkpoint());
    assert!(files(".log") < segments && files(".cold") == 1);
    owner.store.close().unwrap();

    let (mut owner, recovered) = open(&directory);
    recovered.replay.for_each(|entry| assert!(entry.is_ok()));
    owner.store.load(wanted(), 7);
    let same = owner.wait(|completion| match completion {
        Completion::Loaded { records, .. } => Some(records.iter().all(|(id, record)| {
            record.as_ref().unwrap()[..8] == id.index().number().to_le_bytes()
        })),
        _ => None,
    });
    assert!(same);
}

/// After a short time the owner writes small groups itself, as durably as the log thread.
#[test]
fn an_owner_commits_small_groups_itself() {
    let disk = SimDisk::new();
    let (options, receiver) = options();
    let (store, _) = Store::open(Arc::new(disk.clone()), options.clone()).unwrap();
    let mut owner = ThreadedStore {
        store,
        wakeups: receiver,
        seen: VecDeque::new(),
    };
    // The first group measures the disk; after it, the log thread may be busy for a moment.
    let first = owner.append(AppendDurability::Awaited);
    assert!(!owner.store.commit());
    owner.wait_synced(first);
    let deadline = Instant::now() + DEADLINE;
    let last = loop {
        let last = owner.append(AppendDurability::Awaited);
        if owner.store.commit() {
            break last;
        }
        assert!(Instant::now() < deadline, "the owner is never let");
        owner.wait_synced(last);
    };
    let polled = owner.store.poll();
    let is_synced =
        |c: &Completion| matches!(c, Completion::Synced { index, .. } if *index == last);
    assert!(polled.iter().any(is_synced), "{polled:?}");

    let crashed = disk.crash(CrashLoss::Everything);
    // The log thread writes a mark when traffic pauses, even after a commit of the owner; the mark
    // is not synced.
    while disk.unsynced_pages() == 0 {
        assert!(Instant::now() < deadline, "the log is never marked");
        std::thread::sleep(Duration::from_millis(1));
    }
    let (_, recovered) = Store::open_manual(Arc::new(crashed), options).unwrap();
    let entries: Vec<_> = recovered.replay.map(|f| f.unwrap().index()).collect();
    assert_eq!(entries.last(), Some(&last));
}
