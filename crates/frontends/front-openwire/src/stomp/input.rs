//! Reads frames from the connection's input, one at a time.

use declarations::activemq::error::OpenwireError;
use gateway::common_limits;
use gateway::shell::Input;
use stomp::{StompCommand, StompFrame, StompMalformed};

use super::StompConnection;
use super::headers::kept;
use super::send::has_large_text;
use crate::connection::OpenwireConnection;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

impl StompConnection {
    /// Executes frames from the front of `bytes`. Returns how many bytes are completed.
    pub fn read(
        &mut self,
        input: Input<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> usize {
        // Otherwise an UNSUBSCRIBE would return messages that need no ACK.
        (conn.consumers).acknowledge_automatically(&mut conn.transactions, scope);
        let mut at = 0;
        loop {
            if scope.wire.lifecycle.is_closing() || self.is_disconnecting {
                self.set_read_paused(false, conn, scope);
                return input.end();
            }
            let waits = scope.wire.waiting.is_blocked()
                || conn.blocked_sends.is_read_paused()
                || scope.wire.stomp().requests.is_full();
            if waits {
                self.set_read_paused(at < input.end(), conn, scope);
                return at;
            }
            let Some(rest) = input.next_frame(at, scope.cx) else {
                return at;
            };
            let decoded = match self.decoder.decode(rest) {
                Ok(Some(decoded)) => decoded,
                Ok(None) => {
                    self.set_read_paused(false, conn, scope);
                    return at;
                }
                Err(malformed) => {
                    if let StompMalformed::FrameTooLarge { .. } = malformed {
                        scope
                            .cx
                            .topology
                            .limit_met(scope.session, common_limits::STOMP_FRAME_BYTES);
                    } else if let StompMalformed::LineTooLong { .. }
                    | StompMalformed::TooManyHeaders { .. } = malformed
                    {
                        scope
                            .cx
                            .topology
                            .limit_met(scope.session, common_limits::STOMP_HEADERS);
                    }
                    scope.close_with_error(&malformed.to_string(), None);
                    continue;
                }
            };
            if let Some(frame) = decoded.frame.as_ref().filter(|it| has_large_text(it))
                && !(self.large_text.get_or_insert_default()).advance(frame.body, scope.cx)
            {
                return at;
            }
            let progress = match &decoded.frame {
                Some(frame) => self.handle_frame(frame, conn, scope),
                None => CommandProgress::Done,
            };
            scope.wire.waiting.set_progress(progress);
            if progress == CommandProgress::Retry {
                self.set_read_paused(true, conn, scope);
                return at;
            }
            at += decoded.consumed;
            self.decoder.advance();
            (self.requested, self.large_text) = (None, None);
            conn.resume_blocked(scope);
            self.end_commits(conn, scope);
        }
    }

    /// Many clients close the socket right after a SEND. The server must not see that before the
    /// frames that wait have been executed.
    fn set_read_paused(
        &mut self,
        is_paused: bool,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let was_paused = std::mem::replace(&mut self.is_read_paused, is_paused);
        if is_paused {
            scope.cx.connections.pause_reading(scope.session);
        } else if was_paused && !conn.blocked_sends.is_read_paused() {
            scope.cx.connections.resume_reading(scope.session);
        }
    }

    fn handle_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandProgress {
        let progress = self.try_frame(frame, conn, scope);
        progress.unwrap_or_else(|failure| {
            scope.wire.waiting.failed();
            scope.wire.waiting.take_refusal();
            let receipt = frame.header("receipt");
            if receipt.is_none() {
                self.spoil_transaction(frame, &mut conn.transactions);
            }
            scope
                .cx
                .count_error(scope.session, failure.limit.as_deref());
            let connections = &mut scope.cx.connections;
            connections.log_refusal(scope.session, format_args!("{}", failure.message));
            scope.send_error(&failure.message, receipt);
            CommandProgress::Done
        })
    }

    fn try_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        kept(frame, "receipt")?;
        match frame.command {
            StompCommand::Connect | StompCommand::Stomp => self.connect_frame(frame, conn, scope),
            _ if !scope.client.is_authenticated() => Err(OpenwireError::jms("Not connected.")),
            StompCommand::Send => self.send_frame(frame, conn, scope),
            StompCommand::Ack | StompCommand::Nack => self.acknowledge_frame(frame, conn, scope),
            StompCommand::Subscribe => self.subscribe_frame(frame, conn, scope),
            StompCommand::Unsubscribe => self.unsubscribe_frame(frame, conn, scope),
            StompCommand::Begin => self.begin_frame(frame, conn, scope),
            StompCommand::Commit | StompCommand::Abort => self.end_frame(frame, conn, scope),
            StompCommand::Disconnect => self.disconnect_frame(frame, conn, scope),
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
