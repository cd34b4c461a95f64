//! All connections of the node. The one that handles an event is removed meanwhile, so that it can
//! notify the others.

use std::collections::BTreeSet;

use broker::command_batch::AckMode;
use broker::id::{Millis, QueueId, SessionId};
use broker::map::IdMap;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::wildcard;
use gateway::frontend::Context;
use jms::JmsState;
use openwire::Destination;

use super::OpenwireConnection;
use super::client::OpenwireClientInfo;
use crate::coordinator::OpenwireCoordinator;
use crate::wire::ClientWire;
use crate::wire::scope::OpenwireScope;

/// A connection with its client. The two are separate, so that each part of the connection can use the client.
pub(crate) struct ServedConnection {
    pub client: OpenwireClientInfo,
    pub wire: ClientWire,
    pub connection: OpenwireConnection,
}

/// What the front end uses during a call that belongs to no connection.
pub(crate) struct CoordinatorScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut OpenwireCoordinator,
    pub jms: &'a mut JmsState,
    pub others: &'a mut OpenwireConnections,
}

#[derive(Default)]
pub(crate) struct OpenwireConnections(IdMap<SessionId, Box<ServedConnection>>);

impl OpenwireConnections {
    pub fn insert(&mut self, connection: Box<ServedConnection>) {
        self.0.insert(connection.client.session, connection);
    }

    pub fn remove(&mut self, session: SessionId) -> Option<Box<ServedConnection>> {
        self.0.remove(&session)
    }

    pub fn get(&self, session: SessionId) -> Option<&ServedConnection> {
        self.0.get(&session).map(|connection| &**connection)
    }

    pub fn iter(&self) -> impl Iterator<Item = &ServedConnection> {
        self.0.values().map(|connection| &**connection)
    }

    /// Sorted, because the order of their effects is visible.
    pub fn sessions(&self) -> Vec<SessionId> {
        self.sessions_where(|_| true)
    }

    /// The sessions with sends that an alarm has blocked, sorted.
    pub fn blocked(&self) -> Vec<SessionId> {
        self.sessions_where(|it| !it.connection.blocked_sends.is_empty())
    }

    /// The sessions of a user, sorted.
    pub fn of_user(&self, name: &str) -> Vec<SessionId> {
        self.sessions_where(|connection| connection.client.is_user(name))
    }

    fn sessions_where(&self, is_wanted: impl Fn(&ServedConnection) -> bool) -> Vec<SessionId> {
        let wanted = self.iter().filter(|connection| is_wanted(connection));
        let mut sessions: Vec<_> = wanted.map(|connection| connection.client.session).collect();
        sessions.sort_unstable();
        sessions
    }

    pub fn get_mut(&mut self, session: SessionId) -> Option<&mut ServedConnection> {
        self.0.get_mut(&session).map(|connection| &mut **connection)
    }

    /// The queues of a topic's non-durable subscribers.
    pub fn listeners(&self, topic: &DestinationName) -> BTreeSet<QueueId> {
        let subscribes = |to: &Destination| {
            let matches = |name: &str| wildcard::matches(name.trim(), &topic.name);
            to.kind == topic.kind && to.physical_name.to_str().split(',').any(matches)
        };
        let consumers = self.iter().flat_map(|it| it.connection.consumers.iter());
        let listeners = consumers
            .filter(|it| !it.is_durable() && it.info.destination.as_ref().is_some_and(subscribes));
        let parts = listeners.flat_map(|it| it.attachments.iter());
        let parts = parts.filter(|part| part.ack_mode == AckMode::Auto);
        parts.map(|part| part.queue).collect()
    }
}

impl ServedConnection {
    /// The timer, and whether a consumer is marked: what the front end must follow.
    pub fn pending(&self) -> (Option<Millis>, bool) {
        (
            self.wire.keep_alive.timer(),
            self.connection.consumers.is_touched(),
        )
    }
}

impl CoordinatorScope<'_, '_> {
    /// Runs `work` with `served` as the current connection.
    #[inline]
    pub fn enter<T>(
        &mut self,
        served: &mut ServedConnection,
        work: impl FnOnce(&mut OpenwireConnection, &mut OpenwireScope<'_, '_>) -> T,
    ) -> T {
        let mut scope = OpenwireScope {
            session: served.client.session,
            client: &mut served.client,
            wire: &mut served.wire,
            cx: self.cx,
            shared: self.shared,
            jms: self.jms,
            others: self.others,
        };
        work(&mut served.connection, &mut scope)
    }

    /// Runs `work` on another connection. It may send to the client and release resources, but
    /// neither change the timer nor mark a consumer: the front end notes that only for the current
    /// connection.
    pub fn with_other(
        &mut self,
        session: SessionId,
        work: impl FnOnce(&mut OpenwireConnection, &mut OpenwireScope<'_, '_>),
    ) {
        if let Some(mut other) = self.others.remove(session) {
            let noted = other.pending();
            self.enter(&mut other, work);
            debug_assert_eq!(noted, other.pending(), "only the current connection may");
            self.others.insert(other);
        }
    }
}
