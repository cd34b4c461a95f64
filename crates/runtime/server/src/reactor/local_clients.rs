//! Connections from within this process.

use mio::net::TcpStream;

use super::Reactor;
use crate::mailbox::kept_clients::has_room;
use crate::mailbox::local_client::LocalClient;
use crate::net::admission::Entrance;

impl Reactor {
    pub(super) fn review_kept_clients(&self) {
        let has_room = has_room(&self.event_loop.connections, &self.lead.config);
        self.mailbox.kept_clients.review(self.topology(), has_room);
    }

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
