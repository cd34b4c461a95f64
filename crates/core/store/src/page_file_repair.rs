//! Prepares the page file for rebuilding its pages. A damaged file is kept under another name,
//! never deleted. A file that cannot be used at all is replaced by an empty one; then no page of
//! any checkpoint can be read until the pages are rebuilt.

use crate::checkpoint::{CheckpointFile, StateUse};
use crate::checkpoint_files::{node_id, segment_files};
use crate::disk::Disk;
use crate::error::StoreError;
use crate::page_file::{PageFile, PageSlotSet};
use crate::takeover::copy;

/// An unused name for a damaged file.
pub(crate) fn backup_name(names: &[String], file: &str) -> String {
    let numbered = (2u64..).map(|number| format!("{file}.damaged-{number}"));
    let mut free = std::iter::once(format!("{file}.damaged")).chain(numbered);
    let is_free = |name: &String| !names.contains(name);
    free.find(is_free).expect("numbers do not end")
}

/// Copies the page file durably and returns the name of the copy. This needs as much disk space as
/// the file.
pub fn back_up_page_file(disk: &dyn Disk) -> Result<String, StoreError> {
    let name = PageFile::file_name();
    let names = disk.list("").map_err(StoreError::io("", "list"))?;
    let to = backup_name(&names, name);
    // The next start removes a leftover draft.
    let draft = format!("{to}.tmp");
    if names.contains(&draft) {
        disk.remove(&draft)
            .map_err(StoreError::io(&draft, "remove"))?;
    }
    copy(disk, name, &draft)?;
    disk.rename(&draft, &to)
        .map_err(StoreError::io(&to, "rename a draft to"))?;
    disk.sync_dir("").map_err(StoreError::io("", "sync"))?;
    Ok(to)
}

/// Renames the page file, if there is one, and creates an empty one with space for all pages of all
/// checkpoints. Returns the new name of the old file.
pub fn replace_page_file(disk: &dyn Disk) -> Result<Option<String>, StoreError> {
    let file = PageFile::file_name();
    let names = disk.list("").map_err(StoreError::io("", "list"))?;
    let Some(node) = node_id(disk, &names, &segment_files(disk)?)? else {
        return Ok(None);
    };
    let mut slots = 0;
    for sequence in names
        .iter()
        .filter_map(|name| CheckpointFile::sequence_of(name))
    {
        if let Ok(checkpoint) = CheckpointFile::read_for(StateUse::Verify, disk, node, sequence)? {
            let last = checkpoint.pages.iter().map(|slot| slot.0).max();
            slots = slots.max(last.map_or(0, |last| u64::from(last) + 1));
        }
    }
    let is_there = names.iter().any(|name| name == file);
    let kept = is_there.then(|| backup_name(&names, file));
    if let Some(kept) = &kept {
        disk.rename(file, kept)
            .map_err(StoreError::io(file, "rename"))?;
    }
    PageFile::open(disk, node, &PageSlotSet::default())?.make_room(slots)?;
    disk.sync_dir("").map_err(StoreError::io("", "sync"))?;
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::read_all;
    use crate::ids::NodeId;
    use crate::sim_disk::SimDisk;

    #[test]
    fn every_damaged_file_is_kept() {
        let disk = SimDisk::new();
        PageFile::open(&disk, NodeId(7), &PageSlotSet::default()).unwrap();
        let contents = |name: &str| read_all(&*disk.open(name).unwrap()).unwrap();
        for name in ["pages.damaged", "pages.damaged-2", "pages.damaged-3"] {
            disk.flip("pages", 100, 1);
            assert_eq!(back_up_page_file(&disk).unwrap(), name);
            assert_eq!(contents(name), contents("pages"));
        }
        assert_ne!(contents("pages.damaged"), contents("pages.damaged-2"));
    }
}
