//! Reads frames.

use crate::chunk::StreamChunk;
use crate::code::{StreamCode, StreamKey, StreamMalformed, bad_frame, require};
use crate::fields::{StreamField, read};
use crate::frame::{OffsetSpec, RESPONSE_BIT, StreamFrame, StreamRequest, StreamResponse};
use crate::publish::StreamPublish;

const UNKNOWN: StreamMalformed = bad_frame("a frame has an unknown key or version");
const TOO_LARGE: StreamMalformed = StreamMalformed {
    code: StreamCode::FRAME_TOO_LARGE,
    text: "frame too large",
};

impl<'a> StreamFrame<'a> {
    /// The size of the first frame with the four bytes that state it, once these have arrived.
    #[inline]
    pub fn size(input: &[u8]) -> Option<usize> {
        Some((u32::from_be_bytes(*input.first_chunk()?) as usize).saturating_add(4))
    }

    /// The first frame and its size, or `None` if it is incomplete. A `frame_bytes_max` of 0 is no limit.
    pub fn decode(
        input: &'a [u8],
        frame_bytes_max: u32,
    ) -> Result<Option<(StreamFrame<'a>, usize)>, StreamMalformed> {
        let Some(size) = StreamFrame::size(input) else {
            return Ok(None);
        };
        require(
            frame_bytes_max == 0 || size - 4 <= frame_bytes_max as usize,
            TOO_LARGE,
        )?;
        let Some(mut fields) = input.get(4..size) else {
            return Ok(None);
        };
        let frame = frame(&mut fields)?;
        require(
            fields.is_empty(),
            bad_frame("a frame has bytes after its last field"),
        )?;
        Ok(Some((frame, size)))
    }
}

fn frame<'a>(input: &mut &'a [u8]) -> Result<StreamFrame<'a>, StreamMalformed> {
    let (number, version): (u16, u16) = read(input)?;
    let key = StreamKey::from_number(number & !RESPONSE_BIT).ok_or(UNKNOWN)?;
    let is_response = number & RESPONSE_BIT != 0;
    Ok(match (key, is_response, version) {
        (StreamKey::Publish, false, 1 | 2) => {
            StreamFrame::Publish(StreamPublish::read(input, version)?)
        }
        (StreamKey::PublishConfirm, false, 1) => StreamFrame::PublishConfirm {
            publisher: read(input)?,
            ids: read(input)?,
        },
        (StreamKey::PublishError, false, 1) => StreamFrame::PublishError {
            publisher: read(input)?,
            errors: read(input)?,
        },
        (StreamKey::Deliver, false, 1 | 2) => StreamFrame::Deliver {
            subscription: read(input)?,
            committed_chunk: (version == 2).then(|| read(input)).transpose()?,
            chunk: StreamChunk::read(input)?,
        },
        (StreamKey::Credit, false, 1) => StreamFrame::Credit {
            subscription: read(input)?,
            credit: read(input)?,
        },
        (StreamKey::Credit, true, 1) => StreamFrame::CreditError {
            code: read(input)?,
            subscription: read(input)?,
        },
        (StreamKey::StoreOffset, false, 1) => StreamFrame::StoreOffset {
            name: read(input)?,
            stream: read(input)?,
            offset: read(input)?,
        },
        (StreamKey::MetadataUpdate, false, 1) => StreamFrame::MetadataUpdate {
            code: read(input)?,
            stream: read(input)?,
        },
        // Some clients mark their Tune as a response, and some do not.
        (StreamKey::Tune, _, 1) => StreamFrame::Tune {
            frame_bytes_max: read(input)?,
            heartbeat_seconds: read(input)?,
        },
        (StreamKey::Heartbeat, false, 1) => StreamFrame::Heartbeat,
        (_, false, 1) => StreamFrame::Request(read(input)?, request(key, input)?),
        (_, true, 1) => StreamFrame::Response(read(input)?, response(key, input)?),
        _ => return Err(UNKNOWN),
    })
}

/// A last field that peers leave out if it is empty.
fn optional<'a, T: StreamField<'a> + Default>(input: &mut &'a [u8]) -> Result<T, StreamMalformed> {
    if input.is_empty() {
        Ok(T::default())
    } else {
        read(input)
    }
}

