//! The index entry that a queue or partition keeps for each message: 16 bytes that locate the
//! message in the log, and decide about expiry and tags without reading it.

use crate::hold::Hold;
use crate::id::{Index, MessageRef, Millis, ShardId};
use crate::streams::{PackedMessages, PackedPlace};

/// `index 44 | slot 12 | flags 8 | size 32 | aux 32`, little endian on disk.
///
/// `aux` is the expiry in a queue, the tag hash in a partition, a [`PackedPlace`] in a stream, and the time
/// of the settlement in a history.
/// An expiry is stored in units of
/// 8 ms modulo 2³², rounded up. It is unambiguous within 198 days of now. An expiry after more than
/// [`IndexEntry::LIFE_MS_MAX`] is stored in units of 4 seconds since 1970, which last until 2514.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct IndexEntry(u128);

/// The eight flags of an index entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EntryFlags(pub u8);

impl EntryFlags {
    /// The publisher marked the message as persistent.
    pub const PERSISTENT: EntryFlags = EntryFlags(1);
    /// `aux` is an expiry.
    pub const EXPIRES: EntryFlags = EntryFlags(2);
    /// The envelope has attempts that were counted before this index entry was created.
    pub const ATTEMPTED: EntryFlags = EntryFlags(4);
    /// In a history: a consumer has rejected the message. It shares a bit with `ATTEMPTED`.
    pub const REJECTED: EntryFlags = EntryFlags(4);
    /// The envelope names a message group.
    pub const MESSAGE_GROUP: EntryFlags = EntryFlags(8);
    /// The message expires on arrival unless a consumer takes it immediately.
    pub const ZERO_TTL: EntryFlags = EntryFlags(16);
    /// The message is one of a packed record. Nothing expires in a stream, so it shares a bit with `ZERO_TTL`.
    pub const PACKED: EntryFlags = EntryFlags(16);
    /// The size is that of the body, because the queue limits the size of its messages.
    pub const BODY_SIZE: EntryFlags = EntryFlags(32);
    /// The size has two parts: that of the body, and that of the rest of the record.
    pub const SPLIT_SIZE: EntryFlags = EntryFlags(64);

    /// An address holds the message, or it is a job with a sender; set for delayed messages only.
    pub const HELD: EntryFlags = EntryFlags(128);
    /// The expiry has the long unit. No message in a queue is held, so the two share a bit.
    pub const LONG_LIFE: EntryFlags = EntryFlags(128);

    pub fn with(self, other: EntryFlags) -> EntryFlags {
        EntryFlags(self.0 | other.0)
    }

    pub fn has(self, other: EntryFlags) -> bool {
        self.0 & other.0 == other.0
    }

    pub fn is_packed(self) -> bool {
        self.0 & Self::PACKED.with(Self::EXPIRES).0 == Self::PACKED.0
    }
}

impl IndexEntry {
    /// Replaces the entries of a damaged page. No message has index 0.
    pub const LOST: IndexEntry = IndexEntry(0);
    pub const BYTES: usize = 16;
    /// 180 days.
    pub const LIFE_MS_MAX: u64 = 180 * 24 * 3600 * 1000;
    const EXPIRY_UNIT_MS: u64 = 8;
    const LONG_EXPIRY_UNIT_MS: u64 = 4000;
    /// The typical size of a record without its body.
    pub const RECORD_OVERHEAD: u32 = 128;
    /// The lower part of a split size is that of the body.
    const BODY_BITS: u32 = 20;
    /// The longest time between the arrival of a message at a front end and the time of its log
    /// entry.
    const ARRIVAL_MS_MAX: u64 = 64;

    pub fn new(index: Index, slot: u16, flags: EntryFlags, size: u32, aux: u32) -> IndexEntry {
        assert!(index.0 <= MessageRef::INDEX_MAX && slot <= MessageRef::SLOT_MAX);
        IndexEntry(
            u128::from(index.0)
                | u128::from(slot) << 44
                | u128::from(flags.0) << 56
                | u128::from(size) << 64
                | u128::from(aux) << 96,
        )
    }

    pub fn index(self) -> Index {
        Index(self.0 as u64 & MessageRef::INDEX_MAX)
    }

    pub fn slot(self) -> u16 {
        (self.0 >> 44) as u16 & MessageRef::SLOT_MAX
    }

    pub fn flags(self) -> EntryFlags {
        EntryFlags((self.0 >> 56) as u8)
    }

    /// The size field for [`EntryFlags::SPLIT_SIZE`]. `None` if the body has 1 MiB or more, or the
    /// rest of the record 4 KiB or more.
    pub fn split_size(record_size: u32, body_size: u32) -> Option<u32> {
        let rest = record_size.saturating_sub(body_size);
        let fits = body_size >> Self::BODY_BITS == 0 && rest >> (32 - Self::BODY_BITS) == 0;
        fits.then_some(rest << Self::BODY_BITS | body_size)
    }

