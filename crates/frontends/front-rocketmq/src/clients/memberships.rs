//! Counts the groups of each connection, and maps producers' client ids to connections.

use std::collections::HashMap;
use std::sync::Arc;

use broker::id::SessionId;

#[derive(Debug, Default)]
pub struct Memberships {
    members: HashMap<SessionId, JoinedSession>,
    /// Connections and their users by client id, to which replies are addressed.
    producers: HashMap<Box<str>, (SessionId, Arc<str>)>,
}

#[derive(Debug, Default)]
struct JoinedSession {
    groups: usize,
    /// The connection's key in `producers`. One per connection, so that a peer cannot fill the map.
    producer_id: Option<Box<str>>,
}

impl Memberships {
    pub fn groups_of(&self, session: SessionId) -> usize {
        self.members.get(&session).map_or(0, |member| member.groups)
    }

    /// The connection that last registered a producer with this client id.
    pub fn producer(&self, client_id: &str) -> Option<SessionId> {
        self.producers.get(client_id).map(|(session, _)| *session)
    }

    /// Counts one more group.
    pub fn join(&mut self, session: SessionId) {
        self.members.entry(session).or_default().groups += 1;
    }

    /// Counts one group less.
    pub fn leave(&mut self, session: SessionId) {
        let Some(member) = self.members.get_mut(&session) else {
            return;
        };
        member.groups -= 1;
        if member.groups == 0
            && let Some(JoinedSession {
                producer_id: Some(id),
                ..
            }) = self.members.remove(&session)
        {
            self.forget_producer(&id, session);
        }
    }

    /// Sets the client id for replies to this connection, unless a connection of another user has it.
    pub fn set_producer(&mut self, session: SessionId, client_id: &str, user: Arc<str>) {
        let holder = self.producers.get(client_id);
        if holder.is_some_and(|(holder, its_user)| *holder == session || *its_user != user) {
            return;
        }
        let Some(member) = self.members.get_mut(&session) else {
            return;
        };
        let before = member.producer_id.replace(client_id.into());
        if let Some(id) = before {
            self.forget_producer(&id, session);
        }
        self.producers.insert(client_id.into(), (session, user));
    }

    /// Removes the client id unless another connection has taken it over.
    fn forget_producer(&mut self, client_id: &str, session: SessionId) {
        if self.producer(client_id) == Some(session) {
            self.producers.remove(client_id);
        }
    }

    #[cfg(test)]
    pub fn is_empty(&self) -> bool {
        self.members.is_empty() && self.producers.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_has_one_id_and_the_last_connection_has_it() {
        let (one, two) = (SessionId(1), SessionId(2));
        let mut memberships = Memberships::default();
        memberships.join(one);
        memberships.join(one);
        memberships.set_producer(one, "a", "user".into());
        memberships.set_producer(one, "b", "user".into());
        assert_eq!(memberships.producer("a"), None);
        memberships.join(two);
        memberships.set_producer(two, "b", "other".into());
        assert_eq!(memberships.producer("b"), Some(one));
        memberships.set_producer(two, "b", "user".into());
        assert_eq!(memberships.producer("b"), Some(two));
        memberships.leave(one);
        assert_eq!(memberships.groups_of(one), 1);
        memberships.leave(one);
        assert_eq!(memberships.producer("b"), Some(two));
        memberships.leave(two);
        assert!(memberships.is_empty());
    }
}
