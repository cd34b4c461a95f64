//! Rewrites strings in maps to the encoding that the peer expects.
//!
//! Java clients write all strings in modified UTF-8. When they read a map, they decode its direct
//! values (a property, an entry of a map message) as standard UTF-8, and names and nested values as
//! modified UTF-8. The two encodings differ for U+0000 and for characters beyond U+FFFF. If a
//! broker sends maps unchanged, as ActiveMQ does, Java consumers read U+FFFD for these characters.
//! C++ clients use the bytes unchanged. NMS clients read only modified UTF-8 and fail on anything
//! else.
//!
//! Caveat: a compressed map message that inflates to more than [`COMPRESSED_BYTES_MAX`] is sent
//! unchanged.

use std::borrow::Cow;

use crate::body;
use crate::commands::{Message, MessageKind};
use crate::primitive::{
    OpenwireValue, OpenwireValueRef, PrimitiveLimits, PrimitiveMap, decode_map, encode_map,
};
use crate::text::JavaStr;

/// Inflated bytes. A compressed map is inflated for each delivery to check its strings.
const COMPRESSED_BYTES_MAX: usize = 1 << 20;

/// How a peer decodes the strings that are direct values of a map. [`crate::negotiate()`] takes the
/// greater one of both peers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum MapText {
    #[default]
    Standard,
    Modified,
}

/// The maps of a message that must be replaced.
#[derive(Default, Debug)]
pub(crate) struct Rewritten {
    properties: Option<Vec<u8>>,
    /// The uncompressed content of a map message.
    content: Option<Vec<u8>>,
}

impl Rewritten {
    pub fn is_nothing(&self) -> bool {
        self.properties.is_none() && self.content.is_none()
    }

    pub fn apply(self, message: &mut Message<'_>) {
        if let Some(properties) = self.properties {
            message.marshalled_properties = Some(Cow::Owned(properties));
        }
        if let Some(content) = self.content {
            message.content = Some(Cow::Owned(content));
            message.compressed = false;
        }
    }
}

impl MapText {
    /// Returns new maps for those that this peer would misread.
    pub(crate) fn rewrite(
        self,
        kind: MessageKind,
        properties: Option<&[u8]>,
        content: Option<&[u8]>,
        compressed: bool,
    ) -> Rewritten {
        let plain = match content {
            Some(content) if kind == MessageKind::Map && compressed => {
                let inflated = body::inflate(kind, content, COMPRESSED_BYTES_MAX);
                inflated.ok().map(Cow::Owned)
            }
            Some(content) if kind == MessageKind::Map => Some(Cow::Borrowed(content)),
            Some(_) | None => None,
        };
        Rewritten {
            properties: properties.and_then(|map| self.rewrite_map(map)),
            content: plain.and_then(|map| self.rewrite_map(&map)),
        }
    }

    /// `None` if the map can be sent unchanged, which is the usual case.
    fn rewrite_map(self, map: &[u8]) -> Option<Vec<u8>> {
        let is_suspicious = |byte: &u8| matches!(byte, 0xC0 | 0xED | 0xF0..=0xF4);
        if self == MapText::Standard && !map.iter().any(is_suspicious) {
            return None;
        }
        let limits = PrimitiveLimits::default();
        let mut entries = PrimitiveMap::parse(map, limits).ok()?;
        if !entries.any(|entry| entry.is_ok_and(|(_, value)| self.misreads(&value))) {
            return None;
        }
        let mut entries = decode_map(map, limits).ok()?;
        for (_, value) in &mut entries {
            self.correct(value);
        }
        let mut rewritten = Vec::with_capacity(map.len());
        encode_map(&entries, &mut rewritten);
        Some(rewritten)
    }

    fn misreads(self, value: &OpenwireValueRef<'_>) -> bool {
        match value {
            OpenwireValueRef::String(text) => self.encode(*text).is_some(),
            OpenwireValueRef::Map(entries) => entries
                .clone()
                .any(|entry| entry.is_ok_and(|(_, value)| MapText::Modified.misreads(&value))),
            OpenwireValueRef::List(items) => items
                .clone()
                .any(|item| item.is_ok_and(|value| MapText::Modified.misreads(&value))),
            OpenwireValueRef::Null
            | OpenwireValueRef::Bool(_)
            | OpenwireValueRef::Byte(_)
            | OpenwireValueRef::Char(_)
            | OpenwireValueRef::Short(_)
            | OpenwireValueRef::Int(_)
            | OpenwireValueRef::Long(_)
            | OpenwireValueRef::Double(_)
            | OpenwireValueRef::Float(_)
            | OpenwireValueRef::Bytes(_) => false,
        }
    }

