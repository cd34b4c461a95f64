//! Protects a start from late writes of the previous holder of the lock, if that may still run on
//! another machine.
//!
//! The previous holder stops when it verifies the lock, but a write that was blocked may still
//! arrive. So the new holder replaces the files that the old one may be writing, the newest segment
//! and the page file, with copies. It deletes spare segments, since the old holder may start a
//! segment in any of them.
//!
//! Caveats: a start takes the time to copy one segment, and 16 bytes per waiting message. If it is
//! killed while copying, the next start on the same machine has no such protection.

use crate::checkpoint_files::segment_files;
use crate::disk::{Disk, write_at};
use crate::error::StoreError;
use crate::page_file::PageFile;
use crate::recovery::DRAFT_ENDING;

/// Bytes per copy step.
const COPY_BYTES: usize = 1 << 20;
/// A leftover draft is removed at a start.
const DRAFT: &str = "takeover.tmp";

/// Returns a note for the operator.
pub(crate) fn replace_with_copies(disk: &dyn Disk) -> Result<String, StoreError> {
    // The spares first: the copies need their space.
    for name in disk.list("log").map_err(StoreError::io("log", "list"))? {
        if name.starts_with("spare-") || name.ends_with(DRAFT_ENDING) {
            let name = format!("log/{name}");
            disk.remove(&name)
                .map_err(StoreError::io(&name, "remove"))?;
        }
    }
    let segments = segment_files(disk)?;
    let newest = segments.iter().rev().find(|key| !key.is_compacted());
    let names = disk.list("").map_err(StoreError::io("", "list"))?;
    let pages = PageFile::file_name();
    let pages = names.iter().any(|name| name == pages).then_some(pages);
    if names.iter().any(|name| name == DRAFT) {
        disk.remove(DRAFT)
            .map_err(StoreError::io(DRAFT, "remove"))?;
    }
    let newest = newest.map(|key| key.file());
    for name in newest.as_deref().into_iter().chain(pages) {
        copy(disk, name, DRAFT)?;
        disk.rename(DRAFT, name)
            .map_err(StoreError::io(name, "rename a copy to"))?;
    }
    disk.sync_dir("log")
        .map_err(StoreError::io("log", "sync"))?;
    disk.sync_dir("").map_err(StoreError::io("", "sync"))?;
    Ok(
        "taken over from another machine; the newest segment and the index were copied, so that a \
         late write from there does no harm"
            .to_owned(),
    )
}

/// Creates `to`, which must not exist, with the contents of `from`. The contents are durable, the
/// name is not.
pub(crate) fn copy(disk: &dyn Disk, from: &str, to: &str) -> Result<(), StoreError> {
    let source = disk.open(from).map_err(StoreError::io(from, "open"))?;
    let copy = disk.create(to).map_err(StoreError::io(to, "create"))?;
    let length = source.len().map_err(StoreError::io(from, "measure"))?;
    // Linux refuses to allocate nothing.
    if length > 0 {
        copy.allocate(length)
            .map_err(StoreError::io(to, "allocate"))?;
    }
    let mut bytes = vec![0; COPY_BYTES];
    let mut offset = 0;
    loop {
        let read = source.read_at(&mut bytes, offset);
        let read = read.map_err(StoreError::io(from, "read"))?;
        if read == 0 {
            break;
        }
        // Skip zeros: most of a segment may be unwritten.
        if bytes[..read].iter().any(|byte| *byte != 0) {
            write_at(&*copy, &bytes[..read], offset).map_err(StoreError::io(to, "write"))?;
        }
        offset += read as u64;
    }
    copy.sync_data().map_err(StoreError::io(to, "sync"))
}
