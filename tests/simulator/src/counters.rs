//! Counts what happens in scenarios, to detect scenarios that test nothing.

use std::collections::BTreeMap;

#[derive(PartialEq, Eq, Default, Debug)]
pub(super) struct SimCounters(BTreeMap<&'static str, u64>);

/// Events that a default run must contain.
pub(super) const EXPECTED: [&str; 31] = [
    "slow read",
    "cancelled",
    "change of the lead",
    "checkpoint",
    "confirmed",
    "crash",
    "crash with a compacted segment",
    "cursor kept",
    "damaged spill",
    "dead letter",
    "deleted",
    "delivered",
    "expired",
    "fault",
    "fired",
    "forwarded",
    "got",
    "compacted",
    "orderly stop",
    "packed",
    "page written",
    "purged",
    "read",
    "read back",
    "read from the stream",
    "redelivered",
    "refused",
    "resent",
    "transaction kept",
    "transaction lost",
    "unroutable",
];

impl SimCounters {
    pub fn count(&mut self, what: &'static str) {
        *self.0.entry(what).or_default() += 1;
    }

    pub fn add(&mut self, other: &SimCounters) {
        for (what, count) in &other.0 {
            *self.0.entry(what).or_default() += count;
        }
    }

    /// The expected events that have not happened.
    pub fn missing(&self, expected: &[&'static str]) -> Vec<&'static str> {
        let absent = |what: &&&str| !self.0.contains_key(**what);
        expected.iter().filter(absent).copied().collect()
    }
}
