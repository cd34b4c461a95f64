//! What an entry holds, in Publish and in a chunk: a message, or a sub-entry batch.
//!
//! ```text
//! message:  0 | size 31 bits | bytes
//! batch:    1 | codec 3 bits | 4 unused bits | count u16 | unpacked size u32 | size u32 | data
//! ```
//!
//! The unpacked data is a row of messages, each behind its size.

use std::io::{self, Write};

use ruzstd::encoding::{CompressionLevel, compress};

use crate::code::{StreamMalformed, bad_batch, require};
use crate::fields::{StreamField, read, take};

pub(crate) const WRONG_SIZE: StreamMalformed =
    bad_batch("a batch does not unpack to the size that it states");
pub(crate) const WRONG_COUNT: StreamMalformed =
    bad_batch("a batch does not hold the messages that it states");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamBody<'a> {
    Message(&'a [u8]),
    Batch(StreamBatch<'a>),
}

/// A batch as it was sent. No field is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamBatch<'a> {
    /// The number of a [`StreamCodec`], below 8.
    pub codec: u8,
    pub count: u16,
    pub unpacked_bytes: u32,
    pub data: &'a [u8],
}

/// Clients use the framed formats of Snappy and LZ4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamCodec {
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

impl StreamCodec {
    /// In the order of their numbers.
    pub const ALL: [StreamCodec; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    fn compress(self, plain: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        match self {
            StreamCodec::None => out.extend_from_slice(plain),
            StreamCodec::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(out, flate2::Compression::fast());
                encoder.write_all(plain)?;
                encoder.finish()?;
            }
            StreamCodec::Snappy => {
                let mut encoder = snap::write::FrameEncoder::new(out);
                encoder.write_all(plain)?;
                encoder.flush()?;
            }
            StreamCodec::Lz4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(out);
                encoder.write_all(plain)?;
                encoder.finish()?;
            }
            StreamCodec::Zstd => compress(plain, out, CompressionLevel::Fastest),
        }
        Ok(())
    }
}

impl<'a> StreamField<'a> for StreamBody<'a> {
    #[inline]
    fn read(input: &mut &'a [u8]) -> Result<Self, StreamMalformed> {
        if input.first().is_some_and(|first| first & 0x80 == 0) {
            let size = u32::read(input)?;
            return take(input, size as usize).map(StreamBody::Message);
        }
        let (first, count): (u8, u16) = read(input)?;
        let (unpacked_bytes, size): (u32, u32) = read(input)?;
        Ok(StreamBody::Batch(StreamBatch {
            codec: (first >> 4) & 7,
            count,
            unpacked_bytes,
            data: take(input, size as usize)?,
        }))
    }

    #[inline]
    fn put(self, out: &mut Vec<u8>) {
        match self {
            StreamBody::Message(message) => message.put(out),
            StreamBody::Batch(batch) => {
                (0x80 | (batch.codec << 4), batch.count).put(out);
                (batch.unpacked_bytes, batch.data).put(out);
            }
        }
    }
}

impl<'a> StreamBatch<'a> {
    /// Replaces the contents of `buffer` with the data of a batch of at most 65,535 messages.
    pub fn pack<'m>(
        codec: StreamCodec,
        messages: impl IntoIterator<Item = &'m [u8]>,
        buffer: &'a mut Vec<u8>,
    ) -> StreamBatch<'a> {
        let (mut plain, mut count) = (Vec::new(), 0usize);
        for message in messages {
            message.put(&mut plain);
            count += 1;
        }
        buffer.clear();
        codec
            .compress(&plain, buffer)
            .expect("writing to memory cannot fail");
        StreamBatch {
            codec: codec as u8,
            count: count
                .try_into()
                .expect("a batch has at most 65,535 messages"),
            unpacked_bytes: plain.len() as u32,
            data: buffer,
        }
    }

    /// The messages of a batch without compression, checked in place. `None` for all other batches.
    pub fn plain_messages(&self) -> Option<Result<StreamMessages<'a>, StreamMalformed>> {
        (self.codec == StreamCodec::None as u8).then(|| {
            self.check_header()?;
            require(self.data.len() == self.unpacked_bytes as usize, WRONG_SIZE)?;
            let messages = StreamMessages {
                bytes: self.data,
                count: self.count.into(),
            };
            let mut checked = messages;
            let found = checked.by_ref().count();
            require(
                found == messages.count && checked.bytes.is_empty(),
                WRONG_COUNT,
            )?;
            Ok(messages)
        })
    }

    pub(crate) fn check_header(&self) -> Result<StreamCodec, StreamMalformed> {
        require(self.count > 0, bad_batch("a batch has no messages"))?;
        require(
            u32::from(self.count) * 4 <= self.unpacked_bytes,
            WRONG_COUNT,
        )?;
        let codec = StreamCodec::ALL.get(usize::from(self.codec)).copied();
        codec.ok_or(bad_batch("a batch has an unknown codec"))
    }
}

/// The messages of a checked batch that have not been read yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamMessages<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) count: usize,
}

impl<'a> StreamMessages<'a> {
    /// All of them, each behind its size, as in a chunk.
    #[inline]
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }
}

impl<'a> Iterator for StreamMessages<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        self.count = self.count.checked_sub(1)?;
        let size = u32::read(&mut self.bytes).ok()?;
        self.bytes.split_off(..size as usize)
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.count, Some(self.count))
    }
}

impl ExactSizeIterator for StreamMessages<'_> {}
