//! Runs one take: grants the leases of the messages that it has chosen, and answers it or lets it wait.

use std::cmp::Reverse;

use super::choice::{ChosenMessage, TakeChoice, is_repeated};
use super::{GrantedTake, LeaseContext, PendingTake, STEP_COST_MAX};
use crate::command_batch::{
    LeaseAnswer, LeaseSource, LeaseTake, TakeMode, TakeOrder, TakePreference, TakeResult,
    TakenMessage,
};
use crate::dispatch::Dispatch;
use crate::dispatch::brakes::UNLIMITED;
use crate::dispatch::rations::AnswerGate;
use crate::event::{CommandAnswer, Effects, Event, Load};
use crate::id::{Millis, PartitionId};
use crate::refusal::{Refusal, ResourceKind};
use crate::shard_state::{LeaseChange, LeaseTerms};
use crate::topology::Topology;
use crate::work::cost;

/// Copying this many bytes costs as much as looking at an index entry.
const BYTES_PER_COST: u64 = 256;
/// A take is held for this long, even if it would not wait for messages.
const HELD_MS_MIN: u64 = 1000;

/// What a take has got.
#[derive(Default)]
struct TakeOutcome {
    taken: TakeResult,
    /// The size of its messages for the receiver.
    bytes: u64,
    /// Set only without messages.
    delay: Option<TakeDelay>,
}

enum TakeDelay {
    Load(Load),
    /// The session is paused, or waits for a ration.
    Receiver,
}

/// One step of all takes.
pub(super) struct TakeStep<'a, 'e> {
    context: LeaseContext<'a>,
    effects: &'e mut Effects,
    pub cost: u64,
    pub granted: Vec<GrantedTake>,
    /// Takes that found nothing, and will wait.
    pub unserved: Vec<PendingTake>,
}

impl<'a, 'e> TakeStep<'a, 'e> {
    pub fn new(context: LeaseContext<'a>, effects: &'e mut Effects) -> TakeStep<'a, 'e> {
        TakeStep {
            context,
            effects,
            cost: 0,
            granted: Vec::new(),
            unserved: Vec::new(),
        }
    }

    /// Answers without waiting for the log.
    fn answer(&mut self, pending: &PendingTake, result: Result<TakeResult, Refusal>) {
        let answer = |taken| CommandAnswer::Lease(LeaseAnswer::Taken(Box::new(taken)));
        self.effects.events.push(Event::Done {
            session: pending.session,
            token: pending.token,
            result: result.map(answer),
        });
    }
}

impl LeaseSource {
    /// The number of its partitions that exist. No fact about leases may follow the removal of its group or address.
    pub(crate) fn existing(&self, topology: &Topology) -> Result<u32, Refusal> {
        let gone = |kind| Refusal::NotFound {
            kind,
            name: "".into(),
        };
        if topology.group_by_id(self.group).is_none() {
            return Err(gone(ResourceKind::ConsumerGroup));
        }
        let address = topology.address_by_id(self.first.address);
        let known = address.and_then(|found| found.spec.partitions_for(self.first));
        if known.is_some() && self.first.is_named() {
            return Ok(1);
        }
        let count = known.map_or(0, |partitions| partitions.count());
        match count.saturating_sub(self.first.within_group()) {
            0 => Err(gone(ResourceKind::Address)),
            count => Ok(count.min(self.any_of.unwrap_or(1))),
        }
    }

    fn partition(&self, offset: u32) -> PartitionId {
        PartitionId {
            number: self.first.number + offset,
            ..self.first
        }
    }
}

