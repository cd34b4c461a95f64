//! Passes the input that an [I/O thread](crate::net::io_threads) has read to its front end.

use broker::id::SessionId;

use super::Reactor;
use crate::net::connection::SocketRead;
use crate::net::connection_table::ConnectionSlot;

impl Reactor {
    /// Like [`Reactor::read`], with at most `bytes_max` of one chunk.
    pub(super) fn read_delegated(
        &mut self,
        slot: ConnectionSlot,
        session: SessionId,
        bytes_max: usize,
    ) -> usize {
        let mut chunk = match self.event_loop.connections.take_input(slot) {
            Ok(chunk) => chunk,
            Err(SocketRead::WouldBlock | SocketRead::Bytes(_)) => return 0,
            Err(SocketRead::Closed) => {
                self.peer_closed(slot);
                return 0;
            }
            Err(SocketRead::TlsFailed(error)) => {
                self.tls_failed(session, &error);
                return 0;
            }
        };
        let Some(connection) = self.event_loop.connections.at(slot) else {
            return 0;
        };
        let count = chunk.bytes().len().min(bytes_max);
        let has_more = chunk.has_more || connection.readable || count < chunk.bytes().len();
        let joined = connection.join_input(&mut chunk, count);
        if has_more {
            self.event_loop.left_input(session);
        }
        match joined {
            Some(offered) => self.offer_and_keep(session, offered),
            None => _ = self.event_loop.offer_unread(session),
        }
        chunk.advance(count);
        if let Some(connection) = self.event_loop.connections.at(slot) {
            connection.keep_input(chunk);
            self.event_loop.connections.queue_read(slot);
        }
        count
    }
}
