//! The timer of a connection: it limits the handshake, then sends and awaits heartbeats (section 2.4.5).

use broker::id::Millis;

pub(crate) struct IdleTimer {
    timer: Option<Millis>,
    is_open: bool,
    /// How long the client may be silent.
    silence_ms_max: Option<u64>,
    /// How long the server may be silent.
    heartbeat_ms: Option<u64>,
    last_received: Millis,
    last_sent: Millis,
}

/// What to do when the timer has expired.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum IdleVerdict {
    Alive,
    SendHeartbeat,
    Silent { ms: u64 },
    NotOpened,
}

impl IdleTimer {
    pub fn until(handshake_deadline: Millis) -> IdleTimer {
        IdleTimer {
            timer: Some(handshake_deadline),
            is_open: false,
            silence_ms_max: None,
            heartbeat_ms: None,
            last_received: Millis(0),
            last_sent: Millis(0),
        }
    }

    pub fn timer(&self) -> Option<Millis> {
        self.timer
    }

    /// The arguments are the idle time-outs of both sides; 0 is none.
    pub fn start(&mut self, now: Millis, own_ms: u32, peer_ms: u32) {
        self.is_open = true;
        self.silence_ms_max = (own_ms > 0).then_some(own_ms.into());
        self.heartbeat_ms = (peer_ms > 0).then_some(u64::from(peer_ms).div_ceil(2));
        (self.last_received, self.last_sent) = (now, now);
        self.schedule();
    }

    pub fn stop(&mut self) {
        self.timer = None;
    }

    /// Limits the rest of the handshake, if the timer was stopped.
    pub fn limit_again(&mut self, handshake_deadline: Millis) {
        self.timer.get_or_insert(handshake_deadline);
    }

    pub fn count_input(&mut self, now: Millis) {
        self.last_received = now;
    }

    pub fn count_output(&mut self, now: Millis) {
        self.last_sent = now;
    }

    /// The skipped time does not count as silence, nor for the handshake.
    pub fn time_skipped(&mut self, ms: u64) {
        self.timer = self.timer.map(|at| at.plus(ms));
        self.last_received = self.last_received.plus(ms);
    }

    /// Handles the expired timer, and starts it again unless the connection must end.
    pub fn check(&mut self, now: Millis) -> IdleVerdict {
        self.timer = None;
        if !self.is_open {
            return IdleVerdict::NotOpened;
        }
        if let Some(ms) = self
            .silence_ms_max
            .filter(|ms| now.since(self.last_received) >= *ms)
        {
            return IdleVerdict::Silent { ms };
        }
        let is_due = self
            .heartbeat_ms
            .is_some_and(|ms| now.since(self.last_sent) >= ms);
        if is_due {
            self.last_sent = now;
        }
        self.schedule();
        if is_due {
            IdleVerdict::SendHeartbeat
        } else {
            IdleVerdict::Alive
        }
    }

    fn schedule(&mut self) {
        let silent = self.silence_ms_max.map(|ms| self.last_received.plus(ms));
        let heartbeat = self.heartbeat_ms.map(|ms| self.last_sent.plus(ms));
        self.timer = silent.into_iter().chain(heartbeat).min();
    }
}