    fn correct(self, value: &mut OpenwireValue) {
        match value {
            OpenwireValue::String(text) => {
                if let Some(encoded) = self.encode(text.as_java_str()) {
                    *text = encoded;
                }
            }
            OpenwireValue::Map(entries) => entries
                .iter_mut()
                .for_each(|(_, value)| MapText::Modified.correct(value)),
            OpenwireValue::List(items) => items
                .iter_mut()
                .for_each(|value| MapText::Modified.correct(value)),
            OpenwireValue::Null
            | OpenwireValue::Bool(_)
            | OpenwireValue::Byte(_)
            | OpenwireValue::Char(_)
            | OpenwireValue::Short(_)
            | OpenwireValue::Int(_)
            | OpenwireValue::Long(_)
            | OpenwireValue::Double(_)
            | OpenwireValue::Float(_)
            | OpenwireValue::Bytes(_) => {}
        }
    }

    /// The text in this encoding, or `None` if it already is.
    fn encode(self, text: JavaStr<'_>) -> Option<crate::JavaString> {
        match self {
            MapText::Standard => text.standardized(),
            MapText::Modified => text.modified(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::body::encode_text;

    /// The map `{ä😀: text, nested: {in: text}, list: [text]}` with these bytes as texts.
    fn map(direct: &[u8], nested: &[u8]) -> Vec<u8> {
        let text = |bytes: &[u8]| {
            let text = JavaStr::from_map(bytes).expect("a text in either encoding");
            OpenwireValue::String(text.to_owned())
        };
        let entries = [
            ("ä😀".into(), text(direct)),
            (
                "nested".into(),
                OpenwireValue::Map(vec![("in".into(), text(nested))]),
            ),
            ("list".into(), OpenwireValue::List(vec![text(nested)])),
        ];
        let mut bytes = Vec::new();
        encode_map(&entries, &mut bytes);
        bytes
    }

    #[test]
    fn each_reader_gets_what_it_can_read() {
        for (standard, modified) in [
            (&b"a\0b"[..], &b"a\xC0\x80b"[..]),
            ("x😀y".as_bytes(), b"x\xED\xA0\xBD\xED\xB8\x80y"),
            ("grün €".as_bytes(), "grün €".as_bytes()),
            // Hangul starts with the same byte as a surrogate.
            ("\u{D55C}".as_bytes(), "\u{D55C}".as_bytes()),
        ] {
            for written in [standard, modified] {
                for nested in [standard, modified] {
                    let came = map(written, nested);
                    for (reader, direct) in
                        [(MapText::Standard, standard), (MapText::Modified, modified)]
                    {
                        let expected = map(direct, modified);
                        let rewritten = reader.rewrite_map(&came);
                        assert_eq!(rewritten.is_none(), came == expected, "{standard:x?}");
                        assert_eq!(rewritten.unwrap_or(came.clone()), expected);
                    }
                }
            }
        }
    }

    #[test]
    fn a_lone_surrogate_is_shown_replaced() {
        let came = map(b"x\xED\xA0\xBD", b"");
        let expected = map("x\u{FFFD}".as_bytes(), b"");
        assert_eq!(MapText::Standard.rewrite_map(&came), Some(expected));
        assert_eq!(MapText::Modified.rewrite_map(&came), None);
    }

    #[test]
    fn only_maps_are_looked_into() {
        let text = encode_text("😀");
        let (came, expected) = (map(b"\xC0\x80", b""), map(b"\0", b""));
        let rewrite = |kind, content, compressed| {
            MapText::Standard.rewrite(kind, None, Some(content), compressed)
        };
        assert!(rewrite(MessageKind::Text, &text, false).is_nothing());
        assert!(rewrite(MessageKind::Bytes, &came, false).is_nothing());
        let plain = rewrite(MessageKind::Map, &came, false);
        assert_eq!(plain.content.as_ref(), Some(&expected));
        let mut zlib = flate2::read::ZlibEncoder::new(&*came, flate2::Compression::fast());
        let mut deflated = Vec::new();
        std::io::Read::read_to_end(&mut zlib, &mut deflated).expect("memory");
        let mut message = Message {
            kind: MessageKind::Map,
            compressed: true,
            ..Message::default()
        };
        rewrite(MessageKind::Map, &deflated, true).apply(&mut message);
        assert_eq!(message.content.as_deref(), Some(&*expected));
        assert!(!message.compressed);
    }
}
