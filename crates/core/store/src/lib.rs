//! The log: stores all messages of Troika and recovers them after a crash.
//!
//! It does not interpret messages. A log entry holds records, their meta and flags, and facts:
//! opaque bytes, like index pages and the state in a checkpoint. It knows shards, indexes, terms
//! and times, because they define the order of entries.
//!
//! - [`LogEntryBuilder`] copies each record once and computes its checksum once. The tail cache and
//!   the log writer share the finished [`LogEntry`]; `pwritev` writes its sections without another
//!   copy.
//! - [`Store`] belongs to one thread, which appends, commits, and polls for results. One log thread
//!   writes the entries of all shards in group commits. A pool of two threads reads records and
//!   pages, writes checkpoints, and [compacts](Store::compact) old segments. The owner blocks on
//!   the disk in one case: while syncs are faster than a switch between two threads, it writes
//!   small groups itself ([`Store::commit`]), until the first slow sync.
//! - All users of the disk share it by one estimate of its speed: see `disk_account`.
//! - Append first, then apply: [`Store::ready`] returns the last entry that may be applied.
//! - [`Disk`] is the interface to the file system: [`FileDisk`] uses the operating system,
//!   [`SimDisk`] simulates crashes, torn writes, full disks and failures deterministically.
//!   [`Store::open_manual`] runs without threads, to simulate a whole node.
//! - [`Spill`] keeps items on disk that need no durability. It is independent of the log.
//! - [`Store::begin_backup`] lists the files of a backup, which are copied while the log continues.
//! - [`DataFile`] says which files of a data directory are ours, and which of them a backup has.
//! - [`CheckedStore`] is a directory that was read but not changed: its owner can still refuse it.
//! - [`ReadableDisk`] lies below every reader. It tells read errors that pass from sectors that are lost.
//! - [`Store::examine`] finds the records that damage has destroyed. The others can still be loaded.
//! - [`rewrite()`] replaces all files with ones in which the owner's bytes have another format.
//! - [`inspect`] reads a directory without changing it: its files, whether a start would be refused
//!   and why, and every valid entry.
//! - [`Salvage`] replaces the damaged files of a single node with what is left of them.
//!
//! # Invariants
//!
//! - The entries of a shard are consecutive: index + 1, term and time never smaller.
//! - Entries reported by [`Completion::Synced`] exist after any crash, in order; otherwise opening
//!   is refused with an error that names file, offset and remedy. It also opens if only
//!   records or checkpointed entries are damaged: then a read of those fails. Any other entry exists
//!   completely or not at all, and nothing exists after a missing one.
//! - An invalid entry counts as torn only if nothing shows that it was synced; otherwise it is
//!   damaged. The synced position is in every later entry, in the start of a later segment, in both
//!   kept checkpoints, and in the mark that is written after 10 ms without traffic.
//! - Damage can take all of these with it. So the position is also in a file of its own. A start that
//!   finds a shorter log goes on, and reports a [`CutEnd`], unless a single node has lost a
//!   [vital](Store::mark_next_as_vital) entry.
//! - Leftover bytes in reused space are never read as entries: an entry is valid only at its own
//!   log position, in its own segment, of its own node. A file is reused only if no message in it
//!   resembles an entry.
//! - A page or segment that one of the two kept checkpoints or a running backup needs is neither
//!   overwritten nor deleted.
//! - After a failed write or sync the store stops for good ([`Completion::Fault`]): a retry cannot
//!   know which pages the kernel has dropped. Only after a lack of space does it go on, and writes
//!   all unsynced bytes again from memory. An index page that cannot be written is no fault either:
//!   it [stays in memory](Store::unwritable_pages) until the owner gives it another slot.
//! - An error of the device is never taken for damage or for the end of the log. A sector counts as
//!   damaged only after [`GIVE_UP_TIME`], and a slot or a segment file that has failed is not reused.
//!
//! # Replication
//!
//! A member of a cluster has the file [`member`], and sends entries in their wire form
//! ([`LogEntry::from_wire`]).
//!
//! - [`Store::truncate`] voids the last entries of a shard, and their indexes are used again. No
//!   read, search, replay or sync reports a voided entry, even if it began earlier. Until the
//!   truncation is durable, a crash may bring them back, but never together with a later entry.
//! - So durability is reported by position: [`Store::last_write`] and [`Store::synced_write`].
//! - [`Store::read_entries`] reads from the [floor](Store::floor) on. [`Store::keep_whole`] holds the
//!   floor down, also across a restart, but not on a full disk.
//! - After a [`CutEnd`], [`Store::doubt`] says what the member may have acknowledged, until it ends that.
//! - Releases without clusters refuse a log that has had a membership or a truncation.
//!
//! # Full disk
//!
//! Three segments are preallocated, and more if a checkpoint is larger than one.
//! When a new one cannot be, the store reports
//! [`Completion::DiskFull`] and refuses ordinary entries. Two spare segments remain for essential
//! entries and checkpoints: clients can still settle messages, a checkpoint deletes segments
//! without live messages, and the store reports [`Completion::DiskFreed`]. Sparse segments are
//! compacted into the space of one of the spares. A start reuses an empty last segment, or creates
//! a smaller one if there is no space for a whole one: so a node starts as long as there is any
//! space at all.
//!
//! Any other call that is refused for lack of space also makes the disk full. It is repeated in the
//! space of a spare, and after the last one [when there is room](Store::set_waits_for_space).
//!
//! # Caveats
//!
//! - What was synced in the last 250 ms before a power failure may be in no record. If it is then
//!   zeroed or overwritten, with all that follows it, that looks like a torn write.
//! - An entry larger than a segment, accepted while the disk is full, uses the space of the spares;
//!   if that is too small, the log waits for space.
//! - Voided entries keep their disk space until their segment is deleted or compacted.
//! - A start reads only the index in the seal of a compacted segment, as of any segment that is not
//!   replayed. Other damage is found when a record is read, compacted or scrubbed
//!   ([`Store::known_damage`]), or by [`inspect`].
//! - Loading an entry walks over the entries of other shards. With many shards, the seek point (one
//!   per 64 KB of a shard's own entries) may lie far before the entry.
//! - A checkpoint clones the segment table while the log thread waits: 2.6 MB per 10 GB of log.
//! - Unix only, for positioned reads and writes.
//!
//! The byte formats are in [`format`](mod@format), `segment`, `compaction`, `page_file`,
//! `checkpoint`, `truncation`, [`member`], `sync_record`, `doubt`, `failed_places` and `wire`.

