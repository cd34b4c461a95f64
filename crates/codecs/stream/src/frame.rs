//! The frames of both sides. They borrow their texts and messages.

use crate::chunk::StreamChunk;
use crate::code::{StreamCode, StreamKey};
use crate::list::{StreamList, StreamPairs};
use crate::publish::StreamPublish;

/// The limit that RabbitMQ proposes. Like all limits of frames, it does not count the four bytes of the size.
pub const FRAME_BYTES_DEFAULT: u32 = 1 << 20;
/// The leader of a stream that has none, or does not exist.
pub const NO_LEADER: u16 = u16::MAX;
pub(crate) const RESPONSE_BIT: u16 = 0x8000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamFrame<'a> {
    /// With its correlation id.
    Request(u32, StreamRequest<'a>),
    /// With the correlation id of its request.
    Response(u32, StreamResponse<'a>),
    Publish(StreamPublish<'a>),
    PublishConfirm {
        publisher: u8,
        ids: StreamList<'a, u64>,
    },
    PublishError {
        publisher: u8,
        errors: StreamList<'a, (u64, StreamCode)>,
    },
    Deliver {
        subscription: u8,
        /// In version 2: the first offset of the stream's newest chunk.
        committed_chunk: Option<u64>,
        chunk: StreamChunk<'a>,
    },
    /// Counts chunks.
    Credit {
        subscription: u8,
        credit: u16,
    },
    /// The only answer to Credit. It has no correlation id.
    CreditError {
        code: StreamCode,
        subscription: u8,
    },
    StoreOffset {
        name: &'a str,
        stream: &'a str,
        offset: u64,
    },
    MetadataUpdate {
        code: StreamCode,
        stream: &'a str,
    },
    /// From either side. 0 means no limit, and no heartbeats.
    Tune {
        frame_bytes_max: u32,
        heartbeat_seconds: u32,
    },
    Heartbeat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamRequest<'a> {
    /// An empty name turns de-duplication off.
    DeclarePublisher {
        publisher: u8,
        name: &'a str,
        stream: &'a str,
    },
    QueryPublisherSequence {
        name: &'a str,
        stream: &'a str,
    },
    DeletePublisher {
        publisher: u8,
    },
    Subscribe {
        subscription: u8,
        stream: &'a str,
        start: OffsetSpec,
        credit: u16,
        properties: StreamPairs<'a>,
    },
    QueryOffset {
        name: &'a str,
        stream: &'a str,
    },
    Unsubscribe {
        subscription: u8,
    },
    Create {
        stream: &'a str,
        arguments: StreamPairs<'a>,
    },
    Delete {
        stream: &'a str,
    },
    Metadata {
        streams: StreamList<'a, &'a str>,
    },
    PeerProperties {
        properties: StreamPairs<'a>,
    },
    SaslHandshake,
    SaslAuthenticate {
        mechanism: &'a str,
        data: &'a [u8],
    },
    Open {
        vhost: &'a str,
    },
    /// From either side.
    Close {
        code: StreamCode,
        reason: &'a str,
    },
    Route {
        key: &'a str,
        super_stream: &'a str,
    },
    Partitions {
        super_stream: &'a str,
    },
    /// From the server.
    ConsumerUpdate {
        subscription: u8,
        is_active: bool,
    },
    ExchangeCommandVersions {
        versions: StreamList<'a, StreamVersions>,
    },
    StreamStats {
        stream: &'a str,
    },
    CreateSuperStream {
        super_stream: &'a str,
        partitions: StreamList<'a, &'a str>,
        keys: StreamList<'a, &'a str>,
        arguments: StreamPairs<'a>,
    },
    DeleteSuperStream {
        super_stream: &'a str,
    },
    ResolveOffsetSpec {
        stream: &'a str,
        start: OffsetSpec,
        properties: StreamPairs<'a>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamResponse<'a> {
    /// A response without fields.
    Code(StreamKey, StreamCode),
    QueryPublisherSequence {
        code: StreamCode,
        sequence: u64,
    },
    QueryOffset {
        code: StreamCode,
        offset: u64,
    },
    ResolveOffsetSpec {
        code: StreamCode,
        offset: u64,
    },
    Metadata {
        brokers: StreamList<'a, StreamBroker<'a>>,
        streams: StreamList<'a, StreamMetadata<'a>>,
    },
    PeerProperties {
        code: StreamCode,
        properties: StreamPairs<'a>,
    },
    SaslHandshake {
        code: StreamCode,
        mechanisms: StreamList<'a, &'a str>,
    },
    SaslAuthenticate {
        code: StreamCode,
        challenge: &'a [u8],
    },
    Open {
        code: StreamCode,
        properties: StreamPairs<'a>,
    },
    Route {
        code: StreamCode,
        streams: StreamList<'a, &'a str>,
    },
    Partitions {
        code: StreamCode,
        streams: StreamList<'a, &'a str>,
    },
    /// From the client. `None` keeps the start of the subscription.
    ConsumerUpdate {
        code: StreamCode,
        start: Option<OffsetSpec>,
    },
    ExchangeCommandVersions {
        code: StreamCode,
        versions: StreamList<'a, StreamVersions>,
    },
    StreamStats {
        code: StreamCode,
        stats: StreamList<'a, (&'a str, i64)>,
    },
}

/// Where a subscription starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    First,
    /// The start of the newest chunk.
    Last,
    Next,
    Offset(u64),
    /// In milliseconds since 1970.
    Timestamp(i64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamBroker<'a> {
    pub reference: u16,
    pub host: &'a str,
    pub port: u32,
}

/// `leader` and `replicas` are references of brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamMetadata<'a> {
    pub stream: &'a str,
    pub code: StreamCode,
    pub leader: u16,
    pub replicas: StreamList<'a, u16>,
}

/// The versions of a command that a peer can receive. It may name a key that this crate does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamVersions {
    pub key: u16,
    pub min: u16,
    pub max: u16,
}

impl StreamVersions {
    pub const fn up_to(key: StreamKey, max: u16) -> StreamVersions {
        let key = key as u16;
        StreamVersions { key, min: 1, max }
    }
}

/// RabbitMQ's answer to ExchangeCommandVersions. The client's request says whether it reads Deliver in version 2.
pub const SERVER_VERSIONS: &[StreamVersions] = &[
    StreamVersions::up_to(StreamKey::DeclarePublisher, 1),
    StreamVersions::up_to(StreamKey::Publish, 2),
    StreamVersions::up_to(StreamKey::QueryPublisherSequence, 1),
    StreamVersions::up_to(StreamKey::DeletePublisher, 1),
    StreamVersions::up_to(StreamKey::Subscribe, 1),
    StreamVersions::up_to(StreamKey::Credit, 1),
    StreamVersions::up_to(StreamKey::StoreOffset, 1),
    StreamVersions::up_to(StreamKey::QueryOffset, 1),
    StreamVersions::up_to(StreamKey::Unsubscribe, 1),
    StreamVersions::up_to(StreamKey::Create, 1),
    StreamVersions::up_to(StreamKey::Delete, 1),
    StreamVersions::up_to(StreamKey::Metadata, 1),
    StreamVersions::up_to(StreamKey::Close, 1),
    StreamVersions::up_to(StreamKey::Heartbeat, 1),
    StreamVersions::up_to(StreamKey::Route, 1),
    StreamVersions::up_to(StreamKey::Partitions, 1),
    StreamVersions::up_to(StreamKey::StreamStats, 1),
    StreamVersions::up_to(StreamKey::CreateSuperStream, 1),
    StreamVersions::up_to(StreamKey::DeleteSuperStream, 1),
    StreamVersions::up_to(StreamKey::ResolveOffsetSpec, 1),
];

impl StreamFrame<'_> {
    pub fn key(&self) -> StreamKey {
        match self {
            Self::Request(_, request) => request.key(),
            Self::Response(_, response) => response.key(),
            Self::Publish(_) => StreamKey::Publish,
            Self::PublishConfirm { .. } => StreamKey::PublishConfirm,
            Self::PublishError { .. } => StreamKey::PublishError,
            Self::Deliver { .. } => StreamKey::Deliver,
            Self::Credit { .. } | Self::CreditError { .. } => StreamKey::Credit,
            Self::StoreOffset { .. } => StreamKey::StoreOffset,
            Self::MetadataUpdate { .. } => StreamKey::MetadataUpdate,
            Self::Tune { .. } => StreamKey::Tune,
            Self::Heartbeat => StreamKey::Heartbeat,
        }
    }
}

