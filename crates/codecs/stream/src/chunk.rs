//! The chunk in a Deliver frame: messages with consecutive offsets.
//!
//! ```text
//!  0 magic 0x50 | 1 kind u8 | 2 entries u16 | 4 records u32 | 8 timestamp i64 | 16 epoch u64 | 24 first offset u64
//! 32 CRC-32 of the data | 36 size of the data u32 | 40 size of the trailer u32 | 44 unused u32 | 48 data
//! ```

use crate::batch::StreamBody;
use crate::code::{StreamKey, StreamMalformed, bad_frame, require};
use crate::fields::{StreamField, begin_frame, end_frame, overwrite, read, take};
use crate::unpack::{BATCH_BYTES_MAX, StreamUnpacker};

pub const CHUNK_ENTRIES_MAX: usize = u16::MAX as usize;
/// The bytes of a Deliver frame in version 2 without its entries. An entry adds 4 to the size of its message.
pub const DELIVER_OVERHEAD_BYTES: usize = 17 + HEADER_BYTES;
const HEADER_BYTES: usize = 48;
pub(crate) const WRONG_CHECKSUM: StreamMalformed = bad_frame("a chunk has a wrong checksum");
const MAGIC: u8 = 0x50;
/// RabbitMQ counts the elections of a stream here, from 1. Clients do not use it.
const EPOCH: u64 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamChunk<'a> {
    /// 0 for messages. RabbitMQ has others for its stored offsets.
    pub kind: u8,
    pub entries: u16,
    /// The messages, with each one in a batch.
    pub records: u32,
    pub timestamp_ms: i64,
    pub epoch: u64,
    pub first_offset: u64,
    pub crc: u32,
    pub data: &'a [u8],
}

impl<'a> StreamChunk<'a> {
    /// The bytes of a Deliver frame before its first entry.
    pub(crate) fn head_bytes(version: u16) -> usize {
        DELIVER_OVERHEAD_BYTES - if version == 2 { 0 } else { 8 }
    }

    /// A chunk without data, and the size of that.
    pub(crate) fn read_header(input: &mut &[u8]) -> Result<(Self, usize), StreamMalformed> {
        require(
            u8::read(input)? == MAGIC,
            bad_frame("a chunk has an unknown format"),
        )?;
        let chunk = StreamChunk {
            kind: read(input)?,
            entries: read(input)?,
            records: read(input)?,
            timestamp_ms: read(input)?,
            epoch: read(input)?,
            first_offset: read(input)?,
            crc: read(input)?,
            data: &[],
        };
        let (size, _trailer_and_unused): (u32, u64) = read(input)?;
        Ok((chunk, size as usize))
    }

    pub(crate) fn read(input: &mut &'a [u8]) -> Result<Self, StreamMalformed> {
        let (mut chunk, size) = StreamChunk::read_header(input)?;
        chunk.data = take(input, size)?;
        // RabbitMQ states the size of a trailer also when it does not send it.
        *input = &[];
        let mut rest = chunk.data;
        for _ in 0..chunk.entries {
            StreamBody::read(&mut rest)?;
        }
        require(
            rest.is_empty(),
            bad_frame("a chunk has bytes after its last entry"),
        )?;
        Ok(chunk)
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.header(self.data.len()));
        out.extend_from_slice(self.data);
    }

    fn header(&self, data_bytes: usize) -> [u8; HEADER_BYTES] {
        let mut header = [0; HEADER_BYTES];
        overwrite(0, &[MAGIC, self.kind], &mut header);
        overwrite(2, &self.entries.to_be_bytes(), &mut header);
        overwrite(4, &self.records.to_be_bytes(), &mut header);
        overwrite(8, &self.timestamp_ms.to_be_bytes(), &mut header);
        overwrite(16, &self.epoch.to_be_bytes(), &mut header);
        overwrite(24, &self.first_offset.to_be_bytes(), &mut header);
        overwrite(32, &self.crc.to_be_bytes(), &mut header);
        overwrite(36, &(data_bytes as u32).to_be_bytes(), &mut header);
        header
    }

    /// Whether the checksum is right.
    pub fn is_intact(&self) -> bool {
        crc32fast::hash(self.data) == self.crc
    }

    #[inline]
    pub fn bodies(&self) -> impl Iterator<Item = StreamBody<'a>> + use<'a> {
        let mut rest = self.data;
        std::iter::from_fn(move || read(&mut rest).ok())
    }

    /// Copies of the messages with their offsets, after all checks. Batches are unpacked.
    pub fn messages(&self) -> Result<Vec<(u64, Vec<u8>)>, StreamMalformed> {
        require(self.is_intact(), WRONG_CHECKSUM)?;
        let mut messages = Vec::new();
        for body in self.bodies() {
            match body {
                StreamBody::Message(message) => messages.push(message.to_vec()),
                StreamBody::Batch(batch) => {
                    let mut unpacker = StreamUnpacker::new(&batch, BATCH_BYTES_MAX)?;
                    let mut budget = usize::MAX;
                    unpacker.step(&mut budget)?;
                    messages.extend(unpacker.messages().map(<[u8]>::to_vec));
                }
            }
        }
        require(
            messages.len() == self.records as usize,
            bad_frame("a chunk has a wrong count"),
        )?;
        let offsets = (0..).map(|index| self.first_offset.wrapping_add(index));
        Ok(offsets.zip(messages).collect())
    }
}

