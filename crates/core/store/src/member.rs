//! The file `member`: who this node is in its cluster, and whom it has voted for. It is never part
//! of a backup or a copy.
//!
//! ```text
//! two slots, at offsets 0 and 4096; the file has 8192 bytes
//!  0  8  "TroikaMb"                56  8  number of the member
//!  8  4  version = 1               64  8  term
//! 12  4  election time-out, ms     72  8  vote
//! 16  8  count of writes           80  8  index of the last applied membership entry
//! 24 16  cluster id                88  4  CRC of bytes 0..88
//! 40 16  id of the member         92  4  0, or if it is alone that CRC with its lowest bit set
//!
//! a witness:
//!  0  8  "TroikaWt"                96  8  term of that entry
//! 88  8  index of its entry       104  4  CRC of bytes 0..104
//! ```
//!
//! A record is written to both slots in place, and each is synced in turn. So a crash tears at most
//! one of them, damage to one cannot bring back an older vote, and the file never grows. A
//! start takes the newer valid slot and writes both again.

use std::io;
use std::sync::Arc;

use crate::checkpoint::write_whole;
use crate::disk::{Disk, DiskFile, write_at};
use crate::error::StoreError;
use crate::format::{NumberReader, VERSION, crc};

/// The name in the data directory.
pub const FILE: &str = "member";
const MAGIC: [u8; 8] = *b"TroikaMb";
const WITNESS_MAGIC: [u8; 8] = *b"TroikaWt";
const BLOCK_BYTES: usize = 4096;
const CRC_AT: usize = 88;
const WITNESS_CRC_AT: usize = 104;
const REMEDY: &str = "move the data directory away and start this node with an empty one: it \
     joins its cluster as a new member";

/// What a member must remember outside its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberRecord {
    pub cluster: u128,
    /// Random; no other data directory has it.
    pub id: u128,
    /// The index of the entry that added this member.
    pub number: u64,
    pub term: u64,
    /// The number of the member that got the vote in `term`; 0: none.
    pub vote: u64,
    pub election_timeout_ms: u32,
    /// The index of the last membership entry that was applied.
    pub applied_membership: u64,
    /// It may commit without the other member of its pair.
    pub is_alone: bool,
    /// Only a witness has it, and has no log.
    pub witnessed: Option<WitnessedEntry>,
}

/// The last entry that a leader has told a witness of. All zero: none yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WitnessedEntry {
    pub index: u64,
    pub term: u64,
}

/// The record of a data directory; `None` if it is no member. Changes nothing.
pub fn read(disk: &dyn Disk) -> Result<Option<MemberRecord>, StoreError> {
    Ok(MemberFile::open(disk)?.map(|file| file.record()))
}

/// Makes a closed data directory a member, atomically and durably. Replaces an earlier record.
pub fn create(disk: &dyn Disk, record: &MemberRecord) -> Result<(), StoreError> {
    let slot = MemberSlot {
        writes: 0,
        record: *record,
    };
    let block = slot.encode();
    disk.create_dir("").map_err(StoreError::io("", "make"))?;
    write_whole(disk, FILE, &[&block, &block])
}

