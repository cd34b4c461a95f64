//! Reads a file of another broker, with a limit.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

pub(super) const FILE_BYTES_MAX: usize = 1 << 20;

/// A pipe or a device could block the start, or never end.
pub(crate) fn read_regular(path: &Path) -> io::Result<Vec<u8>> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take(FILE_BYTES_MAX as u64 + 1);
    match file.read_to_end(&mut bytes)? > FILE_BYTES_MAX {
        true => Err(io::Error::other(too_large())),
        false => Ok(bytes),
    }
}

pub(super) fn too_large() -> String {
    format!("it has more than {FILE_BYTES_MAX} bytes")
}
