//! The keys of one set, in a persistent map: a clone is a snapshot that other threads can read.

use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use super::{RetainedKeys, RetainedScan, ScanProgress};
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::hold::Hold;
use crate::id::{MessageRef, Millis, ShardId};
use crate::topology::Pattern;

/// Ordered word by word, so that the keys below a word follow it without a gap.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RetainedKey(pub Arc<str>);

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RetainedEntry {
    pub message: MessageRef,
    /// The size of the record.
    pub size: u32,
    pub expires: Option<Millis>,
    /// In whose share it counts.
    pub user: Arc<str>,
}

#[derive(Clone, Default)]
pub struct RetainedIndex(pub(crate) RedBlackTreeMapSync<RetainedKey, RetainedEntry>);

impl RetainedKey {
    /// A key counts once more in a share for each of these.
    const BYTES_PER_UNIT: usize = 256;

    /// The entries of a key in all indexes.
    pub const ENTRY_BYTES: u64 = 420;

    pub fn memory_bytes(&self) -> u64 {
        Self::ENTRY_BYTES + self.0.len() as u64
    }

    /// What the key counts in a share.
    pub fn units(&self) -> usize {
        1 + self.0.len() / Self::BYTES_PER_UNIT
    }
}

impl Ord for RetainedKey {
    fn cmp(&self, other: &RetainedKey) -> Ordering {
        let rank = |byte: u8| (char::from(byte) != Pattern::SEPARATOR, byte);
        let mut pairs = self.0.bytes().zip(other.0.bytes());
        match pairs.find(|(one, other)| one != other) {
            Some((one, other)) => rank(one).cmp(&rank(other)),
            None => self.0.len().cmp(&other.0.len()),
        }
    }
}

impl PartialOrd for RetainedKey {
    fn partial_cmp(&self, other: &RetainedKey) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl RetainedEntry {
    pub fn has_expired(&self, now: Millis, hold: Hold) -> bool {
        self.expires.is_some_and(|at| at <= now) && !hold.is_on()
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.message.as_u64());
        out.put_number(self.size.into());
        out.put_option(self.expires, |out, at| out.put_number(at.0));
        out.put_str(&self.user);
    }

    pub(crate) fn decode(reader: &mut ByteReader<'_>) -> Result<RetainedEntry, Undecodable> {
        let message = MessageRef::from_u64(reader.number()?);
        let message = message.filter(|message| message.shard() == ShardId::LOG);
        Ok(RetainedEntry {
            message: message.ok_or(Undecodable("retained message"))?,
            size: reader.u32()?,
            expires: reader.option(|reader| reader.number().map(Millis))?,
            user: reader.str()?.into(),
        })
    }
}

impl RetainedIndex {
    /// Includes expired messages until they are removed.
    pub fn len(&self) -> usize {
        self.0.size()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The selected keys behind `after`, in order.
    pub fn matching(
        &self,
        keys: &RetainedKeys,
        after: Option<Arc<str>>,
    ) -> impl Iterator<Item = (Arc<str>, &RetainedEntry)> + use<'_> {
        let (mut scan, mut steps) = (RetainedScan::new(keys.clone(), after), usize::MAX);
        std::iter::from_fn(move || {
            let ScanProgress::Found(key) = scan.find(&mut steps, |from| self.first_from(from))
            else {
                return None;
            };
            scan.pass(&key);
            self.0.get(&key).map(|entry| (key.0, entry))
        })
    }

    pub(crate) fn first_from(&self, from: Bound<&RetainedKey>) -> Option<&RetainedKey> {
        let mut following = self.0.range::<RetainedKey, _>((from, Bound::Unbounded));
        following.next().map(|(key, _)| key)
    }
}
