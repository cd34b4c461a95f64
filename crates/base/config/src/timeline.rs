//! `[timeline]`: what the leader records of chosen messages.

use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct TimelineConfig {
    /// The memory for timelines; the oldest are evicted. With 0 nothing is recorded.
    pub bytes: usize,
    /// Messages with a sampled trace get a timeline, even if no spans are exported.
    pub sampled: bool,
}

impl Default for TimelineConfig {
    fn default() -> TimelineConfig {
        TimelineConfig {
            bytes: 32 << 20,
            sampled: false,
        }
    }
}
