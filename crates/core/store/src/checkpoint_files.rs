//! Finds the roots of recovery: the node id and the newest valid checkpoints.

use crate::checkpoint::{CheckpointFile, StateUse, write_whole};
use crate::disk::{Disk, list_if_there, read_all};
use crate::error::{REMEDY_ROOT, StoreError};
use crate::format::{VERSION, decode_node, encode_node};
use crate::ids::{NodeId, SegmentKey};
use crate::rewrite::REWRITE_MARK;

/// All segment files, ascending.
pub(crate) fn segment_files(disk: &dyn Disk) -> Result<Vec<SegmentKey>, StoreError> {
    let names = list_if_there(disk, "log").map_err(StoreError::io("log", "list"))?;
    let keys = names.iter().filter_map(|name| SegmentKey::of_file(name));
    let mut keys: Vec<_> = keys.collect();
    keys.sort_unstable();
    Ok(keys)
}

/// `None`: the data directory is new.
pub(crate) fn node_id(
    disk: &dyn Disk,
    names: &[String],
    segments: &[SegmentKey],
) -> Result<Option<NodeId>, StoreError> {
    let corrupt = |what: &str| StoreError::Corrupt {
        file: "node".to_owned(),
        offset: 0,
        what: what.to_owned(),
        remedy: REMEDY_ROOT,
    };
    if names.iter().any(|name| name == REWRITE_MARK) {
        return Err(StoreError::Corrupt {
            file: "node".to_owned(),
            offset: 0,
            what: "an upgrade of the stored format or a repair was interrupted".to_owned(),
            remedy: "nothing is lost: start the server, which completes it",
        });
    }
    if !names.iter().any(|name| name == "node") {
        let used = names
            .iter()
            .any(|name| CheckpointFile::sequence_of(name).is_some());
        if used || !segments.is_empty() {
            return Err(corrupt("the file with the node id is missing"));
        }
        return Ok(None);
    }
    let bytes = disk
        .open("node")
        .and_then(|file| read_all(&*file))
        .map_err(StoreError::io("node", "read"))?;
    match decode_node(&bytes) {
        Some((version, node)) if version == u32::from(VERSION) => Ok(Some(node)),
        Some((version, _)) => {
            let what = format!("a data directory of version {version}");
            Err(StoreError::Unsupported {
                file: "node".to_owned(),
                offset: 8,
                what,
            })
        }
        None => Err(corrupt("the node id is not what was written")),
    }
}

/// An unused name for a damaged file.
pub(crate) fn backup_name(names: &[String], file: &str) -> String {
    let numbered = (2u64..).map(|number| format!("{file}.damaged-{number}"));
    let mut free = std::iter::once(format!("{file}.damaged")).chain(numbered);
    let is_free = |name: &String| !names.contains(name);
    free.find(is_free).expect("numbers do not end")
}

/// Writes the node id of a new data directory.
pub(crate) fn create_identity(disk: &dyn Disk, newborn: NodeId) -> Result<NodeId, StoreError> {
    write_whole(disk, "node", &[&encode_node(newborn)])?;
    Ok(newborn)
}

/// The checkpoint files of a data directory.
pub(crate) struct CheckpointFiles {
    pub kept: Vec<CheckpointFile>,
    pub next: u64,
    pub damaged: Vec<(String, String)>,
    pub outdated: Vec<String>,
    pub notes: Vec<String>,
}

impl CheckpointFiles {
    pub fn read(
        disk: &dyn Disk,
        node: NodeId,
        names: &[String],
        segments: &[SegmentKey],
    ) -> Result<CheckpointFiles, StoreError> {
        let mut sequences: Vec<u64> = names
            .iter()
            .filter_map(|name| CheckpointFile::sequence_of(name))
            .collect();
        sequences.sort_unstable_by(|a, b| b.cmp(a));
        let next = sequences.first().map_or(1, |newest| newest + 1);
        let mut roots = CheckpointFiles {
            kept: Vec::new(),
            next,
            damaged: Vec::new(),
            outdated: Vec::new(),
            notes: Vec::new(),
        };
        let mut refusal = None;
        for (age, sequence) in sequences.into_iter().enumerate() {
            let name = CheckpointFile::file(sequence);
            // Only the two newest count: files that only older ones list may be overwritten or
            // deleted.
            if age >= 2 {
                roots.outdated.push(name);
                continue;
            }
            let usage = if roots.kept.is_empty() {
                StateUse::Keep
            } else {
                StateUse::Verify
            };
            match CheckpointFile::read_for(usage, disk, node, sequence)? {
                Ok(checkpoint) => roots.kept.insert(0, checkpoint),
                Err(damage) => {
                    let cause = damage.cause();
                    roots.notes.push(format!("{cause}; it was set aside"));
                    let kept = backup_name(names, &name);
                    roots.damaged.push((name, kept));
                    refusal = Some(damage);
                }
            }
        }
        match refusal {
            // With the first segment still there, the log can be replayed without a checkpoint.
            Some(damage)
                if roots.kept.is_empty()
                    && segments.first() != Some(&SegmentKey::uncompacted(1)) =>
            {
                Err(damage)
            }
            Some(_) | None => Ok(roots),
        }
    }
}
