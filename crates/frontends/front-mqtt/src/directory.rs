//! Finds the connections of a client id and of a virtual host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
use gateway::frontend::ReplacedConnection;

/// A client id in its virtual host.
pub(crate) type MqttClientKey = (NamespaceId, Arc<str>);

const ASSIGNED_PREFIX: &str = "troika-";

/// The id of a client that has named none.
pub(crate) fn assigned_id([high, low]: [u64; 2]) -> Arc<str> {
    format!("{ASSIGNED_PREFIX}{high:016x}{low:016x}").into()
}

/// Whether a client id has the form of an [`assigned_id`].
pub(crate) fn is_assigned(client_id: &str) -> bool {
    let digits = client_id.strip_prefix(ASSIGNED_PREFIX);
    digits.is_some_and(|it| it.len() == 32 && it.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

#[derive(Default)]
pub(crate) struct ClientDirectory {
    by_client: BTreeMap<MqttClientKey, SessionHolder>,
    /// Those without a socket. They count in no limit of connections.
    closed: BTreeSet<SessionId>,
}

struct SessionHolder {
    current: Claimant,
    /// The newest connection that waits for the end of the current one.
    successor: Option<Box<Claimant>>,
}

struct Claimant {
    session: SessionId,
    user: Arc<str>,
}

impl ClientDirectory {
    /// Returns the connection that must end first, and one that has waited for it in vain.
    pub fn enter(
        &mut self,
        client: MqttClientKey,
        user: Arc<str>,
        session: SessionId,
    ) -> Option<(SessionId, Option<SessionId>)> {
        let new = Claimant { session, user };
        if let Some(holder) = self.by_client.get_mut(&client) {
            let outrun = holder.successor.replace(Box::new(new));
            return Some((holder.current.session, outrun.map(|it| it.session)));
        }
        let (current, successor) = (new, None);
        let holder = SessionHolder { current, successor };
        self.by_client.insert(client, holder);
        None
    }

    /// Returns the connection that holds the client id from now on, if it has changed.
    pub fn leave(&mut self, client: &MqttClientKey, session: SessionId) -> Option<SessionId> {
        self.closed.remove(&session);
        let holder = self.by_client.get_mut(client)?;
        holder.successor.take_if(|it| it.session == session);
        if holder.current.session != session {
            return None;
        }
        let Some(successor) = holder.successor.take() else {
            self.by_client.remove(client);
            return None;
        };
        holder.current = *successor;
        Some(holder.current.session)
    }

    /// For a connection that has entered, and has not left yet.
    pub fn socket_closed(&mut self, session: SessionId) {
        self.closed.insert(session);
    }

    /// What a new connection of this user would take the place of.
    pub fn replaced_by(&self, client: &MqttClientKey, user: Arc<str>) -> ReplacedConnection {
        match self.newest_open(client) {
            Some(newest) if newest.user == user => ReplacedConnection::OfSameUser,
            Some(_) => ReplacedConnection::OfOtherUser,
            None => ReplacedConnection::None,
        }
    }

    /// The connection that a new one would take over from.
    pub fn predecessor_of(&self, client: &MqttClientKey) -> Option<SessionId> {
        self.newest_open(client).map(|it| it.session)
    }

    fn newest_open(&self, client: &MqttClientKey) -> Option<&Claimant> {
        let holder = self.by_client.get(client)?;
        let newest = holder.successor.as_deref().unwrap_or(&holder.current);
        Some(newest).filter(|it| !self.closed.contains(&it.session))
    }

    pub fn holder_of(&self, client: &MqttClientKey) -> Option<SessionId> {
        self.by_client.get(client).map(|it| it.current.session)
    }

    pub fn is_held_by_other(&self, client: &MqttClientKey, user: Arc<str>) -> bool {
        let holder = self.by_client.get(client);
        holder.is_some_and(|it| it.current.user != user)
    }

    pub fn in_namespace(&self, namespace: NamespaceId) -> Vec<SessionId> {
        let holders = self.by_client.range((namespace, Arc::default())..);
        let holders = holders.take_while(|((own, _), _)| *own == namespace);
        let all = holders.flat_map(|(_, it)| [it.successor.as_deref(), Some(&it.current)]);
        all.flatten().map(|it| it.session).collect()
    }
}
