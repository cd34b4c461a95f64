//! The reactor's part of lingering sockets; see [`crate::net::linger`].

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::{Reactor, SHUTDOWN_GRACE, SHUTDOWN_QUIET};
use crate::error::ServerError;
use crate::net::closing::Closing;

impl Reactor {
    /// Lingering sockets count as connections, but are closed when a new connection needs their
    /// place. So are the unauthenticated connections of a network that has more of them.
    pub(super) fn has_room_for_a_connection(&mut self, remote: SocketAddr) -> bool {
        let connections = &self.event_loop.connections;
        // The leader counts relayed clients for its own limit.
        let is_below_limit = connections.count() + self.event_loop.connections.lingering.len()
            < connections.connections_max(&self.lead.config.limits);
        let has_descriptor = self.used_descriptors() < connections.descriptors_max();
        is_below_limit && has_descriptor
            || self.release_oldest()
            || self.close_abandoned()
            || is_below_limit && self.close_newest_waiting()
            || self.displace_stranger(remote)
    }

    fn displace_stranger(&mut self, remote: SocketAddr) -> bool {
        let places = &self.event_loop.connections.places;
        let displaced = places.crowding_out(remote.ip());
        displaced.map(|slot| self.remove_connection(slot)).is_some()
    }

    /// At shutdown, gives peers that are still sending a short time to finish.
    pub(super) fn linger_before_stop(&mut self) -> Result<(), ServerError> {
        let limit = Instant::now() + SHUTDOWN_GRACE;
        loop {
            self.linger();
            let now = Instant::now();
            let [at_hosts, unsent_at_hosts] = self.event_loop.connections.workers.lingering();
            if self.event_loop.connections.lingering.len() + at_hosts == 0 || now >= limit {
                break;
            }
            let wait = match self.event_loop.connections.lingering.has_ready() {
                true => Duration::ZERO,
                false => SHUTDOWN_QUIET.min(limit - now),
            };
            self.poll(Some(wait))?;
            let is_quiet =
                self.events.is_empty() && !self.event_loop.connections.lingering.has_ready();
            if is_quiet
                && !self.event_loop.connections.lingering.has_unsent()
                && unsent_at_hosts == 0
            {
                break;
            }
            self.note_readiness();
        }
        while self.release_oldest() {}
        Ok(())
    }
}
