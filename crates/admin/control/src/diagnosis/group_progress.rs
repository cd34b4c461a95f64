//! Which of RocketMQ's groups fall behind although they have members.
//!
//! A lag alone says little: a busy group commits its offsets only every few seconds, and one that works off a backlog
//! needs no help. So each queue has a goal, which is its end at some moment. The group is behind in that queue if it
//! has missed the goal for [`BEHIND_MS`], and its lag has not shrunk by a tenth since.
//!
//! Caveats: the time begins again with each lead. A backlog that takes over 50 minutes to work off counts as behind.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use broker::counters::CursorReport;
use broker::id::{ConsumerGroupId, Millis, PartitionId};

/// Longer than a rebalance, and than nearly every consumer needs for one message.
const BEHIND_MS: u64 = 5 * 60_000;

type QueueGoals = HashMap<(PartitionId, ConsumerGroupId), QueueGoal>;

#[derive(Default)]
pub struct GroupProgress {
    goals: Mutex<QueueGoals>,
}

#[derive(Clone, Copy, Debug)]
struct QueueGoal {
    /// The end of the queue when the goal was set, and the lag then.
    offset: u64,
    lag: u64,
    set: Millis,
    /// Earlier than `set` if the goals before were reached too late.
    since: Millis,
}

/// The queues in which a group is behind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct GroupDelay {
    pub queues: usize,
    pub messages: u64,
    pub since: Millis,
}

/// The lag without what POP consumers have taken: a message may wait for hours for its retry.
fn waiting(cursor: &CursorReport) -> u64 {
    cursor.lag.saturating_sub(cursor.leased)
}

impl QueueGoal {
    fn new(cursor: &CursorReport, now: Millis) -> QueueGoal {
        QueueGoal {
            offset: cursor.end.0,
            lag: waiting(cursor),
            set: now,
            since: now,
        }
    }

    fn next(self, cursor: &CursorReport, now: Millis) -> QueueGoal {
        let is_reached = cursor.end.0.saturating_sub(waiting(cursor)) >= self.offset;
        let is_late = now.since(self.set) >= BEHIND_MS;
        let has_shrunk = waiting(cursor) < self.lag - self.lag / 10;
        match (is_reached, is_late) {
            _ if has_shrunk => QueueGoal::new(cursor, now),
            (true, false) => QueueGoal::new(cursor, now),
            (true, true) => QueueGoal {
                since: self.since,
                ..QueueGoal::new(cursor, now)
            },
            (false, _) => self,
        }
    }
}

impl GroupProgress {
    fn goals(&self) -> MutexGuard<'_, QueueGoals> {
        self.goals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn forget(&self) {
        *self.goals() = QueueGoals::new();
    }

    /// Takes the cursors of all queues that connected members share. Others are forgotten.
    pub(crate) fn record(&self, cursors: &[CursorReport], now: Millis) {
        let mut goals = self.goals();
        let next = cursors.iter().filter(|it| waiting(it) > 0).map(|cursor| {
            let key = (cursor.partition, cursor.group);
            let known = goals.get(&key).map(|goal| goal.next(cursor, now));
            (key, known.unwrap_or_else(|| QueueGoal::new(cursor, now)))
        });
        let next: QueueGoals = next.collect();
        *goals = next;
    }

    /// `cursors` are the latest ones.
    pub(super) fn delays(
        &self,
        cursors: &[CursorReport],
        now: Millis,
    ) -> BTreeMap<ConsumerGroupId, GroupDelay> {
        let (goals, mut delays) = (self.goals(), BTreeMap::new());
        for cursor in cursors.iter().filter(|cursor| waiting(cursor) > 0) {
            let goal = goals.get(&(cursor.partition, cursor.group));
            if let Some(QueueGoal { since, .. }) = goal.map(|goal| goal.next(cursor, now))
                && now.since(since) >= BEHIND_MS
            {
                let delay = delays.entry(cursor.group).or_insert(GroupDelay {
                    queues: 0,
                    messages: 0,
                    since,
                });
                delay.queues += 1;
                delay.messages += waiting(cursor);
                delay.since = delay.since.min(since);
            }
        }
        delays
    }
}

#[cfg(test)]
mod tests {
    use broker::id::{AddressId, Position};

    use super::*;

    /// Messages that wait for their retry all the time.
    const RETRIED: u64 = 3;

    /// Samples an hour of one queue, whose end and consumer offset are functions of the second. Returns the periods
    /// in which the group is behind, in seconds.
    fn behind(end: fn(u64) -> u64, offset: fn(u64) -> u64) -> Vec<(u64, u64)> {
        let (progress, mut periods) = (GroupProgress::default(), Vec::<(u64, u64)>::new());
        for second in (0..=3600).step_by(5) {
            let (end, now) = (end(second), Millis(second * 1000));
            let offset = offset(second).min(end);
            let cursors = [CursorReport {
                partition: PartitionId {
                    address: AddressId(1),
                    number: 0,
                },
                group: ConsumerGroupId(1),
                offset: Position(offset),
                is_committed: true,
                end: Position(end),
                lag: end - offset + RETRIED,
                leased: RETRIED,
            }];
            progress.record(&cursors, now);
            match periods.last_mut() {
                _ if progress.delays(&cursors, now).is_empty() => {}
                Some((_, until)) if *until + 5 == second => *until = second,
                _ => periods.push((second, second)),
            }
        }
        periods
    }

    #[test]
    fn a_group_that_keeps_up_or_catches_up_is_not_behind() {
        let busy = |s: u64| 100_000 * (s + 20);
        assert_eq!(behind(busy, |s| s / 20 * 2_000_000), [], "late commits");
        assert_eq!(behind(|s| 1_000_000 + s, |s| s * 500), [], "a backlog");
        assert_eq!(
            behind(|s| s / 600 * 240, |s| s / 600 * 240 + s % 600 - s.min(240)),
            [],
            "bursts"
        );
        assert_eq!(behind(|s| s / 250 + 1, |s| s / 250), [], "slow messages");
    }

    #[test]
    fn a_group_that_hangs_or_is_too_slow_is_behind_without_a_break() {
        assert_eq!(behind(|_| 1, |_| 0), [(300, 3600)], "one message");
        let hung = |s: u64| if s < 1000 { s.min(100) } else { s };
        assert_eq!(behind(|s| s, hung), [(405, 995)], "until it recovers");
        assert_eq!(behind(|s| s + 600, |s| s), [(300, 3600)], "a steady delay");
        let periods = behind(|s| s * 100, |s| s * 50);
        assert!(matches!(periods[..], [(300..=1000, 3600)]), "{periods:?}");
    }
}
