//! The encoding of facts and message heads.

use std::ops::Range;

use super::{Fact, SettleReason, TransactionDecision};
use crate::bookmark::BookmarkChange;
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::command_batch::{Destination, Destinations, IndexSummary, MessageHead};
use crate::deduplication_key::KeyInQueue;
use crate::id::{AddressId, ConsumerGroupId, Millis, PartitionId, Position, QueueId, ShardId};
use crate::index_entry::EntryFlags;
use crate::position_set::PositionSet;
use crate::queue_bookmarks::QueueBookmarkChange;
use crate::record::MESSAGE_VERSION;
use crate::shard_state::{
    Bucket, HolderKey, LeaseChange, LeaseTerms, PreparedBranch, QueueHistoryFact, RecallMark,
    ReleaseCounts, RetainedFact, RetryWait, WorkerFact, pages,
};
use crate::shard_state::{NamedPartitionFact, OffsetFact};
use crate::topology::TopologyFact;

const SETTLED: u8 = 1;
const RETURNED: u8 = 2;
const MARKED: u8 = 3;
const FIRED: u8 = 4;
const TRIMMED: u8 = 5;
const CURSOR: u8 = 6;
const PRODUCER: u8 = 7;
const PREPARED: u8 = 8;
const DECIDED: u8 = 9;
const TOPOLOGY: u8 = 10;
const RESCHEDULED: u8 = 11;
const FINISHED: u8 = 12;
const FORWARDED: u8 = 13;
/// With the number of all releases.
const RETURNED_COUNTED: u8 = 50;
/// With the holder.
const FIRED_HELD: u8 = 51;
const BRANCHED: u8 = 52;
const LEASES_GRANTED: u8 = 53;
const LEASES_ENDED: u8 = 54;
const LEASES_PASSED: u8 = 55;
const RECALLED: u8 = 59;
const BOOKMARK: u8 = 60;
const STARTED: u8 = 61;
const ANNOTATED: u8 = 62;
const QUEUE_BOOKMARKS: u8 = 63;
const RETAINED: u8 = 64;
const QUEUE_HISTORY: u8 = 65;
const KEYS_KEPT: u8 = 66;
const WORKER: u8 = 67;
/// With the number of all releases, and the wait.
const RETURNED_DELAYED: u8 = 68;
const NAMED_PARTITION: u8 = 75;
/// From machine version 7 on.
const OFFSETS: u8 = 80;

