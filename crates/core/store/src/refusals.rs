//! What the store does when the file system refuses a call for lack of space. Any call can be refused: XFS needs space
//! to create a file, btrfs to overwrite one, and NFS reports the lack only at a later write or sync.
//!
//! ```text
//! refused ──▶ the disk is full ──▶ delete a spare ──▶ repeat the step
//!                                        └─ none left ──▶ wait, and repeat it each second
//! ```
//!
//! Invariants:
//! - A refused write or sync may have dropped everything that was written to its file since the last successful sync,
//!   also from the page cache. So a step that is repeated writes all of that again, from memory.
//! - No thread blocks while it waits. Reads and deletions go on, and nothing is reported as synced.
//!
//! Caveat: a log that waits cannot free space by itself, because a checkpoint needs it, too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::error::StoreError;
use crate::log_thread::StoreEvents;
use crate::spare_segments::SpareSegments;

/// A full disk is checked for space this often.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct SpaceRefusals {
    spares: Arc<SpareSegments>,
    outbox: Arc<StoreEvents>,
    /// If not, a refusal after the last spare is a fault.
    pub may_wait: AtomicBool,
    /// The log has writes that wait for space.
    pub is_log_waiting: AtomicBool,
}

impl SpaceRefusals {
    pub fn new(spares: Arc<SpareSegments>, outbox: Arc<StoreEvents>) -> SpaceRefusals {
        SpaceRefusals {
            spares,
            outbox,
            may_wait: AtomicBool::new(false),
            is_log_waiting: AtomicBool::new(false),
        }
    }

    /// Repeats a step until it finds space, or no spare is left.
    pub fn with_reserve<T>(
        &self,
        mut step: impl FnMut() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        loop {
            match step() {
                Err(error) if error.is_full() && self.make_room()? => {}
                outcome => return outcome,
            }
        }
    }

    /// Whether the step that has failed so may be repeated later.
    pub fn may_wait_after(&self, error: &StoreError) -> bool {
        error.is_full() && self.may_wait.load(Ordering::Relaxed)
    }

    #[cold]
    fn make_room(&self) -> Result<bool, StoreError> {
        self.spares.report(true, &self.outbox);
        self.spares.release_beyond(0)
    }
}
