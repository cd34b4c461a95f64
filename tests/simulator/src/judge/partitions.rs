//! Judges the partitions of a topic: offsets without gaps, messages that never change, and the
//! committed offsets of consumer groups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::super::failure::{SimResult, ensure};
use super::SenderId;
use super::positions::PositionTable;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ExpectedPresence {
    /// A half message whose commit was not sent.
    Open,
    Unknown,
    /// The sender has received a confirmation, or a client has read it.
    Confirmed,
    /// The broker has refused it, or a crash has lost it.
    Absent,
}

#[derive(Clone, Copy, Debug)]
struct ExpectedMessage {
    sender: SenderId,
    /// The partition that the sender has chosen.
    partition: Option<u32>,
    presence: ExpectedPresence,
    offset: Option<(u32, u64)>,
}

/// The offsets that a group has committed for a partition. `None`: lost in a crash.
#[derive(Clone, Default)]
struct ExpectedOffset {
    committed: Vec<Option<u64>>,
    /// The broker must keep this commit or a later one, even after a crash. An index into
    /// `committed`, starting at 1.
    durable: usize,
    /// Like `durable`, but only until the next crash.
    acknowledged: usize,
    /// Number of commits before the last crash.
    committed_before_crash: usize,
}

impl ExpectedOffset {
    /// The last commit that no crash has lost.
    fn current(&self) -> usize {
        let last = self.committed.iter().rposition(Option::is_some);
        last.map_or(0, |at| at + 1)
    }
}

/// A commit of a group's offset: the group, the partition and its place among all their commits.
pub(crate) type OffsetCommit = (u64, u32, usize);

/// The number of the message at each offset of a partition.
pub(crate) type PartitionListing = BTreeMap<u64, u64>;

#[derive(Default)]
pub(crate) struct PartitionJudge {
    sent: BTreeMap<u64, ExpectedMessage>,
    contents: BTreeMap<u32, PositionTable>,
    offsets: BTreeMap<(u64, u32), ExpectedOffset>,
}

impl PartitionJudge {
    /// A message was sent. `partition`: the one that the sender has chosen.
    pub fn sent(&mut self, number: u64, sender: SenderId, partition: Option<u32>) {
        let message = ExpectedMessage {
            sender,
            partition,
            presence: ExpectedPresence::Unknown,
            offset: None,
        };
        self.sent.insert(number, message);
    }

    /// A half message was sent. It must not be in a partition before it is committed.
    pub fn sent_half(&mut self, number: u64, sender: SenderId, partition: u32) {
        self.sent(number, sender, Some(partition));
        self.message(number).presence = ExpectedPresence::Open;
    }

    fn message(&mut self, number: u64) -> &mut ExpectedMessage {
        self.sent.get_mut(&number).expect("it was sent")
    }

    /// The sender has sent the commit.
    pub fn committing(&mut self, number: u64) {
        let sent = self.message(number);
        if sent.presence == ExpectedPresence::Open {
            sent.presence = ExpectedPresence::Unknown;
        }
    }

    /// The sender will never commit it.
    pub fn rolled_back(&mut self, number: u64) {
        self.message(number).presence = ExpectedPresence::Absent;
    }

    /// The sender has received a confirmation, over any protocol.
    pub fn confirmed(&mut self, number: u64) -> SimResult {
        let sent = self.message(number);
        ensure(sent.presence != ExpectedPresence::Absent, || {
            format!("{number} was refused")
        })?;
        sent.presence = ExpectedPresence::Confirmed;
        Ok(())
    }

    pub fn answered(&mut self, number: u64, partition: u32, offset: u64) -> SimResult {
        self.confirmed(number)?;
        self.check_offset(partition, offset, number)
    }

    pub fn refused(&mut self, number: u64) -> SimResult {
        let sent = self.message(number);
        ensure(
            sent.presence == ExpectedPresence::Unknown && sent.offset.is_none(),
            || format!("{number} is refused and was there: {sent:?}"),
        )?;
        sent.presence = ExpectedPresence::Absent;
        Ok(())
    }

    /// The offset after the last known message.
    pub fn end(&self, partition: u32) -> u64 {
        self.contents.get(&partition).map_or(0, PositionTable::end)
    }

    /// The number of the message at an offset, if it is known.
    pub fn number(&self, partition: u32, offset: u64) -> Option<u64> {
        self.contents.get(&partition)?.number(offset)
    }

    /// A message was read from this offset, or confirmed with it.
    pub fn check_offset(&mut self, partition: u32, offset: u64, number: u64) -> SimResult {
        let at = (partition, offset);
        let Some(sent) = self.sent.get_mut(&number) else {
            return ensure(false, || format!("{number} at {at:?} was never sent"));
        };
        ensure(
            !matches!(
                sent.presence,
                ExpectedPresence::Absent | ExpectedPresence::Open
            ),
            || format!("{number} at {at:?} was refused or is not committed: {sent:?}"),
        )?;
        let chosen = sent.partition;
        ensure(chosen.is_none_or(|chosen| chosen == partition), || {
            format!("{number} at {at:?} was sent to {chosen:?}")
        })?;
        // Only durable messages can be read.
        sent.presence = ExpectedPresence::Confirmed;
        let before = sent.offset.replace(at);
        let sender = sent.sender;
        ensure(before.is_none_or(|before| before == at), || {
            format!("{number} stands at {before:?} and at {at:?}")
        })?;
        let is_of_sender = |number| self.sent[&number].sender == sender;
        let contents = self.contents.entry(partition).or_default();
        contents.check(offset, number, is_of_sender, at)
    }

