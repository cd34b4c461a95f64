//! The timer of a connection: limits the handshake, then sends and awaits heartbeats.

use amqp::encode;
use gateway::frontend::CloseMode;
use gateway::shell::LivenessCheck;

use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope};

impl AmqpConnection {
    /// A heartbeat follows the last output after half the interval: some clients give up after one interval of silence.
    pub fn start_heartbeats(&mut self, scope: &AmqpScope<'_, '_>) {
        let half_ms = u64::from(self.tuning.heartbeat_s) * 500;
        self.liveness.start(scope.cx.steady_now(), half_ms, 0);
    }

    /// Handles the expired timer.
    pub fn on_timer(&mut self, scope: &mut AmqpScope<'_, '_>) {
        match self.phase() {
            AmqpConnectionPhase::Greeting
            | AmqpConnectionPhase::Starting
            | AmqpConnectionPhase::Securing
            | AmqpConnectionPhase::Authenticating
            | AmqpConnectionPhase::Tuning
            | AmqpConnectionPhase::Opening => self.drop_now(scope),
            AmqpConnectionPhase::Running => {
                let (now, seconds) = (scope.cx.steady_now(), u64::from(self.tuning.heartbeat_s));
                // Silence has no timer of its own: it is noticed when a heartbeat is due.
                if now.since(self.liveness.last_input) > 2000 * seconds {
                    let reason = format!("no heartbeat for {seconds} s");
                    scope.cx.connections.set_end_reason(self.session, &reason);
                    self.drop_now(scope);
                } else if self.liveness.check(now, 0) == LivenessCheck::SendHeartbeat {
                    encode::heartbeat(scope.cx.connections.out(self.session));
                }
            }
            AmqpConnectionPhase::Closing | AmqpConnectionPhase::Closed => self.liveness.stop(),
        }
    }

    fn drop_now(&mut self, scope: &mut AmqpScope<'_, '_>) {
        self.liveness.stop();
        self.enter(AmqpConnectionPhase::Closed);
        scope.cx.connections.close(self.session, CloseMode::Now);
    }
}
