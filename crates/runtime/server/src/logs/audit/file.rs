//! The file that `log.audit_file` names. A thread writes it, so that a slow disk delays no client.
//!
//! Caveat: lines beyond an author's share of [`WAITING_MAX`] are counted and not written.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};

use api::answer::AuditRow;
use broker::user_shares::UserShares;

use super::{RecentChanges, parse, text};

/// An author's share of the lines that wait for the disk.
const WAITING_MAX: usize = 10_000;
/// So much of the file is read to find its last lines.
const REREAD_BYTES_MAX: u64 = 4 << 20;

/// The writing end of the file.
pub(super) struct AuditFile {
    /// `None` while it is dropped.
    lines: Option<Sender<String>>,
    writer: Option<JoinHandle<()>>,
    /// Lines that were not written since the last one that was.
    lost: u64,
    /// The author of each line in `shares`, the oldest first.
    authors: VecDeque<Arc<str>>,
    shares: UserShares,
    /// Lines that the writer has taken, and that `shares` still counts.
    taken: Arc<AtomicUsize>,
}

impl AuditFile {
    pub fn start(path: &Path) -> io::Result<AuditFile> {
        append(path, b"")?;
        let (lines, waiting) = mpsc::channel();
        let taken = Arc::<AtomicUsize>::default();
        let counter = Arc::clone(&taken);
        let path = path.to_owned();
        let thread = thread::Builder::new().name("audit".into());
        let writer = thread.spawn(move || write(&path, &waiting, &counter))?;
        Ok(AuditFile {
            lines: Some(lines),
            writer: Some(writer),
            lost: 0,
            authors: VecDeque::new(),
            shares: UserShares::default(),
            taken,
        })
    }

    pub fn add(&mut self, row: &AuditRow) {
        let taken = self.taken.swap(0, Ordering::Relaxed);
        for author in self.authors.drain(..taken) {
            self.shares.release(&author, 1);
        }
        let author: Arc<str> = match &row.user {
            Some(user) => user.as_str().into(),
            // Distinct from a user who is named "operator".
            None => format!("\0{}", row.way).into(),
        };
        let send = |lines: &Sender<String>| {
            let line = text(&AuditRow {
                lost: Some(self.lost).filter(|lost| *lost > 0),
                ..row.clone()
            });
            lines.send(line).is_ok()
        };
        if self.shares.has_room(&author, 1, WAITING_MAX) && self.lines.as_ref().is_some_and(send) {
            self.lost = 0;
            self.shares.take(&author, 1);
            self.authors.push_back(author);
        } else {
            self.lost += 1;
        }
    }
}

impl Drop for AuditFile {
    /// Waits until all lines are written.
    fn drop(&mut self) {
        drop(self.lines.take());
        if let Some(writer) = self.writer.take() {
            // Fails only if the thread has panicked, which was reported.
            let _ = writer.join();
        }
    }
}

/// Writes lines until the server ends.
fn write(path: &Path, waiting: &Receiver<String>, taken: &AtomicUsize) {
    let mut has_failed = false;
    while let Ok(first) = waiting.recv() {
        taken.fetch_add(1, Ordering::Relaxed);
        let mut text = first + "\n";
        for line in waiting.try_iter().take(WAITING_MAX) {
            taken.fetch_add(1, Ordering::Relaxed);
            text += &line;
            text.push('\n');
        }
        let written = append(path, text.as_bytes());
        if let Err(error) = &written
            && !has_failed
        {
            tracing::error!(
                "the audit log {} cannot be written: {error}",
                path.display()
            );
        }
        has_failed = written.is_err();
    }
}

/// Remembers the last whole lines of the file. A pipe or a terminal has none.
pub(super) fn read_end(path: &Path, recent: &RecentChanges) -> io::Result<()> {
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() {
        return Ok(());
    }
    let mut file = File::open(path)?;
    let start = metadata.len().saturating_sub(REREAD_BYTES_MAX);
    file.seek(SeekFrom::Start(start))?;
    let mut lines = BufReader::new(file).split(b'\n');
    if start > 0 {
        lines.next().transpose()?;
    }
    for line in lines {
        if let Some(row) = parse(&String::from_utf8_lossy(&line?)) {
            recent.add(&row, None);
        }
    }
    Ok(())
}

/// Opens the file each time, so that it can be moved away.
pub(super) fn append(path: &Path, text: &[u8]) -> io::Result<()> {
    let mut options = config::private_file::options();
    let mut file = options.append(true).create(true).open(path)?;
    file.write_all(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logs::audit::{line, named};

    #[test]
    fn a_stalled_disk_loses_only_lines_of_the_user_who_floods_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let mut file = AuditFile::start(&path).unwrap();
        // Nothing reads this channel until the disk continues.
        let (lines, waiting) = mpsc::channel();
        file.lines = Some(lines);
        let row = |user: &str| {
            line(
                &named("purge queue", "q"),
                &("AMQP", Some(user.into()), None),
            )
        };
        let flood = row("ann");
        (0..WAITING_MAX + 5).for_each(|_| file.add(&flood));
        file.add(&row("bob"));
        let (lines, later) = mpsc::channel();
        file.lines = Some(lines);
        write(&path, &waiting, &file.taken);
        let written = fs::read_to_string(&path).unwrap();
        assert_eq!(written.lines().count(), WAITING_MAX + 1);
        let last = parse(written.lines().last().unwrap()).unwrap();
        assert_eq!((last.user.as_deref(), last.lost), (Some("bob"), Some(5)));
        file.add(&flood);
        assert_eq!((later.try_iter().count(), file.authors.len()), (1, 1));
    }
}
