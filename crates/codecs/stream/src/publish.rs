//! The frame Publish.
//!
//! ```text
//! publisher u8 | count u32 | for each entry: publishing id u64 | in version 2, a filter value | a message or a batch
//! ```

use std::fmt;

use crate::batch::StreamBody;
use crate::code::{StreamKey, StreamMalformed};
use crate::fields::{
    NULL_TEXT, StreamField, TEXT_BYTES_MAX, begin_frame, end_frame, overwrite, read, take,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamPublish<'a> {
    pub publisher: u8,
    pub entries: StreamEntries<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamEntry<'a> {
    /// The publishing id. A batch has one for all its messages.
    pub id: u64,
    pub filter: Option<&'a [u8]>,
    pub body: StreamBody<'a>,
}

/// The entries of a frame that have not been read yet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct StreamEntries<'a> {
    bytes: &'a [u8],
    count: usize,
    has_filters: bool,
}

impl<'a> StreamPublish<'a> {
    pub(crate) fn read(input: &mut &'a [u8], version: u16) -> Result<Self, StreamMalformed> {
        let (publisher, count): (u8, u32) = read(input)?;
        let entries = StreamEntries::resume(input, count as usize, version == 2);
        let mut checked = entries;
        for _ in 0..count {
            checked.read_entry()?;
        }
        *input = checked.bytes;
        Ok(StreamPublish { publisher, entries })
    }

    pub(crate) fn put(self, out: &mut Vec<u8>) {
        let mut writer = StreamPublishWriter::begin(out, self.publisher, self.entries.has_filters);
        self.entries.for_each(|entry| writer.push(out, &entry));
        writer.finish(out);
    }
}

impl<'a> StreamEntries<'a> {
    /// Continues from a copy of [`Self::bytes`]. With other bytes, the entries end at the first malformed one.
    #[inline]
    pub fn resume(bytes: &'a [u8], count: usize, has_filters: bool) -> Self {
        StreamEntries {
            bytes,
            count,
            has_filters,
        }
    }

    #[inline]
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Whether the frame has version 2.
    #[inline]
    pub fn has_filters(&self) -> bool {
        self.has_filters
    }

    #[inline]
    fn read_entry(&mut self) -> Result<StreamEntry<'a>, StreamMalformed> {
        let input = &mut self.bytes;
        let id = read(input)?;
        let filter = match self.has_filters.then(|| u16::read(input)).transpose()? {
            None | Some(NULL_TEXT) => None,
            Some(length) => Some(take(input, length.into())?),
        };
        let body = read(input)?;
        Ok(StreamEntry { id, filter, body })
    }
}

impl<'a> Iterator for StreamEntries<'a> {
    type Item = StreamEntry<'a>;

    #[inline]
    fn next(&mut self) -> Option<StreamEntry<'a>> {
        self.count = self.count.checked_sub(1)?;
        self.read_entry().ok()
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.count, Some(self.count))
    }
}

impl ExactSizeIterator for StreamEntries<'_> {}

impl fmt::Debug for StreamEntries<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(*self).finish()
    }
}

/// Writes a frame entry by entry. Each call gets the same buffer, and nothing else may change it meanwhile.
#[must_use]
pub struct StreamPublishWriter {
    start: usize,
    count: u32,
    has_filters: bool,
}

impl StreamPublishWriter {
    /// With `has_filters`, the frame has version 2.
    #[inline]
    pub fn begin(out: &mut Vec<u8>, publisher: u8, has_filters: bool) -> Self {
        let start = out.len();
        begin_frame(StreamKey::Publish as u16, 1 + u16::from(has_filters), out);
        (publisher, 0u32).put(out);
        StreamPublishWriter {
            start,
            count: 0,
            has_filters,
        }
    }

    #[inline]
    pub fn push(&mut self, out: &mut Vec<u8>, entry: &StreamEntry<'_>) {
        entry.id.put(out);
        match entry.filter {
            Some(filter) => {
                assert!(self.has_filters, "version 1 has no filter values");
                let filter = filter.get(..TEXT_BYTES_MAX).unwrap_or(filter);
                (filter.len() as u16).put(out);
                out.extend_from_slice(filter);
            }
            None if self.has_filters => NULL_TEXT.put(out),
            None => {}
        }
        entry.body.put(out);
        self.count += 1;
    }

    #[inline]
    pub fn finish(self, out: &mut [u8]) {
        // After the size, the key, the version and the publisher.
        overwrite(self.start + 9, &self.count.to_be_bytes(), out);
        end_frame(self.start, out);
    }
}
