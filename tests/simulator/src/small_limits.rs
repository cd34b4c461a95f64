//! Sizes and limits of a simulated node. They are small, so that a short scenario reaches them.

use std::sync::Arc;

use broker::node::Node;
use engine::simulation::{KEYS, VolatileLimits};
use engine::{BrokerEngine, EngineSettings};
use store::{NodeId, Rng, SimDisk, StoreOptions};

/// Records and pages are often read back, and segments change often.
pub(super) fn small_options(identity: u64, rng: &mut Rng) -> StoreOptions {
    let mut options = StoreOptions::new(NodeId(u128::from(identity)), Arc::new(|| {}));
    options.segment_bytes = 16 << (10 + rng.below(3));
    options.tail_bytes_max = 1 << (10 + rng.below(6));
    options.read_bytes_max = 1 << (10 + rng.below(4));
    options.checkpoint_bytes = 16 << (10 + rng.below(4));
    options.compaction_slice_bytes = 4 << 10;
    options.keys = KEYS;
    options
}

/// Segments are compacted as soon as they are sparse.
pub(super) fn small_settings() -> EngineSettings {
    EngineSettings {
        garbage_bytes_min: 32 << 10,
        ..EngineSettings::default()
    }
}

/// Most volatile messages are spilled.
pub(super) fn set_small_spill(
    engine: &mut BrokerEngine,
    disk: &SimDisk,
    owner: u64,
    rng: &mut Rng,
) {
    let budget_bytes = 1 << (10 + rng.below(8));
    let sizes = VolatileLimits {
        budget_bytes,
        block_bytes_min: budget_bytes / 8,
        file_bytes: 32 << 10,
    };
    engine.spill_without_threads(Arc::new(disk.clone()), owner, sizes);
}

/// Pages are often read back. If `is_sliced`, large jobs run in slices, and dead letters wait for syncs.
pub(super) fn set_small_limits(node: &mut Node, is_sliced: bool, rng: &mut Rng) {
    node.set_cached_pages_max(4 + rng.below(4) as usize);
    if is_sliced {
        node.set_slice_limits(1, 64);
        node.set_republished_bytes_max(256);
    }
}
