//! What a front end may do with its connections, whose sockets belong to the server.

use std::fmt;
use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
use broker::shared_bytes::SharedBytes;

use super::{AdvertisedAddress, ListenerTraits, Protocol, TlsIdentity};
use crate::access::User;
use crate::dial::{DialFailure, Dialler, Endpoint};
use crate::output_budget::OutputBudget;
use crate::predecessors::ArrivingLogin;
use crate::refused_change::RefusedChange;

/// Buffer limit of an unauthenticated connection: unread plus unsent bytes. Every frame that
/// authentication needs is smaller, unless it has a token: see
/// [`Access::token_bytes_max`](crate::access::Access::token_bytes_max).
pub const UNAUTHENTICATED_BYTES_MAX: usize = 8 * 1024;
/// A front end stops answering an unauthenticated peer while more than this is unsent. This limit,
/// one more answer and the unread input together stay below [`UNAUTHENTICATED_BYTES_MAX`].
pub const UNAUTHENTICATED_UNSENT_BYTES_MAX: usize = 1024;

/// End reason of a connection that the client closed.
pub const CLOSED_BY_CLIENT: &str = "closed by the client";

const ONLY_AT_CORE: &str = "a worker has no logins, and dials nobody";

/// The open connections as a front end sees them. Calls for a closed session do nothing.
pub trait Connections {
    /// The buffer of bytes to send; append to it.
    fn out(&mut self, session: SessionId) -> &mut Vec<u8>;
    /// Appends to them, if possible without a copy. Whatever is before must not be changed any more.
    fn append_shared(&mut self, session: SessionId, bytes: SharedBytes) {
        self.out(session).extend_from_slice(&bytes);
    }
    /// Like [`Connections::append_shared`], but the bytes precede the last `behind` bytes of the buffer.
    fn insert_shared(&mut self, session: SessionId, bytes: SharedBytes, behind: usize) {
        let out = self.out(session);
        let end = out.split_off(out.len().saturating_sub(behind));
        self.append_shared(session, bytes);
        self.out(session).extend_from_slice(&end);
    }
    /// Runs work that would stall the event loop. A server does that on a thread, and calls
    /// [`finish`](super::Frontend::finish) afterwards. If it has no thread, it drops the job.
    fn run_job(&mut self, job: Box<dyn FnOnce() + Send>) {
        job();
    }
    /// Writes a line to the operator's log that is no warning.
    fn log_info(&mut self, _line: &str) {}
    /// See [`Context::must_wait_for_predecessors`](super::Context::must_wait_for_predecessors).
    fn awaits_predecessors(&mut self, _login: &ArrivingLogin<'_>) -> bool {
        false
    }
    /// The connection uses a name that the broker does not connect with its session. It becomes a
    /// [predecessor](crate::predecessors) of its client's next one.
    fn set_has_names(&mut self, _session: SessionId) {}
    /// Sets why the connection ends, for the operator's log. The first reason counts.
    fn set_end_reason(&mut self, _session: SessionId, _reason: &str) {}
    /// Logs an error that leaves the connection open, because many programs hide it. `reason` is formatted only if
    /// the line is written.
    fn log_refusal(&mut self, _session: SessionId, _reason: fmt::Arguments<'_>) {}
    /// Reports a change that the front end has refused, for the audit log.
    fn change_refused(&mut self, _session: SessionId, _change: RefusedChange) {}
    /// Who the client is according to its TLS certificate.
    fn tls_identity(&self, _session: SessionId) -> TlsIdentity {
        TlsIdentity::Plain
    }
    /// The client's verified certificate, in DER. A follower passes on none above 8 KB.
    fn client_certificate(&self, _session: SessionId) -> Option<Vec<u8>> {
        None
    }
    /// The name and password in the HTTP request that has opened a WebSocket.
    fn http_credentials(&self, _session: SessionId) -> Option<(String, Vec<u8>)> {
        None
    }
    /// What the connection has from its listener.
    fn listener(&self, _session: SessionId) -> ListenerTraits {
        ListenerTraits::default()
    }
    /// See [`Context::advertised_address`](super::Context::advertised_address).
    fn advertised_address(&self, _session: SessionId) -> Option<AdvertisedAddress> {
        None
    }
    /// The user for whom the server has opened this connection to itself. The server has checked
    /// the credentials, so the login needs none. Always `None` for a connection from the network.
    fn local_user(&self, _session: SessionId) -> Option<&User> {
        None
    }
    /// Number of unsent bytes.
    fn unsent(&self, session: SessionId) -> usize;
    /// `None` if the output of all connections has no bound.
    fn output_budget_mut(&mut self) -> Option<&mut OutputBudget>;
    /// Closes the connection. The front end always gets `closed` afterwards.
    fn close(&mut self, session: SessionId, closing: CloseMode);
    /// Offers the bytes again that `received` left over while it waited for an answer.
    fn resume(&mut self, session: SessionId);
    /// Stops reading the socket until [`Connections::resume_reading`], so that TCP backpressure
    /// stops the peer. Bytes already read are still offered.
    fn pause_reading(&mut self, session: SessionId);
    /// Ends [`Connections::pause_reading`] and does what [`Connections::resume`] does.
    fn resume_reading(&mut self, session: SessionId);
    /// `None` on a worker, whose connections are all open.
    fn as_core(&self) -> Option<&dyn CoreConnections> {
        None
    }
    fn as_core_mut(&mut self) -> Option<&mut dyn CoreConnections> {
        None
    }
}

impl dyn Connections + '_ {
    pub fn core(&self) -> &dyn CoreConnections {
        self.as_core().expect(ONLY_AT_CORE)
    }

