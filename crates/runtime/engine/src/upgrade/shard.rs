//! The facts and the shard state of f290469.
//!
//! Most fields are the same as in b27e9dff, so they are copied one by one into that format, which
//! every later version reads.

use std::collections::BTreeMap;

use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use broker::event::page_bytes;
use broker::id::{Index, MessageRef, Position, ShardId};
use broker::index_entry::{EntryFlags, IndexEntry};
use broker::position_set::PositionSet;
use broker::shard_state::entries_from;
use store::{LoadError, LogIndex, PageFileSlot, RecordId, WritePage};

use super::message::{self, RecordSummary};
use super::{FormatUpgrade, UpgradeError, topology};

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

/// The numbers in the bitmap of a page's settled entries.
const BITMAP_WORDS: usize = 8;
/// Version, four counters of which one has two bytes, and the count of facts.
const TOPOLOGY_BYTES_MIN: u8 = 7;

/// The state began with its version and the length of the topology. Later versions have the version
/// of messages there, which must stay below [`TOPOLOGY_BYTES_MIN`] while the state has version 1.
pub(crate) fn is_old_state(state: &[u8]) -> bool {
    matches!(state, [1, second, ..] if *second >= TOPOLOGY_BYTES_MIN)
}

/// Whether these can be the first facts of a log of f290469.
pub(super) fn are_first_old_facts(facts: &[u8]) -> bool {
    let mut reader = ByteReader::new(facts);
    reader.u8() == Ok(TOPOLOGY) && reader.bytes().is_ok_and(topology::is_first_old_fact)
}

/// Translates the facts of a log entry.
pub(super) fn facts(
    upgrade: &FormatUpgrade<'_>,
    index: LogIndex,
    old: &[u8],
) -> Result<Vec<u8>, UpgradeError> {
    let mut copy = FieldCopy::new(upgrade, old);
    // For a replay without a checkpoint.
    if index.number() == 1 {
        for fact in &upgrade.ids.configured {
            copy.new.put_u8(TOPOLOGY);
            copy.new.put_bytes(&topology::encoded(fact));
        }
    }
    while !copy.old.is_empty() {
        copy.fact()?;
    }
    Ok(copy.new)
}

/// Translates the state of a checkpoint, and the pages that it names.
pub(super) fn state(
    upgrade: &FormatUpgrade<'_>,
    old: &[u8],
    write_page: &mut WritePage<'_>,
) -> Result<Vec<u8>, UpgradeError> {
    let mut copy = FieldCopy::new(upgrade, old);
    // The version of the state, then that of its messages.
    copy.byte()?;
    copy.new.put_u8(1);
    let topology = topology::checkpoint(copy.old.bytes()?, &upgrade.ids)?;
    copy.new.put_bytes(&topology);
    // The last applied entry and its time.
    copy.numbers(2)?;
    for _ in 0..copy.count()? {
        copy.queue(write_page)?;
    }
    for _ in 0..copy.count()? {
        // With its first offset.
        copy.partition()?;
        copy.numbers(1)?;
        copy.pages(IndexOwner::Other, write_page)?;
    }
    for _ in 0..copy.count()? {
        // A cursor, with group and offset.
        copy.partition()?;
        copy.numbers(2)?;
    }
    for _ in 0..copy.count()? {
        copy.bucket()?;
        copy.pages(IndexOwner::Other, write_page)?;
    }
    for _ in 0..copy.count()? {
        // A producer, with sequence number and time.
        copy.text()?;
        copy.numbers(2)?;
    }
    for _ in 0..copy.count()? {
        copy.prepared_transaction()?;
    }
    for _ in 0..copy.count()? {
        // A transaction and its decision.
        copy.numbers(1)?;
        copy.byte()?;
    }
    for _ in 0..copy.count()? {
        copy.shards()?;
        copy.numbers(1)?;
    }
    match copy.old.is_empty() {
        true => Ok(copy.new),
        false => Err(Undecodable("end of the state").into()),
    }
}

/// Only the index entries of queues have the size of the body.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IndexOwner {
    Queue,
    /// A partition, or a bucket of delayed messages.
    Other,
}

/// Reads fields of the old format and appends them in the new one.
struct FieldCopy<'a> {
    upgrade: &'a FormatUpgrade<'a>,
    old: ByteReader<'a>,
    new: Vec<u8>,
}

