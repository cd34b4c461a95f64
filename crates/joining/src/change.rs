//! Changes the identity of a closed data directory.

use std::sync::Arc;

use store::{Disk, LockedDisk};

use crate::draft::DRAFT;
use crate::error::JoinError;
use crate::files::{list, list_with_log, remove_folder};
use crate::founding::{self, FOUNDING, FoundingPlan};
use crate::replacing::{self, INSTALLING, REPLACING};

/// What makes a node a member: founding a cluster, or installing a copy.
#[derive(Debug)]
#[must_use]
pub struct DirectoryChange {
    /// `None`: the directory has a copy to install.
    founding: Option<FoundingPlan>,
}

impl DirectoryChange {
    pub(crate) fn found(plan: FoundingPlan) -> DirectoryChange {
        DirectoryChange {
            founding: Some(plan),
        }
    }

    pub(crate) fn install() -> DirectoryChange {
        DirectoryChange { founding: None }
    }

    /// Whether the node founds a cluster, and so keeps its data.
    pub fn is_founding(&self) -> bool {
        self.founding.is_some()
    }

    /// Changes the directory, which no store may have open. After an error or a crash the directory is
    /// as before, or [`complete`] finishes the change.
    pub fn apply(self, disk: Arc<dyn Disk>) -> Result<(), JoinError> {
        let disk: Arc<dyn Disk> = Arc::new(LockedDisk::hold(disk)?);
        match &self.founding {
            Some(plan) => plan.commit(&*disk)?,
            None => replacing::commit(&*disk)?,
        }
        finish(&disk)
    }
}

/// Finishes a change that a crash interrupted, and removes an unfinished copy. Call it at each start,
/// before the store opens. If there is neither, it changes nothing and takes no lock.
pub fn complete(disk: Arc<dyn Disk>) -> Result<(), JoinError> {
    // The store reports a directory that cannot be read.
    let Ok(names) = list(&*disk, "") else {
        return Ok(());
    };
    let is_mark = |name: &String| [REPLACING, INSTALLING, FOUNDING].contains(&&**name);
    if !names.iter().any(is_mark) && list_with_log(&*disk, DRAFT)?.is_empty() {
        return Ok(());
    }
    finish(&(Arc::new(LockedDisk::hold(disk)?) as Arc<dyn Disk>))
}

fn finish(disk: &Arc<dyn Disk>) -> Result<(), JoinError> {
    let has = |mark: &str| list(&**disk, "").map(|names| names.iter().any(|name| name == mark));
    // A process that was killed may have left a mark that is not durable.
    crate::files::sync_with_log(&**disk, "")?;
    if has(REPLACING)? {
        replacing::set_aside(&**disk)?;
    }
    if has(INSTALLING)? {
        replacing::install(&**disk)?;
    }
    remove_folder(&**disk, DRAFT)?;
    if has(FOUNDING)? {
        founding::finish(disk)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
