//! What the event loop lends to a front end for one call.

use broker::command_batch::{Command, DeliveryOutcome, Positions};
use broker::counters::{QueueReport, QueueSizes};
use broker::event::{Delivery, Records};
use broker::id::{ConsumerId, Index, MessageRef, Millis, QueueId, SessionId, Token};
use broker::limits_met::{Limit, LimitedParty};
use broker::memory::{MemoryHolder, MemoryKind, MemoryShortage};
use broker::record::Record;
use broker::topology::{Namespace, Topology, TopologyChange, TopologyScope};
use broker::work::WorkShare;
use formats::conversions::{Conversion, Conversions};

use super::{AdvertisedAddress, Connections, Peer, ReplacedConnection, TlsIdentity};
use crate::access::{Access, Denied, User};
use crate::client_memory::{ClientMemory, PLAIN_BYTES, TLS_BYTES};
use crate::clock::{Clocks, SteadyTime};
use crate::expiry::Expiries;
use crate::guard::{Decisions, Exception, GuardedCommands};
use crate::input_turns::InputTurns;
use crate::publish_rates::SharedRates;

/// What a front end may use during a call.
pub struct Context<'a> {
    /// The broker's time, which never goes back but may skip ahead. Time-outs use [`Context::steady_now`].
    pub now: Millis,
    /// How far it is ahead of the system's clock. Add this to a point in time that a client names.
    pub ahead_ms: u64,
    pub clocks: Clocks,
    /// For routing; immutable, as of the last applied change.
    pub topology: &'a Topology,
    /// Finds queues, addresses and groups by name, in the namespace of the connection.
    pub names: TopologyScope<'a>,
    /// Collects commands and messages. Submitted when the batch ends.
    pub commands: GuardedCommands<'a>,
    /// Stored records. Records named by an event are readable while the event is handled.
    pub records: &'a dyn Records,
    /// The counts of a queue, without the commands of this batch. A [worker](crate::served) has none.
    pub queue_report: &'a dyn Fn(QueueId) -> Option<QueueReport>,
    pub queue_sizes: &'a dyn Fn(QueueId) -> Option<QueueSizes>,
    /// Whether this user may schedule another message.
    pub has_room_for_job: &'a dyn Fn(&str) -> bool,
    /// The last applied entry of the log.
    pub log_end: &'a dyn Fn() -> Index,
    /// See [`has_names`](crate::predecessors::has_names).
    pub(crate) has_names: &'a dyn Fn(SessionId) -> bool,
    pub connections: &'a mut dyn Connections,
    pub access: &'a dyn Access,
    pub decisions: &'a Decisions,
    /// 64 random bits.
    pub entropy: &'a mut dyn FnMut() -> u64,
    /// Consumer ids are unique per process, across all front ends.
    pub(crate) last_consumer: &'a mut ConsumerId,
    pub(crate) expiries: &'a mut Expiries,
    pub(crate) memory: &'a mut ClientMemory,
    pub(crate) conversions: &'a Conversions,
    pub(crate) turns: &'a mut InputTurns,
    pub(crate) rates: &'a SharedRates,
    /// The work that this call may do.
    pub(crate) share: WorkShare,
    /// The connection that the shell runs.
    pub(crate) session: SessionId,
}

impl<'a> Context<'a> {
    /// The time of this turn on the [clock that never skips](crate::clock).
    #[inline]
    pub fn steady_now(&self) -> SteadyTime {
        self.clocks.to_steady(self.now)
    }

    /// The time of this turn on the system's clock, which clients compare with their own.
    #[inline]
    pub fn system_now(&self) -> Millis {
        Millis(self.now.0.saturating_sub(self.ahead_ms))
    }

    /// Whether this call has used its share of [work](broker::work). [`Input`](crate::shell::Input) asks for the frames
    /// of a socket. A front end asks itself only if it works through something that it has kept.
    #[inline]
    pub fn is_turn_over(&self) -> bool {
        self.topology.work().has_used(self.share)
    }

