//! The server's event loop without front ends. Tests push commands and read its internal events.

use broker::id::Millis;
use broker::topology::Topology;
use gateway::access::{Access, Credentials, Denied, User};
use gateway::event_loop::{AccessControl, EventLoop};
use gateway::frontend::Peer;
use gateway::frontends::Frontends;
use testbed::harness_connections::HarnessConnections;

use crate::BrokerEngine;

pub(crate) type TestEventLoop = EventLoop<BrokerEngine, HarnessConnections, NoLogins>;

pub(crate) fn event_loop(engine: BrokerEngine, now: Millis) -> TestEventLoop {
    let mut event_loop = EventLoop::new(
        engine,
        HarnessConnections::default(),
        Frontends::default(),
        NoLogins,
        || 0,
    );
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
