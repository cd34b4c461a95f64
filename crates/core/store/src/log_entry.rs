//! A log entry in memory: built once when messages arrive, then shared by the log writer and the
//! tail cache.

mod builder;

use std::borrow::Cow;
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock};

use crate::format::{
    HEAD_BYTES, LOG_ENTRY_HEADER_BYTES, LogEntryHeader, LogEntryKind, crc, log_entry_bytes, u32_at,
};
use crate::ids::{EntryStamp, LogIndex, LogShard, LogTime, NodeId, RecordSlot, SegmentKey, Term};
use crate::late_records::LateRecords;
use crate::loaded_record::RecordBuffer;
pub use builder::{LOG_ENTRY_BYTES_GOAL, LogEntryBuilder, LogEntryFull};

/// A slot has 12 bits.
pub const LOG_ENTRY_MESSAGES_MAX: usize = 4096;
/// The largest record. It has room for the largest body that a front end accepts (511 MB), its properties
/// (16 MB), and what the broker adds to a dead letter.
pub const RECORD_BYTES_MAX: usize = 576 << 20;
/// All sections of an entry together.
pub const LOG_ENTRY_BYTES_MAX: usize = 1 << 30;

/// A finished entry; clones share its memory.
#[derive(Clone)]
pub struct LogEntry(Arc<LogEntryInner>);

struct LogEntryInner {
    kind: LogEntryKind,
    shard: LogShard,
    term: Term,
    index: LogIndex,
    time: LogTime,
    messages: u16,
    fact_count: u32,
    has_keys: bool,
    facts_crc: u32,
    heads_bytes: usize,
    /// Until `heads` is set.
    unchecked_heads: Mutex<Vec<u8>>,
    /// Whoever needs them first computes the checksums. Mostly that is the log thread, not the owner of the store.
    heads: OnceLock<CheckedHeads>,
    facts: Vec<u8>,
    /// Empty if `late` has them.
    records: Vec<u8>,
    late: Option<Box<LateRecords>>,
    /// Without the padding.
    records_bytes: usize,
    /// Unused bytes at the start of `records`.
    padding: usize,
    /// By slot; slots that compaction removed have [`RecordSpan::ABSENT`].
    spans: Vec<RecordSpan>,
}

/// The heads with the checksums of their records, and their own.
struct CheckedHeads {
    bytes: Vec<u8>,
    crc: u32,
}

impl LogEntryInner {
    /// The padding and the records.
    #[inline]
    fn buffer(&self) -> &[u8] {
        match &self.late {
            None => &self.records,
            Some(late) => late.filled(),
        }
    }

    fn records(&self) -> &[u8] {
        &self.buffer()[self.padding..]
    }

    fn heads(&self) -> &CheckedHeads {
        self.heads.get_or_init(|| {
            let unchecked = self.unchecked_heads.lock();
            let mut bytes = std::mem::take(&mut *unchecked.expect("it is locked once"));
            let (mut at, buffer) = (0, self.buffer());
            for span in &self.spans {
                let record = &buffer[span.start as usize..][..span.length as usize];
                bytes[at + 8..at + 12].copy_from_slice(&crc(record).to_le_bytes());
                at += HEAD_BYTES + u32_at(&bytes, at + 12) as usize;
            }
            let crc = crc(&bytes);
            CheckedHeads { bytes, crc }
        })
    }
}

/// The records.
impl AsRef<[u8]> for LogEntryInner {
    fn as_ref(&self) -> &[u8] {
        self.buffer()
    }
}

#[derive(Clone, Copy)]
struct RecordSpan {
    start: u32,
    length: u32,
}

impl RecordSpan {
    const ABSENT: RecordSpan = RecordSpan {
        start: u32::MAX,
        length: 0,
    };
}

/// The head of one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHead<'a> {
    pub slot: RecordSlot,
    pub flags: u8,
    pub meta: &'a [u8],
    pub record_bytes: u32,
    pub record_crc: u32,
}

