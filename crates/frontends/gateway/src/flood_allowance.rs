//! How long a flood waits for its consumers.
//!
//! The broker cannot see whether a consumer is slow, or only lacks the turns and processors that the flood
//! takes. So it tries: the flood waits. Waiting uses up an allowance, and being read after a wait adds to
//! it. If the consumers take a fifth of what the event loop can read, the allowance lasts for ever.
//! Otherwise they are slow: the flood is exempt, and the next trial comes later each time.

use broker::id::Millis;

/// The allowance of a trial.
const TRIAL_MS: u64 = 50;
/// The largest allowance. It covers the pauses of a consumer that has proved to be fast.
const ALLOWANCE_MS_MAX: u64 = 400;
/// What a flood earns for each millisecond in which it is read.
const EARNED_PER_MS: u64 = 4;
/// An allowance grows only for this long after a wait: a flood that never waits proves nothing about its consumers.
const EARNING_MS: u64 = 50;
/// The time after the first failed trial. It doubles with each further one.
const EXEMPT_MS_MIN: u64 = 250;
const EXEMPT_MS_MAX: u64 = 8000;

#[derive(Debug)]
pub(crate) struct FloodAllowance {
    left_ms: u64,
    activity: FloodActivity,
    earns_until: Millis,
    exempt_until: Millis,
    /// The length of the next exemption.
    exempt_ms: u64,
}

#[derive(Clone, Copy, Debug)]
enum FloodActivity {
    None,
    /// Its socket has had input since then.
    Read(Millis),
    Waiting(Millis),
}

impl Default for FloodAllowance {
    fn default() -> FloodAllowance {
        FloodAllowance {
            left_ms: TRIAL_MS,
            activity: FloodActivity::None,
            earns_until: Millis(0),
            exempt_until: Millis(0),
            exempt_ms: EXEMPT_MS_MIN,
        }
    }
}

impl FloodAllowance {
    /// A read has left input in the socket. `false`: the flood is exempt.
    pub fn floods(&mut self, now: Millis) -> bool {
        self.end_activity(now);
        self.activity = FloodActivity::Read(now);
        now >= self.exempt_until
    }

    /// Whether the flood waits instead of being read.
    pub fn waits(&mut self, is_ahead: bool, now: Millis) -> bool {
        self.end_activity(now);
        if !is_ahead || now < self.exempt_until {
            return false;
        }
        if self.left_ms == 0 {
            self.exempt_until = now.plus(self.exempt_ms);
            self.exempt_ms = EXEMPT_MS_MAX.min(2 * self.exempt_ms);
            (self.left_ms, self.earns_until) = (TRIAL_MS, now);
            return false;
        }
        self.activity = FloodActivity::Waiting(now);
        true
    }

    /// When a wait has used up the allowance.
    pub fn deadline(&self) -> Option<Millis> {
        match self.activity {
            FloodActivity::Waiting(since) => Some(since.plus(self.left_ms)),
            FloodActivity::None | FloodActivity::Read(_) => None,
        }
    }

    fn end_activity(&mut self, now: Millis) {
        match std::mem::replace(&mut self.activity, FloodActivity::None) {
            FloodActivity::None => {}
            FloodActivity::Read(since) => {
                let earned_ms = EARNED_PER_MS * now.min(self.earns_until).since(since);
                self.left_ms = ALLOWANCE_MS_MAX.min(self.left_ms + earned_ms);
                if self.left_ms == ALLOWANCE_MS_MAX {
                    self.exempt_ms = EXEMPT_MS_MIN;
                }
            }
            FloodActivity::Waiting(since) => {
                self.left_ms = self.left_ms.saturating_sub(now.since(since));
                self.earns_until = now.plus(EARNING_MS);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A flood that is ahead for `wait_ms` after each millisecond of reading. Returns how many
    /// milliseconds of a minute it has waited.
    fn waited_ms(wait_ms: u64) -> u64 {
        let mut allowance = FloodAllowance::default();
        let (mut waited_ms, mut ahead_until) = (0, 0);
        for ms in 0..60_000 {
            if allowance.waits(ms < ahead_until, Millis(ms)) {
                waited_ms += 1;
            } else if allowance.floods(Millis(ms)) {
                ahead_until = ms + 1 + wait_ms;
            }
        }
        waited_ms
    }

    #[test]
    fn a_flood_waits_for_consumers_that_take_a_fifth() {
        assert_eq!([1, 2, 4].map(waited_ms), [30_000, 40_000, 48_000]);
    }

    #[test]
    fn slow_consumers_cost_a_flood_a_fiftieth_of_its_time_at_most() {
        for wait_ms in [10, 40, 1000, 100_000] {
            let waited_ms = waited_ms(wait_ms);
            assert!(waited_ms <= 1200, "{wait_ms}: {waited_ms}");
        }
    }
}
