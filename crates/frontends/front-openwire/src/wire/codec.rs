//! The wire format of a connection: that of the handshake, then the negotiated one.

use std::borrow::Cow;
use std::ops::Range;

use declarations::activemq::error::OpenwireError;
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{
    JavaString, Message, Negotiated, OpenwireDecoder, OpenwireEncoder, OpenwireLimits,
    OpenwireMalformed, Received, encode_canonical,
};

pub(crate) struct OpenwireCodec {
    decoder: OpenwireDecoder,
    pub encoder: OpenwireEncoder,
    /// The limit that both sides have agreed on.
    frame_bytes_max: usize,
    pub version: i32,
}

impl OpenwireCodec {
    pub fn new() -> OpenwireCodec {
        OpenwireCodec {
            decoder: OpenwireDecoder::new(OpenwireLimits::default()),
            encoder: OpenwireEncoder::new(),
            frame_bytes_max: Negotiated::CANONICAL.frame_bytes_max,
            version: Negotiated::CANONICAL.version,
        }
    }

    /// Before the login.
    pub fn expect_token(&mut self, bytes_max: usize) {
        self.decoder.widen_handshake(bytes_max);
    }

    /// Everything that follows has the agreed format.
    pub fn negotiated(&mut self, agreed: &Negotiated) {
        self.decoder.switch(agreed);
        self.encoder.switch(agreed);
        self.encoder.skip_xids_in_cache();
        self.frame_bytes_max = agreed.frame_bytes_max;
        self.version = agreed.version;
    }

    /// Accepts frames of an authenticated peer, up to this size and the agreed limit.
    pub fn allow_frames_of(&mut self, frame_bytes_max: usize) {
        let allowed = self.frame_bytes_max.min(frame_bytes_max);
        self.decoder.allow_frames_of(allowed);
    }

    /// Decodes a small frame ahead of its turn, so it can name any slot of the cache. The cache stays as it is.
    pub fn peek<'b>(&self, bytes: &'b [u8]) -> Result<Option<Received<'b>>, OpenwireMalformed> {
        let mut decoder = self.decoder.clone();
        decoder.allow_frames_of(openwire::UNAUTHENTICATED_FRAME_BYTES_MAX);
        decoder.feed(bytes)
    }

    /// Decodes the first command; `None` if it is incomplete.
    pub fn decode<'b>(
        &mut self,
        bytes: &'b [u8],
    ) -> Result<Option<Received<'b>>, OpenwireMalformed> {
        self.decoder.feed(bytes)
    }

    /// The memory of the values that the client has put into the cache.
    pub fn cache_bytes(&self) -> usize {
        self.decoder.cache_bytes()
    }
}

/// The properties of a message, or the body of a map message.
pub(crate) fn encoded_map(entries: &[(JavaString, OpenwireValue)]) -> Option<Cow<'static, [u8]>> {
    let mut bytes = Vec::new();
    encode_map(entries, &mut bytes);
    Some(Cow::Owned(bytes))
}

/// Appends the stored form of a message to `record`, and returns the place of its body.
#[inline]
pub(crate) fn encode_stored(
    message: &Message<'_>,
    record: &mut Vec<u8>,
) -> Result<Range<usize>, OpenwireError> {
    let encoded = encode_canonical(message, record);
    encoded.map_err(|error| OpenwireError::jms(format!("The message cannot be stored: {error}")))
}
