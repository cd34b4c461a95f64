//! Reads consecutive entries: from the store's cache, or ahead from its files.

use std::collections::VecDeque;

use store::{LoadError, LogEntry, LogIndex, LogShard, Store};

use crate::summary::LogSummary;

/// One read returns this much, or one larger entry.
const READ_BYTES_MAX: usize = 4 << 20;
/// The log counts as damaged after this many failed reads in a row.
const FAILURES_MAX: u32 = 3;

#[derive(Default)]
pub(crate) struct EntryReader {
    entries: VecDeque<LogEntry>,
    /// The tag of the read that is under way.
    tag: Option<u64>,
    failures: u32,
    /// A read has failed, and is not repeated before [`EntryReader::retry`].
    is_waiting: bool,
    /// The first entry of the last read, and whether that has failed too often because of damage.
    from: LogIndex,
    is_damaged: bool,
}

impl EntryReader {
    /// The entry, if it is in memory. Otherwise a read begins, with the tag after `last_tag`.
    pub fn entry(
        &mut self,
        shard: LogShard,
        index: LogIndex,
        summary: &LogSummary,
        last_tag: &mut u64,
        store: &mut Store,
    ) -> Option<LogEntry> {
        while let Some(entry) = self.entries.front() {
            // An entry that was truncated after its read has another term.
            if entry.index() == index && entry.term() == summary.term(index) {
                return Some(entry.clone());
            }
            self.entries.pop_front();
        }
        let cached = store.entry(shard, index);
        if cached.is_none() && self.tag.is_none() && !self.is_waiting {
            *last_tag += 1;
            self.tag = Some(*last_tag);
            self.is_damaged &= std::mem::replace(&mut self.from, index) == index;
            store.read_entries(shard, index, READ_BYTES_MAX, *last_tag);
        }
        cached
    }

    /// Frees the entries up to `index`.
    pub fn passed(&mut self, index: LogIndex) {
        while self.entries.front().is_some_and(|e| e.index() <= index) {
            self.entries.pop_front();
        }
    }

    pub fn awaits(&self, tag: u64) -> bool {
        self.tag == Some(tag)
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.tag.is_none()
    }

    /// Takes the result of its read. The error is the last of too many.
    pub fn loaded(&mut self, result: Result<Vec<LogEntry>, LoadError>) -> Result<(), LoadError> {
        self.tag = None;
        self.is_waiting = result.is_err();
        match result {
            Ok(entries) => {
                (self.entries, self.failures, self.is_damaged) = (entries.into(), 0, false)
            }
            Err(error) => {
                self.failures += 1;
                if self.failures >= FAILURES_MAX {
                    self.is_damaged = matches!(&error, LoadError::Failed(it) if it.is_corrupt());
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    pub fn damaged_entry(&self) -> Option<LogIndex> {
        self.is_damaged.then_some(self.from)
    }

    pub fn retry(&mut self) {
        self.is_waiting = false;
    }
}