impl StreamRequest<'_> {
    pub fn key(&self) -> StreamKey {
        match self {
            Self::DeclarePublisher { .. } => StreamKey::DeclarePublisher,
            Self::QueryPublisherSequence { .. } => StreamKey::QueryPublisherSequence,
            Self::DeletePublisher { .. } => StreamKey::DeletePublisher,
            Self::Subscribe { .. } => StreamKey::Subscribe,
            Self::QueryOffset { .. } => StreamKey::QueryOffset,
            Self::Unsubscribe { .. } => StreamKey::Unsubscribe,
            Self::Create { .. } => StreamKey::Create,
            Self::Delete { .. } => StreamKey::Delete,
            Self::Metadata { .. } => StreamKey::Metadata,
            Self::PeerProperties { .. } => StreamKey::PeerProperties,
            Self::SaslHandshake => StreamKey::SaslHandshake,
            Self::SaslAuthenticate { .. } => StreamKey::SaslAuthenticate,
            Self::Open { .. } => StreamKey::Open,
            Self::Close { .. } => StreamKey::Close,
            Self::Route { .. } => StreamKey::Route,
            Self::Partitions { .. } => StreamKey::Partitions,
            Self::ConsumerUpdate { .. } => StreamKey::ConsumerUpdate,
            Self::ExchangeCommandVersions { .. } => StreamKey::ExchangeCommandVersions,
            Self::StreamStats { .. } => StreamKey::StreamStats,
            Self::CreateSuperStream { .. } => StreamKey::CreateSuperStream,
            Self::DeleteSuperStream { .. } => StreamKey::DeleteSuperStream,
            Self::ResolveOffsetSpec { .. } => StreamKey::ResolveOffsetSpec,
        }
    }

    /// The response with this code and empty fields: clients read the fields even after an error. That of Metadata has
    /// no code.
    pub fn refusal(&self, code: StreamCode) -> StreamResponse<'static> {
        match self {
            Self::QueryPublisherSequence { .. } => {
                StreamResponse::QueryPublisherSequence { code, sequence: 0 }
            }
            Self::QueryOffset { .. } => StreamResponse::QueryOffset { code, offset: 0 },
            Self::ResolveOffsetSpec { .. } => StreamResponse::ResolveOffsetSpec { code, offset: 0 },
            Self::Metadata { .. } => StreamResponse::Metadata {
                brokers: StreamList::EMPTY,
                streams: StreamList::EMPTY,
            },
            Self::PeerProperties { .. } => StreamResponse::PeerProperties {
                code,
                properties: StreamList::EMPTY,
            },
            Self::SaslHandshake => StreamResponse::SaslHandshake {
                code,
                mechanisms: StreamList::EMPTY,
            },
            Self::SaslAuthenticate { .. } => StreamResponse::SaslAuthenticate {
                code,
                challenge: &[],
            },
            Self::Open { .. } => StreamResponse::Open {
                code,
                properties: StreamList::EMPTY,
            },
            Self::Route { .. } => StreamResponse::Route {
                code,
                streams: StreamList::EMPTY,
            },
            Self::Partitions { .. } => StreamResponse::Partitions {
                code,
                streams: StreamList::EMPTY,
            },
            Self::ConsumerUpdate { .. } => StreamResponse::ConsumerUpdate { code, start: None },
            Self::ExchangeCommandVersions { .. } => StreamResponse::ExchangeCommandVersions {
                code,
                versions: StreamList::EMPTY,
            },
            Self::StreamStats { .. } => StreamResponse::StreamStats {
                code,
                stats: StreamList::EMPTY,
            },
            Self::DeclarePublisher { .. }
            | Self::DeletePublisher { .. }
            | Self::Subscribe { .. }
            | Self::Unsubscribe { .. }
            | Self::Create { .. }
            | Self::Delete { .. }
            | Self::Close { .. }
            | Self::CreateSuperStream { .. }
            | Self::DeleteSuperStream { .. } => StreamResponse::Code(self.key(), code),
        }
    }
}

