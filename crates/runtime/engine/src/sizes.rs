//! Sizes of the log's files on a small disk. A new log has four segments, one in use and three
//! spare ones. At 64 MB each they would fill a disk of 256 MB before the first message.

use std::path::Path;
use std::sync::Arc;

use store::{NodeId, StoreOptions};

/// A segment takes at most this fraction of the disk: one 32nd.
const DISK_PARTS: u64 = 32;
const PREALLOCATED_SEGMENTS: u64 = 4;
const SEGMENT_BYTES_MIN: u64 = 1 << 20;
/// Settled messages can be removed only after a checkpoint.
const SEGMENTS_PER_CHECKPOINT: u64 = 2;

/// The size of the file system that holds a directory, if the system reports it.
pub(super) fn disk_bytes(data_dir: &Path) -> Option<u64> {
    Some(platform::current().disk_space(data_dir)?.total_bytes)
}

/// Reduces the file sizes for a small disk.
pub(super) fn fit(options: &mut StoreOptions, disk_bytes: u64) {
    let part = disk_bytes / DISK_PARTS;
    let fitting = 1 << part.max(SEGMENT_BYTES_MIN).ilog2();
    options.segment_bytes = options.segment_bytes.min(fitting);
    let between = SEGMENTS_PER_CHECKPOINT * options.segment_bytes;
    options.checkpoint_bytes = options.checkpoint_bytes.min(between);
}

/// The space that a server in this directory takes before its first message.
pub fn preallocated_bytes(data_dir: &Path) -> u64 {
    preallocated_bytes_on(disk_bytes(data_dir).unwrap_or(u64::MAX))
}

/// The space that a server on a disk of this size takes before its first message.
pub fn preallocated_bytes_on(disk_bytes: u64) -> u64 {
    let mut options = StoreOptions::new(NodeId(0), Arc::new(|| {}));
    fit(&mut options, disk_bytes);
    PREALLOCATED_SEGMENTS * options.segment_bytes
}

/// Limits the space for settled messages to a quarter of the disk.
pub(super) fn garbage_bytes(limit: u64, disk_bytes: Option<u64>) -> u64 {
    disk_bytes.map_or(limit, |bytes| limit.min(bytes / 4))
}

/// Limits the entries that stay whole for other members to a tenth of the disk.
pub(super) fn whole_bytes(limit: u64, disk_bytes: Option<u64>) -> u64 {
    disk_bytes.map_or(limit, |bytes| limit.min(bytes / 10))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use store::NodeId;

    use super::*;

    #[test]
    fn small_disks_get_small_segments() {
        const MB: u64 = 1 << 20;
        for (disk, segment, checkpoint) in [
            (1 << 40, 64 * MB, 128 * MB),
            (2048 * MB, 64 * MB, 128 * MB),
            (1000 * MB, 16 * MB, 32 * MB),
            (256 * MB, 8 * MB, 16 * MB),
            (200 * MB, 4 * MB, 8 * MB),
            (10 * MB, MB, 2 * MB),
            (0, MB, 2 * MB),
        ] {
            let mut options = StoreOptions::new(NodeId(1), Arc::new(|| {}));
            fit(&mut options, disk);
            let sizes = (options.segment_bytes, options.checkpoint_bytes);
            assert_eq!(sizes, (segment, checkpoint), "{} MB", disk / MB);
        }
        assert_eq!(garbage_bytes(1 << 30, Some(256 * MB)), 64 * MB);
        assert_eq!(garbage_bytes(1 << 30, None), 1 << 30);
    }
}
