//! The names that connected clients have registered. Both are unique on a node.

use std::collections::HashMap;
use std::net::SocketAddr;

use broker::id::SessionId;
use openwire::{ConnectionId, JavaString};

#[derive(Default)]
pub(crate) struct OpenwireRegistrations {
    connections: HashMap<JavaString, SessionId>,
    clients: HashMap<JavaString, (SessionId, SocketAddr)>,
}

impl OpenwireRegistrations {
    /// The session that has registered a connection id.
    pub fn session(&self, connection: &ConnectionId) -> Option<SessionId> {
        self.connections.get(&connection.value).copied()
    }

    /// The address of the connection that uses a client id.
    pub fn address(&self, client: &JavaString) -> Option<SocketAddr> {
        self.clients.get(client).map(|(_, address)| *address)
    }

    pub fn register(
        &mut self,
        connection: &ConnectionId,
        client: &JavaString,
        session: SessionId,
        address: SocketAddr,
    ) {
        let connection = connection.value.clone();
        self.connections.insert(connection, session);
        self.clients.insert(client.clone(), (session, address));
    }

    /// Releases those names that the session has registered itself. Returns whether the connection
    /// id was one of them.
    pub fn unregister(
        &mut self,
        connection: &ConnectionId,
        client: Option<&JavaString>,
        session: SessionId,
    ) -> bool {
        if let Some(client) = client
            && (self.clients.get(client)).is_some_and(|(owner, _)| *owner == session)
        {
            self.clients.remove(client);
        }
        let was_registered = self.session(connection) == Some(session);
        if was_registered {
            self.connections.remove(&connection.value);
        }
        was_registered
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gateway::frontend::Protocol;

    #[test]
    fn a_session_releases_only_its_own_names() {
        let (old, new) = (Protocol::Openwire.session(1), Protocol::Openwire.session(2));
        let connection = ConnectionId {
            value: "ID:1".into(),
        };
        let client = JavaString::from("client");
        let address: SocketAddr = "127.0.0.1:50000".parse().unwrap();
        let mut registrations = OpenwireRegistrations::default();
        registrations.register(&connection, &client, new, address);
        assert!(!registrations.unregister(&connection, Some(&client), old));
        assert_eq!(registrations.session(&connection), Some(new));
        assert_eq!(registrations.address(&client), Some(address));
        assert!(registrations.unregister(&connection, Some(&client), new));
        assert_eq!(registrations.session(&connection), None);
        assert_eq!(registrations.address(&client), None);
    }
}
