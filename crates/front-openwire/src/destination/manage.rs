//! Handles destinations that clients create and remove explicitly.

use std::sync::Arc;

use broker::id::{Durability, SessionId};
use broker::refusal::Refusal;
use broker::topology::{AddressSpec, QueueSpec, Router, TopologyChange, UnusedCondition};
use declarations::activemq::destination::{DestinationName, single, split_composite};
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use gateway::access::Action;
use gateway::frontend::Context;
use openwire::{DestinationInfo, DestinationKind, ExceptionClass};

use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};

impl OpenwireConnection {
    pub fn manage_destination(
        &mut self,
        info: &DestinationInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let destination = info.destination.as_ref().ok_or_else(|| {
            OpenwireError::new(
                ExceptionClass::InvalidDestination,
                "No destination specified.",
            )
        })?;
        match info.operation_type {
            DestinationInfo::ADD => {
                let place = single(destination)?;
                self.add_destination(info, place, scope)
            }
            DestinationInfo::REMOVE => {
                for place in split_composite(destination)?.0 {
                    if self.remove_destination(info, &place, scope)? == CommandProgress::Retry {
                        return Ok(CommandProgress::Retry);
                    }
                }
                self.respond(info.base, scope);
                Ok(CommandProgress::Done)
            }
            other => Err(OpenwireError::jms(format!(
                "Unknown operation type: {other}"
            ))),
        }
    }

    fn add_destination(
        &mut self,
        info: &DestinationInfo,
        place: DestinationName,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let session = self.session;
        match place.kind {
            DestinationKind::Queue => {
                self.client
                    .authorize(Action::Configure, &place, "create", scope.cx)?;
                if let Some(name) = place.missing_queue(scope.cx.names) {
                    self.create_queue(&name, scope)?;
                    return Ok(CommandProgress::Retry);
                }
            }
            // A topic is only a key and is not created.
            DestinationKind::Topic => {
                self.client
                    .authorize(Action::Configure, &place, "create", scope.cx)?;
                self.register_topic(&place, scope);
            }
            DestinationKind::TempQueue | DestinationKind::TempTopic => {
                self.client
                    .check_entries(Action::Configure, &place, "create")?;
                // It needs no right of its own, so it must not get the messages of a virtual topic.
                if place.kind == DestinationKind::TempQueue
                    && scope.cx.topology.subscribes_by_name(&place.name)
                {
                    let message = format!(
                        "{} has the name of a queue of a virtual topic",
                        place.qualified()
                    );
                    return Err(OpenwireError::new(
                        ExceptionClass::InvalidDestination,
                        message,
                    ));
                }
                scope.shared.temporaries.check_room(session)?;
                let user = self.client.user_name().cloned().unwrap_or_default();
                match owner(&place, scope.cx) {
                    None => {
                        let topology = scope.cx.names.topology();
                        scope
                            .shared
                            .temporaries
                            .check_share(&user, &place, topology)?;
                        self.change_topology(creation(&place, session), scope)?;
                        return Ok(CommandProgress::Retry);
                    }
                    Some(owner) if owner != Some(session) => {
                        let message =
                            format!("{} belongs to another connection", place.qualified());
                        return Err(OpenwireError::new(
                            ExceptionClass::InvalidDestination,
                            message,
                        ));
                    }
                    Some(_) => {}
                }
                // Announce it to all watchers before its creator, which may pass the name on to
                // others.
                if scope.shared.temporaries.add(session, user, place, info) {
                    self.advise_temporary(info, scope);
                }
            }
        }
        self.respond(info.base, scope);
        Ok(CommandProgress::Done)
    }

    fn remove_destination(
        &mut self,
        info: &DestinationInfo,
        place: &DestinationName,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        self.client
            .authorize(Action::Configure, place, "remove", scope.cx)?;
        match place.kind {
            DestinationKind::Queue | DestinationKind::TempQueue => {
                if scope.cx.names.queue(&place.name).is_some() {
                    self.delete_queue(Arc::from(&*place.name), scope)?;
                    return Ok(CommandProgress::Retry);
                }
            }
            DestinationKind::TempTopic => {
                if scope.cx.names.address(&place.name).is_some() {
                    let name = Arc::from(&*place.name);
                    let change = TopologyChange::DeleteAddress {
                        name,
                        condition: UnusedCondition::Required,
                    };
                    self.change_topology(change, scope)?;
                    return Ok(CommandProgress::Retry);
                }
            }
            // A topic without subscribers has no state, and one with subscribers cannot be removed.
            DestinationKind::Topic => {
                if self.is_subscribed(place, scope) {
                    return Err(OpenwireError::of(
                        &Refusal::InUse {
                            kind: broker::refusal::ResourceKind::Address,
                            name: (&*place.name).into(),
                        },
                        RefusedOperation::Removing {
                            destination: &place.qualified(),
                        },
                    ));
                }
                self.unregister_topic(place, scope);
            }
        }
        if scope.shared.temporaries.remove(self.session, place) {
            self.advise_temporary(info, scope);
        }
        Ok(CommandProgress::Done)
    }

    /// Whether a consumer has exactly this topic as its destination.
    fn is_subscribed(&self, place: &DestinationName, scope: &OpenwireScope<'_, '_>) -> bool {
        let destination = place.destination();
        let consumes = |connection: &OpenwireConnection| {
            let mut consumers = connection.consumers.iter();
            consumers.any(|consumer| consumer.info.destination.as_ref() == Some(&destination))
        };
        consumes(self) || scope.others.iter().any(consumes)
    }

    /// Removes the temporary destinations of a closed connection and notifies watchers.
    pub fn remove_temporaries(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        for info in scope.shared.temporaries.remove_all(self.session) {
            let removed = DestinationInfo {
                operation_type: DestinationInfo::REMOVE,
                ..info
            };
            self.advise_temporary(&removed, scope);
        }
    }
}

/// The owner of a temporary destination; `None` if it does not exist.
pub(crate) fn owner(place: &DestinationName, cx: &Context<'_>) -> Option<Option<SessionId>> {
    if place.kind == DestinationKind::TempTopic {
        cx.names
            .address(&place.name)
            .map(|address| address.spec.owner)
    } else {
        cx.names.queue(&place.name).map(|queue| queue.spec.owner)
    }
}

pub(crate) fn creation(place: &DestinationName, session: SessionId) -> TopologyChange {
    if place.kind == DestinationKind::TempTopic {
        return TopologyChange::DeclareAddress(AddressSpec {
            owner: Some(session),
            ..AddressSpec::new(&*place.name, Router::Fanout, Durability::Volatile)
        });
    }
    TopologyChange::DeclareQueue(QueueSpec {
        owner: Some(session),
        ..QueueSpec::new(&*place.name, Durability::Volatile)
    })
}
