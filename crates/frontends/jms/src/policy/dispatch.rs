//! How many messages a consumer gets in advance, how long it may hold them, and which consumer is served first.

use broker::id::ConsumerId;
use broker::topology::DispatchStart;
use openwire::ConsumerInfo;

/// The ranks of strict order within one priority. The order of arrival begins again after this many attachments.
const RANKS: i32 = 1 << 24;

/// Each prefetch replaces the default of ActiveMQ's clients for that kind of consumer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DispatchPolicy {
    pub queue_prefetch: Option<u32>,
    pub browser_prefetch: Option<u32>,
    pub topic_prefetch: Option<u32>,
    pub durable_prefetch: Option<u32>,
    /// Messages that the application has, but has not acknowledged, make no room for further ones.
    pub has_fixed_window: bool,
    pub ignores_priority: bool,
    /// The oldest consumer of a queue gets messages until its window is full.
    pub has_strict_order: bool,
    pub start: Option<DispatchStart>,
    pub slow_ack: Option<SlowAckPolicy>,
}

/// Ends a consumer that holds messages and acknowledges none.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SlowAckPolicy {
    pub timeout_ms: u64,
    pub closes_connection: bool,
}

impl DispatchPolicy {
    /// The prefetch that replaces `requested`. As in ActiveMQ, a client that asks for the default has chosen none.
    pub fn prefetch(&self, info: &ConsumerInfo, is_topic: bool, requested: i32) -> Option<i32> {
        let (own, defaults): (_, &[i32]) = if !is_topic && info.browser {
            (self.browser_prefetch, &[500])
        } else if !is_topic {
            (self.queue_prefetch, &[1000])
        } else if info.subscription_name.is_some() {
            // The second is for `optimizeAcknowledge`.
            (self.durable_prefetch, &[100, 1000])
        } else {
            // The second is that of old clients.
            (self.topic_prefetch, &[32_767, 32_766])
        };
        let own = own.filter(|_| defaults.contains(&requested));
        own.map(|size| i32::try_from(size).unwrap_or(i32::MAX))
    }

    /// The priority at the broker for a consumer of a queue that is not exclusive. Negative priorities, which bridges
    /// have, stay as they are.
    pub fn priority(&self, requested: i8, consumer: ConsumerId) -> i32 {
        let priority = if self.ignores_priority {
            0
        } else {
            i32::from(requested)
        };
        if !self.has_strict_order || priority < 0 {
            return priority;
        }
        let arrival = (consumer.0 % RANKS as u64) as i32;
        priority * RANKS + (RANKS - 1 - arrival)
    }
}