impl Dispatch {
    pub(super) fn run_take(&mut self, mut pending: PendingTake, step: &mut TakeStep<'_, '_>) {
        let (context, source) = (step.context, pending.take.source);
        let has_room = |count| {
            let keys = (0..count).map(|offset| (source.partition(offset), source.group));
            match pending.take.mode {
                TakeMode::Lease { .. } => self
                    .group_leases
                    .table
                    .check_room_for(keys, &pending.take.user)
                    .map(|()| count),
                TakeMode::Peek | TakeMode::Watch => Ok(count),
            }
        };
        step.cost += 1;
        // A subscriber takes from no numbered partition.
        let existing = source.existing(context.topology);
        let numbered = existing.map(|count| source.subscriber.map_or(count, |_| 0));
        let count = match numbered.and_then(has_room) {
            Ok(count) => count,
            Err(refusal) => return step.answer(&pending, Err(refusal)),
        };
        step.cost += u64::from(count);
        let reader = (source.first.address, source.group);
        let allowance = match pending.take.mode {
            TakeMode::Lease { .. } | TakeMode::Watch => {
                self.group_brakes
                    .allowance(reader, context.topology, context.now)
            }
            TakeMode::Peek => UNLIMITED,
        };
        let TakeOutcome {
            mut taken,
            bytes,
            delay,
        } = self.take_messages(&mut pending, count, allowance, step);
        if allowance != UNLIMITED {
            self.group_brakes
                .use_allowance(reader, taken.messages.len(), context.now);
        }
        if let Some(TakeDelay::Receiver) = delay {
            let soon = context.now.plus(HELD_MS_MIN);
            let until = pending.take.wait_until.map_or(soon, |it| it.max(soon));
            let until = *pending.held_until.get_or_insert(until);
            if until > context.now {
                return self.group_leases.held.insert(pending, until);
            }
        } else if let Some(TakeDelay::Load(load)) = delay {
            let (loads, now) = (&mut self.pending_loads, context.now);
            match load {
                Load::Records(messages) => loads.request_records(messages, now, step.effects),
                Load::Page(slot) => loads.request_page(slot, now, step.effects),
                Load::Candidates { .. } => unreachable!("a take searches no log"),
            }
            return self.group_leases.loading.push(pending);
        }
        let (take, table) = (&pending.take, &self.group_leases.table);
        let is_strict = take.order != TakeOrder::Free;
        for key in (0..count).map(|offset| (source.partition(offset), source.group)) {
            let untaken = table.untaken(key, context);
            let known = context.state.partition(key.0);
            taken.rest += known.map_or(0, |(pages, _)| pages.count_from(untaken.start));
            let first = || table.leases(key)?.runs().next();
            taken.is_available = taken.is_available
                || table.is_available(key, is_strict, context)
                || is_strict && first().is_some_and(|(_, terms)| is_repeated(take.order, &terms));
        }
        taken.is_available &= allowance > 0;
        let may_wait = take.wait_until.is_some_and(|until| until > context.now);
        match take.mode {
            TakeMode::Lease { .. } if !taken.messages.is_empty() => {
                if taken.is_available {
                    self.lag.served_backlog(context.now);
                }
                let leases = &mut self.group_leases;
                leases.answers.push_back((context.entry, bytes as usize));
                leases.answer_bytes += bytes as usize;
                step.granted
                    .push((pending.session, pending.token, Box::new(taken)));
            }
            // Only messages that do not match were examined so far.
            TakeMode::Lease { .. } if taken.is_available && may_wait => {
                self.group_leases.ready.push_back(pending);
            }
            TakeMode::Lease { .. } | TakeMode::Watch if !taken.is_available && may_wait => {
                step.unserved.push(pending);
            }
            TakeMode::Lease { .. } if taken.rest > 0 && table.room(source.group) == 0 => {
                let (limit, max) = table.reached_limit(source.group);
                step.answer(&pending, Err(Refusal::LimitReached { limit, max }));
            }
            TakeMode::Lease { .. } | TakeMode::Peek | TakeMode::Watch => {
                step.answer(&pending, Ok(taken));
            }
        }
    }

    pub(super) fn let_wait(&mut self, step: &mut TakeStep<'_, '_>) {
        for pending in std::mem::take(&mut step.unserved) {
            match self.group_leases.waiting.check_room(&pending.take) {
                Ok(()) => self.group_leases.waiting.insert(pending),
                Err(refusal) => step.answer(&pending, Err(refusal)),
            }
        }
    }

    /// For a load, the `turn` of the take selects the partition that needs it.
    fn take_messages(
        &mut self,
        pending: &mut PendingTake,
        count: u32,
        allowance: u64,
        step: &mut TakeStep<'_, '_>,
    ) -> TakeOutcome {
        let (session, take, turn) = (pending.session, &pending.take, &mut pending.turn);
        let (context, source) = (step.context, take.source);
        let room = match take.mode {
            TakeMode::Lease { start, .. } => {
                for offset in 0..count {
                    self.open_leases(
                        (source.partition(offset), source.group),
                        start,
                        &take.user,
                        context,
                    );
                }
                self.group_leases.table.room(source.group)
            }
            TakeMode::Peek => u64::MAX,
            TakeMode::Watch => return TakeOutcome::default(),
        };
        // A new group has its cursors by now, so it misses nothing that arrives during a pause.
        if allowance == 0 {
            return TakeOutcome::default();
        }
        let bytes_max = self.rations.limit(session, take.bytes_max);
        let mut choice = TakeChoice::new(session, take, bytes_max, room, context);
        choice.messages_max = allowance.min(take.messages_max.into()) as usize;
        let (load, has_more) = match source.subscriber {
            Some(id) => {
                let subscriber = (source.first.address, source.group, id);
                let rest = self.choose_subscribed((subscriber, take), &mut choice, context);
                (rest.load, rest.has_more)
            }
            None => (
                self.choose_numbered((take, count), turn, &mut choice),
                false,
            ),
        };
        step.cost += choice.cost;
        let mut gate = AnswerGate {
            rations: &mut self.rations,
            sessions: &self.sessions,
        };
        if !choice.chosen.is_empty() && !gate.admits(session, choice.bytes) {
            return TakeOutcome {
                delay: Some(TakeDelay::Receiver),
                ..TakeOutcome::default()
            };
        }
        step.cost += choice.bytes / BYTES_PER_COST;
        self.spent += cost::bytes(choice.bytes as usize);
        let chosen = &mut choice.chosen;
        if take.preference == TakePreference::Last {
            chosen.sort_unstable_by_key(|one| (Reverse(one.partition), one.position));
        } else {
            chosen.sort_unstable_by_key(|one| (one.partition, one.position));
        }
        let stamps = chosen
            .iter()
            .filter_map(|one| Some(one.earlier?.stamp.plus(1)));
        let mut taken = TakeResult {
            stamp: stamps.fold(self.group_leases.table.stamp(context.now), Millis::max),
            messages: Vec::with_capacity(chosen.len()),
            records: Vec::with_capacity(choice.bytes.min(bytes_max.into()) as usize),
            is_available: has_more,
            ..TakeResult::default()
        };
        for one in &choice.chosen {
            let start = taken.records.len();
            let record = context.records.record(one.message);
            taken
                .records
                .extend_from_slice(record.expect("it was chosen in this step"));
            taken.messages.push(TakenMessage {
                partition: one.partition,
                position: one.position,
                message: one.message,
                record: start..taken.records.len(),
                redeliveries: redeliveries(one, take.order),
                first_taken: one.earlier.map(|terms| terms.first_taken),
            });
        }
        if let TakeMode::Lease { duration_ms, .. } = take.mode {
            self.grant(take, &taken, context.now.plus(duration_ms));
            self.pass(take, &choice, allowance, context);
        }
        TakeOutcome {
            taken,
            bytes: choice.bytes,
            delay: load.map(TakeDelay::Load),
        }
    }

