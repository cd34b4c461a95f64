//! The [rehearsals](Rehearsal) of frames.

use broker::topology::Route;
use declarations::rabbitmq::super_stream;
use gateway::guard::{Rehearsal, StreamUse};
use gateway::predecessors::LoginNeeds;
use stream::{StreamFrame, StreamRequest};

use crate::connection::{StreamConnection, StreamPhase};
use crate::shared::StreamScope;

impl StreamConnection {
    #[cold]
    pub fn open_must_wait(&self, vhost: &str, scope: &mut StreamScope<'_, '_>) -> bool {
        let (cx, session) = (&mut *scope.cx, self.session);
        let user = self
            .rights
            .user()
            .filter(|_| self.phase == StreamPhase::Tuning);
        user.is_some_and(|user| {
            let namespace = cx
                .topology
                .namespace(user.named_or_chosen(cx.topology, vhost));
            cx.must_wait_to_enter(session, user, namespace, None)
                || cx.must_wait_for_predecessors(session, user, namespace, LoginNeeds::Names(None))
        })
    }

    #[inline(never)]
    pub fn frame_must_wait(
        &self,
        frame: &StreamFrame<'_>,
        scope: &mut StreamScope<'_, '_>,
    ) -> bool {
        let partitions_max = scope.shared.settings.stream.max_super_stream_partitions;
        self.is_open()
            && self.rights.must_wait(scope.cx, |rehearsal| match frame {
                StreamFrame::Publish(publish) => {
                    if let Some(publisher) = self.publishers.get(&publish.publisher) {
                        needs(StreamUse::Publish, &publisher.stream_name, rehearsal);
                    }
                }
                StreamFrame::StoreOffset { stream, .. } => {
                    needs(StreamUse::Read, stream, rehearsal)
                }
                StreamFrame::Request(_, request) => rehearse(request, partitions_max, rehearsal),
                StreamFrame::Heartbeat
                | StreamFrame::Credit { .. }
                | StreamFrame::Response(..)
                | StreamFrame::PublishConfirm { .. }
                | StreamFrame::PublishError { .. }
                | StreamFrame::Deliver { .. }
                | StreamFrame::CreditError { .. }
                | StreamFrame::MetadataUpdate { .. }
                | StreamFrame::Tune { .. } => {}
            })
    }
}

fn rehearse(request: &StreamRequest<'_>, partitions_max: usize, rehearsal: &Rehearsal<'_, '_>) {
    use StreamRequest as Request;
    let (names, topology) = (rehearsal.cx.names, rehearsal.cx.topology);
    let partitions = |name| {
        let streams = super_stream::partitions(names, name).unwrap_or_default();
        streams.into_iter().map(|it| &*it.spec.name)
    };
    match *request {
        Request::DeclarePublisher { stream, .. } => needs(StreamUse::Publish, stream, rehearsal),
        Request::Subscribe { stream, .. }
        | Request::QueryPublisherSequence { stream, .. }
        | Request::QueryOffset { stream, .. }
        | Request::StreamStats { stream }
        | Request::ResolveOffsetSpec { stream, .. } => needs(StreamUse::Read, stream, rehearsal),
        Request::Metadata { streams } => {
            (streams.iter()).for_each(|stream| needs(StreamUse::Locate, stream, rehearsal));
        }
        Request::Route { key, super_stream } => {
            let mut route = Route::default();
            if let Some(exchange) = names.address(super_stream) {
                topology.route(exchange, &[key], &(), &mut route);
            }
            let queues = route
                .queues
                .iter()
                .filter_map(|id| topology.queue_by_id(*id));
            let streams = queues.map(|it| &*it.spec.name);
            needs_all(StreamUse::Publish, super_stream, streams, rehearsal);
        }
        Request::Partitions { super_stream: name } => {
            needs_all(StreamUse::Locate, name, partitions(name), rehearsal);
        }
        Request::Create { stream, .. } => {
            if let Ok(name) = super_stream::new_name(stream) {
                needs(StreamUse::Configure, &name, rehearsal);
            }
        }
        Request::Delete { stream } => needs(StreamUse::Configure, stream, rehearsal),
        Request::CreateSuperStream {
            super_stream,
            partitions,
            ..
        } => {
            if let Ok(name) = super_stream::new_name(super_stream) {
                let streams = partitions.iter().take(partitions_max);
                needs_all(StreamUse::Configure, &name, streams, rehearsal);
            }
        }
        Request::DeleteSuperStream { super_stream: name } => {
            needs_all(StreamUse::Configure, name, partitions(name), rehearsal);
        }
        Request::SaslAuthenticate { .. } => drop(rehearsal.rights.is_admitted(rehearsal.cx)),
        Request::DeletePublisher { .. }
        | Request::Unsubscribe { .. }
        | Request::ExchangeCommandVersions { .. }
        | Request::Close { .. }
        | Request::PeerProperties { .. }
        | Request::SaslHandshake
        | Request::Open { .. }
        | Request::ConsumerUpdate { .. } => {}
    }
}

fn needs(how: StreamUse, stream: &str, rehearsal: &Rehearsal<'_, '_>) {
    let _ = rehearsal.rights.check_stream(how, stream, rehearsal.cx);
}

/// The streams of a super stream are asked about together.
fn needs_all<'s>(
    how: StreamUse,
    exchange: &str,
    streams: impl Iterator<Item = &'s str>,
    rehearsal: &Rehearsal<'_, '_>,
) {
    let Rehearsal { rights, cx } = rehearsal;
    if rights.check_super_stream(how, exchange, [], cx).is_ok() {
        streams.for_each(|stream| drop(rights.check_super_stream(how, exchange, [stream], cx)));
    }
}
