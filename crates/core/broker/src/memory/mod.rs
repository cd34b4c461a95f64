//! The account of the memory that clients make the server keep.
//!
//! ```text
//! MemoryCharge ──▶ MemoryHolder ──┬─▶ its user ──────┬─▶ MemoryAccount
//! (ends when it    (a connection, └─▶ its namespace ─┘   (the sum, and the limit)
//!  is dropped)      or stored objects)
//! ```
//!
//! A charge never fails, so stored data always opens. Before a client may make the server keep more, its holder is
//! [asked](MemoryHolder::admits). The rule is a dynamic threshold, as in the shared buffers of a network switch: a
//! holder may grow while it has at most a multiple of the memory that is still free. So the largest holder stops first,
//! a user that is alone gets nearly everything, and the rest is there for the next one. No holders are compared.
//!
//! What can wait has a lower multiple, so deliveries and input stop before a request is refused. Buffers without a
//! holder have [parts of the limit](BufferLimits).
//!
//! # Invariants
//!
//! - Each sum is that of the charges that exist.
//! - Nothing that is replayed depends on the account. Only the leader asks it, before it decides.
//!
//! # Caveats
//!
//! Charges are estimates. The [measured size](MemoryAccount::set_resident) of the process covers what they miss. Other
//! threads charge, too, so the sums are atomic, and a report may show them at slightly different times.

mod blocked;
mod buffers;
mod holder;
mod report;
#[cfg(test)]
mod tests;
mod transit;
mod upload_turns;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crate::id::{NamespaceId, SessionId};
pub use blocked::{BlockCause, BlockedPublishers};
pub use buffers::BufferLimits;
use holder::HolderSums;
pub use holder::{MemoryCharge, MemoryHolder, MemoryKind, MemoryShortage};
pub use report::{ConnectionMemory, MemoryReport};
pub use transit::{TransitCharge, WorkerTransit};
pub use upload_turns::UploadTurns;

/// A lower limit is meant to block publishers, and must not stop consumers.
pub const MEMORY_LIMIT_MIN: u64 = 64 << 20;
/// A quarter of the limit, but at most this, is left for the program, its caches and the allocator's holes.
const OVERHEAD_BYTES_MAX: u64 = 256 << 20;

/// A clone shares the account. A new one has no limit.
#[derive(Clone, Default)]
pub struct MemoryAccount(Arc<AccountSums>);

#[derive(Default)]
struct AccountSums {
    /// 0 without a limit.
    limit_bytes: AtomicU64,
    charged_bytes: AtomicU64,
    kind_bytes: [AtomicU64; MemoryKind::COUNT],
    message_bytes: AtomicU64,
    transit_bytes: AtomicU64,
    /// The number of [`WorkerTransit`]s.
    workers: AtomicU64,
    resident_bytes: AtomicU64,
    upload_turns: UploadTurns,
    index: Mutex<HolderIndex>,
}

/// An entry ends with the last holder that uses it.
#[derive(Default)]
struct HolderIndex {
    users: BTreeMap<Arc<str>, SharedSum>,
    namespaces: BTreeMap<NamespaceId, SharedSum>,
    sessions: BTreeMap<SessionId, Weak<HolderSums>>,
}

#[derive(Default)]
struct SharedSum {
    bytes: Arc<SummedBytes>,
    holders: usize,
}

#[derive(Debug, Default)]
struct SummedBytes {
    all: AtomicU64,
    /// The part that is uploads and output. This and the following parts are counted only for users.
    passing: AtomicU64,
    input: AtomicU64,
    deliveries: AtomicU64,
}

impl MemoryAccount {
    pub fn set_limit(&self, bytes: Option<u64>) {
        let bytes = bytes.map_or(0, |bytes| bytes.max(MEMORY_LIMIT_MIN));
        self.0.limit_bytes.store(bytes, Relaxed);
    }

    /// Also takes a limit below [`MEMORY_LIMIT_MIN`], so that a test can reach it with little memory.
    pub fn set_exact_limit(&self, bytes: u64) {
        self.0.limit_bytes.store(bytes, Relaxed);
    }

    #[inline]
    pub fn limit_bytes(&self) -> Option<u64> {
        Some(self.0.limit_bytes.load(Relaxed)).filter(|bytes| *bytes > 0)
    }

