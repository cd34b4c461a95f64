//! What owns a [table of connections](ConnectionTable): the reactor, or a simulation. The core's end of trunks and
//! hosts, and the closing of connections, are written against this, so that both run the same code.

use broker::id::SessionId;
use engine::clock::Clock;
use engine::{BrokerEngine, EngineError};
use gateway::event_loop::{AccessControl, EventLoop};
use links::{LinkError, LinkIdentity};

use crate::net::connection::Connection;
use crate::net::connection_table::ConnectionTable;
use crate::net::socket::Watcher;
use crate::net::trunk::end::TrunkEnd;
use crate::net::trunk::frame::CarriedId;
use crate::net::workers::{LeaderWay, WorkerPanic};
use crate::nodes::cluster_node::NodeRelays;
use crate::nodes::relay::ClusterTimeouts;

pub(crate) type OwnedLoop<O> = EventLoop<BrokerEngine, ConnectionTable, <O as TableOwner>::Access>;

pub(crate) struct OwnerParts<'a, O: TableOwner> {
    pub event_loop: &'a mut OwnedLoop<O>,
    pub watcher: Watcher<'a>,
    pub scratch: &'a mut Vec<u8>,
    pub clock: &'a Clock,
    /// `None` on a single node.
    pub relays: Option<&'a mut NodeRelays>,
}

#[derive(Clone, Copy)]
pub(crate) struct OwnerStanding {
    /// `None` on a single node.
    pub timeouts: Option<ClusterTimeouts>,
    /// See [`ClientReport::Ready`](reattach::clients::ClientReport::Ready). `None` unless its hosts reattach.
    pub settings: Option<u64>,
    /// Its lead has front ends.
    pub is_serving: bool,
    pub is_stopping: bool,
    /// For the hosts that it starts.
    pub entropy: fn() -> Box<dyn FnMut() -> u64>,
}

/// What workers and trunks bring that only the owner can decide.
pub(crate) enum TrunkNews<'a> {
    /// What the leader has said to the offer of a held client.
    Answered(SessionId, Result<LeaderWay, LinkError>),
    /// It outlasts a lead, and its socket is in no poll.
    Returned(Box<Connection>),
    /// A member offers a client, with its header.
    Offered(&'a LinkIdentity, &'a TrunkEnd, CarriedId, &'a [u8]),
    Panicked(&'a WorkerPanic),
}

pub(crate) trait TableOwner: Sized {
    type Access: AccessControl;

    fn parts(&mut self) -> OwnerParts<'_, Self>;

    fn standing(&self) -> OwnerStanding;

    /// Whether too many bytes wait for the disk. Then no connection is read from.
    fn disk_is_behind(&self) -> bool;

    /// Whether the process of another member has ended, or has not answered for T.
    fn is_absent(&self, member: u64) -> bool;

    /// Whether the hosts of a member, or else of this node, can serve the users of this node's outside backends.
    fn shares_backends(&mut self, _member: Option<u64>) -> bool {
        false
    }

    /// Executes the commands of the own front ends. Returns the number of stored messages.
    fn submit(&mut self) -> Result<usize, EngineError>;

    /// The audit log needs the entries of the clients that have made the changes so far.
    fn record_changes(&mut self);

    /// It has left the table. Its front end learns that next.
    fn connection_closed(&mut self, connection: &Connection);

    /// Its front end now runs on a worker.
    fn connection_moved(&mut self, session: SessionId);

    fn take_news(&mut self, news: TrunkNews<'_>);

    #[inline]
    fn event_loop(&mut self) -> &mut OwnedLoop<Self> {
        self.parts().event_loop
    }

    #[inline]
    fn table(&mut self) -> &mut ConnectionTable {
        &mut self.event_loop().connections
    }

    #[inline]
    fn engine(&mut self) -> &mut BrokerEngine {
        &mut self.event_loop().engine
    }

    /// Both at once.
    #[inline]
    fn engine_and_table(&mut self) -> (&BrokerEngine, &mut ConnectionTable) {
        let event_loop = self.event_loop();
        (&event_loop.engine, &mut event_loop.connections)
    }
}