    /// Adds messages of `count` partitions. Returns what must be loaded, if it has found none.
    fn choose_numbered(
        &mut self,
        (take, count): (&LeaseTake, u32),
        turn: &mut u32,
        choice: &mut TakeChoice<'_>,
    ) -> Option<Load> {
        let (first, table) = (*turn, &mut self.group_leases.table);
        for tried in 0..count {
            *turn = match take.preference {
                TakePreference::Even => (first + tried) % count,
                TakePreference::First => tried,
                TakePreference::Last => count - 1 - tried,
            };
            if choice.wanted() == 0 || choice.cost >= STEP_COST_MAX {
                break;
            }
            let partition = take.source.partition(*turn);
            let added = choice.add_from(partition, table, &self.filters);
            if added.is_err() && choice.chosen.is_empty() {
                return added.err();
            }
            let is_ranked = take.preference != TakePreference::Even;
            if is_ranked && (added.is_err() || choice.has_left_any(partition, table)) {
                break;
            }
        }
        None
    }

    fn grant(&mut self, take: &LeaseTake, taken: &TakeResult, until: Millis) {
        let is_run = |one: &TakenMessage, next: &TakenMessage| {
            (
                one.partition,
                one.position.next(),
                one.redeliveries,
                one.first_taken,
            ) == (
                next.partition,
                next.position,
                next.redeliveries,
                next.first_taken,
            )
        };
        for run in taken.messages.chunk_by(is_run) {
            let (first, last) = (&run[0], &run[run.len() - 1]);
            let terms = LeaseTerms {
                stamp: taken.stamp,
                until,
                first_taken: first.first_taken.unwrap_or(taken.stamp),
                redeliveries: first.redeliveries,
                attempt: match take.order {
                    TakeOrder::Free => 0,
                    TakeOrder::Strict { attempt: 0 } => LeaseTerms::UNNAMED_ATTEMPT,
                    TakeOrder::Strict { attempt } => attempt,
                },
            };
            let granted = Box::new((first.position..last.position.next(), terms));
            self.change_leases(
                (first.partition, take.source.group),
                LeaseChange::Granted(granted),
            );
        }
    }

    /// Moves the group past the messages that it has skipped, and those that no longer exist.
    fn pass(
        &mut self,
        take: &LeaseTake,
        choice: &TakeChoice<'_>,
        allowance: u64,
        context: LeaseContext<'_>,
    ) {
        for (partition, position) in choice.lost.iter().copied() {
            let ended = LeaseChange::Ended(position..position.next());
            self.change_leases((partition, take.source.group), ended);
        }
        for (partition, next) in choice.passed.iter().copied() {
            let key = (partition, take.source.group);
            let untaken = self.group_leases.table.untaken(key, context);
            if untaken.start < next {
                self.change_leases(key, LeaseChange::Passed(next));
            }
            // Publishers do not wait for a group that is held back.
            if allowance == UNLIMITED {
                self.leads.read(partition, next, untaken.end);
            }
        }
    }
}

fn redeliveries(chosen: &ChosenMessage, order: TakeOrder) -> u32 {
    chosen.earlier.map_or(0, |terms| {
        let is_counted =
            !is_repeated(order, &terms) && terms.attempt != LeaseTerms::SUSPENDED_ATTEMPT;
        terms.redeliveries.saturating_add(is_counted.into())
    })
}
