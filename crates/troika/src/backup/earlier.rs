//! `--since`: a new backup shares segments with an earlier one, through hard links.
//!
//! Name, size and node id prove nothing. The earlier file may be damaged, or come from another member or from a
//! restored copy of this node. So a link stays only if each of its bytes equals the server's.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use engine::copy_marks::MANIFEST;
use store::{BackupFile, BackupFileReader};
use troika::backup_format::FileSum;

use super::error::{BackupError, io_error, store_error};

pub struct EarlierBackup {
    dir: PathBuf,
    target: PathBuf,
    /// The files that the earlier backup has, but that had to be copied, and why the first one was.
    unusable: Option<(usize, String)>,
}

impl EarlierBackup {
    /// The error is a warning: the new backup needs no earlier one.
    pub fn open(dir: &Path, target: &Path) -> Result<EarlierBackup, String> {
        // A server removes the manifest of its directory, whose segments it may overwrite.
        if !dir.join(MANIFEST).is_file() {
            return Err(format!(
                "{} is no directory of a finished backup with a manifest, so all files were copied",
                dir.display()
            ));
        }
        Ok(EarlierBackup {
            dir: dir.into(),
            target: target.into(),
            unusable: None,
        })
    }

    /// Whether it has a plain file of this name and size.
    pub fn may_have(&self, file: &BackupFile) -> bool {
        let found = fs::symlink_metadata(self.dir.join(&file.name));
        found.is_ok_and(|found| found.is_file() && found.len() == file.bytes)
    }

    /// Links the file that `source` reads from `data_dir`. `None`: it must be copied. `progress` gets
    /// the bytes that are compared so far.
    pub fn link(
        &mut self,
        name: &str,
        data_dir: &Path,
        source: &mut BackupFileReader,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Option<FileSum>, BackupError> {
        let link = self.target.join(name);
        if let Err(error) = fs::hard_link(self.dir.join(name), &link) {
            self.note_unusable(format!("{name:?} cannot be linked: {error}"));
            return Ok(None);
        }
        let identity = |path: &Path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
        let is_servers = identity(&link) == identity(&data_dir.join(name));
        let mut linked = File::open(&link).ok().filter(|_| !is_servers);
        let (mut sum, mut earlier) = (FileSum::default(), Vec::new());
        while let Some(file) = &mut linked
            && let Some(chunk) = source.next_chunk().map_err(store_error(data_dir))?
        {
            if earlier.len() < chunk.len() {
                earlier = vec![0; chunk.len()];
            }
            let earlier = &mut earlier[..chunk.len()];
            if file.read_exact(earlier).is_err() || earlier != chunk {
                linked = None;
            }
            sum.add(chunk);
            progress(sum.bytes);
        }
        // The server's file is shorter than listed if it is cut or missing.
        let is_whole = |file: &File| file.metadata().is_ok_and(|it| it.len() == sum.bytes);
        if linked.is_some_and(|file| is_whole(&file) && file.sync_all().is_ok()) {
            return Ok(Some(sum));
        }
        fs::remove_file(&link).map_err(io_error(&link))?;
        self.note_unusable(format!(
            "{name:?} is damaged there, or belongs to other data"
        ));
        Ok(None)
    }

    fn note_unusable(&mut self, why: String) {
        self.unusable.get_or_insert((0, why)).0 += 1;
    }

    pub fn warning(&self) -> Option<String> {
        let (count, why) = self.unusable.as_ref()?;
        let dir = self.dir.display();
        Some(format!(
            "{count} of the segments in {dir} could not be shared, and were copied: {why}"
        ))
    }
}
