//! Unpacks a sub-entry batch in steps, so that a server can serve others in between.
//!
//! The header of a batch is only a claim. Each piece of output is checked against the stated size and count before the
//! next one is unpacked. Memory follows the real output, and no codec gets a window beyond the stated size.

mod gzip;
mod lz4;
mod zstd;

use std::io::{self, Cursor, Read};

use crate::batch::{StreamBatch, StreamCodec, StreamMessages, WRONG_COUNT, WRONG_SIZE};
use crate::code::{StreamMalformed, bad_batch, require};

/// RabbitMQ's limit for an unpacked batch.
pub const BATCH_BYTES_MAX: u32 = 64 << 20;
/// The output between two checks, where the codec lets us choose.
const PIECE_BYTES: usize = 32 << 10;
/// Setting up a decoder takes about as long as this much output.
const SETUP_COST: usize = 4 << 10;
const CORRUPT: StreamMalformed = bad_batch("a batch is not valid in its codec");

/// Owns a copy of a batch, and what it has unpacked.
pub struct StreamUnpacker {
    state: UnpackState,
    output: Vec<u8>,
    size: usize,
    count: usize,
    /// The messages whose size was read, and where the last of them ends. That may be beyond the output so far.
    seen: usize,
    seen_bytes: usize,
    /// The start of the first message that was not taken.
    taken_bytes: usize,
}

enum UnpackState {
    /// The output is complete, and not checked.
    Plain,
    Gzip(Box<gzip::GzipUnpacker>),
    Snappy(Box<snap::read::FrameDecoder<Cursor<Vec<u8>>>>),
    Lz4(Box<lz4::Lz4Unpacker>),
    Zstd(Box<zstd::ZstdUnpacker>),
    Done,
    Failed(StreamMalformed),
}

/// What a codec did in one call.
struct UnpackedPiece {
    /// Its work besides the output, in bytes of output that take as long.
    cost: usize,
    is_last: bool,
}

impl StreamUnpacker {
    /// Checks the header alone.
    pub fn new(
        batch: &StreamBatch<'_>,
        unpacked_bytes_max: u32,
    ) -> Result<StreamUnpacker, StreamMalformed> {
        let codec = batch.check_header()?;
        require(
            batch.unpacked_bytes <= unpacked_bytes_max,
            bad_batch("a batch is too large when unpacked"),
        )?;
        let (data, mut output) = (batch.data.to_vec(), Vec::new());
        let state = match codec {
            StreamCodec::None => {
                output = data;
                UnpackState::Plain
            }
            StreamCodec::Gzip => UnpackState::Gzip(Box::new(gzip::GzipUnpacker::new(data))),
            StreamCodec::Snappy => {
                UnpackState::Snappy(Box::new(snap::read::FrameDecoder::new(Cursor::new(data))))
            }
            StreamCodec::Lz4 => UnpackState::Lz4(Box::new(lz4::Lz4Unpacker::new(data))),
            StreamCodec::Zstd => UnpackState::Zstd(Box::new(zstd::ZstdUnpacker::new(data))),
        };
        Ok(StreamUnpacker {
            state,
            output,
            size: batch.unpacked_bytes as usize,
            count: batch.count.into(),
            seen: 0,
            seen_bytes: 0,
            taken_bytes: 0,
        })
    }

    /// Unpacks until the budget is 0, and returns whether the batch is complete and as its header says.
    ///
    /// The budget counts bytes of output, and other work as the bytes that take as long. The last piece may exceed it:
    /// by 128 KB, or by a block of LZ4, which has at most 4 MB.
    pub fn step(&mut self, budget: &mut usize) -> Result<bool, StreamMalformed> {
        loop {
            match self.state {
                UnpackState::Done => return Ok(true),
                UnpackState::Failed(error) => return Err(error),
                _ if *budget == 0 => return Ok(false),
                _ => {}
            }
            let before = self.output.len();
            let piece = self.unpack_piece();
            let cost = piece.as_ref().map_or(PIECE_BYTES, |piece| piece.cost);
            *budget = budget.saturating_sub(cost + self.output.len() - before);
            match piece.and_then(|piece| self.check(piece.is_last)) {
                Ok(false) => {}
                Ok(true) => self.state = UnpackState::Done,
                Err(error) => (self.state, self.output) = (UnpackState::Failed(error), Vec::new()),
            }
        }
    }

