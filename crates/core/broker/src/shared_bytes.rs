//! Bytes of a stored record that reach a socket without a copy.

use std::ops::{Deref, Range};
use std::sync::Arc;

pub type SharedBuffer = Arc<dyn AsRef<[u8]> + Send + Sync>;

/// A part of a buffer. It keeps the whole buffer in memory, so it must not wait for a client.
#[derive(Clone)]
pub struct SharedBytes {
    buffer: SharedBuffer,
    range: Range<usize>,
}

impl SharedBytes {
    /// A copy of fewer bytes is cheaper.
    pub const WORTHWHILE_BYTES: usize = 8 << 10;

    /// `None` unless `part` lies in the buffer. A converted body does not.
    pub fn within(buffer: SharedBuffer, part: &[u8]) -> Option<SharedBytes> {
        let whole: &[u8] = (*buffer).as_ref();
        let start = part.as_ptr().addr().checked_sub(whole.as_ptr().addr())?;
        let range = start..start + part.len();
        (range.end <= whole.len()).then_some(SharedBytes { buffer, range })
    }

    pub fn whole(buffer: SharedBuffer) -> SharedBytes {
        let range = 0..(*buffer).as_ref().len();
        SharedBytes { buffer, range }
    }

    /// Like [`slice::chunks`].
    pub fn pieces(&self, bytes_max: usize) -> impl Iterator<Item = SharedBytes> {
        let piece = move |start: usize| SharedBytes {
            buffer: Arc::clone(&self.buffer),
            range: start..self.range.end.min(start + bytes_max),
        };
        self.range.clone().step_by(bytes_max).map(piece)
    }
}

impl Deref for SharedBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &(*self.buffer).as_ref()[self.range.clone()]
    }
}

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
