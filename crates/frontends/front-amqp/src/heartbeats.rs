//! The timer of a connection: limits the handshake, then sends and awaits heartbeats.

use amqp::encode;
use broker::id::Millis;
use gateway::frontend::CloseMode;

use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope};

pub(crate) struct AmqpHeartbeats {
    timer: Option<Millis>,
    /// Half the heartbeat interval; 0 without heartbeats.
    half_interval_ms: u64,
    last_received: Millis,
    last_sent: Millis,
}

/// What to do when the timer has expired.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HeartbeatCheck {
    /// There are no heartbeats, or something else was sent.
    Idle,
    Send,
    /// Nothing was received for this many seconds.
    Silent {
        seconds: u64,
    },
}

impl AmqpHeartbeats {
    /// Starts with the time limit of the handshake.
    pub fn new(now: Millis, handshake_limit_ms: u64) -> AmqpHeartbeats {
        AmqpHeartbeats {
            timer: Some(now.plus(handshake_limit_ms)),
            half_interval_ms: 0,
            last_received: now,
            last_sent: now,
        }
    }

    pub fn timer(&self) -> Option<Millis> {
        self.timer
    }

    /// Starts the heartbeats; without them if the interval is 0.
    pub fn start(&mut self, now: Millis, interval_s: u16) {
        self.half_interval_ms = u64::from(interval_s) * 500;
        self.last_sent = now;
        self.timer = (self.half_interval_ms > 0).then(|| now.plus(self.half_interval_ms));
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
    }

    pub fn count_output(&mut self, now: Millis) {
        self.last_sent = now;
    }

    /// Handles the expired timer and starts it again. A heartbeat follows the last output after half the interval:
    /// some clients give up after one interval of silence.
    pub fn check(&mut self, now: Millis) -> HeartbeatCheck {
        let half = self.half_interval_ms;
        if half == 0 {
            self.timer = None;
            return HeartbeatCheck::Idle;
        }
        let is_due = now.since(self.last_sent) >= half;
        if is_due {
            self.last_sent = now;
        }
        self.timer = Some(self.last_sent.plus(half));
        if now.since(self.last_received) > 4 * half {
            let seconds = 2 * half / 1000;
            return HeartbeatCheck::Silent { seconds };
        }
        match is_due {
            true => HeartbeatCheck::Send,
            false => HeartbeatCheck::Idle,
        }
    }
}

impl AmqpConnection {
    /// Handles the expired timer.
    pub fn on_timer(&mut self, scope: &mut AmqpScope<'_, '_>) {
        match self.phase() {
            AmqpConnectionPhase::Greeting
            | AmqpConnectionPhase::Starting
            | AmqpConnectionPhase::Securing
            | AmqpConnectionPhase::Authenticating
            | AmqpConnectionPhase::Tuning
            | AmqpConnectionPhase::Opening => self.drop_now(scope),
            AmqpConnectionPhase::Running => match self.heartbeats.check(scope.cx.now) {
                HeartbeatCheck::Idle => {}
                HeartbeatCheck::Send => {
                    encode::heartbeat(scope.cx.connections.out(self.session));
                }
                HeartbeatCheck::Silent { seconds } => {
                    let reason = format!("no heartbeat for {seconds} s");
                    scope.cx.connections.set_end_reason(self.session, &reason);
                    self.drop_now(scope);
                }
            },
            AmqpConnectionPhase::Closing | AmqpConnectionPhase::Closed => self.heartbeats.stop(),
        }
    }

    fn drop_now(&mut self, scope: &mut AmqpScope<'_, '_>) {
        self.heartbeats.stop();
        self.enter(AmqpConnectionPhase::Closed);
        scope.cx.connections.close(self.session, CloseMode::Now);
    }
}
