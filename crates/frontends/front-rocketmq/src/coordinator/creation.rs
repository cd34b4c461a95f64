//! Creates topics and groups that requests need. A topology change blocks its session until it is
//! applied, so all changes go through one internal session, one after the other, and no connection
//! blocks. A request that needs a change is [`deferred`](crate::connection::deferred).

use std::sync::Arc;

use broker::id::{BrokerGroup, NamespaceId, SessionId, Token};
use broker::refusal::Refusal;
use broker::shared_table::TableUsage;
use broker::topology::{ConsumerGroup, ConsumerGroupSpec, TopologyChange, TopologyScope};
use declarations::forbidden::Forbidden;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::group::{PREDEFINED, TRANSACTION_GROUP, is_legal, usual_config};
use declarations::rocketmq::topic;
use gateway::frontend::Context;
use gateway::guard::{ChangePermit, Exception, Rights};
use remoting::header::HeaderError;

use super::RocketmqCoordinator;
use super::user_turns::UserTurns;
use crate::admin::topic_change::{TopicEdit, WantedChange};
use crate::broker_groups::BrokerGroups;
use crate::connection::deferred::DeferredRequest;
use crate::connection::{Responder, RocketmqScope};
use crate::tools::ListedChange;

/// The internal session for all topology changes.
pub const SETUP_SESSION: SessionId = crate::own_session(1);

/// A user's share of the pending changes.
const CHANGES_MAX: usize = 4096;

/// A resource that must exist before a request can continue.
#[derive(Clone, PartialEq, Debug)]
pub struct Prerequisite {
    /// Kind and name of the resource; equal keys share one change.
    pub key: Box<str>,
    pub change: WantedChange,
}

/// A change with the proof that it may be made.
#[derive(Debug)]
pub struct PermittedChange {
    pub key: Box<str>,
    pub change: WantedChange,
    pub permit: ChangePermit,
}

impl PermittedChange {
    pub fn new(key: Box<str>, change: WantedChange, permit: ChangePermit) -> PermittedChange {
        PermittedChange {
            key,
            change,
            permit,
        }
    }
}

impl Prerequisite {
    /// Whoever may use a topic or a group may cause its creation.
    pub fn for_user(&self, rights: &Rights, cx: &Context<'_>) -> Result<ChangePermit, Forbidden> {
        let resource = match &self.change {
            WantedChange::Topic { name, .. } => Resource::Address(name),
            WantedChange::Fixed(change) if let TopologyChange::SetGroup(spec) = &**change => {
                // Only the send of a half message asks for it, after the check of its rights.
                if *spec.name == *TRANSACTION_GROUP {
                    return Ok(Exception::HalfMessages.permit_later());
                }
                Resource::Group(&spec.name)
            }
            WantedChange::Fixed(_) | WantedChange::Settings(_) => {
                unreachable!("only topics and groups are prerequisites")
            }
        };
        rights.permit_first_use(resource, cx)
    }

    pub fn with(self, permit: ChangePermit) -> PermittedChange {
        PermittedChange::new(self.key, self.change, permit)
    }

    /// A topic that `group` lacks. If it is new, all `groups` get it.
    pub fn topic(
        name: &str,
        group: BrokerGroup,
        groups: &BrokerGroups,
        queues: u32,
        permissions: u32,
    ) -> Prerequisite {
        let edit = TopicEdit::Create {
            partitions: topic::plain(queues, permissions),
            groups: groups.count(),
        };
        let key = format!("topic {name}").into();
        let name = name.into();
        let change = WantedChange::Topic { name, group, edit };
        Prerequisite { key, change }
    }

    pub fn group(name: &str) -> Prerequisite {
        let spec = ConsumerGroupSpec::new(name, usual_config(name));
        Prerequisite {
            key: format!("group {name}").into(),
            change: TopologyChange::SetGroup(spec).into(),
        }
    }
}

/// Why a request cannot continue now.
#[derive(Debug)]
pub enum RequestError {
    Refused(RocketmqError),
    Missing(Box<Prerequisite>),
}

impl From<RocketmqError> for RequestError {
    fn from(refused: RocketmqError) -> RequestError {
        RequestError::Refused(refused)
    }
}

impl From<Forbidden> for RequestError {
    fn from(forbidden: Forbidden) -> RequestError {
        RequestError::Refused(forbidden.into())
    }
}

impl From<HeaderError> for RequestError {
    fn from(error: HeaderError) -> RequestError {
        RequestError::Refused(error.into())
    }
}

/// What happens when a change is applied or refused.
#[derive(Debug)]
pub enum ChangeWaiter {
    /// Executes a deferred request again.
    Retry(DeferredRequest),
    /// Answers a request for the change itself.
    Respond(Responder),
    /// Answers a request for several changes.
    Listed(ListedChange),
    /// The front end tidies up its own state.
    Nobody,
    /// Continues the recovery of transactions.
    Transactions,
}

impl ChangeWaiter {
    /// The connection that waits.
    fn session(&self) -> Option<SessionId> {
        match self {
            ChangeWaiter::Retry(deferred) => Some(deferred.responder.session),
            ChangeWaiter::Respond(responder) => Some(responder.session),
            ChangeWaiter::Listed(part) => Some(part.responder.session),
            ChangeWaiter::Nobody | ChangeWaiter::Transactions => None,
        }
    }
}