fn request<'a>(key: StreamKey, input: &mut &'a [u8]) -> Result<StreamRequest<'a>, StreamMalformed> {
    Ok(match key {
        StreamKey::DeclarePublisher => StreamRequest::DeclarePublisher {
            publisher: read(input)?,
            name: read(input)?,
            stream: read(input)?,
        },
        StreamKey::QueryPublisherSequence => StreamRequest::QueryPublisherSequence {
            name: read(input)?,
            stream: read(input)?,
        },
        StreamKey::DeletePublisher => StreamRequest::DeletePublisher {
            publisher: read(input)?,
        },
        StreamKey::Subscribe => StreamRequest::Subscribe {
            subscription: read(input)?,
            stream: read(input)?,
            start: read(input)?,
            credit: read(input)?,
            properties: optional(input)?,
        },
        StreamKey::QueryOffset => StreamRequest::QueryOffset {
            name: read(input)?,
            stream: read(input)?,
        },
        StreamKey::Unsubscribe => StreamRequest::Unsubscribe {
            subscription: read(input)?,
        },
        StreamKey::Create => StreamRequest::Create {
            stream: read(input)?,
            arguments: read(input)?,
        },
        StreamKey::Delete => StreamRequest::Delete {
            stream: read(input)?,
        },
        StreamKey::Metadata => StreamRequest::Metadata {
            streams: read(input)?,
        },
        StreamKey::PeerProperties => StreamRequest::PeerProperties {
            properties: read(input)?,
        },
        StreamKey::SaslHandshake => StreamRequest::SaslHandshake,
        StreamKey::SaslAuthenticate => StreamRequest::SaslAuthenticate {
            mechanism: read(input)?,
            data: read(input)?,
        },
        StreamKey::Open => StreamRequest::Open {
            vhost: read(input)?,
        },
        StreamKey::Close => StreamRequest::Close {
            code: read(input)?,
            reason: read(input)?,
        },
        StreamKey::Route => StreamRequest::Route {
            key: read(input)?,
            super_stream: read(input)?,
        },
        StreamKey::Partitions => StreamRequest::Partitions {
            super_stream: read(input)?,
        },
        StreamKey::ConsumerUpdate => StreamRequest::ConsumerUpdate {
            subscription: read(input)?,
            is_active: read(input)?,
        },
        StreamKey::ExchangeCommandVersions => StreamRequest::ExchangeCommandVersions {
            versions: read(input)?,
        },
        StreamKey::StreamStats => StreamRequest::StreamStats {
            stream: read(input)?,
        },
        StreamKey::CreateSuperStream => StreamRequest::CreateSuperStream {
            super_stream: read(input)?,
            partitions: read(input)?,
            keys: read(input)?,
            arguments: read(input)?,
        },
        StreamKey::DeleteSuperStream => StreamRequest::DeleteSuperStream {
            super_stream: read(input)?,
        },
        StreamKey::ResolveOffsetSpec => StreamRequest::ResolveOffsetSpec {
            stream: read(input)?,
            start: read(input)?,
            properties: optional(input)?,
        },
        StreamKey::Publish
        | StreamKey::PublishConfirm
        | StreamKey::PublishError
        | StreamKey::Deliver
        | StreamKey::Credit
        | StreamKey::StoreOffset
        | StreamKey::MetadataUpdate
        | StreamKey::Tune
        | StreamKey::Heartbeat => return Err(UNKNOWN),
    })
}

fn response<'a>(
    key: StreamKey,
    input: &mut &'a [u8],
) -> Result<StreamResponse<'a>, StreamMalformed> {
    Ok(match key {
        StreamKey::QueryPublisherSequence => StreamResponse::QueryPublisherSequence {
            code: read(input)?,
            sequence: read(input)?,
        },
        StreamKey::QueryOffset => StreamResponse::QueryOffset {
            code: read(input)?,
            offset: read(input)?,
        },
        StreamKey::Metadata => StreamResponse::Metadata {
            brokers: read(input)?,
            streams: read(input)?,
        },
        StreamKey::PeerProperties => StreamResponse::PeerProperties {
            code: read(input)?,
            properties: read(input)?,
        },
        StreamKey::SaslHandshake => StreamResponse::SaslHandshake {
            code: read(input)?,
            mechanisms: read(input)?,
        },
        StreamKey::SaslAuthenticate => StreamResponse::SaslAuthenticate {
            code: read(input)?,
            challenge: optional(input)?,
        },
        StreamKey::Open => StreamResponse::Open {
            code: read(input)?,
            properties: optional(input)?,
        },
        StreamKey::Route => StreamResponse::Route {
            code: read(input)?,
            streams: read(input)?,
        },
        StreamKey::Partitions => StreamResponse::Partitions {
            code: read(input)?,
            streams: read(input)?,
        },
        StreamKey::ExchangeCommandVersions => StreamResponse::ExchangeCommandVersions {
            code: read(input)?,
            versions: read(input)?,
        },
        StreamKey::StreamStats => StreamResponse::StreamStats {
            code: read(input)?,
            stats: read(input)?,
        },
        StreamKey::ResolveOffsetSpec => {
            // After an error, the type means nothing.
            let (code, _type): (StreamCode, u16) = read(input)?;
            let offset = read(input)?;
            StreamResponse::ResolveOffsetSpec { code, offset }
        }
        StreamKey::ConsumerUpdate => {
            let (code, start) = (read(input)?, optional::<Option<OffsetSpec>>(input)?);
            // The Python client sends an offset with every type.
            *input = &[];
            StreamResponse::ConsumerUpdate { code, start }
        }
        StreamKey::DeclarePublisher
        | StreamKey::DeletePublisher
        | StreamKey::Subscribe
        | StreamKey::Unsubscribe
        | StreamKey::Create
        | StreamKey::Delete
        | StreamKey::Close
        | StreamKey::CreateSuperStream
        | StreamKey::DeleteSuperStream => StreamResponse::Code(key, read(input)?),
        StreamKey::Publish
        | StreamKey::PublishConfirm
        | StreamKey::PublishError
        | StreamKey::Deliver
        | StreamKey::Credit
        | StreamKey::StoreOffset
        | StreamKey::MetadataUpdate
        | StreamKey::Tune
        | StreamKey::Heartbeat => return Err(UNKNOWN),
    })
}
