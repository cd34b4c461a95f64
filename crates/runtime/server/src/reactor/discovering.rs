//! Connects the front ends with [`Discovery`](crate::net::discovery::Discovery).

use std::time::Instant;

use super::{DISCOVERY, Reactor};

impl Reactor {
    /// Must be called whenever the front ends have been replaced, and when a hold is released.
    pub(super) fn join_multicast_groups(&mut self) {
        let mut groups = self.event_loop.lend_frontends(|event_loop| {
            let frontends = event_loop.frontends.each();
            Vec::from_iter(frontends.flat_map(|frontend| frontend.multicast_groups()))
        });
        if self.is_held {
            groups.clear();
        }
        self.discovery.set_groups(&groups);
    }

    /// Once per turn.
    pub(super) fn keep_discovering(&mut self) {
        if self.discovery.is_idle() || !self.may_serve() {
            return;
        }
        let poll = (self.poll.registry(), DISCOVERY);
        let rules = &self.event_loop.connections.dial_rules;
        for (group, peers) in self.discovery.advance(Instant::now(), poll, rules) {
            self.event_loop.for_each_frontend(|frontend, cx| {
                frontend.peers_discovered(&group, &peers, cx);
            });
            self.event_loop.must_advance = true;
        }
        for complaint in self.discovery.complaints.drain(..) {
            if let Some(suppressed) = self.discovery_log.next_line(self.event_loop.now) {
                tracing::warn!(suppressed, "{complaint}");
            }
        }
    }
}