#[derive(Debug)]
pub struct PendingChange {
    pub wanted: PermittedChange,
    pub namespace: NamespaceId,
    pub waiters: Vec<ChangeWaiter>,
}

impl PendingChange {
    fn is_for(&self, key: &str, cx: &Context<'_>) -> bool {
        self.namespace == cx.names.namespace() && *self.wanted.key == *key
    }
}

/// Pending changes; the first one is in flight.
#[derive(Debug, Default)]
pub struct PendingChanges {
    changes: UserTurns<PendingChange>,
}

impl PendingChanges {
    /// Whether [`PendingChanges::join`] is possible.
    pub fn check_room(&self, key: &str, user: &str, cx: &Context<'_>) -> Result<(), RocketmqError> {
        let is_pending = || self.changes.iter().any(|known| known.is_for(key, cx));
        if self.changes.has_room(user, CHANGES_MAX) || is_pending() {
            return Ok(());
        }
        Err(RocketmqError::busy("pending topic changes"))
    }

    /// Requests a change, or joins an equal pending one.
    pub fn join(
        &mut self,
        wanted: PermittedChange,
        user: Arc<str>,
        waiter: ChangeWaiter,
        cx: &mut Context<'_>,
    ) {
        let known = self
            .changes
            .iter_mut()
            .find(|known| known.is_for(&wanted.key, cx));
        match known {
            Some(known) => known.waiters.push(waiter),
            None => self.push(wanted, user, waiter, cx),
        }
    }

    /// Requests a change and answers when it is applied. Changes are never joined: each request may
    /// want another result.
    pub fn request(
        &mut self,
        wanted: PermittedChange,
        user: Arc<str>,
        responder: Responder,
        cx: &mut Context<'_>,
    ) {
        if self.changes.has_room(&user, CHANGES_MAX) {
            self.push(wanted, user, ChangeWaiter::Respond(responder), cx);
        } else {
            responder.refuse(&RocketmqError::busy("pending topic changes"), cx);
        }
    }

    /// The requests that wait for one change.
    pub fn waiting(&self) -> impl Iterator<Item = Responder> {
        let waiters = self.changes.iter().flat_map(|change| &change.waiters);
        waiters.filter_map(|waiter| match waiter {
            ChangeWaiter::Retry(deferred) => Some(deferred.responder),
            ChangeWaiter::Respond(responder) => Some(*responder),
            ChangeWaiter::Listed(_) | ChangeWaiter::Nobody | ChangeWaiter::Transactions => None,
        })
    }

    pub fn has_room_for(&self, user: &str, count: usize) -> bool {
        self.changes.has_room_for(user, count, CHANGES_MAX)
    }

    pub fn usage(&self) -> TableUsage {
        self.changes.usage(CHANGES_MAX)
    }

    pub fn count_of(&self, user: &str) -> usize {
        self.changes.count_of(user)
    }

    /// Requests a change without checking the room for it.
    pub fn push(
        &mut self,
        wanted: PermittedChange,
        user: Arc<str>,
        waiter: ChangeWaiter,
        cx: &mut Context<'_>,
    ) {
        let waiters = vec![waiter];
        let pending = PendingChange {
            wanted,
            namespace: cx.names.namespace(),
            waiters,
        };
        if self.changes.push(user, pending) {
            self.send_first(cx);
        }
    }

    /// Removes the change that was in flight, and sends the next one.
    pub fn take_answered(&mut self, cx: &mut Context<'_>) -> Option<PendingChange> {
        let answered = self.changes.pop_front();
        self.send_first(cx);
        answered
    }

    fn send_first(&mut self, cx: &mut Context<'_>) {
        if let Some(first) = self.changes.front() {
            let change = first
                .wanted
                .change
                .resolve(cx.topology.scope(first.namespace));
            let permit = &first.wanted.permit;
            let command = permit.command(Token(0), first.namespace, change);
            let requester = first.waiters.first().and_then(ChangeWaiter::session);
            cx.commands
                .push(SETUP_SESSION, command.requested_by(requester));
        }
    }
}

impl RocketmqScope<'_, '_> {
    /// See [`PendingChanges::request`].
    pub fn request_change(&mut self, wanted: PermittedChange, responder: Responder) {
        let user = self.shared.connections.user(responder.session);
        self.shared
            .changes
            .request(wanted, user, responder, self.cx);
    }
}

impl RocketmqCoordinator {
    /// The reason for a refused change, for clients.
    pub fn change_refused(&mut self, refusal: &Refusal) -> RocketmqError {
        match refusal {
            Refusal::AddressTaken { name } | Refusal::Inequivalent { name, .. } => {
                self.name_taken(name)
            }
            other => other.into(),
        }
    }
}

/// Finds the group of a request, or returns what must be created first.
pub fn find<'t>(
    names: TopologyScope<'t>,
    name: &str,
    auto_create: bool,
) -> Result<&'t Arc<ConsumerGroup>, RequestError> {
    let is_created = || auto_create || PREDEFINED.contains(&name);
    match names.group(name) {
        Some(group) if name != TRANSACTION_GROUP => Ok(group),
        None if name != TRANSACTION_GROUP && is_created() && is_legal(name) => {
            Err(RequestError::Missing(Box::new(Prerequisite::group(name))))
        }
        Some(_) | None => Err(RocketmqError::no_group(name).into()),
    }
}
