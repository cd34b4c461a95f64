//! Executes one step of a read with the pages and records that are in memory.

use super::lookup::LogLookup;
use super::scan::MessageScan;
use super::{ReadContext, ReadTask};
use crate::command_batch::{Destination, PartitionRead};
use crate::dispatch::scan_hashes::Sieve;
use crate::event::{CommandAnswer, Load, PartitionBounds, Query, ReadOutcome, ReadResult};
use crate::id::{MessageRef, PartitionId, Position, SessionId};
use crate::refusal::Refusal;
use crate::shard_state::{EntryLookup as Entry, ShardState};

/// The result of one step.
pub(super) enum ReadStep {
    Done(Result<CommandAnswer, Refusal>),
    /// It has no messages.
    Read(PartitionId, ReadResult),
    /// A read has found messages of this size.
    Messages(PartitionRead, ReadResult, u64),
    /// The record that was searched by its id is in memory, and has this size.
    Message(MessageRef, u64),
    /// A page or record must be loaded first.
    Load(Load, ReadTask),
    /// No message yet; the read waits.
    Wait(PartitionRead),
    /// The log must search for messages.
    Query(Query, LogLookup),
}

impl ReadTask {
    /// Several messages together do not exceed `ration` bytes, and a read finds at most `allowance` of them.
    pub fn step(
        self,
        context: ReadContext<'_>,
        receiver: SessionId,
        ration: u32,
        allowance: u64,
    ) -> ReadStep {
        let (shard_state, records) = (context.shard_state, context.records);
        match self {
            ReadTask::Find(message) => match records.record(message) {
                Some(record) => {
                    let bytes =
                        record.len() as u64 + records.inflated_bytes(message, record, receiver);
                    ReadStep::Message(message, bytes)
                }
                None if records.is_lost(message) => ReadStep::Done(Err(Refusal::NoMessage)),
                None => ReadStep::Load(Load::Records(vec![message]), ReadTask::Find(message)),
            },
            ReadTask::Lookup(lookup) => lookup.step(shard_state),
            ReadTask::ListDelayed(list) => list.step(shard_state),
            ReadTask::ListIdentities(list) => list.step(shard_state, records),
            ReadTask::Refused(refusal) => ReadStep::Done(Err(refusal)),
            ReadTask::Bounds(partition) => {
                if let Some((pages, first)) = shard_state.partition(partition)
                    && let Entry::Spilled(slot) = pages.get(pages.live_or_next(first))
                {
                    return ReadStep::Load(Load::Page(slot), ReadTask::Bounds(partition));
                }
                ReadStep::Done(Ok(CommandAnswer::Bounds(bounds(partition, shard_state))))
            }
            ReadTask::Read(read) => read_step(read, context, receiver, ration, allowance),
            ReadTask::Search(search) => search.step(shard_state, records),
        }
    }
}

fn bounds(partition: PartitionId, shard_state: &ShardState) -> PartitionBounds {
    let Some((pages, trimmed)) = shard_state.partition(partition) else {
        return PartitionBounds::default();
    };
    let first = pages.live_or_next(trimmed);
    let earliest = match pages.get(first) {
        Entry::Entry(entry) => Some(shard_state.message(entry)),
        Entry::Absent | Entry::Spilled(_) => None,
    };
    PartitionBounds {
        first,
        last: pages.live_before(pages.next()),
        next: pages.next(),
        messages: pages.live(),
        is_trimmed: trimmed > Position(0),
        earliest,
    }
}

/// The answer to a read that reached the end without finding a message.
pub(super) fn at_end(read: &PartitionRead, shard_state: &ShardState) -> ReadResult {
    ReadResult {
        outcome: ReadOutcome::AtEnd,
        next: shard_state.past_hole(read.partition, read.offset),
        bounds: bounds(read.partition, shard_state),
        is_foreign: shard_state.is_foreign(read.partition, read.offset),
        messages: Vec::new(),
    }
}

fn read_step(
    read: PartitionRead,
    context: ReadContext<'_>,
    receiver: SessionId,
    ration: u32,
    allowance: u64,
) -> ReadStep {
    let ReadContext {
        shard_state,
        now,
        records,
        filters,
    } = context;
    let is_foreign = shard_state.is_foreign(read.partition, read.offset);
    let answer = |outcome, next| {
        ReadStep::Read(
            read.partition,
            ReadResult {
                outcome,
                next,
                bounds: bounds(read.partition, shard_state),
                is_foreign,
                messages: Vec::new(),
            },
        )
    };
    let waits = read.wait_until.is_some_and(|until| until > now);
    let Some((pages, first)) = shard_state.partition(read.partition) else {
        // The first message will be at the floor.
        let is_in_hole = read.offset <= shard_state.offset_floor();
        return if waits && is_in_hole {
            ReadStep::Wait(read)
        } else if is_in_hole && read.offset > Position(0) {
            answer(ReadOutcome::AtEnd, read.offset)
        } else {
            answer(ReadOutcome::Empty, Position(0))
        };
    };
    let next = pages.next();
    if read.offset < first {
        return answer(ReadOutcome::BeforeFirst, first);
    }
    if read.offset > next {
        return answer(ReadOutcome::PastEnd, next);
    }
    if allowance == 0 || pages.live_or_next(read.offset) == next {
        return if waits {
            ReadStep::Wait(read)
        } else {
            ReadStep::Read(read.partition, at_end(&read, shard_state))
        };
    }
    if is_foreign {
        return answer(ReadOutcome::NoneMatched, pages.live_or_next(read.offset));
    }
    let filter = read.filter.as_deref();
    let of = Destination::Partition(read.partition);
    let keys = Sieve::keys_for(filter, read.partition, read.offset..next);
    let scan = MessageScan {
        receiver,
        pages,
        from: read.offset,
        end: next,
        messages_max: allowance.min(read.messages_max.into()) as u32,
        bytes_max: read.bytes_max.min(ration),
        tags: read.tags.as_deref(),
        sieve: keys.as_ref().map(|keys| Sieve::in_log(of, keys)),
    };
    let matches = |at, record: &[u8]| {
        let sieved = scan.sieve.zip(Some(at));
        filter.is_none_or(|filter| filters.matches_record(filter, of, record, sieved, records))
    };
    match scan.run(shard_state, records, filters, matches) {
        Err((load, offset)) => {
            ReadStep::Load(load, ReadTask::Read(PartitionRead { offset, ..read }))
        }
        Ok(found) if found.messages.is_empty() => answer(ReadOutcome::NoneMatched, found.next),
        Ok(found) => {
            let result = ReadResult {
                outcome: ReadOutcome::Found,
                next: found.next,
                bounds: bounds(read.partition, shard_state),
                is_foreign,
                messages: found.messages,
            };
            ReadStep::Messages(read, result, found.bytes)
        }
    }
}
