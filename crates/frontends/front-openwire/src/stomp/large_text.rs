//! Makes the content of a text message of a large body, over several turns.

use std::sync::Arc;

use broker::padded_bytes::PaddedBytes;
use broker::work::cost;
use gateway::frontend::Context;
use openwire::to_modified;

const SLICE_BYTES: usize = 128 << 10;
/// Checking and encoding a byte costs as much as so many copies.
const COPIES_PER_BYTE: usize = 4;
const LENGTH_BYTES: usize = size_of::<i32>();

/// The body of the frame at the front of the input.
pub(super) enum LargeText {
    /// So many bytes of the body are in the content.
    Begun(usize, PaddedBytes),
    /// The content begins at this offset.
    Encoded(usize, Arc<Vec<u8>>),
    NotUtf8,
}

impl Default for LargeText {
    fn default() -> LargeText {
        let mut content = PaddedBytes::default();
        content.extend_from_slice(&[0; LENGTH_BYTES]);
        LargeText::Begun(0, content)
    }
}

impl LargeText {
    /// Continues with the same body. `false`: the turn of the connection is over before the end.
    pub fn advance(&mut self, body: &[u8], cx: &Context<'_>) -> bool {
        while matches!(self, LargeText::Begun(..)) {
            if cx.is_turn_over() {
                return false;
            }
            self.encode_slice(body);
            (cx.topology.work()).charge(cost::bytes(COPIES_PER_BYTE * SLICE_BYTES));
        }
        true
    }

    fn encode_slice(&mut self, body: &[u8]) {
        let LargeText::Begun(done, content) = self else {
            return;
        };
        let rest = &body[*done..];
        // A character has at most three bytes behind its first.
        let is_boundary = |end: &usize| rest.get(*end).is_none_or(|byte| byte & 0xC0 != 0x80);
        let end = (SLICE_BYTES..SLICE_BYTES + 3).find(is_boundary);
        let end = end.unwrap_or(SLICE_BYTES + 3).min(rest.len());
        let Ok(text) = str::from_utf8(&rest[..end]) else {
            *self = LargeText::NotUtf8;
            return;
        };
        content.extend_from_slice(&to_modified(text));
        *done += end;
        if *done == body.len() {
            let length = (content.len() - LENGTH_BYTES) as i32;
            content[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
            let (buffer, start) = std::mem::take(content).into_parts();
            *self = LargeText::Encoded(start, Arc::new(buffer));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The content, and the number of slices.
    fn encoded(body: &[u8]) -> (Option<Vec<u8>>, usize) {
        let (mut text, mut slices) = (LargeText::default(), 0);
        loop {
            match &text {
                LargeText::Begun(..) => text.encode_slice(body),
                LargeText::Encoded(start, buffer) => {
                    return (Some(buffer[*start..].to_vec()), slices);
                }
                LargeText::NotUtf8 => return (None, slices),
            }
            slices += 1;
        }
    }

    #[test]
    fn slices_end_between_characters() {
        for start in ["", "a", "ab", "abc"] {
            let text = start.to_owned() + &"😀".repeat(SLICE_BYTES / 2) + "\0é€";
            let expected = openwire::body::encode_text(&text);
            assert!(encoded(text.as_bytes()) == (Some(expected), 3), "{start}");
            assert_eq!(encoded(&text.as_bytes()[..text.len() - 1]), (None, 3));
        }
    }
}
