//! The allocator of the process. It keeps three costs of large blocks away from the event loop:
//!
//! - Page faults take most of the time in which a large message is received, so such blocks get huge pages.
//! - The kernel takes milliseconds to unmap the pages of a large message, so a thread frees such blocks.
//! - mimalloc copies a block that grows. Large blocks come from the C library, which remaps their pages.
//!
//! Caveats: while [`WAITING_MAX`] blocks wait for the thread, a further one is freed by its owner. With huge pages, up
//! to 2 MB of a block's unused capacity are resident.

// An allocator has no safe interface.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

/// Larger than the log entries of ordinary messages.
const LARGE_BYTES: usize = 12 << 20;
const WAITING_MAX: usize = 2;
/// Other threads cannot map memory while pages are released, so that is done in steps.
const STEP_BYTES: usize = 2 << 20;

#[cfg(any(target_env = "musl", feature = "mimalloc"))]
static SMALL: mimalloc::MiMalloc = mimalloc::MiMalloc;
#[cfg(not(any(target_env = "musl", feature = "mimalloc")))]
static SMALL: System = System;

#[global_allocator]
static ALLOCATOR: ServerAllocator = ServerAllocator;
static FREEING: OnceLock<SyncSender<UnusedBlock>> = OnceLock::new();

struct ServerAllocator;

/// A block of [`System`], which is freed when this is dropped.
struct UnusedBlock(*mut u8, Layout);

// SAFETY: nothing else refers to the block, and any thread may free it.
unsafe impl Send for UnusedBlock {}

/// Without this call, or if it fails, each block is freed by its owner.
pub fn start_freeing() {
    let (sender, blocks) = sync_channel(WAITING_MAX);
    let work = move || blocks.into_iter().for_each(UnusedBlock::free_in_steps);
    if thread::Builder::new()
        .name("freeing".into())
        .spawn(work)
        .is_ok()
    {
        let _ = FREEING.set(sender);
    }
}

impl UnusedBlock {
    #[cold]
    #[inline(never)]
    fn hand_over(self) {
        if let Some(sender) = FREEING.get() {
            let _ = sender.try_send(self);
        }
    }

    fn free_in_steps(self) {
        let first = self.0.align_offset(STEP_BYTES);
        for offset in (first..self.1.size() - STEP_BYTES).step_by(STEP_BYTES) {
            // SAFETY: these are whole pages within the block, whose content is not needed.
            unsafe { libc::madvise(self.0.add(offset).cast(), STEP_BYTES, libc::MADV_DONTNEED) };
        }
    }
}

impl Drop for UnusedBlock {
    fn drop(&mut self) {
        // SAFETY: `System` has allocated the block with this layout.
        unsafe { System.dealloc(self.0, self.1) };
    }
}

// SAFETY: the size of a block decides which allocator has it, and each call passes its caller's guarantees on to that.
unsafe impl GlobalAlloc for ServerAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        unsafe {
            if layout.size() < LARGE_BYTES {
                SMALL.alloc(layout)
            } else {
                with_huge_pages(System.alloc(layout))
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        unsafe {
            if layout.size() < LARGE_BYTES {
                SMALL.alloc_zeroed(layout)
            } else {
                with_huge_pages(System.alloc_zeroed(layout))
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if layout.size() < LARGE_BYTES {
            // SAFETY: see above.
            unsafe { SMALL.dealloc(block, layout) };
        } else {
            UnusedBlock(block, layout).hand_over();
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: see above. The caller guarantees that the new layout is valid, and both blocks have the copied bytes.
        unsafe {
            match (is_small(layout.size()), is_small(bytes)) {
                (true, true) if bytes < LARGE_BYTES => SMALL.realloc(block, layout, bytes),
                (true, true) | (false, false) => {
                    with_huge_pages(System.realloc(block, layout, bytes))
                }
                (true, false) | (false, true) => {
                    let moved =
                        self.alloc(Layout::from_size_align_unchecked(bytes, layout.align()));
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, bytes.min(layout.size()));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

/// # Safety
/// `block` must be null, or a live block of [`System`].
#[cold]
#[inline(never)]
unsafe fn with_huge_pages(block: *mut u8) -> *mut u8 {
    if !block.is_null() {
        // SAFETY: the caller guarantees it.
        unsafe { platform::current().prefer_huge_pages(block) };
    }
    block
}

/// Whether [`SMALL`] allocates a block. Without mimalloc, both allocators are the same.
#[inline]
fn is_small(bytes: usize) -> bool {
    cfg!(not(any(target_env = "musl", feature = "mimalloc"))) || bytes < LARGE_BYTES
}
