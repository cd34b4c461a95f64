//! The draft of a rewrite as a data directory of its own.

use std::io;
use std::sync::Arc;

use super::REWRITE_DRAFT;
use crate::disk::{Disk, DiskFile};
use crate::lock::DataDirLock;

/// The directory [`REWRITE_DRAFT`] of a disk whose lock is held.
pub(crate) struct DraftDisk(pub Arc<dyn Disk>);

fn path(name: &str) -> String {
    match name {
        "" => REWRITE_DRAFT.to_owned(),
        name => format!("{REWRITE_DRAFT}/{name}"),
    }
}

impl Disk for DraftDisk {
    fn create_dir(&self, name: &str) -> io::Result<()> {
        self.0.create_dir(&path(name))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.open(&path(name))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.create(&path(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(&path(from), &path(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(&path(name))
    }

    fn remove_dir(&self, name: &str) -> io::Result<()> {
        self.0.remove_dir(&path(name))
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.0.sync_dir(&path(dir))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.0.list(&path(dir))
    }

    /// The lock of the data directory covers its draft.
    fn lock(&self, name: &str) -> io::Result<Arc<dyn DataDirLock>> {
        self.0.lock(name)
    }
}
