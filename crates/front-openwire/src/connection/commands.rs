//! Dispatches commands, checks them against the connection's phase, and continues them when the
//! broker answers.

use broker::id::{ConsumerId as Attached, MessageRef, Token};
use broker::refusal::{Refusal, ResourceKind};
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use gateway::frontend::{CLOSED_BY_CLIENT, CloseMode};
use openwire::{
    BaseCommand, DestinationInfo, KeepAliveInfo, OpenwireCommand, TransactionId, TransactionStep,
};

use super::input::CommandProgress;
use super::{OpenwireConnection, OpenwireScope};
use crate::transaction::xa_replay::FailoverReplay;
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::token::OpenwireToken;

impl OpenwireConnection {
    /// Executes one command.
    pub fn handle_command(
        &mut self,
        command: OpenwireCommand<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandProgress {
        let base = command.base_command().unwrap_or_default();
        match self.try_command(command, scope) {
            Ok(step) => step,
            Err((failure, transaction)) => {
                self.waiting.failed();
                if !base.response_required
                    && let Some(id) = &transaction
                {
                    self.transactions.mark_rollback_only(id);
                }
                self.fail(base, &failure, scope);
                if matches!(self.lifecycle.phase(), OpenwirePhase::Connecting) {
                    self.refuse_connection(scope);
                }
                CommandProgress::Done
            }
        }
    }

    /// The error names the transaction of the command.
    pub fn try_command(
        &mut self,
        command: OpenwireCommand<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, (OpenwireError, Option<TransactionId>)> {
        if self.network.is_some() && self.handle_peer_command(&command, scope) {
            return Ok(CommandProgress::Done);
        }
        let alone = |failure| (failure, None);
        let base = command.base_command().unwrap_or_default();
        match command {
            OpenwireCommand::WireFormatInfo(info) => {
                self.negotiated(&info, scope);
                return Ok(CommandProgress::Done);
            }
            OpenwireCommand::KeepAliveInfo(_) => {
                if base.response_required {
                    self.send(
                        &OpenwireCommand::KeepAliveInfo(KeepAliveInfo::default()),
                        scope,
                    );
                }
                return Ok(CommandProgress::Done);
            }
            OpenwireCommand::ShutdownInfo(_) => {
                scope
                    .cx
                    .connections
                    .set_end_reason(self.session, CLOSED_BY_CLIENT);
                self.close_connection(CloseMode::AfterFlush, scope);
                return Ok(CommandProgress::Done);
            }
            OpenwireCommand::ConnectionInfo(info) => {
                if self.lifecycle.phase() == OpenwirePhase::Refused {
                    return Err(alone(OpenwireError::illegal_state(
                        "The connection is closed",
                    )));
                }
                let replay = FailoverReplay::after(base.command_id, scope.cx.now);
                self.replay = info.failover_reconnect.then_some(replay);
                return self.connect(info, scope).map_err(alone);
            }
            OpenwireCommand::BrokerInfo(info)
                if info.network_connection || info.duplex_connection || info.slave_broker =>
            {
                self.accept_peer(&info).map_err(alone)?;
                self.respond(base, scope);
                return Ok(CommandProgress::Done);
            }
            // Allowed, but without effect, as in ActiveMQ. A ControlCommand could stop old ActiveMQ
            // brokers; here it never does.
            OpenwireCommand::ConnectionControl(_)
            | OpenwireCommand::BrokerInfo(_)
            | OpenwireCommand::FlushCommand(_)
            | OpenwireCommand::ControlCommand(_)
            | OpenwireCommand::ProducerAck(_)
            | OpenwireCommand::MessageDispatch(_)
            | OpenwireCommand::MessageDispatchNotification(_)
            | OpenwireCommand::ConnectionError(_)
            | OpenwireCommand::Response(_)
            | OpenwireCommand::ExceptionResponse(_)
            | OpenwireCommand::DataResponse(_)
            | OpenwireCommand::DataArrayResponse(_)
            | OpenwireCommand::IntegerResponse(_)
            | OpenwireCommand::ReplayCommand(_)
            | OpenwireCommand::PartialCommand(_) => {
                self.respond(base, scope);
                return Ok(CommandProgress::Done);
            }
            OpenwireCommand::Message(_)
            | OpenwireCommand::MessageAck(_)
            | OpenwireCommand::MessagePull(_)
            | OpenwireCommand::TransactionInfo(_)
            | OpenwireCommand::ProducerInfo(_)
            | OpenwireCommand::ConsumerInfo(_)
            | OpenwireCommand::RemoveInfo(_)
            | OpenwireCommand::SessionInfo(_)
            | OpenwireCommand::DestinationInfo(_)
            | OpenwireCommand::RemoveSubscriptionInfo(_)
            | OpenwireCommand::ConsumerControl(_)
            | OpenwireCommand::BrokerSubscriptionInfo(_) => {}
        }
        match self.lifecycle.phase() {
            OpenwirePhase::Open => {}
            OpenwirePhase::Negotiating
            | OpenwirePhase::Connecting
            | OpenwirePhase::Refused
            | OpenwirePhase::Removed => {
                return Err(alone(OpenwireError::illegal_state(
                    "The connection is not registered",
                )));
            }
        }
        let refused = self.waiting.take_refusal();
        match command {
            OpenwireCommand::Message(mut message) => {
                let transaction = message.transaction_id.clone();
                let sent = match refused {
                    Some(refusal) => Err(OpenwireError::of(&refusal, RefusedOperation::Other)),
                    None => match self.block_send(&message, scope) {
                        Some(blocked) => blocked,
                        None => self.send_message(&mut message, scope),
                    },
                };
                sent.map_err(|failure| (failure, transaction))
            }
            OpenwireCommand::MessageAck(ack) => self
                .acknowledge(&ack, scope)
                .map_err(|failure| (failure, ack.transaction_id.clone())),
            command => {
                let failed = refused.map(|refusal| refused_during(self, &command, &refusal));
                match failed {
                    Some(failure) => Err(alone(failure)),
                    None if self.block_command(&command, scope) => Ok(CommandProgress::Done),
                    None => self.handle_control_command(command, scope).map_err(alone),
                }
            }
        }
    }

    /// Executes commands other than messages and acknowledgements.
    fn handle_control_command(
        &mut self,
        command: OpenwireCommand<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        match command {
            OpenwireCommand::MessagePull(pull) => self.pull(&pull, scope),
            OpenwireCommand::TransactionInfo(info) => self.transact(&info, scope),
            OpenwireCommand::ProducerInfo(info) => self.open_producer(info, scope),
            OpenwireCommand::ConsumerInfo(info) => self.open_consumer(info, scope),
            OpenwireCommand::RemoveInfo(info) => self.remove(&info, scope),
            OpenwireCommand::SessionInfo(info) => self.open_session(&info, scope),
            OpenwireCommand::DestinationInfo(info) => self
                .manage_destination(&info, scope)
                .inspect_err(|error| self.report_refused_destination(&info, error, scope)),
            OpenwireCommand::RemoveSubscriptionInfo(info) => self
                .remove_subscription(&info, scope)
                .inspect_err(|error| self.report_refused_unsubscribe(&info, error, scope)),
            OpenwireCommand::ConsumerControl(control) => self.control_consumer(&control, scope),
            // ActiveMQ also sends its subscriptions on a bridge that takes no messages back.
            OpenwireCommand::BrokerSubscriptionInfo(_) if self.network.is_some() => {
                Ok(CommandProgress::Done)
            }
            _ => Err(OpenwireError::illegal_state(
                "The connection is no network bridge",
            )),
        }
    }

    /// A message is stored.
    pub fn stored(&mut self, token: Token, scope: &mut OpenwireScope<'_, '_>) {
        self.count_confirmed(1, scope);
        self.answered(token, Ok(()), scope);
    }

    /// The queues of a message were deleted after it was routed. A topic may have no subscribers; a
    /// missing temporary queue is an error.
    pub fn lost_route(
        &mut self,
        token: Token,
        message: MessageRef,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let result = match scope.cx.record(message) {
            Some(record) if record.envelope.address.is_empty() => Err(Refusal::NotFound {
                kind: ResourceKind::Queue,
                name: record.envelope.key.into(),
            }),
            Some(_) | None => Ok(()),
        };
        self.answered(token, result, scope);
    }

    /// Handles an answer of the broker.
    pub fn answered(
        &mut self,
        token: Token,
        result: Result<(), Refusal>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let (awaited, number) = OpenwireToken::of(token);
        match awaited {
            OpenwireToken::Nothing => {}
            OpenwireToken::Response => {
                let base = BaseCommand::request((number as u32).cast_signed());
                match result {
                    Ok(()) => self.respond(base, scope),
                    Err(refusal) => self.fail(
                        base,
                        &OpenwireError::of(&refusal, RefusedOperation::Other),
                        scope,
                    ),
                }
            }
            OpenwireToken::Retry | OpenwireToken::Continue => {
                if awaited == OpenwireToken::Retry
                    && let Err(refusal) = result
                {
                    self.waiting.refuse(refusal);
                }
                self.barrier_removed(scope);
            }
            OpenwireToken::Attach => {
                self.attached(Attached(number), result.err(), scope);
            }
            OpenwireToken::Demand => {
                self.with_forwarder(scope, |it, conn, scope| {
                    it.provided(number, result, conn, scope)
                });
                self.barrier_removed(scope);
            }
            OpenwireToken::DemandAttached => {
                if let Err(refusal) = &result {
                    self.with_forwarder(scope, |it, conn, scope| {
                        it.lost(Attached(number), Some(refusal), conn.session, scope)
                    });
                }
            }
            OpenwireToken::Commit => {
                let result = result
                    .map_err(|refusal| OpenwireError::of(&refusal, RefusedOperation::Committing));
                self.committed(number, result, scope);
            }
            OpenwireToken::Branch => self.branch_answered(number, result, scope),
            OpenwireToken::Pull => {
                // The queue was deleted: there is no message.
                self.pulled(Attached(number), None, scope);
            }
            OpenwireToken::Requeued => self.requeued(number, scope),
            OpenwireToken::Ended => self.session_ended(scope),
            OpenwireToken::Jobs => self.jobs_managed(number, result, scope),
        }
    }

    /// A request that blocked the next command is answered. Sends that an alarm has blocked go
    /// before new commands.
    pub fn barrier_removed(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        self.waiting.remove_barrier();
        if !self.waiting.is_blocked() {
            self.resume_blocked(scope);
            scope.cx.connections.resume(self.session);
        }
    }
}

/// The error for a refusal that arrived while the command waited.
fn refused_during(
    conn: &OpenwireConnection,
    command: &OpenwireCommand<'_>,
    refusal: &Refusal,
) -> OpenwireError {
    match command {
        OpenwireCommand::ConsumerInfo(info) => {
            let client = conn
                .client
                .client_id()
                .map(|id| id.to_str())
                .unwrap_or_default();
            match &info.subscription_name {
                Some(name) => {
                    let name = name.to_str();
                    OpenwireError::of(
                        refusal,
                        RefusedOperation::Subscribing {
                            client: &client,
                            name: &name,
                        },
                    )
                }
                None => OpenwireError::of(refusal, RefusedOperation::Other),
            }
        }
        OpenwireCommand::DestinationInfo(info)
            if info.operation_type == DestinationInfo::REMOVE =>
        {
            let destination = info.destination.as_ref().map(ToString::to_string);
            let destination = destination.unwrap_or_default();
            OpenwireError::of(
                refusal,
                RefusedOperation::Removing {
                    destination: &destination,
                },
            )
        }
        OpenwireCommand::RemoveSubscriptionInfo(_) => {
            OpenwireError::of(refusal, RefusedOperation::Unsubscribing)
        }
        OpenwireCommand::TransactionInfo(info)
            if TransactionStep::from_wire(info.step) != Some(TransactionStep::Begin) =>
        {
            OpenwireError::of(refusal, RefusedOperation::Committing)
        }
        _ => OpenwireError::of(refusal, RefusedOperation::Other),
    }
}
