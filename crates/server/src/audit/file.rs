//! The file that `log.audit_file` names. A thread writes it, so that a slow disk delays no client.
//!
//! Caveat: lines beyond [`WAITING_MAX`] are counted and not written.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::{self, JoinHandle};

use api::answer::AuditRow;

use super::{RecentChanges, parse, text};

/// Lines that may wait for the disk.
const WAITING_MAX: usize = 10_000;
/// So much of the file is read to find its last lines.
const REREAD_BYTES_MAX: u64 = 4 << 20;

/// The writing end of the file.
pub(super) struct AuditFile {
    /// `None` while it is dropped.
    lines: Option<SyncSender<String>>,
    writer: Option<JoinHandle<()>>,
    /// Lines that were not written since the last one that was.
    lost: u64,
}

impl AuditFile {
    pub fn start(path: &Path) -> io::Result<AuditFile> {
        append(path, b"")?;
        let (lines, waiting) = mpsc::sync_channel(WAITING_MAX);
        let path = path.to_owned();
        let thread = thread::Builder::new().name("audit".into());
        let writer = thread.spawn(move || write(&path, &waiting))?;
        Ok(AuditFile {
            lines: Some(lines),
            writer: Some(writer),
            lost: 0,
        })
    }

    pub fn add(&mut self, row: &AuditRow) {
        let line = text(&AuditRow {
            lost: Some(self.lost).filter(|lost| *lost > 0),
            ..row.clone()
        });
        let lines = self.lines.as_ref();
        match lines.is_some_and(|lines| lines.try_send(line).is_ok()) {
            true => self.lost = 0,
            false => self.lost += 1,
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
fn write(path: &Path, waiting: &Receiver<String>) {
    let mut has_failed = false;
    while let Ok(first) = waiting.recv() {
        let mut text = first + "\n";
        for line in waiting.try_iter().take(WAITING_MAX) {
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
    let mut options = OpenOptions::new();
    let mut file = options.append(true).create(true).mode(0o600).open(path)?;
    file.write_all(text)
}
