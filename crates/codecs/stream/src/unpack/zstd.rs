//! Zstandard (RFC 8878).
//!
//! The decoder shows only the output that has left its window. Clients state windows of 2 or 8 MB for every batch, so
//! the header of each frame is rewritten with a window that just holds the stated size. No valid match reaches further.

use ruzstd::decoding::errors::FrameDecoderError;
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use super::{CORRUPT, SETUP_COST, UnpackedPiece, read_piece};
use crate::code::{StreamMalformed, bad_batch, require};

/// What the RFC asks all decoders to support.
const WINDOW_BYTES_MAX: usize = 8 << 20;
const WINDOW_LOG_MIN: u32 = 10;
const BLOCK_BYTES_MAX: usize = 128 << 10;
/// A frame with this flag has no window descriptor: its window is its content.
const SINGLE_SEGMENT: u8 = 0x20;

pub(super) struct ZstdUnpacker {
    data: Vec<u8>,
    position: usize,
    /// The decoder of the current frame, and the most that a block of it holds.
    frame: Option<(FrameDecoder, usize)>,
}

impl ZstdUnpacker {
    pub(super) fn new(data: Vec<u8>) -> ZstdUnpacker {
        ZstdUnpacker {
            data,
            position: 0,
            frame: None,
        }
    }

    /// Reads a header, decodes a block, moves a piece to the output, or ends a frame.
    pub(super) fn unpack_piece(
        &mut self,
        output: &mut Vec<u8>,
        size: usize,
    ) -> Result<UnpackedPiece, StreamMalformed> {
        let mut cost = 0;
        match &mut self.frame {
            None => {
                self.begin_frame(size - output.len())?;
                cost = SETUP_COST;
            }
            Some((decoder, _)) if decoder.can_collect() > 0 => {
                read_piece(decoder, output, size).map_err(|_| CORRUPT)?;
            }
            Some((decoder, _)) if decoder.is_finished() => {
                let stated = decoder.get_checksum_from_data();
                require(
                    stated.is_none() || stated == decoder.get_calculated_checksum(),
                    CORRUPT,
                )?;
                self.frame = None;
            }
            Some((decoder, block_bytes_max)) => {
                let mut input = self.data.split_at(self.position).1;
                let decoded =
                    decoder.decode_blocks(&mut input, BlockDecodingStrategy::UptoBlocks(1));
                decoded.map_err(|_| CORRUPT)?;
                self.position = self.data.len() - input.len();
                cost = SETUP_COST.max(*block_bytes_max);
            }
        }
        let is_last = self.frame.is_none() && self.position == self.data.len();
        Ok(UnpackedPiece { cost, is_last })
    }

    fn begin_frame(&mut self, bytes_left: usize) -> Result<(), StreamMalformed> {
        let window = bytes_left.next_power_of_two().max(1 << WINDOW_LOG_MIN);
        if let [_, _, _, _, flags, descriptor, ..] = self.data.split_at_mut(self.position).1
            && *flags & SINGLE_SEGMENT == 0
        {
            *descriptor = (*descriptor).min(((window.ilog2() - WINDOW_LOG_MIN) << 3) as u8);
        }
        let mut decoder = FrameDecoder::new();
        decoder.set_max_window_size(window.min(WINDOW_BYTES_MAX) as u64);
        let mut input = self.data.split_at(self.position).1;
        decoder.init(&mut input).map_err(|error| match error {
            FrameDecoderError::WindowSizeTooBig { .. } => {
                bad_batch("a batch needs a window beyond its size, or beyond 8 MB")
            }
            _ => CORRUPT,
        })?;
        self.position = self.data.len() - input.len();
        self.frame = Some((decoder, window.min(BLOCK_BYTES_MAX)));
        Ok(())
    }
}
