//! Writes and reads a checkpoint's file in pieces. Its state can be half as large as the memory, so a copy may not fit.

use std::io::{self, IoSlice};

use super::{CheckpointDamage, CheckpointFile, HEADER_BYTES};
use crate::disk::{DiskFile, write_at};
use crate::disk_account::DiskAccount;
use crate::format::NumberReader;
use crate::ids::NodeId;
use crate::write_slices::WriteSlices;

const PIECE_BYTES: usize = 1 << 20;

/// Passes the state of a checkpoint to a function, in consecutive parts. Each call passes the same bytes.
pub(crate) type StateParts<'a> = &'a dyn Fn(&mut dyn FnMut(&[u8]));

fn new_digest() -> crc_fast::Digest {
    crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi)
}

impl CheckpointFile {
    /// Fills an empty file. Returns the size of the state.
    pub(super) fn write_pieces(
        &self,
        file: &dyn DiskFile,
        node: NodeId,
        state: StateParts<'_>,
        account: &DiskAccount,
    ) -> io::Result<usize> {
        let (body, mut digest) = (self.encode_body(), new_digest());
        digest.update(&body);
        let mut piece = [&[0; HEADER_BYTES][..], &body].concat();
        let (mut offset, mut state_bytes, mut written) = (0, 0, Ok(()));
        let mut slices = WriteSlices::default();
        let mut write = |piece: &[u8], offset| {
            write_at(file, piece, offset)?;
            slices.advance(file, offset + piece.len() as u64, account)
        };
        state(&mut |part| {
            digest.update(part);
            state_bytes += part.len();
            for chunk in part.chunks(PIECE_BYTES) {
                if piece.len() >= PIECE_BYTES {
                    if written.is_ok() {
                        written = write(&piece, offset);
                    }
                    offset += piece.len() as u64;
                    piece.clear();
                }
                piece.extend_from_slice(chunk);
            }
        });
        written?;
        let header = self.encode_header(node, body.len(), state_bytes, digest.finalize() as u32);
        if offset == 0 {
            let rest = IoSlice::new(&piece[HEADER_BYTES..]);
            file.write_vectored_at(&mut [IoSlice::new(&header), rest], 0)?;
            slices.advance(file, piece.len() as u64, account)?;
        } else {
            write(&piece, offset)?;
            write_at(file, &header, 0)?;
        }
        Ok(state_bytes)
    }
}

/// Whether a read keeps the state, or only verifies it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StateUse {
    Keep,
    Verify,
}

/// What has been read of a file.
pub(super) struct CheckpointPieces {
    usage: StateUse,
    file_bytes: u64,
    /// Where the state begins, according to a header that is not verified yet.
    state_from: u64,
    /// The header and the body.
    root: Vec<u8>,
    state: Vec<u8>,
    /// Of all that follows the header.
    digest: crc_fast::Digest,
}

impl CheckpointPieces {
    pub fn read(file: &dyn DiskFile, usage: StateUse) -> io::Result<CheckpointPieces> {
        let file_bytes = file.len()?;
        let first = file.read_new(file_bytes.min(PIECE_BYTES as u64) as usize, 0)?;
        let mut pieces = CheckpointPieces::begin(&first, file_bytes, usage);
        for offset in (0..file_bytes).step_by(PIECE_BYTES).skip(1) {
            let count = (file_bytes - offset).min(PIECE_BYTES as u64);
            pieces.add(&file.read_new(count as usize, offset)?);
        }
        Ok(pieces)
    }

    /// `first` has the whole header, unless the file is shorter.
    pub fn begin(first: &[u8], file_bytes: u64, usage: StateUse) -> CheckpointPieces {
        let (header, rest) = first.split_at(first.len().min(HEADER_BYTES));
        let state_bytes = NumberReader(header.get(80..).unwrap_or_default()).u64();
        let state_bytes = state_bytes.unwrap_or(0).min(file_bytes);
        let mut pieces = CheckpointPieces {
            usage,
            file_bytes,
            state_from: file_bytes - state_bytes,
            root: header.to_vec(),
            state: Vec::new(),
            digest: new_digest(),
        };
        if usage == StateUse::Keep {
            pieces.state.reserve_exact(state_bytes as usize);
        }
        pieces.add(rest);
        pieces
    }

    fn add(&mut self, piece: &[u8]) {
        self.digest.update(piece);
        let missing = self.state_from.saturating_sub(self.root.len() as u64);
        let (body, state) = piece.split_at(missing.min(piece.len() as u64) as usize);
        self.root.extend_from_slice(body);
        if self.usage == StateUse::Keep {
            self.state.extend_from_slice(state);
        }
    }

    pub fn decode(self, node: NodeId, sequence: u64) -> Result<CheckpointFile, CheckpointDamage> {
        let sum = self.digest.finalize() as u32;
        let root = CheckpointFile::decode(&self.root, self.file_bytes, sum, node, sequence)?;
        Ok(CheckpointFile {
            state: self.state,
            ..root
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Disk, read_all};
    use crate::format::{crc, u32_at};
    use crate::sim_disk::SimDisk;

    #[test]
    fn a_state_of_any_size_comes_back_and_its_end_is_verified() {
        for length in [
            0,
            PIECE_BYTES - HEADER_BYTES,
            PIECE_BYTES,
            2 * PIECE_BYTES + 7,
        ] {
            let (disk, node, name) = (SimDisk::new(), NodeId(5), CheckpointFile::file(0));
            let mut state = b"0123456".repeat(length / 7 + 1);
            state.truncate(length);
            let parts = |out: &mut dyn FnMut(&[u8])| state.chunks(300_000).for_each(out);
            let written = CheckpointFile::before_all().write_with(
                &disk,
                node,
                &parts,
                &DiskAccount::default(),
            );
            assert_eq!(written.unwrap(), length);
            let file = disk.open(&name).unwrap();
            let bytes = read_all(&*file).unwrap();
            assert_eq!(crc(&bytes[HEADER_BYTES..]), u32_at(&bytes, 76));
            let read = |usage| CheckpointFile::read_for(usage, &disk, node, 0).unwrap();
            assert!(read(StateUse::Keep).unwrap().state == state);
            assert_eq!(read(StateUse::Verify).unwrap().state.capacity(), 0);
            write_at(&*file, b"x", bytes.len() as u64 - 1).unwrap();
            assert!(read(StateUse::Verify).is_err());
        }
    }
}
