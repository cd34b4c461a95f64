//! Handles destinations that clients create and remove explicitly.

use std::sync::Arc;

use broker::refusal::{Refusal, ResourceKind};
use broker::topology::{TopologyChange, UnusedCondition};
use declarations::activemq::destination::{DestinationName, single, split_composite};
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use gateway::access::Action;
use openwire::{DestinationInfo, DestinationKind};

use crate::connection::commands::no_destination;
use crate::consume::consumers::OpenwireConsumers;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

pub(crate) fn manage_destination(
    info: &DestinationInfo,
    consumers: &mut OpenwireConsumers,
    scope: &mut OpenwireScope<'_, '_>,
) -> CommandResult {
    let destination = info.destination.as_ref().ok_or_else(no_destination)?;
    match info.operation_type {
        DestinationInfo::ADD => {
            let place = single(destination)?;
            add_destination(info, place, consumers, scope)
        }
        DestinationInfo::REMOVE => {
            for place in split_composite(destination)?.0 {
                if remove_destination(info, &place, consumers, scope)? == CommandProgress::Retry {
                    return Ok(CommandProgress::Retry);
                }
            }
            scope.complete(info.base)
        }
        other => Err(OpenwireError::jms(format!(
            "Unknown operation type: {other}"
        ))),
    }
}

fn add_destination(
    info: &DestinationInfo,
    place: DestinationName,
    consumers: &mut OpenwireConsumers,
    scope: &mut OpenwireScope<'_, '_>,
) -> CommandResult {
    let session = scope.session;
    match place.kind {
        DestinationKind::Queue => {
            scope
                .client
                .jms_rights()
                .authorize(Action::Configure, &place, "create", scope.cx)?;
            if let Some(name) = place.missing_queue(scope.cx.names) {
                return scope.create_queue(&name);
            }
        }
        // A topic is only a key and is not created.
        DestinationKind::Topic => {
            scope
                .client
                .jms_rights()
                .authorize(Action::Configure, &place, "create", scope.cx)?;
            consumers.register_topic(&place, scope);
        }
        DestinationKind::TempQueue | DestinationKind::TempTopic => {
            scope.client.jms_rights().check_entries(
                Action::Configure,
                &place,
                "create",
                scope.cx,
            )?;
            let (temporaries, user) = (&scope.jms.temporaries, scope.client.user());
            if let Some(creation) = temporaries.prepare(session, &user, &place, scope.cx)? {
                return scope.change_topology(creation);
            }
            // Announce it to all watchers before its creator, which may pass the name on to
            // others.
            add_temporary(place, info, consumers, scope);
        }
    }
    scope.complete(info.base)
}

fn remove_destination(
    info: &DestinationInfo,
    place: &DestinationName,
    consumers: &mut OpenwireConsumers,
    scope: &mut OpenwireScope<'_, '_>,
) -> CommandResult {
    scope
        .client
        .jms_rights()
        .authorize(Action::Configure, place, "remove", scope.cx)?;
    match place.kind {
        DestinationKind::Queue | DestinationKind::TempQueue => {
            if scope.cx.names.queue(&place.name).is_some() {
                return scope.delete_queue(Arc::from(&*place.name));
            }
        }
        DestinationKind::TempTopic => {
            if scope.cx.names.address(&place.name).is_some() {
                let name = Arc::from(&*place.name);
                let change = TopologyChange::DeleteAddress {
                    name,
                    condition: UnusedCondition::Required,
                };
                return scope.change_topology(change);
            }
        }
        // A topic without subscribers has no state, and one with subscribers cannot be removed.
        DestinationKind::Topic => {
            if is_subscribed(place, consumers, scope) {
                let (kind, name) = (ResourceKind::Address, (&*place.name).into());
                let destination = &place.qualified();
                let during = RefusedOperation::Removing { destination };
                return Err(OpenwireError::of(&Refusal::InUse { kind, name }, during));
            }
            if let Some(removed) = scope.jms.remove_topic(place) {
                consumers.advise_topic(removed, scope);
            }
        }
    }
    remove_temporary(place, info, consumers, scope);
    Ok(CommandProgress::Done)
}

/// Whether a consumer has exactly this topic as its destination.
fn is_subscribed(
    place: &DestinationName,
    own: &OpenwireConsumers,
    scope: &OpenwireScope<'_, '_>,
) -> bool {
    let destination = place.destination();
    let others = scope
        .vhost
        .connections(scope.others)
        .map(|it| &it.connection.consumers);
    let mut consumers = others.chain([own]).flat_map(OpenwireConsumers::iter);
    consumers.any(|it| it.info.destination.as_ref() == Some(&destination))
}

/// Removes the temporary destinations of a closed connection and notifies watchers.
pub(crate) fn remove_temporaries(
    consumers: &mut OpenwireConsumers,
    scope: &mut OpenwireScope<'_, '_>,
) {
    for place in scope.jms.temporaries.remove_all(scope.session) {
        let info = scope.vhost.temporary_infos.remove(&(scope.session, place));
        let removed = DestinationInfo {
            operation_type: DestinationInfo::REMOVE,
            ..info.unwrap_or_default()
        };
        consumers.advise_temporary(&removed, scope);
    }
}

/// Records and announces a temporary destination of this connection, unless it is known.
pub(crate) fn add_temporary(
    place: DestinationName,
    info: &DestinationInfo,
    consumers: &mut OpenwireConsumers,
    scope: &mut OpenwireScope<'_, '_>,
) {
    let (session, infos) = (scope.session, &mut scope.vhost.temporary_infos);
    infos.insert((session, place.clone()), info.clone());
    if (scope.jms.temporaries).add(session, scope.client.user(), place) {
        consumers.advise_temporary(info, scope);
    }
}

/// Forgets a temporary destination and announces its removal. Returns whether this connection had it.
pub(crate) fn remove_temporary(
    place: &DestinationName,
    info: &DestinationInfo,
    consumers: &mut OpenwireConsumers,
    scope: &mut OpenwireScope<'_, '_>,
) -> bool {
    let (session, infos) = (scope.session, &mut scope.vhost.temporary_infos);
    infos.remove(&(session, place.clone()));
    let was_there = scope.jms.temporaries.remove(session, place);
    if was_there {
        consumers.advise_temporary(info, scope);
    }
    was_there
}
