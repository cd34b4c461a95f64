//! Keeps the last changes in the data directory, so that they survive a restart.
//!
//! ```text
//! 17 {"action":"set policy","name":"limit",…}
//! ```
//!
//! A thread appends new lines; a later one replaces an earlier one with its number. The thread writes
//! the file anew from memory for the first change after a start, and when it has grown too large.
//!
//! Caveat: appended lines are not synced, so a power failure can lose those of the last seconds.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::file::append;
use super::{RecentChanges, parse};

const FILE_NAME: &str = "changes.log";
/// A start removes it.
const DRAFT_NAME: &str = "changes.tmp";
/// Twice as much as there is in memory.
const FILE_BYTES_MAX: usize = 6 << 20;
/// After each write, so that many changes need few.
const WRITE_PAUSE: Duration = Duration::from_millis(10);

/// Adds the saved lines to `recent`, without those that are damaged. `false`: there is no file.
pub(super) fn load(data_dir: &Path, recent: &RecentChanges) -> bool {
    let (path, mut bytes) = (data_dir.join(FILE_NAME), Vec::new());
    let read = |file: File| file.take(FILE_BYTES_MAX as u64).read_to_end(&mut bytes);
    match File::open(&path).and_then(read) {
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => return false,
        Err(error) => tracing::warn!(
            "cannot read the last changes in {}: {error}",
            path.display()
        ),
    }
    for line in String::from_utf8_lossy(&bytes).lines() {
        if let Some((number, row)) = line.split_once(' ')
            && let (Ok(number), Some(row)) = (number.parse(), parse(row))
        {
            recent.add(&row, Some(number));
        }
    }
    true
}

/// The event loop's end of the thread.
pub(super) struct ChangeSaver {
    /// `None` while it is dropped.
    news: Option<SyncSender<()>>,
    writer: Option<JoinHandle<()>>,
}

impl ChangeSaver {
    /// Writes nothing before the first change: a start that is refused leaves the directory alone.
    pub fn start(data_dir: &Path, recent: Arc<RecentChanges>) -> io::Result<ChangeSaver> {
        let (news, waiting) = mpsc::sync_channel(1);
        let file = SavedChanges {
            data_dir: data_dir.to_owned(),
            recent,
            bytes: None,
        };
        let thread = thread::Builder::new().name("changes".into());
        let writer = thread.spawn(move || file.keep_saved(&waiting))?;
        Ok(ChangeSaver {
            news: Some(news),
            writer: Some(writer),
        })
    }

    /// There are new lines.
    pub fn notify(&self) {
        if let Some(news) = &self.news {
            // Fails if the thread has been notified already.
            let _ = news.try_send(());
        }
    }
}

impl Drop for ChangeSaver {
    /// Waits until all lines are written.
    fn drop(&mut self) {
        drop(self.news.take());
        if let Some(writer) = self.writer.take() {
            // Fails only if the thread has panicked, which was reported.
            let _ = writer.join();
        }
    }
}

struct SavedChanges {
    data_dir: PathBuf,
    recent: Arc<RecentChanges>,
    /// The size of the file. `None` if it may lack lines, or end in a part of one.
    bytes: Option<usize>,
}

impl SavedChanges {
    fn keep_saved(mut self, news: &Receiver<()>) {
        let mut has_failed = false;
        for () in news {
            let saved = self.save();
            if let Err(error) = &saved
                && !has_failed
            {
                let path = self.data_dir.join(FILE_NAME);
                tracing::warn!(
                    "cannot save the last changes in {}: {error}",
                    path.display()
                );
            }
            has_failed = saved.is_err();
            self.bytes = saved.ok();
            thread::sleep(WRITE_PAUSE);
        }
    }

    /// Returns the size of the file.
    fn save(&self) -> io::Result<usize> {
        let path = self.data_dir.join(FILE_NAME);
        let new = self.text_from(self.recent.take_first_unsaved());
        if let Some(bytes) = self.bytes
            && bytes + new.len() <= FILE_BYTES_MAX
        {
            return append(&path, new.as_bytes()).map(|()| bytes + new.len());
        }
        let (all, draft) = (self.text_from(0), self.data_dir.join(DRAFT_NAME));
        let written = write_synced(&draft, &all).and_then(|()| fs::rename(&draft, &path));
        if written.is_err() {
            // The disk may be full, and the log needs the space.
            let _ = fs::remove_file(&draft);
        }
        written.map(|()| all.len())
    }

    fn text_from(&self, first: u64) -> String {
        let lines = self.recent.lines_from(first).into_iter();
        let lines = lines.map(|(number, line)| format!("{number} {line}\n"));
        lines.collect()
    }
}

fn write_synced(path: &Path, text: &str) -> io::Result<()> {
    let mut options = config::private_file::options();
    options.write(true).create(true).truncate(true);
    let mut file = options.open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}
