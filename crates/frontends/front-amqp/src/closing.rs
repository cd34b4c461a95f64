//! Closes connections and channels, for the client and for the front end.

use amqp::error::{AmqpMalformed, Severity, Violation};
use amqp::{ChannelNumber, Method, ReplyCode, encode};
use broker::limits_met::Limit;
use declarations::rabbitmq::error::AmqpError;
use gateway::common_limits;
use gateway::frontend::{CLOSED_BY_CLIENT, CloseMode};

use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope, CodecNotice, MethodRef};
use crate::pending::{AmqpContinuation, PendingMethod};
use crate::settings::{CLOSE_GRACE_MS, FORCED_GRACE_MS, SILENT_GRACE_MS};

impl AmqpConnection {
    /// Handles a protocol violation.
    pub fn handle_violation(&mut self, violation: &Violation, scope: &mut AmqpScope<'_, '_>) {
        match self.phase() {
            AmqpConnectionPhase::Greeting
            | AmqpConnectionPhase::Starting
            | AmqpConnectionPhase::Securing
            | AmqpConnectionPhase::Authenticating
            | AmqpConnectionPhase::Tuning => self.drop_silently(scope),
            AmqpConnectionPhase::Opening | AmqpConnectionPhase::Running => {
                if let AmqpMalformed::FrameTooLarge { .. } = violation.cause {
                    scope.cx.topology.limit_met(
                        self.session,
                        Limit::set_by("bytes of an AMQP frame", "amqp.frame_max"),
                    );
                } else if let AmqpMalformed::TooMuchUnfinished { .. } = violation.cause {
                    scope
                        .cx
                        .topology
                        .limit_met(self.session, common_limits::UNFINISHED_BYTES);
                }
                let reason = violation.to_string();
                scope.cx.connections.set_end_reason(self.session, &reason);
                encode::close_for(self.out(scope), violation);
                self.close_sent(CLOSE_GRACE_MS, scope);
                // The start of the next frame is unknown, so close-ok cannot be recognised.
                if let AmqpMalformed::FrameTooLarge { .. } | AmqpMalformed::FrameEnd { .. } =
                    violation.cause
                {
                    let connections = &mut scope.cx.connections;
                    let limit_ms = SILENT_GRACE_MS;
                    connections.close(self.session, CloseMode::Grace { limit_ms });
                }
            }
            AmqpConnectionPhase::Closing | AmqpConnectionPhase::Closed => {}
        }
    }

    /// Closes the channel or the connection, depending on the code.
    pub fn fail(
        &mut self,
        channel: u16,
        ids: (u16, u16),
        error: AmqpError,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        scope.cx.count_error(self.session, error.limit.as_deref());
        match (self.phase(), error.code.severity()) {
            (
                AmqpConnectionPhase::Greeting
                | AmqpConnectionPhase::Starting
                | AmqpConnectionPhase::Securing
                | AmqpConnectionPhase::Authenticating,
                _,
            ) => self.drop_silently(scope),
            // Before connection.open, only errors in the negotiated limits are reported.
            (AmqpConnectionPhase::Tuning, _) if error.code != ReplyCode::NotAllowed => {
                self.drop_silently(scope)
            }
            (AmqpConnectionPhase::Running, Severity::Soft) if channel != 0 => {
                self.close_channel(channel, ids, &error, scope);
            }
            (
                AmqpConnectionPhase::Tuning
                | AmqpConnectionPhase::Opening
                | AmqpConnectionPhase::Running,
                Severity::Soft | Severity::Hard,
            ) => {
                self.close(error, ids, scope);
            }
            (AmqpConnectionPhase::Closing | AmqpConnectionPhase::Closed, _) => {}
        }
    }