    fn unpack_piece(&mut self) -> Result<UnpackedPiece, StreamMalformed> {
        let (output, size) = (&mut self.output, self.size);
        match &mut self.state {
            UnpackState::Gzip(gzip) => gzip.unpack_piece(output, size),
            UnpackState::Lz4(lz4) => lz4.unpack_piece(output, size),
            UnpackState::Zstd(zstd) => zstd.unpack_piece(output, size),
            UnpackState::Snappy(decoder) => {
                let before = decoder.get_ref().position();
                let count = read_piece(decoder, output, size).map_err(|_| CORRUPT)?;
                let cost = SETUP_COST + (decoder.get_ref().position() - before) as usize;
                Ok(UnpackedPiece {
                    cost,
                    is_last: count == 0,
                })
            }
            UnpackState::Plain | UnpackState::Done | UnpackState::Failed(_) => Ok(UnpackedPiece {
                cost: output.len(),
                is_last: true,
            }),
        }
    }

    /// Follows the sizes of the messages through the new output. Returns `is_last`.
    fn check(&mut self, is_last: bool) -> Result<bool, StreamMalformed> {
        require(self.output.len() <= self.size, WRONG_SIZE)?;
        while let Some(size) = self
            .output
            .get(self.seen_bytes..)
            .and_then(<[u8]>::first_chunk)
        {
            let size = u32::from_be_bytes(*size) as usize;
            self.seen += 1;
            self.seen_bytes = (self.seen_bytes + 4).saturating_add(size);
            let fits = match self.count.checked_sub(self.seen) {
                None => false,
                Some(0) => self.seen_bytes == self.size,
                Some(left) => self.seen_bytes.saturating_add(4 * left) <= self.size,
            };
            require(fits, WRONG_COUNT)?;
        }
        require(!is_last || self.output.len() == self.size, WRONG_SIZE)?;
        require(!is_last || self.seen == self.count, WRONG_COUNT)?;
        Ok(is_last)
    }

    /// The messages that were not taken. There are none until [`Self::step`] has returned true.
    #[inline]
    pub fn messages(&self) -> StreamMessages<'_> {
        let count = self.left();
        let bytes = self.output.get(self.taken_bytes..).filter(|_| count > 0);
        let bytes = bytes.unwrap_or_default();
        StreamMessages { bytes, count }
    }

    /// How many of them there are.
    #[inline]
    pub fn left(&self) -> usize {
        if matches!(self.state, UnpackState::Done) {
            self.count
        } else {
            0
        }
    }

    /// Takes the first of them.
    #[inline]
    pub fn take_message(&mut self) -> Option<&[u8]> {
        let size = self.messages().next()?.len();
        self.count -= 1;
        self.taken_bytes += 4 + size;
        self.output.get(self.taken_bytes - size..self.taken_bytes)
    }

    /// The memory for the output. Until the end, the unpacker also holds the data, and at most 8 MB of a window.
    pub fn held_bytes(&self) -> usize {
        self.output.capacity()
    }
}

/// Appends zeros. The capacity doubles, but not beyond the stated size and the byte that disproves it.
fn make_room(output: &mut Vec<u8>, room: usize, size: usize) {
    let needed = output.len() + room;
    if needed > output.capacity() {
        let capacity = (2 * output.capacity()).min(size + 1).max(needed);
        output.reserve_exact(capacity - output.len());
    }
    output.resize(needed, 0);
}

/// Reads once, and at most one byte beyond the stated size.
fn read_piece(source: &mut impl Read, output: &mut Vec<u8>, size: usize) -> io::Result<usize> {
    let start = output.len();
    make_room(output, PIECE_BYTES.min(size + 1 - start), size);
    let result = source.read(output.split_at_mut(start).1);
    output.truncate(start + result.as_ref().map_or(0, |count| *count));
    result
}
