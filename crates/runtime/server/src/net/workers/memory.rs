//! What the reactor and its workers tell each other about the memory.
//!
//! Input that waits for the reactor has no charge, so all of it must fit in a small part of the limit. Of the output,
//! only unsent bytes are counted, so a worker must free the sent ones while memory is short, as the reactor does.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

/// What the clients of one worker may borrow together, at most.
pub(super) const POOL_BYTES_MAX: usize = 8 << 20;
/// The pools of all workers have at most this fraction of the limit.
const POOLS_DIVISOR: u64 = 32;

pub(super) struct WorkerMemory {
    pool_bytes: AtomicUsize,
    is_rationing: AtomicBool,
}

impl Default for WorkerMemory {
    fn default() -> WorkerMemory {
        WorkerMemory {
            pool_bytes: AtomicUsize::new(POOL_BYTES_MAX),
            is_rationing: AtomicBool::new(false),
        }
    }
}

impl WorkerMemory {
    pub fn set(&self, workers: usize, limit_bytes: Option<u64>, is_rationing: bool) {
        let share = limit_bytes.map_or(u64::MAX, |it| it / POOLS_DIVISOR / workers as u64);
        let pool_bytes = share.min(POOL_BYTES_MAX as u64) as usize;
        self.pool_bytes.store(pool_bytes, Relaxed);
        self.is_rationing.store(is_rationing, Relaxed);
    }

    pub fn pool_bytes(&self) -> usize {
        self.pool_bytes.load(Relaxed)
    }

    pub fn is_rationing(&self) -> bool {
        self.is_rationing.load(Relaxed)
    }
}

/// The number of a host's sockets that have no session, and their unsent bytes.
#[derive(Default)]
pub(super) struct LingeringShare([AtomicUsize; 2]);

impl LingeringShare {
    pub fn get(&self, at: usize) -> usize {
        self.0[at].load(Relaxed)
    }

    /// Returns whether the reactor has room for more output.
    pub fn set(&self, now: [usize; 2]) -> bool {
        let before = [self.get(0), self.get(1)];
        if before != now {
            (self.0.iter().zip(now)).for_each(|(it, value)| it.store(value, Relaxed));
        }
        now[1] < before[1]
    }
}

#[test]
fn a_small_limit_shrinks_the_pools() {
    const MB: u64 = 1 << 20;
    let memory = WorkerMemory::default();
    for (workers, limit, pool) in [
        (2, Some(64 * MB), MB),
        (8, Some(1024 * MB), 4 * MB),
        (2, Some(1024 * MB), 8 * MB),
        (8, None, 8 * MB),
    ] {
        memory.set(workers, limit, false);
        assert_eq!(memory.pool_bytes() as u64, pool);
    }
}
