//! What the disk holds, for operators.

use store::{PAGE_BYTES, SegmentHold};

use super::ledger::SpaceLedger;
use super::plan::SpaceState;

/// The first five fields add up to the log, its indexes and its checkpoints. How much of the log is live is an
/// estimate, and can be some seconds old.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SpaceUsage {
    /// Messages that something still holds. Each counts once.
    pub live_bytes: u64,
    pub garbage_bytes: u64,
    /// Spare segments, and the part of the active one that is not live.
    pub reserve_bytes: u64,
    /// Garbage that a member which lags, a copy or a backup still needs.
    pub kept_bytes: u64,
    /// Index pages, the key index and checkpoints.
    pub index_bytes: u64,
    /// The part of the garbage that lies in segments which are less than half live.
    pub debt_bytes: u64,
    /// The limit of the debt.
    pub garbage_bytes_max: u64,
    /// Whether new messages are admitted only as fast as space is freed.
    pub slows_publishers: bool,
}

impl SpaceUsage {
    pub(super) fn of(state: &SpaceState, ledger: &SpaceLedger) -> SpaceUsage {
        let files = &state.files;
        let unused_bytes = (files.unused_pages * PAGE_BYTES) as u64;
        let mut usage = SpaceUsage {
            garbage_bytes: files.retired_bytes + files.removing_bytes + unused_bytes,
            reserve_bytes: files.spare_bytes,
            kept_bytes: files.backup_bytes,
            index_bytes: files.index_bytes - unused_bytes,
            debt_bytes: state.debt_bytes(),
            garbage_bytes_max: state.debt_bytes_max(),
            ..SpaceUsage::default()
        };
        for segment in &state.segments {
            let mut live_bytes = segment.live_bytes;
            match segment.hold {
                SegmentHold::Active => {
                    live_bytes = live_bytes.min(ledger.newer_bytes);
                    usage.reserve_bytes += segment.bytes.max(state.segment_bytes) - live_bytes;
                }
                SegmentHold::Member | SegmentHold::Backup => {
                    usage.kept_bytes += segment.garbage_bytes()
                }
                SegmentHold::Replayed | SegmentHold::Messages | SegmentHold::Unneeded => {
                    usage.garbage_bytes += segment.garbage_bytes();
                }
            }
            usage.live_bytes += live_bytes;
        }
        usage
    }
}
