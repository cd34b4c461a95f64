//! Removes retained messages: on request, with their address or namespace, and when they expire.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::work::{JobTurn, RetainedJob};
use crate::event::CommandAnswer;
use crate::id::{Index, Millis, SessionId, ShardId, Token};
use crate::node::Node;
use crate::node::batch_context::BatchContext;
use crate::retained::{
    RetainedKey, RetainedKeys, RetainedKind, RetainedScan, RetainedSet, ScanProgress,
};

/// At most this many expired messages are removed in each [`SWEEP_MS`].
const SWEPT_MAX: usize = 1024;
const SWEEP_MS: u64 = 10;

pub(super) struct RetainedRemoval {
    requester: Option<(SessionId, Token)>,
    /// The scan is in the last one.
    sets: Vec<RetainedSet>,
    scan: RetainedScan,
    /// Only the messages of this user.
    user: Option<Arc<str>>,
    /// Messages of later log entries stay.
    last: Index,
    removed: u64,
}

impl RetainedRemoval {
    /// Removes all messages that these sets have now.
    pub fn of_sets(sets: Vec<RetainedSet>, node: &Node) -> RetainedRemoval {
        RetainedRemoval {
            requester: None,
            sets,
            scan: RetainedScan::new(RetainedKeys::All, None),
            user: None,
            last: node.shards[ShardId::LOG].upcoming(),
            removed: 0,
        }
    }
}

impl Node {
    pub(super) fn remove_retained(
        &mut self,
        requester: Option<(SessionId, Token)>,
        set: RetainedSet,
        keys: RetainedKeys,
        cx: &mut BatchContext<'_>,
    ) {
        let RetainedKeys::One(key) = keys else {
            let removal = RetainedRemoval {
                requester,
                scan: RetainedScan::new(keys, None),
                ..RetainedRemoval::of_sets(vec![set], self)
            };
            return self.retained.jobs.request(RetainedJob::Remove(removal));
        };
        let fact = self.decide_retained(set, RetainedKey(key), None);
        let messages = u64::from(fact.is_some());
        fact.into_iter()
            .for_each(|fact| cx.fact(ShardId::LOG, fact));
        if let Some((session, token)) = requester {
            self.answer_when_durable(session, token, CommandAnswer::Purged { messages }, cx);
        }
    }

    pub(super) fn remove_retained_of(
        &mut self,
        requester: (SessionId, Token),
        kind: RetainedKind,
        user: Arc<str>,
    ) {
        let applied = self.retained_sets().map(|(set, _)| set);
        let sets = applied.chain(self.retained.unapplied.keys().copied());
        let sets: BTreeSet<_> = sets.filter(|set| set.kind() == kind).collect();
        let removal = RetainedRemoval {
            requester: Some(requester),
            user: Some(user),
            ..RetainedRemoval::of_sets(Vec::from_iter(sets), self)
        };
        self.retained.jobs.request(RetainedJob::Remove(removal));
    }

    pub(super) fn remove_some(
        &mut self,
        removal: &mut RetainedRemoval,
        steps: &mut usize,
    ) -> JobTurn {
        while let Some(&set) = removal.sets.last() {
            match self.next_retained(set, &mut removal.scan, steps) {
                Ok((key, entry)) => {
                    removal.scan.pass(&key);
                    let is_selected = removal.user.as_ref().is_none_or(|it| *it == entry.user);
                    if is_selected && entry.message.index() <= removal.last {
                        removal.removed += 1;
                        self.forget_retained(set, key);
                    }
                }
                Err(ScanProgress::End) => {
                    removal.sets.pop();
                    removal.scan = RetainedScan::new(RetainedKeys::All, None);
                }
                Err(_) => return JobTurn::Continues,
            }
        }
        if let Some((session, token)) = removal.requester {
            let messages = removal.removed;
            (self.republisher).answer_when_synced(
                session,
                token,
                CommandAnswer::Purged { messages },
            );
        }
        JobTurn::Finished
    }

    /// Removes the message of a key with the next log entry.
    pub(super) fn forget_retained(&mut self, set: RetainedSet, key: RetainedKey) {
        if let Some(fact) = self.decide_retained(set, key, None) {
            self.republisher.fact(fact);
        }
    }

    pub(in crate::node) fn retained_deadline(&self) -> Option<Millis> {
        let (first, ..) = self.retained_table().expiring().next()?;
        Some(first.max(self.retained.next_sweep))
    }

    pub(in crate::node) fn expire_retained(&mut self, now: Millis) {
        if self.retained_deadline().is_none_or(|at| at > now) {
            return;
        }
        self.retained.next_sweep = now.plus(SWEEP_MS);
        let expired = self.retained_table().expiring().take(SWEPT_MAX);
        let expired = expired.take_while(|(at, ..)| *at <= now);
        for (set, key) in Vec::from_iter(expired.map(|(_, set, key)| (set, key.clone()))) {
            // The key may have a newer message that is not applied.
            if (self.decided_entry(set, &key))
                .is_some_and(|entry| entry.has_expired(now, self.hold()))
            {
                self.forget_retained(set, key);
            }
        }
    }
}
