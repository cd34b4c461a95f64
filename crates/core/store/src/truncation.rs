//! Truncation: voids the entries of a shard after an index. Nothing is overwritten.
//!
//! The log gets an entry of kind truncate and of shard 127, and the segment is sealed right after it.
//! So the indexes of a shard ascend within every segment, and its voided entries there are the last
//! ones. The facts of the entry:
//!
//! ```text
//! u8 shard, then of the last entry that is kept: u64 index, u64 term, u64 time
//! ```
//!
//! The ranges in the segment table are shortened, and every reader keeps to them. The seals of
//! earlier segments still have the longer ranges. A start shortens them again: by the truncate
//! entries that it walks over, and for segments before the replay by the ranges in the checkpoint.
//! That is enough because no entry that a checkpoint contains is ever voided.

use crate::format::{LogEntryKind, NumberReader};
use crate::ids::{EntryStamp, LogIndex, LogShard, LogTime, Term, WriteNumber};
use crate::log_entry::{LogEntry, LogEntryBuilder};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogTruncation {
    pub shard: LogShard,
    pub kept: EntryStamp,
}

impl LogTruncation {
    pub fn entry(&self) -> LogEntry {
        let EntryStamp { index, term, time } = self.kept;
        let mut facts = vec![self.shard.number()];
        for number in [index.number(), term.0, time.0] {
            facts.extend_from_slice(&number.to_le_bytes());
        }
        let mut builder = LogEntryBuilder::new();
        builder.push_facts(&facts).expect("it is small");
        let kind = LogEntryKind::Truncate;
        builder.finish_as(kind, LogIndex::ZERO, LogShard::LOG, Term(0), time)
    }

    /// `None` if the facts are invalid.
    pub fn decode(facts: &[u8]) -> Option<LogTruncation> {
        let mut cut = NumberReader(facts);
        let shard = LogShard::from_disk(cut.u8()?).filter(|shard| *shard != LogShard::LOG)?;
        let kept = EntryStamp {
            index: LogIndex::from_disk(cut.u64()?).filter(|index| *index < LogIndex::MAX)?,
            term: Term(cut.u64()?),
            time: LogTime(cut.u64()?),
        };
        cut.0.is_empty().then_some(LogTruncation { shard, kept })
    }
}

/// The truncations of a shard in this process, to recognise the results of syncs and reads that they
/// have outdated. Writes and kept indexes both ascend. There is at most one per election.
#[derive(Default)]
pub(crate) struct TruncationHistory(Vec<(WriteNumber, LogIndex)>);

impl TruncationHistory {
    pub fn push(&mut self, write: WriteNumber, kept: LogIndex) {
        while self.0.pop_if(|(_, before)| *before >= kept).is_some() {}
        self.0.push((write, kept));
    }

    /// The last index that all truncations after this write have kept; `None` if there were none.
    pub fn kept_since(&self, write: WriteNumber) -> Option<LogIndex> {
        let first = self.0.partition_point(|(number, _)| *number <= write);
        self.0.get(first).map(|(_, kept)| *kept)
    }
}
