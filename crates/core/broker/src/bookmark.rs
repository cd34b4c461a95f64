//! Bookmarks: how far the messages of some source have been copied. A bookmark is logged in the entry of those
//! messages, so after a crash it describes exactly the stored ones.
//!
//! A source with offsets needs one number for each of its sequences. Another source needs the keys of its latest
//! messages. A bookmark belongs to a parameter of a namespace. It is never evicted, survives a new value of the
//! parameter, and ends with its deletion.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::deduplication_key::DeduplicationKey;
use crate::id::NamespaceId;

/// The parameter to which a bookmark belongs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct BookmarkOwner {
    pub namespace: NamespaceId,
    pub component: Arc<str>,
    pub name: Arc<str>,
}

/// The bookmark of one owner.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Bookmark {
    /// The next offset of each sequence, by the hash of the sequence's name.
    pub offsets: BTreeMap<DeduplicationKey, u64>,
    /// The keys of the latest messages, oldest first.
    pub keys: VecDeque<DeduplicationKey>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BookmarkChange {
    pub owner: BookmarkOwner,
    /// `None` forgets a sequence. They are applied in order.
    pub offsets: Vec<(DeduplicationKey, Option<u64>)>,
    /// The keys of further messages.
    pub keys: Vec<DeduplicationKey>,
}

impl Bookmark {
    /// Offsets of further sequences are not stored. Both limits belong to the machine version.
    pub const OFFSETS_MAX: usize = 4096;
    /// The oldest keys leave first.
    pub const KEYS_MAX: usize = 16_384;

    /// The sequence whose offset counts the messages that the owner has stored in its intake.
    pub fn moved_key() -> DeduplicationKey {
        DeduplicationKey::of_bytes(b"moved")
    }

    pub fn moved(&self) -> u64 {
        self.offsets.get(&Self::moved_key()).copied().unwrap_or(0)
    }

    pub fn is_empty(&self) -> bool {
        self.offsets.is_empty() && self.keys.is_empty()
    }

    pub(crate) fn apply(&mut self, change: &BookmarkChange) {
        for (sequence, offset) in &change.offsets {
            let has_room = self.offsets.len() < Self::OFFSETS_MAX;
            match offset {
                Some(offset) if has_room || self.offsets.contains_key(sequence) => {
                    self.offsets.insert(*sequence, *offset);
                }
                Some(_) => {}
                None => {
                    self.offsets.remove(sequence);
                }
            }
        }
        for key in &change.keys {
            if self.keys.len() == Self::KEYS_MAX {
                self.keys.pop_front();
            }
            self.keys.push_back(*key);
        }
    }

    /// The change that makes this bookmark from none.
    pub(crate) fn as_change(&self, owner: &BookmarkOwner) -> BookmarkChange {
        let offsets = self.offsets.iter();
        BookmarkChange {
            owner: owner.clone(),
            offsets: offsets.map(|(key, offset)| (*key, Some(*offset))).collect(),
            keys: self.keys.iter().copied().collect(),
        }
    }
}

impl BookmarkOwner {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.namespace.0);
        out.put_str(&self.component);
        out.put_str(&self.name);
    }

    pub(crate) fn decode(reader: &mut ByteReader<'_>) -> Result<BookmarkOwner, Undecodable> {
        Ok(BookmarkOwner {
            namespace: NamespaceId(reader.number()?),
            component: reader.str()?.into(),
            name: reader.str()?.into(),
        })
    }
}

impl BookmarkChange {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.owner.encode(out);
        out.put_number(self.offsets.len() as u64);
        for (sequence, offset) in &self.offsets {
            sequence.encode(out);
            out.put_option(*offset, |out, offset| out.put_number(offset));
        }
        out.put_number(self.keys.len() as u64);
        self.keys.iter().for_each(|key| key.encode(out));
    }

    pub(crate) fn decode(reader: &mut ByteReader<'_>) -> Result<BookmarkChange, Undecodable> {
        let owner = BookmarkOwner::decode(reader)?;
        let mut offsets = Vec::new();
        for _ in 0..reader.count()? {
            let sequence = DeduplicationKey::decode(reader)?;
            offsets.push((sequence, reader.option(ByteReader::number)?));
        }
        let keys = (0..reader.count()?).map(|_| DeduplicationKey::decode(reader));
        Ok(BookmarkChange {
            owner,
            offsets,
            keys: keys.collect::<Result<_, _>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::properties::Value;

    fn key(number: usize) -> DeduplicationKey {
        DeduplicationKey::of(Value::Long(number as i64)).unwrap()
    }

    #[test]
    fn the_oldest_keys_leave_and_known_offsets_stay() {
        let change = |offsets, keys| BookmarkChange {
            owner: BookmarkOwner {
                namespace: NamespaceId::DEFAULT,
                component: "c".into(),
                name: "n".into(),
            },
            offsets,
            keys,
        };
        let mut bookmark = Bookmark::default();
        let offsets = (0..=4096).map(|number| (key(number), Some(1))).collect();
        bookmark.apply(&change(offsets, (0..=16_384).map(key).collect()));
        assert_eq!(
            (bookmark.offsets.len(), bookmark.keys.len()),
            (4096, 16_384)
        );
        assert_eq!(bookmark.keys.front(), Some(&key(1)));
        assert_eq!(bookmark.offsets.get(&key(4096)), None);
        let offsets = vec![(key(0), Some(7)), (key(1), None), (key(4096), Some(8))];
        bookmark.apply(&change(offsets, Vec::new()));
        let found = [0, 1, 4096].map(|number| bookmark.offsets.get(&key(number)).copied());
        assert_eq!(found, [Some(7), None, Some(8)]);
    }
}
