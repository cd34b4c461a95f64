//! Holders, their charges, and the rule by which they may grow.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::{MemoryAccount, SharedSum, SummedBytes};
use crate::id::{NamespaceId, SessionId};

/// A holder may grow while its bytes and those of its user together are at most this multiple of the free memory.
const GROWTH_FACTOR: u64 = 16;
/// What can wait stops long before anything of its user is refused.
const INPUT_FACTOR: u64 = 8;
const DELIVERY_FACTOR: u64 = 4;
const UPLOAD_FACTOR: u64 = 2;
/// A connection with less than this may use the reserve.
const SMALL_CONNECTION_BYTES: u64 = 256 << 10;

/// What a charge is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemoryKind {
    /// A connection, and what its protocol keeps.
    Connections,
    /// Large messages that are being received, and the copy that storing needs.
    Uploads,
    /// What sockets have not taken.
    Output,
    /// The broker's consumers, with their filters.
    Consumers,
    /// Queues, exchanges, bindings and whatever else outlasts a connection.
    Stored,
    /// Input that is not executed yet, and is too short for an upload.
    Input,
    /// Deliveries that are not acknowledged.
    Deliveries,
}

impl MemoryKind {
    pub(super) const COUNT: usize = MemoryKind::Deliveries as usize + 1;
    /// The kinds that operators see. Input counts for connections there, and deliveries for consumers.
    pub const ALL: [MemoryKind; 5] = [
        MemoryKind::Connections,
        MemoryKind::Uploads,
        MemoryKind::Output,
        MemoryKind::Consumers,
        MemoryKind::Stored,
    ];

    pub fn name(self) -> &'static str {
        match self {
            MemoryKind::Connections | MemoryKind::Input => "connections",
            MemoryKind::Uploads => "uploads",
            MemoryKind::Output => "output",
            MemoryKind::Consumers | MemoryKind::Deliveries => "consumers",
            MemoryKind::Stored => "stored",
        }
    }
}

/// A holder may not grow. It displays as the text for the client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemoryShortage;

impl MemoryShortage {
    pub const TEXT: &'static str =
        "the server is low on memory, and this user has its share (limits.memory_bytes)";
}

impl fmt::Display for MemoryShortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(MemoryShortage::TEXT)
    }
}

/// A connection, or stored objects, of one user in one namespace. A clone is the same holder.
#[derive(Clone, Debug)]
pub struct MemoryHolder(pub(super) Arc<HolderSums>);

#[derive(Debug)]
pub(super) struct HolderSums {
    account: MemoryAccount,
    session: Option<SessionId>,
    user: Arc<str>,
    namespace: NamespaceId,
    bytes: AtomicU64,
    user_bytes: Arc<SummedBytes>,
    namespace_bytes: Arc<SummedBytes>,
}

impl MemoryHolder {
    pub(super) fn new(
        account: &MemoryAccount,
        session: Option<SessionId>,
        user: Arc<str>,
        namespace: NamespaceId,
    ) -> MemoryHolder {
        let mut index = account.index();
        let sums = Arc::new(HolderSums {
            account: account.clone(),
            session,
            bytes: AtomicU64::new(0),
            user_bytes: join(&mut index.users, Arc::clone(&user)),
            namespace_bytes: join(&mut index.namespaces, namespace),
            user,
            namespace,
        });
        if let Some(session) = session {
            index.sessions.insert(session, Arc::downgrade(&sums));
        }
        MemoryHolder(sums)
    }

    pub fn account(&self) -> &MemoryAccount {
        &self.0.account
    }

    pub fn user(&self) -> &Arc<str> {
        &self.0.user
    }

    pub fn namespace(&self) -> NamespaceId {
        self.0.namespace
    }

    #[inline]
    pub fn bytes(&self) -> u64 {
        self.0.bytes.load(Relaxed)
    }

    /// The sum of all holders of its user.
    #[inline]
    pub fn user_bytes(&self) -> u64 {
        self.0.user_bytes.all.load(Relaxed)
    }

    /// Never fails. Ask [`MemoryHolder::admits`] first if the request can be refused.
    pub fn charge(&self, kind: MemoryKind, bytes: u64) -> MemoryCharge {
        let mut charge = MemoryCharge {
            holder: self.clone(),
            kind,
            bytes: 0,
        };
        charge.set(bytes);
        charge
    }

    /// Whether it may grow by `bytes` of this kind.
    #[inline]
    pub fn admits(&self, kind: MemoryKind, bytes: u64) -> Result<(), MemoryShortage> {
        let user = &*self.0.user_bytes;
        let fits = match kind {
            MemoryKind::Deliveries => {
                self.is_below(kind, DELIVERY_FACTOR, bytes)
                    && self.leaves_as_much(kind, &user.deliveries, bytes)
                    || self.may_use_reserve(kind, bytes)
            }
            MemoryKind::Input => {
                self.is_below(kind, INPUT_FACTOR, bytes)
                    && self.leaves_as_much(kind, &user.input, bytes)
                    || self.may_use_reserve(kind, bytes)
            }
            MemoryKind::Uploads => self.is_below(kind, UPLOAD_FACTOR, bytes),
            MemoryKind::Stored => self.is_below(kind, GROWTH_FACTOR, bytes),
            MemoryKind::Connections | MemoryKind::Output | MemoryKind::Consumers => {
                self.is_below(kind, GROWTH_FACTOR, bytes) || self.may_use_reserve(kind, bytes)
            }
        };
        fits.then_some(()).ok_or(MemoryShortage)
    }

