//! Damages the end of the log on a simulated disk, for the simulations of a cluster.

use crate::checkpoint_files::segment_files;
use crate::disk::Disk;
use crate::format::{LOG_ENTRY_HEADER_BYTES, LogEntryHeader, SEGMENT_HEADER_BYTES};
use crate::ids::LogShard;
use crate::sim_disk::{Rng, SimDisk};

/// What happens to the last segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TailDamage {
    /// At or within any entry.
    Cut,
    Zeroed,
    /// One bit of the last entry, and the mark after it is lost.
    Flipped,
    Empty,
    Missing,
}

impl TailDamage {
    pub const ALL: [TailDamage; 5] = [
        TailDamage::Cut,
        TailDamage::Zeroed,
        TailDamage::Flipped,
        TailDamage::Empty,
        TailDamage::Missing,
    ];
}

impl SimDisk {
    /// `false`: the last segment has no entry, and stays as it is.
    pub fn damage_tail(&self, kind: TailDamage, random: &mut Rng) -> bool {
        let segments = segment_files(self).unwrap_or_default();
        let Some(key) = segments.into_iter().rfind(|key| !key.is_compacted()) else {
            return false;
        };
        let name = key.file();
        let mut bytes = self.bytes(&name).unwrap_or_default();
        let (mut entries, mut end) = (Vec::new(), SEGMENT_HEADER_BYTES as usize);
        while let Some(header) = bytes.get(end..end + LOG_ENTRY_HEADER_BYTES)
            && let Ok(header) = LogEntryHeader::decode(header)
            && header.segment == key.number
        {
            let entry = end..end + header.length as usize;
            end = entry.end;
            entries.extend((header.shard != LogShard::LOG.number()).then_some(entry));
        }
        let Some(last) = entries.last() else {
            return false;
        };
        let chosen = &entries[random.below(entries.len() as u64) as usize];
        let from = chosen.start + (random.below(2) * random.below(chosen.len() as u64)) as usize;
        match kind {
            TailDamage::Cut => bytes.truncate(from),
            TailDamage::Zeroed => bytes[from..].fill(0),
            TailDamage::Flipped => {
                bytes[last.end..].fill(0);
                bytes[last.start + random.below(last.len() as u64) as usize] ^=
                    1 << random.below(8);
            }
            TailDamage::Empty => bytes.clear(),
            TailDamage::Missing => return self.remove(&name).and(self.sync_dir("log")).is_ok(),
        }
        self.put(&name, &bytes);
        true
    }
}
