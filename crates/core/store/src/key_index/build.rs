//! Builds the block of a sealed segment, slice by slice.

use std::sync::Arc;

use super::KeyExtractor;
use super::block::{KeyBlockDraft, KeyBlockOrigin};
use super::collected_keys::{CollectProgress, CollectedKeys};
use crate::disk::Disk;
use crate::error::StoreError;
use crate::file_window::SegmentLocation;

/// Bytes of the segment per slice.
pub(super) const SLICE_BYTES: u64 = 1 << 20;

/// An unfinished block.
pub(super) struct KeyBlockBuild {
    disk: Arc<dyn Disk>,
    keys: KeyExtractor,
    pub origin: KeyBlockOrigin,
    collected: CollectedKeys,
    draft: KeyBlockDraft,
}

impl KeyBlockBuild {
    /// `collected` has the keys that a search has already read from the segment.
    pub fn begin(
        disk: Arc<dyn Disk>,
        keys: KeyExtractor,
        origin: KeyBlockOrigin,
        collected: CollectedKeys,
    ) -> Result<KeyBlockBuild, StoreError> {
        Ok(KeyBlockBuild {
            draft: KeyBlockDraft::begin(&*disk)?,
            disk,
            keys,
            origin,
            collected,
        })
    }

    /// Reads a slice; `None` when the block is finished.
    pub fn slice(mut self) -> Result<Option<KeyBlockBuild>, StoreError> {
        let KeyBlockOrigin {
            node,
            segment: key,
            base,
            end,
            ..
        } = self.origin;
        let at = SegmentLocation { node, key, base };
        let reach = self
            .collected
            .extend(&*self.disk, &at, end, SLICE_BYTES, &self.keys)?;
        match reach {
            CollectProgress::Part => return Ok(Some(self)),
            CollectProgress::Full | CollectProgress::End => {
                self.draft.push_run(&mut self.collected.entries)?
            }
        }
        if reach == CollectProgress::End || !self.draft.has_room() {
            self.draft.finish(&*self.disk, &self.origin)?;
            return Ok(None);
        }
        Ok(Some(self))
    }
}
