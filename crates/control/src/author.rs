//! The rights of the user of the HTTP API for whom an operation runs.
//!
//! An operation asks about the object that it has found, not about the name in its request. The control socket has no
//! user, and an administrator can grant itself every right: neither is restricted.

use broker::topology::{Action, Queue, TopologyScope};
use declarations::resource::Resource;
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

    pub fn check(&self, action: Action, resource: Resource<'_>) -> Result<(), ControlError> {
        Ok((self.0.iter()).try_for_each(|rights| rights.check(action, resource))?)
    }

    pub fn check_queue(&self, action: Action, queue: &Queue) -> Result<(), ControlError> {
        Ok((self.0.iter()).try_for_each(|rights| rights.check_queue(action, queue))?)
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
