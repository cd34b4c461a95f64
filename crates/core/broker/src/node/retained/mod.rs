//! Decides about [retained messages](crate::retained), and runs the commands that visit many of them in steps.
//!
//! Everything here sees the decided messages: those of the shard state, and over them the changes that are not applied.
//! A record is read only when its log entry is applied.

mod copies;
mod reads;
mod removals;
mod small_records;
mod work;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use copies::CopyTargets;
use removals::RetainedRemoval;
use small_records::SmallRecords;
use work::{RetainedJob, RetainedJobs};

use super::Node;
use super::batch_context::BatchContext;
use super::unapplied::UnappliedValues;
use crate::id::{Millis, SessionId, ShardId};
use crate::refusal::Refusal;
use crate::retained::{
    KEY_BYTES_MAX, RetainedCommand, RetainedEntry, RetainedIndex, RetainedKey, RetainedKind,
    RetainedScan, RetainedSet, ScanProgress,
};
use crate::shard_state::{Fact, RetainedFact, RetainedShares, RetainedTable};
use crate::shared_table::TableUsage;

/// What only the leader knows about retained messages.
#[derive(Default)]
pub(super) struct RetainedWork {
    /// None of them is empty.
    unapplied: BTreeMap<RetainedSet, UnappliedValues<RetainedKey, RetainedEntry>>,
    /// With the unapplied changes.
    shares: RetainedShares,
    small: SmallRecords,
    pub jobs: RetainedJobs,
    pub targets: CopyTargets,
    /// No expired message is removed before this time.
    next_sweep: Millis,
}

impl RetainedWork {
    pub fn applied(&mut self, fact: &RetainedFact) {
        self.small.applied(fact);
        if let Some(unapplied) = self.unapplied.get_mut(&fact.set) {
            unapplied.applied(&RetainedKey(Arc::clone(&fact.key)));
            if unapplied.is_empty() {
                self.unapplied.remove(&fact.set);
            }
        }
    }
}

impl Node {
    /// A snapshot of the applied messages of a set.
    pub fn retained(&self, set: RetainedSet) -> RetainedIndex {
        let index = self.retained_table().index(set);
        index.cloned().unwrap_or_default()
    }