/// Appends the start of a Deliver frame, for a chunk of this size. With `committed_chunk`, the frame has version 2.
#[inline]
pub fn put_deliver_head(
    out: &mut Vec<u8>,
    subscription: u8,
    committed_chunk: Option<u64>,
    chunk_bytes: usize,
) {
    let start = out.len();
    begin_frame(
        StreamKey::Deliver as u16,
        1 + u16::from(committed_chunk.is_some()),
        out,
    );
    subscription.put(out);
    if let Some(offset) = committed_chunk {
        offset.put(out);
    }
    let size = (out.len() - start - 4 + chunk_bytes) as u32;
    overwrite(start, &size.to_be_bytes(), out);
}

/// Writes a chunk message by message. Each call gets the same buffer, and nothing else may change it meanwhile.
#[must_use]
pub struct StreamChunkWriter {
    /// Of the frame, or of a bare chunk.
    start: usize,
    header: usize,
    /// Where the newest entry starts, until it is removed.
    newest: Option<usize>,
    first_offset: u64,
    count: u16,
}

impl StreamChunkWriter {
    /// Begins a whole frame.
    pub fn deliver(
        out: &mut Vec<u8>,
        subscription: u8,
        committed_chunk: Option<u64>,
        first_offset: u64,
    ) -> Self {
        let start = out.len();
        put_deliver_head(out, subscription, committed_chunk, 0);
        StreamChunkWriter {
            start,
            ..StreamChunkWriter::bare(out, first_offset)
        }
    }

    /// Begins a chunk for several consumers. Each gets it behind its own [`put_deliver_head`].
    pub fn bare(out: &mut Vec<u8>, first_offset: u64) -> Self {
        let start = out.len();
        out.extend_from_slice(&[0; HEADER_BYTES]);
        StreamChunkWriter {
            start,
            header: start,
            newest: None,
            first_offset,
            count: 0,
        }
    }

    #[inline]
    pub fn count(&self) -> usize {
        self.count.into()
    }

    /// A full chunk must not get another message.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.count() == CHUNK_ENTRIES_MAX
    }

    /// The bytes written so far.
    #[inline]
    pub fn size(&self, out: &[u8]) -> usize {
        out.len() - self.start
    }

    #[inline]
    pub fn push(&mut self, out: &mut Vec<u8>, message: &[u8]) {
        self.count_entry(out.len());
        message.put(out);
    }

    /// Adds the message that `write` appends.
    #[inline]
    pub fn push_with<R>(&mut self, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> R) -> R {
        let start = out.len();
        self.count_entry(start);
        0u32.put(out);
        let result = write(out);
        end_frame(start, out);
        result
    }

    /// Counts whole entries that the caller has appended, each a message behind its size.
    #[inline]
    pub fn count_appended(&mut self, count: usize) {
        let count = u16::try_from(self.count() + count);
        self.count = count.expect("a chunk has at most 65,535 entries");
        self.newest = None;
    }

    #[inline]
    fn count_entry(&mut self, start: usize) {
        self.count_appended(1);
        self.newest = Some(start);
    }

    /// Removes the message that was just added, if it made the chunk too large.
    pub fn pop(&mut self, out: &mut Vec<u8>) {
        out.truncate(self.newest.take().expect("a message was just added"));
        self.count -= 1;
    }

    /// Fills in the counts, the sizes and the checksum.
    pub fn finish(self, out: &mut [u8], timestamp_ms: i64) {
        self.finish_before(out, [], timestamp_ms);
    }

    /// The same for a chunk that goes on with these counted entries, which the caller sends next.
    pub fn finish_before<'a>(
        self,
        out: &mut [u8],
        rest: impl IntoIterator<Item = &'a [u8]>,
        timestamp_ms: i64,
    ) {
        let data = out.split_at(self.header + HEADER_BYTES).1;
        let (mut crc, mut rest_bytes) = (crc32fast::Hasher::new(), 0);
        crc.update(data);
        for entries in rest {
            crc.update(entries);
            rest_bytes += entries.len();
        }
        let chunk = StreamChunk {
            kind: 0,
            entries: self.count,
            records: self.count.into(),
            timestamp_ms,
            epoch: EPOCH,
            first_offset: self.first_offset,
            crc: crc.finalize(),
            data,
        };
        overwrite(self.header, &chunk.header(data.len() + rest_bytes), out);
        if self.start < self.header {
            let size = (out.len() - self.start - 4 + rest_bytes) as u32;
            overwrite(self.start, &size.to_be_bytes(), out);
        }
    }

    /// Removes all that was written.
    pub fn abandon(self, out: &mut Vec<u8>) {
        out.truncate(self.start);
    }
}
