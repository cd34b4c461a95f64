//! The frames of LZ4, around the blocks that `lz4_flex` decodes.
//!
//! ```text
//! magic | flags | block size | [content size] | checksum u8 | blocks: size, data, [checksum] | size 0 | [checksum]
//! ```
//!
//! The library's own reader clears a buffer of the frame's block size. The Go client states 4 MB for every batch.

use std::hash::Hasher;

use lz4_flex::block::{DecompressError, decompress_into_with_dict};
use twox_hash::XxHash32;

use super::{CORRUPT, UnpackedPiece, make_room};
use crate::batch::WRONG_SIZE;
use crate::code::{StreamMalformed, require};

const MAGIC: u32 = 0x184D_2204;
const INDEPENDENT_BLOCKS: u8 = 0x20;
const BLOCK_CHECKSUMS: u8 = 0x10;
const CONTENT_SIZE: u8 = 0x08;
const CONTENT_CHECKSUM: u8 = 0x04;
/// The other flags: version 1, and no dictionary.
const FIXED_FLAGS: (u8, u8) = (0xC3, 0x40);
const UNCOMPRESSED: u32 = 1 << 31;
const WINDOW_BYTES: usize = 64 << 10;
/// A byte of a block stands for at most this many.
const RATIO_MAX: usize = 255;
const BLOCK_COST: usize = 64;

pub(super) struct Lz4Unpacker {
    data: Vec<u8>,
    position: usize,
    frame: Option<Lz4Frame>,
}

struct Lz4Frame {
    flags: u8,
    block_bytes_max: usize,
    content_bytes: Option<u64>,
    /// Where its output starts.
    start: usize,
    hasher: XxHash32,
}

impl Lz4Unpacker {
    pub(super) fn new(data: Vec<u8>) -> Lz4Unpacker {
        Lz4Unpacker {
            data,
            position: 0,
            frame: None,
        }
    }

    /// Reads a header, a block, or the end of a frame.
    pub(super) fn unpack_piece(
        &mut self,
        output: &mut Vec<u8>,
        size: usize,
    ) -> Result<UnpackedPiece, StreamMalformed> {
        let mut input = self.data.split_at(self.position).1;
        let mut cost = BLOCK_COST;
        match &mut self.frame {
            None => self.frame = Some(Lz4Frame::begin(&mut input, output.len())?),
            Some(frame) => match number(&mut input)? {
                0 => {
                    frame.end(&mut input, output.len())?;
                    self.frame = None;
                }
                word => cost += frame.unpack_block(word, &mut input, output, size)?,
            },
        }
        self.position = self.data.len() - input.len();
        let is_last = self.frame.is_none() && input.is_empty();
        Ok(UnpackedPiece { cost, is_last })
    }
}

impl Lz4Frame {
    fn begin(input: &mut &[u8], start: usize) -> Result<Lz4Frame, StreamMalformed> {
        require(number(input)? == MAGIC, CORRUPT)?;
        let descriptor = *input;
        let [flags, block_size] = array(input)?;
        require(
            flags & FIXED_FLAGS.0 == FIXED_FLAGS.1 && block_size & 0xCF == 0x40,
            CORRUPT,
        )?;
        let content_bytes = (flags & CONTENT_SIZE != 0)
            .then(|| array(input))
            .transpose()?;
        let descriptor = descriptor.split_at(descriptor.len() - input.len()).0;
        require(
            array(input)? == [(XxHash32::oneshot(0, descriptor) >> 8) as u8],
            CORRUPT,
        )?;
        Ok(Lz4Frame {
            flags,
            block_bytes_max: 1 << (8 + 2 * (block_size >> 4)),
            content_bytes: content_bytes.map(u64::from_le_bytes),
            start,
            hasher: XxHash32::with_seed(0),
        })
    }

    /// Returns its work besides the output.
    fn unpack_block(
        &mut self,
        word: u32,
        input: &mut &[u8],
        output: &mut Vec<u8>,
        size: usize,
    ) -> Result<usize, StreamMalformed> {
        let block = input
            .split_off(..(word & !UNCOMPRESSED) as usize)
            .ok_or(CORRUPT)?;
        require(block.len() <= self.block_bytes_max, CORRUPT)?;
        if self.flags & BLOCK_CHECKSUMS != 0 {
            require(number(input)? == XxHash32::oneshot(0, block), CORRUPT)?;
        }
        let start = output.len();
        let mut cleared = 0;
        if word & UNCOMPRESSED != 0 {
            require(block.len() <= size - start, WRONG_SIZE)?;
            make_room(output, block.len(), size);
            output.split_at_mut(start).1.copy_from_slice(block);
        } else {
            cleared = self
                .block_bytes_max
                .min(size - start)
                .min(RATIO_MAX * block.len());
            make_room(output, cleared, size);
            let (earlier, room) = output.split_at_mut(start);
            let window = match self.flags & INDEPENDENT_BLOCKS {
                0 => self.start.max(start.saturating_sub(WINDOW_BYTES)),
                _ => start,
            };
            let count = match decompress_into_with_dict(block, room, earlier.split_at(window).1) {
                Ok(count) => count,
                Err(DecompressError::OutputTooSmall { .. }) => return Err(WRONG_SIZE),
                Err(_) => return Err(CORRUPT),
            };
            output.truncate(start + count);
        }
        if self.flags & CONTENT_CHECKSUM != 0 {
            self.hasher.write(output.split_at(start).1);
        }
        Ok(block.len() + cleared / 16)
    }

    fn end(&self, input: &mut &[u8], end: usize) -> Result<(), StreamMalformed> {
        let content_bytes = (end - self.start) as u64;
        require(
            self.content_bytes
                .is_none_or(|stated| stated == content_bytes),
            CORRUPT,
        )?;
        let is_intact =
            self.flags & CONTENT_CHECKSUM == 0 || number(input)? == self.hasher.finish_32();
        require(is_intact, CORRUPT)
    }
}

fn array<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], StreamMalformed> {
    let (first, rest) = input.split_first_chunk().ok_or(CORRUPT)?;
    *input = rest;
    Ok(*first)
}

fn number(input: &mut &[u8]) -> Result<u32, StreamMalformed> {
    array(input).map(u32::from_le_bytes)
}
