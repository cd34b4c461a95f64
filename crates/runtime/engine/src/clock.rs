//! The broker's only clock.
//!
//! Its time follows the monotonic clock, from the newest time in the log on. It skips ahead only to a time
//! that the system's clock has reached, and never goes back. While it is ahead of the system's clock, it
//! runs slower by one part in [`SLOWER_PART`]. So timers keep firing if the system's clock is set back.
//!
//! In a member of a cluster no single clock moves the time ([`Clock::of_member`]). It skips ahead only to the
//! time of a log entry, or to one that a majority of the voters' clocks has reached. It runs slower while it
//! is ahead of all of them.
//!
//! Caveats: while it is ahead, new messages have timestamps in the future. Times to live, delays and
//! retention are points in this time, so a skip brings them closer, like the time between two starts.

use std::cell::Cell;
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use broker::id::Millis;

const SLOWER_PART: u32 = 100;
/// A larger change of the system's clock is a step, which is logged.
const STEP_MIN: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub struct Clock {
    /// Since 1970.
    time: Duration,
    last: SystemClocks,
    skipped: Duration,
    /// Only in a member.
    cluster: Option<ClusterTimes>,
    /// Another clock logs the steps.
    is_copy: bool,
}

/// What a member knows of the time in its cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClusterTimes {
    /// The newest time in the log, or a later one that a majority of the voters' clocks has reached.
    pub reached: Millis,
    /// The latest of the voters' clocks, as far as they are known.
    pub latest: Millis,
}

/// Both clocks of the system at one moment.
#[derive(Clone, Copy, Debug)]
struct SystemClocks {
    monotonic: Instant,
    since_1970: Duration,
}

/// A change of the system's clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ClockStep {
    Forward(Duration),
    Back(Duration),
}

impl SystemClocks {
    fn read() -> SystemClocks {
        // In this order, a pause in between does not count twice.
        SystemClocks {
            since_1970: since_1970(),
            monotonic: instant(),
        }
    }

    fn step_since(self, earlier: SystemClocks) -> Option<ClockStep> {
        let expected = earlier.since_1970 + (self.monotonic - earlier.monotonic);
        match self.since_1970.abs_diff(expected) {
            by if by < STEP_MIN => None,
            by if self.since_1970 > expected => Some(ClockStep::Forward(by)),
            by => Some(ClockStep::Back(by)),
        }
    }
}

impl Default for Clock {
    fn default() -> Clock {
        Clock::not_before(Millis(0))
    }
}

impl Clock {
    /// A clock that never returns less than `floor`, the newest time in the log.
    pub fn not_before(floor: Millis) -> Clock {
        let clock = Clock::starting(floor, SystemClocks::read());
        if clock.ahead() >= STEP_MIN {
            let seconds = clock.ahead().as_secs_f64();
            tracing::warn!(
                "the system's clock is {seconds:.1} s behind the newest stored time: timers keep running, \
                 and new timestamps are ahead until the clock has caught up"
            );
        }
        clock
    }

    fn starting(floor: Millis, system: SystemClocks) -> Clock {
        Clock {
            time: system.since_1970.max(Duration::from_millis(floor.0)),
            last: system,
            skipped: Duration::ZERO,
            cluster: None,
            is_copy: false,
        }
    }

    /// A clock that begins at `floor`, the newest time in the log, whatever the system's clock shows.
    pub fn of_member(floor: Millis) -> Clock {
        Clock {
            time: Duration::from_millis(floor.0),
            cluster: Some(ClusterTimes {
                reached: floor,
                latest: floor,
            }),
            ..Clock::starting(floor, SystemClocks::read())
        }
    }

    /// The same clock for another thread, which calls [`Clock::follow`].
    pub fn copy(&self) -> Clock {
        Clock {
            skipped: Duration::ZERO,
            is_copy: true,
            ..*self
        }
    }

    /// The original of this copy has reached a time. Takes effect with the next [`Clock::now`].
    pub fn follow(&mut self, reached: Millis) {
        if let Some(times) = &mut self.cluster {
            (times.reached, times.latest) = (reached, reached);
        }
    }

