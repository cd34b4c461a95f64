//! The timer of a STOMP connection: limits the login, then sends and awaits heart-beats.

use broker::id::Millis;
use gateway::frontend::CloseMode;
use stomp::{HEART_BEAT, StompHeartBeats};

use super::StompAdapter;
use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope};

/// RabbitMQ closes a connection after two to three intervals without input.
const SILENT_INTERVALS: u64 = 3;
/// While output waits, the server may not read the socket. The limit is then this many times longer.
const UNREAD_FACTOR: u64 = 4;
/// About 35 years.
const NEVER_MS: u64 = 1 << 40;

pub(super) struct StompLiveness {
    timer: Option<Millis>,
    /// A heart-beat is sent after this time without output.
    idle_ms_max: u64,
    silence_ms_max: u64,
    last_received: Millis,
    last_sent: Millis,
}

impl StompLiveness {
    pub fn new(now: Millis, login_limit_ms: u64) -> StompLiveness {
        StompLiveness {
            timer: Some(now.plus(login_limit_ms.min(NEVER_MS))),
            idle_ms_max: NEVER_MS,
            silence_ms_max: NEVER_MS,
            last_received: now,
            last_sent: now,
        }
    }

    /// Starts the heart-beats that a client asks for. Returns the server's header, in whole seconds as RabbitMQ's.
    pub fn start(&mut self, asked: StompHeartBeats, now: Millis) -> StompHeartBeats {
        let rounded = |ms: u64| {
            if ms == 0 {
                0
            } else {
                (ms - ms % 1000).max(1000)
            }
        };
        let or_never = |ms: u64| if ms == 0 { NEVER_MS } else { ms.min(NEVER_MS) };
        let answer = StompHeartBeats {
            sends_ms: rounded(asked.wants_ms),
            wants_ms: rounded(asked.sends_ms),
        };
        let promised_ms = asked.sends_ms.max(answer.wants_ms);
        self.idle_ms_max = or_never(answer.sends_ms / 2);
        self.silence_ms_max = or_never(promised_ms.saturating_mul(SILENT_INTERVALS));
        (self.last_received, self.last_sent) = (now, now);
        let first_ms = self.idle_ms_max.min(self.silence_ms_max);
        self.timer = (first_ms < NEVER_MS).then(|| now.plus(first_ms));
        answer
    }

    pub fn stop(&mut self) {
        self.timer = None;
    }

    pub fn count_output(&mut self, now: Millis) {
        self.last_sent = now;
    }
}

impl StompAdapter {
    pub fn timer(&self) -> Option<Millis> {
        self.liveness.timer
    }

    pub fn count_input(&mut self, now: Millis) {
        self.liveness.last_received = now;
    }

    /// The skipped time does not count as silence, nor for the login.
    pub fn time_skipped(&mut self, ms: u64) {
        let liveness = &mut self.liveness;
        liveness.timer = liveness.timer.map(|at| at.plus(ms));
        liveness.last_received = liveness.last_received.plus(ms);
    }

    /// Handles the expired timer.
    pub fn on_timer(&mut self, conn: &mut AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        if conn.phase() != AmqpConnectionPhase::Running {
            return self.close(CloseMode::Now, conn, scope);
        }
        let (now, connections) = (scope.cx.now, &mut scope.cx.connections);
        if self.is_held || self.is_disconnecting {
            self.count_input(now);
        }
        let liveness = &mut self.liveness;
        let silence_ms_max = match connections.unsent(conn.session) {
            0 => liveness.silence_ms_max,
            _ => liveness.silence_ms_max * UNREAD_FACTOR,
        };
        if now.since(liveness.last_received) >= silence_ms_max {
            let reason = format!("nothing received for {} s", silence_ms_max / 1000);
            connections.set_end_reason(conn.session, &reason);
            return self.close(CloseMode::Now, conn, scope);
        }
        if now.since(liveness.last_sent) >= liveness.idle_ms_max {
            connections.out(conn.session).extend_from_slice(HEART_BEAT);
            liveness.last_sent = now;
        }
        let next_beat = liveness.last_sent.plus(liveness.idle_ms_max);
        liveness.timer = Some(next_beat.min(liveness.last_received.plus(silence_ms_max)));
    }
}
