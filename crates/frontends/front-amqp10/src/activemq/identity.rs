//! A connection as a JMS client: its ids, and what the clients of OpenWire learn of it.

use std::rc::Rc;

use amqp10::{Open, Outcome};
use broker::id::SessionId;
use broker::topology::Namespace;
use declarations::activemq::destination::DestinationName;
use jms::ClientNotice;
use openwire::{ConnectionId, ConnectionInfo};

use super::destination::RecentAddress;
use super::send::WaitingSends;
use super::transactions::LocalTransactions;
use crate::error::Amqp10Error;
use crate::outgoing::OutgoingLink;
use crate::scope::Amqp10Scope;

pub(super) const SOLE_CONNECTION: &str = "sole-connection-for-container";
const CLOSE_EXISTING: u64 = 1;

pub(crate) struct JmsClient {
    /// Made at its first use.
    connection_id: Option<Rc<str>>,
    /// The client has asked for a client id as those of the JMS mapping do.
    follows_mapping: bool,
    client_id: ClientIdClaim,
    is_announced: bool,
    last_number: u64,
    /// A subscriber excludes the messages of this connection, so they must name it.
    pub(super) has_no_local: bool,
    /// The client has sent to a JMS destination.
    pub has_sent: bool,
    pub(super) recent: RecentAddress,
    /// They wait for an outside backend.
    pub(super) new_queues: std::collections::VecDeque<super::queue_set::NewQueue>,
    pub(super) waiting: WaitingSends,
    pub(super) transactions: LocalTransactions,
}

/// Whether the container id is the client id of this connection alone.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientIdClaim {
    None,
    /// For the attach that is under way. The connection's input waits for it, so there is only one.
    Provisional,
    Final,
}

impl JmsClient {
    pub fn new() -> JmsClient {
        JmsClient {
            connection_id: None,
            follows_mapping: false,
            client_id: ClientIdClaim::None,
            is_announced: false,
            last_number: 0,
            has_no_local: false,
            has_sent: false,
            recent: RecentAddress::default(),
            new_queues: Default::default(),
            waiting: WaitingSends::default(),
            transactions: LocalTransactions::default(),
        }
    }

    /// The request that may have claimed the client id has succeeded.
    pub(super) fn keep_client_id(&mut self) {
        if self.client_id == ClientIdClaim::Provisional {
            self.client_id = ClientIdClaim::Final;
        }
    }

    /// For consumers, temporary destinations, coordinators and transactions.
    pub(super) fn new_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// The memory of the messages that wait for space or for a commit.
    pub fn held_bytes(&self) -> usize {
        self.waiting.held_bytes() + self.transactions.held_bytes()
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        self.transactions.state_bytes()
            + self.new_queues.capacity() * size_of::<super::queue_set::NewQueue>()
    }
}

/// The client has entered its virtual host. An error refuses the connection.
pub(crate) fn opened(open: &Open<'_>, scope: &mut Amqp10Scope<'_, '_>) -> Result<(), Amqp10Error> {
    if open.desired_capabilities.contains(SOLE_CONNECTION) {
        let policy = open.properties.get("sole-connection-enforcement-policy");
        if policy.is_some_and(|it| it.as_integer::<u64>() == Some(CLOSE_EXISTING)) {
            return Err(Amqp10Error::not_implemented(
                "the policy close-existing for a sole connection",
            ));
        }
        scope.claim_client_id()?;
        scope.client.jms.keep_client_id();
        scope.client.jms.follows_mapping = true;
        scope.announce_connection();
    }
    Ok(())
}

/// The connection ends, also if [`opened`] has refused it. Its links have ended.
pub(crate) fn ended(scope: &mut Amqp10Scope<'_, '_>) {
    if scope.client.jms.client_id != ClientIdClaim::None {
        scope.release_client_id();
    }
    if scope.client.jms.is_announced {
        let session = scope.client.session;
        scope
            .shared
            .jms
            .notify(scope.cx.names, ClientNotice::Disconnected(session));
    }
}

