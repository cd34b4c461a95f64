//! Reads a Deliver frame while it arrives. A client then holds at most one entry, however large the chunk is.

use crc32fast::Hasher;

use crate::batch::StreamBody;
use crate::chunk::{StreamChunk, WRONG_CHECKSUM};
use crate::code::{StreamKey, StreamMalformed, bad_frame, require};
use crate::fields::{StreamField, read};

const MISFIT: StreamMalformed = bad_frame("the entries of a chunk do not fill it");

/// The rest of one frame.
pub struct StreamChunkReader {
    subscription: u8,
    /// Without its data. `entries` counts those that are left.
    chunk: StreamChunk<'static>,
    data_bytes_left: usize,
    trailer_bytes_left: usize,
    hasher: Hasher,
}

impl StreamChunkReader {
    /// Takes the start of a Deliver frame from the input. `None` if that is incomplete, or if the frame is another one.
    pub fn begin(input: &mut &[u8]) -> Result<Option<StreamChunkReader>, StreamMalformed> {
        let mut rest = *input;
        let Ok((size, (key, version @ (1 | 2)))) = read::<(u32, (u16, u16))>(&mut rest) else {
            return Ok(None);
        };
        let head_bytes = StreamChunk::head_bytes(version);
        if key != StreamKey::Deliver as u16 || input.len() < head_bytes {
            return Ok(None);
        }
        let subscription = read(&mut rest)?;
        if version == 2 {
            u64::read(&mut rest)?;
        }
        let (chunk, data_bytes_left) = StreamChunk::read_header(&mut rest)?;
        let trailer_bytes_left = (size as usize + 4).checked_sub(head_bytes + data_bytes_left);
        *input = rest;
        Ok(Some(StreamChunkReader {
            subscription,
            chunk,
            data_bytes_left,
            trailer_bytes_left: trailer_bytes_left
                .ok_or(bad_frame("a chunk extends beyond its frame"))?,
            hasher: Hasher::new(),
        }))
    }

    pub fn subscription(&self) -> u8 {
        self.subscription
    }

    pub fn first_offset(&self) -> u64 {
        self.chunk.first_offset
    }

    pub fn records(&self) -> u32 {
        self.chunk.records
    }

    /// Takes the complete entries from the input, and returns whether the frame has ended. Only then is it checked.
    #[inline]
    pub fn read<'a>(
        &mut self,
        input: &mut &'a [u8],
        mut each: impl FnMut(StreamBody<'a>) -> Result<(), StreamMalformed>,
    ) -> Result<bool, StreamMalformed> {
        let data = input.get(..self.data_bytes_left).unwrap_or(input);
        let mut rest = data;
        while self.chunk.entries > 0 {
            let mut after = rest;
            let Ok(body) = read(&mut after) else {
                break;
            };
            each(body)?;
            self.chunk.entries -= 1;
            rest = after;
        }
        let is_complete = data.len() == self.data_bytes_left;
        let (taken, later) = input.split_at(data.len() - rest.len());
        self.hasher.update(taken);
        self.data_bytes_left -= taken.len();
        *input = later;
        if self.chunk.entries > 0 {
            return require(!is_complete, MISFIT).map(|()| false);
        }
        require(self.data_bytes_left == 0, MISFIT)?;
        require(
            self.hasher.clone().finalize() == self.chunk.crc,
            WRONG_CHECKSUM,
        )?;
        let skipped = self.trailer_bytes_left.min(input.len());
        self.trailer_bytes_left -= skipped;
        *input = input.split_at(skipped).1;
        Ok(self.trailer_bytes_left == 0)
    }
}
