//! The server's event loop without front ends. Tests push commands and read its internal events.

use broker::command_batch::CommandBatch;
use broker::id::{Millis, SessionId};
use broker::padded_bytes::PaddedBytes;
use broker::topology::Topology;
use gateway::access::{Access, Credentials, Denied, User};
use gateway::event_loop::{AccessControl, ConnectionBuffers, EventLoop};
use gateway::frontend::{CloseMode, Connections, Peer};
use gateway::frontends::Frontends;
use gateway::output_budget::OutputBudget;

use crate::BrokerEngine;

pub(crate) type TestEventLoop = EventLoop<BrokerEngine, NoConnections, NoLogins>;

pub(crate) fn event_loop(engine: BrokerEngine, now: Millis) -> TestEventLoop {
    let mut event_loop =
        EventLoop::new(engine, NoConnections, Frontends::default(), NoLogins, || 0);
    event_loop.now = now;
    event_loop
}

pub(crate) struct NoLogins;

impl AccessControl for NoLogins {
    fn access<'a>(&'a self, _: &'a Topology, _: Millis) -> impl Access + 'a {
        NoLogins
    }
}

impl Access for NoLogins {
    fn authenticate(&self, _: &Peer, _: Credentials<'_>) -> Result<User, Denied> {
        Err(Denied::default())
    }

    fn anonymous(&self, _: &Peer) -> Option<User> {
        None
    }

    fn has_signing_users(&self) -> bool {
        false
    }
}

/// The connections of `testbed` would make these tests depend on the front ends.
pub(crate) struct NoConnections;

impl Connections for NoConnections {
    fn out(&mut self, _: SessionId) -> &mut Vec<u8> {
        unreachable!("only front ends write")
    }

    fn output_budget_mut(&mut self) -> Option<&mut OutputBudget> {
        None
    }

    fn unsent(&self, _: SessionId) -> usize {
        0
    }

    fn close(&mut self, _: SessionId, _: CloseMode) {}

    fn resume(&mut self, _: SessionId) {}

    fn pause_reading(&mut self, _: SessionId) {}

    fn resume_reading(&mut self, _: SessionId) {}
}

impl ConnectionBuffers for NoConnections {
    fn take_resumed(&mut self) -> Vec<SessionId> {
        Vec::new()
    }

    fn take_unread(&mut self, _: SessionId) -> PaddedBytes {
        PaddedBytes::default()
    }

    fn keep_unread(&mut self, _: SessionId, _: PaddedBytes, _: usize) {}

    fn relieve(&mut self, _: &mut CommandBatch) {}

    fn output_budget(&self) -> Option<&OutputBudget> {
        None
    }

    fn measure_unsent(&mut self, _: SessionId) -> Option<usize> {
        None
    }
}
