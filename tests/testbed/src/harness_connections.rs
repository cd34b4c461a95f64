//! The connections of the harness, which record their output.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::CommandBatch;
use broker::id::{NamespaceId, SessionId};
use gateway::dial::{Dialler, Endpoint, RecordedDials};
use gateway::event_loop::ConnectionBuffers;
use gateway::frontend::{CloseMode, Connections, TlsIdentity};
use gateway::output_budget::OutputBudget;
use gateway::refused_change::RefusedChange;

/// The connections of all sessions, a buffer for the output to closed ones, new dials, the lines of
/// `log_info`, and the budget of output. A dial has its connection at once.
#[derive(Default)]
pub struct HarnessConnections(
    pub BTreeMap<SessionId, HarnessConnection>,
    Vec<u8>,
    pub RecordedDials,
    pub Vec<String>,
    pub OutputBudget,
);

#[derive(Default)]
pub struct HarnessConnection {
    pub inbox: Vec<u8>,
    pub out: Vec<u8>,
    pub namespace: Option<NamespaceId>,
    pub closing: Option<CloseMode>,
    /// There is new input, or the front end asked to get the rest again.
    pub has_input: bool,
    /// The front end has paused reading: input stays at the peer.
    pub read_paused: bool,
    pub at_peer: Vec<u8>,
    /// The peer does not read: output stays unsent.
    pub is_stuck: bool,
    pub tls_identity: TlsIdentity,
    /// The user that the log and the audit log name.
    pub logged_user: Option<String>,
    pub refused_changes: Vec<RefusedChange>,
}

impl HarnessConnections {
    pub fn of(&mut self, session: SessionId) -> Option<&mut HarnessConnection> {
        self.0.get_mut(&session)
    }

    pub fn has_input(&self) -> bool {
        self.0.values().any(|connection| connection.has_input)
    }
}

impl Connections for HarnessConnections {
    fn set_client(&mut self, session: SessionId, user: &gateway::access::User, _client: &str) {
        if let Some(connection) = self.of(session) {
            connection
                .logged_user
                .get_or_insert_with(|| user.name().to_owned());
        }
    }

    fn change_refused(&mut self, session: SessionId, change: RefusedChange) {
        if let Some(connection) = self.of(session) {
            connection.refused_changes.push(change);
        }
    }

    fn set_namespace(
        &mut self,
        session: SessionId,
        namespace: NamespaceId,
        connections_max: u64,
    ) -> bool {
        let is_counted = self
            .of(session)
            .is_some_and(|it| it.namespace == Some(namespace));
        let [count, _] = self.connection_counts(namespace, &"".into());
        let has_room = count - u64::from(is_counted) < connections_max;
        if let Some(connection) = self.of(session)
            && has_room
        {
            connection.namespace = Some(namespace);
        }
        has_room
    }

    fn connection_counts(&self, namespace: NamespaceId, _: &Arc<str>) -> [u64; 2] {
        let connections = self.0.values();
        let inside = connections.filter(|it| it.namespace == Some(namespace));
        [inside.count() as u64, 0]
    }

    fn out(&mut self, session: SessionId) -> &mut Vec<u8> {
        match self.0.get_mut(&session) {
            Some(connection) => &mut connection.out,
            None => {
                self.1.clear();
                &mut self.1
            }
        }
    }

    fn log_info(&mut self, line: &str) {
        self.3.push(line.to_owned());
    }

    fn dial(&mut self, dialler: Dialler, endpoint: &Endpoint) -> SessionId {
        let session = self.2.dial(dialler, endpoint);
        self.0.insert(session, HarnessConnection::default());
        session
    }

    fn tls_identity(&self, session: SessionId) -> TlsIdentity {
        let connection = self.0.get(&session);
        connection.map_or(TlsIdentity::Plain, |connection| {
            connection.tls_identity.clone()
        })
    }

    fn unsent(&self, session: SessionId) -> usize {
        let connection = self.0.get(&session);
        let stuck = connection.filter(|connection| connection.is_stuck);
        stuck.map_or(0, |connection| connection.out.len())
    }

    fn output_budget_mut(&mut self) -> Option<&mut OutputBudget> {
        Some(&mut self.4)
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
        if let Some(connection) = self.of(session) {
            connection.read_paused = false;
            let at_peer = std::mem::take(&mut connection.at_peer);
            connection.inbox.extend(at_peer);
            connection.has_input = true;
        }
    }
}

impl ConnectionBuffers for HarnessConnections {
    fn relieve(&mut self, _commands: &mut CommandBatch) {
        for (session, connection) in self.0.iter().filter(|(_, it)| it.is_stuck) {
            if connection.closing != Some(CloseMode::Now) {
                self.4.set_unsent(*session, connection.out.len());
            }
        }
    }

    fn output_budget(&self) -> Option<&OutputBudget> {
        Some(&self.4)
    }

    fn measure_unsent(&mut self, session: SessionId) -> Option<usize> {
        (self.0.get(&session)?.closing != Some(CloseMode::Now)).then(|| self.unsent(session))
    }

    fn take_resumed(&mut self) -> Vec<SessionId> {
        let connections = self.0.iter_mut();
        connections
            .filter_map(|(session, connection)| {
                std::mem::take(&mut connection.has_input).then_some(*session)
            })
            .collect()
    }

    fn take_unread(&mut self, session: SessionId) -> Vec<u8> {
        let connection = self.of(session);
        connection.map_or_else(Vec::new, |connection| std::mem::take(&mut connection.inbox))
    }

    fn keep_unread(&mut self, session: SessionId, mut bytes: Vec<u8>, consumed: usize) {
        if let Some(connection) = self.of(session) {
            bytes.drain(..consumed);
            // The peer's bytes may have followed in the meantime.
            bytes.append(&mut connection.inbox);
            connection.inbox = bytes;
        }
    }
}
