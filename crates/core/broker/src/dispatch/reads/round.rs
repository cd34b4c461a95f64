//! Runs the reads of one step, and limits the bytes that their answers carry and load.
//!
//! A small answer is given at once while the step has room. Any other read is [held](super::held), and the held reads
//! have a budget of their own. So a small answer does not wait behind the large ones of other sessions.
//!
//! Caveat: a held read keeps no record in memory, so it looks for its messages again.

use super::read_step::{self, ReadStep};
use super::{ReadContext, ReadTask, Reads};
use crate::command_batch::{KeySearch, PartitionRead};
use crate::dispatch::Dispatch;
use crate::dispatch::brakes::{GroupBrakes, UNLIMITED};
use crate::dispatch::delivery_step::DELIVERED_BYTES_MAX;
use crate::dispatch::leads::FloodLeads;
use crate::dispatch::pending_loads::PendingLoads;
use crate::dispatch::rations::AnswerGate;
use crate::dispatch::visits::RECEIVERS_MAX;
use crate::event::{CommandAnswer, Effects, Event, Load, Records};
use crate::id::{Millis, SessionId, Token};
use crate::refusal::Refusal;
use crate::shard_state::{EntryLookup, ShardState};
use crate::topology::Topology;

/// A larger answer is always held first.
const SMALL_BYTES_MAX: u64 = 512 << 10;
/// A step answers held reads until they have this size.
const HELD_BYTES_MAX: u64 = 2 << 20;
/// No further read begins a load while the records that others load have this size.
const LOADING_BYTES_MAX: u64 = 8 << 20;
/// A load counts for this long, so that unreadable records do not stop all other reads.
const LOAD_COUNTED_MS: u64 = 1000;

/// What the reads of a step have got.
#[derive(Clone, Copy, Default)]
pub(in crate::dispatch) struct ServedReads {
    /// A read has got messages, and more are left for it.
    pub is_behind: bool,
    pub bytes: u64,
}

struct ReadRound<'a> {
    context: ReadContext<'a>,
    gate: AnswerGate<'a>,
    topology: &'a Topology,
    brakes: &'a mut GroupBrakes,
    pending_loads: &'a mut PendingLoads,
    leads: &'a mut FloodLeads,
    effects: &'a mut Effects,
    /// The steps of filters before this part of the round.
    filter_start: u64,
    loading_bytes: u64,
    served: ServedReads,
}

#[derive(Clone, Copy)]
enum ReadOrigin {
    New,
    /// It has waited for records, which may be there only in this step. Its load counts until this time.
    Loading(Millis),
    Held,
}

/// What a read has to wait for.
enum ReadDelay {
    Filters,
    Room,
    Loads,
    Receiver,
}

impl Dispatch {
    pub(in crate::dispatch) fn serve_reads(
        &mut self,
        shard_state: &ShardState,
        topology: &Topology,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> ServedReads {
        self.wake_groups(topology, now);
        let mut round = ReadRound {
            context: ReadContext {
                shard_state,
                now,
                records,
                filters: &self.filters,
            },
            gate: AnswerGate {
                rations: &mut self.rations,
                sessions: &self.sessions,
            },
            topology,
            brakes: &mut self.group_brakes,
            pending_loads: &mut self.pending_loads,
            leads: &mut self.leads,
            effects,
            filter_start: self.filters.spent(),
            loading_bytes: 0,
            served: ServedReads::default(),
        };
        self.reads.serve_new(&mut round);
        self.reads.serve_held(&mut round);
        round.served
    }
}

impl Reads {
    fn serve_new(&mut self, round: &mut ReadRound<'_>) {
        while let Some((until, partition, number)) = self.deadlines.first().copied()
            && until <= round.context.now
        {
            self.take_waiting((partition, number));
        }
        let mut tasks = std::mem::take(&mut self.loading);
        // Each connection costs a write.
        let served = (self.ready.chunk_by(|one, next| one.0 == next.0)).take(RECEIVERS_MAX);
        let count: usize = served.map(<[_]>::len).sum();
        let ready = self.ready.drain(..count);
        tasks.extend(ready.map(|(session, token, task)| (session, token, task, None)));
        for (session, token, task, counted_until) in tasks {
            let origin = counted_until.map_or(ReadOrigin::New, ReadOrigin::Loading);
            match self.run((session, token), task, origin, round) {
                None => {}
                Some((task, ReadDelay::Filters)) => self.ready.push((session, token, task)),
                Some((task, ReadDelay::Room | ReadDelay::Loads | ReadDelay::Receiver)) => {
                    self.held.push(session, token, task);
                }
            }
        }
    }

    fn serve_held(&mut self, round: &mut ReadRound<'_>) {
        self.loads_awaited_until = None;
        round.filter_start = round.context.filters.spent();
        let end = round.served.bytes + HELD_BYTES_MAX;
        for _ in 0..RECEIVERS_MAX {
            if round.served.bytes >= end {
                return;
            }
            let Some((session, token, task)) = self.held.pop() else {
                return;
            };
            let Some((task, delay)) = self.run((session, token), task, ReadOrigin::Held, round)
            else {
                continue;
            };
            self.held.put_back(session, token, task);
            match delay {
                ReadDelay::Receiver => self.held.block_first(),
                ReadDelay::Filters | ReadDelay::Room => return,
                ReadDelay::Loads => {
                    self.loads_awaited_until = Some(round.context.now.plus(LOAD_COUNTED_MS));
                    return;
                }
            }
        }
    }

