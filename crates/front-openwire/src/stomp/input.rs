//! Reads frames from the connection's input, one at a time.

use declarations::activemq::error::OpenwireError;
use stomp::{StompCommand, StompFrame};

use super::headers::kept;
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};

impl OpenwireConnection {
    /// Executes frames from the front of `bytes`. Returns how many bytes are completed.
    pub fn read_stomp(&mut self, bytes: &[u8], scope: &mut OpenwireScope<'_, '_>) -> usize {
        // Otherwise an UNSUBSCRIBE would return messages that need no ACK.
        self.acknowledge_automatically(scope);
        let mut at = 0;
        loop {
            if self.lifecycle.is_closing() || self.stomp().is_disconnecting {
                self.set_read_paused(false, scope);
                return bytes.len();
            }
            let waits = self.waiting.is_blocked()
                || self.blocked_sends.is_read_paused()
                || self.stomp().requests.is_full();
            if waits {
                self.set_read_paused(at < bytes.len(), scope);
                return at;
            }
            let input = match self.stomp().decoder.decode(&bytes[at..]) {
                Ok(Some(input)) => input,
                Ok(None) => {
                    self.set_read_paused(false, scope);
                    return at;
                }
                Err(malformed) => {
                    self.close_with_error(&malformed.to_string(), None, scope);
                    continue;
                }
            };
            let progress = match &input.frame {
                Some(frame) => self.handle_frame(frame, scope),
                None => CommandProgress::Done,
            };
            self.waiting.set_progress(progress);
            if progress == CommandProgress::Retry {
                self.set_read_paused(true, scope);
                return at;
            }
            at += input.consumed;
            self.stomp().decoder.advance();
            self.stomp().changes = 0;
            self.resume_blocked(scope);
        }
    }

    /// Many clients close the socket right after a SEND. The server must not see that before the
    /// frames that wait have been executed.
    fn set_read_paused(&mut self, is_paused: bool, scope: &mut OpenwireScope<'_, '_>) {
        let was_paused = std::mem::replace(&mut self.stomp().is_read_paused, is_paused);
        if is_paused {
            scope.cx.connections.pause_reading(self.session);
        } else if was_paused && !self.blocked_sends.is_read_paused() {
            scope.cx.connections.resume_reading(self.session);
        }
    }

    fn handle_frame(
        &mut self,
        frame: &StompFrame<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandProgress {
        self.try_frame(frame, scope).unwrap_or_else(|failure| {
            self.waiting.failed();
            self.waiting.take_refusal();
            let receipt = frame.header("receipt");
            if receipt.is_none() {
                self.spoil_transaction(frame);
            }
            self.send_error(&failure.message, receipt, scope);
            CommandProgress::Done
        })
    }

    fn try_frame(
        &mut self,
        frame: &StompFrame<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        kept(frame, "receipt")?;
        match frame.command {
            StompCommand::Connect | StompCommand::Stomp => self.connect_frame(frame, scope),
            _ if !self.client.is_authenticated() => Err(OpenwireError::jms("Not connected.")),
            StompCommand::Send => self.send_frame(frame, scope),
            StompCommand::Ack | StompCommand::Nack => self.acknowledge_frame(frame, scope),
            StompCommand::Subscribe => self.subscribe_frame(frame, scope),
            StompCommand::Unsubscribe => self.unsubscribe_frame(frame, scope),
            StompCommand::Begin => self.begin_frame(frame, scope),
            StompCommand::Commit | StompCommand::Abort => self.end_frame(frame, scope),
            StompCommand::Disconnect => self.disconnect_frame(frame, scope),
            StompCommand::Message
            | StompCommand::Receipt
            | StompCommand::Connected
            | StompCommand::Error => {
                let name = frame.command.name();
                Err(OpenwireError::jms(format!("Unknown STOMP action: {name}")))
            }
        }
    }
}
