//! The interface between the server and a front end, which owns all connections of one protocol. It
//! takes bytes and events, and produces bytes for connections and commands for the broker. It opens
//! no socket, reads no clock, and never blocks.

mod connections;
mod context;
mod protocol;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use broker::command_batch::Command;
use broker::event::Event;
use broker::id::{Millis, NamespaceId, SessionId, Token};
use broker::shared_table::TableReport;
use broker::topology::{FullNamespaces, Topology, TopologyFact};

use crate::access::{Denied, User};
use crate::client_memory::BufferedBytes;
use crate::clock::Clocks;
use crate::dial::{DialFailure, DiscoveryRole, Endpoint, MulticastGroup};
use crate::expiry::EXPIRED;
use crate::operated::OperatedFrontend;
use crate::report::ConsumerReport;
use crate::resume::Interruption;
use crate::served::{FrontendSeed, WorkerReach};
use crate::serving::{ServingNodes, SlaveProgress};
pub use connections::{
    CLOSED_BY_CLIENT, CloseMode, Connections, CoreConnections, Dials, Logins,
    UNAUTHENTICATED_BYTES_MAX, UNAUTHENTICATED_UNSENT_BYTES_MAX,
};
pub use context::{Context, EntryRefusal};
pub use protocol::{FrontendKind, Protocol, ProtocolFamily, ProtocolSpec};

/// Whose behaviour a STOMP client gets where ActiveMQ and RabbitMQ differ.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum StompDialect {
    #[default]
    Activemq,
    Rabbitmq,
}

/// What a connection has from the listener that has accepted it, also if that is on another node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ListenerTraits {
    /// The requests are translated from gRPC.
    pub is_grpc: bool,
    pub is_websocket: bool,
}

/// Resource alarms. While one is raised, publishers are blocked and consumers continue.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Alarms {
    pub memory: bool,
    pub disk: bool,
}

impl Alarms {
    pub const NONE: Alarms = Alarms {
        memory: false,
        disk: false,
    };

    pub fn any(self) -> bool {
        self != Alarms::NONE
    }

    /// Adds the disk alarm if the namespace is full.
    pub fn in_namespace(self, namespace: NamespaceId, full: &FullNamespaces) -> Alarms {
        Alarms {
            disk: self.disk || full.contains(&namespace),
            ..self
        }
    }
}

/// The memory of the server's process.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ProcessMemory {
    pub resident_bytes: u64,
    /// Beyond it, producers are blocked.
    pub bytes_max: Option<u64>,
}

/// The file system of the data directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskUsage {
    pub total_bytes: u64,
    pub free_bytes: u64,
}

impl DiskUsage {
    /// From 0 to 1.
    pub fn used_ratio(self) -> f64 {
        let total = self.total_bytes.max(1);
        total.saturating_sub(self.free_bytes) as f64 / total as f64
    }
}

/// The client's address, and the server address that it connected to. Behind a proxy, both are as
/// the client sees them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Peer {
    pub protocol: Protocol,
    pub remote: SocketAddr,
    pub local: SocketAddr,
}

impl Peer {
    /// RabbitMQ's name of the connection: both addresses.
    pub fn connection_name(&self) -> String {
        format!("{} -> {}", self.remote, self.local)
    }

    pub fn is_loopback(&self) -> bool {
        self.remote.ip().to_canonical().is_loopback()
    }

    /// The address at which the client can reach the server again.
    pub fn reached_ip(&self) -> IpAddr {
        self.local.ip().to_canonical()
    }
}

/// Where a client is told to make its further connections.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AdvertisedAddress {
    /// A name or an IP address, without brackets.
    pub host: Box<str>,
    pub port: u16,
}

/// The open connection in the same namespace that a new one ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplacedConnection {
    None,
    OfOtherUser,
    OfSameUser,
    /// It has moved to a worker, and the core still counts it.
    Itself,
}

/// Who a client is according to its TLS certificate.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum TlsIdentity {
    /// The connection does not use TLS.
    #[default]
    Plain,
    /// The client has no certificate, or one that names no user.
    Unknown,
    /// The user that the verified certificate names. It may not exist.
    User(Arc<str>),
}

/// One front end, as the event loop drives it. A protocol gets this from the [shell](crate::shell). No method blocks.
pub trait Frontend: OperatedFrontend + FrontendHooks {
    fn opened(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>);

