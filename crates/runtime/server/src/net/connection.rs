//! One connection: a socket, the bytes that its front end has not consumed, and the bytes to send.

mod carried;
mod entry;
mod framed;
mod queued;
mod sending;
mod stage;

use std::io::{self, Read};
use std::sync::Arc;
use std::time::Instant;

use broker::id::{NamespaceId, SessionId};
use broker::padded_bytes::PaddedBytes;
use broker::timeline::{ClientDescription, MessageIdentity};
use config::{LimitsConfig, ListenerName};
use engine::clock::instant;
use gateway::dial::Endpoint;
use gateway::frontend::{CloseMode, Peer, TlsIdentity, UNAUTHENTICATED_BYTES_MAX};

use crate::logs::client_log::KnownClient;
use crate::net::grpc_clients::GrpcOrigin;
use crate::net::socket::{Readiness, Socket, Watcher};
use crate::net::splices::Splices;
use crate::net::tls::stream::TlsStream;
use crate::net::transport::ClientTransport;
use crate::net::trunk::frame::TrunkFrame;
use crate::net::websocket::WebSocketStream;
use crate::nodes::relay::RelayOrigin;
use crate::nodes::relay::header::ClientTls;
use carried::CarriedStream;
pub(crate) use entry::LeftSocket;
pub use entry::ServedEntry;
use queued::QueuedOutput;
pub use stage::ConnectionStage;

/// Bytes per read from a socket. Large, because reading is the most expensive system call.
pub(crate) const READ_BYTES: usize = 256 << 10;

/// Encrypted bytes per read from a client's TLS connection.
const TLS_READ_BYTES: usize = 64 << 10;

/// Bytes per read from an unauthenticated peer. With the unread bytes and the front end's answers,
/// it keeps a connection below [`UNAUTHENTICATED_BYTES_MAX`].
const UNAUTHENTICATED_READ_BYTES: usize = 6 << 10;

/// Received bytes that are discarded when a connection is closed. Closing a socket with unread
/// bytes sends a reset, which can destroy our last frames before the peer has read them.
const DISCARD_BYTES_MAX: usize = 1 << 20;

/// A duplex connection is read until this much is unsent: four windows of a bridge.
const DUPLEX_UNSENT_BYTES_MAX: usize = 64 << 20;

pub struct Connection {
    pub session: SessionId,
    pub peer: Peer,
    way: ConnectionWay,
    /// It has offered to move to a host, and is not read until the reactor has decided.
    pub is_moving: bool,
    /// Not consumed by the front end yet: an incomplete frame, or commands behind one that waits
    /// for an answer.
    unread: PaddedBytes,
    out: Vec<u8>,
    /// Belong between the bytes of `out`, of which none is sent. The next flush ends them.
    splices: Option<Box<Splices>>,
    /// Follows `out`.
    queued_output: Option<Box<QueuedOutput>>,
    /// Bytes of `out` that were written to the socket.
    sent: usize,
    /// The socket may have bytes to read. Readiness is edge-triggered: it is reported once.
    pub readable: bool,
    writable: bool,
    /// The peer has closed its side: read until the end, even after a short read.
    pub peer_closed: bool,
    /// The peer is gone. Reading continues to the end, even if it was paused.
    pub is_reset: bool,
    /// `Command::Hold` was sent and not revoked.
    pub delivery_paused: bool,
    /// The front end left bytes unread while many were unsent, perhaps for that reason.
    pub backpressured: bool,
    /// The front end has paused reading; see `Connections::pause_reading`.
    pub read_paused: bool,
    /// Is in the table's list of connections with something to send.
    pub dirty: bool,
    /// Is in the table's list of connections with something to read.
    pub queued: bool,
    pub pending_close: Option<PendingClose>,
    /// The front end has authenticated the client.
    pub authenticated: bool,
    /// Where the client works; `None` before it is known.
    pub namespace: Option<NamespaceId>,
    /// For whom the connection is counted.
    pub user: Option<Arc<str>>,
    /// Set when the client has logged in.
    pub client: Option<Box<KnownClient>>,
    pub opened_at: Instant,
    pub received_bytes: u64,
    pub sent_bytes: u64,
    /// Limit of `unread` until the peer is authenticated; see `Logins::expect_frame`.
    unauthenticated_bytes_max: usize,
    pub stage: ConnectionStage,
    /// The TLS of the socket. For the client's, see [`Connection::client_tls`].
    pub tls: Option<Box<TlsStream>>,
    pub transport: ClientTransport,
    /// Between TLS and the front end.
    pub websocket: Option<Box<WebSocketStream>>,
    /// The client has dialled another member.
    pub relayed: Option<Box<RelayOrigin>>,
    /// The socket leads to the translation of gRPC, which has the client's.
    pub grpc: Option<Box<GrpcOrigin>>,
    /// The listener that has accepted the socket.
    pub listener: Option<ListenerName>,
    /// Counts it for the limit of its listener, also while it is relayed.
    pub listener_place: Option<Arc<()>>,
    /// The user of a [`LocalClient`](crate::mailbox::local_client::LocalClient). Lists omit such connections.
    pub local_user: Option<Box<gateway::access::User>>,
    /// This server has dialled the peer.
    pub dialled: Option<Box<DialOrigin>>,
    /// See `Logins::set_duplex`.
    pub is_duplex: bool,
}

