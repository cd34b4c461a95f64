//! Corrects one wrong bit in the header of a checkpoint, and one in its body, by their checksums.
//!
//! Caveat: other damage passes for one wrong bit with a chance of one in 500 for each megabyte. So only a salvage
//! uses this, if no checkpoint is valid, and its owner must be able to decode the state.

use super::pieces::{CheckpointPieces, StateUse};
use super::{CheckpointFile, HEADER_BYTES};
use crate::disk::Disk;
use crate::error::StoreError;
use crate::format::{crc, u32_at};
use crate::ids::NodeId;
use crate::wrong_bit::wrong_bit;

/// At this size, the checksum still rules out seven of eight cases of other damage.
const CORRECTED_BYTES_MAX: u64 = 64 << 20;
const BODY_SUM_AT: usize = 76;
const HEADER_SUM_AT: usize = 92;

impl CheckpointFile {
    /// `None`: the file has more damage, or is too large.
    pub fn read_corrected(
        disk: &dyn Disk,
        node: NodeId,
        sequence: u64,
    ) -> Result<Option<CheckpointFile>, StoreError> {
        let name = CheckpointFile::file(sequence);
        let file = disk.open(&name).map_err(StoreError::io(&name, "open"))?;
        let length = file.len().map_err(StoreError::io(&name, "measure"))?;
        if length > CORRECTED_BYTES_MAX {
            return Ok(None);
        }
        let bytes = file.read_new(length as usize, 0);
        let mut bytes = bytes.map_err(StoreError::io(&name, "read"))?;
        Ok(correct_file(&mut bytes).and_then(|()| {
            let pieces = CheckpointPieces::begin(&bytes, length, StateUse::Keep);
            pieces.decode(node, sequence).ok()
        }))
    }
}

fn correct_file(bytes: &mut [u8]) -> Option<()> {
    let (header, body) = bytes.split_at_mut_checked(HEADER_BYTES)?;
    let (fields, sum) = header.split_at_mut(HEADER_SUM_AT);
    let (stored, found) = (u32_at(sum, 0), crc(fields));
    if (stored ^ found).count_ones() == 1 {
        sum.copy_from_slice(&found.to_le_bytes());
    } else {
        correct(fields, stored)?;
    }
    correct(body, u32_at(fields, BODY_SUM_AT))
}

fn correct(bytes: &mut [u8], sum: u32) -> Option<()> {
    if crc(bytes) != sum {
        let bit = wrong_bit(bytes, sum)?;
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;

    #[test]
    fn any_one_bit_is_corrected_and_two_in_one_byte_are_not() {
        let (disk, node, name) = (SimDisk::new(), NodeId(5), CheckpointFile::file(0));
        let written = CheckpointFile {
            replay_from: 7,
            state: b"the users".to_vec(),
            ..CheckpointFile::before_all()
        };
        written.write(&disk, node).unwrap();
        let intact = disk.bytes(&name).unwrap();
        for bit in 0..intact.len() * 8 {
            let read = |mask: u8| {
                let mut bytes = intact.clone();
                bytes[bit / 8] ^= mask.rotate_left(bit as u32 % 8);
                disk.put(&name, &bytes);
                let read = CheckpointFile::read_corrected(&disk, node, 0).unwrap();
                read.map(|it| (it.replay_from, it.state))
            };
            assert_eq!(read(1), Some((7, written.state.clone())), "bit {bit}");
            assert_eq!(read(3), None, "bit {bit}");
        }
    }
}
