//! What damage has cost, kept in the data directory until an operator acknowledges it. A running server, a start and
//! a repair all add to the same report.
//!
//! ```text
//! damaged/report.json               what no operator has acknowledged
//! damaged/acknowledged-<ms>.json    an earlier report
//! damaged/counted.json              the records that a running server has counted
//! damaged/<any other name>          damaged bytes, which only the operator deletes
//! ```
//!
//! Caveat: the report has no checksum. One that is no longer JSON is kept, and the next report says so.

use std::fmt;
use std::io::{self, IoSlice};

use serde::{Deserialize, Serialize};
use store::Disk;

pub const DIRECTORY: &str = "damaged";
const REPORT: &str = "damaged/report.json";
const DRAFT: &str = "damaged/draft";
const UNREADABLE_REPORT: &str = "unreadable-report";

/// The messages of further queues are counted in the row without a name.
const QUEUES_MAX: usize = 1000;
/// Further notes and names of files are left out.
const LINES_MAX: usize = 100;
const REPORT_BYTES_MAX: u64 = 4 << 20;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DamageReport {
    /// In the order of their first loss.
    pub queues: Vec<DamagedQueue>,
    /// The causes, and losses other than messages, as sentences.
    pub notes: Vec<String>,
    /// Files with damaged bytes, relative to the data directory.
    pub files: Vec<String>,
    /// The contents of a report that could not be decoded.
    #[serde(skip)]
    unreadable: Option<Vec<u8>>,
}

/// A queue, stream or topic that has lost messages.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DamagedQueue {
    pub vhost: String,
    /// Empty if the queue is not known.
    pub name: String,
    pub messages: u64,
}

impl fmt::Display for DamagedQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.messages {
            1 => f.write_str("1 damaged message")?,
            messages => write!(f, "{messages} damaged messages")?,
        }
        match (self.name.as_str(), self.vhost.as_str()) {
            ("", _) => {}
            (kind, "") => write!(f, " {kind}")?,
            (name, vhost) => write!(f, " of {name:?} in {vhost:?}")?,
        }
        let verb = if self.messages == 1 { "was" } else { "were" };
        write!(f, " {verb} set aside")
    }
}

impl DamageReport {
    /// The report that no operator has acknowledged; empty if there is none.
    pub fn read(disk: &dyn Disk) -> DamageReport {
        let mut report = DamageReport::default();
        let reason = match read_file(disk, REPORT) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return report,
            Err(error) => error.to_string(),
            Ok(bytes) => match serde_json::from_slice(&bytes) {
                Ok(report) => return report,
                Err(error) => {
                    report.unreadable = Some(bytes);
                    error.to_string()
                }
            },
        };
        report.note(format!(
            "an earlier report of damage cannot be read: {reason}"
        ));
        report
    }

    pub fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.notes.is_empty()
    }

    /// The lost messages of all queues.
    pub fn messages(&self) -> u64 {
        let counts = self.queues.iter().map(|queue| queue.messages);
        counts.fold(0, u64::saturating_add)
    }

    /// One for each queue, and then the notes.
    pub fn sentences(&self) -> Vec<String> {
        let queues = self.queues.iter().map(DamagedQueue::to_string);
        queues.chain(self.notes.iter().cloned()).collect()
    }

    /// Adds lost messages to the row of a queue.
    pub fn count(&mut self, vhost: &str, name: &str, messages: u64) {
        let is_row = |row: &&mut DamagedQueue| row.vhost == vhost && row.name == name;
        if let Some(row) = self.queues.iter_mut().find(is_row) {
            row.messages = row.messages.saturating_add(messages);
        } else if self.queues.len() >= QUEUES_MAX && (vhost, name) != ("", "") {
            self.count("", "", messages);
        } else if messages > 0 {
            self.queues.push(DamagedQueue {
                vhost: vhost.to_owned(),
                name: name.to_owned(),
                messages,
            });
        }
    }

    pub fn note(&mut self, sentence: String) {
        add_line(&mut self.notes, sentence);
    }

    /// Names a file that the caller has kept, relative to the data directory.
    pub fn name_file(&mut self, name: String) {
        add_line(&mut self.files, name);
    }

    /// Writes damaged bytes durably to the file `name` in [`DIRECTORY`], and names it.
    pub fn keep(&mut self, disk: &dyn Disk, name: &str, bytes: &[u8]) -> io::Result<()> {
        let name = format!("{DIRECTORY}/{name}");
        replace(disk, &name, bytes)?;
        self.name_file(name);
        Ok(())
    }

    /// Replaces the stored report, atomically and durably.
    pub fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        if self.is_empty() {
            return Ok(());
        }
        self.write_as(disk, REPORT)
    }

    /// Keeps this report under another name, so that no later start finds it.
    pub fn acknowledge(&self, disk: &dyn Disk, now_ms: u64) -> io::Result<()> {
        self.write_as(disk, &format!("{DIRECTORY}/acknowledged-{now_ms}.json"))?;
        remove_if_there(disk, REPORT)?;
        disk.sync_dir(DIRECTORY)
    }

    fn write_as(&self, disk: &dyn Disk, name: &str) -> io::Result<()> {
        if let Some(bytes) = &self.unreadable {
            replace(disk, &format!("{DIRECTORY}/{UNREADABLE_REPORT}"), bytes)?;
        }
        replace(disk, name, &serde_json::to_vec_pretty(self)?)
    }
}

