//! `[limits]`: what clients may use.

use serde::{Deserialize, Serialize};

use super::ConfigError;

/// Limits for resources that peers can use up. The size of frames and messages is limited by each
/// front end.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsConfig {
    /// Over all listeners. A new connection above it is closed at once. Default: what the open files allow.
    pub connections: Option<usize>,
    /// Connections that have not logged in. At this number, new ones wait.
    pub unauthenticated_connections: usize,
    /// Deliveries to a connection stop while more than this is unsent. Reading from it stops at
    /// twice this.
    pub outbox_bytes: usize,
    /// Reading from a connection stops while its front end leaves this many bytes unread. Must be
    /// at least the largest frame of any protocol (100 MB on OpenWire), because front ends get
    /// whole frames.
    pub unread_bytes: usize,
    /// Reading from all connections stops while more than this waits to be written to disk.
    pub unsynced_bytes: usize,
    /// Under steady traffic, a sync is put off by at most this many microseconds, so that more
    /// messages share it.
    pub sync_pause_us: u64,
    /// Publishers are blocked while held messages take more memory than this. Default: see
    /// `memory_percent`.
    pub memory_bytes: Option<u64>,
    /// Of the memory of the machine or its container, if `memory_bytes` is not set.
    pub memory_percent: u64,
    /// Messages of volatile queues beyond this are spilled to disk, and read back for delivery.
    pub volatile_bytes: usize,
    /// Publishers are blocked while the data directory's file system has less free space.
    pub disk_free_bytes: u64,
    /// The same as a share of the memory of the machine or its container. The larger limit applies.
    pub disk_free_memory_percent: u64,
    /// While more of that file system is used, the oldest messages of topics are deleted. 0: never.
    pub disk_cleaning_percent: u64,
}

impl Default for LimitsConfig {
    fn default() -> LimitsConfig {
        LimitsConfig {
            connections: None,
            unauthenticated_connections: 1_000,
            outbox_bytes: 1 << 20,
            unread_bytes: 101 << 20,
            unsynced_bytes: 64 << 20,
            sync_pause_us: 1000,
            memory_bytes: None,
            memory_percent: 60,
            volatile_bytes: 32 << 20,
            disk_free_bytes: 50_000_000,
            disk_free_memory_percent: 0,
            disk_cleaning_percent: 0,
        }
    }
}

impl LimitsConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        for (key, is_zero) in [
            ("connections", self.connections == Some(0)),
            (
                "unauthenticated_connections",
                self.unauthenticated_connections == 0,
            ),
            ("outbox_bytes", self.outbox_bytes == 0),
            ("unread_bytes", self.unread_bytes == 0),
            ("unsynced_bytes", self.unsynced_bytes == 0),
            ("volatile_bytes", self.volatile_bytes == 0),
            ("memory_bytes", self.memory_bytes == Some(0)),
        ] {
            if is_zero {
                return Err(ConfigError::Value(format!("limits.{key} must not be 0")));
            }
        }
        if self.sync_pause_us > 10_000 {
            let text = "limits.sync_pause_us must be at most 10000";
            return Err(ConfigError::Value(text.into()));
        }
        if !matches!(self.disk_cleaning_percent, 0 | 30..=95) {
            let text = "limits.disk_cleaning_percent must be 0, or from 30 to 95";
            return Err(ConfigError::Value(text.into()));
        }
        if !(1..=100).contains(&self.memory_percent) {
            let text = "limits.memory_percent must be from 1 to 100";
            return Err(ConfigError::Value(text.into()));
        }
        Ok(())
    }
}
