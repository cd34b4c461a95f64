//! Ends a connection, or what it has on one stream.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::id::QueueId;
use broker::limits_met::Limit;
use gateway::frontend::{CLOSED_BY_CLIENT, CloseMode};
use gateway::guard::{SessionCommand, StreamUse};
use stream::{StreamCode, StreamFrame, StreamKey, StreamRequest, StreamResponse};

use crate::connection::{StreamConnection, StreamPhase};
use crate::input::StreamWait;
use crate::limits::CLOSE_ANSWER_MS;
use crate::shared::StreamScope;
use crate::token::StreamToken;

impl StreamConnection {
    /// Sends no Close, like RabbitMQ: the Java client does not connect again after one.
    pub fn close(&mut self, reason: &str, scope: &mut StreamScope<'_, '_>) {
        self.close_as(CloseMode::AfterFlush, reason, scope);
    }

    pub fn close_for_client(&mut self, correlation: u32, scope: &mut StreamScope<'_, '_>) {
        self.respond(
            correlation,
            StreamResponse::Code(StreamKey::Close, StreamCode::OK),
            scope,
        );
        self.close(CLOSED_BY_CLIENT, scope);
    }

    /// Before Open, the peer may speak another protocol, and gets no answer. Clients match the reasons.
    pub fn refuse_frame(&mut self, code: StreamCode, why: &str, scope: &mut StreamScope<'_, '_>) {
        scope.shared.counters.count_error(code.0);
        if code == StreamCode::FRAME_TOO_LARGE {
            let limit = if self.is_open() {
                Limit::set_by("bytes of a stream frame", "stream.frame_max")
            } else {
                Limit::set_by(
                    "bytes of a stream frame before Open",
                    "stream.initial_frame_max",
                )
            };
            scope.cx.topology.limit_met(self.session, limit);
        }
        if !self.is_open() {
            return self.close(why, scope);
        }
        let reason = match code {
            StreamCode::FRAME_TOO_LARGE => "frame too large",
            _ => "unknown frame",
        };
        self.send(
            &StreamFrame::Request(1, StreamRequest::Close { code, reason }),
            scope,
        );
        // The rest of the frame must be read, or a reset could overtake the Close.
        self.close_as(
            CloseMode::Grace {
                limit_ms: CLOSE_ANSWER_MS,
            },
            why,
            scope,
        );
    }

    /// Input after the end. Only the answer to a Close has an effect.
    pub fn discard(&self, mut bytes: &[u8], scope: &mut StreamScope<'_, '_>) {
        while let Ok(Some((frame, size))) = StreamFrame::decode(bytes, 0) {
            if matches!(
                frame,
                StreamFrame::Response(_, StreamResponse::Code(StreamKey::Close, _))
            ) {
                return scope
                    .cx
                    .connections
                    .close(self.session, CloseMode::AfterFlush);
            }
            bytes = &bytes[size..];
        }
    }

    fn close_as(&mut self, mode: CloseMode, reason: &str, scope: &mut StreamScope<'_, '_>) {
        if !self.has_ended() {
            scope.cx.connections.set_end_reason(self.session, reason);
            self.input.open(self.session, scope.cx);
            scope.cx.connections.close(self.session, mode);
            self.end(scope);
        }
    }

    pub fn end(&mut self, scope: &mut StreamScope<'_, '_>) {
        if self.is_open() {
            self.announce_connection("connection.closed", scope);
        }
        for id in Vec::from_iter(self.subscriptions.keys().copied()) {
            self.unsubscribe(id, scope);
        }
        for id in Vec::from_iter(self.publishers.keys().copied()) {
            self.delete_publisher(id, scope);
        }
        let shared = &mut *scope.shared;
        if self.wait.take() == Some(StreamWait::Room) {
            shared.room.leave_line(self.session);
        }
        shared
            .room
            .release(std::mem::take(&mut self.reserved_bytes));
        (self.pending, self.unfinished, self.heartbeat_due) = (None, None, None);
        self.probe_due = None;

        // Its unconfirmed messages keep their room until they are stored.
        let token = (!self.unconfirmed.is_empty()).then(|| StreamToken::End.into());
        self.phase = token.map_or(StreamPhase::Ended, |_| StreamPhase::Ending);
        self.set_timer(scope);
        scope
            .cx
            .commands
            .push(self.session, SessionCommand::End { token });
    }

    pub fn ended(&mut self, scope: &mut StreamScope<'_, '_>) {
        self.phase = StreamPhase::Ended;
        scope
            .shared
            .room
            .release(std::mem::take(&mut self.unconfirmed).bytes());
    }

    /// Drops the publishers and subscriptions of a stream, and tells the client.
    pub fn leave_stream(&mut self, stream: QueueId, scope: &mut StreamScope<'_, '_>) {
        let mut name = None;
        let publishers = self.publishers.iter().filter(|(_, it)| it.stream == stream);
        for id in Vec::from_iter(publishers.map(|(id, _)| *id)) {
            name = self.delete_publisher(id, scope).map(|it| it.stream_name);
        }
        let subscriptions = self
            .subscriptions
            .iter()
            .filter(|(_, it)| it.stream == stream);
        for id in Vec::from_iter(subscriptions.map(|(id, _)| *id)) {
            name = self.unsubscribe(id, scope).map(|it| it.stream_name);
        }
        if let Some(name) = name {
            self.announce_loss(name, scope);
        }
    }

    /// MetadataUpdate is the only way to say so, and clients then drop all that they have on the stream.
    pub fn lose_subscription(&mut self, id: u8, scope: &mut StreamScope<'_, '_>) {
        if let Some(subscription) = self.subscriptions.get(&id) {
            self.leave_stream(subscription.stream, scope);
        }
    }

    pub fn announce_loss(&mut self, stream: Arc<str>, scope: &mut StreamScope<'_, '_>) {
        if let Some(pending) = &mut self.pending {
            return pending.lost_streams.push(stream);
        }
        let code = StreamCode::STREAM_NOT_AVAILABLE;
        scope.shared.counters.count_error(code.0);
        self.send(
            &StreamFrame::MetadataUpdate {
                code,
                stream: &stream,
            },
            scope,
        );
    }

    /// The user's rights have changed.
    pub fn review_rights(&mut self, scope: &mut StreamScope<'_, '_>) {
        if !self.is_open() {
            return;
        }
        let written = self
            .publishers
            .values()
            .map(|it| (StreamUse::Publish, it.stream, &it.stream_name));
        let read = self
            .subscriptions
            .values()
            .map(|it| (StreamUse::Read, it.stream, &it.stream_name));
        let lost = self.rights.review(scope.cx, |_| {
            let lost = written
                .chain(read)
                .filter(|(how, _, name)| self.rights.check_stream(*how, name, scope.cx).is_err());
            let is_admitted = self.rights.is_admitted(scope.cx);
            is_admitted.then(|| BTreeSet::from_iter(lost.map(|(_, stream, _)| stream)))
        });
        let Some(lost) = lost else {
            return self.close("the user has lost its access to the vhost", scope);
        };
        for stream in lost {
            self.leave_stream(stream, scope);
        }
    }
}
