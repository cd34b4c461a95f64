//! Reads the frames of a connection, holds them back, and knows which module takes each.

use gateway::frontend::{UNAUTHENTICATED_BYTES_MAX, UNAUTHENTICATED_UNSENT_BYTES_MAX};
use gateway::shell::{Input, InputGate};
use stream::{StreamCode, StreamFrame, StreamKey, StreamRequest, StreamResponse};

use crate::connection::{StreamConnection, StreamPhase};
use crate::shared::StreamScope;
use crate::tracking::CollectedOffsets;

/// What a connection's input waits for.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum StreamWait {
    /// The check of the password in the request with this correlation id.
    Login(u32),
    /// Fewer unconfirmed messages of this connection.
    FewerConfirms,
    /// The answers to all its messages.
    AllConfirms,
    /// The end of an alarm, or the rate of its virtual host or user.
    Alarm,
    /// The memory that all connections share.
    Room,
    Unpacker,
    /// The decisions of an outside backend, or the end of the client's last connection.
    Rights,
}

impl StreamConnection {
    /// Returns the number of consumed bytes.
    pub fn read(&mut self, input: Input<'_>, scope: &mut StreamScope<'_, '_>) -> usize {
        if self.is_open() {
            self.last_input = scope.cx.steady_now();
        }
        let (mut at, mut offsets) = (0, CollectedOffsets::default());
        while at < input.end()
            && !self.has_ended()
            && !self.is_held()
            && !self.has_many_unsent(scope)
            && let Some(rest) = input.next_frame(at, scope.cx)
        {
            let (frame, size) = match StreamFrame::decode(rest, self.frame_bytes_max(scope)) {
                Ok(Some(decoded)) => decoded,
                Ok(None) => {
                    self.expect_frame(rest, scope);
                    break;
                }
                Err(malformed) => {
                    self.store_offsets(&mut offsets, scope);
                    self.refuse_frame(malformed.code, malformed.text, scope);
                    break;
                }
            };
            self.wait = self.wait_before(&frame, scope);
            if self.wait.is_none() && self.rights.is_asked() && self.frame_must_wait(&frame, scope)
            {
                self.wait = Some(StreamWait::Rights);
            }
            if self.wait.is_some() {
                break;
            }
            self.take_frame(frame, &mut offsets, scope);
            at += size;
        }
        self.store_offsets(&mut offsets, scope);
        if self.has_ended() {
            let Some(rest) = input.next_frame(at, scope.cx) else {
                return at;
            };
            self.discard(rest, scope);
            return input.end();
        }
        self.has_unread = at < input.end();
        if self.is_held() && (self.has_unread || self.unfinished.is_some()) {
            self.input.pause(self.session, scope.cx);
        } else {
            self.input.open(self.session, scope.cx);
        }
        at
    }

    pub fn end_wait(&mut self, ended: &StreamWait) {
        self.wait.take_if(|wait| wait == ended);
    }

    /// Continues with what has waited, once nothing holds it back.
    pub fn proceed(&mut self, scope: &mut StreamScope<'_, '_>) {
        if self.wait.is_none() && self.unfinished.is_some() {
            self.has_work = true;
        }
        match self.input {
            _ if self.is_held() => {}
            InputGate::Paused if self.has_unread => self.input.drain(self.session, scope.cx),
            InputGate::Paused => self.input.open(self.session, scope.cx),
            InputGate::Open | InputGate::Draining => {}
        }
    }

    pub fn finish(&mut self, scope: &mut StreamScope<'_, '_>) {
        self.has_work = false;
        if self.is_open() {
            self.send_confirms(scope);
            self.continue_frame(scope);
        }
    }

    fn is_held(&self) -> bool {
        self.wait.is_some() || self.pending.is_some() || self.unfinished.is_some()
    }

    /// A small request can have a large answer. The server offers the input again when it has sent more.
    fn has_many_unsent(&self, scope: &StreamScope<'_, '_>) -> bool {
        let bytes_max = match self.phase {
            StreamPhase::Greeting => UNAUTHENTICATED_UNSENT_BYTES_MAX,
            _ => scope.shared.settings.unsent_bytes_max,
        };
        scope.cx.connections.unsent(self.session) > bytes_max
    }

    fn frame_bytes_max(&self, scope: &StreamScope<'_, '_>) -> u32 {
        match self.is_open() {
            true => self.terms.frame_bytes_max,
            false => {
                let token = scope.cx.access.token_bytes_max() as u32;
                (scope.shared.settings.stream.initial_frame_max).saturating_add(token)
            }
        }
    }

    fn expect_frame(&self, bytes: &[u8], scope: &mut StreamScope<'_, '_>) {
        if self.phase == StreamPhase::Greeting
            && let Some(size) =
                StreamFrame::size(bytes).filter(|size| *size >= UNAUTHENTICATED_BYTES_MAX)
        {
            scope
                .cx
                .connections
                .core_mut()
                .expect_frame(self.session, size);
        }
    }

    fn wait_before(
        &self,
        frame: &StreamFrame<'_>,
        scope: &mut StreamScope<'_, '_>,
    ) -> Option<StreamWait> {
        let StreamFrame::Request(_, request) = frame else {
            return None;
        };
        match *request {
            StreamRequest::Open { vhost } => self
                .open_must_wait(vhost, scope)
                .then_some(StreamWait::Rights),
            _ if !self.is_open() => None,
            // No confirm may follow the answer, or reach the next publisher with this id.
            StreamRequest::DeclarePublisher { publisher, .. }
            | StreamRequest::DeletePublisher { publisher } => self
                .unconfirmed
                .has(publisher)
                .then_some(StreamWait::AllConfirms),
            StreamRequest::Close { .. } => {
                (!self.unconfirmed.is_empty()).then_some(StreamWait::AllConfirms)
            }
            _ => None,
        }
    }

