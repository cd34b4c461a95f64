//! The data directories in `tests/fixtures/releases`, which the binaries of the releases have written.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use store::SimDisk;

/// The contents of a data directory by name.
pub(crate) type DirectoryFiles = BTreeMap<String, Vec<u8>>;

/// The files of a fixture, such as `f290469/data`.
pub(crate) fn released(fixture: &str) -> DirectoryFiles {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/releases");
    fixture_files(&root.join(fixture))
}

/// Segments are committed with another extension, because ignore lists often contain `*.log`.
pub(crate) fn fixture_files(dir: &Path) -> DirectoryFiles {
    let files = read_files(dir).into_iter();
    files
        .map(|(name, bytes)| (name.replace(".segment", ".log"), bytes))
        .collect()
}

/// All files below a directory.
pub(crate) fn read_files(dir: &Path) -> DirectoryFiles {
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

pub(crate) fn on_file_system(files: &DirectoryFiles) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("log")).unwrap();
    for (name, bytes) in files {
        fs::write(dir.path().join(name), bytes).unwrap();
    }
    dir
}

pub(crate) fn on_simulated_disk(files: &DirectoryFiles) -> SimDisk {
    let disk = SimDisk::new();
    files.iter().for_each(|(name, bytes)| disk.put(name, bytes));
    disk
}
