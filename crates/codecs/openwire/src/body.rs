//! Reads the content of messages. Its format depends on the kind of message:
//!
//! | kind | content | compressed |
//! |---|---|---|
//! | text | `i32` length, modified UTF-8; absent for null text | zlib of the same |
//! | bytes | unchanged | `i32` inflated length, then zlib of at least as many bytes |
//! | map | a primitive map | zlib |
//! | stream | tagged primitives back to back: [`crate::primitive::Items::stream`] | zlib |
//! | object | a Java serialization stream, opaque | zlib |
//!
//! A broker does not change the content. It reads the content only to translate a message for
//! another protocol, or for a selector that refers to the body.

use std::borrow::Cow;
use std::io::Read;

use flate2::read::ZlibDecoder;

use crate::OpenwireMalformed;
use crate::commands::{Message, MessageKind};
use crate::input::Input;
use crate::reader::check_limit;
use crate::text::{JavaStr, to_modified};

/// Inflates compressed content to at most `bytes_max` bytes; larger content is refused.
pub fn inflate(
    kind: MessageKind,
    content: &[u8],
    bytes_max: usize,
) -> Result<Vec<u8>, OpenwireMalformed> {
    match kind {
        MessageKind::Bytes => inflate_announced(content, bytes_max),
        MessageKind::Plain
        | MessageKind::Map
        | MessageKind::Object
        | MessageKind::Stream
        | MessageKind::Text
        | MessageKind::Blob => {
            // One more byte than allowed shows that the body is too large.
            let plain = inflate_at_most(content, bytes_max.saturating_add(1))?;
            check_limit("inflated body", plain.len(), bytes_max)?;
            Ok(plain)
        }
    }
}

/// Java clients deflate the whole buffer of a bytes message, with stale bytes at its end. Only the
/// announced length counts.
fn inflate_announced(content: &[u8], bytes_max: usize) -> Result<Vec<u8>, OpenwireMalformed> {
    let mut input = Input::new(content);
    let length = input.i32()?;
    let bytes =
        usize::try_from(length).map_err(|_| OpenwireMalformed::NegativeLength { length })?;
    check_limit("inflated body", bytes, bytes_max)?;
    let plain = inflate_at_most(input.rest(), bytes)?;
    if plain.len() < bytes {
        Err(OpenwireMalformed::Deflate)
    } else {
        Ok(plain)
    }
}

fn inflate_at_most(deflated: &[u8], bytes_max: usize) -> Result<Vec<u8>, OpenwireMalformed> {
    let mut plain = Vec::new();
    ZlibDecoder::new(deflated)
        .take(bytes_max as u64)
        .read_to_end(&mut plain)
        .map_err(|_| OpenwireMalformed::Deflate)?;
    Ok(plain)
}

impl Message<'_> {
    /// The uncompressed content.
    pub fn plain_content(
        &self,
        bytes_max: usize,
    ) -> Result<Option<Cow<'_, [u8]>>, OpenwireMalformed> {
        match self.content.as_deref() {
            None => Ok(None),
            Some(content) if self.compressed => {
                inflate(self.kind, content, bytes_max).map(|plain| Some(Cow::Owned(plain)))
            }
            Some(content) => Ok(Some(Cow::Borrowed(content))),
        }
    }
}

/// The text in the uncompressed content of a text message. The C++ client writes standard UTF-8.
pub fn decode_text(plain: &[u8]) -> Result<JavaStr<'_>, OpenwireMalformed> {
    let mut input = Input::new(plain);
    let text = JavaStr::from_map(input.sized_bytes()?)?;
    match input.remaining() {
        0 => Ok(text),
        bytes => Err(OpenwireMalformed::Trailing { bytes }),
    }
}

/// The uncompressed content of a text message.
pub fn encode_text(text: &str) -> Vec<u8> {
    let text = to_modified(text);
    let mut content = Vec::with_capacity(size_of::<i32>() + text.len());
    content.extend((text.len() as i32).to_be_bytes());
    content.extend_from_slice(&text);
    content
}
