//! Trims histories: by their age and size, and the oldest of all while a disk is short of space.
//!
//! A running replay holds the messages that it has not reached, whatever their age is, up to twice the size limit.
//! Nothing holds them when a disk fills.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use crate::event::Effects;
use crate::id::{Millis, Position, QueueId, ShardId};
use crate::node::Node;
use crate::shard_state::{HistoryBounds, QueueHistoryFact};

/// The time between two checks.
const INTERVAL_MS: u64 = 1000;
/// One check visits at most this many histories.
const CHECKED_MAX: usize = 1024;
/// It requests at most this many pages, each to remove a part of it.
const LOADS_MAX: usize = 16;
/// One check sheds at most this many pages.
const SHED_PAGES_MAX: usize = 16_384;
/// Shed records leave the disk within this time: that takes two checkpoints, and then a measurement.
const FREED_MS: u64 = 4000;

#[derive(Default)]
pub(super) struct HistoryRetention {
    /// `None` while no queue keeps a history.
    last_checked: Option<Millis>,
    /// Where the next check continues.
    after: Option<QueueId>,
    /// See [`Node::set_disk_shortage`].
    shortage_bytes: u64,
    /// What was shed in the last [`FREED_MS`], and when.
    freeing: VecDeque<(Millis, u64)>,
    shed_messages: u64,
}

impl HistoryRetention {
    pub fn deadline(&self) -> Option<Millis> {
        self.last_checked.map(|at| at.plus(INTERVAL_MS))
    }
}

impl Node {
    /// The fullest disk of all nodes lacks so many bytes. Histories give them up, the oldest messages first.
    pub fn set_disk_shortage(&mut self, bytes: u64) {
        self.histories.retention.shortage_bytes = bytes;
    }

    /// The messages that this lead has dropped from histories for lack of disk space.
    pub fn shed_history_messages(&self) -> u64 {
        self.histories.retention.shed_messages
    }

    /// Whether any queue keeps a history.
    pub fn keeps_histories(&self) -> bool {
        self.shards[ShardId::LOG].state.keeps_histories()
    }

    /// A decision that is not applied until the next check is made again, without effect.
    #[inline]
    pub(super) fn trim_histories(&mut self, now: Millis, effects: &mut Effects) {
        if !self.keeps_histories() {
            self.histories.retention.last_checked = None;
        } else if (self.histories.retention.deadline()).is_none_or(|at| at <= now) {
            self.histories.retention.last_checked = Some(now);
            self.apply_history_retention(now, effects);
            self.shed_histories(now);
        }
    }

    fn apply_history_retention(&mut self, now: Millis, effects: &mut Effects) {
        let state = &self.shards[ShardId::LOG].state;
        let histories = state.histories_after(self.histories.retention.after);
        let (mut checked, mut last, mut loads) = (0, None, 0);
        for (queue, history) in histories.take(CHECKED_MAX) {
            (checked, last) = (checked + 1, Some(queue));
            // A longer retention holds as soon as it is decided.
            let spec = self.planned.queue_by_id(queue).map(|queue| &queue.spec);
            let Some(options) = spec.map(|spec| spec.effective_options()) else {
                continue;
            };
            let replays = self.histories.replays.iter();
            let held_from = replays.filter_map(|replay| replay.holds(queue)).min();
            let bytes_max = options.history_bytes_max.unwrap_or(u64::MAX);
            let age_ms = options.history_ms.unwrap_or(u64::MAX);
            let (trim, wanted) = history.due_trim(HistoryBounds {
                settled_before: Millis(now.0.saturating_sub(age_ms)),
                held_from: held_from.unwrap_or(Position(u64::MAX)),
                bytes_max: held_from.map_or(bytes_max, |_| bytes_max.saturating_mul(2)),
            });
            if let Some(trim) = trim {
                (self.republisher).fact(QueueHistoryFact::Trimmed { queue, trim }.into());
            }
            if let Some(slot) = wanted.filter(|_| loads < LOADS_MAX) {
                self.pending_loads.request_page(slot, now, effects);
                loads += 1;
            }
        }
        self.histories.retention.after = last.filter(|_| checked == CHECKED_MAX);
    }

    fn shed_histories(&mut self, now: Millis) {
        let retention = &mut self.histories.retention;
        (retention.freeing).retain(|(at, _)| now.since(*at) < FREED_MS);
        let freeing: u64 = retention.freeing.iter().map(|(_, bytes)| bytes).sum();
        let wanted = retention.shortage_bytes.saturating_sub(freeing);
        if wanted == 0 {
            return;
        }
        let mut shed_bytes = 0;
        for (queue, bytes) in self.oldest_history_bytes(wanted) {
            let history = self.shards[ShardId::LOG].state.history(queue);
            let history = history.expect("it has these bytes");
            let (trim, _) = history.due_trim(HistoryBounds {
                settled_before: Millis(0),
                held_from: Position(0),
                bytes_max: history.bytes().saturating_sub(bytes),
            });
            if let Some(trim) = trim {
                shed_bytes += bytes;
                let messages = trim.below.0 - history.first().0;
                self.histories.retention.shed_messages += messages;
                let shard = &mut self.shards[ShardId::LOG];
                shard.dispatch.history_shed(queue, messages, &shard.state);
                // A follower applies it only when it is committed.
                (self.republisher).synced_fact(QueueHistoryFact::Trimmed { queue, trim }.into());
            }
        }
        let retention = &mut self.histories.retention;
        retention.freeing.push_back((now, shed_bytes));
    }

    /// How much each history has of the oldest bytes of all. A page on disk counts as a whole.
    fn oldest_history_bytes(&self, mut wanted: u64) -> BTreeMap<QueueId, u64> {
        let state = &self.shards[ShardId::LOG].state;
        let page_from = |queue: QueueId, from: Position| {
            let history = state.history(queue).filter(|it| from < it.end())?;
            let page = history.pages_from(from).next()?;
            let (bytes, is_divisible) = (page.bytes(), page.entries.is_ok());
            let rest = (page.positions.end, bytes, is_divisible);
            Some(Reverse((page.time, queue, rest)))
        };
        let histories = state.histories_after(None);
        let first_pages = histories.filter_map(|(queue, it)| page_from(queue, it.first()));
        let mut oldest = BinaryHeap::from_iter(first_pages);
        let mut shares = BTreeMap::new();
        for _ in 0..SHED_PAGES_MAX {
            let page = oldest.pop().filter(|_| wanted > 0);
            let Some(Reverse((_, queue, (end, bytes, is_divisible)))) = page else {
                break;
            };
            *shares.entry(queue).or_default() += match is_divisible {
                true => bytes.min(wanted),
                false => bytes,
            };
            wanted = wanted.saturating_sub(bytes);
            oldest.extend(page_from(queue, end));
        }
        shares
    }
}
