//! Copies the files of a running server to a directory or into an archive.
//!
//! One pass reads each file, verifies its log entries, computes its checksum and writes it. Meanwhile another thread
//! checks that a server would start with these files. The node id is written only after both have succeeded.
//!
//! A damaged segment of a single node is copied as far as it can be read, and [accepted](accept_damage) if it costs
//! nothing more. Otherwise the backup fails, and tells the server, which contains the damage for the next one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::stdout;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;
use std::{panic, thread};

use config::{earlier_dialect, used_settings};
use engine::copy_marks::{BACKUP_UNFINISHED, MANIFEST};
use store::{BackupFile, BackupFileReader, DataDirLock, Disk, FileDisk, ReadOnlyDisk, StoreError};
use terminal::say::complain;
use troika::backup_format::{ArchiveWriter, FileSum, LogEnd, Manifest, is_listable};

use super::archive_output::ArchiveOutput;
use super::check::{accept_damage, check_start, finish_log};
use super::directory_writer::{DirectoryWriter, SpaceCheck, remove_entries};
use super::earlier::EarlierBackup;
use super::error::{BackupError, io_error, store_error};
use super::held::HeldBackup;
use super::listed_disk::ListedDisk;
use super::progress::Progress;

/// A backup that is being made.
pub struct Backup<'a> {
    pub data_dir: &'a Path,
    pub held: &'a HeldBackup,
    pub disk: Arc<ListedDisk>,
    /// The server's disk alarm begins below this free space.
    pub alarm_bytes: u64,
    pub space: SpaceCheck,
    pub progress: &'a Progress,
    /// The copy is repaired, and not refused, if the files are damaged.
    pub salvages: bool,
}

#[derive(Default)]
pub struct BackupSummary {
    pub copied_bytes: u64,
    /// Of the files that are shared with an earlier backup.
    pub linked_bytes: u64,
    pub warnings: Vec<String>,
}

enum Output<'a> {
    Directory(&'a mut DirectoryWriter),
    Archive(&'a mut ArchiveWriter<ArchiveOutput>),
}

impl Output<'_> {
    fn begin_file(&mut self, name: &str, bytes: u64) -> Result<(), BackupError> {
        match self {
            Output::Directory(writer) => writer.begin_file(name, bytes),
            Output::Archive(writer) => writer.begin_file(name, bytes).map_err(BackupError::Output),
        }
    }

    fn write(&mut self, chunk: &[u8]) -> Result<(), BackupError> {
        match self {
            Output::Directory(writer) => writer.write(chunk),
            Output::Archive(writer) => writer.write(chunk).map_err(BackupError::Output),
        }
    }
}

