//! What the front ends and the event loop may do with the connections of the table.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use broker::command_batch::CommandBatch;
use broker::event::{Event, Records};
use broker::id::{NamespaceId, SessionId};
use broker::padded_bytes::PaddedBytes;
use broker::shared_bytes::SharedBytes;
use broker::timeline::ClientDescription;
use engine::clock::instant;
use gateway::access::User;
use gateway::dial::{DialFailure, Dialler, Endpoint};
use gateway::event_loop::ConnectionBuffers;
use gateway::frontend::{
    AdvertisedAddress, CloseMode, Connections, CoreConnections, Dials, ListenerTraits, Logins,
    Protocol, TlsIdentity,
};
use gateway::output_budget::OutputBudget;
use gateway::predecessors::ArrivingLogin;
use gateway::publish_rates::RateGrant;
use gateway::refused_change::RefusedChange;
use gateway::served::CoreView;
use reattach::clients::ClientOrder;

use super::{ConnectionTable, slot_of};
use crate::net::connection::{Connection, PendingClose};

/// The longest grace period that a front end can set.
const GRACE_MAX: Duration = Duration::from_secs(3600);

impl Connections for ConnectionTable {
    fn out(&mut self, session: SessionId) -> &mut Vec<u8> {
        let Some(slot) = self.find(session) else {
            self.discarded.clear();
            return &mut self.discarded;
        };
        self.mark_dirty(slot);
        let connection = self.slots[slot.0 as usize]
            .connection
            .as_mut()
            .expect("it was found");
        self.spare.prepare(connection, self.dirty.len());
        connection.out_mut()
    }

    fn append_shared(&mut self, session: SessionId, bytes: SharedBytes) {
        if let Some(slot) = self.find(session) {
            self.mark_dirty(slot);
            self.at(slot).expect("it was found").append_shared(bytes);
        }
    }

    fn run_job(&mut self, job: Box<dyn FnOnce() + Send>) {
        let Some(waker) = &self.waker else {
            return job();
        };
        if let Err(error) = crate::reactor::background_job::BackgroundJob::start("job", waker, job)
        {
            tracing::error!("a thread for a front end's job cannot be started: {error}");
        }
    }

    fn log_info(&mut self, line: &str) {
        tracing::info!("{line}");
    }

    fn awaits_predecessors(&mut self, login: &ArrivingLogin<'_>) -> bool {
        self.begin_login_wait(login)
    }

    fn set_has_names(&mut self, session: SessionId) {
        if self.find(session).is_some() {
            self.predecessors.set_has_names(session);
        }
    }

    fn set_end_reason(&mut self, session: SessionId, reason: &str) {
        if let Some(connection) = self.of(session)
            && let Some(client) = &mut connection.client
        {
            client.set_end_reason(reason);
        }
    }

    fn log_refusal(&mut self, session: SessionId, reason: fmt::Arguments<'_>) {
        if let Some(protocol) = Protocol::of(session)
            && let Some(slot) = self.find(session)
            && let Some(connection) = &self.slots[slot.0 as usize].connection
            && let Some(client) = &connection.client
        {
            let log = &self.client_log;
            log.refused(self.now, protocol, &connection.peer, client, reason);
        }
    }

    fn change_refused(&mut self, session: SessionId, change: RefusedChange) {
        // The HTTP APIs report their own requests.
        let client = self
            .of(session)
            .filter(|one| one.client.is_some() && one.local_user.is_none());
        if let Some(peer) = client.map(|connection| connection.peer) {
            self.refused_changes.add(session, &peer, change, self.now);
        }
    }

    fn tls_identity(&self, session: SessionId) -> TlsIdentity {
        let connection = self.get(session);
        connection.map_or(TlsIdentity::Plain, Connection::tls_identity)
    }

    fn client_certificate(&self, session: SessionId) -> Option<Vec<u8>> {
        let tls = self.get(session)?.client_tls()?;
        Some(tls.details.certificate?.to_vec())
    }

    fn http_credentials(&self, session: SessionId) -> Option<(String, Vec<u8>)> {
        self.get(session)?.websocket.as_ref()?.credentials.clone()
    }

    fn listener(&self, session: SessionId) -> ListenerTraits {
        let traits = |connection: &Connection| ListenerTraits {
            is_grpc: connection.grpc.is_some(),
            is_websocket: connection.websocket.is_some(),
        };
        self.get(session).map(traits).unwrap_or_default()
    }

