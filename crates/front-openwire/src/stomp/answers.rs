//! Executes the commands of frames, and translates what the connection answers.

use std::collections::BTreeMap;

use declarations::activemq::error::OpenwireError;
use gateway::frontend::{CLOSED_BY_CLIENT, CloseMode};
use openwire::{BaseCommand, OpenwireCommand, RemoveInfo, Throwable};
use stomp::{HEART_BEAT, StompCommand, StompFrame, StompWriter};

use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::consume::requeue::LastDelivered;

/// While unanswered requests need more memory, no frame is executed.
const REQUESTS_BYTES_MAX: usize = 4 << 20;
/// The memory of a request without its receipt.
const REQUEST_BYTES: usize = 64;

/// What a command does besides its RECEIPT, or what must be undone if it fails.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum StompEffect {
    Nothing,
    /// The number of the subscription.
    Subscribe(i64),
    /// The number of the transaction.
    Commit(i64),
    Disconnect,
}

struct StompRequest {
    receipt: Option<Box<str>>,
    effect: StompEffect,
}

impl StompRequest {
    fn bytes(&self) -> usize {
        REQUEST_BYTES + self.receipt.as_deref().map_or(0, str::len)
    }
}

/// The commands that wait for their response, by command id.
#[derive(Default)]
pub(super) struct StompRequests {
    waiting: BTreeMap<i32, StompRequest>,
    last_id: i32,
    bytes: usize,
}

impl StompRequests {
    pub fn is_full(&self) -> bool {
        self.bytes > REQUESTS_BYTES_MAX
    }

    /// The base of a command. It requests a response only if something depends on that.
    pub fn add(&mut self, receipt: Option<&str>, effect: StompEffect) -> BaseCommand {
        if receipt.is_none() && effect == StompEffect::Nothing {
            return BaseCommand::default();
        }
        let receipt = receipt.map(Box::from);
        let request = StompRequest { receipt, effect };
        self.last_id = self.last_id % i32::MAX + 1;
        self.bytes += request.bytes();
        self.waiting.insert(self.last_id, request);
        BaseCommand::request(self.last_id)
    }

    fn remove(&mut self, id: i32) -> Option<StompRequest> {
        let request = self.waiting.remove(&id)?;
        self.bytes -= request.bytes();
        Some(request)
    }
}

impl OpenwireConnection {
    /// Executes the last command of a frame. Its response becomes the RECEIPT.
    pub(super) fn execute_for(
        &mut self,
        frame: &StompFrame<'_>,
        effect: StompEffect,
        mut command: OpenwireCommand<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let base = self.stomp().requests.add(frame.header("receipt"), effect);
        command.set_base_command(base);
        let progress = self.execute(command, scope);
        if progress != Ok(CommandProgress::Done) {
            self.stomp().requests.remove(base.command_id);
        }
        progress
    }

    /// Executes a command whose error the caller reports.
    pub(super) fn execute(
        &mut self,
        command: OpenwireCommand<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let progress = self.try_command(command, scope);
        progress.map_err(|(failure, _)| failure)
    }

    /// Sends the RECEIPT of a frame when all earlier commands are completed.
    pub(super) fn confirm_later(
        &mut self,
        frame: &StompFrame<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let requests = &mut self.stomp().requests;
        let base = requests.add(frame.header("receipt"), StompEffect::Nothing);
        self.settle_then_respond(base, scope);
    }

    /// Sends the frame that stands for a command.
    pub fn send_stomp(&mut self, command: &OpenwireCommand<'_>, scope: &mut OpenwireScope<'_, '_>) {
        match command {
            OpenwireCommand::Response(response) => {
                self.request_answered(response.correlation_id, Ok(()), scope);
            }
            OpenwireCommand::ExceptionResponse(response) => {
                let message = text_of(response.exception.as_deref());
                self.request_answered(response.correlation_id, Err(&message), scope);
            }
            OpenwireCommand::ConnectionError(error) => {
                self.send_error(&text_of(error.exception.as_deref()), None, scope);
            }
            OpenwireCommand::MessageDispatch(dispatch) => self.send_dispatch(dispatch, scope),
            OpenwireCommand::KeepAliveInfo(_) => {
                let out = scope.cx.connections.out(self.session);
                out.extend_from_slice(HEART_BEAT);
                self.keep_alive.count_output(scope.cx.now);
            }
            OpenwireCommand::ShutdownInfo(_) => self.write_error("The server stops", None, scope),
            // The others answer commands or options that no frame leads to.
            _ => {}
        }
    }

