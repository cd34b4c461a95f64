//! The takes that wait for messages. Equal ones form a line, so that a new message wakes only the first.

use std::collections::BTreeMap;

use super::PendingTake;
use super::subscribers::SubscriberKey;
use crate::command_batch::{LeaseSource, LeaseTake, SubscriberId, TakeOrder};
use crate::id::{AddressId, ConsumerGroupId, Millis, PartitionId, SessionId};
use crate::refusal::Refusal;
use crate::shard_state::LeaseKey;

#[derive(Debug, Default)]
pub(crate) struct WaitingTakes {
    /// No line is empty. Its takes are ordered by their serial numbers.
    lines: BTreeMap<TakeLine, BTreeMap<u64, PendingTake>>,
    /// The deadline of every take, with its serial number.
    deadlines: BTreeMap<(Millis, u64), TakeLine>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
struct TakeLine {
    address: AddressId,
    group: ConsumerGroupId,
    number: u32,
    is_strict: bool,
    any_of: Option<u32>,
    subscriber: Option<SubscriberId>,
}

impl TakeLine {
    fn of(source: LeaseSource, is_strict: bool) -> TakeLine {
        if let Some(subscriber) = source.subscriber {
            return TakeLine::of_subscriber((source.first.address, source.group, subscriber));
        }
        TakeLine {
            address: source.first.address,
            group: source.group,
            number: source.first.number,
            any_of: source.any_of,
            is_strict,
            subscriber: None,
        }
    }

    /// It is the same for all broker groups.
    fn of_subscriber((address, group, subscriber): SubscriberKey) -> TakeLine {
        TakeLine {
            address,
            group,
            number: PartitionId::NAMED.start,
            is_strict: true,
            any_of: None,
            subscriber: Some(subscriber),
        }
    }

    fn of_take(take: &LeaseTake) -> TakeLine {
        TakeLine::of(take.source, take.order != TakeOrder::Free)
    }
}

fn deadline_of(waiting: &PendingTake) -> (Millis, u64) {
    (waiting.take.wait_until.unwrap_or_default(), waiting.serial)
}

impl WaitingTakes {
    pub fn count(&self, source: LeaseSource) -> usize {
        let line = |is_strict| self.lines.get(&TakeLine::of(source, is_strict));
        [false, true]
            .into_iter()
            .filter_map(line)
            .map(BTreeMap::len)
            .sum()
    }

    pub(super) fn check_room(&self, take: &LeaseTake) -> Result<(), Refusal> {
        let alike = self.lines.get(&TakeLine::of_take(take));
        let (limit, max) = if self.deadlines.len() >= LeaseTake::WAITING_MAX {
            ("waiting requests", LeaseTake::WAITING_MAX)
        } else if alike.is_some_and(|line| line.len() >= LeaseTake::WAITING_ALIKE_MAX) {
            ("waiting requests of a group", LeaseTake::WAITING_ALIKE_MAX)
        } else {
            return Ok(());
        };
        let max = max as u64;
        Err(Refusal::LimitReached { limit, max })
    }

    pub(super) fn insert(&mut self, waiting: PendingTake) {
        let line = TakeLine::of_take(&waiting.take);
        self.deadlines.insert(deadline_of(&waiting), line);
        let takes = self.lines.entry(line).or_default();
        takes.insert(waiting.serial, waiting);
    }

    fn remove(&mut self, line: TakeLine, serial: u64) -> Option<PendingTake> {
        let takes = self.lines.get_mut(&line)?;
        let waiting = takes.remove(&serial)?;
        if takes.is_empty() {
            self.lines.remove(&line);
        }
        self.deadlines.remove(&deadline_of(&waiting));
        Some(waiting)
    }

    /// The first line of an address, from a group on.
    fn first_line(&self, address: AddressId, group: ConsumerGroupId) -> Option<TakeLine> {
        let from = TakeLine {
            address,
            group,
            ..TakeLine::default()
        };
        let (line, _) = self.lines.range(from..).next()?;
        (line.address == address).then_some(*line)
    }

