//! Compares pages with a simple model.

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::bytes::ByteReader;
use crate::index_entry::EntryFlags;

fn entry(number: u64) -> IndexEntry {
    IndexEntry::new(Index(number), 0, EntryFlags::default(), 100, 0)
}

/// Random pushes, settlements and spills, compared with a set of numbers.
#[test]
fn pages_agree_with_a_set() {
    let mut rng = support::Rng::mmix(12345);
    let mut pages = IndexPages::default();
    let mut model = BTreeSet::new();
    let mut freed = Vec::new();
    let mut disk: BTreeMap<PageSlot, Vec<u8>> = BTreeMap::new();
    for step in 0..20_000u64 {
        match rng.below(10) {
            0..5 => {
                let position = pages.push(entry(pages.next().0), Millis(step));
                assert!(model.insert(position));
            }
            5..9 => {
                let position = Position(rng.below(pages.next().0 + 2));
                assert_eq!(pages.settle(position, &mut freed), model.remove(&position));
            }
            _ if rng.below(100) == 0 => {
                let start = rng.below(pages.next().0 + 1);
                let range = Position(start)..Position(start + rng.below(2000));
                let gone: Vec<_> = model.range(range.clone()).copied().collect();
                assert_eq!(pages.settle_range(range, &mut freed), gone.len() as u64);
                gone.iter()
                    .for_each(|position| assert!(model.remove(position)));
            }
            _ if rng.below(50) == 0 => {
                // The tail is often closed before it is full.
                pages.close_tail_of(rng.below(PAGE_ENTRIES as u64) as usize);
                for (first, _) in pages.spill(&mut |bytes| {
                    let slot = PageSlot(disk.len() as u64);
                    disk.insert(slot, bytes);
                    slot
                }) {
                    pages.evict(first);
                }
                let mut bytes = Vec::new();
                pages.encode(&mut bytes);
                let again = IndexPages::decode(&mut ByteReader::new(&bytes)).unwrap();
                assert_eq!(again.live(), pages.live());
                assert_eq!(again.next(), pages.next());
                pages = again;
            }
            _ => {
                let from = Position(rng.below(pages.next().0 + 2));
                assert_eq!(pages.next_live(from), model.range(from..).next().copied());
                match pages.get(from) {
                    EntryLookup::Entry(found) => assert_eq!(found, entry(from.0)),
                    EntryLookup::Absent => assert!(!model.contains(&from)),
                    EntryLookup::Spilled(slot) => {
                        let first = pages.page_range(from).start;
                        pages
                            .loaded(first, entries_from(&disk[&slot]).unwrap())
                            .unwrap();
                        assert_eq!(pages.get(from), EntryLookup::Entry(entry(from.0)));
                    }
                }
            }
        }
        assert_eq!(pages.live(), model.len() as u64);
    }
    assert!(!freed.is_empty() && !disk.is_empty());
}

#[test]
fn old_messages_do_not_hide_that_newer_ones_are_settled() {
    let mut pages = IndexPages::default();
    for number in 0..1100 {
        pages.push(entry(number), Millis(0));
    }
    let first = |pages: &IndexPages, from| pages.first_live_index(Index(from)).map(|index| index.0);
    assert_eq!(first(&pages, 600), Some(600));
    pages.settle_range(Position(1)..Position(1050), &mut Vec::new());
    assert_eq!(first(&pages, 0), Some(0));
    assert_eq!(first(&pages, 600), Some(1050));
    assert_eq!(first(&pages, 1060), Some(1060));
    assert_eq!(first(&pages, 1100), None);
}
