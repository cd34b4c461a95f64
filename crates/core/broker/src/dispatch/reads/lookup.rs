//! Finds messages by key or by id, and their positions. The log returns candidates; the shard state
//! decides which of them a partition still has.

use super::ReadTask;
use super::read_step::ReadStep;
use crate::command_batch::{KeySearch, MessageHead};
use crate::event::{CommandAnswer, FoundMessage, Load, LookupCandidate, Query};
use crate::id::{MessageRef, PartitionId, ShardId};
use crate::shard_state::{MessagePosition, ShardState};

/// The minimum number of candidates to request from the log at a time.
const CANDIDATES_MIN: u32 = 64;

#[derive(Clone, Debug)]
pub(super) struct LogLookup {
    /// The next query to the log.
    target: LookupTarget,
    messages_max: usize,
    /// Candidates to be checked, newest last.
    candidates: Vec<(MessageRef, PartitionId)>,
    /// Newest first.
    found: Vec<FoundMessage>,
    /// A query has skipped a part of the log.
    pub is_partial: bool,
}

#[derive(Clone, Debug)]
enum LookupTarget {
    Message(MessageRef),
    Key {
        search: KeySearch,
        /// The next query covers messages older than this one.
        before: MessageRef,
    },
    /// The log has no more candidates.
    Nothing,
}

impl LogLookup {
    pub fn of_message(message: MessageRef) -> LogLookup {
        LogLookup {
            target: LookupTarget::Message(message),
            messages_max: usize::MAX,
            candidates: Vec::new(),
            found: Vec::new(),
            is_partial: false,
        }
    }

    pub fn by_key(search: KeySearch, shard_state: &ShardState) -> LogLookup {
        let before = MessageRef::new(ShardId::LOG, shard_state.applied().next(), 0);
        LogLookup {
            messages_max: search.messages_max as usize,
            target: LookupTarget::Key { search, before },
            candidates: Vec::new(),
            found: Vec::new(),
            is_partial: false,
        }
    }

    pub fn step(mut self, shard_state: &ShardState) -> ReadStep {
        while self.found.len() < self.messages_max
            && let Some((message, partition)) = self.candidates.last().copied()
        {
            let pages = shard_state.partition(partition).map(|(pages, _)| pages);
            match pages.map(|pages| pages.locate(message.index(), message.slot())) {
                Some(MessagePosition::At(position)) => self.found.push(FoundMessage {
                    message,
                    partition,
                    position,
                }),
                Some(MessagePosition::Absent) | None => {}
                Some(MessagePosition::Spilled(slot)) => {
                    return ReadStep::Load(Load::Page(slot), ReadTask::Lookup(self));
                }
            }
            self.candidates.pop();
        }
        match self.query(shard_state) {
            Some(query) => ReadStep::Query(query, self),
            None => {
                self.found.reverse();
                ReadStep::Done(Ok(if self.is_partial {
                    CommandAnswer::FoundPartly(self.found)
                } else {
                    CommandAnswer::Found(self.found)
                }))
            }
        }
    }

    /// The next query; `None` if the search is complete.
    fn query(&self, shard_state: &ShardState) -> Option<Query> {
        if self.found.len() >= self.messages_max {
            return None;
        }
        match &self.target {
            LookupTarget::Message(message) => Some(Query::Message(*message)),
            LookupTarget::Key { search, before } => Some(Query::Key {
                search: KeySearch {
                    messages_max: candidates_max(search),
                    ..search.clone()
                },
                // Older messages were trimmed from all partitions.
                from: shard_state.first_index(search.address)?,
                before: *before,
            }),
            LookupTarget::Nothing => None,
        }
    }

    /// Adds the candidates that the log returned, newest first.
    pub fn add_candidates(&mut self, candidates: &[LookupCandidate]) {
        let address = match &self.target {
            LookupTarget::Key { search, .. } => Some(search.address),
            LookupTarget::Message(_) | LookupTarget::Nothing => None,
        };
        for candidate in candidates.iter().rev() {
            let partitions = MessageHead::partitions(&candidate.meta);
            let wanted = partitions
                .filter(|partition| address.is_none_or(|address| address == partition.address));
            self.candidates
                .extend(wanted.map(|partition| (candidate.message, partition)));
        }
        match (&mut self.target, candidates) {
            (LookupTarget::Key { search, before }, [.., last])
                if candidates.len() >= candidates_max(search) as usize =>
            {
                *before = last.message;
            }
            (LookupTarget::Key { .. } | LookupTarget::Message(_) | LookupTarget::Nothing, _) => {
                self.target = LookupTarget::Nothing;
            }
        }
    }
}

fn candidates_max(search: &KeySearch) -> u32 {
    search.messages_max.max(CANDIDATES_MIN)
}
