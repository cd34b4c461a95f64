//! Finds the connections of a client id, of a virtual host and of a user.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
use gateway::frontend::ReplacedConnection;

/// A client id in its virtual host.
pub(crate) type MqttClientKey = (NamespaceId, Arc<str>);

#[derive(Default)]
pub(crate) struct ClientDirectory {
    by_client: BTreeMap<MqttClientKey, SessionHolder>,
    by_user: BTreeSet<(Arc<str>, SessionId)>,
    /// Those without a socket. They count in no limit of connections.
    closed: BTreeSet<SessionId>,
}

struct SessionHolder {
    session: SessionId,
    /// The newest connection that waits for the end of this one.
    successor: Option<SessionId>,
}

impl ClientDirectory {
    /// Returns the connection that must end first, and one that has waited for it in vain.
    pub fn enter(
        &mut self,
        client: MqttClientKey,
        user: Arc<str>,
        session: SessionId,
    ) -> Option<(SessionId, Option<SessionId>)> {
        self.by_user.insert((user, session));
        let successor = None;
        let holder = self.by_client.entry(client);
        let holder = holder.or_insert(SessionHolder { session, successor });
        (holder.session != session).then(|| (holder.session, holder.successor.replace(session)))
    }

    /// Returns the connection that holds the client id from now on, if it has changed.
    pub fn leave(
        &mut self,
        client: &MqttClientKey,
        user: Arc<str>,
        session: SessionId,
    ) -> Option<SessionId> {
        self.by_user.remove(&(user, session));
        self.closed.remove(&session);
        let holder = self.by_client.get_mut(client)?;
        holder.successor.take_if(|successor| *successor == session);
        if holder.session != session {
            return None;
        }
        let successor = holder.successor.take();
        match successor {
            Some(successor) => holder.session = successor,
            None => drop(self.by_client.remove(client)),
        }
        successor
    }

    /// For a connection that has entered, and has not left yet.
    pub fn socket_closed(&mut self, session: SessionId) {
        self.closed.insert(session);
    }

    /// What a new connection of this user would take the place of.
    pub fn replaced_by(&self, client: &MqttClientKey, user: Arc<str>) -> ReplacedConnection {
        let holder = self.by_client.get(client);
        let newest = holder.map(|it| it.successor.unwrap_or(it.session));
        match newest.filter(|session| !self.closed.contains(session)) {
            Some(session) if self.by_user.contains(&(user, session)) => {
                ReplacedConnection::OfSameUser
            }
            Some(_) => ReplacedConnection::OfOtherUser,
            None => ReplacedConnection::None,
        }
    }

    pub fn holder_of(&self, client: &MqttClientKey) -> Option<SessionId> {
        self.by_client.get(client).map(|holder| holder.session)
    }

    pub fn is_held_by_other(&self, client: &MqttClientKey, user: Arc<str>) -> bool {
        let holder = self.holder_of(client);
        holder.is_some_and(|session| !self.by_user.contains(&(user, session)))
    }

    pub fn in_namespace(&self, namespace: NamespaceId) -> Vec<SessionId> {
        let holders = self.by_client.range((namespace, Arc::default())..);
        let holders = holders.take_while(|((own, _), _)| *own == namespace);
        let sessions = holders.flat_map(|(_, holder)| [holder.successor, Some(holder.session)]);
        sessions.flatten().collect()
    }

    pub fn of_user(&self, user: &str) -> Vec<SessionId> {
        let entries = self.by_user.range((Arc::from(user), SessionId(0))..);
        let entries = entries.take_while(|(own, _)| **own == *user);
        entries.map(|(_, session)| *session).collect()
    }
}
