//! One connection, which belongs to one client. It consists of parts, and only passes requests to them: [`dispatch`]
//! by their code, [`answers`] when the broker has answered, and [`deferred`] when a topic or a group exists.
//!
//! The [`RocketmqProducer`] and the [`RocketmqConsumer`] handle the requests that change their state. All others are
//! functions in the file of their subject. All of them get a [`RocketmqScope`], which has the [`RocketmqCaller`].

mod answers;
mod caller;
pub(crate) mod deferred;
mod dispatch;
pub(crate) mod grpc;
pub(crate) mod identity;
mod input;
mod proxied;
mod refused_change;
mod responder;
pub(crate) mod vhost;

use std::sync::Arc;

use broker::command_batch::{Command, KeySearch};
use broker::counters::ClientCounters;
use broker::id::{MessageRef, NamespaceId, SessionId, Token};
use broker::topology::ConsumerGroup;
use broker::work::cost;
use declarations::rocketmq::error::RocketmqError;
use gateway::client_memory::BufferedBytes;
use gateway::clock::SteadyTime;
use gateway::frontend::{Alarms, Context, Peer};
use gateway::guard::{Exception, PermitSource, PermittedCommand};
use gateway::report::{ConnectionReport, ConnectionState, ConsumerReport};
use gateway::shell::{CloseReason, Connection, Input, ShellState, Signal};

use crate::consume::RocketmqConsumer;
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::{RequestError, find};
use crate::coordinator::pending::RequestContinuation;
use crate::produce::RocketmqProducer;
use crate::registry;
use crate::resume::HeartbeatReplay;
use deferred::DeferredQuota;
use input::RocketmqInput;

pub(crate) use caller::RocketmqCaller;
pub(crate) use dispatch::Request;
pub(crate) use responder::{Responder, admit_output};

/// With more unsent bytes, responses with messages are delayed.
pub const UNSENT_BYTES_MAX: usize = 32 << 20;

/// A user's share of the waiting searches by key or by id.
pub(crate) const LOOKUPS_MAX: usize = KeySearch::WAITING_MAX / 2;

/// What a connection may use during a call.
pub(crate) struct RocketmqScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub caller: &'a mut RocketmqCaller,
    pub shared: &'a mut RocketmqCoordinator,
    pub state: &'a ShellState,
}

impl<'c> RocketmqScope<'_, 'c> {
    /// While an alarm is raised, sends are refused.
    #[inline]
    pub fn alarms(&self) -> Alarms {
        self.state.alarms(self.cx)
    }

    /// A consumer group, which is created on first use if the settings allow that.
    #[inline]
    pub fn group(&self, name: &str) -> Result<&'c Arc<ConsumerGroup>, RequestError> {
        find(
            self.cx.names,
            name,
            self.shared.settings.rocketmq.auto_create_groups,
        )
    }

    /// Asks for a message. The continuation must check the right to read it.
    pub fn fetch(
        &mut self,
        message: MessageRef,
        responder: Responder,
        continuation: RequestContinuation,
    ) -> Result<(), RocketmqError> {
        let find = |token| Command::Find { token, message };
        self.ask_unchecked(responder, continuation, find)
    }

    /// Like [`RocketmqScope::fetch`], for the positions of a message in its queues.
    pub fn locate(
        &mut self,
        message: MessageRef,
        responder: Responder,
        continuation: RequestContinuation,
    ) -> Result<(), RocketmqError> {
        let locate = |token| Command::Locate { token, message };
        self.search_log(
            Some(Exception::CheckedAnswer),
            responder,
            continuation,
            locate,
        )
    }

    /// Sends a command to the broker, with the caller's rights. The request continues when it is answered.
    pub fn ask_broker(
        &mut self,
        responder: Responder,
        continuation: RequestContinuation,
        command: impl FnOnce(Token) -> Command,
    ) -> Result<(), RocketmqError> {
        let (_, command) = self.permit(None, responder, continuation, command)?;
        self.cx.commands.push(responder.session, command);
        Ok(())
    }

    /// Like [`RocketmqScope::ask_broker`], but the continuation must check the right to see the answer.
    pub fn ask_unchecked(
        &mut self,
        responder: Responder,
        continuation: RequestContinuation,
        command: impl FnOnce(Token) -> Command,
    ) -> Result<(), RocketmqError> {
        let exception = Some(Exception::CheckedAnswer);
        let (_, command) = self.permit(exception, responder, continuation, command)?;
        self.cx.commands.push(responder.session, command);
        Ok(())
    }

    /// Like [`RocketmqScope::ask_broker`], for a request with several commands. It gives all of them or none.
    pub fn ask_broker_all<C: IntoIterator<Item = Command>>(
        &mut self,
        responder: Responder,
        continuation: RequestContinuation,
        commands: impl FnOnce(Token) -> C,
    ) -> Result<(), RocketmqError> {
        let token = self.shared.pending.add(responder, continuation)?;
        let commands = commands(token)
            .into_iter()
            .map(|it| self.caller.rights().permit(it, self.cx));
        let commands = commands.collect::<Result<Vec<_>, _>>();
        for command in commands.inspect_err(|_| drop(self.shared.pending.take(token)))? {
            self.cx.commands.push(responder.session, command);
        }
        Ok(())
    }

    /// Like [`RocketmqScope::ask_broker`], for a command that searches the log.
    pub fn search_log(
        &mut self,
        exception: Option<Exception>,
        responder: Responder,
        continuation: RequestContinuation,
        command: impl FnOnce(Token) -> Command,
    ) -> Result<(), RocketmqError> {
        let user = self.shared.connections.user(responder.session);
        if !self.shared.lookups.has_room(&user, LOOKUPS_MAX) {
            return Err(RocketmqError::busy("searches"));
        }
        let (token, command) = self.permit(exception, responder, continuation, command)?;
        self.shared.lookups.take(token, responder.session, user);
        self.cx.commands.push(responder.session, command);
        Ok(())
    }

    /// Registers a request, unless its command is forbidden. That command must be given next. Without an
    /// `exception`, it needs the caller's rights.
    pub fn permit(
        &mut self,
        exception: Option<Exception>,
        responder: Responder,
        continuation: RequestContinuation,
        command: impl FnOnce(Token) -> Command,
    ) -> Result<(Token, PermittedCommand), RocketmqError> {
        let token = self.shared.pending.add(responder, continuation)?;
        let source = exception.map_or(self.caller.rights().into(), PermitSource::from);
        let command = source.permit(command(token), self.cx);
        Ok((
            token,
            command.inspect_err(|_| drop(self.shared.pending.take(token)))?,
        ))
    }
}

