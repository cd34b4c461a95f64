//! What sessions, links and nodes may use during a call.

use amqp10::{Error, Performative, condition};
use broker::command_batch::{Command, DeliveryOutcome, Positions};
use broker::id::{QueueId, Token};
use gateway::frontend::Context;
use gateway::guard::{PermittedCommand, SessionCommand};
use gateway::refused_change::{ChangeKind, RefusedChange};
use gateway::shell::ShellState;

use crate::client::Amqp10ClientState;
use crate::error::Amqp10Error;
use crate::shared::Amqp10Shared;

pub(crate) struct Amqp10Scope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut Amqp10Shared,
    pub shell: &'a mut ShellState,
    pub client: &'a mut Amqp10ClientState,
}

impl Amqp10Scope<'_, '_> {
    /// The output buffer; the caller appends whole frames.
    #[inline]
    pub fn out(&mut self) -> &mut Vec<u8> {
        self.client.liveness.count_output(self.cx);
        self.cx.connections.out(self.client.session)
    }

    /// Sends a frame. If the client's frames are too small for it, the connection is closed instead.
    pub fn send(&mut self, channel: u16, performative: &Performative<'_>) {
        let bytes_max = self.client.frame_bytes_max;
        let out = self.out();
        let start = out.len();
        performative.write_frame(channel, out);
        if out.len() - start > bytes_max as usize {
            out.truncate(start);
            let text = format!(
                "the server's {} does not fit {bytes_max} bytes",
                performative.name()
            );
            self.client
                .fail(Amqp10Error::new(condition::FRAME_SIZE_TOO_SMALL, text));
        }
    }

    /// Sends the frame that `frame` makes of an error.
    pub fn send_error(
        &mut self,
        channel: u16,
        error: &Amqp10Error,
        frame: impl for<'e> FnOnce(Error<'e>) -> Performative<'e>,
    ) {
        self.cx
            .count_error(self.client.session, error.limit.as_deref());
        let vhost = self.client.vhost.clone();
        error.on_wire(&vhost, self.client.frame_bytes_max, |error| {
            let (session, text) = (self.client.session, error.description.unwrap_or_default());
            let connections = &mut self.cx.connections;
            connections.log_refusal(session, format_args!("{}: {text}", error.condition.0));
            self.send(channel, &frame(error))
        });
    }

    /// Gives a command, after the settlements collected before it.
    pub fn command(&mut self, command: impl Into<PermittedCommand>) {
        self.flush_accepted();
        self.cx.commands.push(self.client.session, command);
    }

    /// Gives a command with the client's rights. Returns the token of its answer.
    pub fn request(
        &mut self,
        command: impl FnOnce(Token) -> Command,
    ) -> Result<Token, Amqp10Error> {
        let token = self.client.answers.new_token();
        let command = self.client.rights.permit(command(token), self.cx)?;
        self.command(command);
        Ok(token)
    }

    /// Reports a change that the front end has refused. The broker reports those that reach it.
    pub fn audit_refusal(&mut self, kind: ChangeKind, name: &str, error: &Amqp10Error) {
        let (name, reason) = (name.to_owned(), error.description(&self.client.vhost));
        let refused = RefusedChange { kind, name, reason };
        self.cx
            .connections
            .change_refused(self.client.session, refused);
    }

    /// Returns a token that is answered when all earlier commands are durable.
    pub fn barrier(&mut self) -> Token {
        let token = self.client.answers.new_token();
        self.command(SessionCommand::Barrier { token });
        token
    }

    /// Settles deliveries that the connection holds.
    pub fn settle(&mut self, queue: QueueId, positions: Positions, outcome: DeliveryOutcome) {
        self.flush_accepted();
        self.cx
            .settle(self.client.session, queue, positions, outcome);
    }

    pub fn flush_accepted(&mut self) {
        for (queue, positions) in self.client.accepted.drain() {
            let positions = Positions::Many(positions);
            self.cx.settle(
                self.client.session,
                queue,
                positions,
                DeliveryOutcome::Accept,
            );
        }
    }
}