impl<'a> FieldCopy<'a> {
    fn new(upgrade: &'a FormatUpgrade<'a>, old: &'a [u8]) -> FieldCopy<'a> {
        FieldCopy {
            upgrade,
            old: ByteReader::new(old),
            new: Vec::with_capacity(old.len()),
        }
    }

    fn fact(&mut self) -> Result<(), UpgradeError> {
        match self.byte()? {
            SETTLED => {
                self.numbers(3)?;
                self.byte()?;
            }
            RETURNED => self.numbers(3)?,
            MARKED => {
                self.numbers(1)?;
                self.delivery_mark()?;
            }
            FIRED => {
                self.bucket()?;
                self.numbers(2)?;
            }
            RESCHEDULED => {
                self.bucket()?;
                self.numbers(1)?;
                self.inline_entries(IndexOwner::Other)?;
            }
            TRIMMED => {
                self.partition()?;
                self.numbers(1)?;
            }
            CURSOR => {
                self.numbers(1)?;
                self.partition()?;
                self.numbers(1)?;
            }
            PRODUCER => {
                self.text()?;
                self.numbers(1)?;
            }
            PREPARED | FINISHED => self.numbers(1)?,
            DECIDED => {
                self.numbers(1)?;
                self.byte()?;
            }
            FORWARDED => {
                self.shards()?;
                self.numbers(3)?;
            }
            TOPOLOGY => {
                let fact = topology::fact(self.old.bytes()?, &self.upgrade.ids)?;
                self.new.put_bytes(&topology::encoded(&fact));
            }
            _ => return Err(Undecodable("fact").into()),
        }
        Ok(())
    }

    fn queue(&mut self, write_page: &mut WritePage<'_>) -> Result<(), UpgradeError> {
        self.numbers(1)?;
        self.pages(IndexOwner::Queue, write_page)?;
        for _ in 0..self.count()? {
            // A position and its attempts.
            self.numbers(2)?;
        }
        self.delivery_mark()?;
        // The time to live, which the topology has, too.
        self.old.option(ByteReader::number)?;
        // Whether a message can expire.
        self.byte()?;
        Ok(())
    }

    /// Everything below a position may have been delivered. The position never decreased.
    fn delivery_mark(&mut self) -> Result<(), Undecodable> {
        let below = Position(self.old.number()?);
        PositionSet::range(Position(0)..below).encode(&mut self.new);
        Ok(())
    }

    fn pages(
        &mut self,
        owner: IndexOwner,
        write_page: &mut WritePage<'_>,
    ) -> Result<(), UpgradeError> {
        for _ in 0..self.count()? {
            // First position, length, live entries.
            self.numbers(3)?;
            let (mut bytes, slot) = (self.old.number()?, PageFileSlot(self.old.u32()?));
            if let Some(source) = self.upgrade.source {
                let page = source.page(slot).map_err(|error| match error {
                    LoadError::Failed(error) if !error.is_corrupt() => error.into(),
                    LoadError::Failed(_) | LoadError::Gone(_) => UpgradeError::DamagedPages,
                })?;
                let entries = self.resized(&entries_from(&page)?, owner)?;
                bytes = entries.iter().map(|entry| u64::from(entry.size())).sum();
                write_page(slot, &page_bytes(&entries))?;
            }
            self.new.put_number(bytes);
            self.new.put_number(slot.0.into());
            // The range of log entries and the time; optionally an expiry, and settled entries.
            self.numbers(3)?;
            for optional in [1, BITMAP_WORDS] {
                if self.byte()? == 1 {
                    self.numbers(optional)?;
                }
            }
        }
        // The tail, with its first position and time.
        self.numbers(2)?;
        self.inline_entries(owner)?;
        Ok(self.numbers(BITMAP_WORDS)?)
    }

    fn inline_entries(&mut self, owner: IndexOwner) -> Result<(), UpgradeError> {
        let count = self.count()?;
        let (entries, _) = self.old.take(count * IndexEntry::BYTES)?.as_chunks();
        let entries: Vec<_> = entries
            .iter()
            .map(|bytes| IndexEntry::from_bytes(*bytes))
            .collect();
        for entry in self.resized(&entries, owner)? {
            self.new.extend_from_slice(&entry.to_bytes());
        }
        Ok(())
    }

    /// The entries as a replay of the translated log would create them, so that damaged pages can be
    /// rebuilt exactly. Settled ones whose record is gone stay as they are.
    fn resized(
        &self,
        entries: &[IndexEntry],
        owner: IndexOwner,
    ) -> Result<Vec<IndexEntry>, UpgradeError> {
        let message = |entry: &IndexEntry| entry.message(ShardId::LOG);
        let summaries = self.summaries(entries.iter().map(message))?;
        let resize = |entry: &IndexEntry| {
            let Some(record) = summaries.get(&message(entry).as_u64()) else {
                return *entry;
            };
            let split = IndexEntry::split_size(record.record_bytes, record.body_bytes);
            let (flags, size) = match split.filter(|_| owner == IndexOwner::Queue) {
                Some(split) => (entry.flags().with(EntryFlags::SPLIT_SIZE), split),
                None => (entry.flags(), record.record_bytes),
            };
            IndexEntry::new(entry.index(), entry.slot(), flags, size, entry.aux())
        };
        Ok(entries.iter().map(resize).collect())
    }

    fn prepared_transaction(&mut self) -> Result<(), UpgradeError> {
        self.numbers(1)?;
        let mut heads = Vec::new();
        for _ in 0..self.count()? {
            let (index, slot) = (self.old.number()?, self.old.u32()?);
            if index > MessageRef::INDEX_MAX || slot > MessageRef::SLOT_MAX.into() {
                return Err(Undecodable("prepared message").into());
            }
            let message = MessageRef::new(ShardId::LOG, Index(index), slot as u16);
            heads.push((message, self.old.u32()?, self.old.bytes()?));
        }
        let summaries = self.summaries(heads.iter().map(|(message, ..)| *message))?;
        for (message, record_bytes, meta) in heads {
            let estimate = RecordSummary {
                record_bytes,
                body_bytes: record_bytes.saturating_sub(IndexEntry::RECORD_OVERHEAD),
                priority: None,
            };
            let record = *summaries.get(&message.as_u64()).unwrap_or(&estimate);
            self.new.put_number(message.index().0);
            self.new.put_number(message.slot().into());
            self.new.put_number(record.record_bytes.into());
            let mut new = Vec::new();
            message::head(meta, record, &self.upgrade.ids)?.encode_meta(&mut new);
            self.new.put_bytes(&new);
        }
        Ok(())
    }

    /// Reads those of the messages that the log still has.
    fn summaries(
        &self,
        messages: impl Iterator<Item = MessageRef>,
    ) -> Result<BTreeMap<u64, RecordSummary>, UpgradeError> {
        let mut summaries = BTreeMap::new();
        let Some(source) = self.upgrade.source else {
            return Ok(summaries);
        };
        let ids = messages.filter_map(|message| RecordId::from_number(message.as_u64()));
        let mut ids: Vec<_> = ids.collect();
        ids.sort_unstable();
        ids.dedup();
        let mut failure = None;
        source.records(&ids, |id, loaded| {
            match loaded.map(|record| message::summary(&record)) {
                Ok(Ok(summary)) => drop(summaries.insert(id.number(), summary)),
                Ok(Err(reason)) => failure = Some(reason.into()),
                Err(LoadError::Gone(_)) => {}
                Err(LoadError::Failed(error)) => failure = Some(error.into()),
            }
        });
        failure.map_or(Ok(summaries), Err)
    }

    fn byte(&mut self) -> Result<u8, Undecodable> {
        self.old.u8().inspect(|byte| self.new.put_u8(*byte))
    }

    fn count(&mut self) -> Result<usize, Undecodable> {
        self.old
            .count()
            .inspect(|count| self.new.put_number(*count as u64))
    }

    fn numbers(&mut self, count: usize) -> Result<(), Undecodable> {
        (0..count).try_for_each(|_| self.old.number().map(|number| self.new.put_number(number)))
    }

    fn text(&mut self) -> Result<(), Undecodable> {
        self.old.bytes().map(|text| self.new.put_bytes(text))
    }

    fn partition(&mut self) -> Result<(), Undecodable> {
        self.new.put_number(self.upgrade.ids.read(&mut self.old)?.0);
        self.numbers(1)
    }

    /// Level and number.
    fn bucket(&mut self) -> Result<(), Undecodable> {
        self.byte()?;
        self.numbers(1)
    }

    /// Source and target of forwarded messages.
    fn shards(&mut self) -> Result<(), Undecodable> {
        self.byte()?;
        self.byte().map(drop)
    }
}
