//! Bytes with unused space in front, where an envelope can be put before a large body that stays in its place.

use std::ops::{Deref, DerefMut, Range};

use crate::shared_bytes::SharedBytes;

#[derive(Clone, Debug, Default)]
pub struct PaddedBytes {
    buffer: Vec<u8>,
    start: usize,
}

impl PaddedBytes {
    /// Nearly every envelope is smaller. A larger one needs a copy of the body.
    const PADDING_BYTES: usize = 16 << 10;

    /// The bytes of `buffer` from `start` on.
    pub fn from_parts(buffer: Vec<u8>, start: usize) -> PaddedBytes {
        assert!(start <= buffer.len(), "the padding is part of the buffer");
        PaddedBytes { buffer, start }
    }

    #[inline]
    pub fn into_parts(self) -> (Vec<u8>, usize) {
        (self.buffer, self.start)
    }

    /// Moves all bytes, if there is a padding.
    #[inline]
    pub fn into_vec(mut self) -> Vec<u8> {
        self.buffer.drain(..self.start);
        self.buffer
    }

    /// Keeps `body` of the buffer, and replaces the bytes around it. The head must fit in front of it.
    pub(crate) fn around(
        mut buffer: Vec<u8>,
        body: Range<usize>,
        head: &[u8],
        tail: &[u8],
    ) -> PaddedBytes {
        buffer.truncate(body.end);
        buffer.reserve_exact(tail.len());
        let start = body.start - head.len();
        buffer[start..body.start].copy_from_slice(head);
        buffer.extend_from_slice(tail);
        buffer.shrink_to_fit();
        PaddedBytes { buffer, start }
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.buffer.len() - self.start
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The allocated bytes, with the padding.
    #[inline]
    pub fn capacity(&self) -> usize {
        self.buffer.capacity()
    }

    /// Appends received bytes. The padding is added before they become large.
    #[inline]
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        if self.buffer.len() + bytes.len() >= SharedBytes::LARGE_BYTES && self.start == 0 {
            self.pad();
        }
        self.buffer.extend_from_slice(bytes);
    }

    #[cold]
    fn pad(&mut self) {
        self.start = Self::PADDING_BYTES;
        self.buffer.splice(..0, std::iter::repeat_n(0, self.start));
    }

    /// The whole buffer, only to append to it.
    #[inline]
    pub(crate) fn end_mut(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    #[inline]
    pub fn truncate(&mut self, length: usize) {
        self.buffer.truncate(self.start + length);
    }

    /// Removes the first `count` bytes, and moves the others.
    pub fn consume(&mut self, count: usize) {
        self.buffer.drain(self.start..self.start + count);
    }
}

impl From<Vec<u8>> for PaddedBytes {
    #[inline]
    fn from(buffer: Vec<u8>) -> PaddedBytes {
        PaddedBytes { buffer, start: 0 }
    }
}

impl Deref for PaddedBytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.buffer[self.start..]
    }
}

impl DerefMut for PaddedBytes {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.buffer[self.start..]
    }
}

impl AsRef<[u8]> for PaddedBytes {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl PartialEq for PaddedBytes {
    fn eq(&self, other: &PaddedBytes) -> bool {
        **self == **other
    }
}

impl Eq for PaddedBytes {}
