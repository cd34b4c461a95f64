//! The checkpoint file: the root from which recovery finds everything else.
//!
//! ```text
//! header, 96 bytes                           body
//!  0  8  "TroikaCp"                          shards, 33 bytes each:
//!  8  4  version = 1, or 2                     u8 shard, u64 applied index, u64 low water,
//! 12  4  zero                                  u64 term, u64 time
//! 16 16  node id                             segments:
//! 32  8  sequence number, as in the name       u32 number, u32 generation,
//! 40  8  length of the file                    u64 base, u64 end, u64 offset of the seal or 0,
//! 48  8  replay from this log position         u32 ranges; each: u8 shard, u64 first, u64 last
//! 56  8  the log was synced up to here       pages: one bit per slot that the state names
//! 64  4  shards                              state: the owner's, opaque
//! 68  4  segments
//! 72  4  bytes of the page bitmap
//! 76  4  CRC of the body
//! 80  8  bytes of state
//! 88  4  zero
//! 92  4  CRC of bytes 0..92
//! ```
//!
//! *Low water* is the smallest index whose messages are still needed. Two checkpoints are kept;
//! files that neither needs are deleted. The older one is used when the newer is damaged. Term and
//! time are those of the applied entry.
//!
//! Version 2 has the same layout. A log gets it with its first membership or truncate entry, and
//! keeps it: its ranges may be shorter than those in the seals, and releases without clusters must
//! refuse it.

mod correction;
mod pieces;

use std::io::{self, IoSlice};

use crate::api::RecoveredCheckpoint;
use crate::disk::{Disk, DiskFile};
use crate::disk_account::DiskAccount;
use crate::error::{REMEDY_ROOT, StoreError, is_full};
use crate::format::{NumberReader, VERSION, crc, u32_at};
use crate::ids::{EntryStamp, LogIndex, LogShard, LogTime, NodeId, SegmentKey, Term};
use crate::page_file::PageSlotSet;
use crate::segment::{LogSegment, ShardRange};
use pieces::{CheckpointPieces, StateParts};

pub(crate) use pieces::StateUse;

/// No log gets this long, and sums of such positions do not overflow.
const POSITION_MAX: u64 = 1 << 60;
const HEADER_BYTES: usize = 96;
const REPLICATED_VERSION: u32 = 2;
pub(crate) const PREFIX: &str = "checkpoint-";

/// The position of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CheckpointShard {
    pub shard: LogShard,
    pub applied: LogIndex,
    pub low_water: LogIndex,
    pub term: Term,
    pub time: LogTime,
}

