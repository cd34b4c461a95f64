//! The report of a running server. The store's pool writes it, with the damaged bytes.
//!
//! `damaged/counted.json` has the ids of the records that any report has counted. A stream keeps its hole, and each
//! start would otherwise report it again. Nothing is dropped because of this file.

use std::io;

use broker::id::Millis;
use store::{Disk, Examination, LogExaminer, LogHole, Store};

use super::census::UnreadableRecords;
use super::record_ranges::RecordRanges;
use crate::damage_report::{self, DamageReport};

const COUNTED: &str = "damaged/counted.json";
/// Older ranges are counted again after a start.
const COUNTED_RANGES_MAX: usize = 50_000;
/// A larger hole is kept in several files.
const KEPT_FILE_BYTES_MAX: u64 = 8 << 20;
/// After a failed write.
const RETRY_MS: u64 = 10_000;

#[derive(Default)]
pub(super) struct ReportFile {
    pub report: DamageReport,
    pub counted: RecordRanges,
    /// What the next write must add.
    unwritten: Option<ReportChanges>,
    writing: Option<Examination<(ReportChanges, io::Result<Vec<String>>)>>,
    retry_at: Millis,
}

#[derive(Default)]
struct ReportChanges {
    /// With the time of each.
    acknowledged: Vec<(DamageReport, Millis)>,
    holes: Vec<LogHole>,
    /// Readers wait until the first attempt to keep these has ended.
    awaited: Vec<UnreadableRecords>,
}

/// The records whose messages some report has counted.
pub(crate) fn counted_records(disk: &dyn Disk) -> RecordRanges {
    let counted = damage_report::read_file(disk, COUNTED).unwrap_or_default();
    let counted: Vec<(u64, u64)> = serde_json::from_slice(&counted).unwrap_or_default();
    counted.into_iter().collect()
}

impl ReportFile {
    pub fn read(disk: &dyn Disk) -> ReportFile {
        ReportFile {
            report: DamageReport::read(disk),
            counted: counted_records(disk),
            ..ReportFile::default()
        }
    }

    /// The report, for a change that will be written.
    pub fn edit(&mut self) -> &mut DamageReport {
        self.unwritten.get_or_insert_default();
        &mut self.report
    }

    /// Keeps the bytes of records that someone needs. [`ReportFile::take_written`] returns the records.
    pub fn keep(&mut self, records: UnreadableRecords) {
        let changes = self.unwritten.get_or_insert_default();
        if records.is_live {
            self.counted.insert(&records.ids);
            changes.holes.extend(records.hole.clone());
        }
        changes.awaited.push(records);
        self.retry_at = Millis(0);
    }

    pub fn acknowledge(&mut self, now: Millis) -> DamageReport {
        let report = std::mem::take(&mut self.report);
        if !report.is_empty() {
            let changes = self.unwritten.get_or_insert_default();
            changes.acknowledged.push((report.clone(), now));
            self.retry_at = Millis(0);
        }
        report
    }

    pub fn is_idle(&self) -> bool {
        self.unwritten.is_none() && self.writing.is_none()
    }

    pub fn deadline(&self) -> Option<Millis> {
        (self.unwritten.is_some() && self.writing.is_none()).then_some(self.retry_at)
    }

    pub fn write_if_due(&mut self, store: &mut Store, now: Millis) {
        if self.deadline().is_some_and(|at| at <= now) {
            let mut changes = self.unwritten.take().unwrap_or_default();
            let (report, counted) = (self.report.clone(), self.counted.clone());
            self.writing = Some(store.examine(move |examiner| {
                let files = changes.write(report, &counted, examiner);
                (changes, files)
            }));
            self.retry_at = Millis(0);
        }
    }

    /// The records whose bytes were kept, or could not be.
    pub fn take_written(&mut self, now: Millis) -> Vec<UnreadableRecords> {
        let Some((changes, files)) = self.writing.as_ref().and_then(Examination::result) else {
            return Vec::new();
        };
        self.writing = None;
        match files {
            Ok(files) if !self.report.is_empty() => {
                files.into_iter().for_each(|it| self.report.name_file(it));
            }
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(
                    "the report of damage is not written, it will be tried again: {error}"
                );
                let next = self.unwritten.get_or_insert_default();
                next.acknowledged.splice(..0, changes.acknowledged);
                next.holes.extend(changes.holes);
                self.retry_at = now.plus(RETRY_MS);
            }
        }
        changes.awaited
    }

    /// Writes what is left. The store's pool must have ended.
    pub fn close(mut self, examiner: &LogExaminer, now: Millis) {
        self.take_written(now);
        if let Some(mut changes) = self.unwritten
            && let Err(error) = changes.write(self.report, &self.counted, examiner)
        {
            tracing::error!("the report of damage is not written: {error}");
        }
    }
}

impl ReportChanges {
    /// Returns the files with damaged bytes. What has succeeded is not done again.
    fn write(
        &mut self,
        mut report: DamageReport,
        counted: &RecordRanges,
        examiner: &LogExaminer,
    ) -> io::Result<Vec<String>> {
        let disk = examiner.disk();
        while let Some((acknowledged, time)) = self.acknowledged.first() {
            examiner.with_reserve(|| acknowledged.acknowledge(disk, time.0))?;
            self.acknowledged.remove(0);
        }
        let known = report.files.len();
        // A disk that has no room for the bytes may have it for the report.
        let keep = |hole| keep_bytes(hole, &mut report, examiner);
        let kept = self.holes.iter().try_for_each(keep);
        // Once the messages have left their queues, no start finds the loss again.
        examiner.with_reserve(|| report.write(disk))?;
        let ranges = counted.newest(COUNTED_RANGES_MAX);
        if !ranges.is_empty() {
            damage_report::replace(disk, COUNTED, &serde_json::to_vec(&ranges)?)?;
        }
        kept.map(|()| report.files.split_off(known))
    }
}

/// A file is named after its segment and offset. Zeros are not worth one.
fn keep_bytes(hole: &LogHole, report: &mut DamageReport, examiner: &LogExaminer) -> io::Result<()> {
    let segment = hole.segment.file();
    let segment = segment.trim_start_matches("log/");
    for start in hole.bytes.clone().step_by(KEPT_FILE_BYTES_MAX as usize) {
        let offsets = start..hole.bytes.end.min(start + KEPT_FILE_BYTES_MAX);
        let bytes = examiner.bytes(hole.segment, offsets);
        let bytes = bytes.map_err(io::Error::other)?;
        if bytes.iter().any(|byte| *byte != 0) {
            report.keep(examiner.disk(), &format!("{segment}-at-{start}"), &bytes)?;
        }
    }
    Ok(())
}
