//! Counts the allocations of the server's threads. In a cluster, only those of the first leader count.

// An allocator has no safe interface.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicIsize, AtomicUsize};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

static IS_COUNTING: AtomicBool = AtomicBool::new(false);
/// Since the count has begun, so it can be negative.
static LIVE_BYTES: AtomicIsize = AtomicIsize::new(0);
static PEAK_BYTES: AtomicIsize = AtomicIsize::new(0);
static ALLOCATED_BYTES: AtomicUsize = AtomicUsize::new(0);
static ALLOCATIONS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static IS_CLIENT: Cell<bool> = const { Cell::new(false) };
    static OF_THREAD: Cell<(usize, usize)> = const { Cell::new((0, 0)) };
}

/// What the server has used.
#[derive(Clone, Copy, Debug)]
pub struct CountedCost {
    /// Above the memory at the start.
    pub peak_bytes: usize,
    /// In all, also if they were freed again.
    pub allocated_bytes: usize,
    pub allocations: usize,
}

/// Counts for all other threads while `work` runs.
pub fn count<T>(work: impl FnOnce() -> T) -> (T, CountedCost) {
    IS_CLIENT.set(true);
    LIVE_BYTES.store(0, Relaxed);
    PEAK_BYTES.store(0, Relaxed);
    ALLOCATED_BYTES.store(0, Relaxed);
    ALLOCATIONS.store(0, Relaxed);
    IS_COUNTING.store(true, Relaxed);
    let result = work();
    IS_COUNTING.store(false, Relaxed);
    (result, so_far())
}

/// The peak begins again at the present memory.
pub fn forget_peak() {
    PEAK_BYTES.store(LIVE_BYTES.load(Relaxed).max(0), Relaxed);
}

pub fn so_far() -> CountedCost {
    CountedCost {
        peak_bytes: PEAK_BYTES.load(Relaxed).unsigned_abs(),
        allocated_bytes: ALLOCATED_BYTES.load(Relaxed),
        allocations: ALLOCATIONS.load(Relaxed),
    }
}

/// Above the memory at the start.
pub fn live_bytes() -> usize {
    LIVE_BYTES.load(Relaxed).max(0).unsigned_abs()
}

/// The allocations of this thread since the last call, and their bytes.
pub fn take_of_thread() -> (usize, usize) {
    OF_THREAD.take()
}

struct CountingAllocator;

fn note(old_bytes: usize, new_bytes: usize) {
    if !IS_COUNTING.load(Relaxed) || IS_CLIENT.get() || crate::threads::is_marked() {
        return;
    }
    let growth = new_bytes as isize - old_bytes as isize;
    PEAK_BYTES.fetch_max(LIVE_BYTES.fetch_add(growth, Relaxed) + growth, Relaxed);
    if growth > 0 {
        ALLOCATED_BYTES.fetch_add(growth.unsigned_abs(), Relaxed);
        ALLOCATIONS.fetch_add(1, Relaxed);
        let (count, bytes) = OF_THREAD.get();
        OF_THREAD.set((count + 1, bytes + growth.unsigned_abs()));
    }
}

// SAFETY: each method passes its arguments to `System` unchanged, and `note` neither allocates nor panics.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        note(0, layout.size());
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        note(layout.size(), 0);
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        note(layout.size(), new_size);
        unsafe { System.realloc(pointer, layout, new_size) }
    }
}
