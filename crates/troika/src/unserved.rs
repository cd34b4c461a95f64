//! Closes the clients of a protocol that has a port and no front end.

use broker::event::Event;
use broker::id::{Millis, SessionId};
use broker::topology::TopologyFact;
use gateway::frontend::{Context, Frontend, Peer};
use gateway::operated::OperatedFrontend;

pub struct UnservedFrontend;

impl OperatedFrontend for UnservedFrontend {}

impl Frontend for UnservedFrontend {
    fn opened(&mut self, session: SessionId, _: Peer, cx: &mut Context<'_>) {
        self.disconnect(session, "its protocol is not served", cx);
    }

    fn received(&mut self, _: SessionId, bytes: &[u8], _: &mut Context<'_>) -> usize {
        bytes.len()
    }

    fn event(&mut self, _: Event, _: &mut Context<'_>) {}

    fn topology_changed(&mut self, _: &TopologyFact, _: &mut Context<'_>) {}

    fn closed(&mut self, _: SessionId, _: &mut Context<'_>) {}

    fn tick(&mut self, _: &mut Context<'_>) {}

    fn deadline(&self) -> Option<Millis> {
        None
    }

    fn finish(&mut self, _: &mut Context<'_>) {}
}
