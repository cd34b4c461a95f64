//! A backup that is read: a directory, or a tar archive in a file or on standard input.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, IsTerminal, Read, stdin};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};

use config::{earlier_dialect, used_settings};
use engine::EngineError;
use engine::copy_marks::{self, MANIFEST, RESTORE_DRAFT, SIZE};
use engine::offline::OfflineDataDir;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;
use store::{BackupFile, BackupFileReader, ReadOnlyDisk, StoreError};
use terminal::say::complain;
use troika::backup_format::{
    ArchivePart, FileSum, LogEnd, MANIFEST_BYTES_MAX, Manifest, ManifestError, read_archive,
};

use super::check::{check_log_end, check_start, finish_log, leave_cluster, verify};
use super::directory_writer::{DirectoryWriter, SpaceCheck};
use super::error::{BackupError, io_error, store_error};
use super::progress::Progress;
use super::salvage::{DamagedSource, carry_report};

pub enum Source {
    /// A backup of 0.5.0 or earlier has no manifest, and neither has the directory of a stopped server.
    Directory(PathBuf, Option<Manifest>),
    Archive(Box<dyn Read>),
    Damaged(DamagedSource),
}

/// [`Source::open`] or [`Source::open_damaged`].
pub type OpenSource = fn(&Path) -> Result<Source, BackupError>;

pub struct Unpacked {
    pub bytes: u64,
    /// When the backup began, if it has a manifest.
    pub made: Option<SystemTime>,
}

impl Unpacked {
    pub fn new(bytes: u64, manifest: Option<Manifest>) -> Unpacked {
        let since_epoch = manifest.map(|it| Duration::from_secs(it.made_seconds.into()));
        let made = since_epoch.map(|since| SystemTime::UNIX_EPOCH + since);
        Unpacked { bytes, made }
    }
}

impl Source {
    /// For `--salvage`: what is unpacked is repaired, and not refused.
    pub fn open_damaged(path: &Path) -> Result<Source, BackupError> {
        Ok(Source::Damaged(match Source::open(path) {
            Ok(Source::Archive(input)) => DamagedSource::Archive(input),
            Ok(_)
            | Err(BackupError::Manifest { .. })
            | Err(BackupError::Server(EngineError::Store(StoreError::Io {
                what: "read", ..
            }))) => DamagedSource::Directory(path.into()),
            Err(error) => return Err(error),
        }))
    }

    /// The path `-` is standard input, unless it [names a directory](is_named_directory).
    pub fn open(path: &Path) -> Result<Source, BackupError> {
        if super::is_stream(path) && !is_named_directory(path) {
            if stdin().is_terminal() {
                let text = "standard input is a terminal; pipe an archive into `troika restore -`";
                return Err(BackupError::Usage(text));
            }
            return Ok(Source::Archive(Box::new(stdin())));
        }
        if !fs::metadata(path).map_err(io_error(path))?.is_dir() {
            let file = File::open(path).map_err(io_error(path))?;
            return Ok(Source::Archive(Box::new(file)));
        }
        if fs::canonicalize(path).is_ok_and(|path| path.ends_with(RESTORE_DRAFT)) {
            let text = "this folder belongs to an unfinished restore; name the backup itself";
            return Err(BackupError::Usage(text));
        }
        copy_marks::refuse_unfinished(path).map_err(store_error(path))?;
        let manifest = read_manifest(path)?;
        if manifest.is_none() {
            // Fails if a server uses it, or if it is no data directory.
            drop(OfflineDataDir::open(path)?);
        }
        Ok(Source::Directory(path.into(), manifest))
    }