impl RecordHead<'_> {
    /// Appends the head with its meta to a heads section.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.slot.number().to_le_bytes());
        out.extend_from_slice(&[self.flags, 0]);
        out.extend_from_slice(&self.record_bytes.to_le_bytes());
        out.extend_from_slice(&self.record_crc.to_le_bytes());
        out.extend_from_slice(&(self.meta.len() as u32).to_le_bytes());
        out.extend_from_slice(self.meta);
    }
}

impl LogEntry {
    pub fn kind(&self) -> LogEntryKind {
        self.0.kind
    }

    pub fn shard(&self) -> LogShard {
        self.0.shard
    }

    pub fn term(&self) -> Term {
        self.0.term
    }

    pub fn index(&self) -> LogIndex {
        self.0.index
    }

    pub fn time(&self) -> LogTime {
        self.0.time
    }

    pub fn stamp(&self) -> EntryStamp {
        let LogEntryInner {
            index, term, time, ..
        } = *self.0;
        EntryStamp { index, term, time }
    }

    pub fn messages(&self) -> usize {
        self.0.messages as usize
    }

    /// The heads of all messages, in slot order.
    pub fn heads(&self) -> RecordHeads<'_> {
        RecordHeads {
            rest: &self.0.heads().bytes,
        }
    }

    /// All facts in the order they were pushed.
    pub fn facts(&self) -> &[u8] {
        &self.0.facts
    }

    pub fn fact_count(&self) -> usize {
        self.0.fact_count as usize
    }

    /// Some message may have search keys.
    pub(crate) fn has_keys(&self) -> bool {
        self.0.has_keys
    }

    pub fn record(&self, slot: RecordSlot) -> Option<&[u8]> {
        let span = self.0.spans.get(slot.number() as usize)?;
        self.0
            .buffer()
            .get(span.start as usize..)?
            .get(..span.length as usize)
    }

    /// Whether reading its sections would copy large bodies, or wait for the log thread to do that.
    pub fn is_being_filled(&self) -> bool {
        self.0.late.is_some() && self.0.heads.get().is_none()
    }

    /// The sum of the lengths of [`LogEntry::sections`].
    pub(crate) fn sections_bytes(&self) -> usize {
        self.0.heads_bytes + self.0.facts.len() + self.0.records_bytes
    }

    pub(crate) fn record_buffer(&self) -> RecordBuffer {
        self.0.clone()
    }

    /// The memory that this entry uses, for a cache's budget.
    pub fn memory_bytes(&self) -> usize {
        let inner = &*self.0;
        size_of::<LogEntryInner>()
            + inner.heads_bytes
            + inner.facts.capacity()
            + inner.records.capacity()
            + inner.late.as_ref().map_or(0, |_| inner.records_bytes)
            + inner.spans.capacity() * size_of::<RecordSpan>()
    }

    /// The bytes it takes in the log.
    pub fn disk_bytes(&self) -> u64 {
        let inner = &*self.0;
        log_entry_bytes(
            inner.heads_bytes as u64,
            inner.facts.len() as u64,
            inner.records_bytes as u64,
        )
    }

    /// Heads, facts and records, as in the log and on the wire.
    pub fn sections(&self) -> [&[u8]; 3] {
        [&self.0.heads().bytes, &self.0.facts, self.0.records()]
    }

    /// The header for the location that the entry is about to be written to.
    pub(crate) fn header(&self, place: LogEntryLocation) -> [u8; LOG_ENTRY_HEADER_BYTES] {
        LogEntryHeader {
            segment: place.segment.number,
            generation: place.segment.generation,
            position: place.position,
            synced: place.synced,
            node_tag: place.node.tag(),
            ..self.unplaced_header()
        }
        .encode()
    }

    /// The header without the fields of a location.
    #[inline]
    pub(crate) fn unplaced_header(&self) -> LogEntryHeader {
        let inner = &*self.0;
        LogEntryHeader {
            kind: inner.kind as u8,
            shard: inner.shard.number(),
            length: self.disk_bytes() as u32,
            term: inner.term.0,
            index: inner.index.number(),
            time: inner.time.0,
            messages: inner.messages,
            heads_bytes: inner.heads_bytes as u32,
            heads_crc: inner.heads().crc,
            facts_bytes: inner.facts.len() as u32,
            facts_crc: inner.facts_crc,
            facts: inner.fact_count,
            records_bytes: inner.records_bytes as u32,
            ..LogEntryHeader::default()
        }
    }

    /// Creates an entry that was read from disk. `body` holds the sections that `header` announces
    /// and has passed [`verify`].
    pub(crate) fn from_disk(
        header: &LogEntryHeader,
        kind: LogEntryKind,
        body: &[u8],
    ) -> Option<LogEntry> {
        LogEntry::from_sections(header, kind, (body.into(), 0), header.messages > 0)
    }

    /// The same, if it is known whether some message may have search keys. The sections begin at `offset`. An owned
    /// buffer is kept for the records.
    pub(crate) fn from_sections(
        header: &LogEntryHeader,
        kind: LogEntryKind,
        (buffer, offset): (Cow<'_, [u8]>, usize),
        has_keys: bool,
    ) -> Option<LogEntry> {
        let body = buffer.get(offset..)?;
        let (heads, rest) = body.split_at_checked(header.heads_bytes as usize)?;
        let (facts, rest) = rest.split_at_checked(header.facts_bytes as usize)?;
        let records = rest.get(..header.records_bytes as usize)?;
        let mut spans = Vec::with_capacity(header.messages as usize);
        let padding = match buffer {
            Cow::Borrowed(_) => 0,
            Cow::Owned(_) => buffer.len() - rest.len(),
        };
        let end = padding + records.len();
        let mut start = padding as u32;
        for head in (RecordHeads { rest: heads }) {
            spans.resize(head.slot.number() as usize, RecordSpan::ABSENT);
            spans.push(RecordSpan {
                start,
                length: head.record_bytes,
            });
            start = start.checked_add(head.record_bytes)?;
        }
        Some(LogEntry(Arc::new(LogEntryInner {
            kind,
            shard: header.shard()?,
            term: Term(header.term),
            index: header.index()?,
            time: LogTime(header.time),
            messages: header.messages,
            fact_count: header.facts,
            has_keys,
            facts_crc: header.facts_crc,
            heads_bytes: heads.len(),
            unchecked_heads: Mutex::default(),
            heads: OnceLock::from(CheckedHeads {
                bytes: heads.to_vec(),
                crc: header.heads_crc,
            }),
            facts: facts.to_vec(),
            late: None,
            records_bytes: records.len(),
            records: match buffer {
                Cow::Borrowed(_) => records.to_vec(),
                Cow::Owned(mut buffer) => {
                    buffer.truncate(end);
                    buffer
                }
            },
            padding,
            spans,
        })))
    }
}