impl Fact {
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Fact::Settled {
                queue,
                range,
                reason,
            } => {
                out.put_u8(SETTLED);
                out.put_number(queue.0);
                out.put_number(range.start.0);
                out.put_number(range.end.0 - range.start.0);
                out.put_u8(reason.code());
            }
            Fact::Returned {
                queue,
                position,
                counts: ReleaseCounts { attempts, releases },
                wait,
            } => {
                let tag = match (releases, wait) {
                    (_, Some(_)) => RETURNED_DELAYED,
                    (0, None) => RETURNED,
                    (_, None) => RETURNED_COUNTED,
                };
                out.put_u8(tag);
                out.put_number(queue.0);
                out.put_number(position.0);
                out.put_number(u64::from(*attempts));
                if tag != RETURNED {
                    out.put_number(u64::from(*releases));
                }
                if let Some(wait) = wait {
                    wait.encode(out);
                }
            }
            Fact::Annotated {
                queue,
                position,
                annotations,
            } => {
                out.put_u8(ANNOTATED);
                out.put_number(queue.0);
                out.put_number(position.0);
                out.put_bytes(annotations);
            }
            Fact::Marked { queue, positions } => {
                out.put_u8(MARKED);
                out.put_number(queue.0);
                positions.encode(out);
            }
            Fact::Fired {
                bucket,
                range,
                holder,
            } => {
                out.put_u8(match holder {
                    None => FIRED,
                    Some(_) => FIRED_HELD,
                });
                bucket.encode(out);
                out.put_number(range.start.0);
                out.put_number(range.end.0 - range.start.0);
                if let Some(HolderKey(key)) = holder {
                    out.put_number(u64::from(*key));
                }
            }
            Fact::Rescheduled {
                bucket,
                first,
                entries,
            } => {
                out.put_u8(RESCHEDULED);
                bucket.encode(out);
                out.put_number(first.0);
                out.put_number(entries.len() as u64);
                for entry in entries {
                    out.extend_from_slice(&entry.to_bytes());
                }
            }
            Fact::Recalled(mark) => {
                out.put_u8(RECALLED);
                mark.encode(out);
            }
            Fact::Worker(fact) => {
                out.put_u8(WORKER);
                fact.encode(out);
            }
            Fact::KeysKept { queue, count } => {
                out.put_u8(KEYS_KEPT);
                out.put_number(queue.0);
                out.put_number(*count);
            }
            Fact::NamedPartition(fact) => {
                out.put_u8(NAMED_PARTITION);
                fact.encode(out);
            }
            Fact::Offsets(fact) => {
                out.put_u8(OFFSETS);
                fact.encode(out);
            }
            Fact::Started { partition, at } => {
                out.put_u8(STARTED);
                put_partition(out, *partition);
                out.put_number(at.0);
            }
            Fact::Trimmed { partition, below } => {
                out.put_u8(TRIMMED);
                put_partition(out, *partition);
                out.put_number(below.0);
            }
            Fact::Cursor {
                group,
                partition,
                offset,
            } => {
                out.put_u8(CURSOR);
                out.put_number(group.0);
                put_partition(out, *partition);
                out.put_number(offset.0);
            }
            Fact::Lease {
                group,
                partition,
                change,
            } => put_lease(out, *group, *partition, change),
            Fact::Producer { name, sequence } => {
                out.put_u8(PRODUCER);
                out.put_str(name);
                out.put_number(*sequence);
            }
            Fact::Bookmark(change) => {
                out.put_u8(BOOKMARK);
                change.encode(out);
            }
            Fact::QueueBookmarks(change) => {
                out.put_u8(QUEUE_BOOKMARKS);
                change.encode(out);
            }
            Fact::Retained(retained) => {
                out.put_u8(RETAINED);
                retained.encode(out);
            }
            Fact::QueueHistory(fact) => {
                out.put_u8(QUEUE_HISTORY);
                fact.encode(out);
            }
            Fact::Prepared { transaction } => {
                out.put_u8(PREPARED);
                out.put_number(*transaction);
            }
            Fact::Decided {
                transaction,
                decision,
            } => {
                out.put_u8(DECIDED);
                out.put_number(*transaction);
                decision.encode(out);
            }
            Fact::Branched {
                transaction,
                branch,
            } => {
                out.put_u8(BRANCHED);
                out.put_number(*transaction);
                branch.encode(out);
            }
            Fact::Finished { transaction } => {
                out.put_u8(FINISHED);
                out.put_number(*transaction);
            }
            Fact::Forwarded {
                source,
                target,
                sequence,
                slots,
            } => {
                out.put_u8(FORWARDED);
                out.put_u8(source.0);
                out.put_u8(target.0);
                out.put_number(*sequence);
                out.put_number(u64::from(slots.start));
                out.put_number(u64::from(slots.end - slots.start));
            }
            Fact::Topology(fact) => {
                out.put_u8(TOPOLOGY);
                let mut bytes = Vec::new();
                fact.encode(&mut bytes);
                out.put_bytes(&bytes);
            }
        }
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<Fact, Undecodable> {
        Ok(match reader.u8()? {
            SETTLED => {
                let queue = QueueId::decode(reader)?;
                let range = range(reader)?;
                let reason = SettleReason::from_code(reader.u8()?)?;
                Fact::Settled {
                    queue,
                    range,
                    reason,
                }
            }
            tag @ (RETURNED | RETURNED_COUNTED | RETURNED_DELAYED) => Fact::Returned {
                queue: QueueId::decode(reader)?,
                position: Position(reader.number()?),
                counts: ReleaseCounts {
                    attempts: reader.u32()?,
                    releases: match tag {
                        RETURNED => 0,
                        _ => reader.u32()?,
                    },
                },
                wait: (tag == RETURNED_DELAYED)
                    .then(|| RetryWait::decode(reader))
                    .transpose()?,
            },
            ANNOTATED => Fact::Annotated {
                queue: QueueId::decode(reader)?,
                position: Position(reader.number()?),
                annotations: reader.bytes()?.into(),
            },
            MARKED => Fact::Marked {
                queue: QueueId::decode(reader)?,
                positions: PositionSet::decode(reader)?,
            },
            tag @ (FIRED | FIRED_HELD) => Fact::Fired {
                bucket: Bucket::decode(reader)?,
                range: range(reader)?,
                holder: match tag {
                    FIRED => None,
                    _ => Some(HolderKey(reader.u32()?)),
                },
            },
            RESCHEDULED => {
                let bucket = Bucket::decode(reader)?;
                if bucket.is_finest() {
                    return Err(Undecodable("bucket"));
                }
                let first = Position(reader.number()?);
                let entries = (0..reader.count()?)
                    .map(|_| pages::entry(reader))
                    .collect::<Result<_, _>>()?;
                Fact::Rescheduled {
                    bucket,
                    first,
                    entries,
                }
            }
            RECALLED => Fact::Recalled(RecallMark::decode(reader)?),
            WORKER => WorkerFact::decode(reader)?.into(),
            KEYS_KEPT => Fact::KeysKept {
                queue: QueueId::decode(reader)?,
                count: reader.number()?,
            },
            NAMED_PARTITION => Fact::NamedPartition(Box::new(NamedPartitionFact::decode(reader)?)),
            OFFSETS => Fact::Offsets(Box::new(OffsetFact::decode(reader)?)),
            STARTED => Fact::Started {
                partition: partition(reader)?,
                at: Position(reader.number()?),
            },
            TRIMMED => Fact::Trimmed {
                partition: partition(reader)?,
                below: Position(reader.number()?),
            },
            CURSOR => Fact::Cursor {
                group: ConsumerGroupId(reader.number()?),
                partition: partition(reader)?,
                offset: Position(reader.number()?),
            },
            tag @ (LEASES_GRANTED | LEASES_ENDED | LEASES_PASSED) => Fact::Lease {
                group: ConsumerGroupId(reader.number()?),
                partition: partition(reader)?,
                change: match tag {
                    LEASES_GRANTED => LeaseChange::Granted(Box::new((
                        range(reader)?,
                        LeaseTerms::decode(reader)?,
                    ))),
                    LEASES_ENDED => LeaseChange::Ended(range(reader)?),
                    _ => LeaseChange::Passed(Position(reader.number()?)),
                },
            },
            PRODUCER => Fact::Producer {
                name: reader.str()?.into(),
                sequence: reader.number()?,
            },
            BOOKMARK => Fact::Bookmark(Box::new(BookmarkChange::decode(reader)?)),
            QUEUE_BOOKMARKS => Fact::QueueBookmarks(Box::new(QueueBookmarkChange::decode(reader)?)),
            RETAINED => Fact::Retained(Box::new(RetainedFact::decode(reader)?)),
            QUEUE_HISTORY => QueueHistoryFact::decode(reader)?.into(),
            PREPARED => Fact::Prepared {
                transaction: reader.number()?,
            },
            DECIDED => {
                let transaction = reader.number()?;
                let decision = TransactionDecision::decode(reader)?;
                Fact::Decided {
                    transaction,
                    decision,
                }
            }
            BRANCHED => Fact::Branched {
                transaction: reader.number()?,
                branch: Box::new(PreparedBranch::decode(reader)?),
            },
            FINISHED => Fact::Finished {
                transaction: reader.number()?,
            },
            FORWARDED => {
                let (source, target) = (shard(reader)?, shard(reader)?);
                let sequence = reader.number()?;
                let start = slot(reader)?;
                let end = start
                    .checked_add(slot(reader)?)
                    .ok_or(Undecodable("slots"))?;
                Fact::Forwarded {
                    source,
                    target,
                    sequence,
                    slots: start..end,
                }
            }
            TOPOLOGY => Fact::Topology(TopologyFact::decode(reader.bytes()?)?),
            _ => return Err(Undecodable("fact")),
        })
    }

    /// Decodes all facts in `bytes`.
    pub fn decode_all(bytes: &[u8]) -> Result<Vec<Fact>, Undecodable> {
        let mut reader = ByteReader::new(bytes);
        let mut facts = Vec::new();
        while !reader.is_empty() {
            facts.push(Fact::decode(&mut reader)?);
        }
        Ok(facts)
    }
}

