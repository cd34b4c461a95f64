//! The two clocks of a front end.
//!
//! | clock | type | use it for |
//! |---|---|---|
//! | the broker's | [`Millis`] | a time that is stored, shown, or exchanged with a client |
//! | the steady one | [`SteadyTime`] | a time-out, a heartbeat or a pause |
//!
//! Neither goes back. The broker's time skips ahead when the system's clock is set forward. No client could act in
//! the skipped time, so it must not close a connection or end a lock. The steady clock leaves it out.

use broker::id::Millis;

/// A time of the clock that never skips, in milliseconds. It has a meaning only within one event loop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct SteadyTime(pub u64);

impl SteadyTime {
    #[inline]
    pub fn plus(self, duration_ms: u64) -> SteadyTime {
        SteadyTime(self.0.saturating_add(duration_ms))
    }

    /// The milliseconds since `earlier`, or 0 if that is later.
    #[inline]
    pub fn since(self, earlier: SteadyTime) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Converts between the two clocks. A result is valid until the next skip.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Clocks {
    skipped_ms: u64,
}

impl Clocks {
    #[inline]
    pub fn to_steady(self, at: Millis) -> SteadyTime {
        SteadyTime(at.0.saturating_sub(self.skipped_ms))
    }

    #[inline]
    pub fn to_broker(self, at: SteadyTime) -> Millis {
        Millis(at.0).plus(self.skipped_ms)
    }

    /// The earlier of a deadline on each clock, as the broker's time.
    #[inline]
    pub fn earliest(self, steady: Option<SteadyTime>, broker: Option<Millis>) -> Option<Millis> {
        let steady = steady.map(|at| self.to_broker(at));
        steady.into_iter().chain(broker).min()
    }

    pub(crate) fn skip(&mut self, ms: u64) {
        self.skipped_ms += ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skip_postpones_only_steady_deadlines() {
        let mut clocks = Clocks::default();
        let start = clocks.to_steady(Millis(1_000));
        let (timeout, expiry) = (Some(start.plus(100)), Some(Millis(2_000)));
        assert_eq!(clocks.earliest(timeout, expiry), Some(Millis(1_100)));
        clocks.skip(5_000);
        assert_eq!(clocks.to_steady(Millis(6_000)), start);
        assert_eq!(clocks.earliest(timeout, None), Some(Millis(6_100)));
        assert_eq!(clocks.earliest(timeout, expiry), expiry);
    }
}
