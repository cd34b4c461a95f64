//! The interface between the server and a front end, which owns all connections of one protocol. It
//! takes bytes and events, and produces bytes for connections and commands for the broker. It opens
//! no socket, reads no clock, and never blocks.

mod protocol;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use broker::command_batch::{Command, DeliveryOutcome, Positions};
use broker::counters::{QueueReport, QueueSizes};
use broker::event::{Delivery, Event, Records};
use broker::id::{
    ConsumerId, MessageRef, Millis, NamespaceId, QueueId, ReactorId, SessionId, Token,
};
use broker::record::Record;
use broker::shared_bytes::SharedBytes;
use broker::topology::{Namespace, Topology, TopologyChange, TopologyFact, TopologyScope};

use crate::access::{Access, Credentials, Denied, User};
use crate::dial::{DialFailure, Dialler, DiscoveryRole, Endpoint, MulticastGroup};
use crate::expiry::{EXPIRED, Expiries};
use crate::guard::{Decisions, Exception, GuardedCommands};
use crate::operated::OperatedFrontend;
use crate::output_budget::OutputBudget;
use crate::refused_change::RefusedChange;
use crate::resume::Interruption;
use crate::serving::{ServingNodes, SlaveProgress};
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

/// What a front end may use during a call.
pub struct Context<'a> {
    /// The broker's time, which never goes back.
    pub now: Millis,
    /// How far it is ahead of the system's clock. Add this to a point in time that a client names.
    pub ahead_ms: u64,
    /// For routing; immutable, as of the last applied change.
    pub topology: &'a Topology,
    /// Finds queues, addresses and groups by name, in the namespace of the connection.
    pub names: TopologyScope<'a>,
    /// Collects commands and messages. Submitted when the batch ends.
    pub commands: GuardedCommands<'a>,
    /// Stored records. Records named by an event are readable while the event is handled.
    pub records: &'a dyn Records,
    /// The counts of a queue, without the commands of this batch.
    pub queue_report: &'a dyn Fn(QueueId) -> Option<QueueReport>,
    pub queue_sizes: &'a dyn Fn(QueueId) -> Option<QueueSizes>,
    /// Whether this user may schedule another message.
    pub has_room_for_job: &'a dyn Fn(&str) -> bool,
    pub connections: &'a mut dyn Connections,
    pub access: &'a dyn Access,
    pub decisions: &'a Decisions,
    /// 64 random bits.
    pub entropy: &'a mut dyn FnMut() -> u64,
    /// Consumer ids are unique per process, across all front ends.
    pub next_consumer: &'a mut u64,
    pub(crate) expiries: &'a mut Expiries,
}

impl<'a> Context<'a> {
    /// Whether [`Frontend::received`] must stop before the next frame, because routing has taken long. The rest is
    /// offered again in the next turn, and the socket is not read until then.
    #[inline]
    pub fn is_turn_over(&self) -> bool {
        self.topology.exhaustions().filter_steps().is_turn_over()
    }

    /// Sets how much output the front end keeps for a connection, outside [`Connections::out`]. It counts for the
    /// [bound of all connections](crate::output_budget).
    #[inline]
    pub fn set_held_output(&mut self, session: SessionId, bytes: usize) {
        if let Some(budget) = self.connections.output_budget_mut() {
            budget.set_held(session, bytes);
        }
    }

    /// Whether the [bound of all connections](crate::output_budget) allows an answer with messages of this size. If
    /// not, the front end or its client must try again later. Deliveries need no call: the broker holds them back.
    #[inline]
    pub fn may_send(&mut self, session: SessionId, bytes: impl FnOnce() -> usize) -> bool {
        let unsent = self.connections.unsent(session);
        let budget = self.connections.output_budget_mut();
        budget.is_none_or(|it| it.has_plenty() || it.admits((session, unsent), bytes(), self.now))
    }

    pub fn new_consumer(&mut self) -> ConsumerId {
        *self.next_consumer += 1;
        ConsumerId::new(ReactorId::SINGLE, *self.next_consumer)
    }

