//! Connections that [outlast a lead](gateway::resume). The node that has the client's socket holds it again, and routes
//! it like a new one. For its own lead it asks the front ends; for another member's, a worker has followed the bytes.

use std::collections::{BTreeMap, BTreeSet};

use broker::id::SessionId;
use gateway::resume::Interruption;

use super::Reactor;
use crate::net::admission::Entrance;
use crate::net::connection::Connection;

impl Reactor {
    /// At the end of a member's lead. Returns the replays of the connections that go on.
    pub(super) fn interrupt_own_clients(&mut self) -> BTreeMap<SessionId, Vec<u8>> {
        // Between RocketMQ's master and slave, the clients move by themselves.
        if self.cluster.is_none() || self.replication.is_some() || self.routing.is_stopping {
            return BTreeMap::new();
        }
        self.interrupt(Interruption::NextLead)
    }

    /// Concerns the clients that have dialled this node. Other members do this for theirs.
    pub(super) fn interrupt(&mut self, why: Interruption) -> BTreeMap<SessionId, Vec<u8>> {
        let mut sessions = BTreeSet::new();
        for slot in self.clients_of(None) {
            let connection = self.event_loop.connections.at(slot);
            let own = connection.filter(|it| it.grpc.is_none() && it.pending_close.is_none());
            sessions.extend(own.map(|it| it.session));
        }
        let mut replays = BTreeMap::new();
        self.event_loop.for_each_frontend(|frontend, cx| {
            replays.extend(frontend.interrupt(&sessions, why, cx));
        });
        replays
    }

    /// The socket must be in no poll. The connection keeps its bytes and its TLS, but not its login.
    pub(super) fn hold_again(&mut self, mut old: Connection) {
        if !self.has_way_for_clients() {
            return old.finish_close(&mut self.scratch);
        }
        let (peer, transport, stream) = (old.peer, old.transport, old.take_stream());
        let Some(session) = self.add_connection(peer, Entrance::Inside, None, old.into_socket())
        else {
            return;
        };
        let connections = &mut self.event_loop.connections;
        let session = connections.set_transport(session, transport);
        if let Some(slot) = connections.find(session)
            && let Some(connection) = connections.at(slot)
        {
            connection.continue_stream(stream);
            connections.mark_dirty(slot);
        }
        self.hold(session);
    }
}
