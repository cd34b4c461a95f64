//! A trunk without frames: a link to the leader for one client. It serves a leader that offers no trunks, and gRPC,
//! whose translation needs a socket.
//!
//! TCP takes the place of credit: a side is read only when the other has taken all earlier bytes. The link ends with
//! TLS's `close_notify` only if its client has left.
//!
//! Caveat: source ports limit a node to about 28,000 such clients for each port of the leader: see
//! `cluster.relay_ports`.

use std::time::Duration;

use links::RelayLink;
use socket2::{SockRef, TcpKeepalive};

use super::client::{CarriedClient, CreditPool, FrameSink};
use crate::net::connection::{Connection, SocketFlush, SocketRead};
use crate::net::socket::Readiness;
use crate::net::tls::stream::TlsStream;
use crate::net::trunk::frame::TrunkFrame;

/// The most bytes per read, and so the most that wait for a full client.
const PIECE_BYTES: usize = 128 << 10;
/// The end of a link can be stuck behind bytes that the client does not read. A probe finds it.
const LINK_PROBE: Duration = Duration::from_secs(60);

pub(super) struct ClientLink {
    pub link: Connection,
    /// Input of the client that the link has not taken yet.
    uncredited_bytes: usize,
    own_side: OwnSide,
    /// The end of the leader's side was read.
    is_ended: bool,
    /// The link has been full, so the end of the client may not get through.
    is_client_probed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum OwnSide {
    Open,
    /// It is closed when everything is written.
    Closing,
    /// Or broken.
    Closed,
}

impl FrameSink for ClientLink {
    fn send(&mut self, frame: TrunkFrame<'_>) {
        match frame {
            TrunkFrame::Data(bytes) => {
                self.uncredited_bytes += bytes.len();
                if self.own_side == OwnSide::Open {
                    self.link.out_mut().extend_from_slice(&bytes);
                }
            }
            TrunkFrame::HalfClose | TrunkFrame::TlsFailed(_) if self.own_side == OwnSide::Open => {
                self.own_side = OwnSide::Closing;
            }
            _ => {}
        }
    }

    fn send_later(&mut self, _written: TrunkFrame<'_>) {}
}

impl ClientLink {
    pub fn new(link: RelayLink, client: &Connection) -> ClientLink {
        let probe = TcpKeepalive::new().with_time(LINK_PROBE);
        // Fails only if the link is broken, which the first read finds.
        let _ = SockRef::from(&link.socket).set_tcp_keepalive(&probe);
        let tls = TlsStream::of_link(link.session);
        let mut link = Connection::new(client.session, client.peer, link.socket);
        link.tls = Some(Box::new(tls));
        // TLS may have bytes without an event.
        (link.authenticated, link.readable) = (true, true);
        ClientLink {
            link,
            uncredited_bytes: 0,
            own_side: OwnSide::Open,
            is_ended: false,
            is_client_probed: false,
        }
    }

    pub fn note_readiness(&mut self, event: Readiness) {
        let link = &mut self.link;
        link.peer_closed |= event.is_read_closed || event.is_error;
        link.readable |= event.is_readable || link.peer_closed;
        if event.is_writable || event.is_write_closed || event.is_error {
            link.became_writable();
        }
    }

    /// Writes the client's input, and gives credit once the link has taken all of it.
    pub fn write(&mut self, client: &mut CarriedClient, pool: &mut CreditPool) {
        match self.link.flush() {
            _ if self.own_side == OwnSide::Closed => {}
            SocketFlush::Partial | SocketFlush::Portion => {
                if !std::mem::replace(&mut self.is_client_probed, true) {
                    client.connection.keep_alive();
                }
                return;
            }
            SocketFlush::Broken => self.own_side = OwnSide::Closed,
            SocketFlush::All if self.own_side == OwnSide::Closing => {
                self.link.shut_down_write();
                self.own_side = OwnSide::Closed;
            }
            SocketFlush::All => {}
        }
        self.link.take_drained();
        // The leader limits what an unauthenticated client may send.
        let (bytes, may_borrow) = (std::mem::take(&mut self.uncredited_bytes) as u64, true);
        pass(TrunkFrame::Credit { bytes, may_borrow }, client, pool);
    }

    pub fn can_read(&self, client: &CarriedClient) -> bool {
        self.link.readable && !self.is_ended && client.connection.unsent() == 0
    }

    /// Reads once, if the client has taken all earlier bytes.
    pub fn read(&mut self, client: &mut CarriedClient, scratch: &mut [u8], pool: &mut CreditPool) {
        if !self.can_read(client) {
            return;
        }
        match self.link.read(scratch, PIECE_BYTES) {
            SocketRead::Bytes(0) | SocketRead::WouldBlock => {}
            SocketRead::Bytes(count) => {
                pass(TrunkFrame::Data(scratch[..count].into()), client, pool);
            }
            SocketRead::Closed | SocketRead::TlsFailed(_) => {
                self.is_ended = true;
                pass(TrunkFrame::HalfClose, client, pool);
            }
        }
    }

    /// Whether the leader has closed its side. Bytes for the client may be left.
    pub fn is_ending(&self) -> bool {
        self.link.peer_closed || self.is_ended
    }

    /// A client may write a burst and close at once. That is still passed on, as far as the link takes it.
    pub fn is_over(&self, client: &CarriedClient, pool: &CreditPool) -> bool {
        client.is_gone() && client.credit_bytes(pool) == 0
            || client.is_output_closed() && self.own_side == OwnSide::Closed
    }

    pub fn close(mut self, client: &CarriedClient, scratch: &mut [u8]) {
        if client.is_gone() {
            self.link.shut_down_write();
            // A reset also reaches a leader that does not read, as while publishers are blocked.
            if let Some(socket) = self.link.socket_mut().tcp() {
                let _ = SockRef::from(&*socket).set_linger(Some(Duration::ZERO));
            }
        } else {
            // If the client has left, `close_notify` is sent already. Without it, the leader blames this node.
            self.link.tls = None;
            self.link.finish_close(scratch);
        }
    }
}

fn pass(frame: TrunkFrame<'_>, client: &mut CarriedClient, pool: &mut CreditPool) {
    (client.receive(frame, pool)).expect("a link makes only the frames of a reactor");
}
