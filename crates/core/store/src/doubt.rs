//! The file `log/doubt`: the log of this member has lost its end, and the member may have acknowledged
//! entries up to a certain one. The file is durable before a start cuts the evidence off, and stays
//! until the member has caught up.
//!
//! ```text
//!  0  8  "TroikaDb"          24  8  term of that entry
//!  8 16  id of the member    32  8  its index; the largest one: any entry of that term
//!                            40  4  CRC of bytes 0..40
//! ```
//!
//! A file that cannot be decoded stands for any entry of the member's term. That of another member is
//! void: a new member has acknowledged nothing.

use std::io;

use crate::disk::{Disk, write_at};
use crate::error::StoreError;
use crate::format::{NumberReader, crc};
use crate::ids::{LogIndex, Term};
use crate::member::MemberRecord;
use crate::recovery::CutEnd;
use crate::sync_record::{LastEntry, open_or_create, remove_if_there};

pub(crate) const FILE: &str = "log/doubt";
const MAGIC: [u8; 8] = *b"TroikaDb";
const CRC_AT: usize = 40;

/// At a start: adds `cut` to the doubt of earlier starts, and returns the last entry that the member
/// may have acknowledged. `None`: it has all of them.
pub(crate) fn recover(
    disk: &dyn Disk,
    member: &MemberRecord,
    cut: Option<&CutEnd>,
) -> Result<Option<LastEntry>, StoreError> {
    // A witness keeps what it acknowledges in the file `member`.
    if member.witnessed.is_some() {
        return Ok(None);
    }
    // A member syncs a term before it acknowledges an entry in it.
    let any = LastEntry {
        term: Term(member.term),
        index: LogIndex::MAX,
    };
    let earlier = match read(disk)?.map(|bytes| decode(&bytes)) {
        None => None,
        Some(None) => Some(any),
        Some(Some((id, last))) if id == member.id => Some(last),
        Some(Some(_)) => end(disk).map(|()| None)?,
    };
    let doubt = earlier.max(cut.map(|cut| cut.last.unwrap_or(any)));
    if let Some(last) = doubt {
        // Also if it is there: a killed process may not have synced it.
        write(disk, member.id, last).map_err(StoreError::io(FILE, "write"))?;
    }
    Ok(doubt)
}

pub(crate) fn end(disk: &dyn Disk) -> Result<(), StoreError> {
    remove_if_there(disk, FILE)
}

fn read(disk: &dyn Disk) -> Result<Option<[u8; CRC_AT + 4]>, StoreError> {
    let file = match disk.open(FILE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(StoreError::io(FILE, "open"))?,
    };
    let mut bytes = [0; CRC_AT + 4];
    let read = file.read_at(&mut bytes, 0);
    read.map_err(StoreError::io(FILE, "read"))?;
    Ok(Some(bytes))
}

fn decode(bytes: &[u8]) -> Option<(u128, LastEntry)> {
    let mut cut = NumberReader(bytes.strip_prefix(&MAGIC)?);
    let (id, term) = (cut.u128()?, Term(cut.u64()?));
    let index = LogIndex::from_disk(cut.u64()?)?;
    (cut.u32()? == crc(&bytes[..CRC_AT])).then_some((id, LastEntry { term, index }))
}

fn write(disk: &dyn Disk, id: u128, last: LastEntry) -> io::Result<()> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(&id.to_le_bytes());
    bytes.extend_from_slice(&last.term.0.to_le_bytes());
    bytes.extend_from_slice(&last.index.number().to_le_bytes());
    bytes.extend_from_slice(&crc(&bytes).to_le_bytes());
    let file = open_or_create(disk, FILE)?;
    write_at(&*file, &bytes, 0)?;
    file.sync_data()?;
    disk.sync_dir("log")
}
