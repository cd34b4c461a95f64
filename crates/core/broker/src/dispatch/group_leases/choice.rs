//! Chooses the messages of a take in one partition after the other: first those with expired leases, then new ones.

use std::ops::Range;

use super::LeaseContext;
use super::table::LeaseTable;
use crate::command_batch::{Destination, LeaseTake, TakeMode, TakeOrder};
use crate::dispatch::filters::FilterEvaluator;
use crate::dispatch::reads::MessageScan;
use crate::dispatch::scan_hashes::Sieve;
use crate::event::Load;
use crate::id::{MessageRef, PartitionId, Position, SessionId};
use crate::shard_state::{EntryLookup, IndexPages, LeaseTerms, PartitionLeases};

/// So many steps of a filter cost as much as looking at a message.
const FILTER_STEPS_PER_COST: u64 = 64;

pub(super) struct TakeChoice<'a> {
    receiver: SessionId,
    take: &'a LeaseTake,
    context: LeaseContext<'a>,
    /// Their records are in memory.
    pub chosen: Vec<ChosenMessage>,
    pub bytes: u64,
    /// That of the take, or the allowance of its group.
    pub messages_max: usize,
    /// Exceeded only by a single message.
    bytes_max: u32,
    /// How many new messages the group may still lease.
    room: u64,
    /// How far the partitions were scanned.
    pub passed: Vec<(PartitionId, Position)>,
    /// Leased messages that a repair has removed, or whose record is set aside.
    pub lost: Vec<(PartitionId, Position)>,
    /// The number of index entries that were examined.
    pub cost: u64,
}

pub(super) struct ChosenMessage {
    pub partition: PartitionId,
    pub position: Position,
    pub message: MessageRef,
    pub earlier: Option<LeaseTerms>,
}

/// Whether the leases are those of an earlier take with the same attempt.
pub(super) fn is_repeated(order: TakeOrder, terms: &LeaseTerms) -> bool {
    terms.attempt != 0
        && order
            == TakeOrder::Strict {
                attempt: terms.attempt,
            }
}