fn add_line(lines: &mut Vec<String>, line: String) {
    if lines.len() < LINES_MAX && !lines.contains(&line) {
        lines.push(line);
    }
}

pub(crate) fn read_file(disk: &dyn Disk, name: &str) -> io::Result<Vec<u8>> {
    let file = disk.open(name)?;
    file.read_new(file.len()?.min(REPORT_BYTES_MAX) as usize, 0)
}

pub(crate) fn replace(disk: &dyn Disk, name: &str, bytes: &[u8]) -> io::Result<()> {
    disk.create_dir(DIRECTORY)?;
    remove_if_there(disk, DRAFT)?;
    let file = disk.create(DRAFT)?;
    if !bytes.is_empty() {
        file.write_vectored_at(&mut [IoSlice::new(bytes)], 0)?;
    }
    file.sync_data()?;
    disk.rename(DRAFT, name)?;
    disk.sync_dir(DIRECTORY)
}

fn remove_if_there(disk: &dyn Disk, name: &str) -> io::Result<()> {
    match disk.remove(name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use store::SimDisk;

    use super::*;

    #[test]
    fn a_report_lasts_until_it_is_acknowledged() {
        let disk = SimDisk::new();
        let mut report = DamageReport::read(&disk);
        assert!(report.is_empty());
        report.count("/", "orders", 2);
        report.count("/", "orders", 1);
        report.keep(&disk, "bytes", b"abc").unwrap();
        report.write(&disk).unwrap();
        assert_eq!(DamageReport::read(&disk), report);
        assert_eq!((report.queues.len(), report.messages()), (1, 3));
        report.acknowledge(&disk, 7).unwrap();
        assert!(DamageReport::read(&disk).is_empty());
        assert_eq!(
            disk.list(DIRECTORY).unwrap(),
            ["acknowledged-7.json", "bytes"]
        );
    }

    #[test]
    fn an_unreadable_report_is_still_an_alarm() {
        let disk = SimDisk::new();
        replace(&disk, REPORT, b"{\"queues").unwrap();
        let report = DamageReport::read(&disk);
        assert!(!report.is_empty());
        report.write(&disk).unwrap();
        assert_eq!(
            disk.list(DIRECTORY).unwrap(),
            ["report.json", UNREADABLE_REPORT]
        );
    }

    #[test]
    fn no_message_is_left_out_of_a_full_report() {
        let mut report = DamageReport::default();
        (0..2 * QUEUES_MAX).for_each(|number| report.count("/", &number.to_string(), 1));
        assert_eq!(report.queues.len(), QUEUES_MAX + 1);
        assert_eq!(report.messages(), 2 * QUEUES_MAX as u64);
    }
}
