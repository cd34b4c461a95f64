//! What the parts of a connection use during a call, to answer the client and to ask the broker.

use std::sync::Arc;

use broker::command_batch::{Command as Ask, DeleteCondition};
use broker::counters::ClientCounters;
use broker::id::{ConsumerId as Attached, SessionId, Token};
use broker::topology::TopologyChange;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use declarations::forbidden::Forbidden;
use gateway::expiry::EXPIRED;
use gateway::frontend::{Alarms, CloseMode, Context};
use gateway::guard::{PermittedCommand, SessionCommand};
use gateway::shell::Shell;
use jms::JmsState;
use openwire::{
    BaseCommand, ConnectionError, ExceptionClass, ExceptionResponse, OpenwireCommand, Response,
};

use super::ClientWire;
use super::token::OpenwireToken;
use super::waiting::{CommandProgress, CommandResult};
use crate::connection::OpenwireConnection;
use crate::connection::client::OpenwireClientInfo;
use crate::connection::connections::{CoordinatorScope, ServedConnection};
use crate::coordinator::{OpenwireCoordinator, ProtocolCounters};
use crate::vhost::OpenwireVhost;

pub(crate) struct OpenwireScope<'a, 'c> {
    pub session: SessionId,
    pub client: &'a mut OpenwireClientInfo,
    pub wire: &'a mut ClientWire,
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut OpenwireCoordinator,
    pub vhost: &'a mut OpenwireVhost,
    pub jms: &'a mut JmsState,
    /// The connections of all virtual hosts, but the current one.
    pub others: &'a mut Shell<ServedConnection>,
}

impl OpenwireScope<'_, '_> {
    pub fn alarms(&self) -> Alarms {
        self.others.state.alarms(self.cx)
    }

    pub fn send(&mut self, command: &OpenwireCommand<'_>) {
        if self.wire.stomp.is_some() {
            return self.send_stomp(command);
        }
        self.wire.liveness.count_output(self.cx);
        let out = self.cx.connections.out(self.session);
        // Cannot fail: all names are bounded, and exception texts are truncated.
        let _ = self.wire.codec.encoder.encode(command, out);
    }

    pub fn respond(&mut self, base: BaseCommand) {
        if !base.response_required {
            return;
        }
        if let Some(peer) = &mut self.wire.network {
            let networks = &mut self.vhost.networks;
            peer.remember_stored(base.command_id, self.session, networks, self.cx.now);
        }
        self.send(&OpenwireCommand::Response(Response::to(base.command_id)));
    }

    /// Ends a command with its response.
    pub fn complete(&mut self, base: BaseCommand) -> CommandResult {
        self.respond(base);
        Ok(CommandProgress::Done)
    }

    /// The token for a message. As in ActiveMQ, a bridge gets no ConnectionError, at which it would stop.
    #[inline]
    pub fn token_of_send(&self, base: BaseCommand) -> Option<Token> {
        if base.response_required {
            return Some(OpenwireToken::response(base));
        }
        self.wire
            .network
            .is_none()
            .then(|| OpenwireToken::AsyncSend.token(0))
    }

    /// Responds when all earlier commands are completed.
    pub fn settle_then_respond(&mut self, base: BaseCommand) {
        if base.response_required {
            let token = OpenwireToken::response(base);
            self.push(SessionCommand::Barrier { token });
        }
    }

    /// Sends an exception as the response, or as a ConnectionError if no response was requested.
    pub fn fail(&mut self, base: BaseCommand, failure: &OpenwireError) {
        if let Some(peer) = &mut self.wire.network {
            peer.forget_unanswered(base.command_id);
        }
        self.cx.count_error(self.session, failure.limit.as_deref());
        let connections = &mut self.cx.connections;
        connections.log_refusal(self.session, format_args!("{}", failure.message));
        let throwable = failure.throwable();
        self.send(&if base.response_required {
            OpenwireCommand::ExceptionResponse(ExceptionResponse::to(base.command_id, throwable))
        } else {
            let id = self.client.connection_id();
            OpenwireCommand::ConnectionError(ConnectionError::on(id, throwable))
        });
    }

    pub fn reply(&mut self, base: BaseCommand, result: Result<(), OpenwireError>) {
        match result {
            Ok(()) => self.respond(base),
            Err(failure) => self.fail(base, &failure),
        }
    }

    pub fn close_connection(&mut self, how: CloseMode) {
        self.wire.lifecycle.close();
        self.cx.connections.close(self.session, how);
    }

    /// Closes the connection, with a reason for operators.
    pub fn end_connection(&mut self, reason: &str, how: CloseMode) {
        self.cx.connections.set_end_reason(self.session, reason);
        self.close_connection(how);
    }

    /// A JMS client passes the error to its exception listener.
    pub fn end_for_expiry(&mut self) {
        if self.wire.stomp.is_some() {
            self.explain_close(EXPIRED);
        } else if !self.wire.lifecycle.is_closing() {
            let error = OpenwireError::new(ExceptionClass::Security, EXPIRED);
            self.fail(BaseCommand::default(), &error);
        }
        self.end_connection(EXPIRED, CloseMode::AfterFlush);
    }

