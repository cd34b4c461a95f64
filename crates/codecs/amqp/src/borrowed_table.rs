//! Field tables that borrow their entries, for changing the headers of a message on the hot path.

use crate::error::SHORT_STRING_MAX;
use crate::table::{AmqpValueRef, ArrayRef, TableRef};

/// Room for the headers of a dead letter, so that adding them needs one allocation.
const ENTRIES_EXPECTED: usize = 16;

/// A list of keys and values.
#[derive(Clone, Debug, Default)]
pub struct BorrowedTable<'a> {
    entries: Vec<(&'a [u8], AmqpValueRef<'a>)>,
}

impl<'a> BorrowedTable<'a> {
    #[must_use]
    pub const fn new() -> BorrowedTable<'a> {
        BorrowedTable {
            entries: Vec::new(),
        }
    }

    /// Appends an entry with a key from our source code, and removes all others of this key.
    ///
    /// # Panics
    ///
    /// If the key is longer than 255 octets.
    pub fn set(&mut self, key: &'static str, value: AmqpValueRef<'a>) {
        assert!(key.len() <= SHORT_STRING_MAX, "{key:?} is no short string");
        self.remove(key);
        if self.entries.capacity() == 0 {
            self.entries.reserve(ENTRIES_EXPECTED);
        }
        self.entries.push((key.as_bytes(), value));
    }

    /// Removes every entry of the key.
    pub fn remove(&mut self, key: &str) {
        self.entries.retain(|(name, _)| *name != key.as_bytes());
    }

    /// Sorts the entries by key. Entries of one key keep their order.
    pub fn sort(&mut self) {
        self.entries.sort_by_key(|(key, _)| *key);
    }

    #[must_use]
    pub fn encode(&self) -> EncodedTable {
        let sizes = self.entries.iter();
        let sizes = sizes.map(|(key, value)| 1 + key.len() + octets_max(value));
        let mut out = Vec::with_capacity(sizes.sum());
        for (key, value) in &self.entries {
            // Keys were read from short strings, or checked above.
            out.push(key.len() as u8);
            out.extend_from_slice(key);
            value.encode(&mut out);
        }
        EncodedTable(out)
    }
}

impl<'a> From<TableRef<'a>> for BorrowedTable<'a> {
    fn from(table: TableRef<'a>) -> BorrowedTable<'a> {
        let mut entries = Vec::new();
        if !table.is_empty() {
            entries.reserve(ENTRIES_EXPECTED);
            entries.extend(table.entries());
        }
        BorrowedTable { entries }
    }
}

/// The most octets that the encoded value can have, with its type and length.
fn octets_max(value: &AmqpValueRef<'_>) -> usize {
    const FIXED_MAX: usize = 9;
    FIXED_MAX
        + match value {
            AmqpValueRef::LongString(octets) | AmqpValueRef::Bytes(octets) => octets.len(),
            AmqpValueRef::Table(table) => table.as_bytes().len(),
            AmqpValueRef::Array(array) => array.as_bytes().len(),
            _ => 0,
        }
}

/// A table that was encoded here, so that its octets need no check.
#[derive(Clone, Debug, Default)]
pub struct EncodedTable(Vec<u8>);

impl EncodedTable {
    #[must_use]
    pub fn as_table(&self) -> TableRef<'_> {
        TableRef::assume_checked(&self.0)
    }
}

/// An array that was encoded here.
#[derive(Clone, Debug, Default)]
pub struct EncodedArray(Vec<u8>);

impl EncodedArray {
    pub fn push(&mut self, value: AmqpValueRef<'_>) {
        self.0.reserve(octets_max(&value));
        value.encode(&mut self.0);
    }

    #[must_use]
    pub fn as_array(&self) -> ArrayRef<'_> {
        ArrayRef::assume_checked(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::Table;

    #[test]
    fn entries_are_replaced_and_sorted() {
        let sent = Table::new()
            .with("m", 1)
            .with("b", "old")
            .with("a", true)
            .with("b", "older")
            .to_bytes();
        let mut values = EncodedArray::default();
        values.push(AmqpValueRef::I64(7));
        values.push(AmqpValueRef::LongString(b"text"));
        let mut table = BorrowedTable::from(TableRef::parse(&sent).unwrap());
        table.set("b", AmqpValueRef::Array(values.as_array()));
        table.remove("m");
        table.sort();
        let encoded = table.encode();
        let expected = Table::new()
            .with("a", true)
            .with("b", vec![7_i64.into(), "text".into()]);
        assert_eq!(encoded.as_table().to_table(), expected);
        assert!(TableRef::parse(encoded.as_table().as_bytes()).is_ok());
    }
}