    #[inline]
    pub(super) fn has_any_at(&self, address: AddressId) -> bool {
        !self.lines.is_empty() && self.first_line(address, ConsumerGroupId(0)).is_some()
    }

    pub(super) fn groups_at(
        &self,
        address: AddressId,
    ) -> impl Iterator<Item = ConsumerGroupId> + '_ {
        let from = move |group| Some(self.first_line(address, ConsumerGroupId(group))?.group);
        std::iter::successors(from(0), move |last| from(last.0.checked_add(1)?))
    }

    /// The oldest take that waits for this partition.
    pub(super) fn pop(
        &mut self,
        (partition, group): LeaseKey,
        is_strict: bool,
    ) -> Option<PendingTake> {
        let line = |first, any_of| {
            TakeLine::of(
                LeaseSource {
                    group,
                    first,
                    any_of,
                    subscriber: None,
                },
                is_strict,
            )
        };
        let first = PartitionId::new(partition.address, partition.broker_group(), 0);
        let covering =
            line(first, Some(partition.within_group() + 1))..=line(first, Some(u32::MAX));
        let own = self.lines.get_key_value(&line(partition, None));
        let lines = self.lines.range(covering).chain(own);
        let oldest = lines.filter_map(|(line, takes)| Some((*takes.first_key_value()?.0, *line)));
        let (serial, line) = oldest.min()?;
        self.remove(line, serial)
    }

    /// The oldest take of a subscriber.
    pub(super) fn pop_of_subscriber(&mut self, subscriber: SubscriberKey) -> Option<PendingTake> {
        let line = TakeLine::of_subscriber(subscriber);
        let serial = *self.lines.get(&line)?.first_key_value()?.0;
        self.remove(line, serial)
    }

    pub(super) fn deadline(&self) -> Option<Millis> {
        self.deadlines.first_key_value().map(|((at, _), _)| *at)
    }

    pub(super) fn pop_overdue(&mut self, now: Millis) -> Option<PendingTake> {
        let (&(at, serial), &line) = self.deadlines.first_key_value()?;
        (at <= now).then(|| self.remove(line, serial))?
    }

    fn remove_line(&mut self, line: TakeLine, removed: &mut Vec<PendingTake>) {
        for waiting in self.lines.remove(&line).unwrap_or_default().into_values() {
            self.deadlines.remove(&deadline_of(&waiting));
            removed.push(waiting);
        }
    }

    pub(super) fn remove_group(&mut self, group: ConsumerGroupId) -> Vec<PendingTake> {
        let mut removed = Vec::new();
        let lines = self.lines.keys().filter(|line| line.group == group);
        for line in lines.copied().collect::<Vec<_>>() {
            self.remove_line(line, &mut removed);
        }
        removed
    }

    pub(super) fn remove_reader(
        &mut self,
        address: AddressId,
        group: ConsumerGroupId,
    ) -> Vec<PendingTake> {
        let mut removed = Vec::new();
        while let Some(line) = self
            .first_line(address, group)
            .filter(|it| it.group == group)
        {
            self.remove_line(line, &mut removed);
        }
        removed
    }

    pub(super) fn remove_address(&mut self, address: AddressId) -> Vec<PendingTake> {
        let mut removed = Vec::new();
        while let Some(line) = self.first_line(address, ConsumerGroupId(0)) {
            self.remove_line(line, &mut removed);
        }
        removed
    }

    pub(super) fn remove_first(
        &mut self,
        source: LeaseSource,
        is_wanted: impl Fn(&PendingTake) -> bool,
    ) -> Option<PendingTake> {
        let (line, serial) = [false, true].into_iter().find_map(|is_strict| {
            let line = TakeLine::of(source, is_strict);
            let found = self.lines.get(&line)?.values().find(|it| is_wanted(it))?;
            Some((line, found.serial))
        })?;
        self.remove(line, serial)
    }

    pub(super) fn end_session(&mut self, session: SessionId) {
        self.lines.retain(|_, takes| {
            takes.retain(|_, waiting| {
                if waiting.session == session {
                    self.deadlines.remove(&deadline_of(waiting));
                }
                waiting.session != session
            });
            !takes.is_empty()
        });
    }
}
