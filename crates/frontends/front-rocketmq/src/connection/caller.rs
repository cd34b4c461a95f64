//! Who makes the current request of a connection, and at which broker group.

use std::net::SocketAddr;
use std::sync::Arc;

use broker::id::{BrokerGroup, MessageRef, NamespaceId, PartitionId, SessionId};
use broker::limits_met::Limit;
use broker::memory::MemoryShortage;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use gateway::frontend::{Context, EntryRefusal, Peer};
use gateway::guard::{ChangePermit, Rights};
use remoting::message::OffsetMessageId;
use remoting::{CommandRef, ResponseCode, grpc};

use super::identity::ClientIdentity;
use super::vhost::ConnectionVhosts;
use super::{Responder, RocketmqScope, UNSENT_BYTES_MAX};
use crate::coordinator::RocketmqCoordinator;
use crate::vhost_keys::VhostKey;

pub(crate) struct RocketmqCaller {
    pub session: SessionId,
    /// The group whose port the client has dialled.
    pub broker_group: BrokerGroup,
    /// The broker's address as this client sees it.
    pub host: SocketAddr,
    pub identity: ClientIdentity,
    /// Trust lets the peer register as a broker.
    pub is_trusted_broker: bool,
    /// The user for whom the connection is counted in its first virtual host.
    pub entered_as: Option<Arc<str>>,
    pub vhosts: ConnectionVhosts,
}

impl RocketmqCaller {
    pub fn new(
        session: SessionId,
        peer: Peer,
        shared: &RocketmqCoordinator,
        cx: &Context<'_>,
    ) -> RocketmqCaller {
        let broker_group = shared.groups.dialled(&peer);
        let host = shared
            .groups
            .host_for(broker_group, &peer, &shared.settings);
        let mut identity = ClientIdentity::new(session, peer, cx.access);
        if cx.connections.listener(session).is_grpc {
            identity.use_grpc(session, &shared.settings, cx.access);
        }
        RocketmqCaller {
            session,
            broker_group,
            host: host.unwrap_or(peer.local),
            identity,
            is_trusted_broker: cx.access.admit_broker(&peer).is_ok(),
            entered_as: None,
            vhosts: ConnectionVhosts::default(),
        }
    }

    /// The rights of the current request.
    #[inline]
    pub fn rights(&self) -> &Rights {
        self.identity.rights()
    }

    /// Whether lists show a topic to the user of the current request. All clients need the broker's own topics.
    pub fn sees_topic(&self, name: &str, cx: &Context<'_>) -> bool {
        self.rights().may_list(Resource::Address(name), cx) || topic::is_system(cx.names, name)
    }

    /// The id by which this client can look a stored message up.
    pub fn offset_id(&self, message: MessageRef) -> OffsetMessageId {
        OffsetMessageId {
            host: self.host,
            physical_offset: message.as_u64() as i64,
        }
    }

    /// A gRPC client has one connection for all broker groups. Must be called whenever a request begins or continues.
    pub fn select_broker_group(&mut self, responder: Responder) {
        if self.identity.is_within_process() {
            self.broker_group = BrokerGroup(grpc::broker_group_of(responder.opaque).into());
        }
    }
}