/// Who has the socket and its TLS, and where the front end runs: see [`crate::net::served`]. On a worker, each
/// connection is direct.
pub(crate) enum ConnectionWay {
    Direct(Socket),
    /// A worker passes the bytes.
    Carried(Box<CarriedStream>),
    /// A worker runs the front end.
    Served(Box<ServedEntry>),
}

impl ConnectionWay {
    fn socket(&mut self) -> &mut Socket {
        match self {
            ConnectionWay::Direct(socket) => socket,
            ConnectionWay::Carried(_) | ConnectionWay::Served(_) => panic!("a worker has it"),
        }
    }

    #[inline]
    fn carried(&self) -> Option<&CarriedStream> {
        match self {
            ConnectionWay::Carried(carried) => Some(carried),
            ConnectionWay::Direct(_) | ConnectionWay::Served(_) => None,
        }
    }

    #[inline]
    fn carried_mut(&mut self) -> Option<&mut CarriedStream> {
        match self {
            ConnectionWay::Carried(carried) => Some(carried),
            ConnectionWay::Direct(_) | ConnectionWay::Served(_) => None,
        }
    }
}

/// What belongs to a socket, and nothing that a lead has decided about it.
pub struct StreamState {
    unread: PaddedBytes,
    out: Vec<u8>,
    sent: usize,
    queued_output: Option<Box<QueuedOutput>>,
    tls: Option<Box<TlsStream>>,
    listener: Option<ListenerName>,
    listener_place: Option<Arc<()>>,
}

/// What a front end has dialled.
pub struct DialOrigin {
    pub endpoint: Endpoint,
    /// See `Dials::loss_reason`.
    pub loss_reason: Option<String>,
}

/// A connection that we are closing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PendingClose {
    pub closing: CloseMode,
    /// When the connection is closed even if the peer has not closed its side.
    pub deadline: Instant,
    /// The peer has closed its side.
    pub peer_closed: bool,
}

/// What a poll has newly told of the peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PeerNews {
    None,
    /// It has closed its side.
    Closed,
    /// Both directions are closed, or the socket has an error.
    HungUp,
}

/// Result of a read.
#[derive(Debug)]
pub enum SocketRead {
    /// The first `n` bytes of the buffer are for the front end.
    Bytes(usize),
    WouldBlock,
    /// The peer has closed its side, or the connection is broken.
    Closed,
    /// The peer has violated the TLS protocol, or its certificate was refused.
    TlsFailed(io::Error),
}

/// Result of a flush.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SocketFlush {
    All,
    /// The socket is full. Writable readiness will be reported.
    Partial,
    /// A portion of a large body is sent. The next flush must follow without readiness.
    Portion,
    Broken,
}

