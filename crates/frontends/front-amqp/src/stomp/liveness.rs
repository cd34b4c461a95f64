//! The timer of a STOMP connection: limits the login, then sends and awaits heart-beats.

use gateway::clock::SteadyTime;
use gateway::frontend::CloseMode;
use gateway::shell::LivenessCheck;
use stomp::{HEART_BEAT, StompHeartBeats};

use super::StompAdapter;
use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope};

/// RabbitMQ closes a connection after two to three intervals without input.
const SILENT_INTERVALS: u64 = 3;
/// While output waits, the server may not read the socket. The limit is then this many times longer.
const UNREAD_FACTOR: u64 = 4;

impl StompAdapter {
    /// Starts the heart-beats that a client asks for. Returns the server's header, in whole seconds as RabbitMQ's.
    pub fn start_beats(&mut self, asked: StompHeartBeats, now: SteadyTime) -> StompHeartBeats {
        let rounded = |ms: u64| {
            if ms == 0 {
                0
            } else {
                (ms - ms % 1000).max(1000)
            }
        };
        let answer = StompHeartBeats {
            sends_ms: rounded(asked.wants_ms),
            wants_ms: rounded(asked.sends_ms),
        };
        let promised_ms = asked.sends_ms.max(answer.wants_ms);
        self.silence_ms_max = promised_ms.saturating_mul(SILENT_INTERVALS);
        let beat_ms = answer.sends_ms / 2;
        self.liveness.start(now, beat_ms, self.silence_ms_max);
        answer
    }

    /// Handles the expired timer.
    pub fn on_timer(&mut self, conn: &mut AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        if conn.phase() != AmqpConnectionPhase::Running {
            return self.close(CloseMode::Now, conn, scope);
        }
        if self.is_held || self.is_disconnecting {
            self.liveness.count_input(scope.cx);
        }
        let (now, connections) = (scope.cx.steady_now(), &mut scope.cx.connections);
        let silence_ms_max = match connections.unsent(conn.session) {
            0 => self.silence_ms_max,
            _ => self.silence_ms_max.saturating_mul(UNREAD_FACTOR),
        };
        match self.liveness.check(now, silence_ms_max) {
            LivenessCheck::Alive => {}
            LivenessCheck::SendHeartbeat => connections.out(conn.session).extend(HEART_BEAT),
            LivenessCheck::Silent => {
                let reason = format!("nothing received for {} s", silence_ms_max / 1000);
                connections.set_end_reason(conn.session, &reason);
                self.close(CloseMode::Now, conn, scope);
            }
        }
    }
}