impl StreamResponse<'_> {
    pub fn key(&self) -> StreamKey {
        match self {
            Self::Code(key, _) => *key,
            Self::QueryPublisherSequence { .. } => StreamKey::QueryPublisherSequence,
            Self::QueryOffset { .. } => StreamKey::QueryOffset,
            Self::ResolveOffsetSpec { .. } => StreamKey::ResolveOffsetSpec,
            Self::Metadata { .. } => StreamKey::Metadata,
            Self::PeerProperties { .. } => StreamKey::PeerProperties,
            Self::SaslHandshake { .. } => StreamKey::SaslHandshake,
            Self::SaslAuthenticate { .. } => StreamKey::SaslAuthenticate,
            Self::Open { .. } => StreamKey::Open,
            Self::Route { .. } => StreamKey::Route,
            Self::Partitions { .. } => StreamKey::Partitions,
            Self::ConsumerUpdate { .. } => StreamKey::ConsumerUpdate,
            Self::ExchangeCommandVersions { .. } => StreamKey::ExchangeCommandVersions,
            Self::StreamStats { .. } => StreamKey::StreamStats,
        }
    }

    /// Metadata has a code for each stream, and counts as a success.
    pub fn code(&self) -> StreamCode {
        match self {
            Self::Metadata { .. } => StreamCode::OK,
            Self::Code(_, code)
            | Self::QueryPublisherSequence { code, .. }
            | Self::QueryOffset { code, .. }
            | Self::ResolveOffsetSpec { code, .. }
            | Self::PeerProperties { code, .. }
            | Self::SaslHandshake { code, .. }
            | Self::SaslAuthenticate { code, .. }
            | Self::Open { code, .. }
            | Self::Route { code, .. }
            | Self::Partitions { code, .. }
            | Self::ConsumerUpdate { code, .. }
            | Self::ExchangeCommandVersions { code, .. }
            | Self::StreamStats { code, .. } => *code,
        }
    }
}
