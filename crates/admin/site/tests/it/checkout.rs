//! Reads the files that the tests check.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

pub fn root() -> PathBuf {
    let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    crate_dir
        .ancestors()
        .nth(3)
        .expect("crates/admin/site")
        .into()
}

/// The files at the root and below `folders` that contain text, by path.
pub fn texts(root: &Path, folders: &[&str]) -> HashMap<String, String> {
    let entries = |dir: &Path| {
        let entries = fs::read_dir(dir).expect("a directory").flatten();
        entries.map(|entry| entry.path())
    };
    let mut paths: Vec<PathBuf> = entries(root).filter(|path| path.is_file()).collect();
    paths.extend(folders.iter().map(|folder| root.join(folder)));
    let mut found = HashMap::new();
    while let Some(path) = paths.pop() {
        if path.ends_with("target") || path.ends_with("node_modules") {
            continue;
        }
        if path.is_dir() {
            paths.extend(entries(&path));
        } else if let Ok(text) = fs::read_to_string(&path) {
            let name = path.strip_prefix(root).expect("below the root");
            found.insert(name.display().to_string(), text);
        }
    }
    found
}

/// The documents at the root and in `docs`, by path.
pub fn documents(root: &Path) -> HashMap<String, String> {
    let mut found = texts(root, &["docs"]);
    found.retain(|name, _| name.ends_with(".md"));
    found
}
