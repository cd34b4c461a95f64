//! The scripted workload of a store, and the check of what a later opening finds.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use store::{
    AppendDurability, Completion, EntryClass, KeyExtractor, KeyQuery, LogEntry, LogEntryBuilder,
    LogIndex, LogShard, LogTime, NodeId, PageFileSlot, RecordId, RecordSlot, Rng, SearchHit,
    ShardCheckpoint, SimDisk, Store, StoreOptions, Term,
};

pub const SHARD: LogShard = LogShard::new(0);
pub const NODE: NodeId = NodeId(0x7201_ca00_dead_beef_0123_4567_89ab_cdef);

pub fn options() -> StoreOptions {
    let mut options = StoreOptions::new(NODE, Arc::new(|| {}));
    options.segment_bytes = 16 << 10;
    options.tail_bytes_max = 2 << 10;
    options.read_bytes_max = 2 << 10;
    options.compaction_slice_bytes = 2 << 10;
    options.keys = KEYS;
    options
}

/// Every message has the key `every`, and a key of its log entry, which is in its meta.
pub const KEYS: KeyExtractor = KeyExtractor {
    version: 1,
    has_any: |meta| !meta.is_empty(),
    for_each: |meta, _, see| {
        see(1, b"every");
        see(2, meta);
    },
};

/// The records of an entry are derived from its index, so that a wrong one is detected.
pub fn records(index: u64) -> Vec<Vec<u8>> {
    thread_local! {
        /// A test checks the same entries after each of its thousands of faults.
        static KNOWN: RefCell<BTreeMap<u64, Vec<Vec<u8>>>> = RefCell::default();
    }
    KNOWN.with_borrow_mut(|known| {
        known
            .entry(index)
            .or_insert_with(|| new_records(index))
            .clone()
    })
}

fn new_records(index: u64) -> Vec<Vec<u8>> {
    let record = |n: u64| {
        let mut rng = Rng(index * 10 + n);
        let length = rng.below(if index.is_multiple_of(23) {
            20_000
        } else {
            400
        });
        (0..length).map(|_| rng.next_u64() as u8).collect()
    };
    (0..index % 4).map(record).collect()
}

fn meta(index: u64) -> String {
    format!("queue {index}")
}

pub fn entry(index: u64) -> LogEntry {
    let mut builder = LogEntryBuilder::new();
    for record in records(index) {
        let (front, back) = record.split_at(record.len() / 2);
        let slot = builder.push_record(&[front, back]).unwrap();
        builder.set_meta(slot, meta(index).as_bytes()).unwrap();
        builder.set_flags(slot, index as u8);
    }
    builder.push_facts(&index.to_le_bytes()).unwrap();
    builder.mark_keys();
    builder.finish(LogIndex::new(index), SHARD, Term(1), LogTime(1000 + index))
}

fn same(found: &LogEntry, index: u64) -> bool {
    let wanted = entry(index);
    let slots = (0..5).map(RecordSlot::new);
    found.index() == wanted.index()
        && found.time() == wanted.time()
        && found.facts() == wanted.facts()
        && found.heads().eq(wanted.heads())
        && slots
            .into_iter()
            .all(|slot| found.record(slot) == wanted.record(slot))
}

/// What the store has confirmed.
#[derive(Clone, Debug, Default)]
pub struct AcknowledgedWork {
    pub appended: u64,
    pub synced: u64,
    pub checkpoints: u64,
    pub compactions: u64,
    pub faulted: bool,
    /// One entry in this many is never settled; the others are live as long as the checkpoint says
    /// so.
    pub pinned_every: Option<u64>,
}

impl AcknowledgedWork {
    /// Whether the entry is never settled.
    pub fn is_pinned(&self, index: u64) -> bool {
        self.pinned_every.is_some_and(|every| index % every == 1)
    }
}

pub fn ids(indexes: impl Iterator<Item = u64>) -> Vec<RecordId> {
    let slots = |index: u64| (0..records(index).len() as u16).map(move |slot| (index, slot));
    indexes
        .flat_map(slots)
        .map(|(index, slot)| RecordId::new(SHARD, LogIndex::new(index), RecordSlot::new(slot)))
        .collect()
}

/// The state in a checkpoint: applied, low water, then (slot, fill byte) of its pages.
fn encode_state(applied: u64, low_water: u64, pages: &[(PageFileSlot, u8)]) -> Vec<u8> {
    let mut state = applied.to_le_bytes().to_vec();
    state.extend_from_slice(&low_water.to_le_bytes());
    for (slot, filling) in pages {
        state.extend_from_slice(&slot.0.to_le_bytes());
        state.push(*filling);
    }
    state
}

