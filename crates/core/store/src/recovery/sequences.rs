//! Follows the indexes of each shard through the segments that a start walks.

use super::LogScan;
use crate::error::{REMEDY_LOG, StoreError};
use crate::format::LogEntryHeader;
use crate::ids::{EntryStamp, LogIndex, LogShard, LogTime, SegmentKey, Term};
use crate::segment::LogSegment;
use crate::sync_record::SHARD;
use crate::truncation::LogTruncation;

impl LogScan {
    /// Checks that the entries of each shard are consecutive.
    pub(super) fn follow(&mut self, header: &LogEntryHeader) -> Result<(), &'static str> {
        if header.shard == LogShard::LOG.number() {
            return Ok(());
        }
        let end = EntryStamp {
            index: LogIndex::new(header.index),
            term: Term(header.term),
            time: LogTime(header.time),
        };
        if self.open_gap.is_some() {
            if header.shard == SHARD.number() {
                self.close_gap_before(end.index);
            }
            if self.open_gap.is_some() {
                return Err("log entries before this one are lost");
            }
        }
        match &mut self.walked[header.shard as usize] {
            walked @ None => *walked = Some((end.index, end)),
            Some((_, before)) => {
                if end.index.number() != before.index.number() + 1 {
                    return Err("the log entry's index does not follow the one before");
                }
                if end.time < before.time {
                    return Err("the log entry's time lies before the one before");
                }
                *before = end;
            }
        }
        Ok(())
    }

    /// Voids entries in the table and in `segment`, which is being walked.
    pub(super) fn truncate(
        &mut self,
        segment: &mut LogSegment,
        truncation: Option<LogTruncation>,
    ) -> Result<(), &'static str> {
        let LogTruncation { shard, kept } = truncation.ok_or("the truncation makes no sense")?;
        let walked = &mut self.walked[shard.number() as usize];
        if walked.is_some_and(|(_, end)| end.index < kept.index) {
            return Err("the truncation keeps log entries that do not exist");
        }
        // It may reach back before the start of the walk.
        let next = kept.index.next();
        *walked = Some((walked.map_or(next, |(first, _)| first.min(next)), kept));
        segment.truncate(shard, kept.index);
        self.table.truncate(shard, kept.index);
        Ok(())
    }

    /// Connects the walked entries with the position of the checkpoint.
    pub(super) fn join_sequences(&mut self) -> Result<(), StoreError> {
        for (end, walked) in self.ends.iter_mut().zip(&self.walked) {
            let Some((first, walked)) = walked else {
                continue;
            };
            if *first > end.index.next() || walked.index < end.index {
                return Err(StoreError::Corrupt {
                    file: SegmentKey::uncompacted(self.from.0).file(),
                    offset: 0,
                    what: format!(
                        "the log has the entries {} to {}, but the checkpoint ends with {}",
                        first.number(),
                        walked.index.number(),
                        end.index.number()
                    ),
                    remedy: REMEDY_LOG,
                });
            }
            *end = *walked;
        }
        Ok(())
    }
}