    /// Sends connection.close and discards input until close-ok.
    pub fn close(
        &mut self,
        error: AmqpError,
        (class_id, method_id): (u16, u16),
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let text = error.code.text(&error.text(&self.vhost));
        scope.cx.connections.set_end_reason(self.session, &text);
        let (reply_code, reply_text) = (error.code.code(), text.as_str());
        let close = Method::ConnectionClose {
            reply_code,
            reply_text,
            class_id,
            method_id,
        };
        self.send(0, &close, scope);
        let is_forced = error.code == ReplyCode::ConnectionForced;
        self.close_sent(
            if is_forced {
                FORCED_GRACE_MS
            } else {
                CLOSE_GRACE_MS
            },
            scope,
        );
    }

    fn close_sent(&mut self, grace_ms: u64, scope: &mut AmqpScope<'_, '_>) {
        self.enter(AmqpConnectionPhase::Closing);
        self.notify(CodecNotice::CloseSent);
        self.pending.clear();
        self.end(None, scope);
        let heartbeat_ms = u64::from(self.tuning.heartbeat_s) * 1000;
        let limit_ms = match heartbeat_ms {
            0 => grace_ms,
            some => some.min(grace_ms),
        };
        self.liveness.stop();
        scope
            .cx
            .connections
            .close(self.session, CloseMode::Grace { limit_ms });
    }

    /// Handles connection.close. close-ok is sent only when the client's acks are durable, its
    /// deliveries released and its exclusive resources deleted.
    pub fn begin_close(&mut self, ids: (u16, u16), scope: &mut AmqpScope<'_, '_>) {
        scope
            .cx
            .connections
            .set_end_reason(self.session, CLOSED_BY_CLIENT);
        if !self.is_used {
            self.end(None, scope);
            return self.finish_close(scope);
        }
        let method = MethodRef { channel: 0, ids };
        let token = self.pending.new_token(method.channel);
        self.pending.insert(PendingMethod {
            first: token,
            unanswered: 1,
            method,
            continuation: AmqpContinuation::CloseConnection,
        });
        self.end(Some(token), scope);
    }

    /// Answers connection.close.
    pub fn finish_close(&mut self, scope: &mut AmqpScope<'_, '_>) {
        self.send(0, &Method::ConnectionCloseOk, scope);
        self.enter(AmqpConnectionPhase::Closed);
        self.liveness.stop();
        scope
            .cx
            .connections
            .close(self.session, CloseMode::AwaitPeer);
    }

    /// Closes an unauthenticated connection after a delay, without an answer, to slow down repeated
    /// attempts.
    pub fn drop_silently(&mut self, scope: &mut AmqpScope<'_, '_>) {
        self.enter(AmqpConnectionPhase::Closed);
        self.liveness.stop();
        scope.cx.connections.close(
            self.session,
            CloseMode::Grace {
                limit_ms: SILENT_GRACE_MS,
            },
        );
    }

    /// Closes the connection for the operator.
    pub fn disconnect(&mut self, reason: &str, scope: &mut AmqpScope<'_, '_>) {
        match self.phase() {
            AmqpConnectionPhase::Greeting
            | AmqpConnectionPhase::Starting
            | AmqpConnectionPhase::Securing
            | AmqpConnectionPhase::Authenticating
            | AmqpConnectionPhase::Tuning => self.drop_silently(scope),
            AmqpConnectionPhase::Opening | AmqpConnectionPhase::Running => {
                self.close(
                    AmqpError::new(ReplyCode::ConnectionForced, reason.to_owned()),
                    (0, 0),
                    scope,
                );
            }
            AmqpConnectionPhase::Closing | AmqpConnectionPhase::Closed => {}
        }
    }

    /// Closes a channel with an error.
    fn close_channel(
        &mut self,
        number: u16,
        ids: (u16, u16),
        error: &AmqpError,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        // Send confirms that precede the error before it.
        self.finish(scope);
        let text = error.code.text(&error.text(&self.vhost));
        let connections = &mut scope.cx.connections;
        connections.log_refusal(self.session, format_args!("{text}"));
        self.closing_channels.insert(number);
        self.notify(CodecNotice::ChannelClosed(ChannelNumber(number)));
        let at = MethodRef {
            channel: number,
            ids,
        };
        self.end_channel(at, Some((error.code.code(), text)), scope);
    }
}
