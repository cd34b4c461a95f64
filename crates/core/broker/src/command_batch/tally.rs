//! Counts which session sends how many messages to which address, and the queues that get them.
//!
//! A tally exists only while an operator looks at the flows. It reads the first [`WORK_PER_STRIDE`] messages, then
//! every second one on average, then every fourth, and gives each a weight. So its work grows with the logarithm of
//! the traffic, and its counts are estimates once it skips.

use std::collections::BTreeMap;

use super::{BatchSlot, Command, CommandBatch, Destination};
use crate::id::{Millis, NamespaceId, QueueId, SessionId, ShardId};
use crate::per_shard::PerShard;
use crate::record::Record;
use crate::streams::{PackedPlace, StreamCommand};

/// The stride doubles after this many messages and destinations.
const WORK_PER_STRIDE: u64 = 4096;
/// Sends and their queues. Further ones are not counted. Keys are left out from half of it on.
const ENTRIES_MAX: usize = 32_768;

#[derive(Debug)]
pub struct PublishTally {
    pub began: Millis,
    pub sends: BTreeMap<TalliedSend, TalliedMessages>,
    /// Whether the messages of this session to this address are told apart by their keys.
    has_keys: fn(SessionId, &str) -> bool,
    entries: usize,
    work: u64,
    /// Commands until the next one that is read, and the number for which that one stands.
    skipped: u64,
    weight: u64,
    /// A fixed stride would always meet the same one of two publishers that take turns.
    chance: u64,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TalliedSend {
    pub session: SessionId,
    pub namespace: NamespaceId,
    pub address: Box<str>,
    pub key: Option<Box<str>>,
}

#[derive(Default, PartialEq, Eq, Debug)]
pub struct TalliedMessages {
    pub messages: u64,
    pub by_queue: BTreeMap<QueueId, u64>,
}

/// The start of one record. Commands name their records in ascending order, so the next one is near.
#[derive(Default)]
pub(super) struct RecordCursor {
    batch: usize,
    slot: usize,
    start: usize,
}

impl RecordCursor {
    pub(super) fn read<'b>(
        &mut self,
        commands: &'b CommandBatch,
        shard: ShardId,
        copy: BatchSlot,
    ) -> Option<Record<'b>> {
        let (number, slot) = (copy.batch as usize, usize::from(copy.slot));
        if number != self.batch || slot < self.slot {
            (self.batch, self.slot, self.start) = (number, 0, 0);
        }
        let batch = commands.batches[shard].get(number)?;
        let passed = batch.heads.get(self.slot..slot)?.iter();
        self.start += passed.map(|head| head.size as usize).sum::<usize>();
        self.slot = slot;
        let end = self.start + batch.heads.get(slot)?.size as usize;
        Record::decode(batch.records.get(self.start..end)?).ok()
    }
}

impl PublishTally {
    pub fn new(began: Millis, has_keys: fn(SessionId, &str) -> bool) -> PublishTally {
        PublishTally {
            began,
            sends: BTreeMap::new(),
            has_keys,
            entries: 0,
            work: 0,
            skipped: 0,
            weight: 1,
            chance: began.0 | 1,
        }
    }

    /// Whether it has skipped messages, or had no room for some.
    pub fn is_estimate(&self) -> bool {
        self.work >= WORK_PER_STRIDE || self.entries >= ENTRIES_MAX
    }

    pub fn count(&mut self, batch: &CommandBatch) {
        let mut cursors = PerShard::<RecordCursor>::default();
        for (session, command) in &batch.commands {
            let (copies, messages) = match command {
                Command::Publish { copies, .. } if self.is_due() => (*copies, 1),
                Command::Stream(command) => match &**command {
                    StreamCommand::Append(it) if !it.slots.is_empty() && self.is_due() => {
                        let heads = &batch.batches[ShardId::LOG][it.batch as usize].heads;
                        let packed = heads[it.slots.clone()].iter().map(|it| it.summary.packed());
                        let counts = packed.map(|it| it.map_or(1, PackedPlace::messages));
                        let mut copies = PerShard::default();
                        copies[ShardId::LOG] = Some(BatchSlot {
                            batch: it.batch,
                            slot: it.slots.start as u16,
                        });
                        (copies, counts.map(u64::from).sum())
                    }
                    _ => continue,
                },
                _ => continue,
            };
            let copies = ShardId::ALL.map(|shard| Some((shard, copies[shard]?)));
            let copies = copies.into_iter().flatten();
            let first = copies.clone().next();
            let record = first.and_then(|(shard, copy)| cursors[shard].read(batch, shard, copy));
            if let Some(record) = record {
                let heads = copies.map(|(shard, copy)| batch.head(shard, copy));
                let destinations = heads.flat_map(|head| head.destinations.as_slice());
                self.add(*session, &record, destinations, messages * self.weight);
            }
            self.choose_next();
        }
    }

    fn is_due(&mut self) -> bool {
        let is_due = self.skipped == 0;
        self.skipped = self.skipped.saturating_sub(1);
        is_due
    }

    fn choose_next(&mut self) {
        let stride = 1_u64 << (self.work / WORK_PER_STRIDE).min(16);
        // Xorshift.
        self.chance ^= self.chance << 13;
        self.chance ^= self.chance >> 7;
        self.chance ^= self.chance << 17;
        self.skipped = self.chance % (2 * stride - 1);
        self.weight = self.skipped + 1;
    }

    fn add<'d>(
        &mut self,
        session: SessionId,
        record: &Record<'_>,
        destinations: impl Iterator<Item = &'d Destination>,
        messages: u64,
    ) {
        self.work += 1;
        let envelope = &record.envelope;
        let mut send = TalliedSend {
            session,
            namespace: envelope.namespace,
            address: envelope.address.into(),
            key: (self.has_keys)(session, envelope.address).then(|| envelope.key.into()),
        };
        if self.entries >= ENTRIES_MAX / 2 && !self.sends.contains_key(&send) {
            send.key = None;
        }
        if !self.sends.contains_key(&send) {
            if self.entries >= ENTRIES_MAX {
                return;
            }
            self.entries += 1;
        }
        let counted = self.sends.entry(send).or_default();
        counted.messages += messages;
        for destination in destinations {
            self.work += 1;
            let Destination::Queue(queue) = destination else {
                continue;
            };
            if let Some(count) = counted.by_queue.get_mut(queue) {
                *count += messages;
            } else if self.entries < ENTRIES_MAX {
                self.entries += 1;
                counted.by_queue.insert(*queue, messages);
            }
        }
    }
}