impl SettleReason {
    fn code(self) -> u8 {
        match self {
            SettleReason::Accepted => 1,
            SettleReason::Rejected => 2,
            SettleReason::Expired => 3,
            SettleReason::Purged => 4,
            SettleReason::Moved => 5,
            SettleReason::Dropped => 6,
            SettleReason::InTransit => 7,
        }
    }

    fn from_code(code: u8) -> Result<SettleReason, Undecodable> {
        Ok(match code {
            1 => SettleReason::Accepted,
            2 => SettleReason::Rejected,
            3 => SettleReason::Expired,
            4 => SettleReason::Purged,
            5 => SettleReason::Moved,
            6 => SettleReason::Dropped,
            7 => SettleReason::InTransit,
            _ => return Err(Undecodable("reason")),
        })
    }
}

impl TransactionDecision {
    pub(in crate::shard_state) fn encode(self, out: &mut Vec<u8>) {
        out.put_flag(self == TransactionDecision::Commit);
    }

    pub(in crate::shard_state) fn decode(
        reader: &mut ByteReader<'_>,
    ) -> Result<TransactionDecision, Undecodable> {
        Ok(if reader.flag()? {
            TransactionDecision::Commit
        } else {
            TransactionDecision::Abort
        })
    }
}

fn put_lease(
    out: &mut Vec<u8>,
    group: ConsumerGroupId,
    partition: PartitionId,
    change: &LeaseChange,
) {
    let mut begin = |tag, start: Position| {
        out.put_u8(tag);
        out.put_number(group.0);
        put_partition(out, partition);
        out.put_number(start.0);
    };
    match change {
        LeaseChange::Granted(granted) => {
            let (range, terms) = &**granted;
            begin(LEASES_GRANTED, range.start);
            out.put_number(range.end.0 - range.start.0);
            terms.encode(out);
        }
        LeaseChange::Ended(range) => {
            begin(LEASES_ENDED, range.start);
            out.put_number(range.end.0 - range.start.0);
        }
        LeaseChange::Passed(next) => begin(LEASES_PASSED, *next),
    }
}

