//! Writes one segment again, with translated messages and facts.

use super::Translation;
use crate::disk::{Disk, write_at};
use crate::error::StoreError;
use crate::file_window::{FileWindow, LogEntryError, SegmentLocation};
use crate::format::{
    LogEntryHeader, LogEntryKind, SEGMENT_HEADER_BYTES, crc, encode_segment_header, log_entry_bytes,
};
use crate::ids::{LogTime, NodeId};
use crate::log_entry::{LogEntry, RecordHead};
use crate::log_writer::write_seal;
use crate::record_reader::refuse;
use crate::recovery::WINDOW_BYTES;
use crate::segment::LogSegment;

/// Returns the new segment, which is sealed and synced, and the number of its messages. A torn tail,
/// voided entries, truncations and the marks of the log are left out.
pub(super) fn copy_segment<T: Translation>(
    from: &dyn Disk,
    to: &dyn Disk,
    node: NodeId,
    old: &LogSegment,
    base: u64,
    translation: &T,
) -> Result<(LogSegment, u64), T::Error> {
    let at = SegmentLocation {
        node,
        key: old.key,
        base: old.base,
    };
    let name = at.file();
    let source = from.open(&name).map_err(StoreError::io(&name, "open"))?;
    let mut window = FileWindow::new(source, name.clone(), WINDOW_BYTES);
    let file = to.create(&name).map_err(StoreError::io(&name, "create"))?;
    let mut new = LogSegment::new(old.key, base);
    // The bytes before `new.end` that are not written yet.
    let mut buffer = encode_segment_header(node, old.key, base);
    let flush = |buffer: &mut Vec<u8>, end: u64| {
        let written = write_at(&*file, buffer, end - buffer.len() as u64);
        buffer.clear();
        written.map_err(StoreError::io(&name, "write"))
    };
    let (mut offset, mut messages, mut time) = (SEGMENT_HEADER_BYTES, 0, LogTime(0));
    while offset < old.seal.unwrap_or(old.end) {
        let read = at.entry(&mut window, offset);
        let (header, kind, body) = read.map_err(|broken| refuse(&at, offset, broken))?;
        let entry = LogEntry::from_disk(&header, kind, body).ok_or_else(|| {
            let what = "the sections of the log entry contradict its header";
            refuse(&at, offset, LogEntryError::Bad(what))
        })?;
        offset += u64::from(header.length);
        if !old.has(entry.shard(), entry.index()) {
            continue;
        }
        let length = push_entry(&mut buffer, &header, &entry, &new, translation)?;
        new.note(entry.shard(), entry.index(), length);
        messages += entry.messages() as u64;
        time = time.max(entry.time());
        if buffer.len() >= WINDOW_BYTES {
            flush(&mut buffer, new.end)?;
        }
    }
    flush(&mut buffer, new.end)?;
    let synced = new.end_position();
    write_seal(&*file, node, &mut new, synced, time)?;
    file.sync_data().map_err(StoreError::io(&name, "sync"))?;
    Ok((new, messages))
}

/// Appends the translated entry for the end of `segment`, and returns its length.
fn push_entry<T: Translation>(
    out: &mut Vec<u8>,
    header: &LogEntryHeader,
    entry: &LogEntry,
    segment: &LogSegment,
    translation: &T,
) -> Result<u64, T::Error> {
    let (mut heads, mut records) = (Vec::new(), Vec::new());
    for head in entry.heads() {
        let record = entry.record(head.slot).expect("every head has a record");
        let message = translation.message(head.meta, record)?;
        let head = RecordHead {
            meta: &message.meta,
            record_bytes: message.record.len() as u32,
            record_crc: crc(&message.record),
            ..head
        };
        head.encode(&mut heads);
        records.extend_from_slice(&message.record);
    }
    let facts = match entry.kind() == LogEntryKind::Batch {
        true => translation.facts(entry.index(), entry.facts())?,
        false => entry.facts().to_vec(),
    };
    let length = log_entry_bytes(heads.len() as u64, facts.len() as u64, records.len() as u64);
    let header = LogEntryHeader {
        length: length as u32,
        position: segment.end_position(),
        // The whole file is synced before it is used.
        synced: segment.end_position(),
        heads_bytes: heads.len() as u32,
        heads_crc: crc(&heads),
        facts_bytes: facts.len() as u32,
        facts_crc: crc(&facts),
        facts: header.facts.max(u32::from(!facts.is_empty())),
        records_bytes: records.len() as u32,
        ..*header
    };
    let end = out.len() + length as usize;
    for section in [&header.encode()[..], &heads, &facts, &records] {
        out.extend_from_slice(section);
    }
    out.resize(end, 0);
    Ok(length)
}
