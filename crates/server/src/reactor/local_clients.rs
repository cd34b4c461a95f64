//! Connections from within this process.

use mio::net::TcpStream;

use super::Reactor;
use crate::local_client::LocalClient;

impl Reactor {
    pub(super) fn add_local_clients(&mut self) {
        for LocalClient { socket, peer, user } in self.mailbox.take_local_clients() {
            if self.has_room_for_a_connection(peer.remote)
                && let Some(session) = self.add_connection(peer, None, TcpStream::from_std(socket))
            {
                self.event_loop.connections.set_local_user(session, user);
                self.open(session);
            }
        }
    }
}