fn range(reader: &mut ByteReader<'_>) -> Result<Range<Position>, Undecodable> {
    let start = reader.number()?;
    let end = start.checked_add(reader.number()?);
    let end = end.ok_or(Undecodable("range"))?;
    Ok(Position(start)..Position(end))
}

fn slot(reader: &mut ByteReader<'_>) -> Result<u16, Undecodable> {
    u16::try_from(reader.number()?).map_err(|_| Undecodable("slot"))
}

pub(in crate::shard_state) fn shard(reader: &mut ByteReader<'_>) -> Result<ShardId, Undecodable> {
    let number = reader.u8()?;
    if number > ShardId::VOLATILE.0 {
        return Err(Undecodable("shard"));
    }
    Ok(ShardId(number))
}

pub(in crate::shard_state) fn put_partition(out: &mut Vec<u8>, partition: PartitionId) {
    out.put_number(partition.address.0);
    out.put_number(u64::from(partition.number));
}

pub(in crate::shard_state) fn partition(
    reader: &mut ByteReader<'_>,
) -> Result<PartitionId, Undecodable> {
    Ok(PartitionId {
        address: AddressId(reader.number()?),
        number: reader.u32()?,
    })
}

impl MessageHead {
    /// Encodes everything except the size, which the log entry itself stores:
    /// `version 1 | index flags | fields | [priority] | [expires] | [tag hash] | [body size]
    /// | destinations… | [keys…] | [size]`. Only the head of an omitted record has the size.
    pub fn encode_meta(&self, out: &mut Vec<u8>) {
        let IndexSummary {
            flags,
            priority,
            expires,
            tag_hash,
            body_size,
            is_extended,
            is_omitted,
        } = self.summary;
        let mut fields = 0;
        for (bit, set) in [
            (PRIORITY, priority.is_some()),
            (EXPIRES, expires.is_some()),
            (TAG_HASH, tag_hash != 0),
            (BODY_SIZE, body_size != 0),
            (KEYS, !self.destinations.keys().is_empty()),
            (EXTENDED, is_extended),
            (OMITTED, is_omitted),
        ] {
            fields |= if set { bit } else { 0 };
        }
        out.extend_from_slice(&[MESSAGE_VERSION, flags.0, fields]);
        if let Some(priority) = priority {
            out.put_u8(priority);
        }
        if let Some(expires) = expires {
            out.put_number(expires.0);
        }
        if tag_hash != 0 {
            out.put_number(u64::from(tag_hash));
        }
        if body_size != 0 {
            out.put_number(u64::from(body_size));
        }
        let destinations = self.destinations.as_slice();
        out.put_number(destinations.len() as u64);
        for destination in destinations {
            match destination {
                Destination::Queue(queue) => {
                    out.put_u8(1);
                    out.put_number(queue.0);
                }
                Destination::Partition(partition) => {
                    out.put_u8(2);
                    put_partition(out, *partition);
                }
                Destination::Timer(due) => {
                    out.put_u8(3);
                    out.put_number(due.0);
                }
            }
        }
        let keys = self.destinations.keys();
        if !keys.is_empty() {
            out.put_number(keys.len() as u64);
            keys.iter().for_each(|key| key.encode(out));
        }
        if is_omitted {
            out.put_number(u64::from(self.size));
        }
    }