impl Connection {
    /// What timelines keep of it.
    pub fn description(&self) -> ClientDescription {
        let text = |of: fn(&KnownClient) -> &str| {
            MessageIdentity::cut(self.client.as_deref().map_or("", of)).into()
        };
        ClientDescription {
            protocol: self.peer.protocol.name(),
            user: match self
                .user
                .as_deref()
                .filter(|id| broker::topology::is_outside_user(id))
            {
                Some(id) => id.into(),
                None => text(KnownClient::user),
            },
            name: text(KnownClient::name),
            peer: Some((self.peer.remote, self.peer.local)),
        }
    }

    pub fn new(session: SessionId, peer: Peer, socket: impl Into<Socket>) -> Connection {
        Connection::with_way(session, peer, ConnectionWay::Direct(socket.into()))
    }

    fn with_way(session: SessionId, peer: Peer, way: ConnectionWay) -> Connection {
        Connection {
            session,
            peer,
            way,
            is_moving: false,
            unread: PaddedBytes::default(),
            out: Vec::new(),
            splices: None,
            queued_output: None,
            sent: 0,
            readable: false,
            writable: true,
            peer_closed: false,
            is_reset: false,
            delivery_paused: false,
            backpressured: false,
            read_paused: false,
            dirty: false,
            queued: false,
            pending_close: None,
            authenticated: false,
            namespace: None,
            user: None,
            client: None,
            opened_at: instant(),
            received_bytes: 0,
            sent_bytes: 0,
            unauthenticated_bytes_max: UNAUTHENTICATED_BYTES_MAX,
            stage: ConnectionStage::Accepted,
            tls: None,
            transport: ClientTransport::default(),
            websocket: None,
            relayed: None,
            grpc: None,
            listener: None,
            listener_place: None,
            local_user: None,
            dialled: None,
            is_duplex: false,
        }
    }

    pub fn socket_mut(&mut self) -> &mut Socket {
        self.way.socket()
    }

    pub fn into_socket(self) -> Socket {
        match self.way {
            ConnectionWay::Direct(socket) => socket,
            ConnectionWay::Carried(_) | ConnectionWay::Served(_) => panic!("a worker has it"),
        }
    }

    pub(crate) fn leave_poll(&mut self, watcher: Watcher<'_>) {
        if let ConnectionWay::Direct(socket) = &mut self.way {
            socket.leave_poll(watcher);
        }
    }

    /// Lets the system probe the peer whenever it is silent. A host does that by itself.
    pub(crate) fn keep_alive(&self) {
        match &self.way {
            ConnectionWay::Direct(socket) => socket.keep_alive(),
            ConnectionWay::Carried(carried) => carried.send(TrunkFrame::Probe),
            ConnectionWay::Served(_) => {}
        }
    }

    /// A broken socket is readable and writable, so that the next read or write finds the error.
    pub(crate) fn note_readiness(&mut self, event: Readiness) -> PeerNews {
        let is_hung_up = event.is_error || event.is_write_closed;
        let is_closed = event.is_read_closed || is_hung_up;
        let news = match is_hung_up {
            true => PeerNews::HungUp,
            false if is_closed && !self.peer_closed => PeerNews::Closed,
            false => PeerNews::None,
        };
        self.peer_closed |= is_closed;
        self.is_reset |= is_hung_up;
        self.readable |= event.is_readable || is_closed;
        self.writable |= event.is_writable || is_hung_up;
        news
    }

    pub fn take_stream(&mut self) -> StreamState {
        self.end_splices(0);
        StreamState {
            unread: self.take_unread(),
            out: std::mem::take(&mut self.out),
            sent: std::mem::take(&mut self.sent),
            queued_output: self.queued_output.take(),
            tls: self.tls.take(),
            listener: self.listener,
            listener_place: self.listener_place.take(),
        }
    }

    pub fn continue_stream(&mut self, old: StreamState) {
        self.queued_output = old.queued_output;
        (self.unread, self.out, self.sent) = (old.unread, old.out, old.sent);
        (self.listener, self.listener_place) = (old.listener, old.listener_place);
        // TLS may have bytes without an event.
        (self.tls, self.readable) = (old.tls, true);
    }

