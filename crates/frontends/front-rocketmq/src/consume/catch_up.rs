//! Paces the groups that read a backlog while others read new messages.
//!
//! A pull of old messages is answered at once, so such a group would take all the time that it can get. Only the
//! messages by which its lag reaches a new low count: a group always keeps up with its topic, and still catches up.

use std::collections::{BTreeMap, HashMap};

use broker::id::{ConsumerGroupId, PartitionId, SessionId, Token};
use gateway::clock::SteadyTime;
use gateway::frontend::Context;
use gateway::guard::PermittedCommand;

use crate::coordinator::RocketmqCoordinator;

/// A group with at least this many unread messages in a partition reads a backlog.
const BACKLOG_MIN: u64 = 10_000;
/// Backlogs are paced while the other pulls return at least `DENSE_MESSAGES` in `PERIOD_MS`.
const DENSE_MESSAGES: u64 = 1_000;
const PERIOD_MS: u64 = 100;
/// How fast all backlogs together then shrink.
const MESSAGES_PER_MS: u64 = 40;
/// Far below the time-outs of clients.
const DELAY_MS_MAX: u64 = 500;
/// Further readers and pulls are not paced.
const PACED_MAX: usize = 4_096;

type Reader = (ConsumerGroupId, PartitionId);

#[derive(Debug)]
struct BacklogReader {
    lowest_lag: u64,
    next_pull: SteadyTime,
}

#[derive(Debug, Default)]
pub struct CatchUpPace {
    period_end: SteadyTime,
    /// Messages in this period for readers without a backlog.
    recent_messages: u64,
    dense_until: SteadyTime,
    /// The time until which the pace is used up, times [`MESSAGES_PER_MS`].
    used_until: u64,
    readers: HashMap<Reader, BacklogReader>,
    delayed: BTreeMap<(SteadyTime, u64), (SessionId, PermittedCommand)>,
}

impl CatchUpPace {
    /// Records a pull that returned `messages` and left `lag` unread.
    pub fn pulled(&mut self, reader: Reader, messages: u64, lag: u64, now: SteadyTime) {
        if lag < BACKLOG_MIN {
            return self.count_recent(messages, now);
        }
        let is_unknown = !self.readers.contains_key(&reader);
        if now >= self.dense_until || (is_unknown && self.readers.len() >= PACED_MAX) {
            return;
        }
        let reader = self.readers.entry(reader).or_insert(BacklogReader {
            lowest_lag: lag,
            next_pull: now,
        });
        // Messages that a filter skips cost little.
        let gained = reader.lowest_lag.saturating_sub(lag).min(messages);
        reader.lowest_lag = reader.lowest_lag.min(lag);
        if gained > 0 {
            let [earliest, latest] = [now, now.plus(DELAY_MS_MAX)].map(|at| at.0 * MESSAGES_PER_MS);
            self.used_until = (self.used_until.max(earliest) + gained).min(latest);
            reader.next_pull = SteadyTime(self.used_until / MESSAGES_PER_MS);
        }
    }

    fn count_recent(&mut self, messages: u64, now: SteadyTime) {
        if now >= self.period_end {
            (self.period_end, self.recent_messages) = (now.plus(PERIOD_MS), 0);
        }
        self.recent_messages += messages;
        if self.recent_messages >= DENSE_MESSAGES {
            self.dense_until = self.period_end.plus(PERIOD_MS);
        }
    }

    /// Starts the read of a pull, now or when it is its turn.
    pub fn read(
        &mut self,
        reader: Reader,
        session: SessionId,
        token: Token,
        read: PermittedCommand,
        cx: &mut Context<'_>,
    ) {
        match self.readers.get(&reader) {
            Some(reader)
                if reader.next_pull > cx.steady_now() && self.delayed.len() < PACED_MAX =>
            {
                let turn = (reader.next_pull, token.0);
                self.delayed.insert(turn, (session, read));
            }
            _ => cx.commands.push(session, read),
        }
    }

    /// Call this every few seconds, so that a group which has paused is paced again.
    pub fn forget_readers(&mut self) {
        self.readers = HashMap::new();
    }

    pub fn deadline(&self) -> Option<SteadyTime> {
        self.delayed.keys().next().map(|(due, _)| *due)
    }
}

impl RocketmqCoordinator {
    pub fn start_delayed_reads(&mut self, cx: &mut Context<'_>) {
        while let Some(first) = self.catch_up.delayed.first_entry()
            && first.key().0 <= cx.steady_now()
        {
            let (session, read) = first.remove();
            if self.connections.is_open(session) {
                cx.commands.push(session, read);
            }
        }
    }
}
