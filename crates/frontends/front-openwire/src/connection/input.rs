//! Reads commands from the connection's input, one at a time. While a command waits for the broker,
//! its bytes and all later ones stay with the server.

use broker::limits_met::Limit;
use declarations::activemq::error::OpenwireError;
use gateway::frontend::{CloseMode, UNAUTHENTICATED_BYTES_MAX, UNAUTHENTICATED_UNSENT_BYTES_MAX};
use gateway::shell::Input;
use openwire::{
    BaseCommand, ExceptionClass, OpenwireCommand, OpenwireMalformed, SIZE_PREFIX_BYTES, split_frame,
};

use super::OpenwireConnection;
use crate::wire::ClientWire;
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::CommandProgress;

/// The type of a BrokerSubscriptionInfo.
const LIST_TYPE: u8 = 92;
const LIST_BYTES_MAX: usize = 4 << 20;

impl OpenwireConnection {
    /// Executes commands from the front of `input`. Returns how many bytes are completed.
    pub fn read(&mut self, input: Input<'_>, scope: &mut OpenwireScope<'_, '_>) -> usize {
        scope.wire.liveness.count_input(scope.cx);
        if let Some(consumed) = self.with_stomp(|stomp, conn| stomp.read(input, conn, scope)) {
            return consumed;
        }
        let mut at = 0;
        while !scope.wire.waiting.is_blocked()
            && !scope.wire.lifecycle.is_closing()
            && !self.blocked_sends.is_read_paused()
            && let Some(rest) = input.next_frame(at, scope.cx)
        {
            // The rest is offered again when the output is sent.
            if !scope.client.is_authenticated()
                && scope.cx.connections.unsent(scope.session) > UNAUTHENTICATED_UNSENT_BYTES_MAX
            {
                return at;
            }
            let decoded = match is_early_list(rest, scope.wire) {
                true => match self.log_in_behind_list(rest, scope) {
                    Ok(true) => continue,
                    waiting => waiting.map(|_| None),
                },
                false => scope.wire.codec.decode(rest),
            };
            let received = match decoded {
                Ok(Some(received)) => received,
                Ok(None) => return at,
                Err(malformed) => {
                    handle_malformed(&malformed, scope);
                    return input.end();
                }
            };
            let step = match received.command {
                Some(command) => {
                    if self.transactions.replay.is_some() {
                        (self.transactions).follow_replay(&command, &self.consumers, scope.cx.now);
                    }
                    self.handle_command(command, scope)
                }
                None => CommandProgress::Done,
            };
            scope.wire.waiting.set_progress(step);
            match step {
                CommandProgress::Done => at += received.consumed,
                CommandProgress::Retry => return at,
            }
            self.resume_blocked(scope);
        }
        if scope.wire.lifecycle.is_closing() {
            input.end()
        } else {
            at
        }
    }

    /// With `syncDurableSubs`, ActiveMQ lists its durable subscriptions before it logs in. The list stays unread, among
    /// the large frames of unauthenticated connections, while the login behind it is executed. Then both frames are
    /// decoded in their order, which the cache needs.
    ///
    /// Consumes nothing. Returns `false` while the login waits for input, or for its answer.
    fn log_in_behind_list(
        &mut self,
        bytes: &[u8],
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<bool, OpenwireMalformed> {
        let list = split_frame(bytes, LIST_BYTES_MAX)?;
        let size = bytes.first_chunk().map_or(0, |it| u32::from_be_bytes(*it));
        let end = SIZE_PREFIX_BYTES + size as usize;
        let connections = &mut scope.cx.connections;
        connections
            .core_mut()
            .expect_frame(scope.session, end + UNAUTHENTICATED_BYTES_MAX);
        let behind = list.and(bytes.get(end..)).unwrap_or_default();
        let Some(received) = scope.wire.codec.peek(behind)? else {
            return Ok(false);
        };
        let Some(login @ OpenwireCommand::ConnectionInfo(_)) = received.command else {
            scope.abort("no login follows its list of subscriptions");
            return Ok(true);
        };
        let step = self.handle_command(login, scope);
        scope.wire.waiting.set_progress(step);
        if scope.wire.lifecycle.phase() == OpenwirePhase::Refused {
            scope.close_connection(CloseMode::AfterFlush);
        }
        if let Some(peer) = &mut scope.wire.network {
            peer.has_logged_in_early = step == CommandProgress::Done;
        }
        Ok(step == CommandProgress::Done)
    }
}

/// Whether `bytes` begin with the list of a broker that has not logged in.
#[inline]
fn is_early_list(bytes: &[u8], wire: &ClientWire) -> bool {
    wire.network.as_ref().is_some_and(|peer| !peer.is_dialled)
        && wire.lifecycle.phase() == OpenwirePhase::Connecting
        && bytes.get(SIZE_PREFIX_BYTES) == Some(&LIST_TYPE)
}

/// The stream cannot be decoded any further; reports the reason to the client.
fn handle_malformed(malformed: &OpenwireMalformed, scope: &mut OpenwireScope<'_, '_>) {
    let networks = &mut scope.vhost.networks;
    networks.note_failure(scope.session, "the peer does not send valid OpenWire");
    if scope.wire.lifecycle.phase() != OpenwirePhase::Negotiating {
        if let OpenwireMalformed::FrameTooLarge { .. } = malformed {
            scope.cx.topology.limit_met(
                scope.session,
                Limit::set_by("bytes of an OpenWire frame", "openwire.max_frame_size"),
            );
        }
        let reason = malformed.to_string();
        scope.cx.connections.set_end_reason(scope.session, &reason);
        let failure = OpenwireError::new(ExceptionClass::Io, reason);
        scope.fail(BaseCommand::default(), &failure);
    }
    scope.close_connection(CloseMode::AfterFlush);
}