/// Removes the file from a closed data directory durably, if it is there.
pub fn remove(disk: &dyn Disk) -> Result<(), StoreError> {
    match disk.remove(FILE).and_then(|()| disk.sync_dir("")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(StoreError::io(FILE, "remove")),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct MemberSlot {
    writes: u64,
    record: MemberRecord,
}

impl MemberSlot {
    fn encode(&self) -> Vec<u8> {
        let record = &self.record;
        let mut b = Vec::with_capacity(BLOCK_BYTES);
        b.extend_from_slice(&record.witnessed.map_or(MAGIC, |_| WITNESS_MAGIC));
        b.extend_from_slice(&u32::from(VERSION).to_le_bytes());
        b.extend_from_slice(&record.election_timeout_ms.to_le_bytes());
        b.extend_from_slice(&self.writes.to_le_bytes());
        b.extend_from_slice(&record.cluster.to_le_bytes());
        b.extend_from_slice(&record.id.to_le_bytes());
        b.extend_from_slice(&record.number.to_le_bytes());
        b.extend_from_slice(&record.term.to_le_bytes());
        b.extend_from_slice(&record.vote.to_le_bytes());
        b.extend_from_slice(&record.applied_membership.to_le_bytes());
        if let Some(entry) = record.witnessed {
            b.extend_from_slice(&entry.index.to_le_bytes());
            b.extend_from_slice(&entry.term.to_le_bytes());
        }
        let sum = crc(&b);
        b.extend_from_slice(&sum.to_le_bytes());
        if record.is_alone {
            b.extend_from_slice(&(sum | 1).to_le_bytes());
        }
        b.resize(BLOCK_BYTES, 0);
        b
    }

    /// Version and contents; `None` if the slot is torn or damaged.
    fn decode(block: &[u8]) -> Option<(u32, MemberSlot)> {
        let (magic, crc_at) = match block.starts_with(&WITNESS_MAGIC) {
            true => (WITNESS_MAGIC, WITNESS_CRC_AT),
            false => (MAGIC, CRC_AT),
        };
        let mut cut = NumberReader(block.strip_prefix(&magic)?);
        let (version, election_timeout_ms, writes) = (cut.u32()?, cut.u32()?, cut.u64()?);
        let mut record = MemberRecord {
            cluster: cut.u128()?,
            id: cut.u128()?,
            number: cut.u64()?,
            term: cut.u64()?,
            vote: cut.u64()?,
            election_timeout_ms,
            applied_membership: cut.u64()?,
            is_alone: false,
            witnessed: match magic {
                WITNESS_MAGIC => Some(WitnessedEntry {
                    index: cut.u64()?,
                    term: cut.u64()?,
                }),
                _ => None,
            },
        };
        let (sum, alone) = (cut.u32()?, cut.u32()?);
        record.is_alone = alone != 0;
        let is_valid = sum == crc(&block[..crc_at]) && [0, sum | 1].contains(&alone);
        is_valid.then_some((version, MemberSlot { writes, record }))
    }

    fn read(file: &dyn DiskFile, slot: usize) -> Result<Option<MemberSlot>, StoreError> {
        let (mut block, offset) = ([0; WITNESS_CRC_AT + 8], (slot * BLOCK_BYTES) as u64);
        let read = file.read_at(&mut block, offset);
        let read = read.map_err(StoreError::io(FILE, "read"))?;
        match MemberSlot::decode(&block[..read]) {
            Some((version, _)) if version != u32::from(VERSION) => Err(StoreError::Unsupported {
                file: FILE.to_owned(),
                offset: offset + 8,
                what: format!("a member of version {version}"),
            }),
            decoded => Ok(decoded.map(|(_, slot)| slot)),
        }
    }
}

/// The open file.
pub(crate) struct MemberFile {
    file: Arc<dyn DiskFile>,
    newest: MemberSlot,
    /// The slot that can be overwritten while the other one is durable and valid.
    expendable: usize,
    /// The slot that a failed write may have torn. The next write begins with it.
    torn: Option<usize>,
}

impl MemberFile {
    /// Changes nothing.
    pub fn open(disk: &dyn Disk) -> Result<Option<MemberFile>, StoreError> {
        let file = match disk.open(FILE) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(StoreError::io(FILE, "open"))?,
        };
        let slots = [MemberSlot::read(&*file, 0)?, MemberSlot::read(&*file, 1)?];
        let newest = slots.into_iter().flatten().max_by_key(|slot| slot.writes);
        let newest = newest.ok_or_else(|| StoreError::Corrupt {
            file: FILE.to_owned(),
            offset: 0,
            what: "the checksums of both slots are wrong".to_owned(),
            remedy: REMEDY,
        })?;
        // The slot that was written last may not be synced.
        let expendable = usize::from(slots[1].is_none() || slots[0] == slots[1]);
        Ok(Some(MemberFile {
            file,
            newest,
            expendable,
            torn: None,
        }))
    }

    pub fn record(&self) -> MemberRecord {
        self.newest.record
    }

    /// Makes both slots valid, equal and durable. It writes them even if they look right: after a
    /// failed sync, the kernel may have marked unwritten pages as clean.
    pub fn repair(&self) -> Result<(), StoreError> {
        let order = [self.expendable, 1 - self.expendable];
        order.into_iter().try_for_each(|slot| self.write_slot(slot))
    }

    /// On return, the record is durable in both slots.
    pub fn write(&mut self, record: MemberRecord) -> Result<(), StoreError> {
        let writes = self.newest.writes.saturating_add(1);
        self.newest = MemberSlot { writes, record };
        let first = self.torn.unwrap_or(0);
        for slot in [first, 1 - first] {
            self.torn = Some(slot);
            self.write_slot(slot)?;
        }
        self.torn = None;
        Ok(())
    }

    fn write_slot(&self, slot: usize) -> Result<(), StoreError> {
        let block = self.newest.encode();
        write_at(&*self.file, &block, (slot * BLOCK_BYTES) as u64)
            .map_err(StoreError::io(FILE, "write"))?;
        self.file.sync_data().map_err(StoreError::io(FILE, "sync"))
    }
}
