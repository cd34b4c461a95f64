//! The rights of the user of the HTTP API for whom an operation runs.
//!
//! An operation asks about the object that it has found, not about the name in its request. The control socket has no
//! user, and an administrator can grant itself every right: neither is restricted.

use std::collections::BTreeMap;

use broker::id::NamespaceId;
use broker::record::Envelope;
use broker::topology::{Action, Queue, Topology, TopologyScope};
use declarations::resource::Resource;
use gateway::access::BACKEND_SILENT;
use gateway::guard::StoredRights;
use server::mailbox::ControlHandle;

use crate::error::ControlError;

pub(crate) struct AuthorRights<'t>(Option<StoredRights<'t>>);

impl<'t> AuthorRights<'t> {
    pub fn of(handle: &ControlHandle, scope: TopologyScope<'t>) -> AuthorRights<'t> {
        let rights = handle
            .author()
            .map(|it| StoredRights::of_user(scope, it.user.clone()));
        AuthorRights(rights.filter(|rights| !rights.is_administrator()))
    }

    /// `None` if nothing is forbidden.
    pub fn restricted(&self) -> Option<&StoredRights<'t>> {
        self.0.as_ref()
    }

    /// Whether the author may enter the virtual host.
    pub fn enters(&self) -> bool {
        self.0.as_ref().is_none_or(StoredRights::is_admitted)
    }

    pub fn check(&self, action: Action, resource: Resource<'_>) -> Result<(), ControlError> {
        Ok((self.0.iter()).try_for_each(|rights| rights.check(action, resource))?)
    }

    pub fn check_queue(&self, action: Action, queue: &Queue) -> Result<(), ControlError> {
        Ok((self.0.iter()).try_for_each(|rights| rights.check_queue(action, queue))?)
    }

    /// A topic permission.
    pub fn check_key(&self, action: Action, address: &str, key: &str) -> Result<(), ControlError> {
        Ok((self.0.iter()).try_for_each(|rights| rights.check_key(action, address, key))?)
    }

    /// To look at the messages of a queue, or to remove them.
    pub fn check_reading(&self, queue: &Queue) -> Result<(), ControlError> {
        self.check_queue(Action::Read, queue)
    }

    /// To put messages into a queue, as a client of AMQP or of JMS could.
    pub fn check_writing(&self, queue: &Queue) -> Result<(), ControlError> {
        let as_queue = |rights: &StoredRights<'_>| rights.check_queue(Action::Write, queue);
        let by_exchange = self.check(Action::Write, Resource::Address(""));
        by_exchange.or_else(|_| Ok(self.0.iter().try_for_each(as_queue)?))
    }
}

/// The rights of the author for a search that meets the messages of all virtual hosts. The search must check them
/// before it counts a message: otherwise its limit tells what the hidden ones contain.
pub(crate) struct SearchRights<'t> {
    handle: &'t ControlHandle,
    pub topology: &'t Topology,
    pub is_restricted: bool,
    known: BTreeMap<NamespaceId, AuthorRights<'t>>,
}

impl<'t> SearchRights<'t> {
    pub fn of(handle: &'t ControlHandle, topology: &'t Topology) -> SearchRights<'t> {
        let anywhere = AuthorRights::of(handle, topology.scope(NamespaceId::DEFAULT));
        SearchRights {
            handle,
            topology,
            is_restricted: anywhere.restricted().is_some(),
            known: BTreeMap::new(),
        }
    }

    /// Whether a virtual host is deleted, and its permissions with it. A new one with the same name has another id.
    pub fn hides(&self, namespace: NamespaceId) -> bool {
        let name = self.topology.namespace_name(namespace);
        let present = self.topology.namespace(name).map(|it| it.id);
        self.is_restricted && present != Some(namespace)
    }

    /// `None` if nothing is forbidden.
    pub fn restricted(&mut self, namespace: NamespaceId) -> Option<&StoredRights<'t>> {
        let (handle, scope) = (self.handle, self.topology.scope(namespace));
        let rights = self.known.entry(namespace);
        (rights.or_insert_with(|| AuthorRights::of(handle, scope))).restricted()
    }

    pub fn reads_delayed(&mut self, envelope: &Envelope<'_>) -> bool {
        !self.hides(envelope.namespace)
            && (self.restricted(envelope.namespace))
                .is_none_or(|rights| reads_destination(rights, envelope.address, envelope.key))
    }
}

/// For the log and the audit log, which must not have a refusal where a backend has given no answer.
pub(crate) fn unless_undecided<T>(
    handle: &ControlHandle,
    result: Result<T, ControlError>,
) -> Result<T, ControlError> {
    match handle.author() {
        Some(author) if result.is_err() => {
            let undecided = || ControlError::Unavailable(BACKEND_SILENT.to_owned());
            author.user.unless_undecided(result, undecided)
        }
        Some(_) | None => result,
    }
}

/// A message that is in no queue needs the right to read what it was sent to.
pub(crate) fn reads_destination(rights: &StoredRights<'_>, address: &str, key: &str) -> bool {
    let reads = |resource| rights.check(Action::Read, resource).is_ok();
    match address {
        "" => reads(Resource::Queue(key)),
        _ => {
            reads(Resource::Address(address))
                && rights.check_key(Action::Read, address, key).is_ok()
        }
    }
}