    /// A stored record; `None` if it was removed or written by a newer version.
    pub fn record(&self, message: MessageRef) -> Option<Record<'a>> {
        Record::decode(self.records.record(message)?).ok()
    }

    /// The record of a message as it is in one of its queues: see [`broker::record_parts`].
    #[inline]
    pub fn record_in(&self, message: MessageRef, queue: QueueId) -> Option<Record<'a>> {
        Record::decode_in(self.records.record(message)?, queue).ok()
    }

    /// The choice of the node that the client has dialled, or else the address that it has reached.
    pub fn advertised_address(&self, session: SessionId, peer: &Peer) -> AdvertisedAddress {
        let chosen = self.connections.advertised_address(session);
        chosen.unwrap_or_else(|| AdvertisedAddress {
            host: peer.reached_ip().to_string().into(),
            port: peer.local.port(),
        })
    }

    /// The record of a delivered message alone, also if it is one of a [packed](broker::streams) record.
    #[inline]
    pub fn delivered(&self, delivery: &Delivery) -> Option<Record<'a>> {
        let bytes = self.records.record(delivery.message)?;
        Record::decode_at(bytes, (delivery.queue, delivery.packed_at), self.records).ok()
    }

    /// Assigns a connection to its user, and to the namespace in which the user works. Must follow
    /// [`Context::must_wait_to_enter`].
    pub fn enter_namespace(
        &mut self,
        session: SessionId,
        user: &User,
        namespace: &Namespace,
    ) -> Result<(), EntryRefusal> {
        self.enter_in_place_of(ReplacedConnection::None, session, user, namespace)
    }

    /// The same for a connection that ends another one. It adds nothing to the limits in which that one counts.
    pub fn enter_in_place_of(
        &mut self,
        replaced: ReplacedConnection,
        session: SessionId,
        user: &User,
        namespace: &Namespace,
    ) -> Result<(), EntryRefusal> {
        if !self.admits(session, user, namespace) {
            return Err(EntryRefusal::NoPermission);
        }
        let max = namespace.spec.connections_max;
        let max = max.filter(|_| replaced == ReplacedConnection::None);
        let max = max.unwrap_or(u64::MAX);
        if !self.connections.set_namespace(session, namespace.id, max) {
            return Err(EntryRefusal::NamespaceLimit(max));
        }
        let known = self.topology.user(user.id());
        let max = known.and_then(|known| known.connections_max);
        let max = max.filter(|_| replaced != ReplacedConnection::OfSameUser);
        let max = max.unwrap_or(u64::MAX);
        if !self.connections.set_user(session, user.id(), max) {
            return Err(EntryRefusal::UserLimit(max));
        }
        self.expiries.enter(session, user);
        Ok(())
    }

    /// Whether a login with a certificate for this name is worth a try.
    pub fn may_know_user(&self, name: &str) -> bool {
        self.topology.user(name).is_some() || self.access.has_outside_users()
    }

    /// The login of a connection that the server has opened to itself; `None` for one from the network.
    pub fn local_login(&self, session: SessionId, peer: &Peer) -> Option<Result<User, Denied>> {
        let user = self.connections.local_user(session)?;
        let verified = Credentials::Verified { name: user.name() };
        Some(match user.backend() {
            Some(_) => Ok(user.clone()),
            None => self.access.authenticate(peer, verified),
        })
    }

    /// The limit that a connection would reach if it might enter a namespace.
    pub fn reached_limit(&self, user: &User, namespace: &Namespace) -> Option<EntryRefusal> {
        let counts = self.connections.connection_counts(namespace.id, user.id());
        let [in_namespace, of_user] = counts;
        let known = self.topology.user(user.id());
        let namespace_max = namespace.spec.connections_max;
        let namespace_max = namespace_max.filter(|max| in_namespace >= *max);
        let user_max = known.and_then(|known| known.connections_max);
        let user_max = user_max.filter(|max| of_user >= *max);
        let namespace_limit = namespace_max.map(EntryRefusal::NamespaceLimit);
        namespace_limit.or(user_max.map(EntryRefusal::UserLimit))
    }

    /// The same with the namespace of the front end.
    pub fn enter_own_namespace(
        &mut self,
        session: SessionId,
        user: &User,
    ) -> Result<(), EntryRefusal> {
        let namespace = self.topology.namespace_by_id(self.names.namespace());
        namespace.map_or(Ok(()), |namespace| {
            self.enter_namespace(session, user, namespace)
        })
    }

    /// A command that changes the topology in the namespace of the connection.
    pub fn change(&self, change: TopologyChange) -> impl FnOnce(Token) -> Command + use<> {
        let namespace = self.names.namespace();
        move |token| Command::change(token, namespace, change)
    }

    /// Settles deliveries that a session holds.
    pub fn settle(
        &mut self,
        session: SessionId,
        queue: QueueId,
        positions: Positions,
        outcome: DeliveryOutcome,
    ) {
        let settle = Command::Settle {
            queue,
            positions,
            outcome,
        };
        self.commands
            .push(session, Exception::HeldDelivery.permit(settle));
    }
}

