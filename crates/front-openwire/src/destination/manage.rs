//! Handles destinations that clients create and remove explicitly.

use std::sync::Arc;

use broker::refusal::Refusal;
use broker::topology::{TopologyChange, UnusedCondition};
use declarations::activemq::destination::{DestinationName, single, split_composite};
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use gateway::access::Action;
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
                let (temporaries, user) = (&scope.jms.temporaries, self.client.user());
                if let Some(creation) = temporaries.prepare(session, &user, &place, scope.cx)? {
                    self.change_topology(creation, scope)?;
                    return Ok(CommandProgress::Retry);
                }
                // Announce it to all watchers before its creator, which may pass the name on to
                // others.
                let infos = &mut scope.shared.temporary_infos;
                infos.insert((session, place.clone()), info.clone());
                if scope.jms.temporaries.add(session, user, place) {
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
                if let Some(removed) = scope.jms.remove_topic(place) {
                    self.advise_topic(removed, scope);
                }
            }
        }
        if scope.jms.temporaries.remove(self.session, place) {
            scope
                .shared
                .temporary_infos
                .remove(&(self.session, place.clone()));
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
        for place in scope.jms.temporaries.remove_all(self.session) {
            let info = scope.shared.temporary_infos.remove(&(self.session, place));
            let removed = DestinationInfo {
                operation_type: DestinationInfo::REMOVE,
                ..info.unwrap_or_default()
            };
            self.advise_temporary(&removed, scope);
        }
    }

    /// # Errors
    /// The destination does not exist, and the client may not create it.
    #[inline]
    pub fn authorize_first_use(
        &self,
        place: &DestinationName,
        scope: &OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        match scope.jms.permits_use(place, self.client.rights(), scope.cx) {
            true => Ok(()),
            false => Err(self.client.unauthorized("create", place)),
        }
    }
}
