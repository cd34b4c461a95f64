//! Connections in memory, for the tests of front ends and for the simulator.
//!
//! They have the server's limits per user and per virtual host, and its budget of output. They permit every dial, and
//! do not limit the input before a login: the server's own tests check those rules with sockets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::CommandBatch;
use broker::event::{Event, Records};
use broker::id::{NamespaceId, SessionId};
use broker::padded_bytes::PaddedBytes;
use gateway::dial::{DialFailure, Dialler, Endpoint};
use gateway::event_loop::ConnectionBuffers;
use gateway::frontend::{
    CloseMode, Connections, CoreConnections, Dials, Logins, Peer, TlsIdentity,
};
use gateway::limited_counts::LimitedCounts;
use gateway::output_budget::OutputBudget;
use gateway::publish_rates::RateGrant;
use gateway::refused_change::RefusedChange;
use gateway::served::CoreView;

use crate::harness_workers::WorkerOrders;

/// The numbers of dialled sessions begin above those that a test gives to its clients.
const FIRST_DIALLED: u64 = 1 << 40;

#[derive(Default)]
pub struct HarnessConnections {
    all: BTreeMap<SessionId, HarnessConnection>,
    /// The connections that may have input, and those that may have output. A turn visits no others.
    touched: BTreeSet<SessionId>,
    written: BTreeSet<SessionId>,
    has_latency: bool,
    /// Takes the output to closed connections.
    discarded: Vec<u8>,
    in_namespaces: LimitedCounts<NamespaceId>,
    of_users: LimitedCounts<Arc<str>>,
    dial_count: u64,
    dials: Vec<(SessionId, Endpoint)>,
    pub info_lines: Vec<String>,
    pub budget: OutputBudget,
    pub workers: WorkerOrders,
}

#[derive(Default)]
pub struct HarnessConnection {
    /// Without it, the connection does not move to a worker.
    pub peer: Option<Peer>,
    pub inbox: Vec<u8>,
    pub out: Vec<u8>,
    pub namespace: Option<NamespaceId>,
    /// The user for whom it is counted.
    user: Option<Arc<str>>,
    pub closing: Option<CloseMode>,
    /// There is new input, or the front end asked to get the rest again.
    pub has_input: bool,
    /// The front end has paused reading: input stays at the peer.
    pub read_paused: bool,
    /// The peer is gone.
    pub is_reset: bool,
    pub at_peer: Vec<u8>,
    /// The peer does not read: output stays unsent.
    pub is_stuck: bool,
    pub tls_identity: TlsIdentity,
    /// The user that the log and the audit log name.
    pub logged_user: Option<String>,
    pub refused_changes: Vec<RefusedChange>,
}

impl HarnessConnection {
    pub fn send(&mut self, bytes: &[u8]) {
        self.at_peer.extend_from_slice(bytes);
    }

    /// Transfers all sent bytes.
    pub fn transfer_all(&mut self) {
        self.arrive(self.at_peer.len());
    }

    /// Transfers the first `count` of the sent bytes, unless reading is paused.
    pub fn arrive(&mut self, count: usize) {
        if self.read_paused || count == 0 {
            return;
        }
        self.inbox.extend(self.at_peer.drain(..count));
        self.has_input = true;
    }

    pub fn receive_all(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }

    /// The front end has closed the connection, and the client has read everything.
    pub fn is_over(&self) -> bool {
        match self.closing {
            None => false,
            Some(CloseMode::Now) => true,
            Some(CloseMode::AfterFlush | CloseMode::AwaitPeer | CloseMode::Grace { .. }) => {
                self.out.is_empty()
            }
        }
    }

    /// Whether no bytes can be transferred or read.
    pub fn is_quiet(&self) -> bool {
        self.out.is_empty() && (self.at_peer.is_empty() || self.read_paused)
    }
}

impl HarnessConnections {
    /// Bytes move only when the test transfers or receives them. Until then, output counts as unsent.
    pub fn with_latency() -> HarnessConnections {
        HarnessConnections {
            has_latency: true,
            ..HarnessConnections::default()
        }
    }

    pub fn open(&mut self, session: SessionId) -> &mut HarnessConnection {
        self.remove(session);
        self.touched.insert(session);
        self.all.entry(session).or_default()
    }

