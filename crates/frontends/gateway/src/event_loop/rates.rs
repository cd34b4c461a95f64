//! Passes the requests and grants of [publish rates](crate::publish_rates) between sessions, workers and the core.

use broker::id::SessionId;
use broker::work::{TURN, cost};

use super::{AccessControl, ConnectionBuffers, Engine, EventLoop};
use crate::publish_rates::{RateGrant, RateRequest};

impl<E: Engine, C: ConnectionBuffers, A: AccessControl> EventLoop<E, C, A> {
    /// What a worker must send to the core. Must be called after each turn.
    pub fn take_rate_requests(&mut self) -> Vec<RateRequest> {
        self.rates.get_mut().take_unsent()
    }

    /// The core gets the request of a worker.
    pub fn rate_requested(&mut self, request: RateRequest) {
        let (rates, topology) = (self.rates.get_mut(), self.engine.topology());
        if let Some(grant) = rates.request(request, topology, self.now) {
            self.connections.grant_served(grant);
        }
    }

    /// Continues the session, here or at its worker.
    pub fn rate_granted(&mut self, grant: RateGrant) {
        let session = grant.session;
        if self.rates.get_mut().accept(grant, self.now) {
            // The end of the socket must not overtake the input that has waited.
            if self.connections.is_read_paused(session) {
                self.interrupt(session);
            }
            self.with_frontend(session, |it, cx| it.rate_granted(session, cx));
        } else {
            self.connections.grant_served(grant);
        }
    }

    #[cold]
    pub(super) fn grant_due_rates(&mut self) {
        let share = self.work().share_of(TURN);
        while !self.work().has_used(share)
            && let Some(grant) = (self.rates.get_mut()).next_grant(self.engine.topology(), self.now)
        {
            self.work().charge(cost::WRITE);
            self.rate_granted(grant);
        }
    }

    /// A connection is about to end, which drops what its front end has not taken. So its input waits for no rate any
    /// more. Returns whether the socket must wait for the input that was read before.
    #[cold]
    pub fn free_last_input(&mut self, session: SessionId) -> bool {
        let must_wait = self.rates.get_mut().exempt(session);
        if must_wait {
            self.interrupt(session);
            self.with_frontend(session, |it, cx| it.rate_granted(session, cx));
        }
        must_wait
    }
}
