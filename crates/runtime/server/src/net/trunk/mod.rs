//! A trunk joins one worker to the reactor that decides. It carries the bytes of all clients of
//! that worker, in one batch a turn in each direction: through a queue within a process, or one link between nodes.
//!
//! ```text
//! client ⇄ worker: socket, TLS ⇄ frames ⇄ reactor: a connection without a socket, front end, engine
//! ```
//!
//! Invariants:
//! - A trunk keeps its order, and is always read. So no connection blocks another.
//! - Input needs credit. A connection has [`BASE_CREDIT_BYTES`], and borrows more from its worker once it has logged
//!   in. The reactor returns credit only for what it has read, so a paused connection gets none.
//! - Output counts as unsent until the worker has written it. Beyond [`OUTPUT_WINDOW_BYTES`], the reactor keeps it.
//! - Between nodes, large outputs take turns in parts of [`frame::PART_BYTES`].
//! - A trunk between nodes [outlasts a silent link](progress), and loses and repeats no byte.

pub(crate) mod end;
pub mod frame;
pub(crate) mod link;
pub(crate) mod members;
pub(crate) mod parts;
pub(crate) mod progress;
pub(crate) mod receiving;

use std::sync::{Mutex, MutexGuard, PoisonError};

use gateway::frontend::UNAUTHENTICATED_BYTES_MAX;

/// The input of one connection that may always wait for the reactor.
pub const BASE_CREDIT_BYTES: usize = UNAUTHENTICATED_BYTES_MAX;
/// What it may borrow: one read of the reactor, and the next.
pub const BORROWED_BYTES_MAX: usize = 512 << 10;
/// A worker gets no more output for a connection while this much is not written.
pub const OUTPUT_WINDOW_BYTES: usize = 512 << 10;
/// While this much waits for a link, only small outputs are added, and no client is read.
pub(crate) const BATCH_BYTES_MAX: usize = 1 << 20;

/// No lock is held across a step that can leave its data half changed.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
