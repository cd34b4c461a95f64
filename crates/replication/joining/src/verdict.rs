//! The verdict that a member's state differs from the majority's. Its log is intact, so no start would find that again.
//! A member that deletes its old data leaves a verdict, too.
//!
//! ```text
//! differs: a line with the member's id, then the reason
//! ```
//!
//! The verdict is about one id. A copy, a reset, a restore and a forced recovery all end that id, and so the verdict.

use std::io::ErrorKind;

use store::{Disk, StoreError};

use crate::error::failed;
use crate::files::{remove_mark, write_mark};

const DIFFERS: &str = "differs";
const FILE_BYTES_MAX: usize = 1024;

/// Durably keeps the member of this directory from taking part again.
pub fn write_verdict(disk: &dyn Disk, why: &str) -> Result<(), StoreError> {
    match id_line(disk)? {
        Some(id) => write_mark(disk, DIFFERS, format!("{id}{why}").as_bytes()),
        None => Ok(()),
    }
}

/// Why the member of this locked directory must join anew, if it must. Removes the verdict about an earlier member.
pub fn read_verdict(disk: &dyn Disk) -> Result<Option<String>, StoreError> {
    let file = match disk.open(DIFFERS) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(failed(DIFFERS, "open"))?,
    };
    let mut bytes = [0; FILE_BYTES_MAX];
    let length = file
        .read_at(&mut bytes, 0)
        .map_err(failed(DIFFERS, "read"))?;
    let text = String::from_utf8_lossy(&bytes[..length]);
    // The store reports a member's file that cannot be read.
    let Ok(id) = id_line(disk) else {
        return Ok(None);
    };
    match id.and_then(|id| text.strip_prefix(&id)) {
        Some(why) => Ok(Some(why.to_owned())),
        None => remove_mark(disk, DIFFERS).map(|()| None),
    }
}

fn id_line(disk: &dyn Disk) -> Result<Option<String>, StoreError> {
    Ok(store::member::read(disk)?.map(|record| format!("{:032x}\n", record.id)))
}
