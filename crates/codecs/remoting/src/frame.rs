//! Splits a byte stream into frames.
//!
//! ```text
//! +-------+------------------+-----------------+--------------+----------------------------+
//! | total | serialize type   | header length   | header       | body                       |
//! | u32   | u8               | u24             |              | total - 4 - header length  |
//! +-------+------------------+-----------------+--------------+----------------------------+
//! ```
//!
//! `total` counts the bytes after itself. The protocol has no error answer to an oversized or
//! undecodable frame: the connection is closed.

use std::fmt;

use crate::command::{CommandRef, Serialization};
use crate::json::JsonError;

/// The largest frame with its length field, as the reference implementation counts it.
pub const FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The largest header. Valid properties of 32,767 bytes can grow sixfold through JSON escapes, so a
/// limit of 64 KB would refuse headers that the reference implementation accepts.
pub const HEADER_BYTES_MAX: usize = 256 * 1024;

/// Maximum number of fields in a header. The largest known request has fewer than 30.
pub const EXT_FIELDS_MAX: usize = 512;

/// `total`, serialize type, header length.
pub(crate) const LENGTHS_BYTES: usize = 8;

/// Limits for received frames. A connection has smaller ones until the peer has authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemotingLimits {
    /// The whole frame with its length field.
    pub frame_bytes_max: usize,
    pub header_bytes_max: usize,
    pub ext_fields_max: usize,
}

impl Default for RemotingLimits {
    fn default() -> Self {
        Self {
            frame_bytes_max: FRAME_BYTES_MAX,
            header_bytes_max: HEADER_BYTES_MAX,
            ext_fields_max: EXT_FIELDS_MAX,
        }
    }
}

/// Why a frame cannot be decoded or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameError {
    FrameTooLarge {
        bytes: usize,
        bytes_max: usize,
    },
    HeaderTooLarge {
        bytes: usize,
        bytes_max: usize,
    },
    /// The header length exceeds the frame.
    HeaderExceedsFrame {
        header_bytes: usize,
        total: usize,
    },
    UnknownSerialization(u8),
    /// A length inside a binary header exceeds the header.
    HeaderCut,
    /// A binary header with bytes after its last field.
    HeaderTrailing,
    /// A JSON header that is not UTF-8.
    HeaderText,
    TooManyFields {
        fields_max: usize,
    },
    /// A field key or value too long for the binary form.
    FieldTooLong,
    Json(JsonError),
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FrameTooLarge { bytes, bytes_max } => {
                write!(f, "frame of {bytes} bytes exceeds {bytes_max}")
            }
            Self::HeaderTooLarge { bytes, bytes_max } => {
                write!(f, "header of {bytes} bytes exceeds {bytes_max}")
            }
            Self::HeaderExceedsFrame {
                header_bytes,
                total,
            } => {
                write!(
                    f,
                    "header of {header_bytes} bytes does not fit a frame of {total}"
                )
            }
            Self::UnknownSerialization(kind) => write!(f, "unknown serialize type {kind}"),
            Self::HeaderCut => f.write_str("binary header ends too early"),
            Self::HeaderTrailing => f.write_str("binary header has bytes after its fields"),
            Self::HeaderText => f.write_str("json header is not utf-8"),
            Self::TooManyFields { fields_max } => {
                write!(f, "header has more than {fields_max} fields")
            }
            Self::FieldTooLong => f.write_str("header field is too long for the binary form"),
            Self::Json(error) => write!(f, "json header: {error}"),
        }
    }
}

impl std::error::Error for FrameError {}

impl From<JsonError> for FrameError {
    fn from(error: JsonError) -> Self {
        Self::Json(error)
    }
}

/// Decodes frames from a read buffer. It keeps no state between calls.
#[derive(Clone, Copy, Debug, Default)]
pub struct RemotingDecoder {
    pub limits: RemotingLimits,
}

impl RemotingDecoder {
    pub fn new(limits: RemotingLimits) -> Self {
        Self { limits }
    }

    /// The first command in `bytes` and the size of its frame, or `None` if the frame is
    /// incomplete. Lengths beyond the limits are refused before the frame has arrived.
    pub fn feed<'a>(&self, bytes: &'a [u8]) -> Result<Option<(usize, CommandRef<'a>)>, FrameError> {
        let Some(frame_bytes) = self.frame_bytes(bytes)? else {
            return Ok(None);
        };
        let Some((kind, header_bytes)) = self.header_bytes(bytes, frame_bytes)? else {
            return Ok(None);
        };
        let Some(frame) = bytes.get(LENGTHS_BYTES..frame_bytes) else {
            return Ok(None);
        };
        let Some((header, body)) = frame.split_at_checked(header_bytes) else {
            return Ok(None);
        };
        let command = CommandRef::decode(kind, header, body, &self.limits)?;
        Ok(Some((frame_bytes, command)))
    }

    /// The size of the first frame, or `None` if fewer than 4 bytes are available. It is within the
    /// limit, so a reader may reserve this much memory.
    pub fn frame_bytes(&self, bytes: &[u8]) -> Result<Option<usize>, FrameError> {
        let Some(total) = bytes.first_chunk::<4>() else {
            return Ok(None);
        };
        let total = u32::from_be_bytes(*total) as usize;
        let frame_bytes = total.saturating_add(4);
        let bytes_max = self.limits.frame_bytes_max;
        if frame_bytes > bytes_max {
            return Err(FrameError::FrameTooLarge {
                bytes: frame_bytes,
                bytes_max,
            });
        }
        if total < 4 {
            return Err(FrameError::HeaderExceedsFrame {
                header_bytes: 0,
                total,
            });
        }
        Ok(Some(frame_bytes))
    }

    fn header_bytes(
        &self,
        bytes: &[u8],
        frame_bytes: usize,
    ) -> Result<Option<(Serialization, usize)>, FrameError> {
        let Some([_, _, _, _, kind, high, middle, low]) = bytes.first_chunk::<8>() else {
            return Ok(None);
        };
        let kind =
            Serialization::from_wire(*kind).ok_or(FrameError::UnknownSerialization(*kind))?;
        let header_bytes = u32::from_be_bytes([0, *high, *middle, *low]) as usize;
        if header_bytes > frame_bytes.saturating_sub(LENGTHS_BYTES) {
            let total = frame_bytes.saturating_sub(4);
            return Err(FrameError::HeaderExceedsFrame {
                header_bytes,
                total,
            });
        }
        let bytes_max = self.limits.header_bytes_max;
        if header_bytes > bytes_max {
            return Err(FrameError::HeaderTooLarge {
                bytes: header_bytes,
                bytes_max,
            });
        }
        Ok(Some((kind, header_bytes)))
    }
}