    /// A group has sent an offset. Returns the place of the commit.
    pub fn offset_committed(&mut self, group: u64, partition: u32, offset: u64) -> usize {
        let cursor = self.offsets.entry((group, partition)).or_default();
        cursor.committed.push(Some(offset));
        cursor.committed.len()
    }

    /// The current commits of all groups.
    pub fn current_commits(&self) -> Vec<OffsetCommit> {
        let all = self.offsets.iter();
        all.map(|((group, partition), cursor)| (*group, *partition, cursor.current()))
            .collect()
    }

    /// The commit was answered.
    pub fn offset_acknowledged(&mut self, (group, partition, place): OffsetCommit) {
        let cursor = self.offsets.entry((group, partition)).or_default();
        cursor.durable = cursor.durable.max(place);
        cursor.acknowledged = cursor.acknowledged.max(place);
    }

    /// A group requests its offset. Returns the first commit that the answer may contain, if
    /// commits may be answered in any order.
    pub fn offset_requested(&mut self, group: u64, partition: u32) -> usize {
        let cursor = self.offsets.entry((group, partition)).or_default();
        cursor.acknowledged
    }

    /// The commit that the answer to a group must contain, if requests are handled in order.
    pub fn current_commit(&self, group: u64, partition: u32) -> usize {
        let cursor = self.offsets.get(&(group, partition));
        cursor.map_or(0, ExpectedOffset::current)
    }

    /// Checks the offset that a group has received: it must be one of these commits. `None`: it has
    /// no committed offset.
    pub fn check_group_offset(
        &mut self,
        group: u64,
        partition: u32,
        places: RangeInclusive<usize>,
        offset: Option<u64>,
    ) -> SimResult {
        let cursor = self.offsets.entry((group, partition)).or_default();
        let fits = |place: &usize| match place.checked_sub(1).map(|at| cursor.committed[at]) {
            None => offset.is_none(),
            Some(said) => said.is_some() && said == offset,
        };
        let (since, last) = (*places.start(), *places.end());
        let found = (since..=last.min(cursor.committed.len())).find(fits);
        let Some(place) = found else {
            let rest = &cursor.committed[since.saturating_sub(1)..];
            return ensure(false, || {
                format!("group {group} stands at {offset:?} of {partition} and has said {rest:?}")
            });
        };
        cursor.acknowledged = cursor.acknowledged.max(place);
        // The same offset may have been committed again since the crash.
        let is_old =
            !(cursor.committed_before_crash + 1..=cursor.committed.len()).any(|place| fits(&place));
        if is_old {
            // This commit has survived the crash, and the later ones are lost.
            cursor.committed[place..cursor.committed_before_crash].fill(None);
            cursor.durable = cursor.durable.max(place);
        }
        Ok(())
    }

    /// The process has crashed.
    pub fn crashed(&mut self) {
        for cursor in self.offsets.values_mut() {
            cursor.acknowledged = cursor.durable;
            cursor.committed_before_crash = cursor.committed.len();
        }
    }

    /// The broker has stored everything that was sent and not refused.
    pub fn all_stored(&mut self) {
        let unknown = |sent: &&mut ExpectedMessage| sent.presence == ExpectedPresence::Unknown;
        for sent in self.sent.values_mut().filter(unknown) {
            sent.presence = ExpectedPresence::Confirmed;
        }
    }

    /// The numbers of the messages that may be in a partition.
    pub fn possible(&self) -> impl Iterator<Item = u64> {
        let all = self.sent.iter();
        let all = all.filter(|(_, sent)| sent.presence != ExpectedPresence::Absent);
        all.map(|(number, _)| *number)
    }

    /// All partitions were read after a crash or at the end. Messages that are missing must never
    /// return.
    pub fn listed(&mut self, listings: &[PartitionListing]) -> SimResult {
        let mut there = BTreeSet::new();
        for (partition, listing) in (0..).zip(listings) {
            for (offset, number) in listing {
                self.check_offset(partition, *offset, *number)?;
                there.insert(*number);
            }
        }
        let missing = |(number, _): &(&u64, &mut ExpectedMessage)| !there.contains(number);
        for (number, sent) in self.sent.iter_mut().filter(missing) {
            ensure(sent.presence != ExpectedPresence::Confirmed, || {
                format!("{number} was confirmed and is lost: {sent:?}")
            })?;
            sent.presence = ExpectedPresence::Absent;
        }
        self.check_end()
    }

    /// All partitions were read. Checks that confirmed messages are there and that there are no
    /// gaps.
    pub fn check_end(&self) -> SimResult {
        for (number, sent) in &self.sent {
            let lost = sent.presence == ExpectedPresence::Confirmed && sent.offset.is_none();
            ensure(!lost, || {
                format!("{number} was confirmed and is in no partition")
            })?;
        }
        for (partition, contents) in &self.contents {
            ensure(contents.is_dense(), || {
                format!("partition {partition} has gaps")
            })?;
        }
        Ok(())
    }
}
