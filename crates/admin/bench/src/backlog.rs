//! Limits the messages between a producer and its slowest consumer.
//!
//! MQTT brokers drop what a subscriber does not take in time, and nothing slows a publisher at QoS 0. The consumers of
//! a stream would fall behind. Each producer has its own part of the limit, so that the first cannot take all of it.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::payload::Nanos;

/// The consumers of another thread cannot wake a producer, so it looks at the backlog after this time.
pub const BACKLOG_POLL_NANOS: u64 = 100 * Nanos::MICRO;

/// How many messages each consumer has received of each producer.
pub struct ConsumerBacklog {
    copies: usize,
    /// The limit of one producer.
    pub messages_max: u64,
    received: Vec<AtomicU64>,
}

impl ConsumerBacklog {
    pub fn new(producers: usize, copies: usize, messages_max: u64) -> ConsumerBacklog {
        ConsumerBacklog {
            copies,
            messages_max,
            received: (0..producers * copies).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    /// `copy` is the consumer's number among those of this producer.
    pub fn count(&self, producer: usize, copy: usize, messages: u64) {
        if let Some(received) = self.received.chunks(self.copies).nth(producer) {
            received[copy].fetch_add(messages, Ordering::Relaxed);
        }
    }

    /// How many messages the producer may have sent by now.
    pub fn allowance(&self, producer: usize) -> u64 {
        let received = self.received[producer * self.copies..][..self.copies].iter();
        let slowest = received.map(|it| it.load(Ordering::Relaxed)).min();
        slowest.unwrap_or(0) + self.messages_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_producer_waits_for_its_slowest_consumer() {
        let backlog = ConsumerBacklog::new(2, 2, 10);
        for (producer, copy) in [(1, 0), (1, 0), (1, 1), (0, 0), (2, 0)] {
            backlog.count(producer, copy, 1);
        }
        assert_eq!((backlog.allowance(0), backlog.allowance(1)), (10, 11));
    }
}
