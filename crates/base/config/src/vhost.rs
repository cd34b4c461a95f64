//! `[[vhosts]]`: virtual hosts that exist from the start.

use serde::{Deserialize, Serialize};
use settings::{Setting, section};

section! {
    /// A virtual host. Without `initial`, the values apply at each start.
    pub struct VhostConfig {
        /// Clients choose the virtual host by this name.
        name: String, unset("required");
        /// Lists of virtual hosts show this description.
        description: String;
        /// Lists of virtual hosts show these tags.
        tags: Vec<String>;
        /// The virtual host cannot be deleted, not even by `troika vhost delete`.
        protected: bool;
        /// The virtual host accepts at most this many connections.
        max_connections: Option<u64>, unset("no limit");
        /// The virtual host holds at most this many queues.
        max_queues: Option<u64>, unset("no limit");
        /// Its publishers are [blocked](../operate/tenants.md#limit-the-disk) while its messages have this size.
        max_stored_bytes: Option<u64>, unit("bytes"), unset("no limit");
        /// Its publishers are [slowed](../operate/rates.md) to this many messages per second.
        max_publish_rate: Option<u64>, unit("messages per second"), unset("no limit");
        /// Its publishers are [slowed](../operate/rates.md) to this many bytes per second.
        max_publish_bytes_rate: Option<u64>, unit("bytes per second"), unset("no limit");
        /// A queue that a client declares without a type is of this one: `classic`, `quorum` or `stream`.
        default_queue_type: DefaultQueueType;
        /// The entry only creates the virtual host. A start undoes no command, and applies only the values that you
        /// have changed.
        initial: bool;
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum DefaultQueueType {
    #[default]
    Classic,
    Quorum,
    Stream,
}

impl Setting for DefaultQueueType {}
