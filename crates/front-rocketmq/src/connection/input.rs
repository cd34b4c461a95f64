//! Reads the frames of a connection, and closes it if they are unreadable or missing.

use broker::id::Millis;
use gateway::frontend::{CloseMode, UNAUTHENTICATED_UNSENT_BYTES_MAX};
use remoting::frame::{RemotingDecoder, RemotingLimits};

use crate::connection::{RocketmqConnection, RocketmqScope};

/// Maximum frame size of an unauthenticated peer, unless users can sign requests.
const UNAUTHENTICATED_FRAME_BYTES_MAX: usize = 4 * 1024;
/// A connection without input for this time is closed.
const IDLE_MS: u64 = 120_000;
/// Of a peer that a name server has admitted without a user.
const STRANGER_UNSENT_BYTES_MAX: usize = 4 << 20;

#[derive(Debug)]
pub struct RocketmqInput {
    decoder: RemotingDecoder,
    last_read: Millis,
    /// Further input is discarded.
    is_closing: bool,
}

impl RocketmqInput {
    pub fn new(now: Millis) -> RocketmqInput {
        RocketmqInput {
            decoder: RemotingDecoder::default(),
            last_read: now,
            is_closing: false,
        }
    }

    pub fn with_small_frames(now: Millis) -> RocketmqInput {
        let decoder = RemotingDecoder::new(RemotingLimits {
            frame_bytes_max: UNAUTHENTICATED_FRAME_BYTES_MAX,
            header_bytes_max: UNAUTHENTICATED_FRAME_BYTES_MAX,
            ..RemotingLimits::default()
        });
        RocketmqInput {
            decoder,
            ..RocketmqInput::new(now)
        }
    }

    pub fn time_skipped(&mut self, ms: u64) {
        self.last_read = self.last_read.plus(ms);
    }

    pub fn is_closing(&self) -> bool {
        self.is_closing
    }

    /// The size of a started frame that exceeds the limit of an unauthenticated peer; `None` if it
    /// is within the limit.
    fn large_frame_bytes(&self, bytes: &[u8]) -> Option<usize> {
        let frame_bytes = self.decoder.frame_bytes(bytes).ok()??;
        (frame_bytes > UNAUTHENTICATED_FRAME_BYTES_MAX).then_some(frame_bytes)
    }
}

impl RocketmqConnection {
    /// Processes input from the front; returns the number of bytes processed.
    pub fn receive(&mut self, bytes: &[u8], scope: &mut RocketmqScope<'_, '_>) -> usize {
        self.input.last_read = scope.cx.now;
        let mut used = 0;
        while !self.input.is_closing {
            let is_authenticated = self.identity.is_authenticated();
            // The rest is offered again when the output is sent.
            if !is_authenticated
                && scope.cx.connections.unsent(self.session) > UNAUTHENTICATED_UNSENT_BYTES_MAX
            {
                return used;
            }
            let rest = bytes.get(used..).unwrap_or_default();
            if self.identity.user().is_none()
                && !rest.is_empty()
                && scope.cx.connections.unsent(self.session) > STRANGER_UNSENT_BYTES_MAX
            {
                self.close("it asks without reading the answers", scope);
                break;
            }
            match self.input.decoder.feed(rest) {
                Ok(None) => {
                    if !is_authenticated
                        && let Some(frame_bytes) = self.input.large_frame_bytes(rest)
                    {
                        scope.cx.connections.expect_frame(self.session, frame_bytes);
                    }
                    return used;
                }
                Ok(Some((size, command))) => {
                    let frame = rest.get(..size).unwrap_or_default();
                    self.handle_command(frame, &command, scope);
                    used += size;
                }
                // The protocol has no error response for an unreadable frame.
                Err(error) => {
                    self.refuse_large_registration(rest, scope);
                    self.close(&error.to_string(), scope);
                }
            }
        }
        bytes.len()
    }

    /// Closes the connection if the client has sent nothing for too long.
    pub fn close_if_idle(&mut self, scope: &mut RocketmqScope<'_, '_>) {
        if scope.cx.now.since(self.input.last_read) > IDLE_MS && !self.input.is_closing {
            let reason = format!("nothing received for {} s", IDLE_MS / 1000);
            self.close(&reason, scope);
        }
    }

    fn close(&mut self, reason: &str, scope: &mut RocketmqScope<'_, '_>) {
        self.input.is_closing = true;
        let connections = &mut scope.cx.connections;
        connections.set_end_reason(self.session, reason);
        connections.close(self.session, CloseMode::AfterFlush);
    }
}