    pub fn put_before_unread(&mut self, mut bytes: Vec<u8>) {
        bytes.extend_from_slice(&self.unread);
        self.unread = bytes.into();
    }

    /// Takes the last unread bytes.
    pub fn split_off_unread(&mut self, count: usize) -> Vec<u8> {
        let kept = self.unread.len() - count;
        if kept == 0 {
            return self.take_unread().into_vec();
        }
        let last = self.unread[kept..].to_vec();
        self.unread.truncate(kept);
        last
    }

    pub fn put_behind_unread(&mut self, bytes: Vec<u8>) {
        if self.unread.is_empty() {
            self.unread = bytes.into();
        } else {
            self.unread.extend_from_slice(&bytes);
        }
    }

    pub fn unread_len(&self) -> usize {
        self.unread.len()
    }

    /// Takes the unread bytes, to offer them to the front end again.
    pub fn take_unread(&mut self) -> PaddedBytes {
        std::mem::take(&mut self.unread)
    }

    /// Keeps the bytes that the front end has not consumed.
    pub fn keep_unread(&mut self, mut bytes: PaddedBytes, consumed: usize) {
        if consumed < bytes.len() {
            bytes.consume(consumed);
            self.unread = bytes;
        }
    }

    /// Keeps a copy of the bytes that the front end has not consumed.
    pub fn copy_unread(&mut self, left: &[u8]) {
        self.unread.truncate(0);
        if left.is_empty() {
            self.unread = PaddedBytes::default();
        } else if !self.authenticated {
            // A growing buffer would allocate more than its content.
            self.unread = left.to_vec().into();
        } else {
            self.unread.extend_from_slice(left);
        }
    }

    /// Whether the unread bytes fit in front of a read in the shared buffer, which saves copying
    /// the new bytes.
    pub fn unread_is_short(&self) -> bool {
        self.unread.len() <= READ_BYTES
    }

    /// Reads once, at most `bytes_max`.
    ///
    /// Short unread bytes are copied in front, so that `scratch` has everything for the
    /// front end. If they are long, the new bytes are appended to `unread` instead, and the returned
    /// count is of the new bytes only.
    pub fn read(&mut self, scratch: &mut [u8], bytes_max: usize) -> SocketRead {
        match self.websocket {
            None => self.read_stream(scratch, bytes_max),
            Some(_) => self.read_framed(scratch, bytes_max),
        }
    }

    fn read_stream(&mut self, scratch: &mut [u8], bytes_max: usize) -> SocketRead {
        let front = if self.unread_is_short() {
            self.unread.len()
        } else {
            0
        };
        scratch[..front].copy_from_slice(&self.unread[..front]);
        let room = match self.authenticated {
            true => READ_BYTES.min(bytes_max),
            false => {
                let at_once = match self.expects_large_frame() {
                    true => READ_BYTES,
                    false => UNAUTHENTICATED_READ_BYTES,
                };
                at_once.min(
                    self.unauthenticated_bytes_max
                        .saturating_sub(self.unread.len()),
                )
            }
        };
        if room == 0 {
            return SocketRead::WouldBlock;
        }
        if self.tls.is_some() {
            return self.read_encrypted(scratch, front, room);
        }
        let room = &mut scratch[front..front + room];
        let ConnectionWay::Direct(socket) = &mut self.way else {
            return self.read_carried(room, front);
        };
        loop {
            match socket.read(room) {
                Ok(0) => {
                    self.readable = false;
                    return SocketRead::Closed;
                }
                Ok(n) => {
                    self.received_bytes += n as u64;
                    // A short read has drained the socket, unless the peer has closed its side:
                    // then the end of the stream is still to be read.
                    self.readable = n == room.len() || self.peer_closed;
                    if !self.unread_is_short() {
                        self.unread.extend_from_slice(&room[..n]);
                    }
                    return SocketRead::Bytes(front + n);
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
                    self.readable = false;
                    return SocketRead::WouldBlock;
                }
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => {
                    self.readable = false;
                    return SocketRead::Closed;
                }
            }
        }
    }