    /// The sets that have messages, with their numbers. The address of one may have just been deleted.
    pub fn retained_sets(&self) -> impl Iterator<Item = (RetainedSet, usize)> + '_ {
        let sets = self.retained_table().sets().0.iter();
        sets.map(|(set, index)| (*set, index.len()))
    }

    pub(super) fn retained_usage(&self, kind: RetainedKind) -> TableUsage {
        let shares = self.retained_table().shares().of(kind);
        shares.usage(self.visible.limits().retained)
    }

    fn retained_table(&self) -> &RetainedTable {
        self.shards[ShardId::LOG].state.retained()
    }

    /// Whether the address or namespace of a set exists.
    pub(super) fn has_owner(&self, set: RetainedSet) -> bool {
        match set {
            RetainedSet::Address(id) => self.planned.address_by_id(id).is_some(),
            RetainedSet::Wills(id) => self
                .planned
                .namespace_by_id(id)
                .is_some_and(|it| it.is_open()),
        }
    }

    fn decided_entry(&self, set: RetainedSet, key: &RetainedKey) -> Option<&RetainedEntry> {
        let unapplied = self.retained.unapplied.get(&set);
        let decided = unapplied.and_then(|unapplied| unapplied.value(key));
        decided.unwrap_or_else(|| self.retained_table().entry(set, key))
    }

    /// Includes keys whose removal is not applied.
    fn first_key_from(&self, set: RetainedSet, from: Bound<&RetainedKey>) -> Option<&RetainedKey> {
        let index = self.retained_table().index(set);
        let applied = index.and_then(|index| index.first_from(from));
        let unapplied = self.retained.unapplied.get(&set);
        let decided = unapplied.and_then(|unapplied| unapplied.following(from).next());
        applied.into_iter().chain(decided.map(|(key, _)| key)).min()
    }

    /// The next key of a scan that has a message, or why there is none.
    fn next_retained(
        &self,
        set: RetainedSet,
        scan: &mut RetainedScan,
        steps: &mut usize,
    ) -> Result<(RetainedKey, &RetainedEntry), ScanProgress> {
        loop {
            match scan.find(steps, |from| self.first_key_from(set, from)) {
                ScanProgress::Found(key) => match self.decided_entry(set, &key) {
                    Some(entry) => return Ok((key, entry)),
                    None => scan.pass(&key),
                },
                stop => return Err(stop),
            }
        }
    }

    /// Checks that a key may get a message of this user, behind messages that count `taken`. Returns what it adds to
    /// the user's share.
    pub(super) fn check_retained(
        &self,
        set: RetainedSet,
        key: &RetainedKey,
        user: &str,
        taken: usize,
    ) -> Result<usize, Refusal> {
        if key.0.len() > KEY_BYTES_MAX {
            let (what, bytes_max) = ("the key of a retained message", KEY_BYTES_MAX as u64);
            return Err(Refusal::TooLong { what, bytes_max });
        }
        if (self.decided_entry(set, key)).is_some_and(|before| *before.user == *user) {
            return Ok(0);
        }
        let (shares, share_max) = (
            self.retained.shares.of(set.kind()),
            self.planned.limits().retained,
        );
        if shares.has_room(user, taken + key.units(), share_max) {
            self.admit_retained(
                set,
                user,
                taken as u64 * RetainedKey::ENTRY_BYTES + key.memory_bytes(),
            )?;
            return Ok(key.units());
        }
        Err(Refusal::LimitReached {
            limit: match set.kind() {
                RetainedKind::Message => "retained messages of one user",
                RetainedKind::Will => "wills of one user",
            },
            max: shares.share_of(user, share_max) as u64,
        })
    }

    /// Gives a key another message, or none. The caller must log the fact, if there is one.
    pub(super) fn decide_retained(
        &mut self,
        set: RetainedSet,
        key: RetainedKey,
        entry: Option<RetainedEntry>,
    ) -> Option<Fact> {
        let before = self.decided_entry(set, &key).cloned();
        match &before {
            Some(before) => {
                self.retained.shares.release(set, &key, before);
                self.retained.small.remove(before.message);
            }
            None if entry.is_none() => return None,
            None => {}
        }
        if let Some(entry) = &entry {
            self.retained.shares.take(set, &key, entry);
        }
        let users = [&before, &entry].map(|it| it.as_ref().map(|it| &it.user));
        for user in users.into_iter().flatten().filter(|_| users[0] != users[1]) {
            let bytes = self
                .retained
                .shares
                .memory_bytes
                .get(&(set, Arc::clone(user)));
            self.charge_retained(set, user, bytes.copied().unwrap_or(0));
        }
        let unapplied = self.retained.unapplied.entry(set).or_default();
        unapplied.decided(key.clone(), entry.clone());
        let key = key.0;
        Some(Fact::Retained(Box::new(RetainedFact { set, key, entry })))
    }

    pub(super) fn execute_retained(
        &mut self,
        session: SessionId,
        command: RetainedCommand,
        cx: &mut BatchContext<'_>,
    ) {
        match command {
            RetainedCommand::Copy(copy) => self.request_copies(session, copy, cx),
            RetainedCommand::Read {
                token,
                set,
                keys,
                after,
                messages_max,
            } => {
                let scan = RetainedScan::new(keys, after);
                self.request_page((session, token), set, scan, messages_max);
            }
            RetainedCommand::Remove { token, set, keys } => {
                self.remove_retained(token.map(|token| (session, token)), set, keys, cx);
            }
            RetainedCommand::RemoveOfUser { token, kind, user } => {
                self.remove_retained_of((session, token), kind, user);
            }
        }
    }

    /// Takes over the shares, and removes what has lost its owner. A volatile address ends with a lead.
    pub(super) fn restore_retained(&mut self) {
        self.retained.shares = self.retained_table().shares().clone();
        for ((set, user), bytes) in self.retained.shares.memory_bytes.clone() {
            self.charge_retained(set, &user, bytes);
        }
        for (set, _) in Vec::from_iter(self.retained_sets()) {
            if !self.has_owner(set) {
                if let RetainedSet::Address(id) = set {
                    self.planned.skip_address_id(id);
                }
                self.clear_retained(set);
            }
        }
    }

    /// Removes all messages of a set whose owner is deleted.
    pub(super) fn clear_retained(&mut self, set: RetainedSet) {
        if self.first_key_from(set, Bound::Unbounded).is_some() {
            let removal = RetainedRemoval::of_sets(vec![set], self);
            self.retained.jobs.request(RetainedJob::Remove(removal));
        }
    }
}
