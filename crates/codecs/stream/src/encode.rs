//! Writes frames.

use crate::chunk::put_deliver_head;
use crate::fields::{StreamField, begin_frame, end_frame};
use crate::frame::{OffsetSpec, RESPONSE_BIT, StreamFrame, StreamRequest, StreamResponse};

impl StreamFrame<'_> {
    /// Appends the frame.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        let key = self.key() as u16;
        match *self {
            Self::Request(id, request) => {
                begin_frame(key, 1, out);
                id.put(out);
                put_request(request, out);
            }
            Self::Response(id, response) => {
                begin_frame(key | RESPONSE_BIT, 1, out);
                id.put(out);
                put_response(response, out);
            }
            Self::Publish(publish) => publish.put(out),
            Self::PublishConfirm { publisher, ids } => {
                begin_frame(key, 1, out);
                (publisher, ids).put(out);
            }
            Self::PublishError { publisher, errors } => {
                begin_frame(key, 1, out);
                (publisher, errors).put(out);
            }
            Self::Deliver {
                subscription,
                committed_chunk,
                chunk,
            } => {
                put_deliver_head(out, subscription, committed_chunk, 0);
                chunk.put(out);
            }
            Self::Credit {
                subscription,
                credit,
            } => {
                begin_frame(key, 1, out);
                (subscription, credit).put(out);
            }
            Self::CreditError { code, subscription } => {
                begin_frame(key | RESPONSE_BIT, 1, out);
                (code, subscription).put(out);
            }
            Self::StoreOffset {
                name,
                stream,
                offset,
            } => {
                begin_frame(key, 1, out);
                (name, stream).put(out);
                offset.put(out);
            }
            Self::MetadataUpdate { code, stream } => {
                begin_frame(key, 1, out);
                (code, stream).put(out);
            }
            Self::Tune {
                frame_bytes_max,
                heartbeat_seconds,
            } => {
                begin_frame(key, 1, out);
                (frame_bytes_max, heartbeat_seconds).put(out);
            }
            Self::Heartbeat => begin_frame(key, 1, out),
        }
        end_frame(start, out);
    }
}

fn put_request(request: StreamRequest<'_>, out: &mut Vec<u8>) {
    match request {
        StreamRequest::DeclarePublisher {
            publisher,
            name,
            stream,
        } => {
            publisher.put(out);
            name.put(out);
            stream.put(out);
        }
        StreamRequest::QueryPublisherSequence { name, stream }
        | StreamRequest::QueryOffset { name, stream } => {
            name.put(out);
            stream.put(out);
        }
        StreamRequest::DeletePublisher { publisher } => publisher.put(out),
        StreamRequest::Subscribe {
            subscription,
            stream,
            start,
            credit,
            properties,
        } => {
            subscription.put(out);
            stream.put(out);
            start.put(out);
            credit.put(out);
            if !properties.is_empty() {
                properties.put(out);
            }
        }
        StreamRequest::Unsubscribe { subscription } => subscription.put(out),
        StreamRequest::Create { stream, arguments } => {
            stream.put(out);
            arguments.put(out);
        }
        StreamRequest::Delete { stream } | StreamRequest::StreamStats { stream } => stream.put(out),
        StreamRequest::Metadata { streams } => streams.put(out),
        StreamRequest::PeerProperties { properties } => properties.put(out),
        StreamRequest::SaslHandshake => {}
        StreamRequest::SaslAuthenticate { mechanism, data } => {
            mechanism.put(out);
            data.put(out);
        }
        StreamRequest::Open { vhost } => vhost.put(out),
        StreamRequest::Close { code, reason } => {
            code.put(out);
            reason.put(out);
        }
        StreamRequest::Route { key, super_stream } => {
            key.put(out);
            super_stream.put(out);
        }
        StreamRequest::Partitions { super_stream }
        | StreamRequest::DeleteSuperStream { super_stream } => super_stream.put(out),
        StreamRequest::ConsumerUpdate {
            subscription,
            is_active,
        } => {
            subscription.put(out);
            is_active.put(out);
        }
        StreamRequest::ExchangeCommandVersions { versions } => versions.put(out),
        StreamRequest::CreateSuperStream {
            super_stream,
            partitions,
            keys,
            arguments,
        } => {
            super_stream.put(out);
            partitions.put(out);
            keys.put(out);
            arguments.put(out);
        }
        StreamRequest::ResolveOffsetSpec {
            stream,
            start,
            properties,
        } => {
            stream.put(out);
            start.put(out);
            if !properties.is_empty() {
                properties.put(out);
            }
        }
    }
}

fn put_response(response: StreamResponse<'_>, out: &mut Vec<u8>) {
    match response {
        StreamResponse::Code(_, code) => code.put(out),
        StreamResponse::ResolveOffsetSpec { code, offset } => {
            (code, OffsetSpec::Offset(offset)).put(out)
        }
        StreamResponse::QueryPublisherSequence { code, sequence } => {
            code.put(out);
            sequence.put(out);
        }
        StreamResponse::QueryOffset { code, offset } => {
            code.put(out);
            offset.put(out);
        }
        StreamResponse::Metadata { brokers, streams } => {
            brokers.put(out);
            streams.put(out);
        }
        StreamResponse::PeerProperties { code, properties } => {
            code.put(out);
            properties.put(out);
        }
        StreamResponse::SaslHandshake { code, mechanisms } => {
            code.put(out);
            mechanisms.put(out);
        }
        StreamResponse::SaslAuthenticate { code, challenge } => {
            code.put(out);
            if !challenge.is_empty() {
                challenge.put(out);
            }
        }
        StreamResponse::Open { code, properties } => {
            code.put(out);
            if !properties.is_empty() {
                properties.put(out);
            }
        }
        StreamResponse::Route { code, streams } | StreamResponse::Partitions { code, streams } => {
            code.put(out);
            streams.put(out);
        }
        StreamResponse::ConsumerUpdate { code, start } => {
            code.put(out);
            start.put(out);
        }
        StreamResponse::ExchangeCommandVersions { code, versions } => {
            code.put(out);
            versions.put(out);
        }
        StreamResponse::StreamStats { code, stats } => {
            code.put(out);
            stats.put(out);
        }
    }
}
