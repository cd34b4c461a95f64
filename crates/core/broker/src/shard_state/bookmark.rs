//! The [bookmarks](crate::bookmark) of all owners.

use std::collections::BTreeMap;

use crate::bookmark::{Bookmark, BookmarkChange, BookmarkOwner};
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::NamespaceId;
use crate::state_slice::{SliceFlow, SliceKey, SliceWriter};

/// No bookmark in it is empty.
#[derive(Default)]
pub(super) struct BookmarkTable(BTreeMap<BookmarkOwner, Bookmark>);

impl BookmarkTable {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn of(&self, owner: &BookmarkOwner) -> Option<&Bookmark> {
        self.0.get(owner)
    }

    pub fn apply(&mut self, change: &BookmarkChange) {
        let bookmark = self.0.entry(change.owner.clone()).or_default();
        bookmark.apply(change);
        if bookmark.is_empty() {
            self.remove(&change.owner);
        }
    }

    pub fn remove(&mut self, owner: &BookmarkOwner) {
        self.0.remove(owner);
    }

    pub fn remove_namespace(&mut self, namespace: NamespaceId) {
        self.0.retain(|owner, _| owner.namespace != namespace);
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.0.len() as u64);
        for (owner, bookmark) in &self.0 {
            bookmark.as_change(owner).encode(out);
        }
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<BookmarkTable, Undecodable> {
        let mut table = BookmarkTable::default();
        for _ in 0..reader.count()? {
            table.apply(&BookmarkChange::decode(reader)?);
        }
        Ok(table)
    }

    /// The first word of a key is 0, and the second counts the owners down. An owner's first item is its name.
    pub fn slice(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        let from = from.min([0, u64::MAX, u64::MAX]);
        let skipped = usize::try_from(u64::MAX - from[1]).unwrap_or(usize::MAX);
        for ((owner, bookmark), number) in self.0.iter().skip(skipped).zip((0..=from[1]).rev()) {
            let offsets = bookmark.offsets.iter();
            let offsets = offsets.map(|(key, offset)| Some((*key, Some(*offset))));
            let keys = bookmark.keys.iter().map(|key| Some((*key, None)));
            let items = [None].into_iter().chain(offsets).chain(keys);
            let from = from.min([0, number, u64::MAX]);
            out.counted(from, items, |item, out| match item {
                None => owner.encode(out),
                Some((key, offset)) => {
                    key.encode(out);
                    out.put_option(offset, |out, offset| out.put_number(offset));
                }
            })?;
        }
        SliceFlow::Continue(())
    }
}
