//! Decodes the commands that a peer sends.

use crate::cache::UnmarshalCache;
use crate::command::OpenwireCommand;
use crate::frame::{SIZE_PREFIX_BYTES, split_frame};
use crate::input::Input;
use crate::limits::{
    CACHE_BYTES_MAX, UNAUTHENTICATED_CACHE_BYTES_MAX, UNAUTHENTICATED_FRAME_BYTES_MAX,
};
use crate::loose::LooseReader;
use crate::negotiate::{Negotiated, VERSION_MAX};
use crate::reader::ReadState;
use crate::schema::Structure;
use crate::tight::{BitReader, TightReader};
use crate::{OpenwireLimits, OpenwireMalformed};

/// Type code of an empty frame.
const NULL: u8 = 0;

/// Type code of WireFormatInfo, the only command allowed before the negotiation.
const WIRE_FORMAT_INFO: u8 = 1;

/// One frame read from the start of the input.
#[derive(Debug, PartialEq)]
pub struct Received<'a> {
    /// Bytes to drop from the start of the input.
    pub consumed: usize,
    /// `None` for a null frame, which the caller ignores.
    pub command: Option<OpenwireCommand<'a>>,
}

/// Decodes the commands of one peer.
///
/// Starts with loose encoding and no cache, and accepts only WireFormatInfo.
/// [`OpenwireDecoder::switch`] applies the negotiated options. After an error the stream cannot be
/// resynchronised: close the connection.
#[derive(Clone, Debug)]
pub struct OpenwireDecoder {
    state: ReadState,
    encoding: Encoding,
    frame_bytes_max: usize,
    cache_bytes_max: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    Unnegotiated,
    Loose,
    Tight,
}

impl OpenwireDecoder {
    /// A decoder for a new connection. It accepts only small frames.
    pub fn new(limits: OpenwireLimits) -> Self {
        Self {
            state: ReadState::new(VERSION_MAX, limits),
            encoding: Encoding::Unnegotiated,
            frame_bytes_max: UNAUTHENTICATED_FRAME_BYTES_MAX,
            cache_bytes_max: UNAUTHENTICATED_CACHE_BYTES_MAX,
        }
    }

    /// Applies the negotiated encoding to all following frames. The frame limit does not change;
    /// see [`OpenwireDecoder::allow_frames_of`].
    pub fn switch(&mut self, negotiated: &Negotiated) {
        self.state.version = negotiated.version;
        self.state.stack_traces = negotiated.stack_traces;
        let bytes_max = self.cache_bytes_max;
        let cache = |slots| UnmarshalCache::new(slots, bytes_max);
        self.state.cache = negotiated.cache_slots.map(cache);
        self.encoding = if negotiated.tight_encoding {
            Encoding::Tight
        } else {
            Encoding::Loose
        };
    }

    /// Raises the limit of a frame before the peer has authenticated, for a login with large credentials.
    pub fn widen_handshake(&mut self, bytes: usize) {
        self.frame_bytes_max = UNAUTHENTICATED_FRAME_BYTES_MAX + bytes;
    }

    /// Sets the largest frame, without its size prefix, after the peer has authenticated. Also
    /// raises the cache limit to [`CACHE_BYTES_MAX`].
    pub fn allow_frames_of(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = frame_bytes_max;
        self.cache_bytes_max = CACHE_BYTES_MAX;
        if let Some(cache) = &mut self.state.cache {
            cache.allow_bytes(CACHE_BYTES_MAX);
        }
    }

    /// Decodes the first frame of `bytes`, or returns `None` if it is incomplete.
    pub fn feed<'a>(&mut self, bytes: &'a [u8]) -> Result<Option<Received<'a>>, OpenwireMalformed> {
        let Some(frame) = split_frame(bytes, self.frame_bytes_max)? else {
            return Ok(None);
        };
        let command = self.decode_frame(frame)?;
        Ok(Some(Received {
            consumed: SIZE_PREFIX_BYTES + frame.len(),
            command,
        }))
    }

    /// Decodes one frame without its size prefix. Returns `None` for a null frame.
    pub fn decode_frame<'a>(
        &mut self,
        frame: &'a [u8],
    ) -> Result<Option<OpenwireCommand<'a>>, OpenwireMalformed> {
        let mut input = Input::new(frame);
        let code = input.u8()?;
        if code == NULL {
            return if input.remaining() == 0 {
                Ok(None)
            } else {
                Err(OpenwireMalformed::Trailing {
                    bytes: input.remaining(),
                })
            };
        }
        if !OpenwireCommand::accepts(code) {
            return Err(OpenwireMalformed::UnknownType { code });
        }
        self.state.begin_frame();
        let state = &mut self.state;
        match self.encoding {
            Encoding::Unnegotiated if code != WIRE_FORMAT_INFO => {
                Err(OpenwireMalformed::BeforeNegotiation { code })
            }
            Encoding::Unnegotiated | Encoding::Loose => read_loose(code, input, state).map(Some),
            Encoding::Tight => read_tight(code, input, state).map(Some),
        }
    }

    /// The memory of the values that the peer has put into the cache.
    pub fn cache_bytes(&self) -> usize {
        self.state.cache.as_ref().map_or(0, UnmarshalCache::bytes)
    }
}

/// Reads a structure that must fill the rest of its frame.
pub(crate) fn read_loose<'a, T: Structure<'a>>(
    code: u8,
    input: Input<'a>,
    state: &mut ReadState,
) -> Result<T, OpenwireMalformed> {
    let mut reader = LooseReader { input, state };
    let structure = T::read(code, &mut reader)?;
    match reader.input.remaining() {
        0 => Ok(structure),
        bytes => Err(OpenwireMalformed::Trailing { bytes }),
    }
}

fn read_tight<'a, T: Structure<'a>>(
    code: u8,
    mut input: Input<'a>,
    state: &mut ReadState,
) -> Result<T, OpenwireMalformed> {
    let bits = BitReader::read(&mut input)?;
    let mut reader = TightReader { bits, input, state };
    let structure = T::read(code, &mut reader)?;
    match (reader.input.remaining(), reader.bits.unread_bytes()) {
        (0, 0) => Ok(structure),
        (0, bytes) => Err(OpenwireMalformed::TrailingBits { bytes }),
        (bytes, _) => Err(OpenwireMalformed::Trailing { bytes }),
    }
}