    /// Makes the empty directory `dir` the verified and durable data directory of a single node.
    pub fn unpack(
        self,
        dir: &Path,
        space: SpaceCheck,
        progress: &Progress,
    ) -> Result<Unpacked, BackupError> {
        let mut writer = DirectoryWriter::new(dir, space)?;
        progress.step("copying", None);
        let mut copied_bytes = 0;
        let mut take = |part: ArchivePart<'_>| match part {
            ArchivePart::Size(bytes) => {
                progress.set_total(Some(bytes));
                writer.check_space(bytes.saturating_sub(copied_bytes))
            }
            ArchivePart::File { name, bytes } => writer.begin_file(name, bytes),
            ArchivePart::Chunk(chunk) => {
                copied_bytes += chunk.len() as u64;
                progress.add(chunk.len() as u64);
                writer.write(chunk)
            }
            ArchivePart::Manifest(_) => Ok(()),
        };
        let manifest = match self {
            Source::Archive(mut input) => read_archive(&mut input, &mut take)?,
            Source::Directory(path, manifest) => {
                if manifest.is_none() {
                    // A server's directory has a record of its last sync, which is not copied.
                    check_log_end(&path)?;
                }
                read_directory(&path, manifest.as_ref(), &mut take)?;
                carry_report(&path, dir)?;
                manifest
            }
            Source::Damaged(source) => return source.unpack(dir, space, progress),
        };
        writer.finish(|| match &manifest {
            // The backup has verified each log entry, and the checksums show that none has changed since.
            Some(manifest) => {
                progress.step("checking", None);
                finish_log(dir, manifest.end)?;
                check_start(dir, Arc::new(ReadOnlyDisk::new(dir)), LogEnd::Sealed).map(drop)
            }
            None => {
                warn_of_missing_manifest();
                verify(dir, progress)?;
                // The directory of a stopped member, copied with another tool.
                let member_end = OfflineDataDir::open(dir)?.member_end()?;
                member_end.map_or(Ok(()), |end| leave_cluster(dir, end))
            }
        })?;
        Ok(Unpacked::new(copied_bytes, manifest))
    }

    /// Gives access to the backup as a single node's data directory, which must not be changed. A finished directory is
    /// used in place. Anything else is unpacked into a temporary folder in `scratch`.
    pub fn open_read_only(
        self,
        scratch: &Path,
        space: SpaceCheck,
        progress: &Progress,
    ) -> Result<OpenedBackup, BackupError> {
        if let Source::Directory(path, manifest) = &self
            && manifest.as_ref().is_none_or(|it| it.end == LogEnd::Sealed)
        {
            match manifest {
                Some(manifest) => check_end(path, manifest)?,
                None => {
                    check_log_end(path)?;
                    warn_of_missing_manifest();
                }
            }
            return Ok(OpenedBackup::InPlace(path.clone()));
        }
        // A signal that comes before its thread has started is kept for it.
        let signals = Signals::new([SIGINT, SIGTERM]).map_err(io_error(scratch))?;
        // A backup has secret keys.
        let folder = tempfile::Builder::new()
            .prefix("troika-backup-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(scratch);
        let folder = folder.map_err(io_error(scratch))?;
        remove_on_signal(signals, folder.path().to_owned());
        self.unpack(folder.path(), space, progress)?;
        Ok(OpenedBackup::Temporary(folder))
    }
}

/// A reader finds other damage when it needs the bytes, but a log that has lost its end looks like a shorter one.
fn check_end(dir: &Path, manifest: &Manifest) -> Result<(), BackupError> {
    let Some((name, sum)) = manifest.last_segment() else {
        return Ok(());
    };
    match fs::metadata(dir.join(name)) {
        Ok(file) if file.len() == sum.bytes => Ok(()),
        Ok(_) => Err(refused(dir)(ManifestError::Changed(name.clone()))),
        Err(_) => Err(refused(dir)(ManifestError::Missing(name.clone()))),
    }
}

fn warn_of_missing_manifest() {
    complain(format_args!(
        "warning: this backup has no manifest, so nothing shows whether its newest files are missing as a whole; \
         compare the numbers of messages with those that you expect"
    ));
}

