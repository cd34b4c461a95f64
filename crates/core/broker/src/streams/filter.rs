//! Selects the messages of a stream by their filter values.

use std::collections::BTreeSet;

use super::PackedPlace;
use crate::event::Records;
use crate::index_entry::IndexEntry;
use crate::properties::Value;
use crate::record::Record;

/// The property with the filter value of a message that is not packed. Filters see that of a packed one under this
/// name, too.
pub const FILTER_VALUE: &str = "x-stream-filter-value";

/// An empty value counts as none.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamFilter {
    values: BTreeSet<Box<str>>,
    hashes: BTreeSet<u16>,
}

impl StreamFilter {
    pub fn new<'v>(values: impl IntoIterator<Item = &'v str>, takes_unfiltered: bool) -> Self {
        let values = values.into_iter().filter(|value| !value.is_empty());
        let values = values.chain(takes_unfiltered.then_some(""));
        let values: BTreeSet<Box<str>> = values.map(Box::from).collect();
        let hashes = values.iter().map(|value| PackedPlace::hash_of(value));
        StreamFilter {
            hashes: hashes.collect(),
            values,
        }
    }

    /// A value needs an allocation, and a place in each set.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.values
            .iter()
            .map(|value| value.len() as u64 + 56)
            .sum()
    }

    /// Decides without the record, where the index has a hash.
    pub(crate) fn may_match(&self, entry: IndexEntry) -> bool {
        (entry.packed()).is_none_or(|place| self.hashes.contains(&place.hash()))
    }

    /// All messages of a record have the same value.
    pub(crate) fn matches(&self, record: &Record<'_>, records: &dyn Records) -> bool {
        if record.envelope.is_packed {
            return (self.values).contains(record.envelope.filter_value.unwrap_or_default());
        }
        let mut matches = false;
        records.with_properties(record, &mut |properties| {
            matches = match properties.property(FILTER_VALUE) {
                Some(Value::Text(value)) => self.values.contains(value),
                _ => self.values.contains(""),
            };
        });
        matches
    }
}