    fn take_frame<'f>(
        &mut self,
        frame: StreamFrame<'f>,
        offsets: &mut CollectedOffsets<'f>,
        scope: &mut StreamScope<'_, '_>,
    ) {
        match frame {
            StreamFrame::Heartbeat => {}
            _ if !self.is_open() => self.take_handshake(frame, scope),
            StreamFrame::Publish(publish) => self.publish(publish, scope),
            StreamFrame::Credit {
                subscription,
                credit,
            } => self.add_credit(subscription, credit, scope),
            StreamFrame::StoreOffset {
                name,
                stream,
                offset,
            } => {
                if offsets.is_full() {
                    self.store_offsets(offsets, scope);
                }
                offsets.set(stream, name, offset);
            }
            StreamFrame::Request(correlation, request) => {
                self.store_offsets(offsets, scope);
                if let Err(code) = self.take_request(correlation, request, scope) {
                    self.respond(correlation, request.refusal(code), scope);
                }
            }
            StreamFrame::Response(correlation, StreamResponse::ConsumerUpdate { start, .. }) => {
                self.update_answered(correlation, start, scope);
            }
            StreamFrame::Response(..)
            | StreamFrame::PublishConfirm { .. }
            | StreamFrame::PublishError { .. }
            | StreamFrame::Deliver { .. }
            | StreamFrame::CreditError { .. }
            | StreamFrame::MetadataUpdate { .. }
            | StreamFrame::Tune { .. } => {
                self.store_offsets(offsets, scope);
                self.refuse_unexpected(frame.key(), scope);
            }
        }
    }

    /// An error is the code of the answer.
    fn take_request(
        &mut self,
        correlation: u32,
        request: StreamRequest<'_>,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), StreamCode> {
        use StreamRequest as Request;
        let key = request.key();
        let succeed = |it: &mut Self, scope: &mut StreamScope<'_, '_>| {
            it.respond(
                correlation,
                StreamResponse::Code(key, StreamCode::OK),
                scope,
            );
        };
        match request {
            Request::DeclarePublisher {
                publisher,
                name,
                stream,
            } => {
                self.declare_publisher(publisher, name, stream, scope)?;
                succeed(self, scope);
            }
            Request::DeletePublisher { publisher } => {
                self.delete_publisher(publisher, scope)
                    .ok_or(StreamCode::PUBLISHER_DOES_NOT_EXIST)?;
                succeed(self, scope);
            }
            Request::Subscribe {
                subscription,
                stream,
                start,
                credit,
                properties,
            } => {
                let pending =
                    self.subscribe(subscription, stream, (start, credit), properties, scope)?;
                self.await_broker(correlation, pending);
            }
            Request::Unsubscribe { subscription } => {
                self.unsubscribe(subscription, scope)
                    .ok_or(StreamCode::SUBSCRIPTION_ID_DOES_NOT_EXIST)?;
                succeed(self, scope);
            }
            Request::QueryPublisherSequence { name, stream } => {
                self.query_sequence(correlation, name, stream, scope)?
            }
            Request::QueryOffset { name, stream } => {
                self.query_offset(correlation, name, stream, scope)?
            }
            Request::StreamStats { stream } => self.query_stats(correlation, stream, scope)?,
            Request::ResolveOffsetSpec { stream, start, .. } => {
                self.resolve(correlation, stream, start, scope)?
            }
            Request::Metadata { streams } => self.metadata(correlation, streams, scope),
            Request::Route { key, super_stream } => {
                self.route(correlation, key, super_stream, scope)?
            }
            Request::Partitions { super_stream } => {
                self.partitions(correlation, super_stream, scope)?
            }
            Request::Create { stream, arguments } => {
                self.create(correlation, stream, arguments, scope)?
            }
            Request::Delete { stream } => self.delete(correlation, stream, scope)?,
            Request::CreateSuperStream {
                super_stream,
                partitions,
                keys,
                arguments,
            } => {
                self.create_super_stream(
                    correlation,
                    super_stream,
                    (partitions, keys),
                    arguments,
                    scope,
                )?;
            }
            Request::DeleteSuperStream { super_stream } => {
                self.delete_super_stream(correlation, super_stream, scope)?
            }
            Request::ExchangeCommandVersions { versions } => {
                self.exchange_versions(correlation, versions, scope)
            }
            Request::SaslAuthenticate { mechanism, data } => {
                self.authenticate(correlation, mechanism, data, scope)
            }
            Request::Close { .. } => self.close_for_client(correlation, scope),
            Request::PeerProperties { .. }
            | Request::SaslHandshake
            | Request::Open { .. }
            | Request::ConsumerUpdate { .. } => self.refuse_unexpected(key, scope),
        }
        Ok(())
    }

    pub fn refuse_unexpected(&mut self, key: StreamKey, scope: &mut StreamScope<'_, '_>) {
        self.refuse_frame(
            StreamCode::UNKNOWN_FRAME,
            &format!("{key:?} is not expected here"),
            scope,
        );
    }
}
