//! Files with bodies, keys, hashes or passwords, which only their owner may read.
//!
//! Caveat: a file that exists keeps the rights of a group that somebody has chosen for it, such as that of a service.

use std::fs::OpenOptions;
use std::io::{self, Write, stdout};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rustix::fs::{FileType, Mode, fchmod, fstat};
use rustix::process::getegid;

/// Options with which a new file is private from its first moment.
pub fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// Like [`std::fs::write`]. A file that exists becomes private, too.
pub fn write(path: &Path, contents: impl AsRef<[u8]>) -> io::Result<()> {
    let mut file = options()
        .write(true)
        .create(true)
        .truncate(true)
        .open(path)?;
    restrict_empty(&file);
    file.write_all(contents.as_ref())
}

/// Makes the file private that a shell has just opened for `> FILE`. A log that has lines already stays as it is.
pub fn restrict_output() {
    restrict_empty(stdout());
}

fn restrict_empty(file: impl AsFd) {
    let Ok(found) = fstat(&file) else {
        return;
    };
    if FileType::from_raw_mode(found.st_mode) != FileType::RegularFile || found.st_size > 0 {
        return;
    }
    let mut mode = Mode::from_raw_mode(found.st_mode) - Mode::RWXO;
    if found.st_gid == getegid().as_raw() {
        mode -= Mode::RWXG;
    }
    // Only the owner can change the mode, and some file systems have none.
    let _ = fchmod(&file, mode);
}