/// Buffer limit of an unauthenticated connection: unread plus unsent bytes. Every frame that
/// authentication needs is smaller, unless it has a token: see [`Access::token_bytes_max`].
pub const UNAUTHENTICATED_BYTES_MAX: usize = 8 * 1024;
/// A front end stops answering an unauthenticated peer while more than this is unsent. This limit,
/// one more answer and the unread input together stay below [`UNAUTHENTICATED_BYTES_MAX`].
pub const UNAUTHENTICATED_UNSENT_BYTES_MAX: usize = 1024;

/// End reason of a connection that the client closed.
pub const CLOSED_BY_CLIENT: &str = "closed by the client";

/// Why a connection may not enter a namespace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EntryRefusal {
    /// The user has no permission there.
    NoPermission,
    /// The namespace has this many connections, and may not have more.
    NamespaceLimit(u64),
    /// The user has this many connections, and may not have more.
    UserLimit(u64),
}

/// The connections as a front end sees them. Calls for a closed session do nothing.
pub trait Connections {
    /// The buffer of bytes to send; append to it.
    fn out(&mut self, session: SessionId) -> &mut Vec<u8>;
    /// Appends to them, if possible without a copy. Whatever is before must not be changed any more.
    fn append_shared(&mut self, session: SessionId, bytes: SharedBytes) {
        self.out(session).extend_from_slice(&bytes);
    }
    /// Begins to connect. The front end gets `opened` or `dial_failed` later: see [`crate::dial`].
    fn dial(&mut self, dialler: Dialler, endpoint: &Endpoint) -> SessionId;
    /// Runs work that would stall the event loop. A server does that on a thread, and calls [`Frontend::finish`]
    /// afterwards. If it has no thread, it drops the job.
    fn run_job(&mut self, job: Box<dyn FnOnce() + Send>) {
        job();
    }
    /// Writes a line to the operator's log that is no warning.
    fn log_info(&mut self, _line: &str) {}
    /// Fails if the settings forbid the endpoint, whatever its name resolves to.
    fn check_dial(&self, _endpoint: &Endpoint) -> Result<(), DialFailure> {
        Ok(())
    }
    /// Why the server has ended a dialled connection: TLS has failed, or new settings forbid it. Known
    /// only during `closed`.
    fn loss_reason(&self, _session: SessionId) -> Option<&str> {
        None
    }
    /// Keeps reading an authenticated connection while much is unsent, so that two brokers that
    /// both send cannot block each other. Dialled connections need no call.
    fn set_duplex(&mut self, _session: SessionId) {}
    /// Passes a connection to the front end of another protocol, which gets all its bytes. The caller must have
    /// consumed and sent nothing, and gets `closed`. `false`: these connections cannot change their protocol.
    fn pass_on(&mut self, _session: SessionId, _protocol: Protocol) -> bool {
        false
    }
    /// Marks the peer as authenticated. Before, the connection is read in small portions, and only
    /// while nothing is unsent: see [`UNAUTHENTICATED_BYTES_MAX`]. Connections without a socket
    /// ignore this. Called again when the session restarts after
    /// [`Command::End`].
    fn set_authenticated(&mut self, _session: SessionId) {}
    /// Assigns a connection to a namespace, unless that has `connections_max` others. Returns whether
    /// it is assigned. Connections without a socket are not counted.
    fn set_namespace(
        &mut self,
        _session: SessionId,
        _namespace: NamespaceId,
        _connections_max: u64,
    ) -> bool {
        true
    }
    /// Counts a connection for the id of a user, unless that has `connections_max` others. Returns whether it
    /// is counted. Later users of the same connection are not counted.
    fn set_user(&mut self, _session: SessionId, _user: &Arc<str>, _connections_max: u64) -> bool {
        true
    }
    /// How many connections are assigned to a namespace, and how many are counted for a user.
    fn connection_counts(&self, _namespace: NamespaceId, _user: &Arc<str>) -> [u64; 2] {
        [0, 0]
    }
    /// Sets the user and the client's own name for the operator's log. Called once.
    fn set_client(&mut self, _session: SessionId, _user: &User, _client: &str) {}
    /// Sets why the connection ends, for the operator's log. The first reason counts.
    fn set_end_reason(&mut self, _session: SessionId, _reason: &str) {}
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
    /// See [`Context::advertised_address`].
    fn advertised_address(&self, _session: SessionId) -> Option<AdvertisedAddress> {
        None
    }
    /// The user for whom the server has opened this connection to itself. The server has checked
    /// the credentials, so the login needs none. Always `None` for a connection from the network.
    fn local_user(&self, _session: SessionId) -> Option<&User> {
        None
    }
    /// Lets an unauthenticated connection buffer one frame of this size, which carries the
    /// credentials.
    fn expect_frame(&mut self, _session: SessionId, _bytes: usize) {}
    /// Number of unsent bytes.
    fn unsent(&self, session: SessionId) -> usize;
    /// `None` if the output of all connections has no bound.
    fn output_budget_mut(&mut self) -> Option<&mut OutputBudget> {
        None
    }
    /// Closes the connection. The front end always gets `closed` afterwards.
    fn close(&mut self, session: SessionId, closing: CloseMode);
    /// Offers the bytes again that `received` left over while it waited for an answer.
    fn resume(&mut self, session: SessionId);
    /// Stops reading the socket until [`Connections::resume_reading`], so that TCP backpressure
    /// stops the peer. Bytes already read are still offered.
    fn pause_reading(&mut self, session: SessionId);
    /// Ends [`Connections::pause_reading`] and does what [`Connections::resume`] does.
    fn resume_reading(&mut self, session: SessionId);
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

/// One front end, as the event loop drives it. No method blocks.
pub trait Frontend: OperatedFrontend {
    fn opened(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>);

