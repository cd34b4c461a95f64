//! Options, queries and completions: the types between the store and its owner.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{LoadError, StoreError};
use crate::ids::{EntryStamp, LogIndex, LogShard, LogTime, NodeId, PageFileSlot, RecordId, Term};
use crate::loaded_record::LoadedRecords;
use crate::log_entry::LogEntry;
use crate::log_thread::StoreWaker;
use crate::member::MemberRecord;
use crate::replay::LogReplay;
use crate::scrub::ScrubPace;

#[derive(Clone)]
pub struct StoreOptions {
    /// The random id given to a new data directory.
    pub new_node_id: NodeId,
    /// Size of a segment file.
    pub segment_bytes: u64,
    /// Memory budget of the cache of the newest log entries.
    pub tail_bytes_max: usize,
    /// The same while it has entries that its owner [keeps](crate::Store::keep_cached_from).
    pub kept_tail_bytes_max: usize,
    /// Memory budget of the cache of records that were read from disk.
    pub read_bytes_max: usize,
    /// A checkpoint is due after this many bytes of log.
    pub checkpoint_bytes: u64,
    /// The longest that a sync is put off, so that more entries share it.
    pub sync_pause_max: Duration,
    /// Rate limit for compaction; reads and writes both count. It does not apply while the store
    /// is [hurried](crate::Store::set_hurried).
    pub compaction_bytes_per_second: u64,
    /// Compaction pauses after each slice of this size.
    pub compaction_slice_bytes: usize,
    /// `None`: the log is not scrubbed.
    pub scrub: Option<ScrubPace>,
    /// The search keys of a message.
    pub keys: KeyExtractor,
    /// Called when [`Store::poll`](crate::Store::poll) has new completions. Any thread may call it,
    /// `append` included.
    pub waker: StoreWaker,
}

impl StoreOptions {
    pub fn new(new_node_id: NodeId, waker: StoreWaker) -> StoreOptions {
        StoreOptions {
            new_node_id,
            segment_bytes: 64 << 20,
            tail_bytes_max: 4 << 20,
            kept_tail_bytes_max: 32 << 20,
            read_bytes_max: 4 << 20,
            checkpoint_bytes: 128 << 20,
            sync_pause_max: Duration::from_millis(1),
            compaction_bytes_per_second: 32 << 20,
            compaction_slice_bytes: 256 << 10,
            scrub: None,
            keys: KeyExtractor::NONE,
            waker,
        }
    }
}

/// Extracts the keys by which messages can be searched. A key is a scope and a word; the same word
/// in another scope is another key.
#[derive(Clone, Copy, Debug)]
pub struct KeyExtractor {
    /// Increase it when `for_each` changes: index blocks of another version are rebuilt.
    pub version: u32,
    /// Whether a message with this meta may have keys.
    pub has_any: fn(meta: &[u8]) -> bool,
    /// Reports scope and word of each key of a message, from its meta and its record.
    pub for_each: ForEachKey,
}

/// Calls `see` with scope and word of each key.
pub type ForEachKey = fn(meta: &[u8], record: &[u8], see: &mut dyn FnMut(u64, &[u8]));

impl KeyExtractor {
    /// For an owner without searches.
    pub const NONE: KeyExtractor = KeyExtractor {
        version: 0,
        has_any: |_| false,
        for_each: |_, _, _| {},
    };
}

/// A search by key.
#[derive(Clone, Debug)]
pub struct KeyQuery {
    pub shard: LogShard,
    pub scope: u64,
    pub word: Arc<[u8]>,
    /// When the log entries were written.
    pub stored: RangeInclusive<LogTime>,
    /// The first log entry to search.
    pub from: LogIndex,
    /// The end of the search: only messages before this one are found.
    pub before: RecordId,
    pub messages_max: usize,
    /// After it has read this much of segments without an index block, the search skips such segments.
    pub unindexed_bytes_max: u64,
}

/// The result of a search.
#[derive(Clone, Debug, Default)]
pub struct SearchAnswer {
    /// Newest first.
    pub hits: Vec<SearchHit>,
    /// The size of the segments that were skipped, and may have more hits.
    pub skipped_bytes: u64,
}

/// A message that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchHit {
    pub message: RecordId,
    /// The meta of the message in its log entry.
    pub meta: Box<[u8]>,
}