    pub fn remove(&mut self, session: SessionId) -> Option<HarnessConnection> {
        let connection = self.all.remove(&session)?;
        self.written.remove(&session);
        self.workers.closed(session);
        if let Some(namespace) = &connection.namespace {
            self.in_namespaces.leave(namespace);
        }
        if let Some(user) = &connection.user {
            self.of_users.leave(user);
        }
        Some(connection)
    }

    pub fn get(&self, session: SessionId) -> Option<&HarnessConnection> {
        self.all.get(&session)
    }

    pub fn of(&mut self, session: SessionId) -> Option<&mut HarnessConnection> {
        self.touched.insert(session);
        self.all.get_mut(&session)
    }

    pub fn each(&mut self) -> impl Iterator<Item = &mut HarnessConnection> {
        self.touched.extend(self.all.keys());
        self.all.values_mut()
    }

    pub fn sessions(&self) -> Vec<SessionId> {
        self.all.keys().copied().collect()
    }

    pub fn has_input(&self) -> bool {
        self.touched
            .iter()
            .filter_map(|it| self.get(*it))
            .any(|it| it.has_input)
    }

    pub fn is_quiet(&self) -> bool {
        self.all.values().all(HarnessConnection::is_quiet)
    }

    /// Receives all output of the connections that were written to since the last call.
    pub fn take_output(&mut self) -> Vec<(SessionId, Vec<u8>)> {
        let written = std::mem::take(&mut self.written).into_iter();
        Vec::from_iter(written.filter_map(|it| Some((it, self.of(it)?.receive_all()))))
    }

    /// The dials since the last call. Each is open already; the test ends it with `opened` or `dial_failed`.
    pub fn take_dials(&mut self) -> Vec<(SessionId, Endpoint)> {
        std::mem::take(&mut self.dials)
    }
}

impl Connections for HarnessConnections {
    fn change_refused(&mut self, session: SessionId, change: RefusedChange) {
        if let Some(connection) = self.of(session) {
            connection.refused_changes.push(change);
        }
    }

    fn out(&mut self, session: SessionId) -> &mut Vec<u8> {
        let Some(connection) = self.all.get_mut(&session) else {
            self.discarded.clear();
            return &mut self.discarded;
        };
        self.written.insert(session);
        &mut connection.out
    }

    fn log_info(&mut self, line: &str) {
        self.info_lines.push(line.to_owned());
    }

    fn tls_identity(&self, session: SessionId) -> TlsIdentity {
        let connection = self.all.get(&session);
        connection.map_or(TlsIdentity::Plain, |connection| {
            connection.tls_identity.clone()
        })
    }

    fn unsent(&self, session: SessionId) -> usize {
        let connection = self.all.get(&session);
        let stuck = connection.filter(|it| it.is_stuck || self.has_latency);
        stuck.map_or(0, |connection| connection.out.len())
    }

    fn output_budget_mut(&mut self) -> Option<&mut OutputBudget> {
        Some(&mut self.budget).filter(|_| self.workers.running.is_none())
    }

    fn close(&mut self, session: SessionId, closing: CloseMode) {
        if let Some(connection) = self.of(session) {
            connection.closing = Some(closing);
        }
    }

    fn resume(&mut self, session: SessionId) {
        if let Some(connection) = self.of(session) {
            connection.has_input = true;
        }
    }

    fn pause_reading(&mut self, session: SessionId) {
        if let Some(connection) = self.of(session) {
            connection.read_paused = true;
        }
    }

    fn resume_reading(&mut self, session: SessionId) {
        let has_latency = self.has_latency;
        if let Some(connection) = self.of(session) {
            (connection.read_paused, connection.has_input) = (false, true);
            if !has_latency {
                connection.transfer_all();
            }
        }
    }

    fn as_core(&self) -> Option<&dyn CoreConnections> {
        Some(self)
    }

    fn as_core_mut(&mut self) -> Option<&mut dyn CoreConnections> {
        Some(self)
    }
}

impl Logins for HarnessConnections {
    fn offer_move(&mut self, session: SessionId) -> bool {
        self.workers.are_used && self.workers.movable.insert(session)
    }