mod error;
mod ids;

mod direct_file;
mod disk;
mod disk_account;
mod sim_disk;
mod tail_damage;

pub mod format;
mod log_entry;
mod wire;

mod api;
mod backup;
mod backup_reader;
mod cache;
mod checkpoint;
mod checkpoint_files;
mod compaction;
mod data_files;
mod doubt;
mod examination;
mod failed_places;
mod failing_sectors;
mod file_window;
mod floor;
mod folder_disk;
mod gathering;
mod inspection;
mod key_index;
mod known_damage;
mod large_write;
mod late_records;
mod leftovers;
mod loaded_record;
mod lock;
mod locked_disk;
mod log_queue;
mod log_thread;
mod log_writer;
pub mod member;
mod omissions;
mod page_file;
mod page_writer;
mod pool;
mod prefetch;
mod readable_disk;
mod record_reader;
mod recovery;
mod refusals;
mod replay;
mod replay_pages;
mod retired;
mod rewrite;
mod salvage;
mod scratch_pages;
mod scrub;
mod segment;
mod segment_reader;
mod segment_scan;
mod spare_segments;
mod spill;
mod start_room;
mod steady_pacer;
mod store;
mod sync_pacer;
mod sync_record;
mod takeover;
mod tasks;
mod truncation;
mod walk;
pub mod went_back;
mod write_slices;
mod wrong_bit;
mod zeros_ahead;

pub use api::{
    AppendDurability, Completion, EntryClass, ForEachKey, KeyExtractor, KeyQuery,
    RecoveredCheckpoint, RecoveredStore, SearchAnswer, SearchHit, ShardCheckpoint, StoreOptions,
};
pub use backup::{BackupFile, seal_backup, unused_files};
pub use backup_reader::BackupFileReader;
pub use data_files::{DataFile, FileFate, InBackup, begins_backup_file, is_backup_file};
pub use disk::{DIRECTORY_MODE, Disk, DiskFile, FILE_MODE, FileDisk, ReadAhead, ReadOnlyDisk};
pub use disk_account::{DiskFigures, REQUEST_BYTES, SYNC_BUCKETS_US};
pub use error::{AppendError, LoadError, StoreError};
pub use examination::{EntryOutline, EntryOutlines, Examination, LogExaminer, LogHole};
pub use failing_sectors::GIVE_UP_TIME;
pub use floor::WHOLE_BYTES_DEFAULT;
pub use folder_disk::FolderDisk;
pub use format::{HEAD_BYTES, LogEntryKind};
pub use ids::{
    EntryStamp, LogIndex, LogShard, LogTime, NodeId, PageFileSlot, RecordId, RecordSlot,
    SegmentKey, Term, WriteNumber,
};
pub use inspection::{
    CheckpointRow, CheckpointSummary, Inspection, PagesRow, SegmentRow, SegmentState, inspect,
};
pub use known_damage::{DamagedPart, KnownDamage};
pub use loaded_record::{LoadedRecord, LoadedRecords, RecordBuffer};
pub use lock::{DataDirLock, LockSuperseded};
pub use locked_disk::LockedDisk;
pub use log_entry::{
    LOG_ENTRY_BYTES_GOAL, LOG_ENTRY_BYTES_MAX, LOG_ENTRY_MESSAGES_MAX, LogEntry, LogEntryBuilder,
    LogEntryFull, RECORD_BYTES_MAX, RecordHead, RecordHeads,
};
pub use log_thread::StoreWaker;
pub use member::{MemberRecord, WitnessedEntry};
pub use page_file::PAGE_BYTES;
pub use readable_disk::ReadableDisk;
pub use recovery::CutEnd;
pub use replay::LogReplay;
pub use replay_pages::ReplayPages;
pub use rewrite::{
    REWRITE_DRAFT, REWRITE_MARK, TranslatedMessage, Translation, WritePage, rewrite,
};
pub use salvage::{
    DamagedFile, LostEnd, LostRecords, Salvage, SalvageDraft, SalvageProgress, SalvagedEntry,
};
pub use scratch_pages::ScratchPages;
pub use scrub::ScrubPace;
pub use sim_disk::{CrashLoss, DiskSpeed, Rng, SimDisk};
pub use spill::{ReadBackOutcome, Spill, SpillBlock, SpillOptions};
pub use start_room::{check_room_for_start, make_room_for_start};
pub use store::{CheckedStore, CompactionCandidate, SegmentHold, SegmentSpace, Store, StoreSpace};
pub use sync_record::{FILE as SYNC_RECORD, LastEntry};
pub use tail_damage::TailDamage;
pub use walk::{LogEntries, LogVerifier, VerifyProgress};
pub use wire::{BadWireEntry, WIRE_ENTRY_BYTES_MAX, WIRE_HEADER_BYTES};
