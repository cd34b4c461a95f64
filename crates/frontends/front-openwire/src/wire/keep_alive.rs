//! How long the peer of a connection may be silent.

use gateway::clock::SteadyTime;
use gateway::shell::{Liveness, LivenessCheck};
use openwire::Negotiated;

/// While the connection is not read, or its peer does not read, the limit is this many times longer.
const UNREAD_FACTOR: u64 = 4;

#[derive(Default)]
pub(crate) struct KeepAlive {
    /// Limit for a silent peer; 0 for none.
    pub silence_ms_max: u64,
    /// A silent peer is not closed before this time.
    patient_until: SteadyTime,
    /// When to close a refused connection.
    pub close_at: Option<SteadyTime>,
}

impl KeepAlive {
    /// The handshake is over. Starts the keep-alives, if the peers have agreed on them.
    pub fn start(agreed: &Negotiated, liveness: &mut Liveness, now: SteadyTime) -> KeepAlive {
        let silence_ms_max = u64::try_from(agreed.inactivity_millis_max).unwrap_or(0);
        let delay_ms = u64::try_from(agreed.inactivity_initial_delay_millis).unwrap_or(0);
        // The delay does not hold back our own keep-alives: it may exceed the peer's limit.
        let interval_ms = (silence_ms_max / 3).max(1).min(silence_ms_max);
        liveness.start(now, interval_ms, silence_ms_max);
        KeepAlive {
            silence_ms_max,
            patient_until: now.plus(delay_ms),
            close_at: None,
        }
    }

    /// `is_reading` is false if silence may not be the peer's fault.
    pub fn limit_ms(&self, is_reading: bool) -> u64 {
        let factor = if is_reading { 1 } else { UNREAD_FACTOR };
        self.silence_ms_max.saturating_mul(factor)
    }

    /// Starts the timer again.
    pub fn check(&self, timer: &mut Liveness, now: SteadyTime, is_reading: bool) -> LivenessCheck {
        if let Some(at) = self.close_at {
            timer.check_at(at);
        }
        let patience_ms = self.patient_until.since(timer.last_input);
        let too_long_ms = match self.limit_ms(is_reading) {
            0 => 0,
            ms => ms.saturating_add(1).max(patience_ms),
        };
        timer.check(now, too_long_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_peer_gets_keep_alives_until_its_limit() {
        let mut liveness = Liveness::default();
        let agreed = Negotiated {
            inactivity_millis_max: 30_000,
            inactivity_initial_delay_millis: 10_000,
            ..Negotiated::CANONICAL
        };
        let keep_alive = KeepAlive::start(&agreed, &mut liveness, SteadyTime(0));
        for (at, is_reading, expected) in [
            (10_000, true, LivenessCheck::SendHeartbeat),
            (20_000, true, LivenessCheck::SendHeartbeat),
            (30_000, true, LivenessCheck::SendHeartbeat),
            (30_001, false, LivenessCheck::Alive),
            (40_000, false, LivenessCheck::SendHeartbeat),
            (50_000, true, LivenessCheck::Silent),
        ] {
            assert_eq!(liveness.timer, Some(SteadyTime(at)));
            assert_eq!(keep_alive.close_at, None);
            assert_eq!(
                keep_alive.check(&mut liveness, SteadyTime(at), is_reading),
                expected
            );
        }
        assert_eq!(liveness.timer, None);
        assert_eq!(keep_alive.limit_ms(true), 30_000);
    }

    #[test]
    fn the_initial_delay_postpones_the_close_but_no_keep_alive() {
        let mut liveness = Liveness::default();
        let agreed = Negotiated {
            inactivity_millis_max: 3000,
            inactivity_initial_delay_millis: 10_000,
            ..Negotiated::CANONICAL
        };
        let keep_alive = KeepAlive::start(&agreed, &mut liveness, SteadyTime(0));
        let mut sent = Vec::new();
        while let Some(at) = liveness.timer {
            match keep_alive.check(&mut liveness, at, true) {
                LivenessCheck::SendHeartbeat => sent.push(at.0),
                other => assert_eq!((at.0, other), (10_000, LivenessCheck::Silent)),
            }
        }
        assert_eq!(keep_alive.limit_ms(true), 3000);
        assert_eq!(sent, Vec::from_iter((1..10).map(|second| second * 1000)));
    }
}
