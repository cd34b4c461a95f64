//! Who holds the memory, for operators.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::{MemoryAccount, MemoryHolder, MemoryKind, SharedSum};
use crate::id::{NamespaceId, SessionId};

/// The lists of holders begin with the largest.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemoryReport {
    pub limit_bytes: Option<u64>,
    pub charged_bytes: u64,
    /// See [`MemoryAccount::set_messages`].
    pub message_bytes: u64,
    pub kinds: [(MemoryKind, u64); MemoryKind::ALL.len()],
    /// By id. The empty one has what belongs to no known user.
    pub users: Vec<(Arc<str>, u64)>,
    pub namespaces: Vec<(NamespaceId, u64)>,
    pub connections: Vec<ConnectionMemory>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConnectionMemory {
    pub session: SessionId,
    pub user: Arc<str>,
    pub namespace: NamespaceId,
    pub bytes: u64,
}

impl MemoryAccount {
    /// The bytes of one of [`MemoryKind::ALL`], with those of the kinds that count for it.
    pub fn reported_bytes(&self, kind: MemoryKind) -> u64 {
        let included = [MemoryKind::Input, MemoryKind::Deliveries].into_iter();
        let included = included.filter(|it| it.name() == kind.name());
        included.chain([kind]).map(|it| self.bytes_of(it)).sum()
    }

    /// Each list has at most `count_max` entries. This walks all holders, so call it outside the event loop.
    pub fn report(&self, count_max: usize) -> MemoryReport {
        let users = sums(&self.index().users);
        let namespaces = sums(&self.index().namespaces);
        let sessions = Vec::from_iter(
            self.index()
                .sessions
                .iter()
                .map(|(id, it)| (*id, it.clone())),
        );
        let connections = sessions.into_iter().filter_map(|(session, sums)| {
            let holder = MemoryHolder(sums.upgrade()?);
            Some(ConnectionMemory {
                session,
                user: Arc::clone(holder.user()),
                namespace: holder.namespace(),
                bytes: holder.bytes(),
            })
        });
        MemoryReport {
            limit_bytes: self.limit_bytes(),
            charged_bytes: self.charged_bytes(),
            message_bytes: self.message_bytes(),
            kinds: MemoryKind::ALL.map(|kind| (kind, self.reported_bytes(kind))),
            users: largest(users, count_max, |it| it.1),
            namespaces: largest(namespaces, count_max, |it| it.1),
            connections: largest(connections.collect(), count_max, |it| it.bytes),
        }
    }
}

fn sums<K: Clone>(all: &BTreeMap<K, SharedSum>) -> Vec<(K, u64)> {
    Vec::from_iter(
        all.iter()
            .map(|(key, sum)| (key.clone(), sum.bytes.all.load(Relaxed))),
    )
}

fn largest<T>(mut all: Vec<T>, count_max: usize, bytes: fn(&T) -> u64) -> Vec<T> {
    all.sort_by_key(|it| Reverse(bytes(it)));
    all.truncate(count_max);
    all
}
