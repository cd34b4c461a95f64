//! Reads a file of a backup once, from its first byte to its last, and verifies log entries on the way.

use crate::backup::BackupFile;
use crate::checkpoint_files::node_id;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::file_window::{FileWindow, LogEntryError, SegmentLocation};
use crate::format::{LOG_ENTRY_HEADER_BYTES, SEGMENT_HEADER_BYTES, decode_segment_header};
use crate::ids::{NodeId, SegmentKey};
use crate::record_reader::refuse;

/// Only a single log entry makes a chunk larger.
const CHUNK_BYTES: usize = 1 << 20;

pub struct BackupFileReader {
    name: String,
    window: FileWindow,
    bytes: u64,
    offset: u64,
    /// `None`: nothing is verified.
    segment: Option<SegmentLocation>,
    passes_damage: bool,
    damage: Option<StoreError>,
}

impl BackupFileReader {
    /// Returns the bytes as they are.
    pub fn plain(disk: &dyn Disk, file: &BackupFile) -> Result<BackupFileReader, StoreError> {
        let name = &file.name;
        let opened = disk.open(name).map_err(StoreError::io(name, "open"))?;
        let length = opened.len().map_err(StoreError::io(name, "measure"))?;
        Ok(BackupFileReader {
            name: name.clone(),
            window: FileWindow::new(opened, name.clone(), CHUNK_BYTES),
            bytes: length.min(file.bytes),
            offset: 0,
            segment: None,
            passes_damage: false,
            damage: None,
        })
    }

    /// For a file that [`Store::begin_backup`](crate::Store::begin_backup) has listed. A segment must consist of
    /// valid entries up to its listed end. Other files are not verified.
    pub fn verifying(disk: &dyn Disk, file: &BackupFile) -> Result<BackupFileReader, StoreError> {
        let mut reader = BackupFileReader::plain(disk, file)?;
        let Some(key) = file.name.strip_prefix("log/").and_then(SegmentKey::of_file) else {
            return Ok(reader);
        };
        let node = node_id(disk, &["node".to_owned()], &[])?.unwrap_or(NodeId(0));
        let mut at = SegmentLocation { node, key, base: 0 };
        if reader.bytes < file.bytes {
            let what = LogEntryError::Bad("the file ends before its last log entry");
            return Err(refuse(&at, reader.bytes, what));
        }
        let header = reader.window.bytes(0, SEGMENT_HEADER_BYTES as usize)?;
        let header = header.and_then(decode_segment_header);
        let Some(header) = header.filter(|header| header.node == node && header.segment == key)
        else {
            let what = LogEntryError::Bad("the segment header is not what was written");
            return Err(refuse(&at, 0, what));
        };
        at.base = header.base;
        reader.segment = Some(at);
        Ok(reader)
    }

    /// Like [`BackupFileReader::verifying`], but from its first damage on, a segment is returned as it is. The caller
    /// must decide about the [damage](BackupFileReader::take_damage).
    pub fn passing_damage(
        disk: &dyn Disk,
        file: &BackupFile,
    ) -> Result<BackupFileReader, StoreError> {
        match BackupFileReader::verifying(disk, file) {
            Ok(reader) => Ok(BackupFileReader {
                passes_damage: true,
                ..reader
            }),
            Err(damage) if damage.is_corrupt() => Ok(BackupFileReader {
                damage: Some(damage),
                ..BackupFileReader::plain(disk, file)?
            }),
            Err(error) => Err(error),
        }
    }

    /// The first damage that it has passed.
    pub fn take_damage(&mut self) -> Option<StoreError> {
        self.damage.take()
    }

    /// The size of all chunks together.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// `None` at the end of the file.
    pub fn next_chunk(&mut self) -> Result<Option<&[u8]>, StoreError> {
        let start = self.offset;
        if start >= self.bytes {
            return Ok(None);
        }
        let limit = self.bytes.min(start + CHUNK_BYTES as u64);
        self.offset = match self.segment.map(|at| self.verify_entries(at, limit)) {
            Some(Err(damage)) if self.passes_damage && damage.is_corrupt() => {
                (self.segment, self.damage) = (None, Some(damage));
                limit
            }
            Some(end) => end?,
            None => limit,
        };
        let ended = || StoreError::io(&self.name, "read")(std::io::ErrorKind::UnexpectedEof.into());
        let chunk = self.window.bytes(start, (self.offset - start) as usize)?;
        chunk.map(Some).ok_or_else(ended)
    }

    /// Verifies the entries that end at or before `limit`, or else the first one, and returns their end. They stay
    /// in the window.
    fn verify_entries(&mut self, at: SegmentLocation, limit: u64) -> Result<u64, StoreError> {
        let (start, window) = (self.offset, &mut self.window);
        window.bytes(start, (limit - start) as usize)?;
        let mut end = start.max(SEGMENT_HEADER_BYTES);
        while end == start || end + LOG_ENTRY_HEADER_BYTES as u64 <= limit {
            let broken = move |broken| refuse(&at, end, broken);
            let (header, _) = at.header(window, end).map_err(broken)?;
            let next = end + u64::from(header.length);
            if next > self.bytes {
                let what = "the log entry exceeds its segment";
                return Err(broken(LogEntryError::Bad(what)));
            }
            if next > limit && end > start {
                break;
            }
            at.entry(window, end).map_err(broken)?;
            end = next;
        }
        Ok(end)
    }
}
