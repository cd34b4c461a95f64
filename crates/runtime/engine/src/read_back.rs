//! Reads records and pages back that are no longer in memory, and passes them to the node.

use std::sync::Arc;

use broker::event::{Load, PageSlot};
use broker::id::{MessageRef, ShardId};
use store::{LoadError, LoadedRecord, RecordId};

use super::{BrokerEngine, from_store, to_store};
use crate::EngineError;
use crate::volatile::ReadBackEvent;

impl BrokerEngine {
    /// Requests what the node has asked for.
    pub(super) fn load(&mut self, load: Load) {
        self.next_tag += 1;
        match load {
            Load::Records(messages) => {
                let (spilled, messages): (Vec<_>, Vec<_>) = messages
                    .into_iter()
                    .partition(|message| message.shard() == ShardId::VOLATILE);
                self.records.volatile.request(&spilled);
                if messages.is_empty() {
                    return;
                }
                let id = |message: MessageRef| RecordId::from_number(message.as_u64());
                let mut ids: Vec<RecordId> = messages.into_iter().filter_map(id).collect();
                // Sorted, so that neighbours share a read.
                ids.sort_unstable();
                ids.dedup();
                self.records.store.load(ids, self.next_tag);
            }
            Load::Candidates { number, query } => self.search(number, query),
            Load::Page(slot) if slot.is_volatile() => self.records.volatile.request_page(slot),
            Load::Page(slot) => {
                self.records.store.load_page(to_store(slot), self.next_tag);
            }
        }
    }

    pub(super) fn record_loaded(
        &mut self,
        id: RecordId,
        record: Result<LoadedRecord, LoadError>,
    ) -> Result<(), EngineError> {
        let message = message_of(id);
        match record {
            Ok(record) if !record.is_empty() => {
                self.records.loaded.insert(message, record);
                self.node.record_loaded(message);
                Ok(())
            }
            Ok(_) | Err(LoadError::Gone(_)) => {
                // Settled in the meantime, omitted, or a client asked for an id that never existed.
                if self.may_be_gone(id) {
                    self.node.record_gone(message);
                }
                Ok(())
            }
            Err(LoadError::Failed(error)) => self.record_unreadable(id, error),
        }
    }

    /// Passes a page of the page file to the part that has asked for it.
    pub(super) fn stored_page_loaded(
        &mut self,
        (tag, slot): (u64, PageSlot),
        page: Result<Arc<[u8]>, LoadError>,
    ) -> Result<(), EngineError> {
        if self.damage.awaits_page(tag) {
            return self.page_for_damage_loaded((tag, slot), page.ok());
        }
        if let Err(LoadError::Failed(error)) = &page {
            self.page_unreadable(slot, error);
        }
        if self.cleaner.awaits_page(tag) {
            let taken = self.cleaner.page_loaded(tag, page, &self.node);
            let slot = slot.0;
            return taken.map_err(|reason| EngineError::Page { slot, reason });
        }
        page.map_or(Ok(()), |page| self.page_loaded(slot, &page))
    }

    /// Gives the pages back to the node that the store could not write, so that they get other slots.
    pub(super) fn move_unwritable_pages(&mut self) -> Result<(), EngineError> {
        for (slot, page) in self.records.store.unwritable_pages() {
            let slot = from_store(slot);
            if self.node.page_owner(slot).is_some() {
                self.page_loaded(slot, &page)?;
                self.node.leave_damaged_slot(slot);
                tracing::warn!(
                    "the disk has failed to write index page {}; it gets another place",
                    slot.0
                );
            }
        }
        Ok(())
    }

    /// Passes volatile records and pages that were read back to the node. `true`: the node must be
    /// advanced.
    pub(super) fn take_spilled(&mut self) -> Result<bool, EngineError> {
        let mut must_advance = false;
        for event in self.records.volatile.poll() {
            must_advance = true;
            match event {
                ReadBackEvent::Record(message) => self.node.record_loaded(message),
                ReadBackEvent::RecordGone(message) => self.node.record_gone(message),
                ReadBackEvent::RecordLost(message) => self.node.record_lost(message),
                ReadBackEvent::RecordDelayed(message) => self.node.record_delayed(message),
                ReadBackEvent::Page(slot, page) => self.page_loaded(slot, &page)?,
                ReadBackEvent::PageGone(slot) => self.node.page_gone(slot),
                ReadBackEvent::PageLost(slot) => self.node.page_lost(slot),
            }
        }
        Ok(must_advance)
    }

    pub(super) fn page_loaded(&mut self, slot: PageSlot, page: &[u8]) -> Result<(), EngineError> {
        self.node
            .page_loaded(slot, page)
            .map_err(|reason| EngineError::Page {
                slot: slot.0,
                reason,
            })
    }
}

pub(crate) fn message_of(id: RecordId) -> MessageRef {
    MessageRef::from_u64(id.number()).expect("the store names messages as the broker does")
}