    /// Like [`Connection::read`]. The space behind the plaintext is for the encrypted bytes.
    fn read_encrypted(&mut self, scratch: &mut [u8], front: usize, room: usize) -> SocketRead {
        let Some(tls) = &mut self.tls else {
            return SocketRead::WouldBlock;
        };
        let free = &mut scratch[front..];
        let records_bytes = match tls.is_link {
            true => free.len() / 2,
            false => TLS_READ_BYTES,
        };
        let room = room.min(free.len() - records_bytes);
        let (plaintext, records) = free.split_at_mut(room);
        let read = loop {
            match tls.read(self.way.socket(), plaintext, &mut records[..records_bytes]) {
                Ok(read) => break read,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => {
                    self.readable = false;
                    return match e.kind() {
                        io::ErrorKind::WouldBlock => SocketRead::WouldBlock,
                        io::ErrorKind::InvalidData => SocketRead::TlsFailed(e),
                        _ => SocketRead::Closed,
                    };
                }
            }
        };
        self.readable = !read.is_end() && (read.has_more || self.peer_closed);
        if read.is_end() {
            return SocketRead::Closed;
        }
        self.received_bytes += read.plaintext as u64;
        if !self.unread_is_short() {
            self.unread.extend_from_slice(&plaintext[..read.plaintext]);
        }
        SocketRead::Bytes(front + read.plaintext)
    }

    /// What the client has negotiated with the node that it dialled.
    pub fn client_tls(&self) -> Option<ClientTls> {
        if let Some(origin) = &self.grpc {
            return origin.tls.clone();
        }
        match (&self.relayed, &self.way) {
            (Some(origin), _) => origin.tls.clone(),
            (None, ConnectionWay::Carried(carried)) => carried.tls.as_deref().cloned(),
            (None, ConnectionWay::Served(entry)) => entry.tls.clone(),
            (None, ConnectionWay::Direct(_)) => self.tls.as_ref().map(|tls| ClientTls {
                details: tls.details(),
                user: tls.client_name.clone(),
            }),
        }
    }

    pub fn tls_identity(&self) -> TlsIdentity {
        let user = match (&self.relayed, &self.way) {
            (Some(origin), _) => origin.tls.as_ref().map(|tls| &tls.user),
            (None, ConnectionWay::Carried(carried)) => carried.tls.as_ref().map(|tls| &tls.user),
            (None, ConnectionWay::Served(entry)) => entry.tls.as_ref().map(|tls| &tls.user),
            (None, ConnectionWay::Direct(_)) => self.tls.as_ref().map(|tls| &tls.client_name),
        };
        // A browser shows its certificate for any page.
        let is_borrowed = self.websocket.as_ref().is_some_and(|it| it.is_foreign_page);
        match user {
            None => TlsIdentity::Plain,
            Some(Some(name)) if !is_borrowed => TlsIdentity::User(Arc::clone(name)),
            Some(_) => TlsIdentity::Unknown,
        }
    }

    /// Leaves the client's bytes in the socket until a front end or the relay takes the connection.
    pub fn hold(&mut self) {
        (self.stage, self.read_paused) = (ConnectionStage::Held, true);
    }

    /// Only the thread that has the client's socket knows, and for gRPC the reactor.
    pub fn has_revoked_certificate(&self) -> bool {
        let own = self.tls.as_ref().and_then(|tls| tls.watched.as_ref());
        let watched = own.or_else(|| self.grpc.as_ref()?.watched.as_ref());
        watched.is_some_and(|it| it.is_revoked())
    }