impl Backup<'_> {
    /// Writes an archive to standard output.
    pub fn stream(&self) -> Result<BackupSummary, BackupError> {
        config::private_file::restrict_output();
        // `Stdout` would search each chunk for line breaks.
        let out = stdout().as_fd().try_clone_to_owned();
        let out = File::from(out.map_err(BackupError::Output)?);
        let metadata = out.metadata().map_err(BackupError::Output)?;
        let (bytes, made_seconds) = (self.bytes()?, now_seconds());
        if metadata.is_file() && self.shares_disk(&metadata) {
            self.space.check(self.data_dir, bytes)?;
            self.warn_of_alarm(bytes);
        }
        let begun = ArchiveWriter::begin(ArchiveOutput::new(out), made_seconds, bytes);
        let mut writer = begun.map_err(BackupError::Output)?;
        let mut summary = BackupSummary::default();
        let files = self.copy(Output::Archive(&mut writer), None, &mut summary)?;
        let manifest = Manifest {
            made_seconds,
            end: self.end(),
            files,
        };
        self.progress.step("syncing", None);
        let finished = writer.finish(&manifest).and_then(|mut out| out.finish());
        finished.map_err(BackupError::Output)?;
        Ok(summary)
    }

    /// Fills a directory that is new, empty, or left by a backup that was killed. A failure leaves it empty.
    pub fn write_directory(
        &self,
        target: &Path,
        since: Option<&Path>,
    ) -> Result<BackupSummary, BackupError> {
        let (disk, _lock) = claim(target)?;
        let filled = self.fill(target, since);
        if filled.is_err() {
            remove_entries(target, is_written).map_err(io_error(target))?;
        }
        let unmarked = disk.remove(BACKUP_UNFINISHED);
        let unmarked = unmarked.and_then(|()| disk.sync_dir(""));
        filled.and_then(|summary| unmarked.map(|()| summary).map_err(io_error(target)))
    }

    fn fill(&self, target: &Path, since: Option<&Path>) -> Result<BackupSummary, BackupError> {
        let mut summary = BackupSummary::default();
        let made_seconds = now_seconds();
        let opened = since.map(|since| EarlierBackup::open(since, target));
        let mut earlier = opened.and_then(|it| it.map_err(|why| summary.warnings.push(why)).ok());
        let metadata = fs::metadata(target).map_err(io_error(target))?;
        let mut writer = DirectoryWriter::new(target, self.space)?;
        let shared = self.linkable().iter();
        let shared = shared.filter(|file| earlier.as_ref().is_some_and(|it| it.may_have(file)));
        let shared_bytes: u64 = shared.map(|file| file.bytes).sum();
        let new_bytes = self.bytes()?.saturating_sub(shared_bytes);
        writer.check_space(new_bytes)?;
        if self.shares_disk(&metadata) {
            self.warn_of_alarm(new_bytes);
        }
        let files = if self.salvages {
            summary.copied_bytes = self.salvage(target, writer)?;
            let mark = earlier_dialect::comes_from_it(self.data_dir)
                .then(|| (earlier_dialect::MARK.to_owned(), FileSum::default()));
            self.finished_sums(target, mark.into_iter().collect())?
        } else {
            let output = Output::Directory(&mut writer);
            let copied = self.copy(output, earlier.as_mut(), &mut summary)?;
            summary.warnings.extend(earlier.and_then(|it| it.warning()));
            self.progress.step("syncing", None);
            // The sync of the seal would write all of its segment at once.
            writer.finish(|| Ok(()))?;
            finish_log(target, self.end())?;
            self.finished_sums(target, copied)?
        };
        let manifest = Manifest {
            made_seconds,
            end: LogEnd::Sealed,
            files,
        };
        let disk = FileDisk::for_owner(target);
        let written = joining::write_mark(&disk, MANIFEST, manifest.encode().as_bytes());
        written.map_err(store_error(target))?;
        Ok(summary)
    }

    /// Returns the sums of all files.
    fn copy(
        &self,
        mut output: Output<'_>,
        mut earlier: Option<&mut EarlierBackup>,
        summary: &mut BackupSummary,
    ) -> Result<BTreeMap<String, FileSum>, BackupError> {
        let Backup { data_dir, held, .. } = *self;
        self.progress.step("copying", Some(self.bytes()?));
        let mut sums = BTreeMap::new();
        if earlier_dialect::comes_from_it(data_dir) {
            output.begin_file(earlier_dialect::MARK, 0)?;
            sums.insert(earlier_dialect::MARK.to_owned(), FileSum::default());
        }
        if let Some(record) = settings_record(data_dir)? {
            output.begin_file(used_settings::FILE, record.len() as u64)?;
            output.write(&record)?;
            self.progress.add(record.len() as u64);
            summary.copied_bytes += record.len() as u64;
            sums.entry(used_settings::FILE.into())
                .or_default()
                .add(&record);
        }
        let Some((node, files)) = held.files.split_last() else {
            return Ok(sums);
        };
        let (listed, end) = (Arc::clone(&self.disk), self.end());
        let linkable = self.linkable().len();
        let (mut damage, mut damaged_places) = (Vec::new(), Vec::new());
        let copied = thread::scope(|scope| {
            let check = scope.spawn(move || check_start(data_dir, listed, end));
            for (place, file) in files.iter().enumerate() {
                let earlier = earlier.as_deref_mut().filter(|_| place < linkable);
                let (sum, passed) = self.transfer(file, &mut output, earlier, summary)?;
                damaged_places.extend(passed.is_some().then_some(place));
                damage.extend(passed);
                sums.insert(file.name.clone(), sum);
                // The check opens each segment, too, and damaged ones are read again.
                let is_free = check.is_finished() && damage.is_empty();
                held.release(if is_free { place + 1 } else { 0 })?;
            }
            self.progress.step("checking", None);
            let checked = check.join();
            let directory = checked.unwrap_or_else(|panic| panic::resume_unwind(panic))?;
            accept_damage(data_dir, &directory, files, &damage)
        });
        // If the server has ended the backup, that explains a missing or changed file.
        held.release(files.len())?;
        let warning = copied.map_err(|error| self.report_damage(error, damaged_places))?;
        summary.warnings.extend(warning);
        let (sum, _) = self.transfer(node, &mut output, None, summary)?;
        sums.insert(node.name.clone(), sum);
        Ok(sums)
    }

    /// `places` are those of the damaged segments.
    fn report_damage(&self, error: BackupError, mut places: Vec<usize>) -> BackupError {
        let Some(damage) = error.damage().filter(|_| self.end() == LogEnd::Open) else {
            return error;
        };
        if places.is_empty() {
            // Any other file makes the server write a checkpoint.
            places.push(self.held.files.len() - 1);
        }
        let mut places = places.into_iter();
        match places.try_for_each(|place| self.held.report_damage(place)) {
            Ok(()) => BackupError::NewDamage(damage),
            Err(_) => error,
        }
    }

    /// Links or copies one file. Returns its sum, and its first damage.
    fn transfer(
        &self,
        file: &BackupFile,
        output: &mut Output<'_>,
        earlier: Option<&mut EarlierBackup>,
        summary: &mut BackupSummary,
    ) -> Result<(FileSum, Option<StoreError>), BackupError> {
        let data_dir = self.data_dir;
        let open = || {
            let disk = &*self.disk;
            let opened = match self.end() {
                // Another member has what this one lacks.
                LogEnd::Member(_) => BackupFileReader::verifying(disk, file),
                LogEnd::Open | LogEnd::Sealed => BackupFileReader::passing_damage(disk, file),
            };
            opened.map_err(store_error(data_dir))
        };
        let (mut shown_bytes, name) = (0, &file.name);
        // A file that could not be linked is read twice, and shown once.
        let mut show = |read_bytes: u64| {
            self.held.note_progress();
            self.progress.add(read_bytes.saturating_sub(shown_bytes));
            shown_bytes = shown_bytes.max(read_bytes);
        };
        if let Some(earlier) = earlier.filter(|earlier| earlier.may_have(file)) {
            let mut reader = open()?;
            if let Some(sum) = earlier.link(name, data_dir, &mut reader, &mut show)? {
                summary.linked_bytes += sum.bytes;
                return Ok((sum, reader.take_damage()));
            }
        }
        let (mut reader, mut sum) = (open()?, FileSum::default());
        output.begin_file(name, reader.bytes())?;
        while let Some(chunk) = reader.next_chunk().map_err(store_error(data_dir))? {
            sum.add(chunk);
            output.write(chunk)?;
            show(sum.bytes);
        }
        summary.copied_bytes += sum.bytes;
        Ok((sum, reader.take_damage()))
    }

    /// The sums after [`finish_log`], which has changed, added or removed the last segments.
    fn finished_sums(
        &self,
        target: &Path,
        mut copied: BTreeMap<String, FileSum>,
    ) -> Result<BTreeMap<String, FileSum>, BackupError> {
        for file in &self.held.files[self.linkable().len()..] {
            copied.remove(&file.name);
        }
        let disk = ReadOnlyDisk::new(target);
        let mark = copied.remove_entry(earlier_dialect::MARK);
        let mut sum_of = |file: BackupFile| {
            if let Some(known) = copied.remove_entry(&file.name) {
                return Ok(known);
            }
            let (mut reader, mut sum) =
                (BackupFileReader::plain(&disk, &file)?, FileSum::default());
            while let Some(chunk) = reader.next_chunk()? {
                sum.add(chunk);
            }
            Ok((file.name, sum))
        };
        let mut files = store::unused_files(&disk).map_err(store_error(target))?;
        files.extend(settings_record(target)?.map(|record| BackupFile {
            name: used_settings::FILE.into(),
            bytes: record.len() as u64,
        }));
        let sums = files.into_iter().map(&mut sum_of).chain(mark.map(Ok));
        sums.collect::<Result<_, _>>().map_err(store_error(target))
    }

    /// The first files: all segments but the last, which no later step changes.
    fn linkable(&self) -> &[BackupFile] {
        let files = &self.held.files;
        let segments = files.iter().filter(|file| file.name.starts_with("log/"));
        &files[..segments.count().saturating_sub(1)]
    }

    /// The size of all files.
    fn bytes(&self) -> Result<u64, BackupError> {
        let size = |file: &BackupFile| {
            let length = self.disk.open(&file.name).and_then(|file| file.len());
            length.or_else(|error| match error.kind() {
                std::io::ErrorKind::NotFound if self.salvages => Ok(0),
                std::io::ErrorKind::NotFound => Err(BackupError::Damaged {
                    path: self.data_dir.into(),
                    damage: format!("{:?} is missing", file.name),
                }),
                _ => Err(io_error(&self.data_dir.join(&file.name))(error)),
            })
        };
        // The copy reports a record that cannot be read.
        let record = settings_record(self.data_dir).ok().flatten();
        let record = record.unwrap_or_default();
        let sizes = self.held.files.iter().map(size);
        sizes.chain([Ok(record.len() as u64)]).sum()
    }

    fn end(&self) -> LogEnd {
        self.held.begun.end.map_or(LogEnd::Open, LogEnd::Member)
    }

    fn shares_disk(&self, target: &fs::Metadata) -> bool {
        fs::metadata(self.data_dir).is_ok_and(|data| data.dev() == target.dev())
    }

    /// For a backup of this size on the server's own disk. The operator can still stop it.
    fn warn_of_alarm(&self, bytes: u64) {
        let free_bytes = FileDisk::new(self.data_dir).free_bytes();
        if free_bytes.is_some_and(|free| free.saturating_sub(bytes) < self.alarm_bytes) {
            complain(format_args!(
                "warning: this backup leaves less than limits.disk_free_bytes on the server's disk, so \
                 publishers are blocked until you move it to another disk"
            ));
        }
    }
}