    /// Returns the task if it cannot continue now.
    fn run(
        &mut self,
        (session, token): (SessionId, Token),
        task: ReadTask,
        origin: ReadOrigin,
        round: &mut ReadRound<'_>,
    ) -> Option<(ReadTask, ReadDelay)> {
        let context = round.context;
        let is_filtered = matches!(&task, ReadTask::Read(read) if read.filter.is_some());
        if is_filtered && context.filters.is_turn_over(round.filter_start) {
            return Some((task, ReadDelay::Filters));
        }
        let done = |result| Event::Done {
            session,
            token,
            result,
        };
        let read_event = |result| Event::Read {
            session,
            token,
            result,
        };
        let ration = round.gate.rations.limit(session, u32::MAX);
        let reader = match &task {
            ReadTask::Read(read) => read.group.map(|group| (read.partition.address, group)),
            _ => None,
        };
        let allowance = reader.map_or(UNLIMITED, |reader| {
            round.brakes.allowance(reader, round.topology, context.now)
        });
        let braked = reader.filter(|_| allowance != UNLIMITED);
        let event = match task.step(context, session, ration, allowance) {
            ReadStep::Load(load, task) => {
                return self.load((session, token), (load, task), origin, round);
            }
            ReadStep::Wait(read) if self.waiting.len() < PartitionRead::WAITING_MAX => {
                self.wait(session, token, read);
                return None;
            }
            ReadStep::Wait(read) => read_event(read_step::at_end(&read, context.shard_state)),
            ReadStep::Messages(read, _, bytes) if !round.has_room(origin, bytes) => {
                return Some((ReadTask::Read(read), ReadDelay::Room));
            }
            ReadStep::Messages(read, result, bytes) => {
                if !round.gate.admits(session, bytes) {
                    return Some((ReadTask::Read(read), ReadDelay::Receiver));
                }
                round.served.bytes += bytes;
                if let Some(reader) = braked {
                    round
                        .brakes
                        .use_allowance(reader, result.messages.len(), context.now);
                } else {
                    round.served.is_behind |= result.next < result.bounds.next;
                    (round.leads).read(read.partition, result.next, result.bounds.next);
                }
                read_event(result)
            }
            ReadStep::Message(message, bytes) if !round.has_room(origin, bytes) => {
                return Some((ReadTask::Find(message), ReadDelay::Room));
            }
            ReadStep::Message(message, bytes) => {
                round.served.bytes += bytes;
                done(Ok(CommandAnswer::Message(message)))
            }
            // Publishers do not wait for a group that is held back.
            ReadStep::Read(_, result) if braked.is_some() => read_event(result),
            ReadStep::Read(partition, result) => {
                round.leads.read(partition, result.next, result.bounds.next);
                read_event(result)
            }
            ReadStep::Query(query, lookup) if self.lookups.len() < KeySearch::WAITING_MAX => {
                let number = self.next_lookup;
                self.next_lookup += 1;
                self.lookups.insert(number, (session, token, lookup));
                round.effects.loads.push(Load::Candidates { number, query });
                return None;
            }
            ReadStep::Query(..) => {
                let refusal = Refusal::LimitReached {
                    limit: "searches",
                    max: KeySearch::WAITING_MAX as u64,
                };
                self.ready
                    .push((session, token, ReadTask::Refused(refusal)));
                return None;
            }
            ReadStep::Done(result) => done(result),
        };
        round.effects.events.push(event);
        None
    }

    fn load(
        &mut self,
        (session, token): (SessionId, Token),
        (load, task): (Load, ReadTask),
        origin: ReadOrigin,
        round: &mut ReadRound<'_>,
    ) -> Option<(ReadTask, ReadDelay)> {
        let (now, mut counted_until) = (round.context.now, None);
        match load {
            Load::Records(messages) => {
                let bytes = loaded_bytes(&task, messages.len(), round.context.shard_state);
                let must_wait = bytes > 0
                    && (round.loading_bytes >= LOADING_BYTES_MAX || self.held.is_blocked(session));
                let until = match origin {
                    ReadOrigin::Loading(until) => until,
                    ReadOrigin::New | ReadOrigin::Held if must_wait => {
                        return Some((task, ReadDelay::Loads));
                    }
                    ReadOrigin::New | ReadOrigin::Held => now.plus(LOAD_COUNTED_MS),
                };
                round.loading_bytes += if now < until { bytes } else { 0 };
                counted_until = Some(until);
                (round.pending_loads).request_records(messages, now, round.effects);
            }
            Load::Page(slot) => round.pending_loads.request_page(slot, now, round.effects),
            load @ Load::Candidates { .. } => round.effects.loads.push(load),
        }
        self.loading.push((session, token, task, counted_until));
        None
    }
}

impl ReadRound<'_> {
    fn has_room(&self, origin: ReadOrigin, bytes: u64) -> bool {
        match origin {
            ReadOrigin::New => {
                bytes <= SMALL_BYTES_MAX && self.served.bytes + bytes <= DELIVERED_BYTES_MAX
            }
            ReadOrigin::Loading(_) | ReadOrigin::Held => true,
        }
    }
}

/// The most that these records of a read can have. 0 for other tasks, which do not know it.
fn loaded_bytes(task: &ReadTask, records: usize, shard_state: &ShardState) -> u64 {
    let ReadTask::Read(read) = task else {
        return 0;
    };
    let first = (shard_state.partition(read.partition)).map(|(pages, _)| pages.get(read.offset));
    match first {
        Some(EntryLookup::Entry(entry)) if records == 1 => entry.size().into(),
        Some(_) | None => read.bytes_max.into(),
    }
}
