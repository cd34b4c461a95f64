//! Closes a connection, for the client and for the server.

use amqp10::{Close, HEARTBEAT, Performative};
use broker::id::Token;
use gateway::frontend::{CLOSED_BY_CLIENT, CloseMode};
use gateway::guard::SessionCommand;
use gateway::shell::LivenessCheck;

use super::{Amqp10Connection, Amqp10Phase, open};
use crate::activemq;
use crate::error::Amqp10Error;
use crate::observation::events;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;
use crate::settings::CLOSE_GRACE_MS;

const AFTER_GRACE: CloseMode = CloseMode::Grace {
    limit_ms: CLOSE_GRACE_MS,
};

impl Amqp10Connection {
    /// The answer follows when the client's messages have their outcomes, and its outcomes are durable.
    pub(super) fn begin_close(&mut self, close: &Close<'_>, scope: &mut Amqp10Scope<'_, '_>) {
        let reason = match close.error {
            None => CLOSED_BY_CLIENT.to_owned(),
            Some(error) => format!(
                "{CLOSED_BY_CLIENT} with the error {:.100}",
                error.condition.0
            ),
        };
        scope
            .cx
            .connections
            .set_end_reason(scope.client.session, &reason);
        self.with_each_session(scope, Amqp10Session::close_outgoing_links);
        self.phase = Amqp10Phase::Flushing(scope.barrier());
    }

    /// Continues [`Amqp10Connection::begin_close`] if it waits for this token.
    pub(super) fn continue_close(&mut self, token: Token, scope: &mut Amqp10Scope<'_, '_>) {
        if self.phase == Amqp10Phase::Flushing(token) {
            self.with_each_session(scope, Amqp10Session::send_dispositions);
            let token = scope.client.answers.new_token();
            self.end(Some(token), scope);
            self.phase = Amqp10Phase::Ending(token);
        } else if self.phase == Amqp10Phase::Ending(token) {
            scope.send(0, &Performative::Close(Close::default()));
            self.close_socket(CloseMode::AfterFlush, scope);
        }
    }

    #[inline]
    pub(super) fn close_if_failed(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        if let Some(error) = scope.client.failure.take() {
            self.close(&error, scope);
        }
    }

    #[cold]
    fn close(&mut self, error: &Amqp10Error, scope: &mut Amqp10Scope<'_, '_>) {
        let reason = error.description(&scope.client.vhost);
        match self.phase {
            Amqp10Phase::Greeting
            | Amqp10Phase::Offered
            | Amqp10Phase::Challenged
            | Amqp10Phase::Authenticating
            | Amqp10Phase::Authenticated => return self.hang_up(&reason, scope),
            Amqp10Phase::Opening => open::send_refusing_open(scope),
            Amqp10Phase::Running => self.with_each_session(scope, Amqp10Session::send_dispositions),
            Amqp10Phase::Flushing(_)
            | Amqp10Phase::Ending(_)
            | Amqp10Phase::CloseSent
            | Amqp10Phase::Closed => return,
        }
        scope
            .cx
            .connections
            .set_end_reason(scope.client.session, &reason);
        scope.send_error(0, error, |error| {
            Performative::Close(Close { error: Some(error) })
        });
        self.end(None, scope);
        self.close_socket(AFTER_GRACE, scope);
        self.phase = Amqp10Phase::CloseSent;
    }

    /// The client has answered the server's `close`.
    pub(super) fn close_answered(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.close_socket(CloseMode::AfterFlush, scope);
    }

    /// The start of the next frame is unknown, so the answer to `close` cannot be recognised.
    pub(super) fn lose_framing(&mut self, error: &Amqp10Error, scope: &mut Amqp10Scope<'_, '_>) {
        self.close(error, scope);
        self.phase = Amqp10Phase::Closed;
    }

    /// Closes a connection that cannot get a `close` yet.
    pub(super) fn hang_up(&mut self, reason: &str, scope: &mut Amqp10Scope<'_, '_>) {
        scope
            .cx
            .connections
            .set_end_reason(scope.client.session, reason);
        self.close_socket(AFTER_GRACE, scope);
    }

    fn close_socket(&mut self, mode: CloseMode, scope: &mut Amqp10Scope<'_, '_>) {
        self.phase = Amqp10Phase::Closed;
        scope.client.liveness.stop();
        scope.cx.connections.close(scope.client.session, mode);
    }

    /// The socket is closed.
    pub fn closed(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.phase = Amqp10Phase::Closed;
        scope.client.liveness.stop();
        self.end(None, scope);
    }

    pub fn on_timer(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        use Amqp10Phase::{Ending, Flushing, Running};
        if !matches!(self.phase, Running | Flushing(_) | Ending(_)) {
            let connections = &mut scope.cx.connections;
            connections.set_end_reason(scope.client.session, "the handshake took too long");
            return self.close_socket(CloseMode::Now, scope);
        }
        // While the server does not read the socket, heartbeats are missing.
        if self.is_read_paused {
            scope.client.liveness.count_input(scope.cx);
        }
        let ms = u64::from(scope.shared.settings.idle_timeout_ms());
        match scope.client.liveness.check(scope.cx.steady_now(), ms) {
            LivenessCheck::Alive => {}
            LivenessCheck::SendHeartbeat => scope.out().extend_from_slice(&HEARTBEAT),
            LivenessCheck::Silent => self.close(
                &Amqp10Error::exceeded(format!(
                    "no frame received from client within idle timeout threshold of {ms} ms"
                )),
                scope,
            ),
        }
    }

    /// Ends all links and the broker's session. Only the first call has an effect.
    fn end(&mut self, token: Option<Token>, scope: &mut Amqp10Scope<'_, '_>) {
        if std::mem::replace(&mut self.is_ended, true) {
            return;
        }
        for mut session in std::mem::take(&mut self.sessions).into_values() {
            session.end_links(scope);
            scope.shared.user_sessions.leave(&scope.client.user_id());
        }
        if !scope.client.vhost.is_empty() {
            scope.shared.open_connections -= 1;
            activemq::ended(scope);
            events::connection_closed(scope);
        }
        scope.command(SessionCommand::End { token });
    }
}
