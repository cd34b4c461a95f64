//! An index of the properties of one message. A format is scanned for each name; with thousands of
//! properties, and as many criteria or bindings, that would take their product.

use std::cell::{Cell, OnceCell};

/// Fewer bytes of properties are always scanned.
const SCANNED_BYTES_MAX: usize = 1024;
/// More are scanned so often before they are sorted.
const SCANS_MAX: u8 = 8;

#[derive(Debug)]
pub(crate) struct PropertyIndex<Name, Value> {
    scans: Cell<u8>,
    sorted: OnceCell<SortedProperties<Name, Value>>,
}

#[derive(Debug)]
pub(crate) struct SortedProperties<Name, Value>(Vec<(Name, Value)>);

impl<Name, Value> Default for PropertyIndex<Name, Value> {
    fn default() -> Self {
        PropertyIndex {
            scans: Cell::new(0),
            sorted: OnceCell::new(),
        }
    }
}

impl<Name: AsRef<[u8]>, Value> PropertyIndex<Name, Value> {
    /// The index for a lookup in so many bytes of properties; `None` if the caller should scan them.
    #[inline]
    pub fn sorted<Entries: Iterator<Item = (Name, Value)>>(
        &self,
        bytes: usize,
        entries: impl FnOnce() -> Entries,
    ) -> Option<&SortedProperties<Name, Value>> {
        if bytes <= SCANNED_BYTES_MAX {
            return None;
        }
        if self.scans.get() < SCANS_MAX {
            self.scans.set(self.scans.get() + 1);
            return None;
        }
        Some(self.build(entries))
    }

    #[cold]
    pub fn build<Entries: Iterator<Item = (Name, Value)>>(
        &self,
        entries: impl FnOnce() -> Entries,
    ) -> &SortedProperties<Name, Value> {
        self.sorted.get_or_init(|| {
            let mut sorted: Vec<_> = entries().collect();
            sorted.sort_by(|a, b| a.0.as_ref().cmp(b.0.as_ref()));
            SortedProperties(sorted)
        })
    }
}

impl<Name: AsRef<[u8]>, Value> SortedProperties<Name, Value> {
    /// The first of the entries with this name.
    pub fn find(&self, name: &[u8]) -> Option<&Value> {
        let place = self.0.partition_point(|entry| entry.0.as_ref() < name);
        let (found, value) = self.0.get(place)?;
        (found.as_ref() == name).then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_lookups_read_the_properties_a_fixed_number_of_times() {
        let (index, passes) = (PropertyIndex::default(), Cell::new(0));
        let entries = || {
            passes.set(passes.get() + 1);
            (0..5000).map(|number| (format!("h{}", number % 2500), number))
        };
        for number in 0..2500 {
            let name = format!("h{number}");
            let found = match index.sorted(50_000, entries) {
                Some(sorted) => sorted.find(name.as_bytes()).copied(),
                None => entries().find(|entry| entry.0 == name).map(|entry| entry.1),
            };
            assert_eq!(found, Some(number));
        }
        assert_eq!(passes.get(), SCANS_MAX + 1);
    }
}
