//! Bounds the kernel's buffers of a client's socket under a small limit of memory.
//!
//! A container is charged for them, although they are no part of the process. Linux lets each grow to several MB, so a
//! hundred consumers that do not read would take 400 MB.
//!
//! Caveats: the bound is for each socket, not for their sum. A fixed buffer for input lets a publisher send only about
//! its size in each round trip.

use std::os::fd::BorrowedFd;

use broker::memory::MEMORY_LIMIT_MIN;

/// Each direction of a socket gets this part of the limit.
const LIMIT_DIVISOR: u64 = 1024;
/// The kernel's own bound for output. With a larger part, that one applies.
const UNSENT_BYTES_MAX: u64 = 4 << 20;
/// The size with which a buffer for input begins. A smaller one would take back a window that the peer knows.
const RECEIVED_BYTES_MIN: u64 = 128 << 10;
/// The kernel grants a program little more. With a larger part, it chooses the size itself.
const RECEIVED_BYTES_MAX: u64 = 512 << 10;

/// `memory_bytes` is the limit of memory.
pub(crate) fn bound(socket: BorrowedFd<'_>, memory_bytes: u64) {
    let (system, part) = (
        platform::current(),
        memory_bytes.max(MEMORY_LIMIT_MIN) / LIMIT_DIVISOR,
    );
    if part < UNSENT_BYTES_MAX {
        system.limit_unsent_bytes(socket, part as u32);
    }
    if part <= RECEIVED_BYTES_MAX {
        system.fix_receive_buffer(socket, part.max(RECEIVED_BYTES_MIN) as u32);
    }
}
