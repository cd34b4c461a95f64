//! Keeps a user of the HTTP API from removing the last login of an administrator.
//!
//! A command on the server's machine needs no login and can undo any change, so it is not checked. Neither is a user
//! whose tags come from another backend. As in RabbitMQ, a request may delete any user. The console does not offer
//! that for its own.

use broker::topology::{Topology, UserSpec};
use declarations::rocketmq::acl_decision::is_administrator;
use server::mailbox::ControlHandle;

use crate::error::ControlError;
use crate::rabbitmq::users::{LOOPBACK_USER, has_default_password};

/// This user [ends with `guest`](server::setup::default_logins) while it has its default password.
const DEFAULT_ADMIN: &str = "admin";

/// `changed` makes the users as they would be afterwards. The caller holds the lock for rewriting.
pub(crate) fn check(
    handle: &ControlHandle,
    changed: impl FnOnce(Topology) -> Result<Topology, ControlError>,
) -> Result<(), ControlError> {
    let Some(author) = handle.author().filter(|it| it.user.has_stored_rights()) else {
        return Ok(());
    };
    let (before, own) = (handle.topology()?, author.user.id());
    if before.user(own).is_none() {
        return Ok(());
    }
    let needs_password = author.user.backend().is_none_or(|it| it == "internal");
    let is_local = author.address.ip().to_canonical().is_loopback();
    let logs_in = |user: &UserSpec| {
        is_administrator(user)
            && (!needs_password || !user.password_hash.is_empty())
            && (is_local || !user.loopback_only)
    };
    let ends_too = |user: &UserSpec| {
        **own == *LOOPBACK_USER && *user.name == *DEFAULT_ADMIN && has_default_password(user)
    };
    let has_login = |topology: &Topology| {
        topology.user(own).is_some_and(|it| logs_in(it))
            || topology.users().any(|it| logs_in(it) && !ends_too(it))
    };
    if !has_login(&before) || has_login(&changed(before)?) {
        return Ok(());
    }
    let text = "no administrator could log in afterwards; add another one first";
    Err(ControlError::Refused(text.to_owned()))
}
