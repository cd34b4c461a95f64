//! How a queue or an address recognises messages that it has received before.

use std::sync::Arc;

use super::Queue;

/// A message is a duplicate if an earlier one had the same value of a property. Messages without the
/// property are never duplicates.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeduplicationSpec {
    pub property: Arc<str>,
    pub retention: KeyRetention,
}

/// How long a queue remembers the key of a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyRetention {
    /// Until the message leaves the queue.
    WhileQueued,
    /// Until newer keys replace it, or until it expires.
    Window(KeyWindowSpec),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyWindowSpec {
    /// The maximum number of keys; the oldest leave first.
    pub keys_max: u64,
    pub ttl_ms: Option<u64>,
    /// A message can have its own time to live for its key in this property, in milliseconds.
    pub ttl_property: Option<Arc<str>>,
}

impl DeduplicationSpec {
    /// The maximum number of keys of one queue or address.
    pub const KEYS_MAX: u64 = 1 << 20;

    pub fn keys_max(&self) -> u64 {
        let keys_max = match &self.retention {
            KeyRetention::WhileQueued => Self::KEYS_MAX,
            KeyRetention::Window(window) => window.keys_max,
        };
        keys_max.clamp(1, Self::KEYS_MAX)
    }
}

impl Queue {
    /// Whether the queue accepts a message again as soon as the original is settled.
    pub fn forgets_settled(&self) -> bool {
        let options = self.spec.enforced_options();
        (options.deduplication)
            .as_ref()
            .is_some_and(|spec| spec.retention == KeyRetention::WhileQueued)
    }

    /// Whether the queue has the keys of an address, and no messages.
    pub fn has_only_keys(&self) -> bool {
        self.spec.name.is_empty() && self.spec.options.deduplication.is_some()
    }
}