    fn advertised_address(&self, session: SessionId) -> Option<AdvertisedAddress> {
        let connection = self.get(session);
        let connection = connection.filter(|it| it.peer.protocol.spec().has_advertised_address)?;
        if let Some(origin) = &connection.relayed {
            return origin.advertised.clone();
        }
        let tls = connection.client_tls().map(|it| it.details);
        Some(self.advertising.address_for(&connection.peer, tls.as_ref()))
    }

    fn local_user(&self, session: SessionId) -> Option<&User> {
        self.get(session)?.local_user.as_deref()
    }

    fn unsent(&self, session: SessionId) -> usize {
        let connection = self.get(session);
        connection.map_or(0, Connection::unsent_for_frontend)
    }

    fn output_budget_mut(&mut self) -> Option<&mut OutputBudget> {
        Some(&mut self.output)
    }

    fn close(&mut self, session: SessionId, closing: CloseMode) {
        let Some(connection) = self.of(session) else {
            return self.cancel_dial(session);
        };
        // A WebSocket client waits for the server's last frame.
        let closing = match closing {
            CloseMode::AwaitPeer if connection.websocket.is_some() => CloseMode::AfterFlush,
            other => other,
        };
        let grace = match closing {
            CloseMode::Now | CloseMode::AfterFlush | CloseMode::AwaitPeer => Duration::ZERO,
            CloseMode::Grace { limit_ms } => Duration::from_millis(limit_ms).min(GRACE_MAX),
        };
        let limit = instant() + grace;
        match &mut connection.pending_close {
            // A second call may change the mode but never extends the deadline.
            Some(pending_close) => {
                pending_close.closing = closing;
                pending_close.deadline = pending_close.deadline.min(limit);
            }
            None => {
                connection.pending_close = Some(PendingClose {
                    closing,
                    deadline: limit,
                    peer_closed: false,
                });
                self.closing.push(session);
            }
        }
    }

    fn resume(&mut self, session: SessionId) {
        self.resumed.push(session);
    }

    fn pause_reading(&mut self, session: SessionId) {
        if let Some(connection) = self.of(session) {
            connection.read_paused = true;
            // A connection that has not logged in has a time limit of its own.
            if connection.authenticated {
                self.held.begin(session);
            }
        }
    }

    fn resume_reading(&mut self, session: SessionId) {
        if let Some(connection) = self.of(session) {
            connection.read_paused = false;
            self.held.end(session);
            self.resumed.push(session);
        }
    }

    fn as_core(&self) -> Option<&dyn CoreConnections> {
        Some(self)
    }

    fn as_core_mut(&mut self) -> Option<&mut dyn CoreConnections> {
        Some(self)
    }
}

impl Logins for ConnectionTable {
    fn pass_on(&mut self, session: SessionId, protocol: Protocol) -> bool {
        self.passed_on.push((session, protocol));
        true
    }

    fn offer_move(&mut self, session: SessionId) -> bool {
        self.begin_move(session)
    }

    fn exported_count(&self) -> usize {
        self.served_count
    }

    fn set_authenticated(&mut self, session: SessionId) {
        let Some(connection) = self.of(session) else {
            return;
        };
        if std::mem::replace(&mut connection.authenticated, true) {
            // A second login starts a new session at the broker, which has not received
            // `Command::Hold`.
            connection.delivery_paused = false;
        } else {
            self.places.logged_in(slot_of(session));
        }
    }

    fn set_namespace(
        &mut self,
        session: SessionId,
        namespace: NamespaceId,
        connections_max: u64,
    ) -> bool {
        let Some(slot) = self.find(session) else {
            return true;
        };
        let connection = &mut self.slots[slot.0 as usize].connection;
        let assigned = &mut connection.as_mut().expect("it was found").namespace;
        if assigned.is_none() && self.in_namespaces.enter(&namespace, connections_max) {
            *assigned = Some(namespace);
        }
        *assigned == Some(namespace)
    }

    fn set_user(&mut self, session: SessionId, user: &Arc<str>, connections_max: u64) -> bool {
        let Some(slot) = self.find(session) else {
            return true;
        };
        let connection = &mut self.slots[slot.0 as usize].connection;
        let connection = connection.as_mut().expect("it was found");
        if connection.user.is_none() && self.of_users.enter(user, connections_max) {
            connection.user = Some(Arc::clone(user));
            self.predecessors.entered(connection.origin_as(user));
        }
        connection.user.is_some()
    }

    fn connection_counts(&self, namespace: NamespaceId, user: &Arc<str>) -> [u64; 2] {
        [
            self.in_namespaces.count(&namespace),
            self.of_users.count(user),
        ]
    }