    /// The size of the whole record in bytes; estimated if the entry has only that of the body. The messages of a
    /// packed record have equal shares.
    pub fn size(self) -> u32 {
        let size = (self.0 >> 64) as u32;
        if self.flags().has(EntryFlags::SPLIT_SIZE) {
            (size >> Self::BODY_BITS) + self.body_size()
        } else if self.flags().has(EntryFlags::BODY_SIZE) {
            size.saturating_add(Self::RECORD_OVERHEAD)
        } else {
            size
        }
    }

    /// The size of the body in bytes; estimated if the entry has only that of the record.
    pub fn body_size(self) -> u32 {
        let size = (self.0 >> 64) as u32;
        if self.flags().has(EntryFlags::SPLIT_SIZE) {
            size & ((1 << Self::BODY_BITS) - 1)
        } else if self.flags().has(EntryFlags::BODY_SIZE) {
            size
        } else if self.flags().is_packed() {
            size.saturating_sub(PackedMessages::LENGTH_BYTES as u32)
        } else {
            size.saturating_sub(Self::RECORD_OVERHEAD)
        }
    }

    pub fn aux(self) -> u32 {
        (self.0 >> 96) as u32
    }

    pub(crate) fn with_aux(self, aux: u32) -> IndexEntry {
        IndexEntry(self.0 << 32 >> 32 | u128::from(aux) << 96)
    }

    /// The entry of a settled message. Only its place and its size stay.
    pub(crate) fn for_history(self, is_rejected: bool) -> IndexEntry {
        let sizes = EntryFlags::BODY_SIZE.with(EntryFlags::SPLIT_SIZE);
        let flags = self.flags().0 & sizes.0 | (u8::from(is_rejected) * EntryFlags::REJECTED.0);
        let size = (self.0 >> 64) as u32;
        IndexEntry::new(self.index(), self.slot(), EntryFlags(flags), size, 0)
    }

    pub fn packed(self) -> Option<PackedPlace> {
        self.flags().is_packed().then(|| PackedPlace(self.aux()))
    }

    /// The number of messages before this one in its record.
    pub fn packed_at(self) -> u16 {
        self.packed().map_or(0, PackedPlace::at)
    }

    /// Where the message is in the log: entry, slot, and place in the record.
    pub fn place(self) -> (Index, u16, u16) {
        (self.index(), self.slot(), self.packed_at())
    }

    /// An entry for each stored message of the record that has this one. The last gets the remainder of the size.
    pub fn of_each_message(self) -> impl ExactSizeIterator<Item = IndexEntry> {
        let first = self.packed();
        let stored = first.map_or(1, PackedPlace::messages);
        let (size, all) = ((self.0 >> 64) as u32, u32::from(self.packed_at() + stored));
        let (share, remainder) = (size / all, size % all);
        (0..stored).map(move |number| {
            let size = share + if number + 1 == stored { remainder } else { 0 };
            let aux = first.map_or(self.aux(), |first| first.skipping(number).0);
            IndexEntry(u128::from(self.0 as u64) | u128::from(size) << 64 | u128::from(aux) << 96)
        })
    }

    pub fn message(self, shard: ShardId) -> MessageRef {
        MessageRef::new(shard, self.index(), self.slot())
    }

    /// The flags and the `aux` of a message with an expiry. If it expired at most
    /// [`IndexEntry::ARRIVAL_MS_MAX`] ago, it also gets [`EntryFlags::ZERO_TTL`].
    pub fn expiring(flags: EntryFlags, expires: Millis, now: Millis) -> (EntryFlags, u32) {
        let flags = flags.with(EntryFlags::EXPIRES);
        if expires.since(now) > Self::LIFE_MS_MAX {
            let units = u32::try_from(expires.0.div_ceil(Self::LONG_EXPIRY_UNIT_MS));
            return (flags.with(EntryFlags::LONG_LIFE), units.unwrap_or(u32::MAX));
        }
        if expires > now {
            return (flags, expires.0.div_ceil(Self::EXPIRY_UNIT_MS) as u32);
        }
        let flags = if now.since(expires) <= Self::ARRIVAL_MS_MAX {
            flags.with(EntryFlags::ZERO_TTL)
        } else {
            flags
        };
        (flags, (expires.0 / Self::EXPIRY_UNIT_MS) as u32)
    }

    /// The entry of the same message, if it expires at this time at the latest.
    pub fn expiring_by(self, expires: Millis, now: Millis) -> IndexEntry {
        if self.expires(now).is_some_and(|own| own <= expires) {
            return self;
        }
        let flags = EntryFlags(self.flags().0 & !EntryFlags::LONG_LIFE.0);
        let (flags, aux) = IndexEntry::expiring(flags, expires, now);
        IndexEntry::new(self.index(), self.slot(), flags, (self.0 >> 64) as u32, aux)
    }

