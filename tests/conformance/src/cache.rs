//! Directories that are filled once: downloads, foreign suites, and compiled scenarios.
//!
//! The name of an entry has a hash of all that its content depends on, so checkouts of different
//! versions can share a cache. An entry is filled under another name and then renamed: if it exists, it
//! is complete. A lock makes a second run wait instead of doing the same work.
//!
//! Caveat: old entries are never removed. Delete the directory when no run uses it.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};

use crate::paths;

pub struct CacheEntry {
    dir: PathBuf,
    name: String,
}

impl CacheEntry {
    /// For the code of others.
    pub fn foreign(name: &str, key: impl Hash) -> CacheEntry {
        CacheEntry::new(paths::cache(), name, key)
    }

    /// For what is built from the sources of this checkout.
    pub fn own(name: &str, key: impl Hash) -> CacheEntry {
        CacheEntry::new(paths::installed(), name, key)
    }

    fn new(dir: PathBuf, name: &str, key: impl Hash) -> CacheEntry {
        let mut hasher = DefaultHasher::new();
        (key, std::env::consts::ARCH).hash(&mut hasher);
        let name = format!("{name}-{:016x}", hasher.finish());
        CacheEntry { dir, name }
    }

    pub fn path(&self) -> PathBuf {
        self.dir.join(&self.name)
    }

    /// Returns the path. If the entry does not exist, `work` first fills an empty directory, whose
    /// files must not depend on its path.
    pub fn fill(&self, work: impl FnOnce(&Path) -> Result<(), String>) -> Result<PathBuf, String> {
        let path = self.path();
        if path.exists() {
            return Ok(path);
        }
        let shown = |error: io::Error| format!("{}: {error}", path.display());
        let _lock = lock(&self.dir, &self.name)?;
        if path.exists() {
            return Ok(path);
        }
        // The tools of an interrupted run can still write to its directory.
        let attempts = self.dir.join("unfinished").join(&self.name);
        let attempt = attempts.join(std::process::id().to_string());
        let _ = fs::remove_dir_all(&attempts);
        fs::create_dir_all(&attempt).map_err(shown)?;
        println!("installing {}", self.name);
        work(&attempt)?;
        fs::rename(&attempt, &path).map_err(shown)?;
        let _ = fs::remove_dir_all(&attempts);
        Ok(path)
    }
}

/// Waits for the lock of this name in `dir`. It is released on drop, and when the process dies.
pub fn lock(dir: &Path, name: &str) -> Result<File, String> {
    let locks = dir.join("locks");
    let shown = |error: io::Error| format!("{}: {error}", locks.display());
    fs::create_dir_all(&locks).map_err(shown)?;
    let lock = File::create(locks.join(name)).map_err(shown)?;
    lock.lock().map_err(shown)?;
    Ok(lock)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::thread;

    use super::*;

    fn scratch(test: &str) -> PathBuf {
        std::env::temp_dir().join(format!("troika-cache-{}-{test}", std::process::id()))
    }

    fn write(dir: &Path, name: &str) -> Result<(), String> {
        fs::write(dir.join(name), "").map_err(|error| error.to_string())
    }

    #[test]
    fn an_interrupted_installation_leaves_no_entry() {
        let dir = scratch("interrupted");
        let entry = CacheEntry::new(dir.clone(), "client", "1.0");
        let failed = entry.fill(|into| write(into, "half").and(Err("no registry".into())));
        assert_eq!(failed, Err("no registry".into()));
        assert!(!entry.path().exists());
        let path = entry.fill(|into| write(into, "whole")).unwrap();
        assert!(path.join("whole").exists() && !path.join("half").exists());
        fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn each_key_is_installed_once_by_runs_at_the_same_time() {
        let (dir, installed) = (scratch("shared"), AtomicU32::new(0));
        let run = |version: &str| {
            let path = CacheEntry::new(dir.clone(), "client", version).fill(|into| {
                installed.fetch_add(1, Ordering::Relaxed);
                write(into, version)
            });
            assert!(path.unwrap().join(version).exists());
        };
        thread::scope(|scope| {
            for version in ["1.0", "2.0"].repeat(4) {
                scope.spawn(move || run(version));
            }
        });
        assert_eq!(installed.into_inner(), 2);
        fs::remove_dir_all(dir).unwrap();
    }
}