impl<'a> TakeChoice<'a> {
    pub fn new(
        receiver: SessionId,
        take: &'a LeaseTake,
        bytes_max: u32,
        room: u64,
        context: LeaseContext<'a>,
    ) -> TakeChoice<'a> {
        TakeChoice {
            receiver,
            take,
            context,
            chosen: Vec::new(),
            bytes: 0,
            messages_max: take.messages_max as usize,
            bytes_max,
            room,
            passed: Vec::new(),
            lost: Vec::new(),
            cost: 0,
        }
    }

    /// How many more messages the take wants.
    pub fn wanted(&self) -> usize {
        match self.bytes < u64::from(self.bytes_max) {
            true => self.messages_max - self.chosen.len(),
            false => 0,
        }
    }

    pub fn has_any_of(&self, partition: PartitionId) -> bool {
        self.chosen.iter().any(|one| one.partition == partition)
    }

    /// Whether the choice moves the group on, even without a message.
    pub fn has_skipped(&self) -> bool {
        !self.passed.is_empty() || !self.lost.is_empty()
    }

    /// Whether the last partition has new messages that the take could lease, and has not examined.
    pub fn has_left_any(&self, partition: PartitionId, table: &LeaseTable) -> bool {
        let untaken = table.untaken((partition, self.take.source.group), self.context);
        let passed = self.passed.last().filter(|(last, _)| *last == partition);
        self.room > 0 && passed.map_or(untaken.start, |(_, next)| *next) < untaken.end
    }

    /// Forgets all that it has found.
    pub fn discard(&mut self) {
        self.bytes = 0;
        self.chosen.clear();
        self.passed.clear();
        self.lost.clear();
    }

    fn fits(&self, bytes: u64) -> bool {
        self.chosen.is_empty() || self.bytes + bytes <= u64::from(self.bytes_max)
    }

    /// Adds messages of a partition. Returns what must be loaded to get more of them.
    pub fn add_from(
        &mut self,
        partition: PartitionId,
        table: &mut LeaseTable,
        filters: &FilterEvaluator,
    ) -> Result<(), Load> {
        let Some((pages, _)) = self.context.state.partition(partition) else {
            return Ok(());
        };
        let key = (partition, self.take.source.group);
        let untaken = table.untaken(key, self.context);
        if self.take.mode != TakeMode::Peek
            && let Some(entry) = table.entry(key)
            && entry.leases.messages() > 0
        {
            let may_yield =
                self.take.order == TakeOrder::Free && !untaken.is_empty() && self.room > 0;
            if !(entry.prefers_new && may_yield) {
                let (before, (due, allows_new)) = (self.chosen.len(), self.due(&entry.leases));
                let result = self.add_again(partition, pages, &due);
                let is_all = result == Ok(true) && self.wanted() > 0;
                entry.prefers_new = !is_all && self.chosen.len() > before;
                if !is_all || !allows_new {
                    return result.map(drop);
                }
            } else {
                let result = self.add_new(partition, pages, untaken, filters);
                entry.prefers_new = result.is_err();
                return result;
            }
        }
        self.add_new(partition, pages, untaken, filters)
    }

    /// The leased messages to deliver again, and whether new ones may follow them.
    fn due(&self, leases: &PartitionLeases) -> (Vec<(Position, LeaseTerms)>, bool) {
        let (order, now, wanted) = (self.take.order, self.context.now, self.wanted());
        let each = |(run, terms): (Range<Position>, LeaseTerms)| {
            (run.start.0..run.end.0).map(move |at| (Position(at), terms))
        };
        let (due, allows_new): (Vec<_>, _) = if order == TakeOrder::Free {
            (
                leases.expired(now).flat_map(each).take(wanted).collect(),
                true,
            )
        } else if leases.next_expiry(now).is_none() {
            (leases.runs().flat_map(each).take(wanted).collect(), true)
        } else {
            let same = leases
                .runs()
                .take_while(|(_, terms)| is_repeated(order, terms));
            (same.flat_map(each).take(wanted).collect(), false)
        };
        let is_all = due.len() < wanted;
        (due, allows_new && is_all)
    }

    /// Returns whether all fitted.
    fn add_again(
        &mut self,
        partition: PartitionId,
        pages: &IndexPages,
        due: &[(Position, LeaseTerms)],
    ) -> Result<bool, Load> {
        let (mut missing, mut missing_bytes) = (Vec::new(), 0);
        for (position, terms) in due.iter().copied() {
            self.cost += 1;
            let entry = match pages.get(position) {
                EntryLookup::Entry(entry) => entry,
                EntryLookup::Spilled(slot) if missing.is_empty() => return Err(Load::Page(slot)),
                EntryLookup::Spilled(_) => break,
                EntryLookup::Absent => {
                    self.lost.push((partition, position));
                    continue;
                }
            };
            let (size, message) = (u64::from(entry.size()), self.context.state.message(entry));
            let (records, receiver) = (self.context.records, self.receiver);
            let record = records.record(message).filter(|_| missing.is_empty());
            let size = size + record.map_or(0, |it| records.inflated_bytes(message, it, receiver));
            if record.is_none() && records.is_lost(message) {
                self.lost.push((partition, position));
            } else if record.is_none() {
                missing.push(message);
                missing_bytes += size;
                if missing_bytes >= u64::from(self.bytes_max) {
                    break;
                }
            } else if self.fits(size) {
                self.bytes += size;
                self.chosen.push(ChosenMessage {
                    partition,
                    position,
                    message,
                    earlier: Some(terms),
                });
            } else {
                return Ok(false);
            }
        }
        match missing.is_empty() {
            true => Ok(true),
            false => Err(Load::Records(missing)),
        }
    }

    fn add_new(
        &mut self,
        partition: PartitionId,
        pages: &IndexPages,
        untaken: Range<Position>,
        filters: &FilterEvaluator,
    ) -> Result<(), Load> {
        let wanted = self.room.min(self.wanted() as u64);
        if wanted == 0 || untaken.is_empty() {
            return Ok(());
        }
        let (filter, records) = (self.take.filter.as_deref(), self.context.records);
        let of = Destination::Partition(partition);
        let keys = Sieve::keys_for(filter, partition, untaken.clone());
        let scan = MessageScan {
            receiver: self.receiver,
            pages,
            from: untaken.start,
            end: untaken.end,
            messages_max: wanted as u32,
            bytes_max: self.bytes_max - self.bytes as u32,
            tags: self.take.tags.as_deref(),
            sieve: keys.as_ref().map(|keys| Sieve::in_log(of, keys)),
        };
        let matches = |at, record: &[u8]| {
            let sieved = scan.sieve.zip(Some(at));
            filter.is_none_or(|filter| filters.matches_record(filter, of, record, sieved, records))
        };
        let start = filters.spent();
        let (next, result) = match scan.run(self.context.state, records, filters, matches) {
            Ok(found) if self.fits(found.bytes) => {
                self.bytes += found.bytes;
                self.room -= found.messages.len() as u64;
                let chosen = |(position, message)| ChosenMessage {
                    partition,
                    position,
                    message,
                    earlier: None,
                };
                self.chosen.extend(found.messages.into_iter().map(chosen));
                (found.next, Ok(()))
            }
            // Its only message is too large.
            Ok(found) => (found.messages[0].0, Ok(())),
            Err((load, next)) => (next, Err(load)),
        };
        self.cost += pages
            .count_in(untaken.start..next)
            .max((filters.spent() - start) / FILTER_STEPS_PER_COST);
        if next > untaken.start {
            self.passed.push((partition, next));
        }
        result
    }
}
