//! The waiting lazy entries whose records the owner may give up before they are written.
//!
//! Such a record is written without bytes, and with another meta. Its slot stays, and so do the other records of its
//! entry. The cache keeps the whole entry.

use std::collections::VecDeque;
use std::time::Instant;

use crate::ids::{RecordId, RecordSlot};
use crate::log_entry::LogEntry;
use crate::log_queue::LogJob;

/// A record that is not written, and the meta that its head gets instead.
pub(crate) type OmittedRecord = (RecordSlot, Vec<u8>);

/// In the order of the jobs.
#[derive(Default)]
pub(crate) struct Omissions(VecDeque<OmittableEntry>);

struct OmittableEntry {
    entry: LogEntry,
    /// Its place among the waiting jobs.
    job: usize,
    appended: Instant,
    /// So many of its records may be omitted.
    records: usize,
    omitted: Vec<OmittedRecord>,
    spared_bytes: u64,
}

impl Omissions {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn expect(&mut self, entry: LogEntry, job: usize, records: usize, now: Instant) {
        self.0.push_back(OmittableEntry {
            entry,
            job,
            appended: now,
            records,
            omitted: Vec::new(),
            spared_bytes: 0,
        });
    }

    /// Returns how many bytes the entry loses at least; `None` if it does not wait here.
    pub fn omit(&mut self, id: RecordId, meta: &[u8]) -> Option<u64> {
        let at = self.0.partition_point(|it| it.entry.index() < id.index());
        let waiting = self.0.get_mut(at)?;
        let entry = &waiting.entry;
        let is_repeated = waiting.omitted.iter().any(|(slot, _)| *slot == id.slot());
        if is_repeated || (entry.shard(), entry.index()) != (id.shard(), id.index()) {
            return None;
        }
        let bytes = entry.record(id.slot())?.len();
        waiting.omitted.push((id.slot(), meta.to_vec()));
        // The padding of the entry can grow by 7 bytes.
        let spared = bytes.saturating_sub(meta.len() + 7) as u64;
        waiting.spared_bytes += spared;
        Some(spared)
    }

    /// What this job and the later ones have lost.
    pub fn spared_from(&self, first: usize) -> u64 {
        let later = self.0.iter().rev().take_while(|it| it.job >= first);
        later.map(|it| it.spared_bytes).sum()
    }

    /// The first job with a record that may still be omitted, and when it was added.
    pub fn first_open(&self) -> Option<(usize, Instant)> {
        let open = self.0.iter().find(|it| it.omitted.len() < it.records)?;
        Some((open.job, open.appended))
    }

    /// These first jobs have left the queue. Adds their omissions to them.
    pub fn taken(&mut self, jobs: &mut [LogJob]) {
        while let Some(taken) = self.0.pop_front_if(|it| it.job < jobs.len()) {
            if !taken.omitted.is_empty() {
                jobs[taken.job] = LogJob::AppendWithout(taken.entry, taken.omitted);
            }
        }
        self.0.iter_mut().for_each(|it| it.job -= jobs.len());
    }
}
