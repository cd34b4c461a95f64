//! `[timeline]`: what the leader records of chosen messages.

use settings::section;

section! {
    pub struct TimelineConfig {
        /// [Timelines](../operate/replay.md#follow-a-message) may use this much memory, and then the oldest are
        /// evicted. With 0, the server records neither timelines nor spans.
        bytes: usize = 32 << 20, unit("bytes");
        /// Messages with a sampled trace get a timeline, even if no spans are exported.
        sampled: bool;
    }
}
