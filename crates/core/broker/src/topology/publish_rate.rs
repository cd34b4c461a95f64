//! The limits of publishes per second. The topology only stores them: the event loop slows the publishers.

use super::Topology;
use crate::node::MACHINE_VERSION_SEVENTH;
use crate::refusal::Refusal;

/// What all publishers of a namespace, or of a user, may send in a second. `u64::MAX` is no limit, too.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PublishRate {
    pub messages: Option<u64>,
    pub bytes: Option<u64>,
}

impl PublishRate {
    /// The names of the limits, for operators.
    pub const MESSAGES: &str = "max-publish-rate";
    pub const BYTES: &str = "max-publish-bytes-rate";

    pub fn is_zero(self) -> bool {
        [self.messages, self.bytes].contains(&Some(0))
    }

    pub fn is_limited(self) -> bool {
        let limits = [self.messages, self.bytes];
        limits.into_iter().flatten().any(|max| max != u64::MAX)
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct LimitedRates {
    /// The namespaces and users with a limit.
    count: usize,
    changes: u64,
}

impl LimitedRates {
    /// `None` stands for a namespace or user that does not exist.
    pub fn replace(&mut self, old: Option<PublishRate>, new: Option<PublishRate>) {
        let (old, new) = (old.unwrap_or_default(), new.unwrap_or_default());
        self.count = self.count + usize::from(new.is_limited()) - usize::from(old.is_limited());
        self.changes += u64::from(old != new);
    }
}

impl Topology {
    /// Whether any namespace or user has a limit.
    #[inline]
    pub fn has_publish_rates(&self) -> bool {
        self.limited_rates.count > 0
    }

    /// Changes with each of these limits.
    #[inline]
    pub fn publish_rates_version(&self) -> u64 {
        self.limited_rates.changes
    }

    pub(super) fn check_publish_rate(&self, rate: PublishRate) -> Result<(), Refusal> {
        if rate == PublishRate::default() {
            return Ok(());
        }
        self.require_version(MACHINE_VERSION_SEVENTH, "a limit of publishes per second")
    }
}
