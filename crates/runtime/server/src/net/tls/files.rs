//! Checks the files of the section `[tls]` before a start or a reload needs them.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

use api::answer::CertificateRow;
use config::TlsConfig;

use super::{ServerTls, certificates};

/// Change and size of each file; `None` if it does not exist. The time is not that of the contents,
/// because a new owner or mode matters, too.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FileVersions(Vec<Option<(i64, i64, u64)>>);

impl FileVersions {
    pub fn of(config: &TlsConfig) -> FileVersions {
        let own = config.listeners.iter().map(|(_, own)| own);
        let files = [config].into_iter().chain(own).flat_map(|section| {
            [
                &section.certificate,
                &section.key,
                &section.client_ca,
                &section.client_revocations,
            ]
        });
        FileVersions::of_paths(files.flatten().map(PathBuf::as_path))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn of_paths<'p>(paths: impl Iterator<Item = &'p Path>) -> FileVersions {
        let version = |path: &Path| {
            let metadata = std::fs::metadata(path).ok()?;
            Some((metadata.ctime(), metadata.ctime_nsec(), metadata.len()))
        };
        FileVersions(paths.map(version).collect())
    }

    /// When the last of them was changed; `None` if one is missing.
    fn changed_ms(&self) -> Option<u64> {
        let seconds = self.0.iter().map(|version| version.map(|(at, ..)| at));
        let seconds = seconds.collect::<Option<Vec<i64>>>()?;
        let last = seconds.into_iter().max()?;
        Some(u64::try_from(last).ok()? * 1000)
    }
}

/// What the files contain.
pub struct TlsFiles {
    versions: FileVersions,
    /// Why a server cannot start with them.
    pub error: Option<String>,
    /// Since when they are as they are; `None` if that is unknown.
    pub changed_ms: Option<u64>,
    /// A row for each certificate.
    pub certificates: Vec<CertificateRow>,
}

impl ServerTls {
    /// Reads the files only if they have changed since the last call.
    pub fn check_files(&self) -> Arc<TlsFiles> {
        let versions = FileVersions::of(&self.config);
        let mut files = self.files.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = &*files
            && known.versions == versions
        {
            return Arc::clone(known);
        }
        let error = ServerTls::open(&self.config).err();
        let read = Arc::new(TlsFiles {
            error: error.map(|error| error.to_string()),
            changed_ms: versions.changed_ms(),
            certificates: certificates::rows(&self.config),
            versions,
        });
        *files = Some(Arc::clone(&read));
        read
    }
}
