//! What the files take, and what keeps each segment on the disk. The owner plans checkpoints and compactions by it.

use std::sync::atomic::Ordering;

use super::Store;
use crate::ids::{LogIndex, LogShard, SegmentKey};
use crate::log_queue::{JobPriority, LogJob};
use crate::log_writer::UNUSED_PARTS;
use crate::page_file::PageFile;
use crate::segment::LogSegment;

/// One call gives back at most 16 MB of the page file, because the log thread does the work.
const RELEASED_SLOTS_MAX: usize = 2048;

/// Why a segment is on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SegmentHold {
    /// Entries are appended to it.
    Active,
    /// A member that lags needs its entries.
    Member,
    /// A backup or a copy has not read it yet.
    Backup,
    /// A kept checkpoint replays it. At most two checkpoints end that.
    Replayed,
    /// It may have live messages, and may be compacted.
    Messages,
    /// It is older than all live messages. The next checkpoint deletes it.
    Unneeded,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentSpace {
    pub key: SegmentKey,
    /// The size of its file. For the active segment, only what is written.
    pub bytes: u64,
    /// The shard's first and last entry in it.
    pub entries: Option<(LogIndex, LogIndex)>,
    pub hold: SegmentHold,
}

#[derive(Clone, Debug, Default)]
pub struct StoreSpace {
    /// Oldest first.
    pub segments: Vec<SegmentSpace>,
    /// Replaced segments, which at most two checkpoints delete.
    pub retired_bytes: u64,
    /// Replaced segments that a backup still needs.
    pub backup_bytes: u64,
    /// A backup keeps index pages.
    pub has_backup: bool,
    /// Segments that are being deleted.
    pub removing_bytes: u64,
    pub spare_bytes: u64,
    /// The page file, the key index and the kept checkpoints.
    pub index_bytes: u64,
    /// The pages that the owner or a kept checkpoint uses.
    pub used_pages: usize,
    /// Free slots of the page file that still take space.
    pub unused_pages: usize,
    /// What the file system has left, if it says so.
    pub free_bytes: Option<u64>,
}

impl Store {
    /// Takes time in proportion to the number of segments.
    pub fn space(&self, shard: LogShard) -> StoreSpace {
        let free_bytes = self.disk.free_bytes();
        let kept = self.kept.lock();
        let kept = kept.expect("no holder of the checkpoints panics");
        let table = self.table.lock().expect("no holder of the table panics");
        let (whole_from, settled_below) = (self.whole_from(&table), kept.settled_below());
        let hold = |segment: &LogSegment| {
            if segment.seal.is_none() {
                SegmentHold::Active
            } else if segment.end_position() > whole_from {
                SegmentHold::Member
            } else if kept.backup_holds(segment.key) {
                SegmentHold::Backup
            } else if kept.newest_can_spare(segment) {
                SegmentHold::Unneeded
            } else if segment.end_position() > settled_below {
                SegmentHold::Replayed
            } else {
                SegmentHold::Messages
            }
        };
        let segments = table.segments.iter().map(|segment| SegmentSpace {
            key: segment.key,
            bytes: self.file_bytes(segment),
            entries: segment.range(shard).map(|own| (own.first, own.last)),
            hold: hold(segment),
        });
        let retired = self.retired.lock();
        let retired_bytes = |is_held: bool| {
            let files = retired.listed.iter();
            let files = files.filter(|file| kept.backup_holds(file.key) == is_held);
            files.map(|file| file.bytes).sum()
        };
        let (used_pages, unused_pages) = self.pages.counts();
        let page_bytes = (used_pages + unused_pages) as u64 * PageFile::slot_bytes();
        let blocks = table
            .segments
            .iter()
            .filter(|_| !self.spares.is_index_gone());
        let keys_bytes: u64 = blocks.map(|segment| segment.keys_bytes).sum();
        StoreSpace {
            segments: segments.collect(),
            retired_bytes: retired_bytes(false),
            backup_bytes: retired_bytes(true),
            has_backup: self.pages.is_held_for_backup(),
            removing_bytes: retired.removing_bytes,
            spare_bytes: self.spares.bytes(),
            index_bytes: page_bytes + keys_bytes + 2 * self.state_bytes as u64,
            used_pages,
            unused_pages,
            free_bytes,
        }
    }

    /// A segment that is nearly full keeps the size with which it was allocated.
    fn file_bytes(&self, segment: &LogSegment) -> u64 {
        let unused = self.segment_bytes.saturating_sub(segment.end);
        let is_allocated = segment.seal.is_some() && !segment.key.is_compacted();
        if is_allocated && unused <= self.segment_bytes / UNUSED_PARTS {
            return segment.end + unused;
        }
        segment.end
    }

    /// The segment that has this number now.
    pub fn segment_key(&self, number: u32) -> Option<SegmentKey> {
        let table = self.table.lock().expect("no holder of the table panics");
        table.segment(number).map(|segment| segment.key)
    }

    /// The size of all entries that this process has appended.
    pub fn appended_bytes(&self) -> u64 {
        self.appended_bytes
    }

    /// The size of the state in the newest checkpoint.
    pub fn state_bytes(&self) -> usize {
        self.state_bytes
    }

    /// Gives some free slots of the page file back to the file system.
    pub fn release_pages(&mut self) {
        let slots = self.pages.release(RELEASED_SLOTS_MAX);
        self.queue.push(LogJob::Release(slots), JobPriority::Lazy);
    }

    /// While it is set, compaction and deletion make no pauses.
    pub fn set_hurried(&mut self, is_hurried: bool) {
        self.tasks.set_hurried(is_hurried);
    }

    /// Whether the disk is full: ordinary entries are refused.
    pub fn disk_full(&self) -> bool {
        self.full
    }

    /// Whether writes wait when the reserve of a full disk is used up. By default that is a
    /// [fault](crate::Completion::Fault), so that a tool ends.
    pub fn set_waits_for_space(&mut self, waits: bool) {
        self.refusals.may_wait.store(waits, Ordering::Relaxed);
    }

    /// Whether the log waits for space: nothing becomes durable.
    pub fn is_waiting_for_space(&self) -> bool {
        self.refusals.is_log_waiting.load(Ordering::Relaxed)
    }

    /// Whether the disk nears its alarm.
    pub fn set_short_of_space(&mut self, is_short: bool) {
        self.is_short_of_space = is_short;
    }

    /// Whether the disk is full, or short of space.
    pub fn needs_space(&self) -> bool {
        self.full || self.is_short_of_space
    }
}