    /// Sets the bytes of the messages that wait for the disk, or are in volatile queues. They have no holder.
    #[inline]
    pub fn set_messages(&self, bytes: u64) {
        self.0.message_bytes.store(bytes, Relaxed);
    }

    /// Sets the size of the process without mapped files. While it exceeds the limit, only small holders may grow.
    pub fn set_resident(&self, bytes: u64) {
        self.0.resident_bytes.store(bytes, Relaxed);
    }

    #[inline]
    pub fn charged_bytes(&self) -> u64 {
        self.0.charged_bytes.load(Relaxed)
    }

    #[inline]
    pub fn bytes_of(&self, kind: MemoryKind) -> u64 {
        self.0.kind_bytes[kind as usize].load(Relaxed)
    }

    /// The bytes of uploads and output, which end without a request.
    #[inline]
    pub fn passing_bytes(&self) -> u64 {
        self.bytes_of(MemoryKind::Uploads) + self.bytes_of(MemoryKind::Output)
    }

    /// The bytes of the messages that have no holder, with those in [transit](WorkerTransit).
    fn message_bytes(&self) -> u64 {
        self.0.message_bytes.load(Relaxed) + self.0.transit_bytes.load(Relaxed)
    }

    /// Whether so little is charged that every holder may grow by a small amount.
    #[inline]
    pub fn has_plenty(&self) -> bool {
        let is_far = |limit| {
            self.charged_bytes() < limit / 8
                && !self.is_process_too_large()
                && !self.is_transit_full()
        };
        self.limit_bytes().is_none_or(is_far)
    }

    #[inline]
    pub fn is_process_too_large(&self) -> bool {
        self.limit_bytes()
            .is_some_and(|limit| self.0.resident_bytes.load(Relaxed) > limit)
    }

    /// What may still be charged of a kind; `u64::MAX` without a limit.
    pub fn free_bytes(&self, kind: MemoryKind) -> u64 {
        let Some(limit) = self.limit_bytes() else {
            return u64::MAX;
        };
        let overhead = (limit / 4).min(OVERHEAD_BYTES_MAX);
        // Messages use half of the overhead first. Beyond half of the limit, they are left to the memory alarm.
        let messages = self.message_bytes();
        let uncharged = overhead.max((overhead / 2 + messages).min(limit / 2));
        let passing = self.passing_bytes();
        let room = (limit - uncharged).saturating_sub(self.charged_bytes().saturating_sub(passing));
        let mut free = room.saturating_sub(passing);
        if kind != MemoryKind::Uploads {
            // One message can be larger than the room. That must not get the requests of others refused.
            free = free.max(room / 4);
        }
        if self.is_process_too_large() {
            free = free.min(limit / 256);
        }
        free
    }

    /// The place of a further line of uploads.
    pub fn upload_turns(&self) -> UploadTurns {
        self.0.upload_turns.clone()
    }

    /// A new holder for stored objects, or for the buffers of another thread. `user` is an id; it is empty if unknown.
    pub fn holder(&self, user: &str, namespace: NamespaceId) -> MemoryHolder {
        MemoryHolder::new(self, None, user.into(), namespace)
    }

    /// A new holder for a connection. [`MemoryAccount::of_session`] finds it while it has a clone or a charge.
    pub fn open_session(
        &self,
        session: SessionId,
        user: &Arc<str>,
        namespace: NamespaceId,
    ) -> MemoryHolder {
        MemoryHolder::new(self, Some(session), Arc::clone(user), namespace)
    }

    /// `None` for a session without a client, and before the login. It takes a lock, so it is not for each message.
    pub fn of_session(&self, session: SessionId) -> Option<MemoryHolder> {
        self.index()
            .sessions
            .get(&session)?
            .upgrade()
            .map(MemoryHolder)
    }

    /// No holder may be dropped while this is held.
    fn index(&self) -> MutexGuard<'_, HolderIndex> {
        self.0.index.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for MemoryAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemoryAccount")
    }
}

/// The account is no part of the state that replicas compare.
impl PartialEq for MemoryAccount {
    fn eq(&self, _: &MemoryAccount) -> bool {
        true
    }
}

impl Eq for MemoryAccount {}
