//! Logs the limits that were met in this turn, in any role.

use gateway::event_loop::ConnectionBuffers;

use super::Reactor;
use crate::logs::limits;

impl Reactor {
    pub(super) fn report_limits(&self) {
        let (topology, now) = (self.event_loop.engine.topology(), self.event_loop.now);
        if !topology.limits_met().has_news(now) {
            return;
        }
        for met in topology.limits_met().take_news(now) {
            let connections = &self.event_loop.connections;
            let peer = met
                .party
                .session
                .and_then(|id| connections.describe(id)?.peer);
            limits::warn(&met, peer.map(|(remote, _)| remote), topology);
        }
    }
}
