//! The [retained messages](crate::retained) and wills, by key, by place in the log, and by expiry.
//!
//! Only [`Fact::Retained`](super::Fact::Retained) changes the table. The leader removes the messages of a deleted
//! address, and expired ones, in steps.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::{AddressId, Index, MessageRef, Millis, NamespaceId, ShardId};
use crate::retained::{RetainedEntry, RetainedIndex, RetainedKey, RetainedKind, RetainedSet};
use crate::state_slice::{SliceFlow, SliceKey, SliceWriter};
use crate::user_shares::UserShares;

const FIRST_SET: RetainedSet = RetainedSet::Address(AddressId(0));
const LAST_SET: RetainedSet = RetainedSet::Wills(NamespaceId(u64::MAX));

/// A key has another message, or none.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RetainedFact {
    pub set: RetainedSet,
    pub key: Arc<str>,
    pub entry: Option<RetainedEntry>,
}

/// A clone is a snapshot. No set in it is empty.
#[derive(Clone, Default)]
pub(crate) struct RetainedSets(pub BTreeMap<RetainedSet, RetainedIndex>);

/// What users hold.
#[derive(Clone, Debug, Default)]
pub(crate) struct RetainedShares {
    by_kind: [UserShares; 2],
    /// The size of the records of each set that has any.
    stored_bytes: BTreeMap<RetainedSet, u64>,
    /// None is 0.
    pub memory_bytes: BTreeMap<(RetainedSet, Arc<str>), u64>,
}

#[derive(Default)]
pub(crate) struct RetainedTable {
    sets: RetainedSets,
    /// With the size of the record.
    by_message: BTreeMap<(MessageRef, RetainedSet), (RetainedKey, u32)>,
    by_expiry: BTreeSet<(Millis, MessageRef, RetainedSet)>,
    shares: RetainedShares,
}

impl RetainedShares {
    pub fn of(&self, kind: RetainedKind) -> &UserShares {
        &self.by_kind[kind as usize]
    }

    pub fn stored_bytes(&self, set: RetainedSet) -> u64 {
        self.stored_bytes.get(&set).copied().unwrap_or(0)
    }

    pub fn take(&mut self, set: RetainedSet, key: &RetainedKey, entry: &RetainedEntry) {
        self.by_kind[set.kind() as usize].take(&entry.user, key.units());
        *self.stored_bytes.entry(set).or_default() += u64::from(entry.size);
        *self
            .memory_bytes
            .entry((set, Arc::clone(&entry.user)))
            .or_default() += key.memory_bytes();
    }

    pub fn release(&mut self, set: RetainedSet, key: &RetainedKey, entry: &RetainedEntry) {
        self.by_kind[set.kind() as usize].release(&entry.user, key.units());
        match self.stored_bytes(set).saturating_sub(entry.size.into()) {
            0 => self.stored_bytes.remove(&set),
            left => self.stored_bytes.insert(set, left),
        };
        if let Entry::Occupied(mut bytes) = self.memory_bytes.entry((set, Arc::clone(&entry.user)))
        {
            *bytes.get_mut() -= key.memory_bytes();
            if *bytes.get() == 0 {
                bytes.remove();
            }
        }
    }
}

impl RetainedTable {
    pub fn is_empty(&self) -> bool {
        self.sets.0.is_empty()
    }

    pub fn sets(&self) -> &RetainedSets {
        &self.sets
    }

    pub fn index(&self, set: RetainedSet) -> Option<&RetainedIndex> {
        self.sets.0.get(&set)
    }

    pub fn entry(&self, set: RetainedSet, key: &RetainedKey) -> Option<&RetainedEntry> {
        self.index(set)?.0.get(key)
    }

    pub fn shares(&self) -> &RetainedShares {
        &self.shares
    }

