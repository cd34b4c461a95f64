//! One decision of an outside backend over time, and the table in which a connection keeps it.
//!
//! ```text
//! answer ───────── renewed ───────── expires ───────────────────── kept ──▶
//!        it holds          a use asks        it holds only while        a request needs
//!                          again             the backend fails          a new answer
//! ```

use std::collections::HashMap;

use broker::id::Millis;

use crate::access::{RightsAnswer, RightsDecision};

const TTL_MS_MIN: u64 = 1_000;
/// The pause after a failed question doubles with each further one.
const PAUSE_MS_MIN: u64 = 1_000;
/// The longest pause while the last decision holds, and in a long outage.
const KEPT_PAUSE_MS_MAX: u64 = 30_000;
/// The longest pause while a request may be waiting.
const AWAITED_PAUSE_MS_MAX: u64 = 4_000;
/// After this many failed questions in a row, the outage counts as long.
const FAILURES_MAX: u8 = 12;
/// The size of the decisions that a connection keeps about names, and the same about keys. It can be exceeded by
/// those of one request.
const TABLE_BYTES_MAX: usize = 128 << 10;
/// What a decision needs besides its names.
const ENTRY_BYTES: usize = 80;

#[derive(Default)]
pub(super) struct DecisionTable {
    pub entries: HashMap<Box<[u8]>, KnownDecision>,
    bytes: usize,
}

/// The default stands for a right about which the backend has said nothing.
#[derive(Clone, Copy, Default)]
pub(super) struct KnownDecision {
    pub is_permitted: bool,
    /// The questions that have failed since the last answer.
    failures: u8,
    /// The last question has had the result [`RightsAnswer::Lapsed`].
    pub has_lapsed: bool,
    /// When the last answer has arrived.
    pub decided: Option<Millis>,
    /// The backend is not asked again before this time.
    pub renewed: Millis,
    pub expires: Millis,
    pub kept: Millis,
    /// [`u64::MAX`] if it is never evicted.
    pub last_use: u64,
}

impl KnownDecision {
    pub fn record(&mut self, decision: RightsDecision, now: Millis) {
        self.failures = match decision.answer {
            RightsAnswer::Allow | RightsAnswer::Deny => 0,
            RightsAnswer::Failed => self.failures.saturating_add(1),
            RightsAnswer::Lapsed => FAILURES_MAX,
        };
        self.has_lapsed = decision.answer == RightsAnswer::Lapsed;
        if self.has_failed() {
            self.renewed = now.plus(self.pause_ms(now));
            return;
        }
        let ttl_ms = decision.ttl_ms.clamp(TTL_MS_MIN, u32::MAX.into());
        self.is_permitted = decision.answer == RightsAnswer::Allow;
        self.decided = Some(now);
        self.expires = now.plus(ttl_ms);
        self.kept = self.expires.plus(decision.grace_ms);
        self.renewed = if self.is_permitted {
            now.plus(ttl_ms / 4 * 3)
        } else {
            self.expires
        };
    }

    fn pause_ms(&self, now: Millis) -> u64 {
        let longest = if now.plus(KEPT_PAUSE_MS_MAX) < self.kept || self.failures >= FAILURES_MAX {
            KEPT_PAUSE_MS_MAX
        } else {
            AWAITED_PAUSE_MS_MAX
        };
        longest.min(PAUSE_MS_MIN << (self.failures.min(FAILURES_MAX) - 1))
    }

    pub fn has_failed(&self) -> bool {
        self.failures > 0
    }

    pub fn is_denied(&self) -> bool {
        !self.is_permitted && self.decided.is_some()
    }

    /// When a [review](super::review) asks again.
    pub fn review_due(&self) -> Millis {
        self.expires.max(self.renewed)
    }

    /// A request goes on without a new answer, and must not use the expired one.
    pub fn withdraw(&mut self) {
        (self.is_permitted, self.decided, self.kept) = (false, None, self.expires);
    }
}

impl DecisionTable {
    /// The decision about a right, which is added if it is missing.
    pub fn entry(&mut self, key: &[u8]) -> &mut KnownDecision {
        self.entries.entry(key.into()).or_insert_with(|| {
            self.bytes += ENTRY_BYTES + key.len();
            KnownDecision::default()
        })
    }

    /// Removes all decisions but those that are never evicted.
    pub fn shrink(&mut self) {
        self.entries.retain(|_, it| it.last_use == u64::MAX);
        self.entries.shrink_to_fit();
        self.bytes = self.entries.keys().map(|key| ENTRY_BYTES + key.len()).sum();
    }

    /// Removes the half that was used longest ago, if the table is full.
    #[inline]
    pub fn evict(&mut self) {
        if self.bytes <= TABLE_BYTES_MAX {
            return;
        }
        let mut uses = Vec::from_iter(self.entries.values().map(|it| it.last_use));
        let middle = uses.len() / 2;
        let (_, median, _) = uses.select_nth_unstable(middle);
        let newest_evicted = (*median).min(u64::MAX - 1);
        self.entries.retain(|_, it| it.last_use > newest_evicted);
        self.bytes = self.entries.keys().map(|key| ENTRY_BYTES + key.len()).sum();
    }
}