fn decode_state(state: &[u8]) -> (u64, u64, Vec<(PageFileSlot, u8)>) {
    let number = |at: usize| u64::from_le_bytes(state[at..at + 8].try_into().unwrap());
    let page = |b: &[u8]| {
        (
            PageFileSlot(u32::from_le_bytes(b[..4].try_into().unwrap())),
            b[4],
        )
    };
    (
        number(0),
        number(8),
        state[16..].chunks(5).map(page).collect(),
    )
}

pub fn page(filling: u8) -> Vec<u8> {
    vec![filling; 100 + filling as usize * 31]
}

/// The segment files in `log` with this ending.
pub fn segments(disk: &SimDisk, ending: &str) -> Vec<String> {
    let names = disk.names().into_iter();
    names
        .filter(|name| name.starts_with("log/") && name.ends_with(ending))
        .collect()
}

/// A store that records what was confirmed.
pub struct TestStore {
    pub store: Store,
    pub acknowledged: AcknowledgedWork,
    pages: Vec<(PageFileSlot, u8)>,
}

impl TestStore {
    /// On a new or cleanly closed disk.
    pub fn begin(disk: &SimDisk) -> Result<TestStore, String> {
        let (store, mut recovered) =
            Store::open_manual(Arc::new(disk.clone()), options()).map_err(|e| e.to_string())?;
        recovered
            .replay
            .try_for_each(|entry| entry.map(|_| ()))
            .map_err(|e| e.to_string())?;
        let last = store.last_index(SHARD).number();
        let acknowledged = AcknowledgedWork {
            appended: last,
            synced: last,
            ..AcknowledgedWork::default()
        };
        Ok(TestStore {
            store,
            acknowledged,
            pages: Vec::new(),
        })
    }

    pub fn append(&mut self, durability: AppendDurability) -> bool {
        let index = self.acknowledged.appended + 1;
        let taken = self
            .store
            .append(entry(index), durability, EntryClass::Ordinary)
            .is_ok();
        if taken {
            self.acknowledged.appended = index;
        }
        taken
    }

    pub fn step(&mut self) -> Vec<Completion> {
        self.store.step();
        let completions = self.store.poll();
        for completion in &completions {
            match completion {
                Completion::Synced { index, .. } => self.acknowledged.synced = index.number(),
                Completion::Checkpointed => self.acknowledged.checkpoints += 1,
                Completion::Compacted { .. } => self.acknowledged.compactions += 1,
                Completion::Fault(_) => self.acknowledged.faulted = true,
                Completion::Loaded { .. }
                | Completion::PageLoaded { .. }
                | Completion::Entries { .. }
                | Completion::MemberWritten
                | Completion::Found { .. }
                | Completion::KeyIndexFailed(_)
                | Completion::CompactionAbandoned
                | Completion::CompactionFailed(_)
                | Completion::CheckpointFailed(_)
                | Completion::DiskFull
                | Completion::Damaged(_)
                | Completion::DiskFreed => {}
            }
        }
        completions
    }

    /// Compacts all candidates into one segment, if there is more than one.
    pub fn compact_all(&mut self, wanted_from: u64) {
        let candidates = self.store.candidates();
        if candidates.len() < 2 || !self.store.can_compact() {
            return;
        }
        let spans = candidates.iter().flat_map(|candidate| &candidate.ranges);
        let indexes = spans.flat_map(|(_, first, last)| first.number()..=last.number());
        let acknowledged = &self.acknowledged;
        let live =
            ids(indexes.filter(|index| acknowledged.is_pinned(*index) || *index >= wanted_from));
        let run = candidates.iter().map(|candidate| candidate.key).collect();
        self.store.compact(run, live);
    }

    pub fn write_page(&mut self, filling: u8) {
        let slot = self.store.write_page(&page(filling));
        self.pages.push((slot, filling));
        if self.pages.len() > 3 {
            let (gone, _) = self.pages.remove(0);
            self.store.free_page(gone);
        }
    }

    /// Appends an entry. Sometimes writes a checkpoint, after which entries from `wanted_from` on are
    /// live, or compacts.
    pub fn compacting_step(&mut self, wanted_from: &mut u64) {
        self.append(AppendDurability::Awaited);
        let n = self.acknowledged.appended;
        if n.is_multiple_of(9) && self.store.can_checkpoint() {
            *wanted_from = n - 4;
            self.write_page(n as u8);
            self.checkpoint(*wanted_from);
        }
        if n.is_multiple_of(3) {
            self.compact_all(*wanted_from);
        }
        self.step();
    }