    fn exported_count(&self) -> usize {
        self.workers.served_count()
    }

    fn set_authenticated(&mut self, _: SessionId) {}

    fn set_namespace(&mut self, session: SessionId, namespace: NamespaceId, max: u64) -> bool {
        self.all.get_mut(&session).is_none_or(|it| {
            if it.namespace.is_none() && self.in_namespaces.enter(&namespace, max) {
                it.namespace = Some(namespace);
            }
            it.namespace == Some(namespace)
        })
    }

    fn set_user(&mut self, session: SessionId, user: &Arc<str>, max: u64) -> bool {
        self.all.get_mut(&session).is_none_or(|it| {
            if it.user.is_none() && self.of_users.enter(user, max) {
                it.user = Some(Arc::clone(user));
            }
            it.user.is_some()
        })
    }

    fn connection_counts(&self, namespace: NamespaceId, user: &Arc<str>) -> [u64; 2] {
        [
            self.in_namespaces.count(&namespace),
            self.of_users.count(user),
        ]
    }

    fn set_client(&mut self, session: SessionId, user: &gateway::access::User, _client: &str) {
        if let Some(connection) = self.of(session) {
            connection
                .logged_user
                .get_or_insert_with(|| user.name().to_owned());
        }
    }

    fn expect_frame(&mut self, _: SessionId, _: usize) {}
}

impl Dials for HarnessConnections {
    fn dial(&mut self, dialler: Dialler, endpoint: &Endpoint) -> SessionId {
        self.dial_count += 1;
        let session = dialler.session(FIRST_DIALLED + self.dial_count);
        self.dials.push((session, endpoint.clone()));
        self.open(session);
        session
    }

    fn check_dial(&self, _: &Endpoint) -> Result<(), DialFailure> {
        Ok(())
    }
}

impl ConnectionBuffers for HarnessConnections {
    fn is_reset(&self, session: SessionId) -> bool {
        self.get(session).is_some_and(|it| it.is_reset)
    }

    fn is_read_paused(&self, session: SessionId) -> bool {
        self.get(session).is_some_and(|it| it.read_paused)
    }

    fn relieve(&mut self, _commands: &mut CommandBatch) {
        for session in &self.written {
            let connection = &self.all[session];
            if connection.is_stuck && connection.closing != Some(CloseMode::Now) {
                self.budget.set_unsent(*session, connection.out.len());
            }
        }
    }

    fn output_budget(&self) -> Option<&OutputBudget> {
        Some(&self.budget).filter(|_| self.workers.running.is_none())
    }

    fn measure_unsent(&mut self, session: SessionId) -> Option<usize> {
        (self.all.get(&session)?.closing != Some(CloseMode::Now)).then(|| self.unsent(session))
    }

    fn has_serving_workers(&self) -> bool {
        self.workers.has_begun()
    }

    fn pass_to_workers(&mut self, view: CoreView<'_>, all: &mut Vec<Event>, stored: &dyn Records) {
        self.workers.pass(view, all, stored);
    }

    fn grant_served(&mut self, grant: RateGrant) {
        self.workers.grant(grant);
    }

    fn disconnect_served(&mut self, session: SessionId, reason: &str) -> bool {
        self.workers.disconnect(session, reason)
    }

    fn take_resumed(&mut self) -> Vec<SessionId> {
        let touched = self.touched.extract_if(.., |it| self.workers.is_own(*it));
        let take_input = |it: &mut HarnessConnection| std::mem::take(&mut it.has_input);
        Vec::from_iter(touched.filter(|it| self.all.get_mut(it).is_some_and(take_input)))
    }

    fn take_unread(&mut self, session: SessionId) -> PaddedBytes {
        let connection = self.of(session);
        connection
            .map_or_else(Vec::new, |connection| std::mem::take(&mut connection.inbox))
            .into()
    }

    fn keep_unread(&mut self, session: SessionId, bytes: PaddedBytes, consumed: usize) {
        let mut bytes = bytes.into_vec();
        if let Some(connection) = self.of(session) {
            bytes.drain(..consumed);
            // The peer's bytes may have followed in the meantime.
            bytes.append(&mut connection.inbox);
            connection.inbox = bytes;
        }
    }
}