/// The state that opening a store recovered.
pub struct RecoveredStore {
    pub node: NodeId,
    /// `None`: a single node.
    pub member: Option<MemberRecord>,
    pub checkpoint: Option<RecoveredCheckpoint>,
    /// Read it to the end before the first append.
    pub replay: LogReplay,
    /// For the operator's log: what was cut off or set aside.
    pub notes: Vec<String>,
}

/// The checkpoint that replay starts from.
#[derive(Debug)]
pub struct RecoveredCheckpoint {
    /// As given to [`Store::checkpoint`](crate::Store::checkpoint).
    pub state: Vec<u8>,
    pub applied: Vec<(LogShard, LogIndex)>,
    /// The applied entries with their terms and times.
    pub stamps: Vec<(LogShard, EntryStamp)>,
    pub pages: Vec<PageFileSlot>,
}

impl RecoveredCheckpoint {
    /// Of the shard's applied entry.
    pub fn stamp(&self, shard: LogShard) -> EntryStamp {
        let found = self.stamps.iter().find(|(of, _)| *of == shard);
        found.map_or_else(EntryStamp::default, |(_, stamp)| *stamp)
    }
}

/// Whether a client waits for the entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendDurability {
    /// A client is answered once the entry is durable.
    Awaited,
    /// No client waits: the entry is durable with the next group commit. Without one, it is written within 10 ms,
    /// and synced within 500 ms, or in a member at once.
    Lazy,
}

/// Whether an entry is accepted while the disk is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryClass {
    /// New messages: refused.
    Ordinary,
    /// Settlements, cursors, votes, decisions: accepted, since they free disk space.
    Essential,
}

/// The position of a shard in a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardCheckpoint {
    pub shard: LogShard,
    /// The state contains every entry up to this one.
    pub applied: LogIndex,
    /// The smallest index whose records are still needed; `applied.next()` if none is.
    pub low_water: LogIndex,
    /// Of the entry `applied`; later entries may be truncated.
    pub term: Term,
    pub time: LogTime,
}

/// An event that [`Store::poll`](crate::Store::poll) returns.
#[derive(Debug)]
pub enum Completion {
    /// Every entry of the shard up to this one is durable; it is never a voided one. See also
    /// [`Store::ready`](crate::Store::ready) and [`Store::synced_write`](crate::Store::synced_write).
    Synced {
        shard: LogShard,
        index: LogIndex,
    },
    /// Answer to [`Store::load`](crate::Store::load).
    Loaded {
        tag: u64,
        records: LoadedRecords,
    },
    /// Answer to [`Store::read_entries`](crate::Store::read_entries).
    Entries {
        tag: u64,
        entries: Result<Vec<LogEntry>, LoadError>,
    },
    /// Answer to [`Store::write_member`](crate::Store::write_member).
    MemberWritten,
    /// Answer to [`Store::load_page`](crate::Store::load_page).
    PageLoaded {
        tag: u64,
        slot: PageFileSlot,
        page: Result<Arc<[u8]>, LoadError>,
    },
    /// Answer to [`Store::search`](crate::Store::search) and [`Store::find`](crate::Store::find).
    Found {
        tag: u64,
        found: Result<SearchAnswer, StoreError>,
    },
    /// A block of the key index could not be built; searches read its segment instead.
    KeyIndexFailed(StoreError),
    /// The checkpoint is durable, and the files that it made obsolete are deleted.
    Checkpointed,
    /// The disk had no space for the checkpoint; it becomes due again.
    CheckpointFailed(StoreError),
    /// Answer to [`Store::compact`](crate::Store::compact): one compacted segment replaces the run,
    /// or none if no message was live. The old files are deleted after the second checkpoint from
    /// now.
    Compacted {
        bytes_before: u64,
        bytes_after: u64,
    },
    /// The run has changed in the meantime; nothing was replaced.
    CompactionAbandoned,
    /// The disk is full, or a segment of the run is damaged; nothing was replaced.
    CompactionFailed(StoreError),
    /// Scrubbing has added this to [`Store::known_damage`](crate::Store::known_damage).
    Damaged(StoreError),
    /// From now on, ordinary entries are refused.
    DiskFull,
    DiskFreed,
    /// A write or sync failed. Nothing more becomes durable; the process must stop.
    Fault(StoreError),
}