pub(crate) struct RocketmqConnection {
    pub caller: RocketmqCaller,
    pub parts: ConnectionParts,
}

/// The parts of a connection that handle requests. They get its caller through the scope.
pub(crate) struct ConnectionParts {
    pub input: RocketmqInput,
    pub replay: HeartbeatReplay,
    deferred: DeferredQuota,
    producer: RocketmqProducer,
    consumer: RocketmqConsumer,
}

impl RocketmqConnection {
    pub fn new(
        session: SessionId,
        peer: Peer,
        shared: &RocketmqCoordinator,
        cx: &Context<'_>,
    ) -> RocketmqConnection {
        let mut caller = RocketmqCaller::new(session, peer, shared, cx);
        let is_broker = registry::is_allowed_broker(&caller, &shared.settings);
        // The first request of a producer may be a message of any size, with a signature over all
        // of it. If no user can sign requests, unauthenticated peers need only small frames.
        let takes_large_frames = is_broker
            || caller.identity.is_authenticated()
            || cx.access.has_signing_users()
            || caller.identity.is_white(cx);
        // These connections need no credentials to stay open. Each request is still checked.
        if is_broker || shared.settings.rocketmq.name_server_only && !caller.identity.is_grpc {
            caller.identity.admit();
        }
        let parts = ConnectionParts {
            input: match takes_large_frames {
                true => RocketmqInput::new(cx.steady_now()),
                false => RocketmqInput::with_small_frames(cx.steady_now()),
            },
            replay: HeartbeatReplay::default(),
            deferred: DeferredQuota::default(),
            producer: RocketmqProducer::default(),
            consumer: RocketmqConsumer::default(),
        };
        RocketmqConnection { caller, parts }
    }

    pub fn report(&self) -> ConnectionReport {
        let state = match self.parts.input.is_closing() {
            true => ConnectionState::Closing,
            false if self.caller.identity.is_authenticated() => ConnectionState::Running,
            false => ConnectionState::Opening,
        };
        ConnectionReport {
            state,
            counters: ClientCounters {
                deliveries: self.parts.consumer.deliveries(),
                ..self.parts.producer.counters()
            },
            channels: Vec::new(),
            consumers: 0,
            amqp: None,
            container: None,
        }
    }
}

