//! Java strings in modified UTF-8, kept as bytes.
//!
//! Java writes U+0000 as `C0 80` and a supplementary character as two surrogates of three bytes
//! each. A Java string may also contain a lone surrogate, which a Rust string cannot. Both types
//! here keep the received bytes, so strings are sent on unchanged. Use `to_str` to compare, log or
//! store names.
//!
//! Values of maps may also be in standard UTF-8; see [`crate::map_text`].

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use crate::malformed::OpenwireMalformed;

/// A borrowed string in modified UTF-8.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct JavaStr<'a>(&'a [u8]);

/// An owned string in modified UTF-8; cloning shares the bytes.
#[derive(Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct JavaString(Arc<[u8]>);

impl<'a> JavaStr<'a> {
    /// Checks that `bytes` are well-formed modified UTF-8.
    #[inline]
    pub fn from_modified(bytes: &'a [u8]) -> Result<Self, OpenwireMalformed> {
        if bytes.is_ascii() || is_well_formed(bytes) {
            Ok(Self(bytes))
        } else {
            Err(OpenwireMalformed::Text)
        }
    }

    /// Checks a value of a map or the text of a message, which may be modified or standard UTF-8.
    pub(crate) fn from_map(bytes: &'a [u8]) -> Result<Self, OpenwireMalformed> {
        match std::str::from_utf8(bytes) {
            Ok(_) => Ok(Self(bytes)),
            Err(_) => Self::from_modified(bytes),
        }
    }

    /// The wire bytes.
    pub fn as_bytes(self) -> &'a [u8] {
        self.0
    }

    /// The text if both encodings are the same for it, which is the usual case.
    pub fn as_str(self) -> Option<&'a str> {
        std::str::from_utf8(self.0).ok()
    }

    /// The text, with lone surrogates replaced by U+FFFD.
    pub fn to_str(self) -> Cow<'a, str> {
        match std::str::from_utf8(self.0) {
            Ok(text) => Cow::Borrowed(text),
            Err(_) => Cow::Owned(
                char::decode_utf16(units(self.0))
                    .map(|unit| unit.unwrap_or(char::REPLACEMENT_CHARACTER))
                    .collect(),
            ),
        }
    }

    /// The length in UTF-16 units, as in Java.
    pub fn utf16_length(self) -> usize {
        let is_first = |byte: u8| usize::from(byte & 0xC0 != 0x80);
        // Four bytes of standard UTF-8 are two units.
        let is_pair = |byte: u8| usize::from(byte >= 0xF0);
        let units = |byte: &u8| is_first(*byte) + is_pair(*byte);
        self.0.iter().map(units).sum()
    }

    /// The text in standard UTF-8, with lone surrogates replaced by U+FFFD. `None` if it already
    /// is.
    pub(crate) fn standardized(self) -> Option<JavaString> {
        let is_standard = self.as_str().is_some();
        (!is_standard).then(|| JavaString(Arc::from(self.to_str().as_bytes())))
    }

    /// The text in modified UTF-8, or `None` if it already is.
    pub(crate) fn modified(self) -> Option<JavaString> {
        match to_modified(self.as_str()?) {
            Cow::Borrowed(_) => None,
            Cow::Owned(modified) => Some(JavaString(Arc::from(modified))),
        }
    }

    pub fn to_owned(self) -> JavaString {
        JavaString(Arc::from(self.0))
    }

    /// Whether all characters are in 01–7F, the range that the tight encoding calls ASCII.
    pub(crate) fn is_tight_ascii(self) -> bool {
        self.0.is_ascii() && !self.0.contains(&0)
    }
}

impl JavaString {
    /// Checks and copies modified UTF-8.
    pub fn from_modified(bytes: &[u8]) -> Result<Self, OpenwireMalformed> {
        JavaStr::from_modified(bytes).map(JavaStr::to_owned)
    }

    pub fn as_java_str(&self) -> JavaStr<'_> {
        JavaStr(&self.0)
    }

    /// The wire bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// See [`JavaStr::as_str`].
    pub fn as_str(&self) -> Option<&str> {
        self.as_java_str().as_str()
    }

    /// See [`JavaStr::to_str`].
    pub fn to_str(&self) -> Cow<'_, str> {
        self.as_java_str().to_str()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<&str> for JavaString {
    fn from(text: &str) -> Self {
        Self(Arc::from(&*to_modified(text)))
    }
}

impl From<String> for JavaString {
    fn from(text: String) -> Self {
        Self::from(text.as_str())
    }
}

impl From<JavaStr<'_>> for JavaString {
    fn from(text: JavaStr<'_>) -> Self {
        text.to_owned()
    }
}

impl PartialEq<str> for JavaStr<'_> {
    fn eq(&self, other: &str) -> bool {
        self.0 == other.as_bytes() || self.0 == &*to_modified(other)
    }
}

impl PartialEq<&str> for JavaStr<'_> {
    fn eq(&self, other: &&str) -> bool {
        self == *other
    }
}

impl PartialEq<str> for JavaString {
    fn eq(&self, other: &str) -> bool {
        self.as_java_str() == *other
    }
}