    fn request_answered(
        &mut self,
        id: i32,
        result: Result<(), &str>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let was_full = self.stomp().requests.is_full();
        let Some(request) = self.stomp().requests.remove(id) else {
            return;
        };
        if was_full && !self.stomp().requests.is_full() {
            scope.cx.connections.resume(self.session);
        }
        let receipt = request.receipt.as_deref();
        match (result, receipt) {
            (Err(message), _) => self.send_error(message, receipt, scope),
            (Ok(()), Some(receipt)) => {
                let mut frame = self.start_frame(StompCommand::Receipt, scope);
                frame.header("receipt-id", receipt);
                frame.body(b"");
            }
            (Ok(()), None) => {}
        }
        match (request.effect, result) {
            (StompEffect::Nothing, _) | (StompEffect::Subscribe(_), Ok(())) => {}
            (StompEffect::Subscribe(number), Err(_)) => {
                self.stomp().subscriptions.remove(number);
            }
            (StompEffect::Commit(number), Ok(())) => self.stomp().transactions.committed(number),
            (StompEffect::Commit(number), Err(_)) => self.undo_transaction(number),
            (StompEffect::Disconnect, _) => self.close_connection(CloseMode::AfterFlush, scope),
        }
    }

    pub(super) fn start_frame<'s>(
        &mut self,
        command: StompCommand,
        scope: &'s mut OpenwireScope<'_, '_>,
    ) -> StompWriter<'s> {
        self.keep_alive.count_output(scope.cx.now);
        let version = self.stomp().decoder.version;
        StompWriter::new(command, version, scope.cx.connections.out(self.session))
    }

    /// ActiveMQ keeps the connection of a client that has logged in; RabbitMQ closes it.
    pub(super) fn send_error(
        &mut self,
        message: &str,
        receipt: Option<&str>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        match self.client.is_authenticated() && !self.stomp().is_rabbitmq() {
            true => self.write_error(message, receipt, scope),
            false => self.close_with_error(message, receipt, scope),
        }
    }

    pub(super) fn close_with_error(
        &mut self,
        message: &str,
        receipt: Option<&str>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        self.write_error(message, receipt, scope);
        scope.cx.connections.set_end_reason(self.session, message);
        self.close_connection(CloseMode::AfterFlush, scope);
    }

    fn write_error(
        &mut self,
        message: &str,
        receipt: Option<&str>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        /// A message can quote the client's headers.
        const MESSAGE_BYTES_MAX: usize = 400;
        let message = &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)];
        let is_negotiating = !self.client.is_authenticated();
        let mut frame = self.start_frame(StompCommand::Error, scope);
        frame.header("message", message);
        frame.optional("receipt-id", receipt);
        frame.optional("version", is_negotiating.then_some("1.0,1.1,1.2"));
        frame.header("content-type", "text/plain");
        frame.body(message.as_bytes());
    }

    /// An operator closes the connection.
    pub fn explain_close(&mut self, reason: &str, scope: &mut OpenwireScope<'_, '_>) {
        if self.stomp.is_some() && !self.lifecycle.is_closing() {
            self.close_with_error(reason, None, scope);
        }
    }

    pub(super) fn disconnect_frame(
        &mut self,
        frame: &StompFrame<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let connections = &mut scope.cx.connections;
        connections.set_end_reason(self.session, CLOSED_BY_CLIENT);
        self.stomp().is_disconnecting = true;
        let removal = OpenwireCommand::RemoveInfo(RemoveInfo {
            object_id: Some(self.client.connection_id().into()),
            last_delivered_sequence_id: LastDelivered::UNKNOWN,
            ..RemoveInfo::default()
        });
        self.execute_for(frame, StompEffect::Disconnect, removal, scope)
    }
}

fn text_of(exception: Option<&Throwable>) -> String {
    let message = exception.and_then(|exception| exception.message.as_ref());
    message.map(ToString::to_string).unwrap_or_default()
}
