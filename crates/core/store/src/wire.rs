//! A log entry as it travels between the members of a cluster: a header, then its three sections as
//! in the log, without padding. The sections are sent without a copy, and keep their checksums.
//!
//! ```text
//! header, 60 bytes
//!  0  1  version = 1               32  4  bytes of heads
//!  1  1  kind                      36  4  CRC of heads
//!  2  1  shard                     40  4  bytes of facts
//!  3  1  1: it may have keys       44  4  CRC of facts
//!  4  4  messages                  48  4  count of facts
//!  8  8  term                      52  4  bytes of records
//! 16  8  index                     56  4  CRC of bytes 0..56
//! 24  8  time
//! ```

use std::borrow::Cow;
use std::fmt;

use crate::format::{LogEntryHeader, LogEntryKind, VERSION, crc, u32_at, u64_at};
use crate::ids::{LogIndex, LogShard};
use crate::log_entry::{
    LOG_ENTRY_BYTES_MAX, LOG_ENTRY_MESSAGES_MAX, LogEntry, RECORD_BYTES_MAX, RecordHeads, verify,
};

pub const WIRE_HEADER_BYTES: usize = 60;
/// The largest entry with its header.
pub const WIRE_ENTRY_BYTES_MAX: usize = WIRE_HEADER_BYTES + LOG_ENTRY_BYTES_MAX;
const CRC_AT: usize = WIRE_HEADER_BYTES - 4;

/// Why bytes from a peer are not a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadWireEntry(pub &'static str);

impl fmt::Display for BadWireEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for BadWireEntry {}

impl LogEntry {
    /// On the wire, [`LogEntry::sections`] follow it.
    pub fn wire_header(&self) -> [u8; WIRE_HEADER_BYTES] {
        let header = self.unplaced_header();
        let mut b = [0; WIRE_HEADER_BYTES];
        b[..4].copy_from_slice(&[VERSION, header.kind, header.shard, self.has_keys().into()]);
        b[4..8].copy_from_slice(&u32::from(header.messages).to_le_bytes());
        b[8..16].copy_from_slice(&header.term.to_le_bytes());
        b[16..24].copy_from_slice(&header.index.to_le_bytes());
        b[24..32].copy_from_slice(&header.time.to_le_bytes());
        b[32..36].copy_from_slice(&header.heads_bytes.to_le_bytes());
        b[36..40].copy_from_slice(&header.heads_crc.to_le_bytes());
        b[40..44].copy_from_slice(&header.facts_bytes.to_le_bytes());
        b[44..48].copy_from_slice(&header.facts_crc.to_le_bytes());
        b[48..52].copy_from_slice(&header.facts.to_le_bytes());
        b[52..56].copy_from_slice(&header.records_bytes.to_le_bytes());
        let sum = crc(&b[..CRC_AT]);
        b[CRC_AT..].copy_from_slice(&sum.to_le_bytes());
        b
    }

    /// The bytes of header and sections.
    pub fn wire_bytes(&self) -> usize {
        WIRE_HEADER_BYTES + self.sections_bytes()
    }

    /// Decodes exactly one entry. Every limit and checksum is verified before anything is allocated.
    pub fn from_wire(bytes: &[u8]) -> Result<LogEntry, BadWireEntry> {
        decode(bytes.into(), 0).map_err(BadWireEntry)
    }

    /// Like [`LogEntry::from_wire`], for the bytes from `offset` on. The entry keeps an owned buffer.
    pub fn from_wire_at(buffer: Cow<'_, [u8]>, offset: usize) -> Result<LogEntry, BadWireEntry> {
        decode(buffer, offset).map_err(BadWireEntry)
    }
}

