//! The table's part in the wait of a login for its [predecessors](crate::net::predecessors).

use broker::id::SessionId;
use broker::node::Node;
use engine::clock::instant;
use gateway::event_loop::Engine;
use gateway::predecessors::{ArrivingLogin, SocketInput, has_names};
use reattach::clients::ClientOrder;

use super::ConnectionTable;
use crate::net::connection::Connection;
use crate::net::owner::TableOwner;
use crate::net::predecessors::{ClientOrigin, EarlierConnections, EarlierState};

impl Connection {
    /// `None` before it is counted for a user.
    pub(super) fn origin(&self) -> Option<ClientOrigin<'_>> {
        Some(self.origin_as(self.user.as_ref()?))
    }

    pub(super) fn origin_as<'a>(&self, user: &'a str) -> ClientOrigin<'a> {
        ClientOrigin {
            session: self.session,
            user,
            host: self.peer.remote.ip(),
            opened_at: self.opened_at,
        }
    }
}

impl ConnectionTable {
    /// A connection that has entered before, and one that the server has opened to itself, wait for nothing.
    pub(super) fn begin_login_wait(&mut self, login: &ArrivingLogin<'_>) -> bool {
        let connection = self.get(login.session);
        let Some(new) = connection.filter(|it| it.user.is_none() && it.local_user.is_none()) else {
            return false;
        };
        let origin = new.origin_as(login.user);
        let must_wait = self.predecessors.must_wait(login, origin, instant());
        if must_wait {
            self.pause_login(login.session);
        }
        must_wait
    }
}

impl<O: TableOwner> WaitingLogins for O {}

pub(crate) trait WaitingLogins: TableOwner {
    /// Must be called once in each turn that serves clients.
    fn continue_logins(&mut self) {
        if !self.table().predecessors.has_work() {
            return;
        }
        let mut predecessors = std::mem::take(&mut self.table().predecessors);
        let released = predecessors.advance(&mut OwnedConnections(self), instant());
        self.table().predecessors = predecessors;
        for session in released {
            self.table().resume_login(session);
            self.table().continue_reading(session);
            self.event_loop().predecessors_ended(session);
        }
    }
}

struct OwnedConnections<'a, O>(&'a mut O);

impl<O: TableOwner> EarlierConnections for OwnedConnections<'_, O> {
    fn ask(&mut self, session: SessionId, question: u64) -> bool {
        let table = self.0.table();
        let Some(connection) = table.get(session) else {
            return false;
        };
        let Some(host) = connection.entry().map(|it| it.host) else {
            return connection.check_input(question);
        };
        (table.hosts).order(host, ClientOrder::CheckInput(session, question));
        true
    }

    fn state(&mut self, session: SessionId) -> EarlierState {
        let event_loop = self.0.event_loop();
        let is_abandoned = event_loop.connections.held.is_abandoned(session);
        let is_slowed = event_loop.connections.held.is_draining(session);
        if is_slowed {
            event_loop.free_last_input(session);
        }
        let table = &event_loop.connections;
        let Some(connection) = table.get(session) else {
            let is_ending = |node: &Node| has_names(node, session);
            return match event_loop.engine.own_node().is_some_and(is_ending) {
                true => EarlierState::Ending,
                false => EarlierState::Ended,
            };
        };
        let is_blocked = event_loop.alarms().any() || is_abandoned && !is_slowed;
        if connection.read_paused && is_blocked {
            EarlierState::Ended
        } else if connection.peer_closed {
            EarlierState::Open(SocketInput::Closed)
        } else if connection.readable || connection.read_paused || event_loop.awaits_turn(session) {
            EarlierState::Open(SocketInput::Unread)
        } else {
            EarlierState::Open(SocketInput::Idle)
        }
    }
}
