//! The timer of a connection: limits the handshake, sends keep-alives, closes silent connections,
//! ends pulls that have timed out, and checks blocked sends.

use broker::id::Millis;
use openwire::Negotiated;

/// While the connection is not read, or its peer does not read, the limit is this many times longer.
const UNREAD_FACTOR: u64 = 4;
/// About 35 years.
const NEVER_MS: u64 = 1 << 40;

#[derive(Default)]
pub(crate) struct KeepAlive {
    timer: Option<Millis>,
    /// Limit for a silent peer; 0 without keep-alives.
    silence_ms_max: u64,
    /// A keep-alive is sent after this time without output.
    interval_ms: u64,
    last_received: Millis,
    last_sent: Millis,
    /// A silent peer is not closed before this time.
    patient_until: Millis,
    /// When to close a refused connection.
    close_at: Option<Millis>,
}

/// What to do when the timer has expired.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum KeepAliveCheck {
    /// There are no keep-alives, or something else was sent.
    Idle,
    Send,
    /// Nothing was received for this many seconds.
    Silent {
        seconds: u64,
    },
}

impl KeepAlive {
    pub fn new(now: Millis) -> KeepAlive {
        KeepAlive {
            last_received: now,
            last_sent: now,
            ..KeepAlive::default()
        }
    }

    pub fn timer(&self) -> Option<Millis> {
        self.timer
    }

    /// Schedules a check of the connection at this time or earlier.
    pub fn check_at(&mut self, at: Millis) {
        self.timer = Some(self.timer.map_or(at, |known| known.min(at)));
    }

    /// Schedules the close of the connection.
    pub fn close_at(&mut self, at: Millis) {
        self.close_at = Some(at);
        self.check_at(at);
    }

    /// The handshake is over. Starts the keep-alives, if the peers have agreed on them.
    pub fn start(&mut self, agreed: &Negotiated, now: Millis) {
        self.timer = None;
        self.silence_ms_max = u64::try_from(agreed.inactivity_millis_max).unwrap_or(0);
        self.interval_ms = (self.silence_ms_max / 3).max(1);
        if self.silence_ms_max > 0 {
            let delay_ms = u64::try_from(agreed.inactivity_initial_delay_millis).unwrap_or(0);
            // The delay does not hold back our own keep-alives: it may exceed the peer's limit.
            self.patient_until = now.plus(delay_ms);
            self.check_at(now.plus(self.interval_ms));
        }
    }

    /// The same for STOMP, where each direction has its own time, or 0 for none.
    pub fn start_heart_beats(&mut self, interval_ms: u64, silence_ms_max: u64, now: Millis) {
        let or_never = |ms: u64| if ms == 0 { NEVER_MS } else { ms.min(NEVER_MS) };
        (self.interval_ms, self.silence_ms_max) = (or_never(interval_ms), or_never(silence_ms_max));
        let first_ms = self.interval_ms.min(self.silence_ms_max);
        self.timer = (first_ms < NEVER_MS).then(|| now.plus(first_ms));
    }

    pub fn stop(&mut self) {
        self.timer = None;
    }

    pub fn count_input(&mut self, now: Millis) {
        self.last_received = now;
    }

    /// The skipped time does not count as silence, nor for the handshake.
    pub fn time_skipped(&mut self, ms: u64) {
        self.timer = self.timer.map(|at| at.plus(ms));
        self.last_received = self.last_received.plus(ms);
        self.patient_until = self.patient_until.plus(ms);
        self.close_at = self.close_at.map(|at| at.plus(ms));
    }

    pub fn count_output(&mut self, now: Millis) {
        self.last_sent = now;
    }

    /// The timer has expired. Returns whether the connection must be closed.
    pub fn expire(&mut self, now: Millis) -> bool {
        self.timer = None;
        self.close_at.is_some_and(|at| at <= now)
    }

    /// Starts the timer again. `is_reading` is false if silence may not be the peer's fault.
    pub fn check(&mut self, now: Millis, is_reading: bool) -> KeepAliveCheck {
        if let Some(at) = self.close_at {
            self.check_at(at);
        }
        if self.silence_ms_max == 0 {
            return KeepAliveCheck::Idle;
        }
        let silence_ms_max = match is_reading {
            true => self.silence_ms_max,
            false => self.silence_ms_max.saturating_mul(UNREAD_FACTOR),
        };
        let too_late = self.last_received.plus(silence_ms_max.saturating_add(1));
        let too_late = too_late.max(self.patient_until);
        if now >= too_late {
            let seconds = silence_ms_max / 1000;
            return KeepAliveCheck::Silent { seconds };
        }
        let interval_ms = self.interval_ms;
        let is_idle = now.since(self.last_sent) >= interval_ms;
        if is_idle {
            self.last_sent = now;
        }
        let next = self.last_sent.plus(interval_ms).min(too_late);
        self.check_at(next.max(now.plus(1)));
        match is_idle {
            true => KeepAliveCheck::Send,
            false => KeepAliveCheck::Idle,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_peer_gets_keep_alives_until_its_limit() {
        let mut keep_alive = KeepAlive::new(Millis(0));
        let agreed = Negotiated {
            inactivity_millis_max: 30_000,
            inactivity_initial_delay_millis: 10_000,
            ..Negotiated::CANONICAL
        };
        keep_alive.start(&agreed, Millis(0));
        for (at, is_reading, expected) in [
            (10_000, true, KeepAliveCheck::Send),
            (20_000, true, KeepAliveCheck::Send),
            (30_000, true, KeepAliveCheck::Send),
            (30_001, false, KeepAliveCheck::Idle),
            (40_000, false, KeepAliveCheck::Send),
            (50_000, true, KeepAliveCheck::Silent { seconds: 30 }),
        ] {
            assert_eq!(keep_alive.timer(), Some(Millis(at)));
            assert!(!keep_alive.expire(Millis(at)));
            assert_eq!(keep_alive.check(Millis(at), is_reading), expected);
        }
        assert_eq!(keep_alive.timer(), None);
    }

    #[test]
    fn the_initial_delay_postpones_the_close_but_no_keep_alive() {
        let mut keep_alive = KeepAlive::new(Millis(0));
        let agreed = Negotiated {
            inactivity_millis_max: 3000,
            inactivity_initial_delay_millis: 10_000,
            ..Negotiated::CANONICAL
        };
        keep_alive.start(&agreed, Millis(0));
        let mut sent = Vec::new();
        while let Some(at) = keep_alive.timer() {
            keep_alive.expire(at);
            match keep_alive.check(at, true) {
                KeepAliveCheck::Send => sent.push(at.0),
                other => assert_eq!(
                    (at.0, other),
                    (10_000, KeepAliveCheck::Silent { seconds: 3 })
                ),
            }
        }
        assert_eq!(sent, Vec::from_iter((1..10).map(|second| second * 1000)));
    }
}
