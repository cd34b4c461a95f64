//! The connection ids and client ids that connected clients have registered. Both are unique on a node. They are
//! bytes, because a Java string need not be valid Unicode.

use std::collections::HashMap;
use std::net::SocketAddr;

use broker::id::SessionId;

#[derive(Default)]
pub struct ClientIds {
    connections: HashMap<Box<[u8]>, SessionId>,
    clients: HashMap<Box<[u8]>, (SessionId, SocketAddr)>,
}

impl ClientIds {
    /// The session that has registered a connection id.
    pub fn session(&self, connection: &[u8]) -> Option<SessionId> {
        self.connections.get(connection).copied()
    }

    /// The session that uses a client id.
    pub fn holder(&self, client: &[u8]) -> Option<SessionId> {
        self.clients.get(client).map(|(session, _)| *session)
    }

    /// The address of the connection that uses a client id.
    pub fn address(&self, client: &[u8]) -> Option<SocketAddr> {
        self.clients.get(client).map(|(_, address)| *address)
    }

    pub fn register(
        &mut self,
        connection: &[u8],
        client: &[u8],
        session: SessionId,
        address: SocketAddr,
    ) {
        self.connections.insert(connection.into(), session);
        self.clients.insert(client.into(), (session, address));
    }

    /// Releases those names that the session has registered itself. Returns whether the connection
    /// id was one of them.
    pub fn unregister(
        &mut self,
        connection: &[u8],
        client: Option<&[u8]>,
        session: SessionId,
    ) -> bool {
        if let Some(client) = client
            && (self.clients.get(client)).is_some_and(|(owner, _)| *owner == session)
        {
            self.clients.remove(client);
        }
        let was_registered = self.session(connection) == Some(session);
        if was_registered {
            self.connections.remove(connection);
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
        let (connection, client) = (*b"ID:1", *b"client");
        let address: SocketAddr = "127.0.0.1:50000".parse().unwrap();
        let mut registrations = ClientIds::default();
        registrations.register(&connection, &client, new, address);
        assert!(!registrations.unregister(&connection, Some(&client), old));
        assert_eq!(registrations.session(&connection), Some(new));
        assert_eq!(registrations.address(&client), Some(address));
        assert!(registrations.unregister(&connection, Some(&client), new));
        assert_eq!(registrations.session(&connection), None);
        assert_eq!(registrations.address(&client), None);
    }
}
