//! Decodes a log entry from a peer. It is refused, or it encodes to the same bytes, and a log that
//! gets it recovers it unchanged.
//!
//! `options u8 | the entry on the wire`
//!
//! Unless the options say otherwise, all checksums are corrected first, so that the checks behind
//! them are tested as well.

use std::ops::Range;
use std::sync::Arc;

use store::{
    AppendDurability, EntryClass, LogEntry, NodeId, SimDisk, Store, StoreOptions, WIRE_HEADER_BYTES,
};

const LEAVE_CHECKSUMS: u8 = 1;

pub fn run(data: &[u8]) {
    decodes(data);
}

/// Whether the entry is accepted.
pub fn decodes(data: &[u8]) -> bool {
    let Some((options, bytes)) = data.split_first() else {
        return false;
    };
    let mut bytes = bytes.to_vec();
    if options & LEAVE_CHECKSUMS == 0 {
        mend(&mut bytes);
    }
    let Ok(entry) = LogEntry::from_wire(&bytes) else {
        return false;
    };
    assert_eq!(entry.wire_bytes(), bytes.len());
    assert_eq!(bytes[..WIRE_HEADER_BYTES], entry.wire_header());
    assert_eq!(bytes[WIRE_HEADER_BYTES..], entry.sections().concat());
    assert_eq!(entry.heads().count(), entry.messages());
    for head in entry.heads() {
        let length = entry.record(head.slot).map(<[u8]>::len);
        assert_eq!(length, Some(head.record_bytes as usize));
    }
    if entry.index().number() == 1 {
        store_and_recover(&entry);
    }
    true
}

fn store_and_recover(entry: &LogEntry) {
    let disk = SimDisk::new();
    let open = || {
        let mut options = StoreOptions::new(NodeId(1), Arc::new(|| {}));
        options.segment_bytes = 16 << 10;
        Store::open_manual(Arc::new(disk.clone()), options).expect("it is not damaged")
    };
    let (mut store, _) = open();
    let appended = store.append(entry.clone(), AppendDurability::Lazy, EntryClass::Ordinary);
    appended.expect("the disk has room");
    store.close().expect("the disk works");
    let found = open().1.replay.next().expect("it was synced");
    let found = found.expect("it is not damaged");
    assert_eq!((found.kind(), found.stamp()), (entry.kind(), entry.stamp()));
    assert_eq!(found.sections(), entry.sections());
}

/// CRC-32C.
fn crc(bytes: &[u8]) -> u32 {
    let shift = |sum: u32, _| (sum >> 1) ^ ((sum & 1) * 0x82f6_3b78);
    let add = |sum: u32, byte: &u8| (0..8).fold(sum ^ u32::from(*byte), shift);
    !bytes.iter().fold(u32::MAX, add)
}

fn number(bytes: &[u8], at: usize) -> usize {
    let found = bytes.get(at..).and_then(<[u8]>::first_chunk);
    found.map_or(0, |b| u32::from_le_bytes(*b) as usize)
}

/// Writes the checksum of the range `of` to `at`, if both exist.
fn sum(bytes: &mut [u8], at: usize, of: Range<usize>) {
    if let Some(sum) = bytes.get(of).map(crc)
        && let Some(place) = bytes.get_mut(at..at + 4)
    {
        place.copy_from_slice(&sum.to_le_bytes());
    }
}

/// Corrects the checksums, as far as the lengths are valid.
fn mend(bytes: &mut [u8]) {
    let facts = WIRE_HEADER_BYTES + number(bytes, 32);
    let records = facts + number(bytes, 40);
    let (mut head, mut record) = (WIRE_HEADER_BYTES, records);
    while head + 16 <= facts.min(bytes.len()) {
        let length = number(bytes, head + 4);
        sum(bytes, head + 8, record..record + length);
        record += length;
        head += 16 + number(bytes, head + 12);
    }
    sum(bytes, 36, WIRE_HEADER_BYTES..facts);
    sum(bytes, 44, facts..records);
    sum(bytes, 56, 0..56);
}
