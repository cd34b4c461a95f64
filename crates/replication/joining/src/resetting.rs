//! Empties a data directory. Each step can be repeated after a crash:
//!
//! 1. The file `resetting` commits the change. It has the text of the new file `affiliation`, or none.
//! 2. The store's files move to the folder `set-aside`.
//! 3. `resetting` becomes `affiliation`, or both are removed.

use store::{Disk, StoreError};

use crate::affiliation::{AFFILIATION, Affiliation};
use crate::error::failed;
use crate::files::{list, remove_folder, remove_mark, rename_mark, write_mark};
use crate::replacing::{SET_ASIDE, move_store};

pub(crate) const RESETTING: &str = "resetting";
/// Without it, the empty node imports its definitions file again.
const DEFINITIONS_HASH: &str = "definitions.sha256";

/// Step 1.
pub(crate) fn commit(disk: &dyn Disk, then: Option<&Affiliation>) -> Result<(), StoreError> {
    remove_folder(disk, SET_ASIDE)?;
    let text = then.map(Affiliation::text).unwrap_or_default();
    write_mark(disk, RESETTING, text.as_bytes())
}

/// Steps 2 and 3.
pub(crate) fn finish(disk: &dyn Disk) -> Result<(), StoreError> {
    move_store(disk, SET_ASIDE)?;
    for name in list(disk, "")? {
        if [DEFINITIONS_HASH, AFFILIATION].contains(&&*name) {
            remove_mark(disk, &name)?;
        }
    }
    let length = disk.open(RESETTING).and_then(|file| file.len());
    match length.map_err(failed(RESETTING, "read"))? {
        0 => remove_mark(disk, RESETTING),
        _ => rename_mark(disk, RESETTING, AFFILIATION),
    }
}
