//! Identifiers and positions of the log, with their widths in bits.

use std::fmt;

/// A shard: one sequence of log entries with one owner. Seven bits; 127 is the log itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogShard(u8);

impl LogShard {
    /// The number of shards that the format supports.
    pub const COUNT_MAX: u8 = 127;
    /// For entries without a shard: seals and marks.
    pub(crate) const LOG: LogShard = LogShard(127);

    /// # Panics
    /// If `number` is not below [`LogShard::COUNT_MAX`]: no client can choose a shard number.
    pub const fn new(number: u8) -> LogShard {
        assert!(number < LogShard::COUNT_MAX, "a shard number is below 127");
        LogShard(number)
    }

    pub(crate) const fn from_disk(number: u8) -> Option<LogShard> {
        if number <= 127 {
            Some(LogShard(number))
        } else {
            None
        }
    }

    pub const fn number(self) -> u8 {
        self.0
    }
}

/// The position of an entry in its shard: 44 bits, from 1, without gaps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogIndex(u64);

impl LogIndex {
    /// Before the first entry.
    pub const ZERO: LogIndex = LogIndex(0);
    pub const MAX: LogIndex = LogIndex((1 << 44) - 1);

    /// # Panics
    /// If the number needs more than 44 bits (500 years at 1,000 entries a second).
    #[inline]
    pub const fn new(number: u64) -> LogIndex {
        assert!(number <= LogIndex::MAX.0, "an index has 44 bits");
        LogIndex(number)
    }

    pub(crate) const fn from_disk(number: u64) -> Option<LogIndex> {
        if number <= LogIndex::MAX.0 {
            Some(LogIndex(number))
        } else {
            None
        }
    }

    pub const fn number(self) -> u64 {
        self.0
    }

    pub const fn next(self) -> LogIndex {
        LogIndex::new(self.0 + 1)
    }
}

/// The position of a message in its log entry: 12 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordSlot(u16);

impl RecordSlot {
    /// # Panics
    /// If the number needs more than 12 bits.
    #[inline]
    pub const fn new(number: u16) -> RecordSlot {
        assert!(number < 4096, "a slot has 12 bits");
        RecordSlot(number)
    }

    pub const fn number(self) -> u16 {
        self.0
    }
}

/// The election that an entry belongs to; constant on a single node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term(pub u64);

/// Milliseconds since the Unix epoch, from the caller's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogTime(pub u64);

/// Index, term and time of an entry; all zero before the first one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EntryStamp {
    pub index: LogIndex,
    pub term: Term,
    pub time: LogTime,
}

/// Counts the appends and truncations of all shards since the store was opened, from 1. Unlike an
/// index, it is never used again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WriteNumber(pub u64);

/// The permanent id of a message: `shard 7 | index 44 | slot 12` in 63 bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordId(u64);

impl RecordId {
    pub const fn new(shard: LogShard, index: LogIndex, slot: RecordSlot) -> RecordId {
        RecordId((shard.0 as u64) << 56 | index.0 << 12 | slot.0 as u64)
    }

    pub const fn first_of(shard: LogShard) -> RecordId {
        RecordId((shard.0 as u64) << 56)
    }

    pub const fn last_of(shard: LogShard) -> RecordId {
        RecordId(RecordId::first_of(shard).0 | ((1 << 56) - 1))
    }

    /// `None` if the number is not a valid message id.
    pub const fn from_number(number: u64) -> Option<RecordId> {
        if number >> 56 < 127 {
            Some(RecordId(number))
        } else {
            None
        }
    }

    pub const fn number(self) -> u64 {
        self.0
    }

    pub const fn shard(self) -> LogShard {
        LogShard((self.0 >> 56) as u8)
    }

    pub const fn index(self) -> LogIndex {
        LogIndex((self.0 >> 12) & LogIndex::MAX.0)
    }

    pub const fn slot(self) -> RecordSlot {
        RecordSlot((self.0 & 0xfff) as u16)
    }
}

impl fmt::Debug for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.shard().0, self.index().0, self.slot().0)
    }
}

/// A segment file. Uncompacted segments have generation 0. A compacted one has the number of the
/// first segment of its run, and a generation that is unique for this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SegmentKey {
    pub number: u32,
    pub generation: u32,
}

impl SegmentKey {
    pub(crate) const fn uncompacted(number: u32) -> SegmentKey {
        SegmentKey {
            number,
            generation: 0,
        }
    }

    /// `None` if counting up could not have reached the number: there must be numbers left to
    /// continue.
    pub(crate) fn from_disk(number: u32, generation: u32) -> Option<SegmentKey> {
        const NEVER: u32 = u32::MAX / 2;
        (number < NEVER && generation < NEVER).then_some(SegmentKey { number, generation })
    }

    pub const fn is_compacted(self) -> bool {
        self.generation > 0
    }

    /// The file name in the data directory.
    pub fn file(self) -> String {
        let SegmentKey { number, generation } = self;
        match generation {
            0 => format!("log/{number:010}.log"),
            _ => format!("log/{number:010}-{generation:08}.cold"),
        }
    }

    /// The name of the segment's block of the key index.
    pub(crate) fn keys_file(self) -> String {
        let file = self.file();
        let stem = file.rsplit_once('.').map_or(&*file, |(stem, _)| stem);
        format!("{stem}.keys")
    }

    /// The segment of a block of the key index, by the block's name in `log`.
    pub(crate) fn of_keys_file(name: &str) -> Option<SegmentKey> {
        let stem = name.strip_suffix(".keys")?;
        let ending = if stem.contains('-') { "cold" } else { "log" };
        SegmentKey::of_file(&format!("{stem}.{ending}"))
    }

    /// The key of a segment, by the file's name in `log`.
    pub fn of_file(name: &str) -> Option<SegmentKey> {
        if let Some(number) = name.strip_suffix(".log") {
            return SegmentKey::from_disk(number.parse().ok()?, 0);
        }
        let (number, generation) = name.strip_suffix(".cold")?.split_once('-')?;
        SegmentKey::from_disk(number.parse().ok()?, generation.parse().ok()?)
            .filter(|key| key.is_compacted())
    }
}

/// A slot of the page file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PageFileSlot(pub u32);

/// The random identity of a data directory, created with it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct NodeId(pub u128);

impl NodeId {
    /// The short form in every entry, enough to recognise entries of another node.
    pub(crate) const fn tag(self) -> u64 {
        self.0 as u64 ^ (self.0 >> 64) as u64
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}
