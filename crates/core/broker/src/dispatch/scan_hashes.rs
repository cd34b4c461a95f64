//! Remembers what scans with filters have read, so that the next scan reads only the messages that can match.
//!
//! ```text
//! position            1024  1025  1026  1027  1028
//! JMSCorrelationID    9f31  c0de  ····  77a2  c0de      a scan for c0de reads 1025, 1026 and 1028
//! ```
//!
//! A *column* has a hash of 4 bytes for one property of each message that a scan has read. A position never gets
//! another message, and a record never changes, so a hash stays true whatever happens to the queue. A position
//! without a hash can match.
//!
//! All of it can be dropped at any time. That happens to a column that nobody uses, to the hashes of messages that are
//! gone, and to everything when memory is short.
//!
//! Caveat: the first scan reads every message, and so does a filter without [keys](FilterKeys).

use std::collections::BTreeMap;
use std::ops::Range;

use crate::command_batch::Destination;
use crate::filter::{FilterKeys, FilterLimits, Predicate, Probe, ValueHash};
use crate::id::{Millis, NamespaceId, PartitionId, Position};
use crate::memory::{MemoryAccount, MemoryCharge, MemoryKind};
use crate::properties::Properties;
use crate::shard_state::ShardState;

const CHUNK_POSITIONS: u64 = 1024;
/// A chunk with its place in the maps.
const CHUNK_BYTES: u64 = size_of::<Chunk>() as u64 + 400;
/// Hashes are compared in blocks of this size, with one bit for each result.
const BLOCK_POSITIONS: u64 = u64::BITS as u64;
/// The steps of a filter that one pass over a block is worth.
const BLOCK_STEPS: u64 = 32;
/// The most columns of one queue or partition.
const COLUMNS_MAX: usize = 8;
/// Streams and partitions keep their messages, so a column has only the last chunks that were read.
const WINDOW_CHUNKS_MAX: usize = 64;
/// A larger filter, or one with a longer name, is evaluated for each message.
const SIEVED: FilterLimits = FilterLimits {
    nodes: 300,
    ..FilterLimits::STORED
};
const PROBE_BYTES_MAX: u64 = 256;
/// A read of a partition finds the keys of its filter each time, which does not pay for fewer messages.
const PARTITION_POSITIONS_MIN: u64 = 8;

const BYTES_MAX: u64 = 64 << 20;
/// The hashes grow up to this part of the free memory, and are dropped when they have twice as much.
const FREE_DIVISOR: u64 = 16;
/// What the first step may take, before the account is asked.
const FIRST_BYTES_MAX: u64 = 16 * CHUNK_BYTES;
const SWEEP_MS: u64 = 1000;
const UNUSED_MS: u64 = 30_000;

type Chunk = [ValueHash; CHUNK_POSITIONS as usize];

/// The keys of a filter, and where it scans.
#[derive(Clone, Copy)]
pub(crate) struct Sieve<'a> {
    of: Destination,
    keys: &'a FilterKeys,
    chunks_max: usize,
}

#[derive(Debug, Default)]
pub(super) struct ScanHashes {
    columns: BTreeMap<Destination, Vec<Column>>,
    bytes: u64,
    /// `None` until the account was asked.
    bytes_max: Option<u64>,
    charge: Option<MemoryCharge>,
    swept: Millis,
}

#[derive(Debug)]
struct Column {
    probe: Probe,
    /// By position, divided by their size.
    chunks: BTreeMap<u64, Box<Chunk>>,
    /// The first sweep after its last use.
    unused_since: Option<Millis>,
}

impl<'a> Sieve<'a> {
    /// Whether a filter is small enough that its keys cost less than its evaluations.
    pub(super) fn suits(filter: &Predicate) -> bool {
        filter.check(SIEVED).is_ok()
    }

