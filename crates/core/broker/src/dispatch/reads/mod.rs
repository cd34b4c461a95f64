//! Reads of partitions. They need no log entry and lease nothing. Existing messages are returned
//! immediately, as far as the [`round`] has room for them; a read at the end can wait for more.

mod delayed;
mod held;
mod identities;
mod lookup;
mod offset_search;
mod read_step;
mod round;
mod scan;

use std::collections::{BTreeMap, BTreeSet};

use super::brakes::GroupReader;
use super::filters::FilterEvaluator;
use crate::command_batch::{Destination, KeySearch, OffsetBoundary, PartitionRead};
use crate::event::{DelayedPlace, LookupCandidate, Records};
use crate::id::{MessageRef, Millis, PartitionId, QueueId, SessionId, Token};
use crate::identity::{IdentityPlace, MessageHolder};
use crate::refusal::Refusal;
use crate::shard_state::ShardState;
use delayed::DelayedList;
use held::HeldReads;
use identities::IdentityList;
use lookup::LogLookup;
use offset_search::OffsetSearch;
pub(super) use scan::MessageScan;

#[derive(Debug, Default)]
pub struct Reads {
    /// To be processed in the next step.
    ready: Vec<(SessionId, Token, ReadTask)>,
    /// Waiting for a page, or for records. Those count for the limit of loads until the given time.
    loading: Vec<(SessionId, Token, ReadTask, Option<Millis>)>,
    held: HeldReads,
    /// Set while the held reads wait for the loads of others: when they try again at the latest.
    loads_awaited_until: Option<Millis>,
    /// Waiting for messages, in order of arrival.
    waiting: BTreeMap<(PartitionId, u64), (SessionId, Token, PartitionRead)>,
    /// When waiting reads time out.
    deadlines: BTreeSet<(Millis, PartitionId, u64)>,
    next_waiting: u64,
    /// Waiting for candidates from the log, by number.
    lookups: BTreeMap<u64, (SessionId, Token, LogLookup)>,
    next_lookup: u64,
}

/// What the steps of reads look at.
#[derive(Clone, Copy)]
pub(super) struct ReadContext<'a> {
    pub shard_state: &'a ShardState,
    pub now: Millis,
    pub records: &'a dyn Records,
    pub filters: &'a FilterEvaluator,
}

#[derive(Clone, Debug)]
enum ReadTask {
    Read(PartitionRead),
    Search(OffsetSearch),
    Find(MessageRef),
    Lookup(LogLookup),
    ListDelayed(DelayedList),
    ListIdentities(IdentityList),
    /// Answered with this refusal in the next step.
    Refused(Refusal),
    Bounds(PartitionId),
}

impl Reads {
    pub fn read(&mut self, session: SessionId, token: Token, read: PartitionRead) {
        self.ready.push((session, token, ReadTask::Read(read)));
    }

    pub fn find(&mut self, session: SessionId, token: Token, message: MessageRef) {
        self.ready.push((session, token, ReadTask::Find(message)));
    }

    pub fn locate(&mut self, session: SessionId, token: Token, message: MessageRef) {
        let lookup = ReadTask::Lookup(LogLookup::of_message(message));
        self.ready.push((session, token, lookup));
    }

    pub fn list_delayed(
        &mut self,
        session: SessionId,
        token: Token,
        from: Option<DelayedPlace>,
        messages_max: u32,
    ) {
        let list = DelayedList {
            from,
            messages_max: messages_max as usize,
            found: Vec::new(),
        };
        self.ready
            .push((session, token, ReadTask::ListDelayed(list)));
    }

    pub fn list_identities(
        &mut self,
        session: SessionId,
        token: Token,
        holder: MessageHolder,
        from: IdentityPlace,
    ) {
        let list = ReadTask::ListIdentities(IdentityList { holder, from });
        self.ready.push((session, token, list));
    }

    pub fn search(
        &mut self,
        session: SessionId,
        token: Token,
        search: KeySearch,
        shard_state: &ShardState,
    ) {
        let lookup = ReadTask::Lookup(LogLookup::by_key(search, shard_state));
        self.ready.push((session, token, lookup));
    }

    /// A log query has skipped a part of the log.
    pub fn candidates_skipped(&mut self, number: u64) {
        if let Some((_, _, lookup)) = self.lookups.get_mut(&number) {
            lookup.is_partial = true;
        }
    }

