//! Checks the invariants of consensus, with the knowledge of all nodes.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use store::{LogEntry, LogIndex, SimDisk, Store, Term};

use super::SHARD;
use crate::message::{AppendOutcome, PeerMessage, VoteKind};
use crate::{MemberNumber, Outgoing};

#[derive(Default)]
pub struct ClusterJudge {
    /// The digest of the state after each entry that some node has applied.
    digests: Vec<u64>,
    leads: BTreeMap<Term, MemberNumber>,
    votes: BTreeMap<(MemberNumber, Term), MemberNumber>,
    /// The entries that a leader has decided and applied.
    pub confirms: u64,
    /// How often a witness was told of an entry.
    pub witnessed: u64,
    /// Lets a planted fault have its effect.
    pub ignores_witnessing: bool,
    /// All copies of some entry are destroyed.
    pub ignores_entries: bool,
}

impl ClusterJudge {
    /// The last entry that some node has applied.
    pub fn applied(&self) -> LogIndex {
        LogIndex::new(self.digests.len() as u64)
    }

    /// Returns the digest of a state that had `digest` before the entry.
    pub fn apply(&mut self, digest: u64, entry: &LogEntry) -> u64 {
        let mut hasher = DefaultHasher::new();
        let [heads, facts, _] = entry.sections();
        // The heads have the checksums of the records.
        (digest, entry.term(), entry.time(), heads, facts).hash(&mut hasher);
        let digest = hasher.finish();
        match self.digests.get(entry.index().number() as usize - 1) {
            _ if self.ignores_entries => {}
            Some(first) => assert_eq!(*first, digest, "different entries at one index: {entry:?}"),
            None => self.digests.push(digest),
        }
        digest
    }

    pub fn lead_begun(&mut self, leader: MemberNumber, term: Term, applied: LogIndex) {
        let other = self.leads.insert(term, leader);
        assert_eq!(other, None, "a second lead in {term:?}, of {leader}");
        let newest = self.leads.keys().next_back();
        assert!(
            applied >= self.applied() || newest != Some(&term) || self.ignores_entries,
            "a committed entry is lost: {leader} leads from {applied:?}"
        );
    }

    pub fn leads(&self) -> usize {
        self.leads.len()
    }

    pub fn sent(&mut self, from: MemberNumber, message: &Outgoing, store: &Store, disk: &SimDisk) {
        let (term, candidate) = match PeerMessage::decode(SHARD, &message.head) {
            Ok(PeerMessage::AppendAnswer(term, AppendOutcome::Accepted(index))) => {
                let mut synced = store.synced_index(SHARD);
                if store.last_index(SHARD) == LogIndex::ZERO {
                    let witnessed = store::member::read(disk)
                        .unwrap()
                        .unwrap()
                        .witnessed
                        .unwrap();
                    // The file may have an entry of a later term, which has a smaller index.
                    synced = if witnessed.term > term.0 {
                        index
                    } else {
                        LogIndex::new(witnessed.index)
                    };
                }
                return assert!(
                    index <= synced,
                    "{from} acknowledges the unsynced {index:?}"
                );
            }
            Ok(PeerMessage::Witness(_, index)) => {
                self.witnessed += 1;
                let is_synced = index <= store.synced_index(SHARD) || self.ignores_witnessing;
                return assert!(
                    is_synced,
                    "{from} tells the witness of the unsynced {index:?}"
                );
            }
            Ok(PeerMessage::VoteAnswer(term, vote)) if vote.is_granted && !vote.is_pre => {
                (term, message.to)
            }
            Ok(PeerMessage::VoteRequest(term, vote)) if vote.kind != VoteKind::Pre => (term, from),
            Ok(_) => return,
            Err(error) => panic!("{from} sends a bad message: {error}"),
        };
        let first = *self.votes.entry((from, term)).or_insert(candidate);
        assert_eq!(first, candidate, "two votes of {from} in {term:?}");
    }
}