    /// Whether it could store `bytes` more if it also had `unowned_bytes`, which are charged to no user.
    pub fn admits_beside(&self, unowned_bytes: u64, bytes: u64) -> Result<(), MemoryShortage> {
        let kind = MemoryKind::Stored;
        let left = self.0.account.free_bytes(kind).saturating_sub(bytes);
        let weight = self.weight(kind).saturating_add(unowned_bytes + bytes);
        (weight < left.saturating_mul(GROWTH_FACTOR))
            .then_some(())
            .ok_or(MemoryShortage)
    }

    /// Whether it has twice as much as [`MemoryHolder::admits`] allows for the memory that is free.
    pub fn is_overdrawn(&self) -> bool {
        let kind = MemoryKind::Connections;
        !self.is_below(kind, 2 * GROWTH_FACTOR, 0) && !self.may_use_reserve(kind, 0)
    }

    #[inline]
    fn is_below(&self, kind: MemoryKind, factor: u64, more: u64) -> bool {
        let left = self.0.account.free_bytes(kind).saturating_sub(more);
        self.weight(kind).saturating_add(more) < left.saturating_mul(factor)
    }

    /// Whether more memory stays free than its user has of one kind.
    fn leaves_as_much(&self, kind: MemoryKind, of_user: &AtomicU64, more: u64) -> bool {
        let left = self.0.account.free_bytes(kind).saturating_sub(more);
        of_user.load(Relaxed).saturating_add(more) < left
    }

    #[inline]
    fn weight(&self, kind: MemoryKind) -> u64 {
        // Input and output are slowed instead. A stalled consumer must not get its user's other clients refused.
        let user = &*self.0.user_bytes;
        let slowed = match kind {
            MemoryKind::Uploads => 0,
            MemoryKind::Input => user.passing.load(Relaxed),
            MemoryKind::Connections
            | MemoryKind::Output
            | MemoryKind::Consumers
            | MemoryKind::Stored
            | MemoryKind::Deliveries => user.passing.load(Relaxed) + user.input.load(Relaxed),
        };
        self.user_bytes().saturating_sub(slowed) + self.bytes()
    }

    /// Small connections can always use a sixteenth of the limit. So clients can log in, consume and delete, even if
    /// stored objects or the measured size leave nothing free. What can wait uses it up only for its own kind.
    #[cold]
    fn may_use_reserve(&self, kind: MemoryKind, more: u64) -> bool {
        let account = &self.0.account;
        let mut used =
            account.bytes_of(MemoryKind::Connections) + account.bytes_of(MemoryKind::Consumers);
        if matches!(kind, MemoryKind::Input | MemoryKind::Deliveries) {
            used += account.bytes_of(kind);
        }
        let limit = account.limit_bytes().unwrap_or(u64::MAX);
        let is_small_user = self.user_bytes() < limit / 64 && account.charged_bytes() < limit;
        self.bytes().saturating_add(more) <= SMALL_CONNECTION_BYTES
            && (used < limit / 16 || is_small_user)
    }
}

fn join<K: Ord>(sums: &mut BTreeMap<K, SharedSum>, key: K) -> Arc<SummedBytes> {
    let sum = sums.entry(key).or_default();
    sum.holders += 1;
    Arc::clone(&sum.bytes)
}

fn leave<K: Ord>(sums: &mut BTreeMap<K, SharedSum>, key: &K) {
    if let Some(sum) = sums.get_mut(key) {
        sum.holders -= 1;
        if sum.holders == 0 {
            sums.remove(key);
        }
    }
}

impl Drop for HolderSums {
    fn drop(&mut self) {
        let mut index = self.account.index();
        leave(&mut index.users, &self.user);
        leave(&mut index.namespaces, &self.namespace);
        // A second login on the connection may have replaced the entry.
        if let Some(session) = self.session
            && index
                .sessions
                .get(&session)
                .is_some_and(|it| it.strong_count() == 0)
        {
            index.sessions.remove(&session);
        }
    }
}

/// Bytes that count for a holder until this is dropped. Keep it in the object that it pays for.
#[derive(Debug)]
#[must_use]
pub struct MemoryCharge {
    holder: MemoryHolder,
    kind: MemoryKind,
    bytes: u64,
}

impl MemoryCharge {
    #[inline]
    pub fn holder(&self) -> &MemoryHolder {
        &self.holder
    }

    #[inline]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// A change costs five or six atomic additions.
    #[inline]
    pub fn set(&mut self, bytes: u64) {
        if bytes != self.bytes {
            self.change(bytes);
        }
    }

    fn change(&mut self, bytes: u64) {
        // The additions wrap, so this also subtracts.
        let difference = bytes.wrapping_sub(std::mem::replace(&mut self.bytes, bytes));
        let (holder, account) = (&*self.holder.0, &*self.holder.0.account.0);
        let user = &*holder.user_bytes;
        let part = match self.kind {
            MemoryKind::Uploads | MemoryKind::Output => Some(&user.passing),
            MemoryKind::Input => Some(&user.input),
            MemoryKind::Deliveries => Some(&user.deliveries),
            MemoryKind::Connections | MemoryKind::Consumers | MemoryKind::Stored => None,
        };
        if let Some(part) = part {
            part.fetch_add(difference, Relaxed);
        }
        for sum in [
            &holder.bytes,
            &holder.user_bytes.all,
            &holder.namespace_bytes.all,
            &account.kind_bytes[self.kind as usize],
            &account.charged_bytes,
        ] {
            sum.fetch_add(difference, Relaxed);
        }
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        self.set(0);
    }
}
