//! Counts the matches that were given up because their [budget](crate::budget) was used up. They count as
//! no match, which nobody would notice otherwise.
//!
//! Front ends and other threads match on snapshots of the topology, so all snapshots share one record.
//! Nothing that the broker decides depends on it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::id::NamespaceId;

/// What has a matcher.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MatcherKind {
    /// The filter of a consumer or reader.
    Consumer,
    /// The filter of a binding.
    Binding,
    Policy,
    Permission,
}

impl MatcherKind {
    pub const ALL: [MatcherKind; 4] = [
        MatcherKind::Consumer,
        MatcherKind::Binding,
        MatcherKind::Policy,
        MatcherKind::Permission,
    ];

    pub fn name(self) -> &'static str {
        match self {
            MatcherKind::Consumer => "consumer",
            MatcherKind::Binding => "binding",
            MatcherKind::Policy => "policy",
            MatcherKind::Permission => "permission",
        }
    }
}

/// Where a match was given up.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExhaustedMatch {
    pub namespace: NamespaceId,
    /// The queue or address that is read, the source of the binding, the policy, or the user.
    pub owner: Box<str>,
    /// The target of the binding, or the name that a pattern was matched against. Empty for a consumer.
    pub subject: Box<str>,
}

/// A clone shares the record.
#[derive(Clone, Debug, Default)]
pub struct Exhaustions(Arc<MatcherRecord>);

#[derive(Debug, Default)]
struct MatcherRecord {
    kinds: [ExhaustionsOfKind; MatcherKind::ALL.len()],
}

#[derive(Debug, Default)]
struct ExhaustionsOfKind {
    count: AtomicU64,
    latest: Mutex<Option<ExhaustedMatch>>,
}

impl Exhaustions {
    /// See [`ExhaustedMatch`] for the names.
    #[cold]
    pub fn note(&self, kind: MatcherKind, namespace: NamespaceId, owner: &str, subject: &str) {
        *self.lock(kind) = Some(ExhaustedMatch {
            namespace,
            owner: owner.into(),
            subject: subject.into(),
        });
        self.0.kinds[kind as usize]
            .count
            .fetch_add(1, Ordering::Release);
    }

    #[inline]
    pub fn count(&self, kind: MatcherKind) -> u64 {
        self.0.kinds[kind as usize].count.load(Ordering::Acquire)
    }

    pub fn latest(&self, kind: MatcherKind) -> Option<ExhaustedMatch> {
        self.lock(kind).clone()
    }

    fn lock(&self, kind: MatcherKind) -> MutexGuard<'_, Option<ExhaustedMatch>> {
        let latest = self.0.kinds[kind as usize].latest.lock();
        latest.unwrap_or_else(PoisonError::into_inner)
    }
}