    pub fn checkpoint(&mut self, low_water: u64) {
        let applied = self.acknowledged.appended;
        let pinned = self.acknowledged.pinned_every.is_some();
        let mark = ShardCheckpoint {
            shard: SHARD,
            applied: LogIndex::new(applied),
            low_water: LogIndex::new(if pinned { 1 } else { low_water }),
            term: self.store.last_term(SHARD),
            time: self.store.last_time(SHARD),
        };
        let state = encode_state(applied, low_water, &self.pages);
        let slots = self.pages.iter().map(|(slot, _)| *slot);
        self.store.checkpoint(state, &[mark], slots, LogTime(0));
    }
}

/// The same workload with some messages that are never settled, and repeated compaction.
pub fn run_with_compaction(disk: &SimDisk) -> AcknowledgedWork {
    let Ok(mut life) = TestStore::begin(disk) else {
        return AcknowledgedWork::default();
    };
    life.acknowledged.pinned_every = Some(5);
    let mut wanted_from = 1;
    for _ in 1..=90u64 {
        life.compacting_step(&mut wanted_from);
        if life.acknowledged.faulted {
            return life.acknowledged;
        }
    }
    life.acknowledged
}

/// A workload whose messages are settled at once, so that the files of its segments are reused.
pub fn run_with_reuse(disk: &SimDisk) -> AcknowledgedWork {
    let Ok(mut life) = TestStore::begin(disk) else {
        return AcknowledgedWork::default();
    };
    for n in 1..=88u64 {
        life.append(AppendDurability::Awaited);
        if n.is_multiple_of(8) && life.store.can_checkpoint() {
            life.checkpoint(n);
        }
        if n.is_multiple_of(4) {
            life.step();
        }
        if life.acknowledged.faulted {
            break;
        }
    }
    life.acknowledged
}

/// The workload for fault injection: several segments, pages, three checkpoints.
pub fn run_workload(disk: &SimDisk) -> AcknowledgedWork {
    let Ok(mut life) = TestStore::begin(disk) else {
        return AcknowledgedWork::default();
    };
    for n in 1..=60u64 {
        life.append(if n.is_multiple_of(2) {
            AppendDurability::Awaited
        } else {
            AppendDurability::Lazy
        });
        if n.is_multiple_of(5) {
            life.write_page(n as u8);
        }
        if n.is_multiple_of(16) && life.store.can_checkpoint() {
            life.checkpoint(n.saturating_sub(12));
        }
        if n.is_multiple_of(3) {
            life.step();
        }
        if n.is_multiple_of(20) {
            life.store.idle();
        }
        if life.acknowledged.faulted {
            return life.acknowledged;
        }
    }
    life.step();
    life.acknowledged
}

/// Opens the disk and compares with what was confirmed; then appends, closes, and checks again.
pub fn check(disk: &SimDisk, acknowledged: &AcknowledgedWork) -> Result<(), String> {
    let last = check_once(disk, acknowledged)?;
    let again = AcknowledgedWork {
        appended: last + 1,
        synced: last + 1,
        pinned_every: acknowledged.pinned_every,
        ..AcknowledgedWork::default()
    };
    check_once(&disk.crash(store::CrashLoss::Everything), &again).map(|_| ())
}

