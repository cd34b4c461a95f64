//! Errors for the operator: what failed, where, and what to try.

use std::path::Path;
use std::{error, fmt, io};

use crate::ids::{LogIndex, LogShard, RecordId, RecordSlot};
use crate::lock::LockSuperseded;

/// A failure of the disk or of its contents, never caused by a client.
#[derive(Debug)]
pub enum StoreError {
    /// The operating system returned an error.
    Io {
        file: String,
        what: &'static str,
        source: io::Error,
    },
    /// Durable bytes have changed.
    Corrupt {
        file: String,
        offset: u64,
        what: String,
        remedy: &'static str,
    },
    /// Valid bytes of a version or kind that this build does not know.
    Unsupported {
        file: String,
        offset: u64,
        what: String,
    },
    /// Another process uses this data directory; `holder` is the name it wrote into the lock.
    Locked { directory: String, holder: String },
    /// Another process has taken over the lock.
    Superseded(LockSuperseded),
}

/// What to do about a damaged log.
pub(crate) const REMEDY_LOG: &str = "stop the server and run `troika inspect DIR --repair`, which says \
     what is lost and saves the rest; or restore the data directory from a copy";
/// What to do about a damaged page.
pub(crate) const REMEDY_PAGES: &str = "rebuild the pages with `troika inspect DIR --repair`; the \
     messages themselves are in the log segments, which this damage does not touch";
/// What to do about a damaged checkpoint.
pub(crate) const REMEDY_ROOT: &str = "run `troika inspect DIR --repair`, or restore the data directory \
     from a copy; the messages themselves are in the log segments, which this damage does not touch";
/// What to do about any damage in a member of a cluster. With older files it would break its promises.
pub(crate) const REMEDY_MEMBER: &str = "this member of a cluster replaces its data with a copy of another member's, \
     as soon as it runs and the others can serve without it; leave its files as they are";

impl StoreError {
    /// What is wrong, without the remedy.
    pub fn cause(&self) -> String {
        match self {
            StoreError::Corrupt {
                file, offset, what, ..
            } => format!("{file:?} is damaged at offset {offset}: {what}"),
            StoreError::Io { .. }
            | StoreError::Unsupported { .. }
            | StoreError::Locked { .. }
            | StoreError::Superseded(_) => self.to_string(),
        }
    }

    /// Replaces a remedy for a single node.
    pub(crate) fn advise_member(&mut self) {
        if let StoreError::Corrupt { remedy, .. } = self
            && [REMEDY_LOG, REMEDY_PAGES, REMEDY_ROOT].contains(remedy)
        {
            *remedy = REMEDY_MEMBER;
        }
    }

    pub(crate) fn io(file: &str, what: &'static str) -> impl FnOnce(io::Error) -> StoreError {
        let file = file.to_owned();
        move |source| {
            let lost = source
                .get_ref()
                .and_then(|inner| inner.downcast_ref::<LockSuperseded>());
            match lost {
                Some(superseded) => StoreError::Superseded(superseded.clone()),
                None => StoreError::Io { file, what, source },
            }
        }
    }

    /// The file, relative to the data directory; empty for the directory itself.
    pub fn file(&self) -> &str {
        match self {
            StoreError::Io { file, .. }
            | StoreError::Corrupt { file, .. }
            | StoreError::Unsupported { file, .. } => file,
            StoreError::Locked { .. } | StoreError::Superseded(_) => "",
        }
    }

    /// The same error with absolute paths.
    pub fn within(mut self, data_dir: &Path) -> StoreError {
        match &mut self {
            StoreError::Io { file, .. }
            | StoreError::Corrupt { file, .. }
            | StoreError::Unsupported { file, .. }
            | StoreError::Locked {
                directory: file, ..
            } => {
                let path = match file.as_str() {
                    "" => data_dir.to_owned(),
                    file => data_dir.join(file),
                };
                let absolute = std::path::absolute(&path).unwrap_or(path);
                *file = absolute.display().to_string();
            }
            StoreError::Superseded(_) => {}
        }
        self
    }

    /// The disk is full: the operation can be retried when space is free.
    pub fn is_full(&self) -> bool {
        match self {
            StoreError::Io { source, .. } => is_full(source),
            StoreError::Corrupt { .. }
            | StoreError::Unsupported { .. }
            | StoreError::Locked { .. }
            | StoreError::Superseded(_) => false,
        }
    }

    /// A file does not exist.
    pub(crate) fn is_missing(&self) -> bool {
        match self {
            StoreError::Io { source, .. } => source.kind() == io::ErrorKind::NotFound,
            StoreError::Corrupt { .. }
            | StoreError::Unsupported { .. }
            | StoreError::Locked { .. }
            | StoreError::Superseded(_) => false,
        }
    }

    /// Contents are damaged.
    pub fn is_corrupt(&self) -> bool {
        match self {
            StoreError::Corrupt { .. } => true,
            StoreError::Io { .. }
            | StoreError::Unsupported { .. }
            | StoreError::Locked { .. }
            | StoreError::Superseded(_) => false,
        }
    }
}

pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreError::Io { file, what, source } => {
                write!(f, "cannot {what} {file:?}: {source}")
            }
            StoreError::Corrupt { remedy, .. } => write!(f, "{}; {remedy}", self.cause()),
            StoreError::Unsupported { file, offset, what } => write!(
                f,
                "{file:?} holds {what} at offset {offset}, which this version does not know; \
                 start the version that wrote it"
            ),
            StoreError::Locked { directory, holder } => {
                write!(f, "the data directory {directory:?} is in use by {holder}")
            }
            StoreError::Superseded(superseded) => {
                write!(f, "{superseded}; this process must not write any more")
            }
        }
    }
}

impl error::Error for StoreError {
    fn source(&self) -> Option<&(dyn error::Error + 'static)> {
        match self {
            StoreError::Io { source, .. } => Some(source),
            StoreError::Corrupt { .. }
            | StoreError::Unsupported { .. }
            | StoreError::Locked { .. }
            | StoreError::Superseded(_) => None,
        }
    }
}

/// Why [`crate::Store::append`] refused an entry; its index stays unused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendError {
    /// Only essential entries are accepted until [`crate::Completion::DiskFreed`].
    DiskFull,
    /// A write or sync failed earlier; the process must stop.
    Poisoned,
}

impl fmt::Display for AppendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            AppendError::DiskFull => "the disk is full",
            AppendError::Poisoned => "the log failed before and takes nothing more",
        })
    }
}

impl error::Error for AppendError {}

/// Why a record, entry or page could not be read back.
#[derive(Debug)]
pub enum LoadError {
    /// The log has no such message: it was never written, was voided, or lies below every
    /// low-water mark. For an entry, this is the id of its first slot.
    Gone(RecordId),
    Failed(StoreError),
}

impl LoadError {
    pub(crate) fn no_entry(shard: LogShard, index: LogIndex) -> LoadError {
        LoadError::Gone(RecordId::new(shard, index, RecordSlot::new(0)))
    }
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LoadError::Gone(id) => write!(f, "message {id:?} is not in the log"),
            LoadError::Failed(error) => error.fmt(f),
        }
    }
}

impl error::Error for LoadError {}
