//! What consensus knows of a log without reading it: terms, times, members and machine versions.

use std::collections::VecDeque;

use store::{EntryStamp, LogEntry, LogEntryKind, LogIndex, LogTime, Term};

use crate::api::{MACHINE_VERSION_FIRST, ReplicaError};
use crate::bytes::{BadBytes, ByteCursor, PutBytes};
use crate::membership::Membership;
use crate::message::EntryPosition;

const STATE_FORMAT: u8 = 1;
/// A checkpoint has the newest terms only. A member that has missed more must join anew.
const CHECKPOINT_TERMS_MAX: usize = 4096;

/// Built at a start from the checkpoint and every later entry, of any log. The default is the
/// summary of a log without a checkpoint.
#[derive(Clone, Debug, Default)]
pub struct LogSummary {
    last: EntryStamp,
    /// What the entries themselves prove to be committed.
    committed: LogIndex,
    /// The newest founding entry.
    founded: LogIndex,
    /// Each value holds from its index until the next one.
    terms: Vec<(LogIndex, Term)>,
    /// Not below the last applied entry.
    times: VecDeque<(LogIndex, LogTime)>,
    memberships: Vec<(LogIndex, Membership)>,
    versions: Vec<(LogIndex, u32)>,
}

/// What an entry means to consensus.
#[derive(Debug)]
pub(crate) enum EntryMeaning {
    Nothing,
    Members(Membership),
    MachineVersion(u32),
}

impl EntryMeaning {
    pub fn of(entry: &LogEntry) -> Result<EntryMeaning, BadBytes> {
        let kind = entry.kind();
        if kind == LogEntryKind::Batch {
            Ok(EntryMeaning::Nothing)
        } else if entry.messages() > 0 {
            Err(BadBytes("messages, though it is no batch"))
        } else if kind == LogEntryKind::Noop {
            Ok(EntryMeaning::Nothing)
        } else if kind == LogEntryKind::Membership {
            Membership::of_entry(entry).map(EntryMeaning::Members)
        } else if kind == LogEntryKind::MachineVersion {
            let mut cursor = ByteCursor::new(entry.facts());
            let version = cursor.u32()?;
            cursor.end()?;
            Ok(EntryMeaning::MachineVersion(version))
        } else {
            Err(BadBytes("a kind that is not replicated"))
        }
    }
}

impl LogSummary {
    /// `state` is the result of [`LogSummary::checkpoint_state`], if the checkpoint has one.
    pub fn from_checkpoint(state: Option<&[u8]>) -> Result<LogSummary, ReplicaError> {
        match state {
            None | Some([]) => Ok(LogSummary::default()),
            Some(state) => LogSummary::decode(state).map_err(ReplicaError::BadCheckpoint),
        }
    }

    /// Of a log of which only the last entry is known.
    pub(crate) fn of_witness(last: EntryPosition, machine_version: u32) -> LogSummary {
        let EntryPosition { index, term } = last;
        LogSummary {
            last: EntryStamp {
                index,
                term,
                time: LogTime::default(),
            },
            committed: index,
            terms: vec![(index, term)],
            versions: vec![(LogIndex::ZERO, machine_version)],
            ..LogSummary::default()
        }
    }

    /// Adds the next entry of the log.
    pub fn add(&mut self, entry: &LogEntry) -> Result<(), ReplicaError> {
        let index = entry.index();
        let meaning =
            EntryMeaning::of(entry).map_err(|problem| ReplicaError::BadEntry { index, problem })?;
        self.push(entry.stamp(), meaning);
        Ok(())
    }

    /// Whether the log belongs to a cluster.
    pub fn has_members(&self) -> bool {
        self.membership().is_some()
    }

    /// The last members in the log, committed or not. `None` for the log of a single node.
    pub fn membership(&self) -> Option<&Membership> {
        let (_, membership) = self.memberships.last()?;
        (!membership.members.is_empty()).then_some(membership)
    }

    /// The last entry that a start may apply: the checkpoint, the founding entry, and everything
    /// up to the last but one membership entry. Of a single node's log, everything.
    pub fn committed(&self) -> LogIndex {
        self.committed
    }

    /// The part of a checkpoint at `applied` that belongs to the cluster. It is empty if the log
    /// has no members there.
    pub fn checkpoint_state(&self, applied: LogIndex) -> Vec<u8> {
        let mut out = Vec::new();
        let members = self.membership_at(applied);
        let Some((index, membership)) = members.filter(|(_, at)| !at.members.is_empty()) else {
            return out;
        };
        // A later founding entry is in the log, and is found again at the next start.
        let founded = self.founded.min(applied);
        out.push(STATE_FORMAT);
        out.put_u64(applied.number());
        out.put_u64(self.stamp(applied).time.0);
        out.put_u64(founded.number());
        out.put_u32(self.machine_version_at(applied));
        out.put_u64(index.number());
        membership.encode(&mut out);
        let end = self.terms.partition_point(|run| run.0 <= applied);
        let start = self.terms.partition_point(|run| run.0 <= founded);
        let start = start.saturating_sub(1);
        for (first, term) in &self.terms[start.max(end.saturating_sub(CHECKPOINT_TERMS_MAX))..end] {
            out.put_u64(first.max(&founded).number());
            out.put_u64(term.0);
        }
        out
    }