fn check_once(disk: &SimDisk, acknowledged: &AcknowledgedWork) -> Result<u64, String> {
    let opened = Store::open_manual(Arc::new(disk.clone()), options());
    let (mut store, recovered) = opened.map_err(|error| format!("refused: {error}"))?;
    let (mut last, mut low_water, mut pages) = (0, 0, Vec::new());
    if let Some(checkpoint) = recovered.checkpoint {
        (last, low_water, pages) = decode_state(&checkpoint.state);
        let named: Vec<_> = pages.iter().map(|(slot, _)| *slot).collect();
        let mut found = checkpoint.pages.clone();
        found.sort_by_key(|slot| named.iter().position(|n| n == slot));
        if checkpoint.applied != [(SHARD, LogIndex::new(last))] || found != named {
            return Err(format!(
                "the checkpoint says {:?}, not {last}",
                checkpoint.applied
            ));
        }
    }
    // A replay can return damaged records. The load of these must fail.
    let mut differing = None;
    for found in recovered.replay {
        let found = found.map_err(|error| error.to_string())?;
        last += 1;
        if !same(&found, last) {
            differing = Some(format!("{found:?} is not what was appended as {last}"));
        }
    }
    if last < acknowledged.synced || last > acknowledged.appended {
        return Err(format!("the log ends with {last}, but {acknowledged:?}"));
    }
    if store.last_index(SHARD).number() != last {
        return Err(format!(
            "the store ends with {:?}, not {last}",
            store.last_index(SHARD)
        ));
    }
    for (tag, (slot, _)) in pages.iter().enumerate() {
        store.load_page(*slot, tag as u64);
    }
    let is_pinning = acknowledged.pinned_every.is_some();
    let first = if is_pinning { 1 } else { low_water.max(1) };
    let is_wanted = |index: u64| index >= low_water || acknowledged.is_pinned(index);
    store.load(
        ids((first..=last).filter(|index| is_wanted(*index))),
        u64::MAX,
    );
    store.step();
    for completion in store.poll() {
        match completion {
            Completion::PageLoaded {
                tag, page: found, ..
            } => {
                let found = found.map_err(|error| error.to_string())?;
                if *found != page(pages[tag as usize].1) {
                    return Err(format!("page {tag} is another one"));
                }
            }
            Completion::Loaded { records: found, .. } => {
                for (id, found) in found {
                    let found = found.map_err(|error| error.to_string())?;
                    let index = id.index().number();
                    if *found != records(index)[id.slot().number() as usize][..] {
                        return Err(format!("record {id:?} is another one"));
                    }
                }
            }
            Completion::Fault(error) => return Err(error.to_string()),
            Completion::Synced { .. }
            | Completion::Entries { .. }
            | Completion::MemberWritten
            | Completion::Found { .. }
            | Completion::KeyIndexFailed(_)
            | Completion::Checkpointed
            | Completion::CheckpointFailed(_)
            | Completion::Compacted { .. }
            | Completion::CompactionAbandoned
            | Completion::CompactionFailed(_)
            | Completion::DiskFull
            | Completion::Damaged(_)
            | Completion::DiskFreed => {}
        }
    }
    differing.map_or(Ok(()), Err)?;
    check_keys(
        &mut store,
        &ids((first..=last).filter(|index| is_wanted(*index))),
    )?;
    // The log still accepts entries.
    store
        .append(
            entry(last + 1),
            AppendDurability::Awaited,
            EntryClass::Essential,
        )
        .unwrap();
    store.close().map_err(|error| error.to_string())?;
    Ok(last)
}

/// All messages with a key, newest first.
pub fn search(store: &mut Store, scope: u64, word: &str) -> Result<Vec<SearchHit>, String> {
    let query = KeyQuery {
        shard: SHARD,
        scope,
        word: word.as_bytes().into(),
        stored: LogTime(0)..=LogTime(u64::MAX),
        from: LogIndex::ZERO,
        before: RecordId::new(SHARD, LogIndex::MAX, RecordSlot::new(0)),
        messages_max: usize::MAX,
        unindexed_bytes_max: u64::MAX,
    };
    found(store, query)
}

pub fn found(store: &mut Store, query: KeyQuery) -> Result<Vec<SearchHit>, String> {
    store.search(query, 0);
    for _ in 0..1000 {
        store.step();
        for completion in store.poll() {
            match completion {
                Completion::Found { found, .. } => {
                    return found.map(|it| it.hits).map_err(|e| e.to_string());
                }
                Completion::Fault(error) => return Err(error.to_string()),
                _ => {}
            }
        }
    }
    Err("a search does not end".to_owned())
}

/// All live messages are found by their keys, and no others.
fn check_keys(store: &mut Store, wanted: &[RecordId]) -> Result<(), String> {
    let hits = search(store, 1, "every")?;
    if !hits.is_sorted_by(|one, other| one.message > other.message) {
        return Err(format!("found in disorder: {hits:?}"));
    }
    for id in wanted {
        let at = hits.binary_search_by(|hit| id.cmp(&hit.message));
        let Ok(at) = at else {
            return Err(format!("{id:?} is not found by its key"));
        };
        if *hits[at].meta != *meta(id.index().number()).as_bytes() {
            return Err(format!("{:?} is another one", hits[at]));
        }
    }
    for id in wanted.iter().step_by(7) {
        let hits = search(store, 2, &meta(id.index().number()))?;
        if !hits.iter().any(|hit| hit.message == *id) {
            return Err(format!("{id:?} is not found by the key of its log entry"));
        }
    }
    Ok(())
}
