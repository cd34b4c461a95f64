//! Reads commands from the connection's input, one at a time. While a command waits for the broker,
//! its bytes and all later ones stay with the server.

use declarations::activemq::error::OpenwireError;
use gateway::frontend::{CloseMode, UNAUTHENTICATED_UNSENT_BYTES_MAX};
use openwire::{BaseCommand, ExceptionClass, OpenwireMalformed};

use super::{OpenwireConnection, OpenwireScope};
use crate::wire::lifecycle::OpenwirePhase;

/// The result of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CommandProgress {
    Done,
    /// The command waits for an answer and is then executed again from the start.
    Retry,
}

impl OpenwireConnection {
    /// Executes commands from the front of `bytes`. Returns how many bytes are completed.
    pub fn read(&mut self, bytes: &[u8], scope: &mut OpenwireScope<'_, '_>) -> usize {
        self.keep_alive.count_input(scope.cx.now);
        if self.stomp.is_some() {
            return self.read_stomp(bytes, scope);
        }
        let mut at = 0;
        while !self.waiting.is_blocked()
            && !self.lifecycle.is_closing()
            && !self.blocked_sends.is_read_paused()
        {
            // The rest is offered again when the output is sent.
            if !self.client.is_authenticated()
                && scope.cx.connections.unsent(self.session) > UNAUTHENTICATED_UNSENT_BYTES_MAX
            {
                return at;
            }
            let rest = bytes.get(at..).unwrap_or_default();
            let decoded = match self.is_early_list(rest) {
                true => match self.log_in_behind_list(rest, scope) {
                    Ok(true) => continue,
                    waiting => waiting.map(|_| None),
                },
                false => self.codec.decode(rest),
            };
            let received = match decoded {
                Ok(Some(received)) => received,
                Ok(None) => return at,
                Err(malformed) => {
                    self.handle_malformed(&malformed, scope);
                    return bytes.len();
                }
            };
            let step = match received.command {
                Some(command) => {
                    if self.replay.is_some() {
                        self.follow_replay(&command, scope.cx.now);
                    }
                    self.handle_command(command, scope)
                }
                None => CommandProgress::Done,
            };
            self.waiting.set_progress(step);
            match step {
                CommandProgress::Done => at += received.consumed,
                CommandProgress::Retry => return at,
            }
            self.resume_blocked(scope);
        }
        if self.lifecycle.is_closing() {
            bytes.len()
        } else {
            at
        }
    }

    /// The stream cannot be decoded any further; reports the reason to the client.
    fn handle_malformed(
        &mut self,
        malformed: &OpenwireMalformed,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        scope
            .shared
            .networks
            .note_failure(self.session, "the peer does not send valid OpenWire");
        if self.lifecycle.phase() != OpenwirePhase::Negotiating {
            let reason = malformed.to_string();
            scope.cx.connections.set_end_reason(self.session, &reason);
            let failure = OpenwireError::new(ExceptionClass::Io, reason);
            self.fail(BaseCommand::default(), &failure, scope);
        }
        self.close_connection(CloseMode::AfterFlush, scope);
    }
}
