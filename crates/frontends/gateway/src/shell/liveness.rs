//! The timer of a connection: it limits the handshake, then sends and awaits heartbeats.
//!
//! Traffic does not move the timer. When it is due, it is set again from the last input and output.

use crate::clock::SteadyTime;
use crate::frontend::Context;

/// In the year 2527. Peers choose their intervals, and no timer may overflow a clock of the system.
const NEVER: SteadyTime = SteadyTime(1 << 44);

#[derive(Default)]
pub struct Liveness {
    pub timer: Option<SteadyTime>,
    pub last_input: SteadyTime,
    last_output: SteadyTime,
    /// A heartbeat follows the last output after this time; 0 for none.
    heartbeat_ms: u64,
}

/// What to do when the timer is due.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LivenessCheck {
    Alive,
    SendHeartbeat,
    /// The peer has been silent for too long. The connection must close.
    Silent,
}

impl Liveness {
    /// Begins with the time limit of the handshake.
    pub fn new(handshake_ms: u64, cx: &Context<'_>) -> Liveness {
        let mut liveness = Liveness::default();
        liveness.check_in(handshake_ms, cx);
        liveness
    }

    /// Makes the timer due at this time or earlier.
    pub fn check_at(&mut self, at: SteadyTime) {
        self.timer = Some(self.timer.unwrap_or(NEVER).min(at));
    }

    /// Makes the timer due after `ms` or earlier.
    pub fn check_in(&mut self, ms: u64, cx: &Context<'_>) {
        self.check_at(cx.steady_now().plus(ms));
    }

    pub fn stop(&mut self) {
        self.timer = None;
    }

    /// Replaces the limit of the handshake with heartbeats. Each duration is 0 for none.
    pub fn start(&mut self, now: SteadyTime, heartbeat_ms: u64, silence_ms_max: u64) {
        (self.timer, self.heartbeat_ms) = (None, heartbeat_ms);
        (self.last_input, self.last_output) = (now, now);
        self.check(now, silence_ms_max);
    }

    #[inline]
    pub fn count_input(&mut self, cx: &Context<'_>) {
        self.last_input = cx.steady_now();
    }

    #[inline]
    pub fn count_output(&mut self, cx: &Context<'_>) {
        self.last_output = cx.steady_now();
    }

    /// Sets a timer that was due again, unless the peer has been silent for `silence_ms_max`, which is 0 for no limit.
    pub fn check(&mut self, now: SteadyTime, silence_ms_max: u64) -> LivenessCheck {
        self.timer.take_if(|at| *at <= now);
        if silence_ms_max > 0 {
            if now.since(self.last_input) >= silence_ms_max {
                return LivenessCheck::Silent;
            }
            self.check_at(self.last_input.plus(silence_ms_max));
        }
        let mut check = LivenessCheck::Alive;
        if self.heartbeat_ms > 0 {
            if now.since(self.last_output) >= self.heartbeat_ms {
                (self.last_output, check) = (now, LivenessCheck::SendHeartbeat);
            }
            self.check_at(self.last_output.plus(self.heartbeat_ms));
        }
        check
    }
}

/// Rounds a timer up to 100 ms, so that those of many connections share one turn.
pub fn coarse(at: SteadyTime) -> SteadyTime {
    SteadyTime(at.0.next_multiple_of(100))
}

#[cfg(test)]
mod tests {
    use super::LivenessCheck::{Alive, SendHeartbeat, Silent};
    use super::*;

    #[test]
    fn traffic_postpones_the_heartbeat_and_the_close() {
        let mut liveness = Liveness::default();
        liveness.start(SteadyTime(0), 10, 25);
        (liveness.last_input, liveness.last_output) = (SteadyTime(2), SteadyTime(4));
        let next = || liveness.timer.map(|at| (at.0, liveness.check(at, 25)));
        assert_eq!(
            Vec::from_iter(std::iter::from_fn(next)),
            [
                (10, Alive),
                (14, SendHeartbeat),
                (24, SendHeartbeat),
                (27, Silent)
            ]
        );
    }

    #[test]
    fn a_connection_without_heartbeats_has_no_timer_after_its_handshake() {
        let mut liveness = Liveness::default();
        liveness.check_at(SteadyTime(100));
        liveness.start(SteadyTime(5), 0, 0);
        assert_eq!(liveness.timer, None);
    }
}
