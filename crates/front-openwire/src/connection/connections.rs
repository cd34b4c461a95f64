//! All connections of the node. The one that handles an event is removed meanwhile, so that it can
//! notify the others.

use broker::id::SessionId;
use broker::map::IdMap;

use crate::connection::{OpenwireConnection, OpenwireScope};

#[derive(Default)]
pub(crate) struct OpenwireConnections(IdMap<SessionId, Box<OpenwireConnection>>);

impl OpenwireConnections {
    pub fn insert(&mut self, connection: Box<OpenwireConnection>) {
        self.0.insert(connection.session, connection);
    }

    pub fn remove(&mut self, session: SessionId) -> Option<Box<OpenwireConnection>> {
        self.0.remove(&session)
    }

    pub fn get(&self, session: SessionId) -> Option<&OpenwireConnection> {
        self.0.get(&session).map(|connection| &**connection)
    }

    pub fn iter(&self) -> impl Iterator<Item = &OpenwireConnection> {
        self.0.values().map(|connection| &**connection)
    }

    /// Sorted, because the order of their effects is visible.
    pub fn sessions(&self) -> Vec<SessionId> {
        self.sessions_where(|_| true)
    }

    /// The sessions with sends that an alarm has blocked, sorted.
    pub fn blocked(&self) -> Vec<SessionId> {
        self.sessions_where(|connection| !connection.blocked_sends.is_empty())
    }

    /// The sessions of a user, sorted.
    pub fn of_user(&self, name: &str) -> Vec<SessionId> {
        self.sessions_where(|connection| connection.client.is_user(name))
    }

    fn sessions_where(&self, is_wanted: impl Fn(&OpenwireConnection) -> bool) -> Vec<SessionId> {
        let wanted = self.iter().filter(|connection| is_wanted(connection));
        let mut sessions: Vec<_> = wanted.map(|connection| connection.session).collect();
        sessions.sort_unstable();
        sessions
    }
}

impl OpenwireScope<'_, '_> {
    /// Runs `work` on another connection. It may send to the client and release resources, but
    /// neither change the timer nor mark a consumer: the front end notes that only for the current
    /// connection.
    pub fn with_other(
        &mut self,
        session: SessionId,
        work: impl FnOnce(&mut OpenwireConnection, &mut OpenwireScope<'_, '_>),
    ) {
        if let Some(mut other) = self.others.remove(session) {
            let noted = (other.keep_alive.timer(), other.consumers.is_touched());
            work(&mut other, self);
            let now = (other.keep_alive.timer(), other.consumers.is_touched());
            debug_assert_eq!(noted, now, "only the current connection may change these");
            self.others.insert(other);
        }
    }
}
