//! Input on its way from an I/O thread to the reactor.
//!
//! A chunk has free space in front of its bytes. The reactor copies the start of an incomplete frame there,
//! so that a front end gets one slice without a copy of the new bytes.
//!
//! A thread reads into a large chunk, and hands it over if the read was large. It copies a small read to a
//! chunk of that size. The number of large chunks is limited. Without one, a read is small. The sum of
//! the small chunks is limited, too. Beyond it, a read is tiny, so a connection that is not read keeps only 10 KB.

use std::ops::Range;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use super::lock;
use super::stream::ROOM_BYTES_MIN;
use crate::net::connection::READ_BYTES;

/// The most bytes in a small chunk, and the space in front of them.
const SMALL_BYTES_MAX: usize = 32 << 10;
const SMALL_FRONT_BYTES: usize = 2 << 10;
/// The most bytes in a small chunk that is not counted.
const TINY_BYTES_MAX: usize = ROOM_BYTES_MIN;
/// The sum of the other small chunks.
const COUNTED_BYTES_MAX: usize = 4 << 20;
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
    /// Counts a small chunk that is not tiny.
    counter: Option<Arc<ChunkPool>>,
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
            counter: None,
        }
    }

    pub fn bytes(&self) -> &[u8] {
        &self.buffer[self.content.clone()]
    }

    pub fn memory_bytes(&self) -> usize {
        self.buffer.capacity()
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

    pub(super) fn small_copy(&self, pool: &Arc<ChunkPool>) -> InputChunk {
        let mut buffer = Vec::with_capacity(SMALL_FRONT_BYTES + self.content.len());
        buffer.resize(SMALL_FRONT_BYTES, 0);
        buffer.extend_from_slice(self.bytes());
        let counter = (self.content.len() > TINY_BYTES_MAX).then(|| {
            pool.counted_bytes.fetch_add(buffer.len(), Relaxed);
            Arc::clone(pool)
        });
        InputChunk {
            counter,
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
        } else if let Some(pool) = &self.counter {
            pool.counted_bytes.fetch_sub(self.buffer.len(), Relaxed);
        }
    }
}

/// The large chunks of all threads.
pub(super) struct ChunkPool {
    /// Those that were never needed are first, and have no memory yet.
    free: Mutex<Vec<Vec<u8>>>,
    counted_bytes: AtomicUsize,
}

impl ChunkPool {
    pub fn for_threads(threads: usize) -> ChunkPool {
        ChunkPool {
            free: Mutex::new(vec![Vec::new(); threads * LARGE_CHUNKS_PER_THREAD]),
            counted_bytes: AtomicUsize::new(0),
        }
    }

    /// The most bytes that a new small chunk may have.
    pub fn small_bytes_max(&self) -> usize {
        if self.counted_bytes.load(Relaxed) < COUNTED_BYTES_MAX {
            SMALL_BYTES_MAX
        } else {
            TINY_BYTES_MAX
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
    fn reads_are_tiny_while_many_small_chunks_wait() {
        let (pool, mut large) = (
            Arc::new(ChunkPool::for_threads(1)),
            InputChunk::for_reading(),
        );
        let waiting = Vec::from_iter((0..1_000).map(|_| {
            large.fill(&vec![0; pool.small_bytes_max()]);
            large.small_copy(&pool)
        }));
        let bytes: usize = waiting.iter().map(InputChunk::memory_bytes).sum();
        assert!(bytes < COUNTED_BYTES_MAX + 1_000 * (10 << 10), "{bytes}");
        drop(waiting);
        assert_eq!(pool.small_bytes_max(), SMALL_BYTES_MAX);
    }

    #[test]
    fn processed_bytes_make_space_in_front() {
        let mut large = InputChunk::for_reading();
        large.fill(b"abcdef");
        let mut chunk = large.small_copy(&Arc::new(ChunkPool::for_threads(1)));
        assert_eq!(chunk.behind(b"12", 3), b"12abc");
        let long = [b'x'; SMALL_FRONT_BYTES + 3];
        assert!(!chunk.has_space_for(&long));
        chunk.advance(3);
        assert!(chunk.has_space_for(&long) && chunk.behind(&long, 3).ends_with(b"xdef"));
    }
}
