//! All connections of the node. The one that handles an event is removed meanwhile, so that it can
//! notify the others.

use std::collections::BTreeSet;

use broker::command_batch::AckMode;
use broker::id::{QueueId, SessionId};
use broker::map::IdMap;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::wildcard;
use openwire::Destination;

use super::{OpenwireConnection, OpenwireScope};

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

    pub fn get_mut(&mut self, session: SessionId) -> Option<&mut OpenwireConnection> {
        self.0.get_mut(&session).map(|connection| &mut **connection)
    }

    /// The queues of a topic's non-durable subscribers.
    pub fn listeners(&self, topic: &DestinationName) -> BTreeSet<QueueId> {
        let subscribes = |to: &Destination| {
            let matches = |name: &str| wildcard::matches(name.trim(), &topic.name);
            to.kind == topic.kind && to.physical_name.to_str().split(',').any(matches)
        };
        let consumers = self.iter().flat_map(|it| it.consumers.iter());
        let listeners = consumers
            .filter(|it| !it.is_durable() && it.info.destination.as_ref().is_some_and(subscribes));
        let parts = listeners.flat_map(|it| it.attachments.iter());
        let parts = parts.filter(|part| part.ack_mode == AckMode::Auto);
        parts.map(|part| part.queue).collect()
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