    /// When the message expires. A short life is correct within 198 days before or after `now`.
    pub fn expires(self, now: Millis) -> Option<Millis> {
        if !self.flags().has(EntryFlags::EXPIRES) {
            return None;
        }
        if self.flags().has(EntryFlags::LONG_LIFE) {
            return Some(Millis(u64::from(self.aux()) * Self::LONG_EXPIRY_UNIT_MS));
        }
        let now_units = now.0 / Self::EXPIRY_UNIT_MS;
        let distance = self.aux().wrapping_sub(now_units as u32) as i32;
        Some(Millis(
            (now_units as i64 + i64::from(distance)).max(0) as u64 * Self::EXPIRY_UNIT_MS,
        ))
    }

    pub fn has_expired(self, now: Millis, hold: Hold) -> bool {
        self.expires(now).is_some_and(|at| at <= now) && !hold.is_on()
    }

    pub fn to_bytes(self) -> [u8; 16] {
        self.0.to_le_bytes()
    }

    pub fn from_bytes(bytes: [u8; 16]) -> IndexEntry {
        IndexEntry(u128::from_le_bytes(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_do_not_overlap() {
        let entry = IndexEntry::new(Index(MessageRef::INDEX_MAX), 0, EntryFlags(0), u32::MAX, 0);
        assert_eq!((entry.index().0, entry.slot()), (MessageRef::INDEX_MAX, 0));
        assert_eq!(
            (entry.flags().0, entry.size(), entry.aux()),
            (0, u32::MAX, 0)
        );
        let entry = IndexEntry::new(Index(0), MessageRef::SLOT_MAX, EntryFlags(255), 0, u32::MAX);
        assert_eq!((entry.index().0, entry.slot()), (0, MessageRef::SLOT_MAX));
        assert_eq!(
            (entry.flags().0, entry.body_size(), entry.aux()),
            (255, 0, u32::MAX)
        );
        assert_eq!(IndexEntry::from_bytes(entry.to_bytes()), entry);
    }

    #[test]
    fn an_entry_has_the_sizes_of_record_and_body() {
        let split = EntryFlags::SPLIT_SIZE;
        for (record, body) in [
            (0, 0),
            (128, 0),
            (4095, 0),
            ((1 << 20) + 4094, (1 << 20) - 1),
        ] {
            let size = IndexEntry::split_size(record, body).unwrap();
            let entry = IndexEntry::new(Index(1), 0, split, size, 0);
            assert_eq!((entry.size(), entry.body_size()), (record, body));
        }
        for (record, body) in [(4096, 0), ((1 << 20) + 100, 1 << 20), (u32::MAX, 0)] {
            assert_eq!(IndexEntry::split_size(record, body), None);
        }
        let sizes = |flags| {
            let entry = IndexEntry::new(Index(1), 0, flags, 1000, 0);
            (entry.size(), entry.body_size())
        };
        assert_eq!(sizes(EntryFlags::BODY_SIZE), (1128, 1000));
        assert_eq!(sizes(EntryFlags::default()), (1000, 872));
    }

    #[test]
    fn an_overdue_message_has_expired() {
        let now = Millis(1_800_000_000_123);
        for (ago, at_once) in [(0, true), (64, true), (65, false), (1_000_000, false)] {
            let expires = Millis(now.0 - ago);
            let (flags, aux) = IndexEntry::expiring(EntryFlags::PERSISTENT, expires, now);
            let entry = IndexEntry::new(Index(1), 0, flags, 1, aux);
            assert!(entry.has_expired(now, Hold::Off) && flags.has(EntryFlags::PERSISTENT));
            assert_eq!(flags.has(EntryFlags::ZERO_TTL), at_once, "{ago} ms ago");
        }
        let (flags, _) = IndexEntry::expiring(EntryFlags::default(), now.plus(1), now);
        assert_eq!(flags, EntryFlags::EXPIRES);
    }

    #[test]
    fn an_expiry_is_never_early_and_at_most_a_unit_late() {
        let now = Millis(1_800_000_000_123);
        let longest = IndexEntry::LIFE_MS_MAX;
        let short = [1, 7, 8, 1000, longest].map(|life| (life, 8));
        let long = [longest + 1, 2 * longest, 200 * longest].map(|life| (life, 4000));
        for (life, unit) in short.into_iter().chain(long) {
            let (flags, aux) = IndexEntry::expiring(EntryFlags::default(), now.plus(life), now);
            let entry = IndexEntry::new(Index(1), 0, flags, 1, aux);
            let at = entry.expires(now).unwrap();
            assert!(
                at >= now.plus(life) && at.since(now.plus(life)) < unit,
                "life {life}"
            );
            assert!(!entry.has_expired(now.plus(life - 1), Hold::Off));
            assert!(entry.has_expired(now.plus(life + unit), Hold::Off));
        }
    }
}
