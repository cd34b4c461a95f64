//! Input on its way from an I/O thread to the reactor.
//!
//! A chunk has free space in front of its bytes. The reactor copies the start of an incomplete frame there,
//! so that a front end gets one slice without a copy of the new bytes.
//!
//! A thread reads into a large chunk, and hands it over if the read was large. It copies a small read to a
//! chunk of that size. The number of large chunks is limited. Without one, a read is small.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use super::lock;
use crate::net::connection::READ_BYTES;

/// The most bytes in a small chunk, and the space in front of them.
pub(super) const SMALL_BYTES_MAX: usize = 32 << 10;
const SMALL_FRONT_BYTES: usize = 2 << 10;
/// Each has [`READ_BYTES`] for input, and as many in front.
const LARGE_CHUNKS_PER_THREAD: usize = 16;

pub(crate) struct InputChunk {
    buffer: Vec<u8>,
    /// The bytes that the reactor has not processed.
    content: Range<usize>,
    /// The chunk is full, and the socket may have more.
    pub has_more: bool,
    /// A large chunk returns there.
    pool: Option<Arc<ChunkPool>>,
}

impl InputChunk {
    /// A large chunk that no pool counts.
    pub(super) fn for_reading() -> InputChunk {
        InputChunk::large(vec![0; 2 * READ_BYTES], None)
    }

    fn large(buffer: Vec<u8>, pool: Option<Arc<ChunkPool>>) -> InputChunk {
        InputChunk {
            buffer,
            content: READ_BYTES..READ_BYTES,
            has_more: false,
            pool,
        }
    }

    pub fn bytes(&self) -> &[u8] {
        &self.buffer[self.content.clone()]
    }

    pub(super) fn is_large(&self) -> bool {
        self.pool.is_some()
    }

    pub fn has_space_for(&self, front: &[u8]) -> bool {
        front.len() <= self.content.start
    }

    /// `front`, followed by the first `count` bytes.
    pub fn behind(&mut self, front: &[u8], count: usize) -> &[u8] {
        let start = self.content.start;
        let joined = &mut self.buffer[start - front.len()..start + count];
        joined[..front.len()].copy_from_slice(front);
        joined
    }

    /// Drops the first `count` bytes.
    pub fn advance(&mut self, count: usize) {
        self.content.start += count;
    }

    /// The space of a large chunk, until it has `bytes_max`. [`InputChunk::grow`] must follow.
    pub(super) fn room(&mut self, bytes_max: usize) -> &mut [u8] {
        &mut self.buffer[self.content.end..self.content.start + bytes_max]
    }

    pub(super) fn grow(&mut self, count: usize) {
        self.content.end += count;
    }

    /// Replaces the content of a large chunk.
    pub(super) fn fill(&mut self, bytes: &[u8]) {
        self.content = READ_BYTES..READ_BYTES + bytes.len();
        self.buffer[self.content.clone()].copy_from_slice(bytes);
    }

    pub(super) fn small_copy(&self) -> InputChunk {
        let mut buffer = Vec::with_capacity(SMALL_FRONT_BYTES + self.content.len());
        buffer.resize(SMALL_FRONT_BYTES, 0);
        buffer.extend_from_slice(self.bytes());
        InputChunk {
            content: SMALL_FRONT_BYTES..buffer.len(),
            buffer,
            has_more: self.has_more,
            pool: None,
        }
    }
}

impl Drop for InputChunk {
    fn drop(&mut self) {
        if let Some(pool) = &self.pool {
            lock(&pool.free).push(std::mem::take(&mut self.buffer));
        }
    }
}

/// The large chunks of all threads.
pub(super) struct ChunkPool {
    /// Those that were never needed are first, and have no memory yet.
    free: Mutex<Vec<Vec<u8>>>,
}

impl ChunkPool {
    pub fn for_threads(threads: usize) -> ChunkPool {
        ChunkPool {
            free: Mutex::new(vec![Vec::new(); threads * LARGE_CHUNKS_PER_THREAD]),
        }
    }

    /// `None` if all are in use.
    pub fn take(self: &Arc<Self>) -> Option<InputChunk> {
        let mut buffer = lock(&self.free).pop()?;
        if buffer.is_empty() {
            buffer = vec![0; 2 * READ_BYTES];
        }
        Some(InputChunk::large(buffer, Some(Arc::clone(self))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_chunks_are_limited_and_reused() {
        let pool = Arc::new(ChunkPool::for_threads(1));
        let mut taken: Vec<_> = std::iter::from_fn(|| pool.take()).take(100).collect();
        assert_eq!(taken.len(), LARGE_CHUNKS_PER_THREAD);
        taken[0].fill(b"old");
        taken.swap_remove(0);
        assert_eq!(pool.take().unwrap().bytes(), b"");
    }

    #[test]
    fn processed_bytes_make_space_in_front() {
        let mut large = InputChunk::for_reading();
        large.fill(b"abcdef");
        let mut chunk = large.small_copy();
        assert_eq!(chunk.behind(b"12", 3), b"12abc");
        let long = [b'x'; SMALL_FRONT_BYTES + 3];
        assert!(!chunk.has_space_for(&long));
        chunk.advance(3);
        assert!(chunk.has_space_for(&long) && chunk.behind(&long, 3).ends_with(b"xdef"));
    }
}
