//! Passes changes to the audit log, with those who requested them.

use gateway::dial::is_bridge_session;
use gateway::frontend::Protocol;

use super::Reactor;
use crate::logs::audit::{AuditedAction, ChangeOrigin};

impl Reactor {
    pub(super) fn note_committed_changes(&mut self) {
        if self.cluster.is_some() {
            self.audit
                .progressed(&self.event_loop.engine.log_progress());
        }
    }

    pub(super) fn record_changes(&mut self) {
        let changes = self.event_loop.engine.take_changes();
        let mut orphaned = self.event_loop.engine.take_orphaned();
        let topology = self.event_loop.engine.topology();
        let connections = &mut self.event_loop.connections;
        for change in changes {
            let origin = match change.session {
                None => ChangeOrigin::Broker,
                Some(session) => match (Protocol::of(session), connections.of(session)) {
                    (Some(protocol), Some(connection)) => {
                        ChangeOrigin::Client(protocol, connection)
                    }
                    (Some(protocol), None) => {
                        ChangeOrigin::ClosedClient(protocol, self.audit.closed_client(session))
                    }
                    (None, _) if is_bridge_session(session) => ChangeOrigin::Bridge,
                    (None, _) => match self.mailbox.author(session) {
                        Some(author) => ChangeOrigin::HttpApi(author),
                        None => ChangeOrigin::Operator,
                    },
                },
            };
            self.audit.record(&change, origin, topology, &mut orphaned);
        }
        for messages in &orphaned {
            self.audit.record_orphaned(messages, topology);
        }
        // A connection that was closed in this turn is still there.
        for (session, refused) in connections.refused_changes.take() {
            if let Some(connection) = connections.of(session) {
                let vhost = connection
                    .namespace
                    .map(|id| topology.namespace_name(id).to_owned());
                let refused = AuditedAction { vhost, ..refused };
                let origin = ChangeOrigin::Client(connection.peer.protocol, connection);
                self.audit.write_in(connection.namespace, refused, origin);
            }
        }
    }
}
