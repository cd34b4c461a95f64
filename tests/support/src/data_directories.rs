//! The committed data directories, which earlier versions have written.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The contents of a data directory by name.
pub type DirectoryFiles = BTreeMap<String, Vec<u8>>;

/// The directory that contains all of them.
pub fn fixtures() -> PathBuf {
    crate::root().join("crates/runtime/engine/tests/fixtures")
}

/// The files that the binary of a release has written, such as `f290469/data`.
pub fn released(fixture: &str) -> DirectoryFiles {
    fixture_files(&fixtures().join("releases").join(fixture))
}

/// Segments are committed with another extension, because ignore lists often contain `*.log`.
pub fn fixture_files(dir: &Path) -> DirectoryFiles {
    let files = read_files(dir).into_iter();
    files
        .map(|(name, bytes)| (name.replace(".segment", ".log"), bytes))
        .collect()
}

/// All files below a directory.
pub fn read_files(dir: &Path) -> DirectoryFiles {
    let mut files = DirectoryFiles::new();
    for entry in fs::read_dir(dir).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        if entry.file_type().unwrap().is_dir() {
            let inner = read_files(&entry.path()).into_iter();
            files.extend(inner.map(|(inner, bytes)| (format!("{name}/{inner}"), bytes)));
        } else {
            files.insert(name, fs::read(entry.path()).unwrap());
        }
    }
    files
}