    /// The messages from this one on, in the order of the log, each with the size of its record.
    pub fn messages_from(&self, from: MessageRef) -> impl Iterator<Item = (MessageRef, u32)> + '_ {
        let following = self.by_message.range((from, FIRST_SET)..);
        following.map(|((message, _), (_, size))| (*message, *size))
    }

    /// The first log entry from this one on that has a retained message.
    pub fn first_index(&self, from: Index) -> Option<Index> {
        let from = Index(from.0.min(MessageRef::INDEX_MAX));
        let mut messages = self.messages_from(MessageRef::new(ShardId::LOG, from, 0));
        messages.next().map(|(message, _)| message.index())
    }

    /// The keys whose messages expire, earliest first.
    pub fn expiring(&self) -> impl Iterator<Item = (Millis, RetainedSet, &RetainedKey)> {
        self.by_expiry.iter().filter_map(|(at, message, set)| {
            let (key, _) = self.by_message.get(&(*message, *set))?;
            Some((*at, *set, key))
        })
    }

    pub(super) fn apply(&mut self, fact: &RetainedFact) {
        let (set, key) = (fact.set, RetainedKey(Arc::clone(&fact.key)));
        let index = self.sets.0.entry(set).or_default();
        if let Some(before) = index.0.get(&key) {
            self.shares.release(set, &key, before);
            self.by_message.remove(&(before.message, set));
            if let Some(at) = before.expires {
                self.by_expiry.remove(&(at, before.message, set));
            }
        }
        let Some(mut entry) = fact.entry.clone() else {
            index.0.remove_mut(&key);
            if index.is_empty() {
                self.sets.0.remove(&set);
            }
            return;
        };
        // A decoded entry has its own copy of the name.
        if let Some(user) = self.shares.of(set.kind()).holder(&entry.user) {
            entry.user = Arc::clone(user);
        }
        self.shares.take(set, &key, &entry);
        let place = (entry.message, set);
        self.by_message.insert(place, (key.clone(), entry.size));
        let expiry = entry.expires.map(|at| (at, entry.message, set));
        self.by_expiry.extend(expiry);
        index.0.insert_mut(key, entry);
    }

    pub(super) fn decode(reader: &mut ByteReader<'_>) -> Result<RetainedTable, Undecodable> {
        let mut table = RetainedTable::default();
        for _ in 0..reader.count()? {
            let set = RetainedSet::decode(reader)?;
            for _ in 0..reader.count()? {
                let (key, entry) = (reader.str()?.into(), Some(RetainedEntry::decode(reader)?));
                table.apply(&RetainedFact { set, key, entry });
            }
        }
        Ok(table)
    }

    /// The first word of a key is the message.
    pub(super) fn slice(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        let last = MessageRef::from_u64(from[0]).map(|message| (message, LAST_SET));
        let range = (
            Bound::Unbounded,
            last.map_or(Bound::Unbounded, Bound::Included),
        );
        let mut messages = self.by_message.range(range).rev();
        messages.try_for_each(|((message, set), (key, _))| {
            out.item([message.as_u64(), 0, 0], |out| {
                set.encode(out);
                out.put_str(&key.0);
                out.put_option(self.entry(*set, key), |out, entry| entry.encode(out));
            })
        })
    }
}

impl RetainedSets {
    /// Passes on what [`RetainedTable::decode`] reads, an entry at a time.
    pub(super) fn write(&self, out: &mut dyn FnMut(&[u8])) {
        let mut part = Vec::new();
        part.put_number(self.0.len() as u64);
        for (set, index) in &self.0 {
            set.encode(&mut part);
            part.put_number(index.len() as u64);
            for (key, entry) in &index.0 {
                part.put_str(&key.0);
                entry.encode(&mut part);
                out(&part);
                part.clear();
            }
        }
        out(&part);
    }
}

impl RetainedFact {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        self.set.encode(out);
        out.put_str(&self.key);
        out.put_option(self.entry.as_ref(), |out, entry| entry.encode(out));
    }

    pub(super) fn decode(reader: &mut ByteReader<'_>) -> Result<RetainedFact, Undecodable> {
        Ok(RetainedFact {
            set: RetainedSet::decode(reader)?,
            key: reader.str()?.into(),
            entry: reader.option(RetainedEntry::decode)?,
        })
    }
}