    /// Closes the connection at once. If it is a bridge, the broker that has dialled it tries again.
    pub fn abort(&mut self, reason: &str) {
        self.vhost.networks.note_failure(self.session, reason);
        self.end_connection(reason, CloseMode::Now);
    }

    /// Counts for the connection and for its protocol.
    #[inline]
    pub fn count(&mut self, count: impl Fn(&mut ClientCounters)) {
        count(&mut self.wire.counters);
        count(&mut self.totals().clients);
    }

    /// The counters of the connection's protocol.
    #[inline]
    pub fn totals(&mut self) -> &mut ProtocolCounters {
        match self.wire.stomp {
            Some(_) => &mut self.shared.stomp_counters,
            None => &mut self.shared.openwire_counters,
        }
    }

    #[inline]
    pub fn push(&mut self, command: impl Into<PermittedCommand>) {
        self.cx.commands.push(self.session, command);
    }

    /// A token whose answer blocks the next command.
    pub fn barrier(&mut self, awaited: OpenwireToken, number: u64) -> Token {
        self.wire.waiting.add_barrier();
        awaited.token(number)
    }

    /// Blocks the next command until all earlier ones are completed.
    pub fn await_earlier(&mut self, awaited: OpenwireToken) {
        let token = self.barrier(awaited, 0);
        self.push(SessionCommand::Barrier { token });
    }

    /// A few bytes of input can cause many copies. So the next command waits until they are stored.
    pub fn await_copies(&mut self) {
        if self.cx.commands.fills_backlog() {
            self.await_earlier(OpenwireToken::Continue);
        }
    }

    /// Gives a command that the user must be allowed.
    pub fn ask(&mut self, command: Ask) -> Result<(), Forbidden> {
        let command = self.client.rights().permit(command, self.cx)?;
        self.push(command);
        Ok(())
    }

    /// The same for a command whose answer blocks the next command.
    pub fn ask_and_wait(
        &mut self,
        (awaited, number): (OpenwireToken, u64),
        command: impl FnOnce(Token) -> Ask,
    ) -> Result<(), Forbidden> {
        self.ask(command(awaited.token(number)))?;
        self.wire.waiting.add_barrier();
        Ok(())
    }

    /// Requests a topology change; the current command is retried when it is applied.
    pub fn change_topology(&mut self, mut change: TopologyChange) -> CommandResult {
        if let TopologyChange::DeclareQueue(spec) = &mut change {
            spec.declared_by = self.client.user_id().cloned();
        }
        self.ask_and_wait((OpenwireToken::Retry, 0), self.cx.change(change))?;
        Ok(CommandProgress::Retry)
    }

    /// Creates a queue on first use, then retries the current command.
    pub fn create_queue(&mut self, name: &str) -> CommandResult {
        let spec = self.jms.settings.policies.implicit_queue(name);
        self.change_topology(TopologyChange::DeclareQueue(spec))
    }

    /// Deletes an unused queue, then retries the current command.
    pub fn delete_queue(&mut self, name: Arc<str>) -> CommandResult {
        self.ask_and_wait(
            (OpenwireToken::Retry, 0),
            deletion(name, IF_UNUSED, self.cx),
        )?;
        Ok(CommandProgress::Retry)
    }

    /// Detaches a consumer of the broker, without waiting for the answer.
    pub fn detach(&mut self, consumer: Attached) {
        let token = OpenwireToken::Nothing.token(0);
        self.push(SessionCommand::Detach { token, consumer });
    }

    /// # Errors
    /// The destination does not exist, and the client may not create it.
    #[inline]
    pub fn authorize_first_use(&self, place: &DestinationName) -> Result<(), OpenwireError> {
        (self.jms).authorize_first_use(place, self.client.rights(), self.cx)
    }

    /// Runs `work` on another connection of the same virtual host.
    pub fn with_other(
        &mut self,
        session: SessionId,
        work: impl FnOnce(&mut OpenwireConnection, &mut OpenwireScope<'_, '_>),
    ) {
        let mut scope = CoordinatorScope {
            cx: self.cx,
            shared: self.shared,
            vhost: self.vhost,
            jms: self.jms,
            others: self.others,
        };
        scope.with_other(session, work);
    }

    /// The time of the system's clock, which is that of timestamps in messages.
    pub fn system_ms(&self) -> i64 {
        self.cx.now.0.saturating_sub(self.cx.ahead_ms).cast_signed()
    }
}

pub(crate) const IF_UNUSED: DeleteCondition = DeleteCondition {
    if_unused: true,
    if_empty: false,
};

/// Makes the command that deletes a queue.
pub(crate) fn deletion(
    name: Arc<str>,
    condition: DeleteCondition,
    cx: &Context<'_>,
) -> impl FnOnce(Token) -> Ask + use<> {
    let namespace = cx.names.namespace();
    move |token| Ask::DeleteQueue {
        token,
        namespace,
        name,
        condition,
    }
}