    /// Asks for a read in a later turn, even without new bytes. The socket is not read until then.
    pub fn continue_later(&mut self, session: SessionId, user: Option<&User>) {
        self.turns
            .interrupt(session, user.map(|it| it.id().clone()));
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
    /// not, the front end or its client must try again later. Deliveries, reads and takes need no call: the broker
    /// holds them back.
    pub fn may_send(&mut self, session: SessionId, bytes: usize) -> bool {
        let (unsent, now) = (self.connections.unsent(session), self.steady_now());
        let budget = self.connections.output_budget_mut();
        budget.is_none_or(|it| it.admits((session, unsent), bytes, now))
    }

    /// Whether a connection may keep `bytes` more. If not, the request must be refused with the protocol's error. A
    /// connection that grows without asking is [closed](crate::client_memory) a little later.
    pub fn admit_memory(&self, session: SessionId, bytes: usize) -> Result<(), MemoryShortage> {
        let admitted = self.memory.admit(session, bytes);
        admitted.inspect_err(|_| self.topology.limit_met(session, Limit::MEMORY))
    }

    /// Whether a session must not publish, because of the [memory of its messages](Topology::blocked_publishers).
    pub fn is_blocked_publisher(&self, session: SessionId) -> bool {
        let user = self.memory.holder(session).map(MemoryHolder::user);
        self.topology.blocked_publishers().contains(session, user)
    }

    /// Counts and logs the limit that an error names, if any. Each protocol calls it where it sends its errors.
    pub fn count_error(&self, session: SessionId, limit: Option<&Limit>) {
        if let Some(limit) = limit {
            self.topology.limit_met(session, *limit);
        }
    }

    /// Pays for what a connection adds to the state that the connections of its front end share. `None` before the
    /// login.
    pub fn memory_holder(&self, session: SessionId) -> Option<&MemoryHolder> {
        self.memory.holder(session)
    }

    pub fn new_consumer(&mut self) -> ConsumerId {
        *self.last_consumer = self.last_consumer.next();
        *self.last_consumer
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

    /// Lets a delivery share the conversion of its message with other subscribers.
    #[inline]
    pub fn conversion<'d>(&self, delivery: &'d Delivery) -> Conversion<'d>
    where
        'a: 'd,
    {
        (self.conversions).of(delivery, self.records, self.topology.work())
    }

    /// The same for the messages that a group reads from a partition.
    #[inline]
    pub fn read_conversions(&self, group: u64) -> impl Fn(MessageRef) -> Conversion<'a> + use<'a> {
        let (conversions, work) = (self.conversions, self.topology.work());
        move |message| conversions.of_read(message, group, work)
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
        let topology = self.topology;
        let refuse = |limit, refusal| {
            let party = LimitedParty {
                session: Some(session),
                namespace: Some(namespace.id),
                ..LimitedParty::user(user.id())
            };
            topology.limits_met().note(limit, party);
            Err(refusal)
        };
        let socket_bytes = match self.connections.tls_identity(session) {
            TlsIdentity::Plain => PLAIN_BYTES,
            TlsIdentity::Unknown | TlsIdentity::User(_) => TLS_BYTES,
        };
        // Later users of the same connection are not charged.
        let is_first = self.memory.holder(session).is_none();
        let holder = is_first.then(|| {
            self.topology
                .memory()
                .open_session(session, user.id(), namespace.id)
        });
        if let Some(holder) = &holder
            && matches!(
                replaced,
                ReplacedConnection::None | ReplacedConnection::OfOtherUser
            )
            && holder
                .admits(MemoryKind::Connections, socket_bytes as u64)
                .is_err()
        {
            return refuse(Limit::MEMORY, EntryRefusal::Memory);
        }
        if replaced != ReplacedConnection::Itself
            && let Err((limit, refusal)) = self.count_connection(replaced, session, user, namespace)
        {
            return refuse(limit, refusal);
        }
        self.expiries.enter(session, user);
        if let Some(holder) = &holder {
            self.memory.enter(session, holder, socket_bytes);
        }
        Ok(())
    }

    fn count_connection(
        &mut self,
        replaced: ReplacedConnection,
        session: SessionId,
        user: &User,
        namespace: &Namespace,
    ) -> Result<(), (Limit, EntryRefusal)> {
        let max = namespace.spec.connections_max;
        let max = max.filter(|_| replaced == ReplacedConnection::None);
        let max = max.unwrap_or(u64::MAX);
        if !self
            .connections
            .core_mut()
            .set_namespace(session, namespace.id, max)
        {
            let limit = Limit::set_by("connections of a virtual host", "max-connections");
            return Err((limit, EntryRefusal::NamespaceLimit(max)));
        }
        let known = self.topology.user(user.id());
        let max = known.and_then(|known| known.connections_max);
        let max = max.filter(|_| replaced != ReplacedConnection::OfSameUser);
        let max = max.unwrap_or(u64::MAX);
        if !self
            .connections
            .core_mut()
            .set_user(session, user.id(), max)
        {
            let limit = Limit::set_by("connections of a user", "max-connections");
            return Err((limit, EntryRefusal::UserLimit(max)));
        }
        Ok(())
    }

    /// Whether a login with a certificate for this name is worth a try.
    pub fn may_know_user(&self, name: &str) -> bool {
        self.topology.user(name).is_some() || self.access.has_outside_users()
    }

    /// The login of a connection that the server has opened to itself; `None` for one from the network.
    pub fn local_login(&self, session: SessionId, peer: &Peer) -> Option<Result<User, Denied>> {
        let user = self.connections.local_user(session)?;
        Some(match user.backend() {
            Some(_) => Ok(user.clone()),
            None => self.access.resume_local(peer, user.name()),
        })
    }

    /// The limit that a connection would reach if it might enter a namespace.
    pub fn reached_limit(&self, user: &User, namespace: &Namespace) -> Option<EntryRefusal> {
        let counts = self
            .connections
            .core()
            .connection_counts(namespace.id, user.id());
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

/// Why a connection may not enter a namespace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EntryRefusal {
    /// The user has no permission there.
    NoPermission,
    /// The namespace has this many connections, and may not have more.
    NamespaceLimit(u64),
    /// The user has this many connections, and may not have more.
    UserLimit(u64),
    /// Memory is short, and the user has its share.
    Memory,
}