/// Marks the directory as that of an unfinished backup, and removes what a killed one has left. The mark is also a
/// lock, because two servers can have the same target.
fn claim(target: &Path) -> Result<(FileDisk, Arc<dyn DataDirLock>), BackupError> {
    let disk = FileDisk::for_owner(target);
    disk.create_dir("").map_err(io_error(target))?;
    let not_empty = || BackupError::NotEmpty {
        path: target.into(),
    };
    let mut entries = fs::read_dir(target).map_err(io_error(target))?;
    if entries.next().is_some() && !target.join(BACKUP_UNFINISHED).exists() {
        return Err(not_empty());
    }
    let lock = disk
        .lock(BACKUP_UNFINISHED)
        .map_err(|error| match error.kind() {
            std::io::ErrorKind::WouldBlock => not_empty(),
            _ => io_error(target)(error),
        })?;
    let cleared = disk.sync_dir("");
    let cleared = cleared.and_then(|()| remove_entries(target, is_written));
    cleared.map_err(io_error(target))?;
    Ok((disk, lock))
}

/// The record of the settings with which the data has run. A backup has it, so that a restored server needs them, too.
pub(super) fn settings_record(data_dir: &Path) -> Result<Option<Vec<u8>>, BackupError> {
    let path = data_dir.join(used_settings::FILE);
    match fs::read(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(io_error(&path)),
    }
}

/// Whether a backup writes a file or folder of this name, apart from its mark.
fn is_written(name: &str) -> bool {
    let name = name.strip_suffix(".tmp").unwrap_or(name);
    let of_salvage = ["upgrade", store::REWRITE_MARK, "damaged", "pages.damaged"];
    is_listable(name) || ["log", "lock", MANIFEST].contains(&name) || of_salvage.contains(&name)
}

fn now_seconds() -> u32 {
    let since_epoch = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u32::try_from(since_epoch.as_secs()).unwrap_or(u32::MAX)
}
