//! Where the body of a stored message is.

use std::ops::Range;

use remoting::message::patch::{PatchLayout, SYS_FLAG_AT};

/// The position of the body in a record that this front end has encoded.
pub fn body_range(native: &[u8]) -> Range<u32> {
    let word = |at: usize| {
        let bytes = native.get(at..).and_then(|tail| tail.first_chunk::<4>());
        bytes.map_or(0, |bytes| i32::from_be_bytes(*bytes))
    };
    let layout = PatchLayout::of(word(SYS_FLAG_AT));
    let start = layout.body_length_at as u32 + 4;
    start..start + word(layout.body_length_at) as u32
}
