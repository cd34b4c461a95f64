//! Rebuilds damaged pages while the broker runs. Later log entries name messages by their positions, so a page is
//! rebuilt only if each live message gets the position that it had.

use std::ops::RangeInclusive;

use super::PageRebuild;
use super::page_reconstruction::{KnownEntries, PageReconstruction};
use crate::event::PageSlot;
use crate::id::Index;
use crate::index_entry::IndexEntry;
use crate::shard_state::{PageOwner, ShardState};

impl PageRebuild {
    /// The first range of needed log entries that ends at or after `from`, without the part before that.
    pub fn needed_from(&self, from: Index) -> Option<RangeInclusive<Index>> {
        let range = self.needed.iter().find(|range| *range.end() >= from)?;
        Some(from.max(*range.start())..=*range.end())
    }
}

impl ShardState {
    /// The entries of those damaged pages that are certain. `is_log_intact`: no needed log entry was damaged.
    pub fn rebuilt_in_place(
        &self,
        mut rebuilding: PageRebuild,
        is_log_intact: bool,
    ) -> Vec<(PageSlot, Vec<IndexEntry>)> {
        let doubtful = self.note_undecided(&mut rebuilding);
        let known = KnownEntries {
            whole: &rebuilding.whole,
            undecided: &doubtful,
            applied: self.applied,
        };
        let mut rebuilt = Vec::new();
        for (owner, mut owned) in rebuilding.owners {
            let Some(pages) = self.pages(owner) else {
                continue;
            };
            (owned.damaged).retain(|_, slot| self.page_owner(*slot) == Some(owner));
            let (damaged, mut draft) = (owned.damaged.clone(), pages.clone());
            let mut reconstruction = PageReconstruction::new(&mut draft, owned, &known);
            reconstruction.is_aging = self.aging(owner).is_some();
            let certain = reconstruction.certain_entries(is_log_intact);
            let page = |(first, slot)| Some((slot, pages.assembled(first, &certain)?));
            rebuilt.extend(damaged.into_iter().filter_map(page));
        }
        rebuilt
    }

    /// Frees the slot of a page that is in memory, so that the page gets another one. `false`: it is not in memory.
    pub fn move_page(&mut self, slot: PageSlot) -> bool {
        let Some((owner, first)) = self.spilled.get(&slot).copied() else {
            return false;
        };
        let is_moved = self
            .pages_mut(owner)
            .is_some_and(|it| it.forget_slot(first));
        if is_moved {
            self.freed.push(slot);
        }
        is_moved
    }

    /// Drops the messages of a damaged page if it belongs to a history, which the log cannot rebuild. Returns their
    /// number.
    pub fn drop_page_of_history(&mut self, slot: PageSlot) -> u64 {
        match (self.page_owner(slot), self.spilled.get(&slot).copied()) {
            (Some(PageOwner::History(queue)), Some((_, first))) => {
                self.drop_history_page(queue, first)
            }
            (Some(_) | None, _) => 0,
        }
    }
}
