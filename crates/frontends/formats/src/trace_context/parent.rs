//! The value of `traceparent`, as W3C Trace Context defines it in section 3.2.
//!
//! ```text
//! 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
//! version         trace id               parent id      flags
//! ```

use std::fmt;

/// The span that has created a message, and its trace.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TraceParent {
    pub trace_id: [u8; 16],
    pub parent_id: [u8; 8],
    pub flags: u8,
}

impl TraceParent {
    pub(super) const TEXT_BYTES: usize = 55;
    const SAMPLED: u8 = 1;

    /// `None` for a value that a receiver must ignore. A later version may append fields.
    pub fn parse(text: &[u8]) -> Option<TraceParent> {
        let (fixed, rest) = text.split_first_chunk::<{ Self::TEXT_BYTES }>()?;
        let ends_well = match hex(&fixed[..2])? {
            [0x00] => rest.is_empty(),
            [0xff] => false,
            [_] => matches!(rest, [] | [b'-', ..]),
        };
        let [flags] = hex(&fixed[53..])?;
        let parent = TraceParent {
            trace_id: hex(&fixed[3..35])?,
            parent_id: hex(&fixed[36..52])?,
            flags,
        };
        let has_ids = parent.trace_id != [0; 16] && parent.parent_id != [0; 8];
        (ends_well && has_ids && [fixed[2], fixed[35], fixed[52]] == *b"---").then_some(parent)
    }

    pub fn is_sampled(&self) -> bool {
        self.flags & Self::SAMPLED != 0
    }

    /// True for all bytes that contain a sampled value, and for few others: it looks for three dashes and an odd digit
    /// at their distances. The compiler tests a block of places at once.
    #[inline]
    pub(super) fn seems_sampled_in(bytes: &[u8]) -> bool {
        const BLOCK: usize = 16;
        /// From the first dash to the last digit.
        const SPAN: usize = TraceParent::TEXT_BYTES - 2;
        let begins_at = |bytes: &[u8], at: usize| {
            let dashes = (bytes[at] ^ b'-') | (bytes[at + 33] ^ b'-') | (bytes[at + 50] ^ b'-');
            // The lowest bit of a letter is the opposite of that of its value.
            let digit = bytes[at + 52] ^ (bytes[at + 52] >> 6);
            dashes | (!digit & Self::SAMPLED) == 0
        };
        let begins_in = |block: &[u8; SPAN + BLOCK - 1]| {
            (0..BLOCK).fold(false, |found, at| found | begins_at(block, at))
        };
        let Some(last) = bytes.last_chunk() else {
            return bytes.windows(SPAN).any(|window| begins_at(window, 0));
        };
        let starts = (0..bytes.len()).step_by(BLOCK);
        begins_in(last)
            || starts
                .map_while(|at| bytes[at..].first_chunk())
                .any(begins_in)
    }
}

/// Writes version 0.
impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let trace = u128::from_be_bytes(self.trace_id);
        let parent = u64::from_be_bytes(self.parent_id);
        write!(f, "00-{trace:032x}-{parent:016x}-{:02x}", self.flags)
    }
}

fn hex<const N: usize>(digits: &[u8]) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    for (byte, pair) in bytes.iter_mut().zip(digits.chunks_exact(2)) {
        *byte = digit(pair[0])? << 4 | digit(pair[1])?;
    }
    Some(bytes)
}

/// The specification permits no capitals.
#[inline]
fn digit(character: u8) -> Option<u8> {
    match character {
        b'0'..=b'9' => Some(character - b'0'),
        b'a'..=b'f' => Some(character - b'a' + 10),
        _ => None,
    }
}
