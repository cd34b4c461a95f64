//! Builds a log entry from the messages and facts of one command batch.

use std::fmt;
use std::sync::{Arc, Mutex, OnceLock};

use super::{
    LOG_ENTRY_BYTES_MAX, LOG_ENTRY_MESSAGES_MAX, LogEntry, LogEntryInner, RECORD_BYTES_MAX,
    RecordSpan,
};
use crate::format::{HEAD_BYTES, LogEntryKind, crc};
use crate::ids::{EntryStamp, LogIndex, LogShard, LogTime, RecordSlot, Term};
use crate::late_records::{LateRecords, RecordFiller};
use crate::omissions::OmittedRecord;

/// From this size on, a builder reports that it is full, so that entries stay reasonable units of
/// work.
pub const LOG_ENTRY_BYTES_GOAL: usize = 4 << 20;
/// The metas of most records, each with one queue, fit into this space.
const META_BYTES_EXPECTED: usize = 16;

/// The record, meta or fact does not fit into this entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEntryFull;

impl fmt::Display for LogEntryFull {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the log entry is full")
    }
}

impl std::error::Error for LogEntryFull {}

#[derive(Clone, Copy, Default)]
struct RecordDraft {
    start: u32,
    length: u32,
    meta_start: u32,
    meta_length: u32,
    flags: u8,
}

impl RecordDraft {
    /// The head of the record without its checksum. Its meta follows.
    fn head(&self, slot: u16) -> [u8; HEAD_BYTES] {
        let mut head = [0; HEAD_BYTES];
        head[0..2].copy_from_slice(&slot.to_le_bytes());
        head[2] = self.flags;
        head[4..8].copy_from_slice(&self.length.to_le_bytes());
        head[12..16].copy_from_slice(&self.meta_length.to_le_bytes());
        head
    }
}

/// Collects the messages and facts of one command batch. Allocates per entry, not per message.
#[derive(Default)]
pub struct LogEntryBuilder {
    drafts: Vec<RecordDraft>,
    records: Vec<u8>,
    /// Unused bytes at the start of `records`.
    padding: usize,
    metas: Vec<u8>,
    facts: Vec<u8>,
    fact_count: u32,
    has_keys: bool,
    filler: Option<RecordFiller>,
}

impl LogEntry {
    /// A copy in which these records are empty, and have other metas.
    pub(crate) fn without(&self, mut omitted: Vec<OmittedRecord>) -> LogEntry {
        omitted.sort_unstable_by_key(|(slot, _)| slot.number());
        let mut builder = LogEntryBuilder {
            facts: self.0.facts.clone(),
            fact_count: self.0.fact_count,
            has_keys: self.0.has_keys,
            ..LogEntryBuilder::default()
        };
        for head in self.heads() {
            let found = omitted.binary_search_by_key(&head.slot.number(), |it| it.0.number());
            let (record, meta) = match found {
                Ok(at) => (&[][..], &omitted[at].1[..]),
                Err(_) => (self.record(head.slot).expect("it has a head"), head.meta),
            };
            let pushed = builder.push_record(&[record]);
            let pushed = pushed.and_then(|slot| builder.set_meta(slot, meta));
            pushed.expect("the copy is smaller");
            builder.set_flags(head.slot, head.flags);
        }
        let EntryStamp { index, term, time } = self.stamp();
        builder.finish_as(self.kind(), index, self.shard(), term, time)
    }
}

impl LogEntryBuilder {
    pub fn new() -> LogEntryBuilder {
        LogEntryBuilder::default()
    }

    /// Copies a record from its parts.
    pub fn push_record(&mut self, parts: &[&[u8]]) -> Result<RecordSlot, LogEntryFull> {
        let length: usize = parts.iter().map(|part| part.len()).sum();
        let fits = self.drafts.len() < LOG_ENTRY_MESSAGES_MAX
            && length <= RECORD_BYTES_MAX
            && self.bytes() + HEAD_BYTES + length <= LOG_ENTRY_BYTES_MAX;
        if !fits {
            return Err(LogEntryFull);
        }
        let start = self.records.len();
        self.records.reserve(length);
        for part in parts {
            self.records.extend_from_slice(part);
        }
        let slot = RecordSlot::new(self.drafts.len() as u16);
        self.drafts.push(RecordDraft {
            start: start as u32,
            length: length as u32,
            ..RecordDraft::default()
        });
        Ok(slot)
    }

    /// Takes consecutive records without copying them.
    ///
    /// # Panics
    /// If `sizes` do not add up to the length of `records`.
    pub fn with_records(
        records: Vec<u8>,
        sizes: impl Iterator<Item = u32>,
    ) -> Result<LogEntryBuilder, LogEntryFull> {
        LogEntryBuilder::with_padded_records((records, 0), sizes)
    }

