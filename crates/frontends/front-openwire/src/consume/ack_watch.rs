//! Ends consumers that hold messages and acknowledge none, like ActiveMQ's `abortSlowAckConsumerStrategy`.
//!
//! The connection's timer samples each consumer, so a message costs no reading of the clock.

use gateway::clock::SteadyTime;
use gateway::frontend::CloseMode;
use jms::policy::SlowAckPolicy;
use openwire::{ConsumerControl, OpenwireCommand};

use super::requeue::LastDelivered;
use crate::connection::OpenwireConnection;
use crate::wire::scope::OpenwireScope;

/// The time between two samples. It is also the time that a client has to close the consumer by itself.
const SAMPLE_MS: u64 = 1_000;
const TOO_SLOW: &str =
    "a consumer has acknowledged nothing for longer than its policy's slow_ack_timeout";

pub(crate) struct AckWatch {
    policy: SlowAckPolicy,
    state: AckState,
}

#[derive(Clone, Copy)]
enum AckState {
    Active,
    /// Every sample since this time has found messages and no acknowledgement.
    Silent(SteadyTime),
    /// The client was told at this time to close the consumer.
    Told(SteadyTime),
}

impl AckWatch {
    pub fn start(policy: SlowAckPolicy, scope: &mut OpenwireScope<'_, '_>) -> AckWatch {
        scope.wire.liveness.check_in(SAMPLE_MS, scope.cx);
        let state = AckState::Active;
        AckWatch { policy, state }
    }

    pub fn acknowledged(&mut self) {
        if let AckState::Silent(_) = self.state {
            self.state = AckState::Active;
        }
    }
}

impl OpenwireConnection {
    /// Must be called when the timer has expired. `is_reading` is false if acknowledgements may be waiting unread.
    pub fn end_slow_consumers(&mut self, is_reading: bool, scope: &mut OpenwireScope<'_, '_>) {
        let (now, mut overdue) = (scope.cx.steady_now(), Vec::new());
        for (key, consumer) in self.consumers.iter_mut() {
            let Some(watch) = &mut consumer.ack_watch else {
                continue;
            };
            scope.wire.liveness.check_at(now.plus(SAMPLE_MS));
            watch.state = match watch.state {
                AckState::Told(at) => {
                    overdue.extend((now.since(at) >= SAMPLE_MS).then_some(key));
                    continue;
                }
                AckState::Active | AckState::Silent(_)
                    if !is_reading || consumer.dispatched.len() == 0 =>
                {
                    AckState::Active
                }
                AckState::Active => AckState::Silent(now),
                AckState::Silent(at) if now.since(at) < watch.policy.timeout_ms => continue,
                // STOMP has no frame that ends one subscription.
                AckState::Silent(_)
                    if watch.policy.closes_connection || scope.wire.stomp.is_some() =>
                {
                    scope.explain_close(TOO_SLOW);
                    return scope.end_connection(TOO_SLOW, CloseMode::AfterFlush);
                }
                AckState::Silent(_) => {
                    scope.send(&OpenwireCommand::ConsumerControl(ConsumerControl {
                        consumer_id: Some(consumer.id.clone()),
                        close: true,
                        ..ConsumerControl::default()
                    }));
                    AckState::Told(now)
                }
            };
        }
        for key in overdue {
            self.close_consumer(key, LastDelivered::Unknown, scope);
        }
    }
}
