//! Bounds the messages that the workers of a node have parsed, and that are still on their way to the log.
//!
//! ```text
//! socket ──▶ upload ──▶ command batch ──▶ journal, frames ──▶ log
//!            (charged)  └───────── in transit ─────────┘
//! ```
//!
//! All workers share a 32nd of the limit. When that is used, a worker reads on only while it has less than an equal
//! share, so a busy one cannot stop the clients of the others. A large message exceeds any share. So at twice the
//! common part, the transit [is full](MemoryAccount::is_transit_full), and the uploads of all workers wait.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::MemoryAccount;

const LIMIT_DIVISOR: u64 = 32;

/// The bytes that one worker has in transit. A clone belongs to the same worker.
#[derive(Clone, Debug)]
pub struct WorkerTransit(Arc<WorkerSum>);

#[derive(Debug)]
struct WorkerSum {
    account: MemoryAccount,
    bytes: AtomicU64,
}

/// Bytes that are in transit until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct TransitCharge {
    worker: WorkerTransit,
    bytes: u64,
}

impl MemoryAccount {
    /// The worker counts until its last clone or charge is dropped.
    pub fn add_worker(&self) -> WorkerTransit {
        self.0.workers.fetch_add(1, Relaxed);
        WorkerTransit(Arc::new(WorkerSum {
            account: self.clone(),
            bytes: AtomicU64::new(0),
        }))
    }

    /// Whether uploads must wait.
    #[inline]
    pub fn is_transit_full(&self) -> bool {
        self.0.transit_bytes.load(Relaxed) / 2 > self.common_transit_bytes()
    }

    #[inline]
    fn common_transit_bytes(&self) -> u64 {
        self.limit_bytes().unwrap_or(u64::MAX) / LIMIT_DIVISOR
    }
}

impl WorkerTransit {
    /// Whether the worker may take further input. That is always so while it has nothing in transit.
    pub fn has_room(&self) -> bool {
        let WorkerSum { account, bytes } = &*self.0;
        let common = account.common_transit_bytes();
        account.0.transit_bytes.load(Relaxed) <= common
            || bytes.load(Relaxed) <= common / account.0.workers.load(Relaxed)
    }

    /// An empty one.
    pub fn charge(&self) -> TransitCharge {
        TransitCharge {
            worker: self.clone(),
            bytes: 0,
        }
    }
}

impl TransitCharge {
    pub fn bytes(&self) -> usize {
        self.bytes as usize
    }

    pub fn set(&mut self, bytes: usize) {
        // The additions wrap, so this also subtracts.
        let before = std::mem::replace(&mut self.bytes, bytes as u64);
        let (difference, worker) = (self.bytes.wrapping_sub(before), &*self.worker.0);
        if difference != 0 {
            worker.bytes.fetch_add(difference, Relaxed);
            (worker.account.0.transit_bytes).fetch_add(difference, Relaxed);
        }
    }
}

impl Drop for TransitCharge {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl Drop for WorkerSum {
    fn drop(&mut self) {
        self.account.0.workers.fetch_sub(1, Relaxed);
    }
}