/// Release 0.5.0 took `-` as the name of a directory. Such a backup is restored if standard input has no archive.
fn is_named_directory(path: &Path) -> bool {
    if !path.join("node").is_file() {
        return false;
    }
    complain(format_args!(
        "the backup in the directory ./- is restored, unless standard input has an archive"
    ));
    stdin().is_terminal() || stdin().lock().fill_buf().is_ok_and(<[u8]>::is_empty)
}

fn remove_on_signal(mut signals: Signals, folder: PathBuf) {
    thread::spawn(move || {
        if let Some(signal) = signals.forever().next() {
            // The other thread may add a file meanwhile.
            let has_grown = |error: io::Error| error.kind() == io::ErrorKind::DirectoryNotEmpty;
            while fs::remove_dir_all(&folder).is_err_and(has_grown) {}
            let _ = emulate_default_handler(signal);
        }
    });
}

pub enum OpenedBackup {
    InPlace(PathBuf),
    /// Removed when it is dropped.
    Temporary(tempfile::TempDir),
}

impl OpenedBackup {
    pub fn dir(&self) -> &Path {
        match self {
            OpenedBackup::InPlace(path) => path,
            OpenedBackup::Temporary(folder) => folder.path(),
        }
    }
}

fn refused(dir: &Path) -> impl FnOnce(ManifestError) -> BackupError {
    move |source| BackupError::Manifest {
        path: dir.into(),
        source,
    }
}

pub fn read_manifest(dir: &Path) -> Result<Option<Manifest>, BackupError> {
    let path = dir.join(MANIFEST);
    if !path.exists() {
        // The start of an archive was unpacked here.
        if dir.join(SIZE).exists() {
            return Err(refused(dir)(ManifestError::Missing(MANIFEST.to_owned())));
        }
        return Ok(None);
    }
    let mut bytes = Vec::new();
    let read = File::open(&path).and_then(|it| it.take(MANIFEST_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(io_error(&path))?;
    Manifest::decode(&bytes).map(Some).map_err(refused(dir))
}

/// Reads a directory like an archive. Files that its manifest does not list are ignored.
fn read_directory(
    dir: &Path,
    manifest: Option<&Manifest>,
    take: &mut dyn FnMut(ArchivePart<'_>) -> Result<(), BackupError>,
) -> Result<(), BackupError> {
    let disk = ReadOnlyDisk::new(dir);
    let names: Vec<String> = match manifest {
        Some(manifest) => manifest.files.keys().cloned().collect(),
        None => {
            let files = store::unused_files(&disk).map_err(store_error(dir))?;
            let record = Some(used_settings::FILE).filter(|name| dir.join(name).exists());
            let names = files.into_iter().map(|file| file.name);
            record.map(String::from).into_iter().chain(names).collect()
        }
    };
    let mut files = Vec::new();
    for name in names {
        let path = dir.join(&name);
        if !path.is_file() {
            return Err(refused(dir)(ManifestError::Missing(name)));
        }
        let bytes = fs::metadata(&path).map_err(io_error(&path))?.len();
        files.push(BackupFile { name, bytes });
    }
    take(ArchivePart::Size(files.iter().map(|it| it.bytes).sum()))?;
    if manifest.is_none() && earlier_dialect::comes_from_it(dir) {
        let name = earlier_dialect::MARK;
        take(ArchivePart::File { name, bytes: 0 })?;
    }
    let mut sums = BTreeMap::new();
    for file in files {
        let mut reader = BackupFileReader::plain(&disk, &file).map_err(store_error(dir))?;
        let (name, bytes) = (&file.name, reader.bytes());
        take(ArchivePart::File { name, bytes })?;
        let mut sum = FileSum::default();
        while let Some(chunk) = reader.next_chunk().map_err(store_error(dir))? {
            sum.add(chunk);
            take(ArchivePart::Chunk(chunk))?;
        }
        sums.insert(file.name, sum);
    }
    manifest.map_or(Ok(()), |it| it.compare(&sums).map_err(refused(dir)))
}
