//! The sends that wait for the [rate](gateway::publish_rates) of their virtual host or their user.
//!
//! They are set aside, so that the pulls, acknowledgements and heartbeats of the connection go on. A client gives up
//! after 3 s, and would not know whether its message is stored. So a send waits only briefly, and is then refused with
//! RocketMQ's answer for flow control. A one-way send cannot be refused: it waits without a limit, and the socket is
//! not read meanwhile.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::id::NamespaceId;
use declarations::rocketmq::error::RocketmqError;
use gateway::access::User;
use gateway::clock::SteadyTime;
use gateway::shell::Liveness;
use remoting::ResponseCode;

use super::held::WaitingSend;
use crate::connection::{Request, RocketmqScope};

/// The three attempts of a producer end within its 3 s.
const WAIT_MS_MAX: u64 = 900;
/// Waits end at multiples of this time. So a flood gets its refusals in batches, and not with a turn and a write each.
const REFUSAL_STEP_MS: u64 = 20;
/// Once the waiting sends of a connection have this size, further ones are refused at once.
const BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
pub(crate) struct SlowedSends {
    sends: VecDeque<SlowedSend>,
    bytes: usize,
    one_way_count: usize,
    /// The first send has its turn, and is being executed again.
    pub is_resuming: bool,
}

struct SlowedSend {
    send: WaitingSend,
    namespace: NamespaceId,
    user: Option<Arc<str>>,
    refused_at: SteadyTime,
}

fn refusal() -> RocketmqError {
    let remark = "broker busy, start flow control for a while: \
                  the virtual host or the user has reached its publish rate";
    RocketmqError::new(ResponseCode::SystemBusy, remark)
}

impl RocketmqScope<'_, '_> {
    /// A connection can have several users, so this depends on the request.
    #[inline]
    fn has_publish_rate(&self) -> bool {
        self.cx.topology.has_publish_rates() && {
            let user = self.caller.identity.user().map(User::id);
            self.cx.has_publish_rate(self.cx.names.namespace(), user)
        }
    }

    #[inline]
    pub fn count_publish(&self, bytes: usize) {
        if self.has_publish_rate() {
            self.cx.count_publish(self.caller.session, 1, bytes);
        }
    }
}

impl SlowedSends {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.sends.is_empty()
    }

    #[inline]
    pub fn holds_input(&self) -> bool {
        self.one_way_count > 0
    }

    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether the send is set aside.
    #[inline]
    pub fn delay(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<bool, RocketmqError> {
        if self.is_empty() && !scope.cx.topology.has_publish_rates() {
            return Ok(false);
        }
        self.delay_if_limited(request, scope)
    }

    #[cold]
    fn delay_if_limited(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<bool, RocketmqError> {
        let is_limited = scope.has_publish_rate();
        let (responder, cx) = (request.responder, &mut *scope.cx);
        let (session, namespace) = (responder.session, cx.names.namespace());
        let user = scope.caller.identity.user();
        let id = user.map(User::id);
        // The sends of one user keep their order when its limit ends.
        let is_own = |it: &SlowedSend| it.user.as_ref() == id;
        if !is_limited && !self.sends.back().is_some_and(is_own) {
            return Ok(false);
        }
        if self.is_resuming || self.is_empty() && cx.may_publish_as(session, namespace, id) {
            return Ok(false);
        }
        if responder.oneway {
            self.one_way_count += 1;
            cx.connections.pause_reading(session);
        } else if self.bytes >= BYTES_MAX {
            return Err(refusal());
        } else if self.is_empty() {
            // That read sets the timer.
            cx.continue_later(session, user);
        }
        let frame = request.frame.to_vec();
        let latest = cx.steady_now().plus(WAIT_MS_MAX).0;
        self.bytes += frame.len();
        self.sends.push_back(SlowedSend {
            send: WaitingSend { responder, frame },
            namespace,
            user: id.cloned(),
            refused_at: SteadyTime(latest - latest % REFUSAL_STEP_MS),
        });
        Ok(true)
    }

    /// The next send that may be executed. Refuses those that have waited too long, and sets the timer for the next.
    pub fn next(
        &mut self,
        liveness: &mut Liveness,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Option<WaitingSend> {
        let cx = &mut *scope.cx;
        loop {
            let first = self.sends.front()?;
            let (responder, session) = (first.send.responder, first.send.responder.session);
            if cx.is_turn_over() {
                cx.continue_later(session, scope.caller.identity.user());
                return None;
            }
            let may_go = cx.may_publish_as(session, first.namespace, first.user.as_ref());
            if !may_go && responder.oneway {
                return None;
            }
            if !may_go && cx.steady_now() < first.refused_at {
                liveness.check_at(first.refused_at);
                return None;
            }
            let send = self.sends.pop_front()?.send;
            self.bytes -= send.frame.len();
            self.one_way_count -= usize::from(responder.oneway);
            if responder.oneway && !self.holds_input() {
                cx.connections.resume_reading(session);
            }
            if may_go {
                return Some(send);
            }
            responder.refuse(&refusal(), cx);
        }
    }
}