impl PartialEq<&str> for JavaString {
    fn eq(&self, other: &&str) -> bool {
        self.as_java_str() == **other
    }
}

impl fmt::Display for JavaStr<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&*self.to_str(), f)
    }
}

impl fmt::Debug for JavaStr<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.to_str(), f)
    }
}

impl fmt::Display for JavaString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.as_java_str(), f)
    }
}

impl fmt::Debug for JavaString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.as_java_str(), f)
    }
}

/// `text` in modified UTF-8; borrowed if the bytes are the same.
pub fn to_modified(text: &str) -> Cow<'_, [u8]> {
    const CHUNK_BYTES: usize = 4096;
    // Without an early exit, a chunk is checked with vector instructions.
    let differs = |chunk: &[u8]| {
        chunk
            .iter()
            .map(|byte| byte.wrapping_sub(1))
            .fold(0, u8::max)
            >= 0xEF
    };
    if !text.as_bytes().chunks(CHUNK_BYTES).any(differs) {
        return Cow::Borrowed(text.as_bytes());
    }
    let (mut bytes, mut rest) = (Vec::with_capacity(text.len() + 8), text);
    while !rest.is_empty() {
        let (chunk, later) = rest.split_at(rest.floor_char_boundary(CHUNK_BYTES));
        if differs(chunk.as_bytes()) {
            append_modified(chunk, &mut bytes);
        } else {
            bytes.extend_from_slice(chunk.as_bytes());
        }
        rest = later;
    }
    Cow::Owned(bytes)
}

fn append_modified(text: &str, bytes: &mut Vec<u8>) {
    for unit in text.encode_utf16() {
        match unit {
            0x0001..=0x007F => bytes.push(unit as u8),
            0x0000 | 0x0080..=0x07FF => {
                bytes.extend([0xC0 | (unit >> 6) as u8, 0x80 | (unit & 0x3F) as u8]);
            }
            0x0800..=0xFFFF => bytes.extend([
                0xE0 | (unit >> 12) as u8,
                0x80 | (unit >> 6 & 0x3F) as u8,
                0x80 | (unit & 0x3F) as u8,
            ]),
        }
    }
}

/// The rules of Java's `DataInput.readUTF`: one to three bytes per unit, no four-byte form.
fn is_well_formed(mut bytes: &[u8]) -> bool {
    loop {
        bytes = match bytes {
            [] => return true,
            [0x00..=0x7F, rest @ ..] => rest,
            [0xC0..=0xDF, 0x80..=0xBF, rest @ ..] => rest,
            [0xE0..=0xEF, 0x80..=0xBF, 0x80..=0xBF, rest @ ..] => rest,
            _ => return false,
        };
    }
}

/// The UTF-16 units of well-formed modified UTF-8.
fn units(bytes: &[u8]) -> impl Iterator<Item = u16> {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        let (unit, after) = match rest {
            [a @ 0x00..=0x7F, after @ ..] => (u16::from(*a), after),
            [a @ 0xC0..=0xDF, b, after @ ..] => {
                (u16::from(a & 0x1F) << 6 | u16::from(b & 0x3F), after)
            }
            [a, b, c, after @ ..] => (
                u16::from(a & 0x0F) << 12 | u16::from(b & 0x3F) << 6 | u16::from(c & 0x3F),
                after,
            ),
            _ => return None,
        };
        rest = after;
        Some(unit)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn java_forms_survive_both_ways() {
        let long = "€".repeat(3000) + "😀" + &"é".repeat(3000);
        for text in [&*long, "", "hello", "a\0b", "é", "\u{20AC}", "x😀y"] {
            let java = JavaString::from(text);
            assert_eq!(java.to_str(), text);
            assert_eq!(java, text);
            assert_eq!(JavaString::from_modified(java.as_bytes()), Ok(java.clone()));
            assert_eq!(
                java.as_java_str().utf16_length(),
                text.encode_utf16().count()
            );
        }
        assert_eq!(
            JavaString::from("😀").as_bytes(),
            [0xED, 0xA0, 0xBD, 0xED, 0xB8, 0x80]
        );
        assert_eq!(JavaString::from("\0").as_bytes(), [0xC0, 0x80]);
    }

    #[test]
    fn lone_surrogates_are_kept_and_shown_replaced() {
        let java = JavaString::from_modified(&[b'a', 0xED, 0xA0, 0xBD]).expect("one lone unit");
        assert_eq!(java.to_str(), "a\u{FFFD}");
        assert_ne!(java, "a\u{FFFD}");
        assert_eq!(java.as_bytes(), [b'a', 0xED, 0xA0, 0xBD]);
    }

    #[test]
    fn broken_sequences_are_refused() {
        for bytes in [
            &[0x80][..],
            &[0xC0],
            &[0xE2, 0x82],
            &[0xF0, 0x9F, 0x98, 0x80],
            &[0xC3, 0x28],
        ] {
            assert_eq!(
                JavaStr::from_modified(bytes),
                Err(OpenwireMalformed::Text),
                "{bytes:x?}"
            );
        }
    }
}