    /// The result of a log query, or the reason why it failed.
    pub fn candidates(&mut self, number: u64, found: Result<&[LookupCandidate], Refusal>) {
        let Some((session, token, mut lookup)) = self.lookups.remove(&number) else {
            return;
        };
        let task = match found {
            Ok(candidates) => {
                lookup.add_candidates(candidates);
                ReadTask::Lookup(lookup)
            }
            Err(refusal) => ReadTask::Refused(refusal),
        };
        self.ready.push((session, token, task));
    }

    /// Requests the bounds of a partition, including the id of its first message.
    pub fn request_bounds(&mut self, session: SessionId, token: Token, partition: PartitionId) {
        self.ready
            .push((session, token, ReadTask::Bounds(partition)));
    }

    /// Starts a search by time.
    pub fn offset_at(
        &mut self,
        session: SessionId,
        token: Token,
        partition: PartitionId,
        time: Millis,
        side: OffsetBoundary,
        shard_state: &ShardState,
    ) {
        let search =
            OffsetSearch::begin(Destination::Partition(partition), time, side, shard_state);
        self.ready.push((session, token, ReadTask::Search(search)));
    }

    /// The same for the first message of a stream at or after the time.
    pub fn stream_offset_at(
        &mut self,
        session: SessionId,
        token: Token,
        stream: QueueId,
        time: Millis,
        shard_state: &ShardState,
    ) {
        let source = Destination::Queue(stream);
        let search = OffsetSearch::begin(source, time, OffsetBoundary::Lower, shard_state);
        self.ready.push((session, token, ReadTask::Search(search)));
    }

    /// A record is no longer in the log. Commands that look for it by id are refused in the next
    /// step.
    pub fn record_gone(&mut self, message: MessageRef) {
        for (_, _, task, _) in &mut self.loading {
            if matches!(task, ReadTask::Find(wanted) if *wanted == message) {
                *task = ReadTask::Refused(Refusal::NoMessage);
            }
        }
    }

    /// A partition has new messages.
    pub fn partition_grown(&mut self, partition: PartitionId) {
        while let Some((key, _)) = self
            .waiting
            .range((partition, 0)..=(partition, u64::MAX))
            .next()
        {
            let key = *key;
            self.take_waiting(key);
        }
    }

    /// Lets the waiting reads of a group try again, in the order of their arrival.
    pub(super) fn wake_group(&mut self, (address, group): GroupReader) {
        let first = (PartitionId { address, number: 0 }, 0);
        let all = self.waiting.range(first..);
        let all = all.take_while(|((partition, _), _)| partition.address == address);
        let own = all.filter(|(_, (.., read))| read.group == Some(group));
        let mut keys = Vec::from_iter(own.map(|(key, _)| *key));
        keys.sort_unstable_by_key(|(_, number)| *number);
        keys.into_iter().for_each(|key| self.take_waiting(key));
    }

    fn take_waiting(&mut self, key: (PartitionId, u64)) {
        let Some((session, token, read)) = self.waiting.remove(&key) else {
            return;
        };
        if let Some(until) = read.wait_until {
            self.deadlines.remove(&(until, key.0, key.1));
        }
        self.ready.push((session, token, ReadTask::Read(read)));
    }

    fn wait(&mut self, session: SessionId, token: Token, read: PartitionRead) {
        let key = (read.partition, self.next_waiting);
        self.next_waiting += 1;
        if let Some(until) = read.wait_until {
            self.deadlines.insert((until, key.0, key.1));
        }
        self.waiting.insert(key, (session, token, read));
    }

    /// Drops all reads of a session.
    pub fn end_session(&mut self, session: SessionId) {
        self.ready.retain(|(s, ..)| *s != session);
        self.loading.retain(|(s, ..)| *s != session);
        self.held.end_session(session);
        self.lookups.retain(|_, (s, ..)| *s != session);
        let deadlines = &mut self.deadlines;
        self.waiting.retain(|key, (s, _, read)| {
            let is_kept = *s != session;
            if let (false, Some(until)) = (is_kept, read.wait_until) {
                deadlines.remove(&(until, key.0, key.1));
            }
            is_kept
        });
    }

    /// The session may get messages again.
    pub fn continue_session(&mut self, session: SessionId) {
        self.held.unblock(session);
    }

    pub fn has_work(&self) -> bool {
        !self.ready.is_empty() || self.held.has_next() && self.loads_awaited_until.is_none()
    }

    pub fn deadline(&self) -> Option<Millis> {
        let timeout = self.deadlines.first().map(|(until, ..)| *until);
        timeout.into_iter().chain(self.loads_awaited_until).min()
    }
}
