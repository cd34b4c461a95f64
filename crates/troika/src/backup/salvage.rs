//! `--salvage`: copies whatever can be read of damaged files, and repairs the copy. The source stays as it is.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use config::{earlier_dialect, used_settings};
use engine::damage_report::DamageReport;
use engine::offline::RepairSubject;
use store::{BackupFile, BackupFileReader, Disk, FileDisk, ReadOnlyDisk, ReadableDisk, StoreError};
use troika::backup_format::{ArchiveError, ArchivePart, FileSum, Manifest, read_archive};

use super::check::missing_end;
use super::create::Backup;
use super::directory_writer::{DirectoryWriter, SpaceCheck};
use super::error::{BackupError, io_error, store_error};
use super::progress::Progress;
use super::source::{Unpacked, read_manifest};
use crate::inspect::salvage_copy;

/// A backup that may be damaged.
pub enum DamagedSource {
    Directory(PathBuf),
    Archive(Box<dyn Read>),
}

impl DamagedSource {
    /// Like [`Source::unpack`](super::source::Source::unpack).
    pub fn unpack(
        self,
        dir: &Path,
        space: SpaceCheck,
        progress: &Progress,
    ) -> Result<Unpacked, BackupError> {
        let mut writer = DirectoryWriter::new(dir, space)?;
        progress.step("copying", None);
        let (mut bytes, mut manifest) = (0, None);
        let mut count = |more: u64| {
            bytes += more;
            progress.add(more);
        };
        let fault = match self {
            DamagedSource::Archive(mut input) => {
                let mut sums: Vec<(String, FileSum)> = Vec::new();
                let read = read_archive(&mut input, &mut |part| match part {
                    ArchivePart::Size(bytes) => writer.check_space(bytes),
                    ArchivePart::File { name, bytes } => {
                        sums.push((name.to_owned(), FileSum::default()));
                        writer.begin_file(name, bytes)
                    }
                    ArchivePart::Chunk(chunk) => {
                        count(chunk.len() as u64);
                        sums.last_mut().expect("a file has begun").1.add(chunk);
                        writer.write(chunk)
                    }
                    ArchivePart::Manifest(found) => {
                        manifest = Some(found.clone());
                        Ok(())
                    }
                });
                match read {
                    Ok(_) => None,
                    Err(BackupError::Archive(fault)) if is_damage(&fault) => match &manifest {
                        Some(manifest) => changed_end(manifest, &sums.into_iter().collect()),
                        None => Some(fault.to_string()),
                    },
                    Err(error) => return Err(error),
                }
            }
            DamagedSource::Directory(path) => {
                let files = store::unused_files(&ReadOnlyDisk::new(&path));
                let mut files = files.map_err(store_error(&path))?;
                // That of a server shows whether its log has lost its end.
                let (name, bytes) = (store::SYNC_RECORD.to_owned(), u64::MAX);
                files.push(BackupFile { name, bytes });
                let sums = copy_readable(&path, &files, &mut writer, &mut count)?;
                carry_report(&path, dir)?;
                match read_manifest(&path) {
                    Ok(found) => {
                        manifest = found;
                        manifest.as_ref().and_then(|it| changed_end(it, &sums))
                    }
                    Err(BackupError::Manifest { source, .. }) => Some(source.to_string()),
                    Err(error) => return Err(error),
                }
            }
        };
        writer.finish(|| Ok(()))?;
        let subject = if manifest.is_none() && fault.is_some() {
            RepairSubject::CutCopy
        } else {
            RepairSubject::Copy
        };
        let fault = fault.or_else(|| manifest.is_none().then(|| missing_end(dir)).flatten());
        repair(dir, subject, fault, progress)?;
        Ok(Unpacked::new(bytes, manifest))
    }
}

/// Other errors show an archive that is no backup, or a hostile one.
fn is_damage(error: &ArchiveError) -> bool {
    matches!(
        error,
        ArchiveError::Cut
            | ArchiveError::Unreadable(_)
            | ArchiveError::Trailer
            | ArchiveError::NoBackup
            | ArchiveError::Manifest(_)
    )
}