fn decode(buffer: Cow<'_, [u8]>, offset: usize) -> Result<LogEntry, &'static str> {
    let bytes = buffer.get(offset..).unwrap_or_default();
    let (b, body) = bytes
        .split_first_chunk::<WIRE_HEADER_BYTES>()
        .ok_or("the log entry is shorter than its header")?;
    let header = decode_header(b)?;
    let kind = LogEntryKind::from_disk(header.kind)
        .filter(|kind| kind.is_appendable())
        .ok_or("log entries of this kind are not replicated")?;
    if body.len() > LOG_ENTRY_BYTES_MAX {
        return Err("the log entry is too large");
    }
    let sections = [header.heads_bytes, header.facts_bytes, header.records_bytes];
    if sections.map(u64::from).iter().sum::<u64>() != body.len() as u64 {
        return Err("the log entry does not have the length that its header states");
    }
    verify(&header, body)?;
    let rest = &body[..header.heads_bytes as usize];
    for (slot, head) in (RecordHeads { rest }).enumerate() {
        if usize::from(head.slot.number()) != slot {
            return Err("the log entry lacks a message");
        }
        if head.record_bytes as usize > RECORD_BYTES_MAX {
            return Err("a record is too large");
        }
    }
    let has_keys = b[3] == 1;
    LogEntry::from_sections(
        &header,
        kind,
        (buffer, offset + WIRE_HEADER_BYTES),
        has_keys,
    )
    .ok_or("the sections of the log entry contradict its header")
}

fn decode_header(b: &[u8; WIRE_HEADER_BYTES]) -> Result<LogEntryHeader, &'static str> {
    if u32_at(b, CRC_AT) != crc(&b[..CRC_AT]) {
        return Err("the checksum of the log entry header is wrong");
    }
    if b[0] != VERSION || b[3] > 1 {
        return Err("the log entry is of an unknown version");
    }
    if b[2] >= LogShard::COUNT_MAX {
        return Err("the shard of the log entry does not exist");
    }
    if u32_at(b, 4) as usize > LOG_ENTRY_MESSAGES_MAX {
        return Err("the log entry has too many messages");
    }
    if !(1..LogIndex::MAX.number()).contains(&u64_at(b, 16)) {
        return Err("the index of the log entry is out of range");
    }
    Ok(LogEntryHeader {
        kind: b[1],
        shard: b[2],
        messages: u32_at(b, 4) as u16,
        term: u64_at(b, 8),
        index: u64_at(b, 16),
        time: u64_at(b, 24),
        heads_bytes: u32_at(b, 32),
        heads_crc: u32_at(b, 36),
        facts_bytes: u32_at(b, 40),
        facts_crc: u32_at(b, 44),
        facts: u32_at(b, 48),
        records_bytes: u32_at(b, 52),
        ..LogEntryHeader::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{LogTime, RecordSlot, Term};
    use crate::log_entry::LogEntryBuilder;

    fn encoded(entry: &LogEntry) -> Vec<u8> {
        [&entry.wire_header()[..], &entry.sections().concat()].concat()
    }

    fn sample() -> Vec<u8> {
        let mut builder = LogEntryBuilder::new();
        builder.push_record(&[b"one"]).unwrap();
        let slot = builder.push_record(&[b"two"]).unwrap();
        builder.set_meta(slot, b"queue").unwrap();
        builder.push_facts(b"fact").unwrap();
        builder.mark_keys();
        encoded(&builder.finish(LogIndex::new(9), LogShard::new(1), Term(2), LogTime(3)))
    }

    #[test]
    fn an_entry_comes_back_and_no_bit_or_length_may_change() {
        let mut bytes = sample();
        let entry = LogEntry::from_wire(&bytes).unwrap();
        assert_eq!(entry.record(RecordSlot::new(1)), Some(&b"two"[..]));
        assert_eq!((entry.term(), entry.time()), (Term(2), LogTime(3)));
        assert!(entry.has_keys());
        assert_eq!(encoded(&entry), bytes);
        assert_eq!(entry.wire_bytes(), bytes.len());
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(LogEntry::from_wire(&bytes).is_err(), "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        for length in 0..bytes.len() {
            assert!(LogEntry::from_wire(&bytes[..length]).is_err(), "{length}");
        }
        bytes.push(0);
        assert!(LogEntry::from_wire(&bytes).is_err());
    }

    #[test]
    fn an_entry_keeps_the_buffer_in_which_it_has_arrived() {
        let buffer = [&b"head"[..], &sample()].concat();
        let place = buffer.as_ptr_range();
        let entry = LogEntry::from_wire_at(buffer.into(), 4).unwrap();
        assert_eq!(encoded(&entry), sample());
        let record = entry.record(RecordSlot::new(1)).unwrap();
        assert!(record == b"two" && place.contains(&record.as_ptr()));
    }

    #[test]
    fn values_out_of_range_are_refused_in_spite_of_right_checksums() {
        let second_head = WIRE_HEADER_BYTES + 16;
        for (at, value, refusal) in [
            (0, 2, "unknown version"),
            (1, LogEntryKind::Truncate as u8, "not replicated"),
            (1, LogEntryKind::Seal as u8, "not replicated"),
            (1, LogEntryKind::Compacted as u8, "not replicated"),
            (2, 127, "shard"),
            (6, 1, "too many messages"),
            (16, 0, "index"),
            (23, 1, "index"),
            (55, 255, "length"),
            (second_head, 2, "lacks a message"),
        ] {
            let mut bytes = sample();
            bytes[at] = value;
            let heads = crc(&bytes[WIRE_HEADER_BYTES..][..u32_at(&bytes, 32) as usize]);
            bytes[36..40].copy_from_slice(&heads.to_le_bytes());
            let sum = crc(&bytes[..CRC_AT]);
            bytes[CRC_AT..WIRE_HEADER_BYTES].copy_from_slice(&sum.to_le_bytes());
            let BadWireEntry(what) = LogEntry::from_wire(&bytes).unwrap_err();
            assert!(what.contains(refusal), "byte {at}: {what}");
        }
    }
}
