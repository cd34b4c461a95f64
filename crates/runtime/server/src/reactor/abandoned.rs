//! Ends the connections whose clients have closed them while they were blocked: see `connection_table/held.rs`.

use std::time::Instant;

use broker::limits_met::Limit;

use super::Reactor;
use crate::net::closing::Closing;

const ABANDONED: Limit = Limit::fixed("wait of a blocked publisher that has closed its socket");

impl Reactor {
    #[inline]
    pub(super) fn held_deadline(&self) -> Option<Instant> {
        let connections = &self.event_loop.connections;
        (connections.has_held() || self.event_loop.has_upload_line())
            .then(|| connections.next_held_sweep())
    }

    #[inline]
    pub(super) fn sweep_held(&mut self) {
        if self.held_deadline().is_some_and(|at| at <= Instant::now()) {
            let uploads = self.event_loop.waiting_uploads();
            let (table, rates) = (&mut self.event_loop.connections, &self.event_loop.rates);
            let is_slowed = |session| rates.borrow().is_in_line(session);
            for session in table.sweep_held(Instant::now(), uploads, is_slowed) {
                self.topology().limit_met(session, ABANDONED);
            }
        }
    }

    /// Makes room for a new client. `false`: no connection is abandoned.
    pub(super) fn close_abandoned(&mut self) -> bool {
        let Some((slot, session)) = self.event_loop.connections.take_abandoned() else {
            return false;
        };
        self.topology().limit_met(session, ABANDONED);
        self.remove_connection(slot);
        true
    }
}
