//! Ends consumers that hold messages and acknowledge none, like ActiveMQ's `abortSlowAckConsumerStrategy`.
//!
//! The connection's timer samples each consumer, so a message costs no reading of the clock.

use gateway::clock::SteadyTime;
use gateway::frontend::CloseMode;
use jms::policy::SlowAckPolicy;
use openwire::{ConsumerControl, ConsumerId, OpenwireCommand};

use super::requeue::LastDelivered;
use crate::connection::OpenwireConnection;
use crate::wire::scope::OpenwireScope;

/// The time between two samples. It is also the time that a client has to close the consumer by itself.
const SAMPLE_MS: u64 = 1_000;
const TOO_SLOW: &str =
    "a consumer has acknowledged nothing for longer than its policy's slow_ack_timeout";

#[derive(Clone, Copy)]
pub(crate) enum AckWatch {
    Active(SlowAckPolicy),
    /// Every sample since this time has found messages and no acknowledgement.
    Silent(SlowAckPolicy, SteadyTime),
    /// The client was told at this time to close the consumer.
    Told(SteadyTime),
}

impl AckWatch {
    pub fn start(policy: SlowAckPolicy, scope: &mut OpenwireScope<'_, '_>) -> AckWatch {
        scope.wire.liveness.check_in(SAMPLE_MS, scope.cx);
        AckWatch::Active(policy)
    }

    /// Asks the client to close a consumer. If it does not, the server does.
    pub fn tell(consumer: &ConsumerId, scope: &mut OpenwireScope<'_, '_>) -> AckWatch {
        scope.send(&OpenwireCommand::ConsumerControl(ConsumerControl {
            consumer_id: Some(consumer.clone()),
            close: true,
            ..ConsumerControl::default()
        }));
        let now = scope.cx.steady_now();
        scope.wire.liveness.check_at(now.plus(SAMPLE_MS));
        AckWatch::Told(now)
    }

    pub fn is_told(&self) -> bool {
        matches!(self, AckWatch::Told(_))
    }

    pub fn acknowledged(&mut self) {
        if let AckWatch::Silent(policy, _) = *self {
            *self = AckWatch::Active(policy);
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
            **watch = match **watch {
                AckWatch::Told(at) => {
                    overdue.extend((now.since(at) >= SAMPLE_MS).then_some(key));
                    continue;
                }
                AckWatch::Active(policy) | AckWatch::Silent(policy, _)
                    if !is_reading || consumer.dispatched.len() == 0 =>
                {
                    AckWatch::Active(policy)
                }
                AckWatch::Active(policy) => AckWatch::Silent(policy, now),
                AckWatch::Silent(policy, at) if now.since(at) < policy.timeout_ms => continue,
                // STOMP has no frame that ends one subscription.
                AckWatch::Silent(policy, _)
                    if policy.closes_connection || scope.wire.stomp.is_some() =>
                {
                    scope.explain_close(TOO_SLOW);
                    return scope.end_connection(TOO_SLOW, CloseMode::AfterFlush);
                }
                AckWatch::Silent(..) => AckWatch::tell(&consumer.id, scope),
            };
        }
        for key in overdue {
            self.close_consumer(key, LastDelivered::Unknown, scope);
        }
    }
}
