//! Bounds the bytes that wait for the disk in front of a confirm. Beyond the limit, the sessions with the most of them
//! are held. One without any is never held.
//!
//! Caveat: a session that is not held is read at once, so each of many heavy publishers can add one read.

use std::collections::VecDeque;
use std::collections::hash_map::Entry;

use super::Node;
use crate::command_batch::{Command, CommandBatch, MessageBatch, MessageHead};
use crate::id::{Index, SessionId, ShardId};
use crate::map::IdMap;
use crate::streams::StreamCommand;

pub(super) struct UnsyncedPublishers {
    /// All unsynced bytes, also those that no session has published.
    bytes: usize,
    bytes_max: usize,
    /// The bytes of each session in a batch, with the first entry of that batch.
    runs: VecDeque<(Index, SessionId, usize)>,
    /// Their sums, none of which is 0.
    sessions: IdMap<SessionId, usize>,
}

impl Default for UnsyncedPublishers {
    fn default() -> UnsyncedPublishers {
        UnsyncedPublishers {
            bytes: 0,
            bytes_max: usize::MAX,
            runs: VecDeque::new(),
            sessions: IdMap::default(),
        }
    }
}

impl UnsyncedPublishers {
    /// Those that are not held have at most half of the limit together.
    #[inline]
    pub fn is_held(&self, session: SessionId) -> bool {
        let is_heavy = |own: &usize| own.saturating_mul(2 * self.sessions.len()) >= self.bytes_max;
        self.bytes > self.bytes_max && self.sessions.get(&session).is_some_and(is_heavy)
    }

    /// Those that may be held.
    pub fn sessions(&self) -> impl Iterator<Item = &SessionId> {
        (self.bytes > self.bytes_max)
            .then(|| self.sessions.keys())
            .into_iter()
            .flatten()
    }

    fn add(&mut self, index: Index, session: SessionId, bytes: usize) {
        if bytes > 0 {
            self.runs.push_back((index, session, bytes));
            *self.sessions.entry(session).or_default() += bytes;
        }
    }

    #[inline]
    pub fn synced(&mut self, last: Index) {
        while let Some((_, session, bytes)) = self.runs.pop_front_if(|run| run.0 <= last) {
            if let Entry::Occupied(mut own) = self.sessions.entry(session) {
                *own.get_mut() -= bytes;
                if *own.get() == 0 {
                    own.remove();
                }
            }
        }
    }
}

impl Node {
    /// How many bytes wait for a sync, or in a member for their commit, and how many may.
    #[inline]
    pub fn set_unsynced_bytes(&mut self, bytes: usize, bytes_max: usize) {
        let unsynced = &mut self.paced.unsynced;
        (unsynced.bytes, unsynced.bytes_max) = (bytes, bytes_max);
    }

    /// Call it before the batch gets its entries. Far below the limit, nothing is counted.
    #[inline]
    pub(super) fn note_unsynced(&mut self, batch: &CommandBatch) {
        let (unsynced, logged) = (&self.paced.unsynced, &batch.batches[ShardId::LOG]);
        let added: usize = logged.iter().map(|it| it.records.len()).sum();
        if added > 0 && unsynced.bytes + added > unsynced.bytes_max / 8 {
            self.count_unsynced(batch);
        }
    }

    fn count_unsynced(&mut self, batch: &CommandBatch) {
        let size = |head: &MessageHead| {
            let destinations = head.destinations.as_slice().len();
            head.size as usize + destinations * MessageBatch::DESTINATION_BYTES_MAX
        };
        let bytes_of = |command: &Command| match command {
            Command::Publish { copies, .. } => {
                copies[ShardId::LOG].map_or(0, |copy| size(batch.head(ShardId::LOG, copy)))
            }
            Command::Stream(command) if let StreamCommand::Append(records) = &**command => {
                let heads = &batch.batches[ShardId::LOG][records.batch as usize].heads;
                heads[records.slots.clone()].iter().map(size).sum()
            }
            _ => 0,
        };
        let index = self.shards[ShardId::LOG].upcoming();
        for run in batch.commands.chunk_by(|a, b| a.0 == b.0) {
            let bytes = run.iter().map(|(_, command)| bytes_of(command)).sum();
            self.paced.unsynced.add(index, run[0].0, bytes);
        }
    }
}
