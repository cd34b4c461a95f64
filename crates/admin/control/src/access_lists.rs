//! Lists of users and their permissions.

use api::request::ListRequest;
use broker::topology::TopologyScope;
use server::mailbox::{ControlHandle, TakeTopology};

use super::lists::scopes;
use super::page::{EmitRow, emit_page};
use super::rows;
use crate::error::ControlError;
use crate::rabbitmq;

pub(crate) fn users(
    handle: &ControlHandle,
    request: &ListRequest,
    emit: EmitRow<'_>,
) -> Result<usize, ControlError> {
    let topology = handle.ask(TakeTopology)?;
    let users = topology
        .users()
        .filter(|user| request.matches(&[&user.name]));
    let users: Vec<_> = users.collect();
    emit_page(request, &users, emit, |slice| {
        Ok(slice.iter().map(|user| rows::user(user)).collect())
    })
}

/// One row for each virtual host that a user may enter.
pub(crate) fn permissions(
    handle: &ControlHandle,
    request: &ListRequest,
    emit: EmitRow<'_>,
) -> Result<usize, ControlError> {
    let topology = handle.ask(TakeTopology)?;
    let admitted = scopes(&topology, request.vhost.as_deref())?
        .into_iter()
        .flat_map(|scope| {
            let users = scope.admitted_users();
            let wanted = users.filter(|user| request.matches(&[&user.name]));
            wanted.map(move |user| (scope, user))
        });
    let admitted: Vec<_> = admitted.collect();
    emit_page(request, &admitted, emit, |slice| {
        let rows = slice
            .iter()
            .map(|(scope, user)| rabbitmq::users::permission(*scope, user));
        Ok(rows.collect())
    })
}

pub(crate) fn topic_permissions(
    handle: &ControlHandle,
    request: &ListRequest,
    emit: EmitRow<'_>,
) -> Result<usize, ControlError> {
    let topology = handle.ask(TakeTopology)?;
    let scopes = scopes(&topology, request.vhost.as_deref())?.into_iter();
    let permissions = scopes
        .flat_map(TopologyScope::topic_permissions)
        .filter(|permission| request.matches(&[&permission.spec.user]));
    let permissions: Vec<_> = permissions.collect();
    emit_page(request, &permissions, emit, |slice| {
        let rows = slice.iter();
        Ok(rows
            .map(|one| rabbitmq::users::topic_permission(&topology, &one.spec))
            .collect())
    })
}
