//! Counts the memory of each thread, in blocks as glibc rounds them.

// An allocator has no safe interface.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

#[global_allocator]
static ALLOCATOR: FreeCountingAllocator = FreeCountingAllocator;

thread_local! {
    static FREED_BYTES: Cell<u64> = const { Cell::new(0) };
}

/// The memory that only this value holds.
pub fn bytes_of<T>(value: T) -> u64 {
    let before = FREED_BYTES.get();
    drop(value);
    FREED_BYTES.get() - before
}

struct FreeCountingAllocator;

// SAFETY: each method passes its arguments to `System` unchanged, and the count neither allocates nor panics.
unsafe impl GlobalAlloc for FreeCountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        let block = ((layout.size() as u64 + 23) & !15).max(32);
        FREED_BYTES.set(FREED_BYTES.get().wrapping_add(block));
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        unsafe { System.realloc(pointer, layout, new_size) }
    }
}
