//! `[limits]`: what clients may use.

use settings::section;

use super::ConfigError;

section! {
    /// Limits for resources that peers can use up. The size of frames and messages is limited by each front end.
    pub struct LimitsConfig {
        /// All listeners except those for HTTP accept this many connections together, and close further ones.
        connections: Option<usize>, range(1..), unset("what the limit of open files allows"), reloaded;
        /// New connections wait while this many others have not logged in.
        unauthenticated_connections: usize = 1_000, range(1..), reloaded;
        /// Deliveries to a connection pause while this much is unsent. At twice that, the connection is not read.
        outbox_bytes: usize = 1 << 20, range(1..), unit("bytes");
        /// A connection is not read while this much of its input waits to be processed. The largest frame must fit,
        /// which has 100 MB in OpenWire.
        unread_bytes: usize = 101 << 20, range(1..), unit("bytes");
        /// No client is read while this much waits to be written to disk.
        /// The heaviest publishers to durable queues wait from a third of it, or
        /// [earlier on a slow disk](../operate/sizing.md#the-speed-of-the-disk).
        /// At most an eighth of the memory limit applies.
        unsynced_bytes: usize = 64 << 20, range(1..), unit("bytes");
        /// Under steady traffic, a [sync may wait](../decisions/group-commit.md) this long for more messages. The value
        /// 0 gives the lowest latency, and costs more CPU time.
        sync_pause_us: u64 = 1000, range(..=10_000), unit("microseconds");
        /// The server keeps its [memory](../operate/sizing.md#memory) below this amount by slowing or refusing clients.
        memory_bytes: Option<u64>, range(1..), unit("bytes"), reloaded;
        /// Without `limits.memory_bytes`, the memory alarm blocks publishers above this share of the memory of the
        /// machine, container or service.
        memory_percent: u64 = 60, range(1..=100), unit("percent"), reloaded;
        /// Non-durable queues may use this much memory, and the excess goes to `volatile/` in `data_dir`.
        volatile_bytes: Option<usize>, range(1..), unit("bytes"),
            unset("32 MB, or an eighth of a memory limit from 64 to 256 MB");
        /// The disk alarm blocks publishers while the disk of `data_dir` has less free space than this.
        disk_free_bytes: u64 = 50_000_000, unit("bytes"), reloaded;
        /// The disk alarm also blocks publishers while the free space is less than this share of the memory.
        disk_free_memory_percent: u64, unit("percent");
        /// While more of this node's disk is used, the oldest messages of RocketMQ topics
        /// [are deleted](../switch/rocketmq.md#a-full-disk). The value is from 30 to 95, or 0 for never.
        disk_cleaning_percent: u64, unit("percent");
        /// The name of a new policy may have this length.
        policy_name_bytes: usize = 255, range(1..=255), unit("bytes");
        /// While the disk has room, RocketMQ topics keep expired messages at least
        /// [as long as Apache's broker](../protocols/rocketmq.md#retention) with commit log files of this size. With 0,
        /// they keep none.
        retention_file_bytes: Option<u64>, unit("bytes"),
            unset("1 GB with `broker.conf` or `mqbroker`, else 0");
    }
}

impl LimitsConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if !matches!(self.disk_cleaning_percent, 0 | 30..=95) {
            let text = "limits.disk_cleaning_percent must be 0, or from 30 to 95";
            return Err(ConfigError::Value(text.into()));
        }
        Ok(())
    }
}