/// A durable subscriber that is refused leaves its client id to other connections.
pub(crate) fn attach_refused(scope: &mut Amqp10Scope<'_, '_>) {
    if scope.client.jms.client_id == ClientIdClaim::Provisional {
        scope.release_client_id();
    }
}

impl OutgoingLink {
    /// The client ends the link in order. Qpid JMS has then given an outcome to all that its application has seen.
    /// As in ActiveMQ, the prefetched rest is not counted as redelivered, whatever the default outcome says.
    pub fn spare_prefetched(&mut self, scope: &Amqp10Scope<'_, '_>) {
        self.is_rest_unseen = scope.client.jms.follows_mapping;
        if self.is_rest_unseen && matches!(self.default_outcome, Outcome::Modified(_)) {
            self.default_outcome = Outcome::Released;
        }
    }
}

impl Amqp10Scope<'_, '_> {
    /// It has the form of OpenWire's, because the names of temporary destinations begin with it.
    pub(super) fn connection_id(&mut self) -> Rc<str> {
        let new = || format!("ID:amqp10-{:016x}", (self.cx.entropy)()).into();
        Rc::clone(self.client.jms.connection_id.get_or_insert_with(new))
    }

    /// Makes the container id the client id of this connection alone.
    pub(super) fn claim_client_id(&mut self) -> Result<(), Amqp10Error> {
        if self.client.jms.client_id != ClientIdClaim::None {
            return Ok(());
        }
        let (connection, client) = (
            self.registered_connection(),
            self.client.container_id.as_bytes(),
        );
        let ids = &mut self.shared.jms.state(self.cx.names).client_ids;
        if let Some(address) = ids.address(client) {
            let text = format!(
                "client id '{}' is already connected from {address}",
                self.client.container_id
            );
            return Err(Amqp10Error::invalid_field(text).with_info("invalid-field", "container-id"));
        }
        ids.register(
            &connection,
            client,
            self.client.session,
            self.client.peer.remote,
        );
        self.client.jms.client_id = ClientIdClaim::Provisional;
        Ok(())
    }

    fn release_client_id(&mut self) {
        let (connection, client) = (
            self.registered_connection(),
            self.client.container_id.as_bytes(),
        );
        let ids = &mut self.shared.jms.state(self.cx.names).client_ids;
        ids.unregister(&connection, Some(client), self.client.session);
        self.client.jms.client_id = ClientIdClaim::None;
    }

    /// No Java string has the byte 0xff, so no OpenWire client can claim to be this connection.
    fn registered_connection(&self) -> Vec<u8> {
        [&[0xff][..], &self.client.session.0.to_be_bytes()].concat()
    }

    /// The connection that has this container id as its client id.
    pub(crate) fn client_id_holder(&self, namespace: &Namespace, id: &str) -> Option<SessionId> {
        let jms = self.shared.jms.find(namespace.id)?;
        jms.client_ids.holder(id.as_bytes())
    }

    pub(super) fn announce_connection(&mut self) {
        if std::mem::replace(&mut self.client.jms.is_announced, true) {
            return;
        }
        let user = self.client.user_id();
        let info = Box::new(ConnectionInfo {
            connection_id: Some(ConnectionId {
                value: (&*self.connection_id()).into(),
            }),
            client_id: Some((&*self.client.container_id).into()),
            user_name: Some(self.client.user_name().into()),
            ..ConnectionInfo::default()
        });
        self.notify_host(ClientNotice::Connected(self.client.session, user, info));
    }

    pub(super) fn notify_host(&self, notice: ClientNotice) {
        self.shared.jms.notify(self.cx.names, notice);
    }

    /// Records the use of a topic, and announces the first one.
    #[inline]
    pub(super) fn register_topic(&self, place: &DestinationName) {
        let user = self.client.rights.user();
        let added = user.and_then(|user| {
            self.shared
                .jms
                .state(self.cx.names)
                .use_topic(place, user.id())
        });
        if let Some(advisory) = added {
            self.notify_host(ClientNotice::Advised(advisory));
        }
    }
}
