//! Reads the frames of a connection, and closes it if they are unreadable or missing.

use broker::id::SessionId;
use broker::limits_met::Limit;
use gateway::clock::SteadyTime;
use gateway::frontend::{CloseMode, Context, UNAUTHENTICATED_UNSENT_BYTES_MAX};
use gateway::shell::{Liveness, LivenessCheck};
use remoting::CommandRef;
use remoting::FrameError;
use remoting::frame::{RemotingDecoder, RemotingLimits};

use super::RocketmqScope;
use crate::registry;

/// Maximum frame size of an unauthenticated peer, unless users can sign requests.
const UNAUTHENTICATED_FRAME_BYTES_MAX: usize = 4 * 1024;
/// A connection without input for this time is closed.
const IDLE_MS: u64 = 120_000;
/// The limit of unsent bytes for a peer that a name server has admitted without a user.
const STRANGER_UNSENT_BYTES_MAX: usize = 4 << 20;

pub struct RocketmqInput {
    decoder: RemotingDecoder,
    pub liveness: Liveness,
    /// Further input is discarded.
    is_closing: bool,
}

impl RocketmqInput {
    pub fn new(now: SteadyTime) -> RocketmqInput {
        let mut liveness = Liveness::default();
        liveness.start(now, 0, IDLE_MS);
        RocketmqInput {
            decoder: RemotingDecoder::default(),
            liveness,
            is_closing: false,
        }
    }

    pub fn with_small_frames(now: SteadyTime) -> RocketmqInput {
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

    /// The next frame at the front of `rest`, with its size. `None` if it is incomplete or must wait, or if the
    /// connection is closing.
    #[inline]
    pub fn next_frame<'f>(
        &mut self,
        rest: &'f [u8],
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Option<(usize, CommandRef<'f>)> {
        self.liveness.count_input(scope.cx);
        let (session, is_authenticated) = (
            scope.caller.session,
            scope.caller.identity.is_authenticated(),
        );
        let unsent = || scope.cx.connections.unsent(session);
        // The rest is offered again when the output is sent.
        if self.is_closing || !is_authenticated && unsent() > UNAUTHENTICATED_UNSENT_BYTES_MAX {
            return None;
        }
        if scope.caller.identity.user().is_none()
            && !rest.is_empty()
            && unsent() > STRANGER_UNSENT_BYTES_MAX
        {
            let limit = Limit::fixed("unsent bytes for a client without credentials");
            scope.cx.topology.limit_met(session, limit);
            self.close(session, "it asks without reading the answers", scope.cx);
            return None;
        }
        match self.decoder.feed(rest) {
            Ok(Some(frame)) => return Some(frame),
            Ok(None) => {
                if !is_authenticated && let Some(frame_bytes) = self.large_frame_bytes(rest) {
                    scope
                        .cx
                        .connections
                        .core_mut()
                        .expect_frame(session, frame_bytes);
                }
            }
            // The protocol has no error response for an unreadable frame.
            Err(error) => {
                registry::refuse_large_registration(rest, scope);
                if let FrameError::FrameTooLarge { .. }
                | FrameError::HeaderTooLarge { .. }
                | FrameError::TooManyFields { .. } = error
                {
                    scope
                        .cx
                        .topology
                        .limit_met(session, Limit::fixed("size of a RocketMQ frame"));
                }
                self.close(session, &error.to_string(), scope.cx);
            }
        }
        None
    }

    /// Closes the connection if the client has sent nothing for too long.
    pub fn close_if_idle(&mut self, session: SessionId, cx: &mut Context<'_>) {
        if self.liveness.check(cx.steady_now(), IDLE_MS) == LivenessCheck::Silent {
            let reason = format!("nothing received for {} s", IDLE_MS / 1000);
            self.close(session, &reason, cx);
        }
    }

    pub fn close(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.is_closing = true;
        self.liveness.stop();
        cx.connections.set_end_reason(session, reason);
        cx.connections.close(session, CloseMode::AfterFlush);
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
