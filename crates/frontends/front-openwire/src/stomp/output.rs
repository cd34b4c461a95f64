//! Translates what the connection answers into frames.

use gateway::frontend::CloseMode;
use openwire::{OpenwireCommand, Throwable};
use stomp::{HEART_BEAT, StompCommand, StompFrame, StompWriter};

use super::answers::StompEffect;
use crate::wire::scope::OpenwireScope;

impl OpenwireScope<'_, '_> {
    /// Sends the frame that stands for a command.
    pub fn send_stomp(&mut self, command: &OpenwireCommand<'_>) {
        match command {
            OpenwireCommand::Response(response) => {
                self.request_answered(response.correlation_id, Ok(()));
            }
            OpenwireCommand::ExceptionResponse(response) => {
                let message = text_of(response.exception.as_deref());
                self.request_answered(response.correlation_id, Err(&message));
            }
            OpenwireCommand::ConnectionError(error) => {
                self.send_error(&text_of(error.exception.as_deref()), None);
            }
            OpenwireCommand::MessageDispatch(dispatch) => {
                // Messages have ways of their own, so this ends a browse.
                let number = dispatch.consumer_id.as_ref().map_or(0, |id| id.value);
                self.wire.liveness.count_output(self.cx);
                let out = self.cx.connections.out(self.session);
                self.wire.stomp().write_browse_end(number, out);
            }
            OpenwireCommand::KeepAliveInfo(_) => {
                let out = self.cx.connections.out(self.session);
                out.extend_from_slice(HEART_BEAT);
                self.wire.liveness.count_output(self.cx);
            }
            OpenwireCommand::ShutdownInfo(_) => self.write_error("The server stops", None),
            // The others answer commands or options that no frame leads to.
            _ => {}
        }
    }

    fn request_answered(&mut self, id: i32, result: Result<(), &str>) {
        let was_full = self.wire.stomp().requests.is_full();
        let Some(request) = self.wire.stomp().requests.remove(id) else {
            return;
        };
        if was_full && !self.wire.stomp().requests.is_full() {
            self.cx.connections.resume(self.session);
        }
        let receipt = request.receipt.as_deref();
        match (result, receipt) {
            (Err(message), _) => self.send_error(message, receipt),
            (Ok(()), Some(receipt)) => {
                let mut frame = self.start_frame(StompCommand::Receipt);
                frame.header("receipt-id", receipt);
                frame.body(b"");
            }
            (Ok(()), None) => {}
        }
        match (request.effect, result) {
            (StompEffect::Nothing, _) | (StompEffect::Subscribe(_), Ok(())) => {}
            (StompEffect::Subscribe(number), Err(_)) => {
                self.wire.stomp().subscriptions.remove(number);
            }
            (StompEffect::Commit(number), _) => {
                let ended = &mut self.wire.stomp().ended_commits;
                ended.push((number, result.is_ok()));
            }
            (StompEffect::Disconnect, _) => self.close_connection(CloseMode::AfterFlush),
        }
    }

    /// Sends the RECEIPT of a frame when all earlier commands are completed.
    pub(super) fn confirm_later(&mut self, frame: &StompFrame<'_>) {
        let requests = &mut self.wire.stomp().requests;
        let base = requests.add(frame.header("receipt"), StompEffect::Nothing);
        self.settle_then_respond(base);
    }

    pub(super) fn start_frame(&mut self, command: StompCommand) -> StompWriter<'_> {
        self.wire.liveness.count_output(self.cx);
        let version = self.wire.stomp().version;
        StompWriter::new(command, version, self.cx.connections.out(self.session))
    }

    /// ActiveMQ keeps the connection of a client that has logged in.
    pub(super) fn send_error(&mut self, message: &str, receipt: Option<&str>) {
        match self.client.is_authenticated() {
            true => self.write_error(message, receipt),
            false => self.close_with_error(message, receipt),
        }
    }

    pub(super) fn close_with_error(&mut self, message: &str, receipt: Option<&str>) {
        self.write_error(message, receipt);
        self.end_connection(message, CloseMode::AfterFlush);
    }

    fn write_error(&mut self, message: &str, receipt: Option<&str>) {
        self.write_error_of(message, ("receipt-id", receipt));
    }

    /// `named` is the header that says what has failed.
    fn write_error_of(&mut self, message: &str, named: (&str, Option<&str>)) {
        /// A message can quote the client's headers.
        const MESSAGE_BYTES_MAX: usize = 400;
        let message = &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)];
        let is_negotiating = !self.client.is_authenticated();
        let mut frame = self.start_frame(StompCommand::Error);
        frame.header("message", message);
        frame.optional(named.0, named.1);
        frame.optional("version", is_negotiating.then_some("1.0,1.1,1.2"));
        frame.header("content-type", "text/plain");
        frame.body(message.as_bytes());
    }

    /// Tells the client that a subscription has ended. The caller must close its consumer.
    pub fn cancel_subscription(&mut self, number: i64, reason: &str) {
        let ended = self.wire.stomp().subscriptions.remove(number);
        let id = ended.as_ref().and_then(|it| it.id.as_deref());
        let message = format!("Server cancelled subscription: {reason}");
        self.write_error_of(&message, ("subscription", id));
    }

    /// An operator closes the connection.
    pub fn explain_close(&mut self, reason: &str) {
        if self.wire.stomp.is_some() && !self.wire.lifecycle.is_closing() {
            self.close_with_error(reason, None);
        }
    }
}

fn text_of(exception: Option<&Throwable>) -> String {
    let message = exception.and_then(|exception| exception.message.as_ref());
    message.map(ToString::to_string).unwrap_or_default()
}