    /// Takes effect with the next [`Clock::now`].
    pub fn adjust(&mut self, times: ClusterTimes) {
        self.cluster = Some(times);
    }

    pub fn now(&mut self) -> Millis {
        let mut system = SystemClocks::read();
        // The thread may have been paused between the two clocks.
        if system.step_since(self.last).is_some() {
            system = SystemClocks::read();
        }
        match self.advance(system).filter(|_| !self.is_copy) {
            None => {}
            Some(ClockStep::Forward(by) | ClockStep::Back(by)) if self.cluster.is_some() => {
                tracing::warn!(
                    "the system's clock was moved by {:.1} s: the cluster's time follows the majority of \
                     its clocks",
                    by.as_secs_f64()
                );
            }
            Some(ClockStep::Forward(by)) => tracing::warn!(
                "the system's clock was set forward by {:.1} s: messages expire and are due by the new time",
                by.as_secs_f64()
            ),
            Some(ClockStep::Back(by)) => tracing::warn!(
                "the system's clock was set back by {:.1} s: timers keep running, and new timestamps are ahead \
                 until the clock has caught up",
                by.as_secs_f64()
            ),
        }
        Millis(whole_ms(self.time))
    }

    fn advance(&mut self, system: SystemClocks) -> Option<ClockStep> {
        let step = system.step_since(self.last);
        let elapsed = system.monotonic - self.last.monotonic;
        let steady = self.time + elapsed;
        let slower = steady - elapsed / SLOWER_PART;
        let may_skip = match self.cluster {
            None => {
                self.time = system.since_1970.max(slower);
                step.is_some()
            }
            Some(times) => {
                let latest = Duration::from_millis(times.latest.0).max(system.since_1970);
                let reached = Duration::from_millis(times.reached.0);
                self.time = latest.clamp(slower, steady).max(reached);
                self.time >= steady + STEP_MIN
            }
        };
        if may_skip {
            self.skipped += self.time.saturating_sub(steady);
        }
        self.last = system;
        step
    }

    fn ahead(&self) -> Duration {
        self.time.saturating_sub(self.last.since_1970)
    }

    /// How far the last [`Clock::now`] was ahead of the system's clock.
    pub fn ahead_ms(&self) -> u64 {
        whole_ms(self.ahead())
    }

    /// How much time it has skipped since the last call.
    pub fn take_skipped_ms(&mut self) -> u64 {
        whole_ms(std::mem::take(&mut self.skipped))
    }
}

fn whole_ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The system's time, which can go back. For texts and protocols that show it.
pub fn since_1970() -> Duration {
    if let Some(time) = SIMULATED.get() {
        return time.since_1970;
    }
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap_or_default()
}

/// The time since the machine started. Unlike [`Instant`] it includes a suspend, so a lease can rely on it.
pub fn since_boot() -> Duration {
    (SIMULATED.get()).map_or_else(|| platform::current().since_boot(), |it| it.since_boot)
}

/// Like [`Instant::now`], for code that a simulation runs.
#[inline]
pub fn instant() -> Instant {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    (SIMULATED.get()).map_or_else(Instant::now, |it| *ORIGIN + it.since_boot)
}

/// What the clocks of a simulated machine show.
#[derive(Clone, Copy, Debug)]
pub struct SimulatedTime {
    pub since_boot: Duration,
    pub since_1970: Duration,
}

thread_local! {
    static SIMULATED: Cell<Option<SimulatedTime>> = const { Cell::new(None) };
}

/// From now on, all functions of this module show this time on this thread.
pub fn simulate(time: Option<SimulatedTime>) {
    SIMULATED.set(time);
}

