//! The state of a checkpoint while it is decoded. The decoded objects are about as large, so its bytes are freed
//! meanwhile.

use std::borrow::Cow;

use crate::bytes::{ByteReader, Undecodable};

/// Fewer decoded bytes are not worth moving the rest.
const FREED_BYTES_MIN: usize = 1 << 20;
/// The decoded bytes are freed when they are this part of all.
const FREED_DIVISOR: usize = 8;

pub struct CheckpointBytes<'a> {
    bytes: Cow<'a, [u8]>,
    decoded: usize,
}

impl<'a> CheckpointBytes<'a> {
    pub fn borrowed(bytes: &'a [u8]) -> CheckpointBytes<'a> {
        let bytes = Cow::Borrowed(bytes);
        CheckpointBytes { bytes, decoded: 0 }
    }

    /// Decoding begins at the offset `from`.
    pub fn owned(bytes: Vec<u8>, from: usize) -> CheckpointBytes<'a> {
        CheckpointBytes {
            decoded: from.min(bytes.len()),
            bytes: Cow::Owned(bytes),
        }
    }

    pub(crate) fn left(&self) -> usize {
        self.bytes.len() - self.decoded
    }

    /// Decodes the next value.
    pub(crate) fn read<T>(
        &mut self,
        decode: impl FnOnce(&mut ByteReader<'_>) -> Result<T, Undecodable>,
    ) -> Result<T, Undecodable> {
        let mut reader = ByteReader::new(&self.bytes[self.decoded..]);
        let value = decode(&mut reader)?;
        self.decoded = self.bytes.len() - reader.rest().len();
        if let Cow::Owned(bytes) = &mut self.bytes
            && self.decoded >= FREED_BYTES_MIN.max(bytes.len() / FREED_DIVISOR)
        {
            bytes.drain(..std::mem::take(&mut self.decoded));
            bytes.shrink_to_fit();
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoded_bytes_are_freed() {
        const PART: usize = FREED_BYTES_MIN / 2;
        let parts = Vec::from_iter((0..8).map(|number| vec![number; PART]));
        let mut input = CheckpointBytes::owned(parts.concat(), PART);
        for part in &parts[1..] {
            assert_eq!(input.read(|it| Ok(it.take(PART)? == &part[..])), Ok(true));
            assert!(input.bytes.len() < input.left() + FREED_BYTES_MIN);
        }
        assert_eq!(input.left(), 0);
    }
}
