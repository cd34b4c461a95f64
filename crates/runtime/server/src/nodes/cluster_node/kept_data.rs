//! The alarm about data that a former leader keeps after a take-over. All members show it, until its messages are
//! brought over, or an operator removes the folder.

use std::path::{Path, PathBuf};

use cluster::{NOTE_BYTES_MAX, NoteTag, Replica};
use joining::{KEPT_BROUGHT_OVER, KEPT_PREFIX};
use terminal::say::printable;

/// The folders, as absolute paths. New ones appear only while the data directory is closed.
pub(super) struct KeptData(Vec<PathBuf>);

impl KeptData {
    /// Logs the alarm.
    pub fn find(data_dir: &Path) -> KeptData {
        let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.into());
        let is_kept = |name: &str| {
            let number = name.strip_prefix(KEPT_PREFIX);
            number.is_some_and(|number| number.parse::<u64>().is_ok())
        };
        let entries = data_dir.read_dir().into_iter().flatten().flatten();
        let entries = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_kept));
        let mut kept = KeptData(entries.map(|entry| entry.path()).collect());
        kept.0.retain(|folder| is_pending(folder));
        kept.0.sort();
        if let Some(alarm) = alarm("this node", &kept.folders()) {
            tracing::error!("{alarm}");
        }
        kept
    }

    fn folders(&self) -> String {
        let folders: Vec<_> = self.0.iter().map(|it| it.to_string_lossy()).collect();
        folders.join(" and ")
    }

    /// Forgets the folders that are gone or brought over. Empty if none is left.
    pub fn note(&mut self) -> Vec<u8> {
        self.0.retain(|folder| is_pending(folder));
        let mut note = self.folders().into_bytes();
        note.truncate(NOTE_BYTES_MAX);
        note
    }

    /// About this node, and about the connected members.
    pub fn alarms(&self, own: &str, replica: Option<&Replica>) -> Vec<String> {
        let reports = replica.into_iter().flat_map(Replica::reports);
        let others = reports.filter(|(member, _)| member.name != own);
        let others = others.filter_map(|(member, report)| {
            let note = report?.notes.get(NoteTag::KeptData)?;
            alarm(
                &member.name,
                &printable(&String::from_utf8_lossy(note), &[]),
            )
        });
        alarm(own, &self.folders())
            .into_iter()
            .chain(others)
            .collect()
    }
}

fn is_pending(folder: &Path) -> bool {
    folder.try_exists().unwrap_or(true) && !folder.join(KEPT_BROUGHT_OVER).exists()
}

fn alarm(node: &str, folders: &str) -> Option<String> {
    (!folders.is_empty()).then(|| {
        format!(
            "{node} was ahead of the node that took over, and keeps its data in {folders}: it may hold \
             confirmed messages that the cluster lacks. To add them to the cluster, run troika restore \
             with that folder on the machine of {node}. With --list, it only shows them"
        )
    })
}