/// Looks names up and checks rights for the current request.
impl<'c> RocketmqScope<'_, 'c> {
    /// Must be called before a request continues that may give further commands.
    pub fn continue_request(&mut self, responder: Responder) {
        self.caller.select_broker_group(responder);
        self.caller.identity.continue_as(responder.identity);
        self.enter(responder.identity.namespace);
    }

    /// Looks all further names up in this virtual host.
    #[inline]
    pub fn enter(&mut self, namespace: NamespaceId) {
        self.cx.names = self.cx.topology.scope(namespace);
    }

    /// Whether the request works in another virtual host than the listener's. Foreign brokers and the settings of the
    /// server belong to the listener's.
    #[inline]
    pub fn is_of_team(&self) -> bool {
        self.cx.names.namespace() != self.shared.vhosts.usual
    }

    /// Whether statistics may have the sums of all virtual hosts.
    pub fn sees_totals(&self) -> bool {
        !self.is_of_team() || self.caller.rights().may_see_totals(self.cx)
    }

    /// The key of a group or a client id in the shared tables.
    #[inline]
    pub fn key<'n>(&self, name: &'n str) -> VhostKey<'n> {
        self.shared.vhosts.key(self.cx.names.namespace(), name)
    }

    /// A topic with its queues in the caller's broker group.
    #[inline]
    pub fn topic(&self, name: &str) -> TopicLookup<'c> {
        topic::find_in(self.cx.names, name, self.caller.broker_group)
    }

    pub fn partition(&self, topic: &str, queue_id: i32) -> Option<PartitionId> {
        topic::partition_in(self.cx.names, topic, self.caller.broker_group, queue_id)
    }

    pub fn may_read(&self, resource: Resource<'_>) -> bool {
        self.caller
            .rights()
            .permits(Action::Read, resource, self.cx)
    }

    pub fn permit_changes(&self, resource: Resource<'_>) -> Result<ChangePermit, RocketmqError> {
        Ok(self.caller.rights().permit_changes_of(resource, self.cx)?)
    }

    /// Checks the credentials of a request, and enters the virtual host of its user unless it is refused.
    pub fn authenticate(&mut self, command: &CommandRef<'_>) -> Result<(), RocketmqError> {
        self.identify(command)?;
        let usual = self.shared.vhosts.usual;
        self.enter_as_user(usual).inspect_err(|_| self.enter(usual))
    }

    fn identify(&mut self, command: &CommandRef<'_>) -> Result<(), RocketmqError> {
        let last_signer = self.caller.identity.current().signer;
        let was_known = self.caller.identity.is_authenticated();
        self.caller
            .identity
            .authenticate(
                command,
                &self.shared.settings.rocketmq,
                self.shared.vhosts.usual,
                self.cx,
            )
            .map_err(|denied| {
                if std::mem::take(&mut self.caller.identity.has_met_limit) {
                    let remark = "too many users have signed requests on this connection";
                    return RocketmqError::new(ResponseCode::NoPermission, remark)
                        .at(Limit::fixed("users that sign on one connection"));
                }
                let remark = if command.access_key().is_none() {
                    "no AccessKey in the request: clients from this address need credentials"
                } else {
                    "check signature failed: AccessKey or SecretKey is wrong"
                };
                RocketmqError::new(ResponseCode::NoPermission, denied.explain(remark))
            })?;
        self.caller
            .identity
            .log_unnamed_client(self.caller.session, command, self.cx);
        if !was_known {
            self.cx
                .connections
                .core_mut()
                .set_authenticated(self.caller.session);
        }
        if (self.caller.entered_as.is_none()
            || self.caller.identity.current().signer != last_signer)
            && let Some(user) = self.caller.identity.user()
        {
            self.shared
                .connections
                .add_user(self.caller.session, user.id());
        }
        Ok(())
    }

    fn enter_as_user(&mut self, usual: NamespaceId) -> Result<(), RocketmqError> {
        let identity = &self.caller.identity;
        let signer = (identity.current().signer, identity.user());
        let chosen = self.caller.vhosts.choose(signer, usual, self.cx.topology);
        let namespace = chosen.ok_or_else(|| self.entry_error(EntryRefusal::NoPermission))?;
        self.enter(namespace);
        // A connection above the limit stays open: its requests succeed when another one is closed.
        if self.caller.entered_as.is_none()
            && let Some(user) = self.caller.identity.user()
        {
            self.cx
                .enter_own_namespace(self.caller.session, user)
                .map_err(|refusal| self.entry_error(refusal))?;
            self.shared
                .connections
                .set_user(self.caller.session, user.id());
            self.shared.pending.set_user(self.caller.session, user.id());
            self.caller.entered_as = Some(Arc::clone(user.id()));
        }
        self.check_admission()?;
        self.caller.vhosts.note_use(namespace, self.cx.topology);
        Ok(())
    }

    /// Checks that the current request's user may still enter the namespace.
    pub fn check_admission(&self) -> Result<(), RocketmqError> {
        match self.caller.identity.has_refused_signer(self.cx) {
            true => Err(self.entry_error(EntryRefusal::NoPermission)),
            false => Ok(()),
        }
    }

    /// Checks a permission of the current request's user.
    pub fn authorize(&self, action: Action, resource: Resource<'_>) -> Result<(), RocketmqError> {
        Ok(self.caller.rights().check(action, resource, self.cx)?)
    }

    /// For requests that concern the whole server.
    pub fn require_administrator(&self) -> Result<ChangePermit, RocketmqError> {
        let permit = self.require_team_administrator()?;
        if self.is_of_team() {
            let remark = "no permission: this request concerns all virtual hosts, and needs an administrator who works \
                          in listeners.remoting_vhost";
            return Err(RocketmqError::new(ResponseCode::NoPermission, remark));
        }
        Ok(permit)
    }

    /// For requests that stay within the virtual host.
    pub fn require_team_administrator(&self) -> Result<ChangePermit, RocketmqError> {
        let remark = "no permission: this request needs a user with the tag administrator";
        let permit = self.caller.rights().permit_administration(self.cx);
        permit.ok_or_else(|| RocketmqError::new(ResponseCode::NoPermission, remark))
    }

    /// Whether the client does not read its answers.
    pub fn has_backlog(&self) -> bool {
        self.cx.connections.unsent(self.caller.session) > UNSENT_BYTES_MAX
    }

    #[cold]
    fn entry_error(&self, refusal: EntryRefusal) -> RocketmqError {
        match refusal {
            EntryRefusal::NoPermission => {
                let mut remark = "no permission on this virtual host".to_owned();
                let user = self.caller.identity.user();
                remark.extend(user.map(|it| format!(": {}", it.home_hint(self.cx.topology))));
                RocketmqError::new(ResponseCode::NoPermission, remark)
            }
            EntryRefusal::NamespaceLimit(max) => RocketmqError::retry_later(&format!(
                "this virtual host is limited to {max} connections"
            )),
            EntryRefusal::Memory => RocketmqError::retry_later(MemoryShortage::TEXT),
            EntryRefusal::UserLimit(max) => {
                RocketmqError::retry_later(&format!("this user is limited to {max} connections"))
            }
        }
    }
}