    /// Like [`LogEntryBuilder::with_records`], for records behind `padding` bytes that are not stored.
    pub fn with_padded_records(
        (records, padding): (Vec<u8>, usize),
        sizes: impl Iterator<Item = u32>,
    ) -> Result<LogEntryBuilder, LogEntryFull> {
        let mut drafts = Vec::with_capacity(sizes.size_hint().0);
        let mut start = padding;
        for length in sizes {
            drafts.push(RecordDraft {
                start: start as u32,
                length,
                ..RecordDraft::default()
            });
            start += length as usize;
        }
        assert_eq!(
            start,
            records.len(),
            "the sizes of the records do not add up"
        );
        let builder = LogEntryBuilder {
            metas: Vec::with_capacity(drafts.len() * META_BYTES_EXPECTED),
            drafts,
            records,
            padding,
            ..LogEntryBuilder::default()
        };
        let fits = builder.drafts.len() <= LOG_ENTRY_MESSAGES_MAX
            && builder.bytes() <= LOG_ENTRY_BYTES_MAX;
        if fits { Ok(builder) } else { Err(LogEntryFull) }
    }

    /// The records are incomplete. Their first reader calls `fill` with them, which should be the log thread.
    pub fn fill_late(&mut self, fill: impl FnOnce(&mut [u8]) + Send + 'static) {
        self.filler = Some(Box::new(fill));
    }

    /// Removes the last record, for instance because no queue wants it.
    pub fn pop_record(&mut self) {
        if let Some(draft) = self.drafts.pop() {
            self.records.truncate(draft.start as usize);
        }
    }

    /// Sets the meta of a record, which names its queues; opaque here. Call it once per slot.
    #[inline]
    pub fn set_meta(&mut self, slot: RecordSlot, meta: &[u8]) -> Result<(), LogEntryFull> {
        if self.bytes() + meta.len() > LOG_ENTRY_BYTES_MAX {
            return Err(LogEntryFull);
        }
        let draft = &mut self.drafts[slot.number() as usize];
        draft.meta_start = self.metas.len() as u32;
        draft.meta_length = meta.len() as u32;
        self.metas.extend_from_slice(meta);
        Ok(())
    }

    /// Opaque here.
    pub fn set_flags(&mut self, slot: RecordSlot, flags: u8) {
        self.drafts[slot.number() as usize].flags = flags;
    }

    /// Some message has search keys; see [`crate::KeyExtractor`].
    pub fn mark_keys(&mut self) {
        self.has_keys = true;
    }

    /// Appends one fact; all facts are read back as one byte string.
    pub fn push_facts(&mut self, fact: &[u8]) -> Result<(), LogEntryFull> {
        if self.bytes() + fact.len() > LOG_ENTRY_BYTES_MAX {
            return Err(LogEntryFull);
        }
        self.facts.extend_from_slice(fact);
        self.fact_count += 1;
        Ok(())
    }

    /// A record of the unfinished entry.
    ///
    /// # Panics
    /// If the slot was not pushed.
    pub fn record(&self, slot: RecordSlot) -> &[u8] {
        let draft = &self.drafts[slot.number() as usize];
        &self.records[draft.start as usize..][..draft.length as usize]
    }

    pub fn messages(&self) -> usize {
        self.drafts.len()
    }

    pub fn is_empty(&self) -> bool {
        self.drafts.is_empty() && self.fact_count == 0
    }

    /// The command batch should finish this entry and start another.
    pub fn is_full(&self) -> bool {
        self.drafts.len() >= LOG_ENTRY_MESSAGES_MAX || self.bytes() >= LOG_ENTRY_BYTES_GOAL
    }

    /// The bytes of all sections so far.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.records.len() - self.padding
            + self.metas.len()
            + self.facts.len()
            + self.drafts.len() * HEAD_BYTES
    }

    /// Finishes a batch of messages and facts.
    pub fn finish(self, index: LogIndex, shard: LogShard, term: Term, time: LogTime) -> LogEntry {
        self.finish_as(LogEntryKind::Batch, index, shard, term, time)
    }

    /// Finishes an entry of another kind, for instance a machine version, whose content is in its
    /// facts.
    pub fn finish_as(
        self,
        kind: LogEntryKind,
        index: LogIndex,
        shard: LogShard,
        term: Term,
        time: LogTime,
    ) -> LogEntry {
        let mut heads = Vec::with_capacity(self.drafts.len() * HEAD_BYTES + self.metas.len());
        let mut spans = Vec::with_capacity(self.drafts.len());
        for (slot, draft) in self.drafts.iter().enumerate() {
            heads.extend_from_slice(&draft.head(slot as u16));
            let meta = &self.metas[draft.meta_start as usize..][..draft.meta_length as usize];
            heads.extend_from_slice(meta);
            spans.push(RecordSpan {
                start: draft.start,
                length: draft.length,
            });
        }
        let mut records = self.records;
        if records.capacity() > records.len() * 2 {
            records.shrink_to_fit();
        }
        let records_bytes = records.len() - self.padding;
        let late = (self.filler).map(|fill| {
            Box::new(LateRecords::new(
                std::mem::take(&mut records),
                self.padding,
                fill,
            ))
        });
        LogEntry(Arc::new(LogEntryInner {
            kind,
            shard,
            term,
            index,
            time,
            messages: self.drafts.len() as u16,
            fact_count: self.fact_count,
            has_keys: self.has_keys,
            facts_crc: crc(&self.facts),
            heads_bytes: heads.len(),
            unchecked_heads: Mutex::new(heads),
            heads: OnceLock::new(),
            facts: self.facts,
            records,
            late,
            records_bytes,
            padding: self.padding,
            spans,
        }))
    }
}
