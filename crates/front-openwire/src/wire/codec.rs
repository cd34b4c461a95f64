//! The wire format of a connection: that of the handshake, then the negotiated one.

use openwire::{
    Negotiated, OpenwireDecoder, OpenwireEncoder, OpenwireLimits, OpenwireMalformed, Received,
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
}
