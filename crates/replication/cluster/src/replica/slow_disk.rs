//! Finds out that a leader's disk delays the confirms of a cluster that could do without it.
//!
//! A leader applies only what it has synced itself, so it confirms no faster than its own disk. It times one awaited
//! entry after the other: until the commit, and until its own sync. The commit comes first only if the other voters are
//! a majority without the leader. So disks that are equally slow cause no handover, and neither does the disk of a
//! pair's leader, which every commit needs.

use std::time::Duration;

use store::LogIndex;

use crate::status::ElectionReason;

/// An entry is late if the leader's sync takes this many times as long as the commit.
const LATE_FACTOR: u32 = 4;
/// It must also end this long after the commit. Each entry that is not late takes as much off the delay.
const LATE_MIN: Duration = Duration::from_millis(150);
/// One entry adds at most this to the delay, so that a single hesitation moves no lead.
const ENTRY_DELAY_MAX: Duration = Duration::from_secs(1);
/// At this delay, the disk is slow.
const DELAY_MAX: Duration = Duration::from_secs(5);
/// The same for the successor of a slow leader: the lead itself may be what slows a disk.
const SUCCESSOR_DELAY_MAX: Duration = Duration::from_secs(60);

pub(super) struct DiskComparison {
    timed: Option<TimedEntry>,
    /// How long the timed entries have waited for this disk alone.
    delay: Duration,
    delay_max: Duration,
}

struct TimedEntry {
    index: LogIndex,
    proposed_at: Duration,
    committed_at: Option<Duration>,
}

impl DiskComparison {
    /// For a leader that was elected for this reason.
    pub fn new(reason: ElectionReason) -> DiskComparison {
        let is_successor = reason == ElectionReason::LogStalled;
        DiskComparison {
            timed: None,
            delay: Duration::ZERO,
            delay_max: if is_successor {
                SUCCESSOR_DELAY_MAX
            } else {
                DELAY_MAX
            },
        }
    }

    pub fn proposed(&mut self, index: LogIndex, now: Duration) {
        self.timed.get_or_insert(TimedEntry {
            index,
            proposed_at: now,
            committed_at: None,
        });
    }

    /// Must be called when either index has changed.
    pub fn advanced(&mut self, committed: LogIndex, synced: LogIndex, now: Duration) {
        if let Some(timed) = self.timed.as_mut().filter(|it| it.index <= committed) {
            timed.committed_at.get_or_insert(now);
        }
        let Some(timed) = self.timed.take_if(|it| it.index <= synced) else {
            return;
        };
        let sync = now.saturating_sub(timed.proposed_at);
        let commit = timed
            .committed_at
            .map_or(sync, |at| at.saturating_sub(timed.proposed_at));
        let lateness = sync.saturating_sub(commit);
        self.delay = if sync >= commit * LATE_FACTOR && lateness >= LATE_MIN {
            self.delay_max
                .min(self.delay + lateness.min(ENTRY_DELAY_MAX))
        } else {
            self.delay.saturating_sub(LATE_MIN)
        };
    }

    pub fn is_slow(&self) -> bool {
        self.delay >= self.delay_max
    }
}
