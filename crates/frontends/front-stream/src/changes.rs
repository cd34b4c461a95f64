//! Creates and deletes streams and super streams. The client gets a code, and the audit log gets the reason.

use std::sync::Arc;

use broker::command_batch::{Command, DeleteCondition};
use broker::event::CommandAnswer;
use broker::topology::{TopologyAnswer, TopologyChange};
use declarations::forbidden::Forbidden;
use declarations::rabbitmq::error::AmqpError;
use declarations::rabbitmq::super_stream::{self, StreamCreationError};
use gateway::frontend::Context;
use gateway::guard::StreamUse;
use gateway::refused_change::{ChangeKind, RefusedChange};
use stream::{StreamCode, StreamKey, StreamList, StreamPairs, StreamResponse};

use crate::connection::{PendingStreamKind, StreamConnection};
use crate::shared::{StreamScope, shown};
use crate::token::StreamToken;

/// What a partition counts among the lookups of a turn.
const LOOKUPS_PER_PARTITION: usize = 16;

enum RefusedStreamChange {
    Forbidden(Forbidden),
    Missing,
    Creation(StreamCreationError),
}

impl From<Forbidden> for RefusedStreamChange {
    fn from(forbidden: Forbidden) -> RefusedStreamChange {
        RefusedStreamChange::Forbidden(forbidden)
    }
}

impl From<StreamCreationError> for RefusedStreamChange {
    fn from(error: StreamCreationError) -> RefusedStreamChange {
        RefusedStreamChange::Creation(error)
    }
}

impl From<AmqpError> for RefusedStreamChange {
    fn from(error: AmqpError) -> RefusedStreamChange {
        RefusedStreamChange::Creation(error.into())
    }
}

type PlannedStreamChange = Result<Command, RefusedStreamChange>;

