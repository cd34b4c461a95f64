//! The numbers of commands and of their results.

use std::fmt;

/// A command. Its response has the same number with the highest bit set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StreamKey {
    DeclarePublisher = 0x01,
    Publish = 0x02,
    PublishConfirm = 0x03,
    PublishError = 0x04,
    QueryPublisherSequence = 0x05,
    DeletePublisher = 0x06,
    Subscribe = 0x07,
    Deliver = 0x08,
    Credit = 0x09,
    StoreOffset = 0x0a,
    QueryOffset = 0x0b,
    Unsubscribe = 0x0c,
    Create = 0x0d,
    Delete = 0x0e,
    Metadata = 0x0f,
    MetadataUpdate = 0x10,
    PeerProperties = 0x11,
    SaslHandshake = 0x12,
    SaslAuthenticate = 0x13,
    Tune = 0x14,
    Open = 0x15,
    Close = 0x16,
    Heartbeat = 0x17,
    Route = 0x18,
    Partitions = 0x19,
    ConsumerUpdate = 0x1a,
    ExchangeCommandVersions = 0x1b,
    StreamStats = 0x1c,
    CreateSuperStream = 0x1d,
    DeleteSuperStream = 0x1e,
    ResolveOffsetSpec = 0x1f,
}

impl StreamKey {
    /// In the order of their numbers.
    pub const ALL: [StreamKey; 31] = [
        StreamKey::DeclarePublisher,
        StreamKey::Publish,
        StreamKey::PublishConfirm,
        StreamKey::PublishError,
        StreamKey::QueryPublisherSequence,
        StreamKey::DeletePublisher,
        StreamKey::Subscribe,
        StreamKey::Deliver,
        StreamKey::Credit,
        StreamKey::StoreOffset,
        StreamKey::QueryOffset,
        StreamKey::Unsubscribe,
        StreamKey::Create,
        StreamKey::Delete,
        StreamKey::Metadata,
        StreamKey::MetadataUpdate,
        StreamKey::PeerProperties,
        StreamKey::SaslHandshake,
        StreamKey::SaslAuthenticate,
        StreamKey::Tune,
        StreamKey::Open,
        StreamKey::Close,
        StreamKey::Heartbeat,
        StreamKey::Route,
        StreamKey::Partitions,
        StreamKey::ConsumerUpdate,
        StreamKey::ExchangeCommandVersions,
        StreamKey::StreamStats,
        StreamKey::CreateSuperStream,
        StreamKey::DeleteSuperStream,
        StreamKey::ResolveOffsetSpec,
    ];

    #[inline]
    pub fn from_number(number: u16) -> Option<StreamKey> {
        StreamKey::ALL
            .get(usize::from(number).checked_sub(1)?)
            .copied()
    }
}

/// A response code.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamCode(pub u16);

impl StreamCode {
    pub const OK: StreamCode = StreamCode(0x01);
    pub const STREAM_DOES_NOT_EXIST: StreamCode = StreamCode(0x02);
    pub const SUBSCRIPTION_ID_EXISTS: StreamCode = StreamCode(0x03);
    pub const SUBSCRIPTION_ID_DOES_NOT_EXIST: StreamCode = StreamCode(0x04);
    pub const STREAM_EXISTS: StreamCode = StreamCode(0x05);
    pub const STREAM_NOT_AVAILABLE: StreamCode = StreamCode(0x06);
    pub const MECHANISM_NOT_SUPPORTED: StreamCode = StreamCode(0x07);
    pub const AUTHENTICATION_FAILURE: StreamCode = StreamCode(0x08);
    pub const SASL_ERROR: StreamCode = StreamCode(0x09);
    pub const SASL_CHALLENGE: StreamCode = StreamCode(0x0a);
    pub const LOOPBACK_ONLY: StreamCode = StreamCode(0x0b);
    pub const VHOST_ACCESS_FAILURE: StreamCode = StreamCode(0x0c);
    pub const UNKNOWN_FRAME: StreamCode = StreamCode(0x0d);
    pub const FRAME_TOO_LARGE: StreamCode = StreamCode(0x0e);
    pub const INTERNAL_ERROR: StreamCode = StreamCode(0x0f);
    pub const ACCESS_REFUSED: StreamCode = StreamCode(0x10);
    pub const PRECONDITION_FAILED: StreamCode = StreamCode(0x11);
    pub const PUBLISHER_DOES_NOT_EXIST: StreamCode = StreamCode(0x12);
    pub const NO_OFFSET: StreamCode = StreamCode(0x13);
    pub const CANNOT_CHANGE_MECHANISM: StreamCode = StreamCode(0x14);
    pub const CANNOT_CHANGE_USERNAME: StreamCode = StreamCode(0x15);

    pub fn is_ok(self) -> bool {
        self == StreamCode::OK
    }

    pub fn text(self) -> &'static str {
        match self {
            StreamCode::OK => "ok",
            StreamCode::STREAM_DOES_NOT_EXIST => "stream does not exist",
            StreamCode::SUBSCRIPTION_ID_EXISTS => "subscription id already exists",
            StreamCode::SUBSCRIPTION_ID_DOES_NOT_EXIST => "subscription id does not exist",
            StreamCode::STREAM_EXISTS => "stream already exists",
            StreamCode::STREAM_NOT_AVAILABLE => "stream not available",
            StreamCode::MECHANISM_NOT_SUPPORTED => "SASL mechanism not supported",
            StreamCode::AUTHENTICATION_FAILURE => "authentication failure",
            StreamCode::SASL_ERROR => "SASL error",
            StreamCode::SASL_CHALLENGE => "SASL challenge",
            StreamCode::LOOPBACK_ONLY => "the user may only connect from loopback",
            StreamCode::VHOST_ACCESS_FAILURE => "virtual host access failure",
            StreamCode::UNKNOWN_FRAME => "unknown frame",
            StreamCode::FRAME_TOO_LARGE => "frame too large",
            StreamCode::INTERNAL_ERROR => "internal error",
            StreamCode::ACCESS_REFUSED => "access refused",
            StreamCode::PRECONDITION_FAILED => "precondition failed",
            StreamCode::PUBLISHER_DOES_NOT_EXIST => "publisher does not exist",
            StreamCode::NO_OFFSET => "no offset",
            StreamCode::CANNOT_CHANGE_MECHANISM => "the SASL mechanism cannot change",
            StreamCode::CANNOT_CHANGE_USERNAME => "the user cannot change",
            _ => "unknown code",
        }
    }
}

impl fmt::Display for StreamCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({:#04x})", self.text(), self.0)
    }
}

impl fmt::Debug for StreamCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// What is wrong with a frame or a batch, and the code for the Close or PublishError that answers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamMalformed {
    pub code: StreamCode,
    pub text: &'static str,
}

impl fmt::Display for StreamMalformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text)
    }
}

impl std::error::Error for StreamMalformed {}

pub(crate) const fn bad_frame(text: &'static str) -> StreamMalformed {
    let code = StreamCode::UNKNOWN_FRAME;
    StreamMalformed { code, text }
}

pub(crate) const fn bad_batch(text: &'static str) -> StreamMalformed {
    let code = StreamCode::PRECONDITION_FAILED;
    StreamMalformed { code, text }
}

#[inline]
pub(crate) fn require(holds: bool, error: StreamMalformed) -> Result<(), StreamMalformed> {
    if holds { Ok(()) } else { Err(error) }
}