    pub fn decode_meta(size: u32, meta: &[u8]) -> Result<MessageHead, Undecodable> {
        let mut reader = ByteReader::new(meta);
        let (summary, has_keys) = summary(&mut reader)?;
        let destinations = match reader.count()? {
            1 => Destinations::One(destination(&mut reader)?),
            count => {
                let all = (0..count).map(|_| destination(&mut reader));
                Destinations::Many(all.collect::<Result<_, _>>()?)
            }
        };
        let destinations = match has_keys {
            true => {
                let keys = (0..reader.count()?).map(|_| KeyInQueue::decode(&mut reader));
                destinations.with_keys(keys.collect::<Result<_, _>>()?)
            }
            false => destinations,
        };
        Ok(MessageHead {
            size: if summary.is_omitted {
                reader.u32()?
            } else {
                size
            },
            summary,
            destinations,
        })
    }

    /// Only the numbered partitions among the destinations. Stops at the first undecodable byte.
    pub fn partitions(meta: &[u8]) -> impl Iterator<Item = PartitionId> + '_ {
        let mut reader = ByteReader::new(meta);
        let count = summary(&mut reader).and_then(|_| reader.count());
        let count = count.unwrap_or_default();
        let destinations = (0..count).map_while(move |_| destination(&mut reader).ok());
        destinations.filter_map(|destination| match destination {
            Destination::Partition(partition) => Some(partition).filter(|it| !it.is_named()),
            Destination::Queue(_) | Destination::Timer(_) => None,
        })
    }
}

const PRIORITY: u8 = 1;
const EXPIRES: u8 = 2;
const TAG_HASH: u8 = 4;
const BODY_SIZE: u8 = 8;
const KEYS: u8 = 16;
const EXTENDED: u8 = 32;
/// Releases up to 0.6 refuse a head with this field.
const OMITTED: u8 = 64;
const ALL_FIELDS: u8 = 127;

/// Also returns whether the head has keys.
fn summary(reader: &mut ByteReader<'_>) -> Result<(IndexSummary, bool), Undecodable> {
    if reader.u8()? != MESSAGE_VERSION {
        return Err(Undecodable("message head version"));
    }
    let flags = EntryFlags(reader.u8()?);
    let fields = reader.u8()?;
    if fields & !ALL_FIELDS != 0 {
        return Err(Undecodable("message head fields"));
    }
    let has = |bit: u8| fields & bit != 0;
    let summary = IndexSummary {
        flags,
        priority: if has(PRIORITY) {
            Some(reader.u8()?)
        } else {
            None
        },
        expires: if has(EXPIRES) {
            Some(Millis(reader.number()?))
        } else {
            None
        },
        tag_hash: if has(TAG_HASH) { reader.u32()? } else { 0 },
        body_size: if has(BODY_SIZE) { reader.u32()? } else { 0 },
        is_extended: has(EXTENDED),
        is_omitted: has(OMITTED),
    };
    Ok((summary, has(KEYS)))
}

fn destination(reader: &mut ByteReader<'_>) -> Result<Destination, Undecodable> {
    Ok(match reader.u8()? {
        1 => Destination::Queue(QueueId::decode(reader)?),
        2 => Destination::Partition(partition(reader)?),
        3 => Destination::Timer(Millis(reader.number()?)),
        _ => return Err(Undecodable("destination")),
    })
}
