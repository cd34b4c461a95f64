//! Errors of the data directory. They prevent the start or stop the node, and are for the operator.

use std::io;
use std::path::{Path, PathBuf};

use broker::bytes::Undecodable;
use broker::topology::NewerOption;
use cluster::ReplicaError;
use rustix::io::Errno;
use store::{AppendError, LoadError, StoreError};

use crate::UpgradeError;

/// Remedy for intact data that cannot be decoded.
const OTHER_VERSION: &str = "was it written by another version of Troika? Start that one, or choose \
     another directory with --data-dir";

#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    #[error("{0}{remedy}", remedy = remedy(.0))]
    Store(#[from] StoreError),
    #[error("{} is not a data directory: no server has run there", path.display())]
    NoDataDirectory { path: PathBuf },
    /// The log entry is intact, but this version cannot decode it.
    #[error("log entry {index} cannot be replayed: {reason}; {remedy}", remedy = OTHER_VERSION)]
    Replay { index: u64, reason: Undecodable },
    #[error("the checkpoint cannot be restored: {0}; {remedy}", remedy = OTHER_VERSION)]
    Restore(Undecodable),
    #[error("{0}; start that version, or delete it there first")]
    NewerOption(#[from] NewerOption),
    #[error("the data directory has the format of release f290469 and cannot be upgraded: {0}")]
    Upgrade(#[from] UpgradeError),
    /// With the reason of the [`StartCheck`](crate::StartCheck).
    #[error("{0}")]
    StartRefused(String),
    #[error(
        "the data directory belongs to a member of a cluster, and must not serve alone; restore the \
         [cluster] section of its configuration, or restore a backup of it for a single node"
    )]
    MemberWithoutCluster,
    #[error(
        "the log belongs to a cluster, but the file \"member\" is missing; move the data directory \
         away, so that this node joins anew"
    )]
    MemberFileMissing,
    #[error(
        "the data directory belongs to a member of a cluster, and a repair would make it differ from \
         the others; start it as it is, and it copies intact data from them. If it does not start and another \
         member serves, move the directory away, so that this node joins anew. If no member starts, keep all \
         directories: `troika restore DIR --salvage --data-dir NEW` makes a single node of one"
    )]
    RepairOnMember,
    #[error("{0}")]
    Replica(#[from] ReplicaError),
    #[error("the copy of the log does not contain entry {index}, at which the backup must end")]
    IncompleteBackup { index: u64 },
    #[error("stored data cannot be read back: {reason}")]
    Load { reason: LoadError },
    /// A bug: the node keeps its entries below the limit.
    #[error("log entry {index} of {bytes} bytes is too large")]
    FrameTooLarge { index: u64, bytes: usize },
    #[error("the log accepts no more entries: {0}")]
    Append(AppendError),
    #[error("page {slot} cannot be decoded: {reason}")]
    Page { slot: u64, reason: Undecodable },
    #[error("the system gives no random bytes: {0}")]
    Entropy(#[from] getrandom::Error),
}

impl EngineError {
    /// Completes the paths of files in the data directory.
    pub fn within(self, data_dir: &Path) -> EngineError {
        match self {
            EngineError::Store(error) => EngineError::Store(error.within(data_dir)),
            EngineError::Load {
                reason: LoadError::Failed(error),
            } => EngineError::Store(error.within(data_dir)),
            EngineError::Upgrade(UpgradeError::Store(error)) => {
                UpgradeError::Store(error.within(data_dir)).into()
            }
            other => other,
        }
    }
}

/// Remedy for a file that cannot be used.
pub(crate) fn remedy(error: &StoreError) -> String {
    let StoreError::Io { source, what, .. } = error else {
        return String::new();
    };
    if let Some(Errno::MFILE | Errno::NFILE) = Errno::from_io_error(source) {
        return "; raise the limit of open files with `ulimit -n` or LimitNOFILE=".into();
    }
    if *what == "read" && Errno::from_io_error(source) == Some(Errno::IO) {
        return "; check the disk. If blocks stay unreadable, `troika inspect DIR --repair` saves the rest of a \
                single node"
            .into();
    }
    let another = "choose another data directory with --data-dir";
    match source.kind() {
        io::ErrorKind::PermissionDenied => format!(
            "; this process runs as {}: create the data directory if it is missing, and give it to that \
             user with chown -R, but not the directory above it; or {another}",
            process_user()
        ),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "; free some space in its file system".into()
        }
        // For example, the path is a file, or the file system is read-only.
        _ if *what == "make" => format!("; this process runs as {}: {another}", process_user()),
        _ if ["write", "sync"].contains(what) => {
            "; nothing more can be confirmed: check the disk, then start again".into()
        }
        _ => String::new(),
    }
}

/// The user of this process, by name if `/etc/passwd` has one.
fn process_user() -> String {
    let uid = rustix::process::geteuid().as_raw();
    let passwd = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    // name:password:uid:…
    let name = passwd.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == uid.to_string()).then_some(name)
    });
    match name {
        Some(name) => format!("user {name} (uid {uid})"),
        None => format!("uid {uid}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_of_another_user_names_path_user_and_remedy() {
        let refused = EngineError::Store(StoreError::Io {
            file: String::new(),
            what: "make",
            source: io::ErrorKind::PermissionDenied.into(),
        });
        let text = refused.within(Path::new("/srv/troika")).to_string();
        let start = "cannot make \"/srv/troika\": permission denied; this process runs as ";
        assert!(text.starts_with(start), "{text}");
        assert!(
            text.contains("(uid ") && text.contains("chown -R"),
            "{text}"
        );
    }
}