    /// Whether the client has not finished its TLS handshake.
    pub fn is_handshaking(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.is_handshaking())
    }

    /// Whether the next bytes cost a signature or a key exchange.
    pub fn is_expensive_to_read(&self) -> bool {
        self.stage.awaited_tls().is_some() || self.is_handshaking()
    }

    /// Raises the limit of unread bytes for an unauthenticated peer.
    pub fn expect_large_frame(&mut self, bytes: usize) {
        self.unauthenticated_bytes_max = self.unauthenticated_bytes_max.max(bytes);
    }

    /// Whether an unauthenticated peer has sent more than is allowed without
    /// [`Connection::expect_large_frame`].
    pub fn exceeds_unauthenticated_limit(&self) -> bool {
        self.expects_large_frame() && self.unread.len() > UNAUTHENTICATED_BYTES_MAX
    }

    /// Whether an unauthenticated peer may send a large frame.
    pub fn expects_large_frame(&self) -> bool {
        !self.authenticated && self.unauthenticated_bytes_max > UNAUTHENTICATED_BYTES_MAX
    }

    /// Whether the socket may be read from.
    pub fn may_read(&self, limits: &LimitsConfig) -> bool {
        let takes_answers = match self.pending_close {
            None => {
                (self.authenticated || !self.backpressured)
                    && self.unsent() <= self.read_limit_bytes(limits)
            }
            // The client gets no more answers.
            Some(ending) => match ending.closing {
                CloseMode::Grace { .. } => !ending.peer_closed,
                // A write has failed while its input was waiting for a turn.
                CloseMode::Now => ending.peer_closed,
                CloseMode::AfterFlush | CloseMode::AwaitPeer => false,
            },
        };
        let is_paused = self.read_paused || self.is_moving;
        takes_answers && !is_paused && self.unread_len() < limits.unread_bytes
    }

    /// Above this many unsent bytes, the socket is not read from.
    fn read_limit_bytes(&self, limits: &LimitsConfig) -> usize {
        let usual = limits.outbox_bytes.saturating_mul(2);
        match self.authenticated {
            true if self.is_duplex => usual.max(DUPLEX_UNSENT_BYTES_MAX),
            true => usual,
            false => 0,
        }
    }

    /// Above this many unsent bytes, a front end may leave frames unread.
    pub fn backpressure_bytes(&self, limits: &LimitsConfig) -> usize {
        match self.authenticated {
            true => limits.outbox_bytes / 2,
            false => 0,
        }
    }

    /// A front end may leave a frame unread while many bytes are unsent. Only the reactor knows when
    /// they are sent, so it must offer the frame again.
    pub fn note_backpressure(&mut self, limits: &LimitsConfig) {
        let has_many_unsent = self.unsent() > self.backpressure_bytes(limits);
        self.backpressured = self.unread_len() > 0 && has_many_unsent;
    }

    /// Closes our side of the connection.
    pub fn shut_down_write(&mut self) {
        self.close_framed();
        if let Some(carried) = self.way.carried() {
            return carried.send(TrunkFrame::HalfClose);
        }
        if let Some(tls) = &mut self.tls {
            tls.close(self.way.socket());
        }
        self.way.socket().shut_down_write();
    }

    /// Reads once and discards the bytes. Returns their number; 0 if the peer has closed its side.
    pub fn discard(&mut self, scratch: &mut [u8]) -> io::Result<usize> {
        if let Some(carried) = self.way.carried_mut() {
            return carried.read(scratch, self.authenticated);
        }
        loop {
            let read = match &mut self.tls {
                None => self.way.socket().read(scratch),
                // Only a decrypted stream shows that the peer has closed its side.
                Some(tls) => {
                    let (plaintext, records) = scratch.split_at_mut(scratch.len() / 2);
                    let read = tls.read(self.way.socket(), plaintext, records);
                    read.map(|read| read.plaintext.max(read.received))
                }
            };
            match read {
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                read => return read,
            }
        }
    }

    /// Must be called before a connection without lingering is dropped.
    pub fn finish_close(&mut self, scratch: &mut [u8]) {
        if !matches!(self.way, ConnectionWay::Direct(_)) {
            // The worker does the rest.
            return self.close_framed();
        }
        self.shut_down_write();
        let mut discarded = 0;
        while discarded < DISCARD_BYTES_MAX {
            match self.discard(scratch) {
                Ok(0) | Err(_) => break,
                Ok(n) => discarded += n,
            }
        }
    }
}