impl StreamConnection {
    pub fn create(
        &mut self,
        correlation: u32,
        name: &str,
        arguments: StreamPairs<'_>,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), StreamCode> {
        let plan = |cx: &Context<'_>| -> PlannedStreamChange {
            self.rights
                .check_stream(StreamUse::Configure, &super_stream::new_name(name)?, cx)?;
            let spec = super_stream::new_stream(cx.names, name, |key| arguments.get(key))?;
            Ok(cx.change(TopologyChange::DeclareQueue(spec))(
                StreamToken::Request.into(),
            ))
        };
        let planned = plan(scope.cx);
        self.change(
            correlation,
            (StreamKey::Create, ChangeKind::DeclareQueue),
            name,
            planned,
            scope,
        )
    }

    pub fn delete(
        &mut self,
        correlation: u32,
        name: &str,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), StreamCode> {
        let plan = |cx: &Context<'_>| -> PlannedStreamChange {
            self.rights.check_stream(StreamUse::Configure, name, cx)?;
            let queue =
                super_stream::find_stream(cx.names, name).ok_or(RefusedStreamChange::Missing)?;
            Ok(Command::DeleteQueue {
                token: StreamToken::Request.into(),
                namespace: self.namespace,
                name: Arc::clone(&queue.spec.name),
                condition: DeleteCondition::default(),
            })
        };
        let planned = plan(scope.cx);
        self.change(
            correlation,
            (StreamKey::Delete, ChangeKind::DeleteQueue),
            name,
            planned,
            scope,
        )
    }

    pub fn create_super_stream(
        &mut self,
        correlation: u32,
        name: &str,
        (streams, keys): (StreamList<'_, &str>, StreamList<'_, &str>),
        arguments: StreamPairs<'_>,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), StreamCode> {
        scope.charge_lookups(streams.len() * LOOKUPS_PER_PARTITION);
        let partitions_max = scope.shared.settings.stream.max_super_stream_partitions;
        let plan = |cx: &Context<'_>| -> PlannedStreamChange {
            let (exchange, checked) = (
                super_stream::new_name(name)?,
                streams.iter().take(partitions_max),
            );
            self.rights
                .check_super_stream(StreamUse::Configure, &exchange, checked, cx)?;
            if streams.len() != keys.len() {
                return Err(AmqpError::precondition("each partition needs one binding key").into());
            }
            let partitions = Vec::from_iter(streams.iter().zip(keys));
            let changes =
                super_stream::super_stream_changes(name, &partitions, partitions_max, |key| {
                    arguments.get(key)
                })?;
            super_stream::check_absent(cx.names, &changes)?;
            Ok(Command::change_all(
                StreamToken::Request.into(),
                self.namespace,
                changes,
            ))
        };
        let planned = plan(scope.cx);
        self.change(
            correlation,
            (StreamKey::CreateSuperStream, ChangeKind::DeclareExchange),
            name,
            planned,
            scope,
        )
    }

    pub fn delete_super_stream(
        &mut self,
        correlation: u32,
        name: &str,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), StreamCode> {
        let bindings = scope
            .cx
            .names
            .address(name)
            .map(|it| scope.cx.topology.binding_count_from(it));
        scope.charge_lookups(bindings.unwrap_or(0) * LOOKUPS_PER_PARTITION);
        let plan = |cx: &Context<'_>| -> PlannedStreamChange {
            self.rights
                .check_super_stream(StreamUse::Configure, name, [], cx)?;
            let streams =
                super_stream::partitions(cx.names, name).ok_or(RefusedStreamChange::Missing)?;
            let streams = streams.into_iter().map(|it| &*it.spec.name);
            self.rights
                .check_super_stream(StreamUse::Configure, name, streams, cx)?;
            let changes = super_stream::super_stream_deletion(cx.names, name)?
                .ok_or(RefusedStreamChange::Missing)?;
            Ok(Command::change_all(
                StreamToken::Request.into(),
                self.namespace,
                changes,
            ))
        };
        let planned = plan(scope.cx);
        self.change(
            correlation,
            (StreamKey::DeleteSuperStream, ChangeKind::DeleteAddress),
            name,
            planned,
            scope,
        )
    }

    fn change(
        &mut self,
        correlation: u32,
        (key, kind): (StreamKey, ChangeKind),
        name: &str,
        planned: PlannedStreamChange,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), StreamCode> {
        let vhost = scope.cx.topology.namespace_name(self.namespace);
        let (code, reason) =
            match planned.and_then(|command| Ok(self.rights.permit(command, scope.cx)?)) {
                Ok(command) => {
                    scope.cx.commands.push(self.session, command);
                    self.await_broker(correlation, PendingStreamKind::Change(key));
                    return Ok(());
                }
                // Applications cause these two at each start and stop.
                Err(RefusedStreamChange::Missing) => return Err(StreamCode::STREAM_DOES_NOT_EXIST),
                Err(RefusedStreamChange::Creation(StreamCreationError::Exists(_))) => {
                    return Err(StreamCode::STREAM_EXISTS);
                }
                Err(RefusedStreamChange::Creation(error)) => {
                    (StreamCode::PRECONDITION_FAILED, error.text(vhost))
                }
                Err(RefusedStreamChange::Forbidden(forbidden)) => (
                    StreamCode::ACCESS_REFUSED,
                    AmqpError::from(forbidden).text(vhost),
                ),
            };
        let name = shown(name);
        scope
            .cx
            .connections
            .change_refused(self.session, RefusedChange { kind, name, reason });
        Err(code)
    }

    /// Another client can have made the same change first.
    pub fn changed(
        &mut self,
        correlation: u32,
        key: StreamKey,
        reply: Result<CommandAnswer, StreamCode>,
        scope: &mut StreamScope<'_, '_>,
    ) {
        let first = reply.map(|answer| match answer {
            CommandAnswer::Topology(answer) => Some(answer),
            CommandAnswer::Changes(answers) => answers.first().copied(),
            _ => None,
        });
        let code = match first {
            Ok(Some(
                TopologyAnswer::QueueDeclared { created: false, .. }
                | TopologyAnswer::AddressDeclared { created: false, .. },
            )) => StreamCode::STREAM_EXISTS,
            Ok(Some(TopologyAnswer::Deleted { existed: false })) => {
                StreamCode::STREAM_DOES_NOT_EXIST
            }
            Ok(_) => StreamCode::OK,
            Err(code) => code,
        };
        self.respond(correlation, StreamResponse::Code(key, code), scope);
    }
}