    /// Processes bytes from the front and returns how many. The rest is offered again with more
    /// bytes, or after [`Connections::resume`]. A front end that waits for an answer (a barrier)
    /// stops before the next frame. An incomplete frame is left over, too.
    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize;

    /// The client has sent something below its protocol, such as a ping of WebSocket. That counts as input. Each
    /// front end with browser clients and a limit for silence needs this.
    fn showed_life(&mut self, _session: SessionId, _cx: &mut Context<'_>) {}

    /// The [id](User::id) of a connection's user. Users take turns when the event loop is busy.
    fn user_of(&self, _session: SessionId) -> Option<&std::sync::Arc<str>> {
        None
    }

    /// An event for a session of this front end.
    fn event(&mut self, event: Event, cx: &mut Context<'_>);

    /// May handle the deliveries and confirms of `session` at the start of `events`, so that the work around an event
    /// is done once for all. Returns their number. The others follow one by one.
    fn take_run(&mut self, _session: SessionId, _events: &[Event], _cx: &mut Context<'_>) -> usize {
        0
    }

    /// The answer to a [`Login::Pending`](crate::access::Login::Pending). Front ends without passwords
    /// never get it.
    fn login_finished(
        &mut self,
        _session: SessionId,
        _result: Result<User, Denied>,
        _cx: &mut Context<'_>,
    ) {
    }

    /// The decisions that a [rehearsal](crate::guard::Rehearsal) has waited for are known. The front end tries again
    /// what it has put aside. Its unread input is offered afterwards.
    fn rights_decided(&mut self, _session: SessionId, _cx: &mut Context<'_>) {}

    /// An outside backend may have changed its mind, so the connection needs a [review](crate::guard::RightsReview).
    fn decisions_expired(&mut self, _session: SessionId) {}

    /// Other clients than before may need credentials, so all connections need a [review](crate::guard::RightsReview).
    fn admission_changed(&mut self) {}

    /// The [grants](crate::expiry) of the connection's user have expired. The connection must end.
    fn grants_expired(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.disconnect(session, EXPIRED, cx);
    }

    /// The topology changed. Every front end gets this before the client that made the change gets
    /// its answer.
    fn topology_changed(&mut self, fact: &TopologyFact, cx: &mut Context<'_>);

    /// The connection is closed, by either side. The front end ends the session with
    /// [`Command::End`].
    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>);

    /// Called at [`Frontend::deadline`], or earlier.
    fn tick(&mut self, cx: &mut Context<'_>);

    /// When the next [`Frontend::tick`] is due. `clocks` converts a time-out to the broker's time.
    fn deadline(&self, clocks: Clocks) -> Option<Millis>;

    /// Ends a batch: writes what was collected during it (confirms, credit).
    fn finish(&mut self, cx: &mut Context<'_>);

    /// The alarms, the [full namespaces](Topology::full_namespaces) or the [blocked
    /// publishers](Topology::blocked_publishers) have changed. Called once per change, for every front end; a new front
    /// end starts without any.
    fn alarms_changed(&mut self, _alarms: Alarms, _cx: &mut Context<'_>) {}

    /// A session that was [slowed](Context::may_publish) may publish again.
    fn rate_granted(&mut self, _session: SessionId, _cx: &mut Context<'_>) {}

    /// Closes a connection because its node is drained or stops, or its login backend decides nothing. Its unsettled
    /// deliveries must only be released.
    fn dismiss(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.disconnect(session, reason, cx);
    }

    /// See [`Connection::buffered_bytes`](crate::shell::Connection::buffered_bytes).
    fn buffered_bytes(&self, _session: SessionId) -> BufferedBytes {
        BufferedBytes::default()
    }

    /// See [`Connection::state_bytes`](crate::shell::Connection::state_bytes).
    fn state_bytes(&self, _session: SessionId) -> usize {
        0
    }

    /// See [`Connection::has_waiting_sends`](crate::shell::Connection::has_waiting_sends).
    fn has_waiting_sends(&self, _session: SessionId) -> bool {
        false
    }

    /// See [`Service::charge_tables`](crate::shell::Service::charge_tables). Called in the first turn of a lead.
    fn begin_charging(&mut self, _topology: &Topology) {}

    /// Closes a connection because others need its memory.
    fn evict(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.disconnect(session, reason, cx);
    }

    /// The server stops: peers are notified if the protocol allows it. Each connection is closed
    /// once its output is sent, and then gets `closed`.
    fn stopping(&mut self, _cx: &mut Context<'_>) {}

    /// Lines for the operator's log since the last call.
    fn take_log_lines(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// The operator closes a connection. The client is notified if the protocol allows it.
    fn disconnect(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        cx.connections.set_end_reason(session, reason);
        cx.connections.close(session, CloseMode::AfterFlush);
    }

    /// At most `count_max` consumers of a connection, after the first `skipped` ones. Their order is
    /// the same in every call.
    fn consumer_reports(
        &self,
        _session: SessionId,
        _skipped: usize,
        _count_max: usize,
    ) -> Vec<ConsumerReport> {
        Vec::new()
    }

    fn table_reports(&self, _topology: &Topology) -> Vec<TableReport> {
        Vec::new()
    }

    /// Removes a user's entries from a table, unless it has another owner. The operator's session must give the
    /// returned commands.
    fn free_table(&mut self, _table: &str, _user: &str, _cx: &mut Context<'_>) -> Vec<Command> {
        Vec::new()
    }

    /// The operator starts or stops to trace the messages of a namespace; off at first.
    fn set_tracing(&mut self, _namespace: NamespaceId, _is_on: bool) {}

    /// Whether the messages of a namespace are traced.
    fn is_tracing(&self, _namespace: NamespaceId) -> bool {
        false
    }
}

/// The calls that only some front ends need. They do not pass the [shell](crate::shell).
pub trait FrontendHooks {
    /// The end of a [`Dials::dial`] that has not connected. No `closed` follows.
    fn dial_failed(&mut self, _session: SessionId, _failure: DialFailure, _cx: &mut Context<'_>) {}

    /// The groups that the server must join for this lead.
    fn multicast_groups(&self) -> Vec<(MulticastGroup, DiscoveryRole)> {
        Vec::new()
    }

    /// All other brokers that announce themselves in a group, whenever they have changed.
    fn peers_discovered(
        &mut self,
        _group: &MulticastGroup,
        _peers: &[Endpoint],
        _cx: &mut Context<'_>,
    ) {
    }

    /// Creates the instance for a [worker](crate::served). A front end that exports connections must have one.
    fn seed(&self) -> Option<FrontendSeed> {
        None
    }

    /// Removes a connection that has [offered to move](Logins::offer_move), and returns its state. It may go on as
    /// another session. `None`: it stays here.
    fn export(
        &mut self,
        _session: SessionId,
        _to: WorkerReach,
        _cx: &mut Context<'_>,
    ) -> Option<Vec<u8>> {
        None
    }

    /// Adds a connection that another instance has exported. It may have lost its rights meanwhile.
    fn import(&mut self, _session: SessionId, _peer: Peer, _state: &[u8], _cx: &mut Context<'_>) {}

    /// Says whether the sender of the publish with a token waits for a confirm.
    fn confirmed_tokens(&self) -> fn(Token) -> bool {
        |_| true
    }

    /// The nodes through which clients can connect. A server calls this before the first client, and whenever
    /// the list has changed.
    fn nodes_changed(&mut self, _nodes: &ServingNodes, _cx: &mut Context<'_>) {}

    /// On a synchronous master: called before the events of the entries that it is about.
    fn slaves_advanced(&mut self, _progress: SlaveProgress) {}

    /// The name of the node that an administrator wants to lead, once.
    fn take_wanted_leader(&mut self, _now: Millis) -> Option<String> {
        None
    }

    /// The latest disk measurement. The disk is measured only while there is work.
    fn disk_measured(&mut self, _disk: DiskUsage) {}

    fn memory_measured(&mut self, _memory: ProcessMemory) {}

    /// Answers the requests that wait on these connections, for clients that do not notice a closed one. Returns the
    /// connections that can be [resumed](crate::resume), each with its replay.
    fn interrupt(
        &mut self,
        _sessions: &BTreeSet<SessionId>,
        _why: Interruption,
        _cx: &mut Context<'_>,
    ) -> Vec<(SessionId, Vec<u8>)> {
        Vec::new()
    }
}
