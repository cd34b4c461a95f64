//! The offsets of a source that reads partitions, and how these *lanes* share the window.
//!
//! A lane with a backlog reserves room for its read. A lane at its end reserves none, since its read may wait for
//! long. If the answer then does not fit, the rest is read again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use broker::deduplication_key::DeduplicationKey;

use super::bookmark::LANES_MAX;
use crate::end::{EndResult, LinkFault, SourceOutcome, SourceReceipt};
use crate::limits;

type OffsetChanges = Vec<(DeduplicationKey, Option<u64>)>;

struct LaneOffsets {
    key: DeduplicationKey,
    /// The offset of the next read.
    next: u64,
    /// The end of the partition at the last read.
    end: Option<u64>,
    /// All messages before it are settled.
    settled: u64,
    /// What the bookmark has, if that is known.
    logged: Option<u64>,
    /// The last message of a transaction that may still be under way. No lower offset may be logged after it.
    staged: Option<u64>,
    /// Taken messages that `settled` has not passed.
    open: usize,
    reserved: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct LaneRead {
    pub lane: u32,
    pub offset: u64,
    pub messages_max: usize,
}

#[derive(Default)]
pub(super) struct Lanes {
    /// From the bookmark.
    stored: BTreeMap<DeduplicationKey, u64>,
    lanes: Vec<LaneOffsets>,
    /// Without a read, the longest waiting first.
    idle: VecDeque<u32>,
    /// Their offsets may have to be logged.
    touched: BTreeSet<u32>,
    reserved: usize,
    open: usize,
    /// Lanes without an end.
    unmeasured: usize,
}

impl Lanes {
    pub fn new(stored: BTreeMap<DeduplicationKey, u64>) -> Lanes {
        Lanes {
            stored,
            ..Lanes::default()
        }
    }

    /// Adds a lane, which is read after [`Lanes::measured`]. Returns it with its offset in the bookmark.
    pub fn add(&mut self, name: &str) -> EndResult<(u32, Option<u64>)> {
        let key = DeduplicationKey::of_bytes(format!("lane {name}").as_bytes());
        let stored = self.stored.get(&key).copied();
        if stored.is_none() && self.stored.len() >= LANES_MAX + 2 {
            let reason = format!("a bridge reads at most {LANES_MAX} queues of a topic");
            return Err(LinkFault::new(reason).at(limits::QUEUES));
        }
        let next = *self.stored.entry(key).or_default();
        self.lanes.push(LaneOffsets {
            key,
            next,
            end: None,
            settled: next,
            logged: Some(next),
            staged: None,
            open: 0,
            reserved: 0,
        });
        self.unmeasured += 1;
        Ok((self.lanes.len() as u32 - 1, stored))
    }

    pub fn next(&self, lane: u32) -> u64 {
        self.lanes[lane as usize].next
    }

    pub fn settled(&self, lane: u32) -> u64 {
        self.lanes[lane as usize].settled
    }

    /// Whether the end of each lane is known.
    pub fn is_measured(&self) -> bool {
        self.unmeasured == 0
    }

    pub fn backlog(&self) -> Option<u64> {
        let add = |sum: u64, lane: &LaneOffsets| {
            Some(sum.saturating_add(lane.end?.saturating_sub(lane.next)))
        };
        self.lanes.iter().try_fold(0, add)
    }

    /// The next read that fits into the `room` of the window. It ends with [`Lanes::measured`].
    pub fn next_read(&mut self, room: usize, messages_max: usize) -> Option<LaneRead> {
        let free = room.saturating_sub(self.reserved);
        // A small read waits for the room that earlier messages will free.
        let is_small = free < messages_max && free < self.open + self.reserved;
        if free == 0 || is_small {
            return None;
        }
        let number = self.idle.pop_front()?;
        let lane = &mut self.lanes[number as usize];
        let messages_max = messages_max.min(free);
        let behind = lane.end.unwrap_or(0).saturating_sub(lane.next);
        lane.reserved = behind.min(messages_max as u64) as usize;
        self.reserved += lane.reserved;
        Some(LaneRead {
            lane: number,
            offset: lane.next,
            messages_max,
        })
    }

    /// Ends a read, or the start of a lane.
    pub fn measured(&mut self, number: u32, end: u64) {
        let lane = &mut self.lanes[number as usize];
        self.unmeasured -= usize::from(lane.end.replace(end).is_none());
        self.reserved -= std::mem::take(&mut lane.reserved);
        self.idle.push_back(number);
    }

    /// The message at this offset goes into the window.
    pub fn take(&mut self, lane: u32, offset: u64) -> SourceReceipt {
        let known = &mut self.lanes[lane as usize];
        known.next = offset.saturating_add(1);
        known.open += 1;
        self.open += 1;
        SourceReceipt {
            lane,
            number: offset,
        }
    }

    /// The source says where to continue. That is further back if it has lost its last messages.
    pub fn move_to(&mut self, number: u32, offset: u64) {
        let lane = &mut self.lanes[number as usize];
        lane.next = offset;
        if lane.open == 0 && lane.settled != offset {
            lane.settled = offset;
            self.touched.insert(number);
        }
    }

