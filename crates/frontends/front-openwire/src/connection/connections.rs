//! All connections of the node. The one that handles an event is removed meanwhile, so that it can
//! notify the others.

use std::collections::BTreeSet;

use broker::command_batch::AckMode;
use broker::id::{QueueId, SessionId};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::wildcard;
use gateway::frontend::Context;
use gateway::shell::Shell;
use jms::JmsState;
use openwire::Destination;

use super::OpenwireConnection;
use super::client::OpenwireClientInfo;
use crate::coordinator::OpenwireCoordinator;
use crate::vhost::OpenwireVhost;
use crate::wire::ClientWire;
use crate::wire::scope::OpenwireScope;

/// A connection with its client. The two are separate, so that each part of the connection can use the client.
pub(crate) struct ServedConnection {
    pub client: OpenwireClientInfo,
    pub wire: ClientWire,
    pub connection: OpenwireConnection,
}

/// What the front end uses during a call that belongs to a virtual host, and to no connection.
pub(crate) struct CoordinatorScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut OpenwireCoordinator,
    pub vhost: &'a mut OpenwireVhost,
    pub jms: &'a mut JmsState,
    pub others: &'a mut Shell<ServedConnection>,
}

/// The queues of a topic's non-durable subscribers.
pub(crate) fn listeners<'a>(
    all: impl Iterator<Item = &'a ServedConnection>,
    topic: &DestinationName,
) -> BTreeSet<QueueId> {
    let subscribes = |to: &Destination| {
        let matches = |name: &str| wildcard::matches(name.trim(), &topic.name);
        to.kind == topic.kind && to.physical_name.to_str().split(',').any(matches)
    };
    let consumers = all.flat_map(|it| it.connection.consumers.iter());
    let listeners = consumers
        .filter(|it| !it.is_durable() && it.info.destination.as_ref().is_some_and(subscribes));
    let parts = listeners.flat_map(|it| it.attachments.iter());
    let parts = parts.filter(|part| part.ack_mode == AckMode::Auto);
    parts.map(|part| part.queue).collect()
}

impl CoordinatorScope<'_, '_> {
    /// Runs `work` with another connection of the virtual host as the current one.
    #[inline]
    pub fn with_other<T>(
        &mut self,
        session: SessionId,
        work: impl FnOnce(&mut OpenwireConnection, &mut OpenwireScope<'_, '_>) -> T,
    ) -> Option<T> {
        self.others.with_others(session, self.cx, |it, others, cx| {
            debug_assert!(self.vhost.sessions.contains(&session));
            let mut scope = OpenwireScope {
                session,
                client: &mut it.client,
                wire: &mut it.wire,
                cx,
                shared: self.shared,
                vhost: self.vhost,
                jms: self.jms,
                others,
            };
            work(&mut it.connection, &mut scope)
        })
    }
}
