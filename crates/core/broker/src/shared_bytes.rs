//! Bytes of a stored record that reach a socket without a copy.

use std::fmt;
use std::ops::{Deref, Range};
use std::sync::Arc;

pub type SharedBuffer = Arc<dyn AsRef<[u8]> + Send + Sync>;

/// A part of a buffer. It keeps the whole buffer in memory, so only a [large](Self::is_large) one may wait for a
/// client.
#[derive(Clone)]
pub struct SharedBytes {
    buffer: SharedBuffer,
    range: Range<usize>,
    is_large: bool,
}

impl SharedBytes {
    /// A copy of fewer bytes is cheaper.
    pub const WORTHWHILE_BYTES: usize = 8 << 10;
    /// A body of this size is not copied in one turn.
    pub const LARGE_BYTES: usize = 1 << 20;
    /// A body of this size is shared even if its log entry has larger ones, as that of a transaction can.
    const ALWAYS_LARGE_BYTES: usize = 16 << 20;

    /// Whether a body is large, and fills enough of its buffer to keep all of it in memory.
    pub(crate) fn is_large_in(body_bytes: usize, buffer_bytes: usize) -> bool {
        body_bytes >= Self::LARGE_BYTES && body_bytes > buffer_bytes / 2
    }

    /// `None` unless `part` lies in the buffer. A converted body does not.
    pub fn within(buffer: SharedBuffer, part: &[u8]) -> Option<SharedBytes> {
        let whole: &[u8] = (*buffer).as_ref();
        let start = part.as_ptr().addr().checked_sub(whole.as_ptr().addr())?;
        let range = start..start + part.len();
        let is_large =
            Self::is_large_in(range.len(), whole.len()) || range.len() >= Self::ALWAYS_LARGE_BYTES;
        (range.end <= whole.len()).then_some(SharedBytes {
            buffer,
            range,
            is_large,
        })
    }

    pub fn whole(buffer: SharedBuffer) -> SharedBytes {
        let range = 0..(*buffer).as_ref().len();
        let is_large = range.len() >= Self::LARGE_BYTES;
        SharedBytes {
            buffer,
            range,
            is_large,
        }
    }

    /// A body that has the buffer to itself, and may wait for clients whatever its size.
    pub fn large(buffer: SharedBuffer) -> SharedBytes {
        SharedBytes {
            is_large: true,
            ..SharedBytes::whole(buffer)
        }
    }

    /// Whether these bytes are a large body that fills most of its buffer, or a piece of one.
    #[inline]
    pub fn is_large(&self) -> bool {
        self.is_large
    }

    /// The number of bytes before these in the buffer.
    pub fn offset(&self) -> usize {
        self.range.start
    }

    /// Removes up to `count` bytes from the front, and returns them.
    pub fn take_front(&mut self, count: usize) -> SharedBytes {
        let mut front = self.clone();
        self.range.start += count.min(self.range.len());
        front.range.end = self.range.start;
        front
    }

    /// # Panics
    /// If the range exceeds these bytes.
    pub fn slice(&self, range: Range<usize>) -> SharedBytes {
        assert!(range.start <= range.end && range.end <= self.range.len());
        SharedBytes {
            range: self.range.start + range.start..self.range.start + range.end,
            ..self.clone()
        }
    }

    /// These bytes, cut to `part`. `None` unless it lies in the same buffer.
    pub fn share(&self, part: &[u8]) -> Option<SharedBytes> {
        SharedBytes::within(Arc::clone(&self.buffer), part)
    }

    /// Like [`slice::chunks`].
    pub fn pieces(&self, bytes_max: usize) -> impl Iterator<Item = SharedBytes> {
        let piece = move |start: usize| SharedBytes {
            buffer: Arc::clone(&self.buffer),
            range: start..self.range.end.min(start + bytes_max),
            is_large: self.is_large,
        };
        self.range.clone().step_by(bytes_max).map(piece)
    }
}

impl Deref for SharedBytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &(*self.buffer).as_ref()[self.range.clone()]
    }
}

impl fmt::Debug for SharedBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} shared bytes", self.range.len())
    }
}

impl PartialEq for SharedBytes {
    fn eq(&self, other: &SharedBytes) -> bool {
        **self == **other
    }
}

impl Eq for SharedBytes {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_part_of_the_buffer_is_shared() {
        let buffer = Arc::new(b"abcdefgh".to_vec());
        let shared = SharedBytes::within(buffer.clone(), &buffer[1..6]).unwrap();
        let pieces = Vec::from_iter(shared.pieces(2).map(|piece| piece.to_vec()));
        assert_eq!(pieces, [&b"bc"[..], b"de", b"f"]);
        let copy = buffer.to_vec();
        assert!(SharedBytes::within(buffer, &copy[1..6]).is_none());
    }
}