    /// The end of a [`Connections::dial`] that has not connected. No `closed` follows.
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

    /// Processes bytes from the front and returns how many. The rest is offered again with more
    /// bytes, or after [`Connections::resume`]. A front end that waits for an answer (a barrier)
    /// stops before the next frame. An incomplete frame is left over, too.
    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize;

    /// The client has sent something below its protocol, such as a ping of WebSocket. That counts as input. Each
    /// front end with browser clients and a limit for silence needs this.
    fn showed_life(&mut self, _session: SessionId, _cx: &mut Context<'_>) {}

    /// Whether the sender of the publish with this token waits for a confirm.
    fn is_confirmed(&self, _token: Token) -> bool {
        true
    }

    /// An event for a session of this front end.
    fn event(&mut self, event: Event, cx: &mut Context<'_>);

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

    fn deadline(&self) -> Option<Millis>;

    /// The time has skipped ahead by `ms`. That must not close a connection or end what a client holds.
    fn time_skipped(&mut self, _ms: u64, _cx: &mut Context<'_>) {}

    /// Ends a batch: writes what was collected during it (confirms, credit).
    fn finish(&mut self, cx: &mut Context<'_>);

    /// The alarms changed. Called once per change, for every front end; a new front end starts
    /// without alarms.
    fn alarms_changed(&mut self, _alarms: Alarms, _cx: &mut Context<'_>) {}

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

    /// Closes a connection because its node is drained or stops. Its unsettled deliveries must only be released.
    fn dismiss(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.disconnect(session, reason, cx);
    }

    /// The server stops: peers are notified if the protocol allows it. Each connection is closed
    /// once its output is sent, and then gets `closed`.
    fn stopping(&mut self, _cx: &mut Context<'_>) {}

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

    /// Lines for the operator's log since the last call.
    fn take_log_lines(&mut self) -> Vec<String> {
        Vec::new()
    }
}
