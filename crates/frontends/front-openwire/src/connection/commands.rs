//! Checks commands against the connection's phase, and passes them to its parts.

use broker::refusal::Refusal;
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use gateway::frontend::{CLOSED_BY_CLIENT, CloseMode};
use openwire::{
    ConsumerControl, DestinationInfo, KeepAliveInfo, OpenwireCommand, TransactionId,
    TransactionStep,
};

use super::OpenwireConnection;
use super::client::OpenwireClientInfo;
use super::removal::remove_unregistered;
use crate::consume::open::subscribing_error;
use crate::consume::policy_prefetch::PolicyPrefetch;
use crate::consume::requeue::LastDelivered;
use crate::consume::subscription::remove_subscription;
use crate::destination::manage::manage_destination;
use crate::destination::refused_change::{report_refused_destination, report_refused_unsubscribe};
use crate::limits::REFUSED_MS;
use crate::network::handshake::accept_peer;
use crate::transaction::xa_replay::FailoverReplay;
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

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
                scope.wire.waiting.failed();
                if !base.response_required
                    && let Some(id) = &transaction
                {
                    self.transactions.mark_rollback_only(id);
                }
                scope.fail(base, &failure);
                if matches!(scope.wire.lifecycle.phase(), OpenwirePhase::Connecting) {
                    // The connection is closed after a delay, so that the peer can read the error.
                    scope.wire.lifecycle.enter(OpenwirePhase::Refused);
                    let at = scope.cx.steady_now().plus(REFUSED_MS);
                    scope.wire.keep_alive.close_at = Some(at);
                    scope.wire.liveness.check_at(at);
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
        if scope.wire.network.is_some() && self.handle_peer_command(&command, scope) {
            return Ok(CommandProgress::Done);
        }
        let alone = |failure| (failure, None);
        let base = command.base_command().unwrap_or_default();
        match command {
            OpenwireCommand::WireFormatInfo(info) => {
                scope.negotiated(&info);
                return Ok(CommandProgress::Done);
            }
            OpenwireCommand::KeepAliveInfo(_) => {
                if base.response_required {
                    scope.send(&OpenwireCommand::KeepAliveInfo(KeepAliveInfo::default()));
                }
                return Ok(CommandProgress::Done);
            }
            OpenwireCommand::ShutdownInfo(_) => {
                scope.end_connection(CLOSED_BY_CLIENT, CloseMode::AfterFlush);
                return Ok(CommandProgress::Done);
            }
            OpenwireCommand::ConnectionInfo(info) => {
                if scope.wire.lifecycle.phase() == OpenwirePhase::Refused {
                    return Err(alone(OpenwireError::illegal_state(
                        "The connection is closed",
                    )));
                }
                let replay = FailoverReplay::after(base.command_id, scope.cx.now);
                self.transactions.replay = info.failover_reconnect.then_some(replay);
                return self.connect(info, scope).map_err(alone);
            }
            OpenwireCommand::BrokerInfo(info)
                if info.network_connection || info.duplex_connection || info.slave_broker =>
            {
                accept_peer(&info, scope.wire).map_err(alone)?;
                return scope.complete(base).map_err(alone);
            }
            OpenwireCommand::RemoveInfo(info)
                if matches!(
                    scope.wire.lifecycle.phase(),
                    OpenwirePhase::Connecting | OpenwirePhase::Removed
                ) =>
            {
                return remove_unregistered(&info, scope).map_err(alone);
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
                return scope.complete(base).map_err(alone);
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
        if scope.wire.lifecycle.phase() != OpenwirePhase::Open {
            let text = "The connection is not registered";
            return Err(alone(OpenwireError::illegal_state(text)));
        }
        if scope.must_wait(|scope, rehearsal| self.rehearse(&command, scope, rehearsal)) {
            return Ok(CommandProgress::Retry);
        }
        let refused = scope.wire.waiting.take_refusal();
        match command {
            OpenwireCommand::Message(mut message) => {
                let transaction = message.transaction_id.clone();
                let sent = match refused {
                    Some(refusal) => Err(OpenwireError::of(&refusal, RefusedOperation::Other)),
                    None => match self.blocked_sends.block_send(
                        &message,
                        &self.sessions,
                        &mut self.consumers,
                        scope,
                    ) {
                        Some(blocked) => blocked,
                        None => self.sessions.send_message(
                            &mut message,
                            &mut self.transactions,
                            &mut self.consumers,
                            scope,
                        ),
                    },
                };
                sent.map_err(|failure| (failure, transaction))
            }
            OpenwireCommand::MessageAck(ack) => self
                .consumers
                .acknowledge(&ack, &mut self.transactions, scope)
                .map_err(|failure| (failure, ack.transaction_id.clone())),
            command => {
                let failed =
                    refused.map(|refusal| refused_during(scope.client, &command, &refusal));
                match failed {
                    Some(failure) => Err(alone(failure)),
                    None if self.blocked_sends.block_command(
                        &command,
                        &mut self.transactions,
                        &self.sessions,
                        &mut self.consumers,
                        scope,
                    ) =>
                    {
                        Ok(CommandProgress::Done)
                    }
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
    ) -> CommandResult {
        match command {
            OpenwireCommand::MessagePull(pull) => self.consumers.pull(&pull, scope),
            OpenwireCommand::TransactionInfo(info) => {
                self.transactions
                    .transact(&info, &mut self.consumers, scope)
            }
            OpenwireCommand::ProducerInfo(info) => {
                self.sessions
                    .open_producer(info, &mut self.consumers, scope)
            }
            OpenwireCommand::ConsumerInfo(info) => {
                self.consumers
                    .open_consumer(info, &self.sessions, self.forwarder.as_deref(), scope)
            }
            OpenwireCommand::RemoveInfo(info) => self.remove(&info, scope),
            OpenwireCommand::SessionInfo(info) => self.sessions.open_session(&info, scope),
            OpenwireCommand::DestinationInfo(info) => {
                manage_destination(&info, &mut self.consumers, scope)
                    .inspect_err(|error| report_refused_destination(&info, error, scope))
            }
            OpenwireCommand::RemoveSubscriptionInfo(info) => remove_subscription(&info, scope)
                .inspect_err(|error| report_refused_unsubscribe(&info, error, scope)),
            OpenwireCommand::ConsumerControl(control) => self.control_consumer(&control, scope),
            // ActiveMQ also sends its subscriptions on a bridge that takes no messages back.
            OpenwireCommand::BrokerSubscriptionInfo(_) if scope.wire.network.is_some() => {
                Ok(CommandProgress::Done)
            }
            _ => Err(OpenwireError::illegal_state(
                "The connection is no network bridge",
            )),
        }
    }

    /// Resizes a consumer's window; failover clients also open it this way.
    fn control_consumer(
        &mut self,
        control: &ConsumerControl,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        if let Some(id) = &control.consumer_id {
            let key = (id.session_id, id.value);
            if control.close {
                self.close_consumer(key, LastDelivered::Nothing, scope);
            } else if let Some(consumer) = self.consumers.get_mut(key) {
                let prefetch = PolicyPrefetch::of(&consumer.info, control.prefetch, scope);
                prefetch.announce(&consumer.info, scope);
                consumer.window.resize(prefetch.size);
                self.consumers.touch(key);
            }
        }
        scope.complete(control.base)
    }
}

/// The error for a refusal that arrived while the command waited.
fn refused_during(
    client: &OpenwireClientInfo,
    command: &OpenwireCommand<'_>,
    refusal: &Refusal,
) -> OpenwireError {
    match command {
        OpenwireCommand::ConsumerInfo(info) => subscribing_error(refusal, client, info),
        OpenwireCommand::DestinationInfo(info)
            if info.operation_type == DestinationInfo::REMOVE =>
        {
            let destination = info.destination.as_ref().map(ToString::to_string);
            let destination = &destination.unwrap_or_default();
            OpenwireError::of(refusal, RefusedOperation::Removing { destination })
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

/// # Errors
/// A command lacks the id of this kind of object.
#[inline]
pub(crate) fn required<'a, T>(id: &'a Option<T>, kind: &str) -> Result<&'a T, OpenwireError> {
    (id.as_ref()).ok_or_else(|| OpenwireError::jms(format!("{kind} ID is null")))
}

pub(crate) fn no_destination() -> OpenwireError {
    OpenwireError::invalid_destination("No destination specified.")
}
