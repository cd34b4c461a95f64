//! The data types of section 1.5: integers, texts and binary data.

use crate::reason::{MqttMalformed, malformed, require};

/// The longest text or binary field.
pub const FIELD_BYTES_MAX: usize = u16::MAX as usize;
/// The largest variable byte integer.
const LENGTH_MAX: u32 = (1 << 28) - 1;
/// The largest packet, with its fixed header.
pub const PACKET_BYTES_MAX: u32 = LENGTH_MAX + 5;

const CUT: MqttMalformed = malformed("a field extends beyond the end of its packet");
pub(crate) const PADDED: MqttMalformed =
    malformed("a variable byte integer has more bytes than it needs");

/// Reads fields from the start of the remaining bytes.
#[derive(Clone, Copy, Debug)]
pub struct MqttReader<'a>(pub &'a [u8]);

impl<'a> MqttReader<'a> {
    #[inline]
    fn array<const N: usize>(&mut self) -> Result<[u8; N], MqttMalformed> {
        let (first, rest) = self.0.split_first_chunk().ok_or(CUT)?;
        self.0 = rest;
        Ok(*first)
    }

    #[inline]
    pub(crate) fn take(&mut self, count: usize) -> Result<&'a [u8], MqttMalformed> {
        self.0.split_off(..count).ok_or(CUT)
    }

    #[inline]
    pub(crate) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    #[inline]
    pub fn byte(&mut self) -> Result<u8, MqttMalformed> {
        self.array().map(u8::from_be_bytes)
    }

    #[inline]
    pub(crate) fn short(&mut self) -> Result<u16, MqttMalformed> {
        self.array().map(u16::from_be_bytes)
    }

    #[inline]
    pub(crate) fn long(&mut self) -> Result<u32, MqttMalformed> {
        self.array().map(u32::from_be_bytes)
    }

    /// A variable byte integer in its shortest form \[MQTT-1.5.5-1\].
    #[inline]
    pub(crate) fn length(&mut self) -> Result<u32, MqttMalformed> {
        let (value, size) = read_length(self.0)?.ok_or(CUT)?;
        require(size == length_size(value as usize), PADDED)?;
        self.take(size)?;
        Ok(value)
    }

    #[inline]
    pub(crate) fn binary(&mut self) -> Result<&'a [u8], MqttMalformed> {
        let length = self.short()?;
        self.take(length.into())
    }

    /// UTF-8 without U+0000 \[MQTT-1.5.4-1, MQTT-1.5.4-2\].
    #[inline]
    pub fn text(&mut self) -> Result<&'a str, MqttMalformed> {
        let bytes = self.binary()?;
        require(!has_nul(bytes), malformed("a text contains U+0000"))?;
        str::from_utf8(bytes).map_err(|_| malformed("a text is not UTF-8"))
    }
}

/// Without an early exit, the loop is vectorized.
#[inline]
fn has_nul(bytes: &[u8]) -> bool {
    bytes.iter().fold(false, |found, byte| found | (*byte == 0))
}

/// A variable byte integer and its size, or `None` if it is incomplete.
#[inline]
pub(crate) fn read_length(bytes: &[u8]) -> Result<Option<(u32, usize)>, MqttMalformed> {
    let mut value = 0;
    for (at, byte) in bytes.iter().take(4).enumerate() {
        value |= u32::from(byte & 0x7F) << (7 * at);
        if byte & 0x80 == 0 {
            return Ok(Some((value, at + 1)));
        }
    }
    let too_long = malformed("a variable byte integer has more than four bytes");
    require(bytes.len() < 4, too_long).map(|()| None)
}

#[inline]
pub(crate) fn length_size(value: usize) -> usize {
    match value {
        0..0x80 => 1,
        0x80..0x4000 => 2,
        0x4000..0x20_0000 => 3,
        _ => 4,
    }
}

/// Appends a variable byte integer.
#[inline]
pub(crate) fn put_length(mut value: usize, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[inline]
pub(crate) fn put_short(value: u16, out: &mut Vec<u8>) {
    out.extend_from_slice(&value.to_be_bytes());
}

#[inline]
pub(crate) fn put_binary(bytes: &[u8], out: &mut Vec<u8>) {
    let bytes = bytes.get(..FIELD_BYTES_MAX).unwrap_or(bytes);
    put_short(bytes.len() as u16, out);
    out.extend_from_slice(bytes);
}

/// Appends a text with its length. It is cut at U+0000, and at [`FIELD_BYTES_MAX`].
#[inline]
pub fn put_text(text: &str, out: &mut Vec<u8>) {
    put_binary(fitted(text).as_bytes(), out);
}

#[inline]
pub(crate) fn text_size(text: &str) -> usize {
    2 + fitted(text).len()
}

#[inline]
fn fitted(text: &str) -> &str {
    if text.len() <= FIELD_BYTES_MAX && !has_nul(text.as_bytes()) {
        return text;
    }
    let text = text.split('\0').next().unwrap_or_default();
    let end = text.floor_char_boundary(FIELD_BYTES_MAX);
    text.get(..end).unwrap_or_default()
}
