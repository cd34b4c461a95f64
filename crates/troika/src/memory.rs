//! Returns memory to the kernel that the process no longer needs: free parts of the heap, and
//! parts of the program that only the start has used.
//!
//! The kernel maps the pages around each used page of the program. After the start, nearly the
//! whole program is resident, five times as much as an idle server uses. For the same reason,
//! `build.rs` links the functions of a busy server next to each other.
//!
//! A thread checks whether the process has grown, and then releases all holes and all code. It does
//! so every two seconds at most, sooner only after a large growth: with glibc's own thresholds at
//! 512 KB and 1 MB instead, a message cost a tenth more CPU time. Code that is used again is mapped
//! again from the page cache, which takes less than a millisecond in all. A steady load takes back
//! all that was released, so the next release then waits longer.
//!
//! glibc gets two arenas, because a single one costs about 6 % more CPU time. The static binary uses mimalloc without
//! huge pages, with which an idle server would need more than twice the memory. Only large blocks ask for them.
//!
//! Caveats: while holes are released, other threads may wait for memory for some milliseconds. Only
//! Linux releases anything: see [`platform::Platform::release_memory`].

use std::thread;
use std::time::Duration;

use platform::ProcessSize;
use server::system::usage::take_trim_request;

/// How often the process size is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(400);
/// The first interval; each later one is twice as long. Otherwise, the code of the start would still be
/// in memory when the first clients need theirs.
const FIRST_INTERVAL: Duration = Duration::from_millis(100);
/// Memory is released after the process has grown by this, if the last release is long ago.
const GROWN_BYTES: u64 = 1 << 20;
const PAUSE: Duration = Duration::from_secs(2);
const STEADY_PAUSE: Duration = Duration::from_secs(16);
/// Memory is released in any case if the heap is larger by this than before the last release, and by
/// an eighth.
const HEAP_GROWN_BYTES: u64 = 6 << 20;

/// Call it before other threads are started.
pub fn limit() {
    platform::current().configure_heap();
    crate::allocator::start_freeing();
    let thread = thread::Builder::new().name("memory".into());
    // If this fails, the process is only larger than necessary.
    let _ = thread.spawn(release_unused);
}

fn release_unused() {
    let system = platform::current();
    let (mut releases, mut interval) = (Releases::default(), FIRST_INTERVAL);
    while let Some(size) = system.process_size() {
        let is_paused = releases.since < PAUSE && interval >= CHECK_INTERVAL;
        if releases.has_heap_grown(size)
            || !is_paused && (take_trim_request() || releases.is_worthwhile(size))
        {
            system.release_memory();
            releases.note(size, system.process_size().unwrap_or(size));
        }
        releases.least_bytes = releases.least_bytes.min(size.resident_bytes);
        thread::sleep(interval);
        releases.since += interval;
        interval = CHECK_INTERVAL.min(interval * 2);
    }
}

/// What is known of the last release.
#[derive(Default)]
struct Releases {
    since: Duration,
    /// The smallest resident size since.
    least_bytes: u64,
    resident_before: u64,
    heap_before: u64,
    /// The process had only grown back to its size before the release before it.
    was_futile: bool,
}

impl Releases {
    /// The code is back soon after each release, so only the heap shows a large growth.
    fn has_heap_grown(&self, size: ProcessSize) -> bool {
        size.heap_bytes >= self.heap_before + HEAP_GROWN_BYTES.max(self.heap_before / 8)
    }

    fn is_worthwhile(&self, size: ProcessSize) -> bool {
        let usual = match self.was_futile && self.since < STEADY_PAUSE {
            true => self.resident_before,
            false => self.least_bytes,
        };
        size.resident_bytes >= usual + GROWN_BYTES
    }

    fn note(&mut self, before: ProcessSize, after: ProcessSize) {
        *self = Releases {
            was_futile: self.since >= PAUSE
                && before.resident_bytes.abs_diff(self.resident_before) < GROWN_BYTES,
            since: Duration::ZERO,
            least_bytes: after.resident_bytes,
            resident_before: before.resident_bytes,
            heap_before: before.heap_bytes,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_load_is_left_alone_until_it_grows_or_the_long_pause_ends() {
        let size = |megabytes: u64| ProcessSize {
            resident_bytes: megabytes << 20,
            heap_bytes: 0,
        };
        let mut releases = Releases::default();
        for _ in 0..2 {
            releases.since = PAUSE;
            assert!(releases.is_worthwhile(size(20)));
            releases.note(size(20), size(10));
        }
        releases.since = PAUSE;
        assert!(!releases.is_worthwhile(size(20)) && releases.is_worthwhile(size(21)));
        releases.since = STEADY_PAUSE;
        assert!(releases.is_worthwhile(size(20)) && !releases.is_worthwhile(size(10)));
    }
}
