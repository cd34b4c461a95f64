//! Passes dials from the front ends to [`Dials`](crate::net::dialling::Dials), and their outcomes back.

use std::time::Instant;

use gateway::bridges::HELD_REASON;
use gateway::dial::{DialFailure, DialFailureKind};

use super::Reactor;
use crate::net::connection_table::DialOrder;
use crate::net::dialling::{DialRequest, DialSurroundings};

impl Reactor {
    /// Once per turn, before the poll: the threads of attempts wake it.
    pub(super) fn keep_dialling(&mut self) {
        let is_idle = self.event_loop.connections.dial_orders.is_empty() && self.dials.is_idle();
        if is_idle || !self.may_serve() {
            return;
        }
        self.take_dial_orders();
        let ended = self.dials.advance(&DialSurroundings {
            now: Instant::now(),
            registry: self.poll.registry(),
            waker: &self.waker,
            rules: &self.event_loop.connections.dial_rules,
            tls: &self.client_tls,
            obstacle: self.dial_obstacle(),
        });
        for (request, outcome) in ended {
            // The front end may have closed it on hearing of another one.
            let is_wanted = self.event_loop.connections.end_dial(request.session);
            match outcome {
                _ if !is_wanted => self.dial_cancelled(&request),
                Ok(dialled) => {
                    let (session, peer) = (request.session, dialled.peer);
                    tracing::debug!(remote = %peer.remote, session = session.0, "connection dialled");
                    self.event_loop.connections.insert_dialled(request, dialled);
                    self.event_loop.opened(session, peer);
                    self.event_loop.must_advance = true;
                }
                Err(failure) => self.dial_failed(&request, failure),
            }
        }
    }

    fn take_dial_orders(&mut self) {
        for order in std::mem::take(&mut self.event_loop.connections.dial_orders) {
            match order {
                DialOrder::Begin(request) => self.dials.add(request),
                DialOrder::Cancel(session) => {
                    if let Some(request) = self.dials.cancel(session) {
                        self.dial_cancelled(&request);
                    }
                }
            }
        }
    }

    /// Running attempts are not counted: the server keeps descriptors in reserve.
    fn dial_obstacle(&self) -> Option<&'static str> {
        let connections = &self.event_loop.connections;
        if self.closures.is_stopped {
            Some("an operator has stopped this node")
        } else if self.topology().hold().is_on() {
            Some(HELD_REASON)
        } else if connections.count() >= self.lead.config.limits.connections.unwrap_or(usize::MAX) {
            Some("this server has as many connections as limits.connections allows")
        } else if self.used_descriptors() >= connections.descriptors_max() {
            Some("this server has as many connections as the limit of open files allows")
        } else {
            None
        }
    }

    fn dial_cancelled(&mut self, request: &DialRequest) {
        let failure = DialFailureKind::Cancelled.at(&request.endpoint, "cancelled");
        self.dial_failed(request, failure);
    }

    fn dial_failed(&mut self, request: &DialRequest, failure: DialFailure) {
        tracing::debug!(session = request.session.0, "{failure}");
        self.event_loop.connections.free(request.slot);
        self.event_loop.dial_failed(request.session, failure);
        // The next turn must not wait: other dials can begin.
        self.event_loop.must_advance = true;
    }
}