impl CheckpointShard {
    /// Of the applied entry.
    pub fn stamp(&self) -> EntryStamp {
        EntryStamp {
            index: self.applied,
            term: self.term,
            time: self.time,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct CheckpointFile {
    pub sequence: u64,
    /// The log has had a membership or a truncation.
    pub is_replicated: bool,
    pub replay_from: u64,
    pub synced_to: u64,
    pub shards: Vec<CheckpointShard>,
    /// Only the bounds of their ranges, without points.
    pub segments: Vec<LogSegment>,
    pub pages: PageSlotSet,
    pub state: Vec<u8>,
}

impl CheckpointFile {
    pub fn file(sequence: u64) -> String {
        format!("{PREFIX}{sequence:016x}")
    }

    /// Replay from the first segment, with everything needed: for a log without a checkpoint.
    pub fn before_all() -> CheckpointFile {
        CheckpointFile {
            sequence: 0,
            is_replicated: false,
            replay_from: 0,
            synced_to: 0,
            shards: Vec::new(),
            segments: Vec::new(),
            pages: PageSlotSet::default(),
            state: Vec::new(),
        }
    }

    /// The first segment that is replayed, and its base.
    pub fn replay_start(&self) -> (u32, u64) {
        let mut segments = self.segments.iter().rev();
        let first = segments.find(|segment| segment.base <= self.replay_from);
        first.map_or((1, 0), |segment| (segment.key.number, segment.base))
    }

    /// The sequence number in a file's name.
    pub fn sequence_of(name: &str) -> Option<u64> {
        let digits = name
            .strip_prefix(PREFIX)
            .filter(|digits| digits.len() == 16)?;
        let sequence = u64::from_str_radix(digits, 16).ok()?;
        // Counting up never reaches these numbers, and there must be numbers left to continue.
        (sequence < u64::MAX / 2).then_some(sequence)
    }

    pub fn applied(&self) -> Vec<(LogShard, LogIndex)> {
        self.shards
            .iter()
            .map(|row| (row.shard, row.applied))
            .collect()
    }

    /// The part that the owner of the store gets.
    pub fn recovered(&self, state: Vec<u8>) -> RecoveredCheckpoint {
        RecoveredCheckpoint {
            state,
            applied: self.applied(),
            stamps: self
                .shards
                .iter()
                .map(|row| (row.shard, row.stamp()))
                .collect(),
            pages: self.pages.iter().collect(),
        }
    }

    pub fn row(&self, shard: LogShard) -> Option<&CheckpointShard> {
        self.shards.iter().find(|row| row.shard == shard)
    }

    /// Whether the checkpoint lists this file.
    pub fn names(&self, key: SegmentKey) -> bool {
        self.segments.iter().any(|segment| segment.key == key)
    }

    /// Whether the checkpoint lists this file and still needs its contents.
    pub fn needs_file(&self, key: SegmentKey) -> bool {
        let mut segments = self.segments.iter();
        segments.any(|segment| segment.key == key && self.needs_segment(segment))
    }

    /// Whether the segment may grow or holds messages that may still be needed.
    pub fn needs_segment(&self, segment: &LogSegment) -> bool {
        let mut ranges = segment.ranges.iter();
        segment.seal.is_none() || ranges.any(|range| self.needs(range.shard, range.last))
    }

    /// Whether messages of the shard at or below `last` may still be needed.
    pub fn needs(&self, shard: LogShard, last: LogIndex) -> bool {
        last >= self.row(shard).map_or(LogIndex::ZERO, |row| row.low_water)
    }

    /// What is between the header and the state.
    fn encode_body(&self) -> Vec<u8> {
        let mut body = Vec::new();
        for row in &self.shards {
            body.push(row.shard.number());
            body.extend_from_slice(&row.applied.number().to_le_bytes());
            body.extend_from_slice(&row.low_water.number().to_le_bytes());
            body.extend_from_slice(&row.term.0.to_le_bytes());
            body.extend_from_slice(&row.time.0.to_le_bytes());
        }
        for segment in &self.segments {
            body.extend_from_slice(&segment.key.number.to_le_bytes());
            body.extend_from_slice(&segment.key.generation.to_le_bytes());
            body.extend_from_slice(&segment.base.to_le_bytes());
            body.extend_from_slice(&segment.end.to_le_bytes());
            body.extend_from_slice(&segment.seal.unwrap_or(0).to_le_bytes());
            body.extend_from_slice(&(segment.ranges.len() as u32).to_le_bytes());
            segment
                .ranges
                .iter()
                .for_each(|range| range.encode_bounds(&mut body));
        }
        body.extend_from_slice(self.pages.as_bytes());
        body
    }

    /// `sum` is the checksum of the body and the state.
    fn encode_header(
        &self,
        node: NodeId,
        body_bytes: usize,
        state_bytes: usize,
        sum: u32,
    ) -> Vec<u8> {
        let length = HEADER_BYTES + body_bytes + state_bytes;
        let mut b = Vec::with_capacity(HEADER_BYTES);
        b.extend_from_slice(b"TroikaCp");
        let version = match self.is_replicated {
            true => REPLICATED_VERSION,
            false => u32::from(VERSION),
        };
        b.extend_from_slice(&version.to_le_bytes());
        b.extend_from_slice(&[0; 4]);
        b.extend_from_slice(&node.0.to_le_bytes());
        b.extend_from_slice(&self.sequence.to_le_bytes());
        b.extend_from_slice(&(length as u64).to_le_bytes());
        b.extend_from_slice(&self.replay_from.to_le_bytes());
        b.extend_from_slice(&self.synced_to.to_le_bytes());
        b.extend_from_slice(&(self.shards.len() as u32).to_le_bytes());
        b.extend_from_slice(&(self.segments.len() as u32).to_le_bytes());
        b.extend_from_slice(&(self.pages.as_bytes().len() as u32).to_le_bytes());
        b.extend_from_slice(&sum.to_le_bytes());
        b.extend_from_slice(&(state_bytes as u64).to_le_bytes());
        b.extend_from_slice(&[0; 4]);
        let sum = crc(&b);
        b.extend_from_slice(&sum.to_le_bytes());
        b
    }

    /// `bytes` end before the state, which stays empty. `sum` is the checksum of all that follows the header.
    fn decode(
        bytes: &[u8],
        file_bytes: u64,
        sum: u32,
        node: NodeId,
        sequence: u64,
    ) -> Result<CheckpointFile, CheckpointDamage> {
        let Some(header) = bytes.get(..HEADER_BYTES) else {
            return Err(CheckpointDamage::Bad("the file is shorter than its header"));
        };
        if header[..8] != *b"TroikaCp" || u32_at(header, 92) != crc(&header[..92]) {
            return Err(CheckpointDamage::Bad("the checksum of the header is wrong"));
        }
        if ![u32::from(VERSION), REPLICATED_VERSION].contains(&u32_at(header, 8)) {
            return Err(CheckpointDamage::Version(u32_at(header, 8)));
        }
        if sum != u32_at(header, 76) {
            return Err(CheckpointDamage::Bad("the checksum of the body is wrong"));
        }
        Self::parse(bytes, file_bytes, node, sequence).ok_or(CheckpointDamage::Bad(
            "the contents contradict the header or belong to another node",
        ))
    }

    fn parse(bytes: &[u8], file_bytes: u64, node: NodeId, sequence: u64) -> Option<CheckpointFile> {
        let mut cut = NumberReader(bytes);
        cut.bytes(16)?;
        let owned = cut.u128()? == node.0 && cut.u64()? == sequence;
        let whole = cut.u64()? == file_bytes;
        let (replay_from, synced_to) = (cut.u64()?, cut.u64()?);
        let (shard_count, segment_count) = (cut.u32()?, cut.u32()?);
        let page_bytes = cut.u32()? as usize;
        cut.u32()?;
        let state_bytes = cut.u64()?;
        cut.u64()?;
        let mut shards = Vec::new();
        for _ in 0..shard_count {
            shards.push(CheckpointShard {
                shard: LogShard::from_disk(cut.u8()?)?,
                applied: LogIndex::from_disk(cut.u64()?)?,
                low_water: LogIndex::from_disk(cut.u64()?)?,
                term: Term(cut.u64()?),
                time: LogTime(cut.u64()?),
            });
        }
        let mut segments = Vec::new();
        for _ in 0..segment_count {
            let key = SegmentKey::from_disk(cut.u32()?, cut.u32()?)?;
            let mut position = || cut.u64().filter(|it| *it <= POSITION_MAX);
            let mut segment = LogSegment::new(key, position()?);
            segment.end = position()?;
            segment.seal = Some(cut.u64()?).filter(|offset| *offset > 0);
            for _ in 0..cut.u32()? {
                segment.ranges.push(ShardRange::decode_bounds(&mut cut)?);
            }
            segments.push(segment);
        }
        let pages = PageSlotSet::from_bytes(cut.bytes(page_bytes)?);
        let has_state = state_bytes.checked_add(bytes.len() as u64) == Some(file_bytes);
        (owned && whole && has_state && cut.0.is_empty()).then_some(CheckpointFile {
            sequence,
            is_replicated: u32_at(bytes, 8) == REPLICATED_VERSION,
            replay_from,
            synced_to,
            shards,
            segments,
            pages,
            state: Vec::new(),
        })
    }

    /// On return, the file and its name are durable.
    pub fn write(&self, disk: &dyn Disk, node: NodeId) -> Result<(), StoreError> {
        let state = |out: &mut dyn FnMut(&[u8])| out(&self.state);
        self.write_with(disk, node, &state, &DiskAccount::default())
            .map(drop)
    }

    /// Like [`CheckpointFile::write`], with a state that is not in memory. Returns its size.
    pub fn write_with(
        &self,
        disk: &dyn Disk,
        node: NodeId,
        state: StateParts<'_>,
        account: &DiskAccount,
    ) -> Result<usize, StoreError> {
        let name = CheckpointFile::file(self.sequence);
        replace_file(disk, &name, |file| {
            self.write_pieces(file, node, state, account)
        })
    }

    /// Reads and verifies a checkpoint. An unknown version is an error at once; damage is returned
    /// to the caller, which may have an older checkpoint.
    pub fn read(
        disk: &dyn Disk,
        node: NodeId,
        sequence: u64,
    ) -> Result<Result<CheckpointFile, StoreError>, StoreError> {
        CheckpointFile::read_for(StateUse::Keep, disk, node, sequence)
    }

    /// Like [`CheckpointFile::read`]. A state that is only verified stays empty.
    pub fn read_for(
        usage: StateUse,
        disk: &dyn Disk,
        node: NodeId,
        sequence: u64,
    ) -> Result<Result<CheckpointFile, StoreError>, StoreError> {
        let file = CheckpointFile::file(sequence);
        let pieces = disk
            .open(&file)
            .and_then(|open| CheckpointPieces::read(&*open, usage))
            .map_err(StoreError::io(&file, "read"))?;
        match pieces.decode(node, sequence) {
            Ok(checkpoint) => Ok(Ok(checkpoint)),
            Err(CheckpointDamage::Version(version)) => {
                let what = format!("a checkpoint of version {version}");
                Err(StoreError::Unsupported {
                    file,
                    offset: 8,
                    what,
                })
            }
            Err(CheckpointDamage::Bad(what)) => Ok(Err(StoreError::Corrupt {
                file,
                offset: 0,
                what: what.to_owned(),
                remedy: REMEDY_ROOT,
            })),
        }
    }
}

enum CheckpointDamage {
    Bad(&'static str),
    Version(u32),
}

/// Writes a file of the data directory atomically and durably.
pub(crate) fn write_whole(disk: &dyn Disk, name: &str, parts: &[&[u8]]) -> Result<(), StoreError> {
    let mut slices: Vec<_> = parts.iter().map(|part| IoSlice::new(part)).collect();
    replace_file(disk, name, |file| file.write_vectored_at(&mut slices, 0))
}

/// Like [`write_whole`], with a function that fills the empty file.
fn replace_file<T>(
    disk: &dyn Disk,
    name: &str,
    fill: impl FnOnce(&dyn DiskFile) -> io::Result<T>,
) -> Result<T, StoreError> {
    let draft = format!("{name}.tmp");
    let there = disk.list("").map_err(StoreError::io("", "list"))?;
    if there.contains(&draft) {
        disk.remove(&draft)
            .map_err(StoreError::io(&draft, "remove"))?;
    }
    let file = disk
        .create(&draft)
        .map_err(StoreError::io(&draft, "create"))?;
    let filled = fill(&*file);
    if filled.as_ref().is_err_and(is_full) {
        disk.remove(&draft)
            .map_err(StoreError::io(&draft, "remove"))?;
    }
    let filled = filled.map_err(StoreError::io(&draft, "write"))?;
    file.sync_data().map_err(StoreError::io(&draft, "sync"))?;
    disk.rename(&draft, name)
        .map_err(StoreError::io(name, "rename a draft to"))?;
    disk.sync_dir("").map_err(StoreError::io("", "sync"))?;
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::PageFileSlot;

    #[test]
    fn a_checkpoint_comes_back_and_no_bit_of_it_may_change() {
        let mut segment = LogSegment::new(SegmentKey::uncompacted(2), 5000);
        segment.note(LogShard::new(0), LogIndex::new(10), 500);
        segment.seal = Some(4700);
        let row = CheckpointShard {
            shard: LogShard::new(0),
            applied: LogIndex::new(12),
            low_water: LogIndex::new(3),
            term: Term(1),
            time: LogTime(99),
        };
        let checkpoint = CheckpointFile {
            sequence: 7,
            is_replicated: false,
            replay_from: 1,
            synced_to: 2,
            shards: vec![row],
            segments: vec![segment, LogSegment::new(SegmentKey::uncompacted(3), 9000)],
            pages: [PageFileSlot(3), PageFileSlot(70)].into_iter().collect(),
            state: b"the ledger".to_vec(),
        };
        let whole = |checkpoint: &CheckpointFile| {
            let (body, state) = (checkpoint.encode_body(), &checkpoint.state[..]);
            let sum = crate::format::crc_of(&[&body, state]);
            let header = checkpoint.encode_header(NodeId(5), body.len(), state.len(), sum);
            [&header[..], &body, state].concat()
        };
        let decode = |bytes: &[u8], node| {
            CheckpointPieces::begin(bytes, bytes.len() as u64, StateUse::Keep).decode(node, 7)
        };
        let mut bytes = whole(&checkpoint);
        let read = decode(&bytes, NodeId(5)).ok().unwrap();
        assert_eq!(whole(&read), bytes);
        assert_eq!(
            read.pages.iter().collect::<Vec<_>>(),
            [PageFileSlot(3), PageFileSlot(70)]
        );
        assert!(decode(&bytes, NodeId(6)).is_err());
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(&bytes, NodeId(5)).is_err(), "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }
}