impl fmt::Debug for LogEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LogEntryInner {
            kind,
            shard,
            index,
            messages,
            fact_count,
            ..
        } = &*self.0;
        write!(
            f,
            "{kind:?} {}/{} with {messages} messages, {fact_count} facts",
            shard.number(),
            index.number()
        )
    }
}

/// The location that an entry is written to.
#[derive(Clone, Copy)]
pub(crate) struct LogEntryLocation {
    pub node: NodeId,
    pub segment: SegmentKey,
    pub position: u64,
    pub synced: u64,
}

/// Iterates over a heads section; ends at the first invalid byte.
#[derive(Clone)]
pub struct RecordHeads<'a> {
    pub(crate) rest: &'a [u8],
}

impl<'a> Iterator for RecordHeads<'a> {
    type Item = RecordHead<'a>;

    fn next(&mut self) -> Option<RecordHead<'a>> {
        let (fixed, rest) = self.rest.split_at_checked(HEAD_BYTES)?;
        let (meta, rest) = rest.split_at_checked(u32_at(fixed, 12) as usize)?;
        let slot = u16::from_le_bytes([fixed[0], fixed[1]]);
        if slot as usize >= LOG_ENTRY_MESSAGES_MAX {
            return None;
        }
        self.rest = rest;
        Some(RecordHead {
            slot: RecordSlot::new(slot),
            flags: fixed[2],
            meta,
            record_bytes: u32_at(fixed, 4),
            record_crc: u32_at(fixed, 8),
        })
    }
}

