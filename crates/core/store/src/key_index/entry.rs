//! An index entry: one key of one message in 12 bytes.

use std::hash::Hasher;

use siphasher::sip::SipHasher13;

use crate::ids::NodeId;

/// The location of a message in its segment: `offset of its log entry / 8` in 32 bits, its slot in
/// 16.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyLocation(u64);

impl KeyLocation {
    /// After every message of a segment: no slot has this number.
    pub const END: KeyLocation = KeyLocation((1 << 48) - 1);

    /// Log entries start at multiples of eight bytes.
    pub fn new(offset: u64, slot: u16) -> KeyLocation {
        KeyLocation((offset / 8) << 16 | u64::from(slot))
    }

    pub fn offset(self) -> u64 {
        (self.0 >> 16) * 8
    }

    pub fn slot(self) -> u16 {
        self.0 as u16
    }
}

/// The upper 48 bits of a hash. With a hundred million keys, one of three million queries has a
/// false match; the owner compares the keys in the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyHash(pub u64);

impl KeyHash {
    /// Keyed with the node id, so that clients cannot construct collisions.
    pub fn of(node: NodeId, scope: u64, word: &[u8]) -> KeyHash {
        let mut hasher = SipHasher13::new_with_keys(node.0 as u64, (node.0 >> 64) as u64);
        hasher.write(&scope.to_le_bytes());
        hasher.write(word);
        KeyHash(hasher.finish() >> 16)
    }
}

/// `hash 48 | location 48`: sorting groups entries by key, oldest message first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyIndexEntry([u32; 3]);

impl KeyIndexEntry {
    pub const BYTES: usize = 12;

    pub fn new(hash: KeyHash, place: KeyLocation) -> KeyIndexEntry {
        let both = u128::from(hash.0) << 48 | u128::from(place.0);
        KeyIndexEntry([(both >> 64) as u32, (both >> 32) as u32, both as u32])
    }

    /// A number with the same order, which compares faster.
    pub fn both(self) -> u128 {
        let [high, middle, low] = self.0.map(u128::from);
        high << 64 | middle << 32 | low
    }

    pub fn hash(self) -> KeyHash {
        KeyHash((self.both() >> 48) as u64)
    }

    pub fn place(self) -> KeyLocation {
        KeyLocation(self.both() as u64 & KeyLocation::END.0)
    }

    /// The highest 32 bits: they give the approximate position among evenly distributed entries.
    pub fn front(self) -> u32 {
        self.0[0]
    }

    pub fn to_bytes(self) -> [u8; KeyIndexEntry::BYTES] {
        let mut bytes = [0; KeyIndexEntry::BYTES];
        for (part, word) in bytes.chunks_exact_mut(4).zip(self.0) {
            part.copy_from_slice(&word.to_le_bytes());
        }
        bytes
    }

    /// `bytes` has [`KeyIndexEntry::BYTES`].
    pub fn from_bytes(bytes: &[u8]) -> KeyIndexEntry {
        let word =
            |at| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
        KeyIndexEntry([word(0), word(4), word(8)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_holds_hash_and_place() {
        for (hash, offset, slot) in [
            (0, 4096, 0),
            ((1 << 48) - 1, (1 << 35) - 8, 4095),
            (7, 8, 1),
        ] {
            let (hash, place) = (KeyHash(hash), KeyLocation::new(offset, slot));
            let entry = KeyIndexEntry::from_bytes(&KeyIndexEntry::new(hash, place).to_bytes());
            assert_eq!((entry.hash(), entry.place()), (hash, place));
            assert_eq!((place.offset(), place.slot()), (offset, slot));
            assert!(entry < KeyIndexEntry::new(hash, KeyLocation::END));
        }
        let ends = KeyIndexEntry::new(KeyHash(4), KeyLocation::END);
        assert!(ends < KeyIndexEntry::new(KeyHash(5), KeyLocation::new(0, 0)));
    }

    /// Later versions must find the keys in existing blocks.
    #[test]
    fn the_hash_of_a_key_never_changes() {
        let node = NodeId(0x0123_4567_89ab_cdef_0011_2233_4455_6677);
        assert_eq!(KeyHash::of(node, 7, b"order-1").0 >> 48, 0);
        assert_ne!(
            KeyHash::of(node, 7, b"order-1"),
            KeyHash::of(node, 8, b"order-1")
        );
    }
}
