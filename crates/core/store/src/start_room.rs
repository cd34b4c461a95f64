//! Makes room for a start on a full disk, before the store is open. The caller holds the lock of the directory.

use crate::disk::Disk;
use crate::error::{StoreError, is_full};
use crate::key_index;
use crate::recovery::DRAFT_ENDING;
use crate::spare_segments::SPARE_PREFIX;

/// With this much free space, every file system creates a file.
const ROOM_BYTES: u64 = 1 << 20;
/// A start removes it, like any draft.
const PROBE: &str = "room.tmp";

/// Fails if the file system has no space for a new name, such as that of the server's socket. Other errors are left to
/// the start.
pub fn check_room_for_start(disk: &dyn Disk) -> Result<(), StoreError> {
    if disk.free_bytes().is_none_or(|free| free >= ROOM_BYTES) {
        return Ok(());
    }
    let probed = disk.create(PROBE).map(drop);
    match probed.and_then(|()| disk.remove(PROBE)) {
        Err(error) if is_full(&error) => Err(StoreError::io(PROBE, "create")(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Deletes the key index, or else one spare segment. `false`: nothing can be deleted.
pub fn make_room_for_start(disk: &dyn Disk) -> bool {
    if key_index::remove(disk) && !key_index::is_there(disk) {
        return true;
    }
    let names = disk.list("log").unwrap_or_default();
    let is_spare = |name: &&String| name.starts_with(SPARE_PREFIX) || name.ends_with(DRAFT_ENDING);
    let mut spares = names.iter().filter(is_spare);
    spares.any(|name| disk.remove(&format!("log/{name}")).is_ok())
}