    fn decode(state: &[u8]) -> Result<LogSummary, BadBytes> {
        let mut cursor = ByteCursor::new(state);
        if cursor.u8()? != STATE_FORMAT {
            return Err(BadBytes("an unknown format"));
        }
        let (applied, time) = (cursor.index()?, LogTime(cursor.u64()?));
        let (founded, version, index) = (cursor.index()?, cursor.u32()?, cursor.index()?);
        let membership = Membership::decode(&mut cursor, index)?;
        let mut terms: Vec<(LogIndex, Term)> = Vec::new();
        for run in cursor.rest().chunks(16) {
            let mut cursor = ByteCursor::new(run);
            let (first, term) = (cursor.index()?, cursor.term()?);
            if terms.last().is_some_and(|l| l.0 >= first || l.1 >= term) {
                return Err(BadBytes("terms that do not ascend"));
            }
            terms.push((first, term));
        }
        let &(first, term) = terms.last().ok_or(BadBytes("no term"))?;
        if first.max(founded).max(index) > applied {
            return Err(BadBytes("an index beyond the checkpoint"));
        }
        Ok(LogSummary {
            last: EntryStamp {
                index: applied,
                term,
                time,
            },
            committed: applied,
            founded,
            terms,
            times: VecDeque::from([(applied, time)]),
            memberships: vec![(index, membership)],
            versions: vec![(applied, version)],
        })
    }

    pub(crate) fn push(&mut self, stamp: EntryStamp, meaning: EntryMeaning) {
        let index = stamp.index;
        if self.terms.last().is_none_or(|run| run.1 != stamp.term) {
            self.terms.push((index, stamp.term));
        }
        if self.times.back().is_none_or(|run| run.1 != stamp.time) {
            self.times.push_back((index, stamp.time));
        }
        self.last = stamp;
        match meaning {
            EntryMeaning::Nothing => {}
            EntryMeaning::MachineVersion(version) => self.versions.push((index, version)),
            EntryMeaning::Members(membership) => {
                if membership.founds(index) {
                    (self.founded, self.committed) = (index, index);
                } else if let Some((previous, _)) = self.memberships.last() {
                    // A leader logs a change only after the previous one is committed.
                    self.committed = self.committed.max(*previous);
                }
                self.memberships.push((index, membership));
            }
        }
        if !self.has_members() {
            self.committed = index;
        }
    }

    /// Forgets all entries above `kept`.
    pub(crate) fn truncate(&mut self, kept: LogIndex) {
        self.last = self.stamp(kept);
        self.terms.retain(|run| run.0 <= kept);
        self.times.retain(|run| run.0 <= kept);
        self.memberships.retain(|run| run.0 <= kept);
        self.versions.retain(|run| run.0 <= kept);
    }

    pub(crate) fn forget_times_before(&mut self, applied: LogIndex) {
        while self.times.get(1).is_some_and(|run| run.0 <= applied) {
            self.times.pop_front();
        }
    }

    pub(crate) fn last(&self) -> EntryStamp {
        self.last
    }

    /// The oldest entry of this cluster whose term is known.
    pub(crate) fn first(&self) -> LogIndex {
        let oldest = self.terms.first().map(|run| run.0);
        oldest.unwrap_or_default().max(self.founded)
    }

    /// Term 0 if the log has no such entry, or its term is forgotten.
    pub(crate) fn term(&self, index: LogIndex) -> Term {
        let run = value_at(&self.terms, index).filter(|_| index <= self.last.index);
        run.map_or(Term(0), |run| run.1)
    }

    /// Of an entry from the last applied one on.
    pub(crate) fn stamp(&self, index: LogIndex) -> EntryStamp {
        let after = self.times.partition_point(|run| run.0 <= index);
        let time = after.checked_sub(1).map(|at| self.times[at].1);
        EntryStamp {
            index,
            term: self.term(index),
            time: time.unwrap_or_default(),
        }
    }

    /// The last membership entry up to `index`.
    pub(crate) fn membership_at(&self, index: LogIndex) -> Option<&(LogIndex, Membership)> {
        value_at(&self.memberships, index)
    }

    pub(crate) fn memberships_after(&self, index: LogIndex) -> &[(LogIndex, Membership)] {
        &self.memberships[self.memberships.partition_point(|run| run.0 <= index)..]
    }

    /// That of the last entry, committed or not.
    pub fn machine_version(&self) -> u32 {
        self.machine_version_at(self.last.index)
    }

    pub(crate) fn machine_version_at(&self, index: LogIndex) -> u32 {
        value_at(&self.versions, index).map_or(MACHINE_VERSION_FIRST, |run| run.1)
    }

    /// Plants a fault: a start that trusts only `checkpoint` and the founding entry.
    #[cfg(test)]
    pub(crate) fn forget_commits(&mut self, checkpoint: LogIndex) {
        self.committed = checkpoint.max(self.founded);
    }
}

fn value_at<T>(runs: &[(LogIndex, T)], index: LogIndex) -> Option<&(LogIndex, T)> {
    runs[..runs.partition_point(|run| run.0 <= index)].last()
}