    pub fn core_mut(&mut self) -> &mut dyn CoreConnections {
        self.as_core_mut().expect(ONLY_AT_CORE)
    }
}

/// What only the thread that decides can do with connections.
pub trait CoreConnections: Logins + Dials {}

impl<C: Logins + Dials> CoreConnections for C {}

/// A connection from its first byte until it is in its namespace.
///
/// A method that enforces a limit has no default, so that no implementation can skip the limit by omission.
pub trait Logins {
    /// Passes a connection to the front end of another protocol, which gets all its bytes. The caller must have
    /// consumed and sent nothing, and gets `closed`. `false`: these connections cannot change their protocol.
    fn pass_on(&mut self, _session: SessionId, _protocol: Protocol) -> bool {
        false
    }
    /// The connection has just entered its namespace, and may be [exported](super::FrontendHooks::export). With `true`,
    /// this call of the front end must consume nothing more. The rest is offered to whoever has the connection next.
    fn offer_move(&mut self, _session: SessionId) -> bool {
        false
    }
    /// How many connections were [exported](super::FrontendHooks::export) and are still open.
    fn exported_count(&self) -> usize {
        0
    }
    /// Marks the peer as authenticated. Before, the connection is read in small portions, and only
    /// while nothing is unsent: see [`UNAUTHENTICATED_BYTES_MAX`]. Connections without a socket
    /// ignore this. Called again when the session restarts after
    /// [`Command::End`](broker::command_batch::Command::End).
    fn set_authenticated(&mut self, session: SessionId);
    /// Assigns a connection to a namespace, unless that has `connections_max` others. Returns whether
    /// it is assigned.
    fn set_namespace(
        &mut self,
        session: SessionId,
        namespace: NamespaceId,
        connections_max: u64,
    ) -> bool;
    /// Counts a connection for the id of a user, unless that has `connections_max` others. Returns whether it
    /// is counted. Later users of the same connection are not counted.
    fn set_user(&mut self, session: SessionId, user: &Arc<str>, connections_max: u64) -> bool;
    /// How many connections are assigned to a namespace, and how many are counted for a user.
    fn connection_counts(&self, namespace: NamespaceId, user: &Arc<str>) -> [u64; 2];
    /// Sets the user and the client's own name for the operator's log. Called once.
    fn set_client(&mut self, _session: SessionId, _user: &User, _client: &str) {}
    /// Lets an unauthenticated connection buffer one frame of this size, which carries the
    /// credentials.
    fn expect_frame(&mut self, session: SessionId, bytes: usize);
    /// Keeps reading an authenticated connection while much is unsent, so that two brokers that
    /// both send cannot block each other. Dialled connections need no call.
    fn set_duplex(&mut self, _session: SessionId) {}
}

/// Connections that this server opens.
pub trait Dials {
    /// Begins to connect. The front end gets `opened` or `dial_failed` later: see [`crate::dial`].
    fn dial(&mut self, dialler: Dialler, endpoint: &Endpoint) -> SessionId;
    /// Fails if the settings forbid the endpoint, whatever its name resolves to.
    fn check_dial(&self, endpoint: &Endpoint) -> Result<(), DialFailure>;
    /// Why the server has ended a dialled connection: TLS has failed, or new settings forbid it. Known
    /// only during `closed`.
    fn loss_reason(&self, _session: SessionId) -> Option<&str> {
        None
    }
}

/// How the server closes a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CloseMode {
    Now,
    /// Close after sending everything. Further input is discarded.
    AfterFlush,
    /// The peer got the answer to its close message and closes first: some clients report a broken
    /// connection otherwise. Further input is discarded.
    AwaitPeer,
    /// Close after sending everything, when the peer has closed its side or the limit expires. The
    /// front end gets further input and discards it.
    Grace {
        limit_ms: u64,
    },
}