    pub(super) fn in_queue(of: Destination, keys: &'a FilterKeys) -> Sieve<'a> {
        Sieve {
            of,
            keys,
            chunks_max: usize::MAX,
        }
    }

    /// The keys for a scan of these positions of a partition, if they are worth finding. The number of a named
    /// partition can be used again, so its positions can get other messages.
    pub(super) fn keys_for(
        filter: Option<&Predicate>,
        partition: PartitionId,
        positions: Range<Position>,
    ) -> Option<FilterKeys> {
        let is_worth = |filter: &&Predicate| {
            positions.end.0.saturating_sub(positions.start.0) >= PARTITION_POSITIONS_MIN
                && !partition.is_named()
                && Sieve::suits(filter)
        };
        FilterKeys::of(filter.filter(is_worth)?)
    }

    /// For a stream or partition.
    pub(super) fn in_log(of: Destination, keys: &'a FilterKeys) -> Sieve<'a> {
        Sieve {
            of,
            keys,
            chunks_max: WINDOW_CHUNKS_MAX,
        }
    }
}

impl ScanHashes {
    /// The first position from `from` on that can match, or the end of its chunk. Adds its work to `steps`.
    pub fn skip(&mut self, sieve: Sieve<'_>, from: Position, steps: &mut u64) -> Position {
        let Some(columns) = self.columns.get_mut(&sieve.of) else {
            return from;
        };
        let mut at = from.0;
        loop {
            let passed = at % BLOCK_POSITIONS;
            let possible = possible_in_block(sieve.keys, columns, at - passed, steps) >> passed;
            if possible != 0 {
                return Position(at + u64::from(possible.trailing_zeros()));
            }
            at += BLOCK_POSITIONS - passed;
            if at.is_multiple_of(CHUNK_POSITIONS) {
                return Position(at);
            }
        }
    }

    /// Remembers the hashes of a message. Returns whether it can match.
    pub fn learn(&mut self, sieve: Sieve<'_>, at: Position, message: &dyn Properties) -> bool {
        let mut learn = |keys| self.learn(Sieve { keys, ..sieve }, at, message);
        // All parts are learned, since the next filter can need any of them.
        match sieve.keys {
            FilterKeys::All(parts) => parts.iter().filter(|part| !learn(part)).count() == 0,
            FilterKeys::Any(parts) => parts.iter().filter(|part| learn(part)).count() != 0,
            FilterKeys::OneOf(probe, hashes) => self.slot(sieve, probe, at).is_none_or(|slot| {
                if *slot == ValueHash::ANY {
                    *slot = probe.hash(message);
                }
                can_match(*slot, hashes)
            }),
        }
    }

    /// `None` if there is no room.
    fn slot(&mut self, sieve: Sieve<'_>, probe: &Probe, at: Position) -> Option<&mut ValueHash> {
        let has_room = self.bytes + CHUNK_BYTES <= self.bytes_max.unwrap_or(FIRST_BYTES_MAX)
            && probe.memory_bytes() <= PROBE_BYTES_MAX;
        let columns = if has_room {
            self.columns.entry(sieve.of).or_default()
        } else {
            self.columns.get_mut(&sieve.of)?
        };
        let place = columns.iter().position(|column| column.probe == *probe);
        let place = place.unwrap_or(columns.len());
        if has_room && place == columns.len() && place < COLUMNS_MAX {
            columns.push(Column {
                probe: probe.clone(),
                chunks: BTreeMap::new(),
                unused_since: None,
            });
        }
        let (chunks, number) = (&mut columns.get_mut(place)?.chunks, at.0 / CHUNK_POSITIONS);
        if !chunks.contains_key(&number) {
            if chunks.len() >= sieve.chunks_max {
                chunks
                    .first_entry()
                    .filter(|first| *first.key() < number)?
                    .remove();
            } else if has_room {
                self.bytes += CHUNK_BYTES;
            } else {
                return None;
            }
            chunks.insert(number, Box::new([ValueHash::ANY; CHUNK_POSITIONS as usize]));
        }
        Some(&mut chunks.get_mut(&number)?[(at.0 % CHUNK_POSITIONS) as usize])
    }

    pub fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// Drops what is not worth its memory, and charges the rest. It belongs to no user.
    pub fn maintain(&mut self, shard_state: &ShardState, account: &MemoryAccount, now: Millis) {
        if now.since(self.swept) >= SWEEP_MS {
            self.sweep(shard_state, now);
        }
        let charged = self.charge.as_ref().map_or(0, MemoryCharge::bytes);
        let free = account.free_bytes(MemoryKind::Stored);
        let share = free.saturating_add(charged) / FREE_DIVISOR;
        if self.is_empty() || self.bytes > 2 * share {
            *self = ScanHashes::default();
            return;
        }
        self.bytes_max = Some(share.min(BYTES_MAX));
        if self.bytes != charged {
            let nobody = || account.holder("", NamespaceId::DEFAULT);
            let charge = || nobody().charge(MemoryKind::Stored, 0);
            self.charge.get_or_insert_with(charge).set(self.bytes);
        }
    }

    fn sweep(&mut self, shard_state: &ShardState, now: Millis) {
        let mut chunks = 0;
        self.columns.retain(|of, columns| {
            columns.retain_mut(|column| {
                if now.since(*column.unused_since.get_or_insert(now)) >= UNUSED_MS {
                    return false;
                }
                column.chunks.retain(|number, _| {
                    let live = next_live(shard_state, *of, Position(number * CHUNK_POSITIONS));
                    live.is_some_and(|live| live.0 / CHUNK_POSITIONS == *number)
                });
                chunks += column.chunks.len() as u64;
                !column.chunks.is_empty()
            });
            !columns.is_empty()
        });
        (self.bytes, self.swept) = (chunks * CHUNK_BYTES, now);
    }

    pub fn deadline(&self) -> Option<Millis> {
        (!self.is_empty()).then(|| self.swept.plus(UNUSED_MS))
    }
}

fn next_live(shard_state: &ShardState, of: Destination, from: Position) -> Option<Position> {
    match of {
        Destination::Queue(id) => shard_state.queue(id)?.next_live(from),
        Destination::Partition(id) => shard_state.partition(id)?.0.next_live(from),
        Destination::Timer(_) => None,
    }
}

fn can_match(found: ValueHash, wanted: &[ValueHash]) -> bool {
    found == ValueHash::ANY || wanted.binary_search(&found).is_ok()
}

/// One bit for each position from `start` on: whether its message can match.
fn possible_in_block(
    keys: &FilterKeys,
    columns: &mut [Column],
    start: u64,
    steps: &mut u64,
) -> u64 {
    let possible = |part| possible_in_block(part, columns, start, steps);
    let (probe, wanted) = match keys {
        FilterKeys::All(parts) => return parts.iter().map(possible).fold(!0, |a, b| a & b),
        FilterKeys::Any(parts) => return parts.iter().map(possible).fold(0, |a, b| a | b),
        FilterKeys::OneOf(probe, wanted) => (probe, wanted),
    };
    let Some(column) = columns.iter_mut().find(|column| column.probe == *probe) else {
        return !0;
    };
    column.unused_since = None;
    let Some(chunk) = column.chunks.get(&(start / CHUNK_POSITIONS)) else {
        return !0;
    };
    *steps += BLOCK_STEPS * u64::from(1 + wanted.len().ilog2());
    let block = &chunk[(start % CHUNK_POSITIONS) as usize..][..BLOCK_POSITIONS as usize];
    match **wanted {
        [only] => bits(block, |found| (found == only) | (found == ValueHash::ANY)),
        _ => bits(block, |found| can_match(found, wanted)),
    }
}

fn bits(block: &[ValueHash], is_set: impl Fn(ValueHash) -> bool) -> u64 {
    let numbered = block.iter().enumerate();
    numbered.fold(0, |bits, (bit, hash)| {
        bits | (u64::from(is_set(*hash)) << bit)
    })
}

#[cfg(test)]
mod tests {
    use support::Rng;

    use super::*;
    use crate::filter::samples::{SampleMessage, random_filter};
    use crate::id::QueueId;

    /// With too little room for all columns, and a window that is shorter than the messages.
    #[test]
    fn no_scan_skips_a_message_that_matches() {
        let mut rng = Rng::new(4);
        let messages = Vec::from_iter((0..2500).map(|_| SampleMessage::random(&mut rng)));
        let (mut hashes, mut skipped) = (ScanHashes::default(), 0);
        for round in 0..400 {
            let filter = random_filter(&mut rng, 2);
            let Some(keys) = &FilterKeys::of(&filter) else {
                continue;
            };
            let sieve = Sieve {
                of: Destination::Queue(QueueId(round % 2)),
                keys,
                chunks_max: 2,
            };
            let mut next = Position(0);
            for (at, message) in (0..).zip(&messages).skip(rng.index(2500)).take(1200) {
                let at = Position(at);
                if next <= at {
                    next = hashes.skip(sieve, at, &mut 0);
                    skipped += next.0 - at.0;
                }
                let can_match = next == at && hashes.learn(sieve, at, message);
                assert!(
                    can_match || !filter.matches(message),
                    "{filter:?} {message:?}"
                );
            }
            assert!(hashes.bytes <= FIRST_BYTES_MAX);
        }
        assert!(skipped > 10_000, "{skipped}");
    }
}