/// [`since_1970`] in milliseconds.
pub fn now_ms() -> u64 {
    whole_ms(since_1970())
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1_800_000_000;
    const HOUR: u64 = 3600;

    /// A clock whose log ends at `floor`, in seconds.
    fn started(floor: u64) -> Clock {
        let system = SystemClocks {
            monotonic: Instant::now(),
            since_1970: Duration::from_secs(START),
        };
        Clock::starting(Millis(floor * 1000), system)
    }

    /// Lets `elapsed` seconds pass, after which the system's clock shows `shown`. Returns the step, and the
    /// time, its lead and its skip in seconds.
    fn pass(clock: &mut Clock, elapsed: u64, shown: u64) -> (Option<ClockStep>, [u64; 3]) {
        let step = clock.advance(SystemClocks {
            monotonic: clock.last.monotonic + Duration::from_secs(elapsed),
            since_1970: Duration::from_secs(shown),
        });
        let times = [
            whole_ms(clock.time),
            clock.ahead_ms(),
            clock.take_skipped_ms(),
        ];
        (step, times.map(|ms| ms / 1000))
    }

    #[test]
    fn it_never_goes_back() {
        let ahead = Millis(u64::MAX / 2);
        assert!(Clock::not_before(ahead).now() >= ahead);
        let mut clock = Clock::default();
        let first = clock.now();
        assert!(first.0 > 1_700_000_000_000 && clock.now() >= first);
    }

    #[test]
    fn it_runs_on_and_catches_up_after_the_system_was_set_back() {
        let mut clock = started(0);
        assert_eq!(
            pass(&mut clock, 100, START + 100),
            (None, [START + 100, 0, 0])
        );
        let back = Some(ClockStep::Back(Duration::from_secs(HOUR)));
        let shown = START + 200 - HOUR;
        assert_eq!(
            pass(&mut clock, 100, shown),
            (back, [START + 199, HOUR - 1, 0])
        );
        assert_eq!(
            pass(&mut clock, 100, shown + 100),
            (None, [START + 298, HOUR - 2, 0])
        );
        let later = shown + 100 + 100 * HOUR;
        assert_eq!(pass(&mut clock, 100 * HOUR, later), (None, [later, 0, 0]));
    }

    #[test]
    fn it_runs_on_from_a_log_that_is_ahead() {
        let mut clock = started(START + HOUR);
        assert_eq!(
            pass(&mut clock, 100, START + 100),
            (None, [START + HOUR + 99, HOUR - 1, 0])
        );
    }

    fn member(floor: u64) -> Clock {
        Clock {
            last: started(0).last,
            ..Clock::of_member(Millis(floor * 1000))
        }
    }

    fn adjust(clock: &mut Clock, reached: u64, latest: u64) {
        let [reached, latest] = [reached, latest].map(|seconds| Millis(seconds * 1000));
        clock.adjust(ClusterTimes { reached, latest });
    }

    #[test]
    fn a_member_skips_only_to_the_time_of_a_majority() {
        let mut clock = member(START - HOUR);
        let (_, times) = pass(&mut clock, 100, START + 100 + HOUR);
        assert_eq!(times, [START - HOUR + 100, 0, 0]);
        adjust(&mut clock, START + 100, START + 100 + HOUR);
        let (_, times) = pass(&mut clock, 0, START + 100 + HOUR);
        assert_eq!(times, [START + 100, 0, HOUR]);
    }

    #[test]
    fn a_member_runs_slower_only_while_it_is_ahead_of_all_voters() {
        let mut clock = member(START);
        adjust(&mut clock, START - HOUR, START + 100);
        let (_, times) = pass(&mut clock, 100, START - HOUR);
        assert_eq!(times, [START + 100, HOUR + 100, 0]);
        adjust(&mut clock, START - HOUR, START - HOUR);
        let (_, times) = pass(&mut clock, 100, START - HOUR);
        assert_eq!(times, [START + 199, HOUR + 199, 0]);
    }

    #[test]
    fn it_skips_only_to_a_time_that_the_system_has_reached() {
        let mut clock = started(START + HOUR);
        let forward = |seconds| Some(ClockStep::Forward(Duration::from_secs(seconds)));
        assert_eq!(
            pass(&mut clock, 0, START + 600),
            (forward(600), [START + HOUR, HOUR - 600, 0])
        );
        let shown = START + 600 + HOUR;
        assert_eq!(pass(&mut clock, 0, shown), (forward(HOUR), [shown, 0, 600]));
    }
}
