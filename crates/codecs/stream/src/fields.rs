//! The types of fields: integers, texts, bytes, and the structures in lists.

use crate::code::{StreamCode, StreamMalformed, bad_frame, require};
use crate::frame::{OffsetSpec, StreamBroker, StreamMetadata, StreamVersions};

/// The length -1.
pub(crate) const NULL_TEXT: u16 = u16::MAX;
pub(crate) const TEXT_BYTES_MAX: usize = NULL_TEXT as usize - 1;
const CUT: StreamMalformed = bad_frame("a field extends beyond the end of its frame");

/// A value with a form on the wire, which has at least one byte.
pub trait StreamField<'a>: Copy {
    /// Takes the value from the start of the input.
    fn read(input: &mut &'a [u8]) -> Result<Self, StreamMalformed>;

    fn put(self, out: &mut Vec<u8>);
}

#[inline]
pub(crate) fn read<'a, T: StreamField<'a>>(input: &mut &'a [u8]) -> Result<T, StreamMalformed> {
    T::read(input)
}

#[inline]
pub(crate) fn take<'a>(input: &mut &'a [u8], count: usize) -> Result<&'a [u8], StreamMalformed> {
    input.split_off(..count).ok_or(CUT)
}

/// Appends the start of a frame. [`end_frame`] fills in its size.
#[inline]
pub(crate) fn begin_frame(key: u16, version: u16, out: &mut Vec<u8>) {
    (0u32, (key, version)).put(out);
}

#[inline]
pub(crate) fn end_frame(start: usize, out: &mut [u8]) {
    let size = (out.len() - start - 4) as u32;
    overwrite(start, &size.to_be_bytes(), out);
}

/// Fills in a field that was written as zeros.
#[inline]
pub(crate) fn overwrite(at: usize, bytes: &[u8], out: &mut [u8]) {
    out[at..at + bytes.len()].copy_from_slice(bytes);
}

macro_rules! integers {
    ($($integer:ty),*) => {$(
        impl StreamField<'_> for $integer {
            #[inline]
            fn read(input: &mut &[u8]) -> Result<Self, StreamMalformed> {
                let (first, rest) = input.split_first_chunk().ok_or(CUT)?;
                *input = rest;
                Ok(Self::from_be_bytes(*first))
            }

            #[inline]
            fn put(self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }
        }
    )*};
}

integers!(u8, u16, u32, u64, i64);

impl StreamField<'_> for bool {
    fn read(input: &mut &[u8]) -> Result<Self, StreamMalformed> {
        let byte = u8::read(input)?;
        require(byte <= 1, bad_frame("a boolean is neither 0 nor 1"))?;
        Ok(byte == 1)
    }

    fn put(self, out: &mut Vec<u8>) {
        out.push(self.into());
    }
}

impl StreamField<'_> for StreamCode {
    fn read(input: &mut &[u8]) -> Result<Self, StreamMalformed> {
        read(input).map(StreamCode)
    }

    fn put(self, out: &mut Vec<u8>) {
        self.0.put(out);
    }
}

impl<'a> StreamField<'a> for &'a str {
    fn read(input: &mut &'a [u8]) -> Result<Self, StreamMalformed> {
        let bytes = match u16::read(input)? {
            NULL_TEXT => &[],
            length => take(input, length.into())?,
        };
        str::from_utf8(bytes).map_err(|_| bad_frame("a text is not UTF-8"))
    }

    fn put(self, out: &mut Vec<u8>) {
        let text = self.split_at(self.floor_char_boundary(TEXT_BYTES_MAX)).0;
        (text.len() as u16).put(out);
        out.extend_from_slice(text.as_bytes());
    }
}

impl<'a> StreamField<'a> for &'a [u8] {
    #[inline]
    fn read(input: &mut &'a [u8]) -> Result<Self, StreamMalformed> {
        match u32::read(input)? {
            u32::MAX => Ok(&[]),
            length => take(input, length as usize),
        }
    }

    #[inline]
    fn put(self, out: &mut Vec<u8>) {
        (self.len() as u32).put(out);
        out.extend_from_slice(self);
    }
}

impl<'a, A: StreamField<'a>, B: StreamField<'a>> StreamField<'a> for (A, B) {
    #[inline]
    fn read(input: &mut &'a [u8]) -> Result<Self, StreamMalformed> {
        Ok((read(input)?, read(input)?))
    }

    #[inline]
    fn put(self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }
}

const UNKNOWN_START: StreamMalformed = bad_frame("an offset has an unknown type");

impl StreamField<'_> for Option<OffsetSpec> {
    fn read(input: &mut &[u8]) -> Result<Self, StreamMalformed> {
        Ok(Some(match u16::read(input)? {
            0 => return Ok(None),
            1 => OffsetSpec::First,
            2 => OffsetSpec::Last,
            3 => OffsetSpec::Next,
            4 => OffsetSpec::Offset(read(input)?),
            5 => OffsetSpec::Timestamp(read(input)?),
            _ => return Err(UNKNOWN_START),
        }))
    }

    fn put(self, out: &mut Vec<u8>) {
        match self {
            None => 0u16.put(out),
            Some(OffsetSpec::First) => 1u16.put(out),
            Some(OffsetSpec::Last) => 2u16.put(out),
            Some(OffsetSpec::Next) => 3u16.put(out),
            Some(OffsetSpec::Offset(offset)) => (4u16, offset).put(out),
            Some(OffsetSpec::Timestamp(time_ms)) => (5u16, time_ms).put(out),
        }
    }
}

impl StreamField<'_> for OffsetSpec {
    fn read(input: &mut &[u8]) -> Result<Self, StreamMalformed> {
        read::<Option<OffsetSpec>>(input)?.ok_or(UNKNOWN_START)
    }

    fn put(self, out: &mut Vec<u8>) {
        Some(self).put(out);
    }
}

impl<'a> StreamField<'a> for StreamBroker<'a> {
    fn read(input: &mut &'a [u8]) -> Result<Self, StreamMalformed> {
        Ok(StreamBroker {
            reference: read(input)?,
            host: read(input)?,
            port: read(input)?,
        })
    }

    fn put(self, out: &mut Vec<u8>) {
        self.reference.put(out);
        (self.host, self.port).put(out);
    }
}

impl<'a> StreamField<'a> for StreamMetadata<'a> {
    fn read(input: &mut &'a [u8]) -> Result<Self, StreamMalformed> {
        Ok(StreamMetadata {
            stream: read(input)?,
            code: read(input)?,
            leader: read(input)?,
            replicas: read(input)?,
        })
    }

    fn put(self, out: &mut Vec<u8>) {
        (self.stream, self.code).put(out);
        (self.leader, self.replicas).put(out);
    }
}

impl StreamField<'_> for StreamVersions {
    fn read(input: &mut &[u8]) -> Result<Self, StreamMalformed> {
        Ok(StreamVersions {
            key: read(input)?,
            min: read(input)?,
            max: read(input)?,
        })
    }

    fn put(self, out: &mut Vec<u8>) {
        self.key.put(out);
        (self.min, self.max).put(out);
    }
}
