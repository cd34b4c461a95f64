//! Connections from within this process.

use mio::net::TcpStream;

use super::Reactor;
use crate::mailbox::local_client::LocalClient;
use crate::net::admission::Entrance;

impl Reactor {
    pub(super) fn add_local_clients(&mut self) {
        for LocalClient { socket, peer, user } in self.mailbox.take_local_clients() {
            let local_count = self.event_loop.connections.local_count();
            let is_reserved = local_count < self.lead.operator_connections;
            let socket = TcpStream::from_std(socket);
            if (is_reserved || self.has_room_for_a_connection(peer.remote))
                && let Some(session) = self.add_connection(peer, Entrance::Inside, None, socket)
            {
                self.event_loop.connections.set_local_user(session, user);
                self.open(session);
            }
        }
    }
}
