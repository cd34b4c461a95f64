//! Splits the input into frames: `i32 size | u8 type | body`. The size does not include itself.

use crate::OpenwireMalformed;

/// Bytes of the size prefix.
pub const SIZE_PREFIX_BYTES: usize = 4;

/// The first frame in `bytes`, without its size prefix, or `None` if it is incomplete.
///
/// A frame beyond the limit is refused as soon as its prefix has arrived.
pub fn split_frame(
    bytes: &[u8],
    frame_bytes_max: usize,
) -> Result<Option<&[u8]>, OpenwireMalformed> {
    let Some((prefix, rest)) = bytes.split_first_chunk::<SIZE_PREFIX_BYTES>() else {
        return Ok(None);
    };
    let size = i32::from_be_bytes(*prefix);
    let frame_bytes = usize::try_from(size)
        .ok()
        .filter(|&bytes| bytes > 0)
        .ok_or(OpenwireMalformed::FrameSize { size })?;
    if frame_bytes > frame_bytes_max {
        return Err(OpenwireMalformed::FrameTooLarge {
            size: frame_bytes,
            limit: frame_bytes_max,
        });
    }
    Ok(rest.get(..frame_bytes))
}