    fn set_client(&mut self, session: SessionId, user: &User, client: &str) {
        let (now, Some(protocol), Some(slot)) =
            (self.now, Protocol::of(session), self.find(session))
        else {
            return;
        };
        let slot_state = &mut self.slots[slot.0 as usize];
        if let Some(connection) = &mut slot_state.connection
            && connection.client.is_none()
        {
            let log = &self.client_log;
            let known = log.connected(now, protocol, &connection.peer, user, client);
            connection.client = Some(Box::new(known));
        }
    }

    fn expect_frame(&mut self, session: SessionId, bytes: usize) {
        let Some(connection) = self.of(session) else {
            return;
        };
        let was_expected = connection.expects_large_frame();
        connection.expect_large_frame(bytes);
        if !was_expected && connection.expects_large_frame() {
            if self.large_frames.len() > 2 * self.places.len() {
                self.forget_ended_large_frames();
            }
            self.large_frames.push_back(session);
        }
    }

    fn set_duplex(&mut self, session: SessionId) {
        if let Some(connection) = self.of(session) {
            connection.is_duplex = true;
        }
        self.continue_reading(session);
    }
}

impl Dials for ConnectionTable {
    fn dial(&mut self, dialler: Dialler, endpoint: &Endpoint) -> SessionId {
        self.order_dial(dialler, endpoint)
    }

    fn check_dial(&self, endpoint: &Endpoint) -> Result<(), DialFailure> {
        self.dial_rules.check_endpoint(endpoint)
    }

    fn loss_reason(&self, session: SessionId) -> Option<&str> {
        let (lost, reason) = self.last_loss.as_ref()?;
        (*lost == session).then_some(reason)
    }
}

impl ConnectionBuffers for ConnectionTable {
    fn output_budget(&self) -> Option<&OutputBudget> {
        Some(&self.output)
    }

    fn measure_unsent(&mut self, session: SessionId) -> Option<usize> {
        self.ask_for_progress(session, false);
        let connection = self.of(session)?;
        connection.release_sent();
        Some(connection.counted_output())
    }

    fn offer_output(&mut self, session: SessionId) {
        if let Some(slot) = self.find(session) {
            self.ask_for_progress(session, true);
            self.presume_writable(slot);
        }
    }

    fn is_reset(&self, session: SessionId) -> bool {
        self.get(session).is_some_and(|it| it.is_reset)
    }

    fn is_read_paused(&self, session: SessionId) -> bool {
        self.get(session).is_some_and(|it| it.read_paused)
    }

    fn read_ahead_bytes(&self, session: SessionId) -> usize {
        self.get(session).map_or(0, Connection::read_ahead_bytes)
    }

    fn describe(&self, session: SessionId) -> Option<ClientDescription> {
        self.get(session).map(Connection::description)
    }

    fn warn_of_output(&mut self, line: &str) {
        tracing::warn!("{line}");
    }

    #[inline]
    fn has_serving_workers(&self) -> bool {
        self.hosts.is_begun()
    }

    fn pass_to_workers(&mut self, view: CoreView<'_>, all: &mut Vec<Event>, stored: &dyn Records) {
        self.pass_to_hosts(view, all, stored);
    }

    fn grant_served(&mut self, grant: RateGrant) {
        if let Some(host) = self
            .get(grant.session)
            .and_then(|it| Some(it.entry()?.host))
        {
            self.hosts.order(host, ClientOrder::Rate(grant));
        }
    }

    fn disconnect_served(&mut self, session: SessionId, reason: &str) -> bool {
        let host = self.get(session).and_then(|it| Some(it.entry()?.host));
        if let Some(host) = host {
            (self.hosts).order(host, ClientOrder::Disconnect(session, reason.into()));
        }
        host.is_some() || session.worker().is_some()
    }

    fn take_resumed(&mut self) -> Vec<SessionId> {
        std::mem::take(&mut self.resumed)
    }

    fn take_unread(&mut self, session: SessionId) -> PaddedBytes {
        let connection = self
            .of(session)
            .filter(|it| it.stage.is_open() && !it.is_moving);
        connection.map_or_else(PaddedBytes::default, Connection::take_unread)
    }

    fn keep_unread(&mut self, session: SessionId, bytes: PaddedBytes, consumed: usize) {
        let Some(slot) = self.find(session) else {
            return;
        };
        if let Some(connection) = self.slots[slot.0 as usize].connection.as_mut() {
            connection.keep_unread(bytes, consumed);
            connection.note_backpressure(&self.limits);
        }
        self.continue_reading(session);
    }

    fn relieve(&mut self, commands: &mut CommandBatch) {
        self.flush_full_outboxes(commands);
    }
}
