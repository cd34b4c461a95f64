//! Pages that are written before the store is opened.

use std::collections::BTreeMap;
use std::sync::Arc;

use store::{CheckedStore, Completion, CrashLoss, LogTime, PageFileSlot, Rng, SimDisk, Store};

use crate::workload::options;

type Pages = BTreeMap<PageFileSlot, [u8; 8]>;

fn add(pages: &mut Pages, rng: &mut Rng, write: impl FnOnce(&[u8]) -> PageFileSlot) {
    let page = rng.next_u64().to_le_bytes();
    assert_eq!(pages.insert(write(&page), page), None, "the slot is in use");
}

fn remove(pages: &mut Pages, rng: &mut Rng) -> PageFileSlot {
    let slot = pages.keys().nth(rng.below(pages.len() as u64) as usize);
    let slot = *slot.unwrap();
    pages.remove(&slot);
    slot
}

fn check(store: &mut Store, pages: &Pages) {
    pages.keys().for_each(|slot| store.load_page(*slot, 0));
    store.step();
    let loaded = store.poll().into_iter().filter_map(|it| match it {
        Completion::PageLoaded { slot, page, .. } => {
            Some((slot, page.unwrap()[..].try_into().unwrap()))
        }
        _ => None,
    });
    assert_eq!(loaded.collect::<Pages>(), *pages);
}

#[test]
fn a_replay_overwrites_no_page_of_a_checkpoint_and_loses_none_of_its_own() {
    for seed in 0..12 {
        let (rng, mut disk) = (&mut Rng(seed), SimDisk::new());
        let (mut store, _) = Store::open_manual(Arc::new(disk.clone()), options()).unwrap();
        let (mut live, mut kept) = (Pages::new(), Vec::new());
        for _ in 0..2 {
            (0..20).for_each(|_| add(&mut live, rng, |page| store.write_page(page)));
            (0..10).for_each(|_| store.free_page(remove(&mut live, rng)));
            store.checkpoint(Vec::new(), &[], live.keys().copied(), LogTime(0));
            check(&mut store, &live);
            kept.push(live.clone());
        }
        // The first start is refused after its replay.
        for is_refused in [true, false] {
            disk = disk.crash(CrashLoss::Some(seed));
            let mut checked = CheckedStore::read_manual(Arc::new(disk.clone()), options()).unwrap();
            let is_full = seed % 2 == 1;
            disk.fill_up_at(if is_full { 0 } else { u64::MAX });
            live = kept[1].clone();
            for _ in 0..100 {
                (0..3).for_each(|_| add(&mut live, rng, |page| checked.pages().write(page)));
                checked.pages().free(remove(&mut live, rng));
            }
            assert_eq!(checked.pages().is_writable(), !is_full);
            disk.fill_up_at(u64::MAX);
            if !is_refused {
                store = checked.open().unwrap().0;
            }
        }
        check(&mut store, &live);
        (0..200).for_each(|_| add(&mut live, rng, |page| store.write_page(page)));
        kept.iter().for_each(|pages| check(&mut store, pages));
        check(&mut store, &live);
    }
}