    /// The offsets behind these messages, for their transaction.
    pub fn stage(&mut self, receipts: &[SourceReceipt]) -> OffsetChanges {
        let last: BTreeMap<_, _> = receipts.iter().map(|it| (it.lane, it.number)).collect();
        let change = |(lane, number): (u32, u64)| {
            let lane = &mut self.lanes[lane as usize];
            (lane.staged, lane.logged) = (Some(number), Some(number.saturating_add(1)));
            (lane.key, lane.logged)
        };
        last.into_iter().map(change).collect()
    }

    pub fn settle(&mut self, receipt: SourceReceipt, outcome: SourceOutcome) {
        match outcome {
            SourceOutcome::Committed => {}
            SourceOutcome::Accepted | SourceOutcome::Rejected => {
                self.lanes[receipt.lane as usize].logged = None
            }
        }
    }

    pub fn advance(&mut self, receipt: SourceReceipt) {
        let lane = &mut self.lanes[receipt.lane as usize];
        lane.open -= 1;
        self.open -= 1;
        lane.settled = match lane.open {
            0 => lane.next,
            _ => receipt.number.saturating_add(1),
        };
        if lane.staged == Some(receipt.number) {
            lane.staged = None;
        }
        self.touched.insert(receipt.lane);
    }

    /// The offsets that no transaction has logged.
    pub fn take_unlogged(&mut self) -> OffsetChanges {
        let unlogged = |number: u32| {
            let lane = &mut self.lanes[number as usize];
            let is_due = lane.staged.is_none() && lane.logged != Some(lane.settled);
            is_due.then(|| (lane.key, Some(*lane.logged.insert(lane.settled))))
        };
        std::mem::take(&mut self.touched)
            .into_iter()
            .filter_map(unlogged)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_ends(ends: &[u64]) -> Lanes {
        let mut lanes = Lanes::default();
        for (number, end) in ends.iter().enumerate() {
            let (lane, _) = lanes.add(&number.to_string()).unwrap();
            lanes.measured(lane, *end);
        }
        lanes
    }

    fn offsets(changes: OffsetChanges) -> Vec<u64> {
        changes
            .into_iter()
            .filter_map(|(_, offset)| offset)
            .collect()
    }

    fn end(lanes: &mut Lanes, receipt: SourceReceipt, outcome: SourceOutcome) -> Vec<u64> {
        lanes.settle(receipt, outcome);
        lanes.advance(receipt);
        offsets(lanes.take_unlogged())
    }

    #[test]
    fn waiting_lanes_leave_the_room_to_those_with_a_backlog() {
        let mut lanes = with_ends(&[0, 0, 0, 100, 100, 100]);
        let reads: Vec<_> = std::iter::from_fn(|| lanes.next_read(70, 32)).collect();
        assert_eq!(
            reads.iter().map(|read| read.lane).collect::<Vec<_>>(),
            [0, 1, 2, 3, 4]
        );
        assert_eq!(lanes.backlog(), Some(300));
        lanes.measured(3, 100);
        assert_eq!(lanes.next_read(70, 32).map(|read| read.lane), Some(5));
    }

    #[test]
    fn a_small_window_is_used() {
        let read = with_ends(&[100]).next_read(1, 32);
        assert_eq!(read.map(|read| read.messages_max), Some(1));
    }

    #[test]
    fn no_lower_offset_follows_that_of_a_transaction() {
        let mut lanes = with_ends(&[9]);
        let taken = [0, 1, 2].map(|offset| lanes.take(0, offset));
        assert_eq!(offsets(lanes.stage(&taken[1..])), [3]);
        assert_eq!(end(&mut lanes, taken[0], SourceOutcome::Accepted), [0; 0]);
        assert_eq!(end(&mut lanes, taken[1], SourceOutcome::Committed), [0; 0]);
        assert_eq!(end(&mut lanes, taken[2], SourceOutcome::Committed), [3]);
        let next = lanes.take(0, 3);
        assert_eq!(offsets(lanes.stage(&[next])), [4]);
        assert_eq!(end(&mut lanes, next, SourceOutcome::Committed), [0; 0]);
    }

    #[test]
    fn a_skipped_message_and_a_move_are_logged() {
        let mut lanes = with_ends(&[9]);
        let refused = lanes.take(0, 0);
        lanes.stage(&[refused]);
        lanes.move_to(0, 7);
        assert_eq!(offsets(lanes.take_unlogged()), [0; 0], "a message is open");
        assert_eq!(end(&mut lanes, refused, SourceOutcome::Rejected), [7]);
        lanes.move_to(0, 2);
        assert_eq!(offsets(lanes.take_unlogged()), [2]);
    }

    #[test]
    fn lanes_beyond_the_bookmark_are_refused() {
        let own = [&b"unique"[..], b"source"].map(|name| (DeduplicationKey::of_bytes(name), 0));
        let mut lanes = Lanes::new(own.into());
        assert!((0..LANES_MAX).all(|number| lanes.add(&number.to_string()).is_ok()));
        assert!(lanes.add("one more").is_err());
    }
}
