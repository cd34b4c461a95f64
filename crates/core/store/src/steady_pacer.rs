//! Pauses between syncs while messages arrive at their own pace.
//!
//! At a few thousand messages a second, nearly each would have its own sync, which costs several times
//! as much CPU time as the message. A pause lets a group gather. But producers that wait for their
//! confirms send less during pauses. So the rate is measured without pauses first, and they end as soon
//! as it falls behind that by a tenth.

use std::time::{Duration, Instant};

/// A pause is as long as this many syncs, up to its limit.
const PAUSE_SYNCS: u32 = 8;
/// Pauses begin if each would replace at least this many syncs.
const JOINED_SYNCS_MIN: f64 = 2.0;
/// The rate without pauses is measured over this time, and again after [`PACED_MAX`].
const WINDOW: Duration = Duration::from_millis(40);
const PACED_MAX: Duration = Duration::from_secs(2);
/// The part of that rate which must remain.
const RATE_MIN: f64 = 0.9;
/// Arrivals may fall behind by the messages of this time: at first, and after they were ahead.
/// Clients send in bursts, and stop for their garbage collectors.
const SLACK_AT_FIRST: Duration = Duration::from_millis(5);
const SLACK_MAX: Duration = Duration::from_millis(50);
/// Pauses that end within this time have failed. Each failure doubles the time to the next attempt.
const PACED_MIN: Duration = Duration::from_millis(200);
const BAR_MAX: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct SteadyPacer {
    phase: Option<PacingPhase>,
    bar: Duration,
}

#[derive(Clone, Copy)]
enum PacingPhase {
    /// Counts what was synced after `since`, which may be in the future.
    Measuring {
        since: Instant,
        messages: u32,
        syncs: u32,
    },
    Paced {
        since: Instant,
        last: Instant,
        pause: Duration,
        /// Messages per second that must arrive.
        rate: f64,
        slack: f64,
    },
}

impl SteadyPacer {
    /// When the next sync is due, if there are pauses.
    pub fn pause_end(&self) -> Option<Instant> {
        match self.phase? {
            PacingPhase::Paced { last, pause, .. } => Some(last + pause),
            PacingPhase::Measuring { .. } => None,
        }
    }

    /// Records the end of a sync that clients waited for. `sync` is the usual duration of one.
    pub fn synced(&mut self, now: Instant, group: u32, sync: Duration, pause_max: Duration) {
        let measuring = |since| PacingPhase::Measuring {
            since,
            messages: 0,
            syncs: 0,
        };
        let phase = self.phase.get_or_insert(measuring(now));
        match phase {
            PacingPhase::Measuring { since, .. } if now <= *since => {}
            PacingPhase::Measuring {
                since,
                messages,
                syncs,
            } => {
                (*messages, *syncs) = (*messages + group, *syncs + 1);
                if now < *since + WINDOW {
                    return;
                }
                let seconds = (now - *since).as_secs_f64();
                let pause = pause_max.min(PAUSE_SYNCS * sync);
                let cycles = seconds / (pause + sync).as_secs_f64();
                let rate = RATE_MIN * f64::from(*messages) / seconds;
                *phase = match f64::from(*syncs) >= JOINED_SYNCS_MIN * cycles {
                    true => PacingPhase::Paced {
                        since: now,
                        last: now,
                        pause,
                        rate,
                        slack: rate * SLACK_AT_FIRST.as_secs_f64(),
                    },
                    false => measuring(now),
                };
            }
            PacingPhase::Paced {
                since,
                last,
                rate,
                slack,
                ..
            } => {
                let expected = *rate * now.saturating_duration_since(*last).as_secs_f64();
                let slack_max = *rate * SLACK_MAX.as_secs_f64();
                *slack = slack_max.min(*slack + f64::from(group) - expected);
                *last = now;
                if *slack < 0.0 || now >= *since + PACED_MAX {
                    self.bar = match now < *since + PACED_MIN {
                        true => (2 * self.bar).clamp(WINDOW, BAR_MAX),
                        false => Duration::ZERO,
                    };
                    *phase = measuring(now + self.bar);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::Rng;

    const SYNC: Duration = Duration::from_micros(100);
    const LIMIT: Duration = Duration::from_millis(1);
    const RUN: Duration = Duration::from_secs(20);

    #[derive(Default, Debug)]
    struct Outcome {
        messages: u32,
        syncs: u32,
        longest_pause: Duration,
    }

    /// `arrived` gets the end of the last sync and the start of this one, and returns the group.
    fn run(limit: Duration, mut arrived: impl FnMut(Duration, Duration) -> u32) -> Outcome {
        let (start, mut pacer) = (Instant::now(), SteadyPacer::default());
        let (mut ended, mut outcome) = (Duration::ZERO, Outcome::default());
        while ended < RUN {
            let mut at = pacer.pause_end().map_or(ended, |end| end - start);
            outcome.longest_pause = outcome.longest_pause.max(at - ended);
            let group = loop {
                match arrived(ended, at) {
                    0 => at += Duration::from_micros(20),
                    group => break group,
                }
            };
            ended = at + SYNC;
            pacer.synced(start + ended, group, SYNC, limit);
            outcome.messages += group;
            outcome.syncs += 1;
        }
        outcome
    }

    /// Messages at random times.
    fn independent(per_second: u64) -> impl FnMut(Duration, Duration) -> u32 {
        let (mut rng, mut next) = (Rng(7), Duration::ZERO);
        move |_, at| {
            let mut group = 0;
            while next <= at {
                next += Duration::from_micros(rng.below(2_000_000 / per_second));
                group += 1;
            }
            group
        }
    }

    #[test]
    fn steady_messages_share_their_syncs_within_the_limit() {
        let paced = run(LIMIT, independent(5000));
        assert!(paced.messages > 7 * paced.syncs / 2, "{paced:?}");
        assert_eq!(paced.longest_pause, PAUSE_SYNCS * SYNC);
        assert_eq!(run(3 * SYNC, independent(9000)).longest_pause, 3 * SYNC);
    }

    #[test]
    fn messages_in_bursts_share_their_syncs_too() {
        // 100 messages in each millisecond, but none in every fourth.
        let mut next = Duration::ZERO;
        let paced = run(LIMIT, |_, at| {
            let mut group = 0;
            while next <= at {
                next += Duration::from_micros(10);
                group += u32::from(!next.as_millis().is_multiple_of(4));
            }
            group
        });
        assert!(paced.messages > 50 * paced.syncs, "{paced:?}");
    }

    #[test]
    fn rare_messages_never_wait_nor_any_with_a_limit_of_zero() {
        assert!(run(LIMIT, independent(500)).longest_pause.is_zero());
        assert!(
            run(Duration::ZERO, independent(5000))
                .longest_pause
                .is_zero()
        );
    }

    #[test]
    fn producers_that_wait_for_their_confirms_keep_their_rate() {
        for producers in [1, 8, 64] {
            let waiting = |ended, at| if at >= ended + SYNC { producers } else { 0 };
            let (free, paced) = (run(Duration::ZERO, waiting), run(LIMIT, waiting));
            assert!(paced.longest_pause > Duration::ZERO, "pauses were tried");
            assert!(paced.messages > free.messages / 100 * 99, "{paced:?}");
        }
    }
}
