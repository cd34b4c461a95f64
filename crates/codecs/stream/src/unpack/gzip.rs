//! gzip (RFC 1952). Data may consist of empty blocks, which take time and give no output, so the input is rationed.

use std::io::{self, BufRead, ErrorKind, Read};

use flate2::bufread::MultiGzDecoder;

use super::{CORRUPT, SETUP_COST, UnpackedPiece, read_piece};
use crate::code::StreamMalformed;

const RATION_BYTES: usize = 2048;
/// The cost of a byte of input. A block of ten bits makes the decoder build its tables.
const INPUT_COST: usize = 32;

pub(super) struct GzipUnpacker(MultiGzDecoder<RationedInput>);

impl GzipUnpacker {
    pub(super) fn new(data: Vec<u8>) -> GzipUnpacker {
        GzipUnpacker(MultiGzDecoder::new(RationedInput {
            data,
            position: 0,
            limit: RATION_BYTES,
        }))
    }

    pub(super) fn unpack_piece(
        &mut self,
        output: &mut Vec<u8>,
        size: usize,
    ) -> Result<UnpackedPiece, StreamMalformed> {
        let input = self.0.get_mut();
        let before = input.position;
        input.limit = before + RATION_BYTES;
        let is_last = match read_piece(&mut self.0, output, size) {
            Ok(count) => count == 0,
            Err(error) if error.kind() == ErrorKind::WouldBlock => false,
            Err(_) => return Err(CORRUPT),
        };
        let cost = SETUP_COST + INPUT_COST * (self.0.get_ref().position - before);
        Ok(UnpackedPiece { cost, is_last })
    }
}

/// Would block at `limit`.
struct RationedInput {
    data: Vec<u8>,
    position: usize,
    limit: usize,
}

impl BufRead for RationedInput {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        let end = self.limit.min(self.data.len());
        if self.position == end && end < self.data.len() {
            return Err(ErrorKind::WouldBlock.into());
        }
        Ok(self.data.get(self.position..end).unwrap_or_default())
    }

    fn consume(&mut self, count: usize) {
        self.position += count;
    }
}

impl Read for RationedInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}