impl ConnectionParts {
    /// Processes input from the front; returns the number of bytes processed.
    pub fn receive(&mut self, input: Input<'_>, scope: &mut RocketmqScope<'_, '_>) -> usize {
        let mut at = 0;
        if self.producer.is_held() {
            self.continue_sends(scope);
        }
        if !self.producer.slowed.is_empty() {
            self.continue_slowed(scope);
        }
        while !self.producer.is_held()
            && !self.producer.slowed.holds_input()
            && let Some(rest) = input.next_frame(at, scope.cx)
            && let Some((size, command)) = self.input.next_frame(rest, scope)
        {
            at += size;
            self.handle_command(&rest[..size], &command, scope);
            // Its named fields cost more than a frame of another protocol.
            scope.cx.topology.work().charge(cost::COMMAND);
        }
        match self.input.is_closing() {
            true => input.end(),
            false => at,
        }
    }

    #[cold]
    fn continue_sends(&mut self, scope: &mut RocketmqScope<'_, '_>) {
        let mut sends = self.producer.continue_held(scope);
        while let Some(send) = sends.pop_front() {
            scope.continue_request(send.responder);
            self.handle_again(send.responder, &send.frame, Vec::new(), scope);
            if !sends.is_empty() && (self.producer.is_held() || scope.cx.is_turn_over()) {
                return self.producer.hold_sends(sends, scope);
            }
        }
    }

    #[cold]
    fn continue_slowed(&mut self, scope: &mut RocketmqScope<'_, '_>) {
        while !self.producer.is_held()
            && let Some(send) = self.producer.slowed.next(&mut self.input.liveness, scope)
        {
            scope.continue_request(send.responder);
            self.producer.slowed.is_resuming = true;
            self.handle_again(send.responder, &send.frame, Vec::new(), scope);
            self.producer.slowed.is_resuming = false;
            scope.cx.topology.work().charge(cost::COMMAND);
        }
    }

    pub fn on_signal(&mut self, signal: Signal<'_>, scope: &mut RocketmqScope<'_, '_>) {
        let (session, is_closed) = (scope.caller.session, matches!(signal, Signal::Closed));
        if let Signal::Close(reason) = signal
            && scope.caller.identity.is_grpc
            && !self.input.is_closing()
        {
            grpc::explain_close(session, &reason.to_string(), scope.cx);
        }
        match signal {
            Signal::ShowedLife => self.input.liveness.count_input(scope.cx),
            Signal::Timer => {
                if self.producer.slowed.holds_input() {
                    self.input.liveness.count_input(scope.cx);
                }
                self.input.close_if_idle(session, scope.cx);
                self.continue_slowed(scope);
            }
            Signal::Unblocked => self.continue_slowed(scope),
            // Remoting has no farewell, and the server closes the socket.
            Signal::Close(CloseReason::Stopping) => {}
            Signal::Close(reason) => self.input.close(session, &reason.to_string(), scope.cx),
            Signal::Closed => scope.shared.close(scope.caller, scope.cx),
            // A connection never waits for a login, a backend or the end of an alarm. It can have several users, so
            // `consume::changes` follows their rights.
            Signal::LoginFinished(_)
            | Signal::RightsDecided
            | Signal::RightsChanged
            | Signal::BatchEnd => {}
        }
        if is_closed || self.input.is_closing() {
            self.producer.drop_held();
        }
    }
}

impl Connection for RocketmqConnection {
    fn namespace(&self) -> Option<NamespaceId> {
        None
    }

    fn user(&self) -> Option<&Arc<str>> {
        self.caller.entered_as.as_ref()
    }

    fn keeps_login(&mut self, cx: &Context<'_>) -> bool {
        let (caller, access) = (&mut self.caller, cx.access);
        caller.is_trusted_broker &= access.admit_broker(caller.identity.peer()).is_ok();
        caller.identity.keeps_login(access)
    }

    fn timer(&self) -> Option<SteadyTime> {
        self.parts.input.liveness.timer
    }

    fn buffered_bytes(&self) -> BufferedBytes {
        BufferedBytes {
            unfinished: 0,
            kept: self.parts.deferred.bytes()
                + self.parts.producer.held_bytes()
                + self.parts.producer.slowed.bytes(),
        }
    }

    fn state_bytes(&self) -> usize {
        // Its memberships in groups have charges of their own.
        self.parts.replay.state_bytes()
    }

    fn has_work(&self) -> bool {
        false
    }

    fn is_blocked(&self) -> bool {
        false
    }

    fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport> {
        std::iter::empty()
    }
}