/// Verifies all sections of an entry with a valid header; the error describes the damage.
pub(crate) fn verify(header: &LogEntryHeader, body: &[u8]) -> Result<(), &'static str> {
    let heads_end = header.heads_bytes as usize;
    let facts_end = heads_end + header.facts_bytes as usize;
    let records_end = facts_end + header.records_bytes as usize;
    let (Some(heads), Some(facts), Some(records)) = (
        body.get(..heads_end),
        body.get(heads_end..facts_end),
        body.get(facts_end..records_end),
    ) else {
        return Err("the sections of the log entry are longer than the entry");
    };
    if crc(heads) != header.heads_crc {
        return Err("the checksum of the message heads is wrong");
    }
    if crc(facts) != header.facts_crc {
        return Err("the checksum of the facts is wrong");
    }
    let mut walk = RecordHeads { rest: heads };
    let mut rest = records;
    let mut count = 0;
    let mut slot_min = 0;
    for head in walk.by_ref() {
        let Some((record, after)) = rest.split_at_checked(head.record_bytes as usize) else {
            return Err("a record is longer than the log entry");
        };
        if crc(record) != head.record_crc {
            return Err("the checksum of a record is wrong");
        }
        if head.slot.number() < slot_min {
            return Err("the slots of the log entry do not ascend");
        }
        slot_min = head.slot.number() + 1;
        rest = after;
        count += 1;
    }
    if !walk.rest.is_empty() || !rest.is_empty() || count != header.messages {
        return Err("the message heads do not match the log entry");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_holds_what_was_pushed() {
        let mut builder = LogEntryBuilder::new();
        let a = builder.push_record(&[b"he", b"", b"llo"]).unwrap();
        let b = builder.push_record(&[b"world"]).unwrap();
        builder.push_record(&[b"unwanted"]).unwrap();
        builder.pop_record();
        builder.set_meta(b, b"queue 7").unwrap();
        builder.set_flags(a, 3);
        builder.push_facts(b"fact").unwrap();
        builder.push_facts(b"s").unwrap();
        let entry = builder.finish(LogIndex::new(9), LogShard::new(1), Term(2), LogTime(3));
        assert_eq!(entry.record(a), Some(&b"hello"[..]));
        assert_eq!(entry.record(b), Some(&b"world"[..]));
        assert_eq!(entry.record(RecordSlot::new(2)), None);
        assert_eq!((entry.facts(), entry.fact_count()), (&b"facts"[..], 2));
        let heads: Vec<_> = entry
            .heads()
            .map(|h| (h.slot, h.flags, h.meta, h.record_bytes))
            .collect();
        assert_eq!(heads, [(a, 3, &b""[..], 5), (b, 0, &b"queue 7"[..], 5)]);
    }

    #[test]
    fn only_a_reader_of_the_records_fills_them() {
        let mut builder = LogEntryBuilder::new();
        let slot = builder.push_record(&[b"h\0\0\0o"]).unwrap();
        builder.fill_late(|records| records[1..4].copy_from_slice(b"ell"));
        let entry = builder.finish(LogIndex::new(9), LogShard::new(1), Term(2), LogTime(3));
        assert!(entry.disk_bytes() > 5 && entry.memory_bytes() > 5 && entry.wire_bytes() > 5);
        assert!(entry.is_being_filled());
        assert_eq!(entry.heads().next().unwrap().record_crc, crc(b"hello"));
        assert!(!entry.is_being_filled());
        assert_eq!(entry.record(slot), Some(&b"hello"[..]));
    }

    #[test]
    fn an_entry_takes_4096_messages() {
        let mut builder = LogEntryBuilder::new();
        for _ in 0..LOG_ENTRY_MESSAGES_MAX {
            assert!(!builder.is_full());
            builder.push_record(&[b"x"]).unwrap();
        }
        assert!(builder.is_full());
        assert_eq!(builder.push_record(&[b"x"]), Err(LogEntryFull));
    }
}