/// The repair finds all other damage by itself, but a log that has lost its end looks like a shorter one.
fn changed_end(manifest: &Manifest, sums: &BTreeMap<String, FileSum>) -> Option<String> {
    let (name, sum) = manifest.last_segment()?;
    (sums.get(name) != Some(sum)).then(|| format!("{name:?} is not what the manifest says"))
}

impl Backup<'_> {
    /// Copies the files of a single node to `target`, and repairs them there. Returns the copied bytes.
    pub(super) fn salvage(
        &self,
        target: &Path,
        mut writer: DirectoryWriter,
    ) -> Result<u64, BackupError> {
        let Backup { data_dir, held, .. } = *self;
        let mut bytes = 0;
        self.progress.step("copying", None);
        copy_readable(data_dir, &held.files, &mut writer, &mut |more| {
            bytes += more;
            held.note_progress();
            self.progress.add(more);
        })?;
        let last = held.files.iter().rfind(|it| it.name.starts_with("log/"));
        let fault = last.and_then(|file| verify(&ReadOnlyDisk::new(data_dir), file).err());
        // Fails if the server has ended the backup meanwhile.
        held.release(held.files.len())?;
        writer.finish(|| Ok(()))?;
        let fault = fault.map(|fault| fault.cause());
        repair(target, RepairSubject::Copy, fault, self.progress)?;
        Ok(bytes)
    }
}

fn verify(disk: &dyn Disk, file: &BackupFile) -> Result<(), StoreError> {
    let mut reader = BackupFileReader::verifying(disk, file)?;
    while reader.next_chunk()?.is_some() {}
    Ok(())
}

/// Leaves out missing files, and has zeros for blocks that the disk cannot read.
fn copy_readable(
    from: &Path,
    files: &[BackupFile],
    writer: &mut DirectoryWriter,
    count: &mut dyn FnMut(u64),
) -> Result<BTreeMap<String, FileSum>, BackupError> {
    if earlier_dialect::comes_from_it(from) {
        writer.begin_file(earlier_dialect::MARK, 0)?;
    }
    // A salvage leaves out what it cannot read.
    if let Ok(Some(record)) = super::create::settings_record(from) {
        writer.begin_file(used_settings::FILE, record.len() as u64)?;
        writer.write(&record)?;
    }
    let (disk, mut sums) = (
        ReadableDisk::new(Arc::new(ReadOnlyDisk::new(from))),
        BTreeMap::new(),
    );
    for file in files.iter().filter(|it| from.join(&it.name).is_file()) {
        let mut reader = BackupFileReader::plain(&disk, file).map_err(store_error(from))?;
        writer.begin_file(&file.name, reader.bytes())?;
        let sum: &mut FileSum = sums.entry(file.name.clone()).or_default();
        while let Some(chunk) = reader.next_chunk().map_err(store_error(from))? {
            sum.add(chunk);
            writer.write(chunk)?;
            count(chunk.len() as u64);
        }
    }
    Ok(sums)
}

/// `fault` is a reason to think that the log lacks its end.
fn repair(
    dir: &Path,
    subject: RepairSubject,
    fault: Option<String>,
    progress: &Progress,
) -> Result<(), BackupError> {
    let warning = fault.map(|fault| {
        format!(
            "the copy may lack the newest messages and changes, also of users and permissions: {fault}"
        )
    });
    salvage_copy(dir, subject, warning, progress).map_err(|damage| BackupError::Salvage {
        path: dir.into(),
        damage,
    })
}

/// A restored server reports what the salvage of its backup has lost.
pub fn carry_report(from: &Path, to: &Path) -> Result<(), BackupError> {
    let report = DamageReport::read(&ReadOnlyDisk::new(from));
    report.write(&FileDisk::for_owner(to)).map_err(io_error(to))
}
