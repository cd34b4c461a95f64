//! Locates a single wrong bit by a checksum.

use crate::format::{LogEntryHeader, crc};

/// Of CRC-32C, reflected.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// The header, if at most one of its bits is wrong, and the byte with that bit.
pub(crate) fn mended_header(bytes: &[u8]) -> Option<(LogEntryHeader, Option<usize>)> {
    if let Ok(header) = LogEntryHeader::decode(bytes) {
        return Some((header, None));
    }
    let mut bytes = bytes.to_vec();
    (0..bytes.len() * 8).find_map(|bit| {
        bytes[bit / 8] ^= 1 << (bit % 8);
        let header = LogEntryHeader::decode(&bytes);
        bytes[bit / 8] ^= 1 << (bit % 8);
        Some((header.ok()?, Some(bit / 8)))
    })
}

/// The bit whose inversion gives `bytes` the checksum `sum`. A CRC is linear: each bit changes it by
/// a value that depends only on its distance from the end.
pub(crate) fn wrong_bit(bytes: &[u8], sum: u32) -> Option<usize> {
    let (difference, mut change) = (crc(bytes) ^ sum, 1);
    (0..bytes.len() * 8).rev().find(|_| {
        change = (change >> 1) ^ (POLYNOMIAL * (change & 1));
        change == difference
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_bit_is_located_and_two_are_not() {
        let bytes: Vec<u8> = (0..100).collect();
        for bit in 0..bytes.len() * 8 {
            let mut wrong = bytes.clone();
            wrong[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(wrong_bit(&wrong, crc(&bytes)), Some(bit));
            wrong[(bit / 8 + 1) % 100] ^= 1;
            assert_eq!(wrong_bit(&wrong, crc(&bytes)), None);
        }
    }
}
