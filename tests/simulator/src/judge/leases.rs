//! Judges the leases of one consumer group, from what its only client sends and receives.
//!
//! - A message does not come again before its lease expires, nor after a valid acknowledgement was answered.
//! - Each delivery has a higher count than the one before.
//! - A receipt is valid until its lease expires. One that was replaced settles nothing.
//! - The cursor passes only messages that were acknowledged, or that the group does not want.
//! - In strict order, a message comes only when all earlier ones are acknowledged or come with it. An
//!   acknowledgement counts there only if those of all earlier messages do.

use std::collections::BTreeMap;

use broker::id::Millis;

use super::super::failure::{SimResult, ensure};

/// A partition and an offset.
pub(crate) type LeasedPlace = (u32, u64);

#[derive(Debug, Default)]
pub(crate) struct LeaseJudge {
    messages: BTreeMap<LeasedPlace, JudgedLease>,
    is_strict: bool,
    /// Receipts that are known to be replaced.
    pub stale: Vec<(LeasedPlace, Millis)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct JudgedLease {
    /// The newest receipt, until the client uses it.
    receipt: Option<Millis>,
    /// The lease lasts at least this long.
    hidden_until: Millis,
    count: Option<u32>,
    /// An acknowledgement was sent after the last delivery.
    may_be_done: bool,
    is_done: bool,
}

/// A receipt that the client has sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UsedReceipt {
    pub place: LeasedPlace,
    pub stamp: Millis,
    valid_until: Millis,
}

impl LeaseJudge {
    pub fn of_strict_order() -> LeaseJudge {
        LeaseJudge {
            is_strict: true,
            ..LeaseJudge::default()
        }
    }

    /// Whether the message can come again with an earlier one, although it is acknowledged.
    fn follows_open_message(&self, place: LeasedPlace) -> bool {
        let mut earlier = self.messages.range((place.0, 0)..place);
        self.is_strict && earlier.any(|(_, known)| !known.is_done)
    }

    /// A take in strict order has left out these messages before `place`, so they must never come again.
    pub fn left_out(&mut self, place: LeasedPlace, is_left_out: impl Fn(LeasedPlace) -> bool) {
        for (earlier, known) in self.messages.range_mut((place.0, 0)..place) {
            known.is_done |= is_left_out(*earlier);
        }
    }

    /// The messages whose receipts the client has not used.
    pub fn held(&self) -> Vec<LeasedPlace> {
        let held = self
            .messages
            .iter()
            .filter(|(_, lease)| lease.receipt.is_some());
        held.map(|(place, _)| *place).collect()
    }

    /// `until`: the time of the request plus the duration of the lease.
    pub fn delivered(
        &mut self,
        place: LeasedPlace,
        count: u32,
        stamp: Millis,
        until: Millis,
        now: Millis,
    ) -> SimResult {
        let known = self.messages.entry(place).or_default();
        let words = |what: &str| format!("{place:?} {what} at {now} with count {count}: {known:?}");
        ensure(!known.is_done, || words("comes after its acknowledgement"))?;
        ensure(now >= known.hidden_until, || {
            words("comes while it is leased")
        })?;
        ensure(Some(count) > known.count, || {
            words("comes without a higher count")
        })?;
        self.stale.extend(known.receipt.map(|old| (place, old)));
        *known = JudgedLease {
            receipt: Some(stamp),
            hidden_until: until,
            count: Some(count),
            may_be_done: false,
            is_done: false,
        };
        Ok(())
    }

    fn use_receipt(&mut self, place: LeasedPlace) -> (&mut JudgedLease, UsedReceipt) {
        let known = self.messages.get_mut(&place).expect("it is held");
        let used = UsedReceipt {
            place,
            stamp: known.receipt.take().expect("it is held"),
            valid_until: known.hidden_until,
        };
        (known, used)
    }

    pub fn acknowledging(&mut self, place: LeasedPlace) -> UsedReceipt {
        let is_early = self.follows_open_message(place);
        let (known, used) = self.use_receipt(place);
        known.may_be_done = true;
        if is_early {
            known.hidden_until = Millis(0);
        }
        used
    }

    /// `is_valid` is `None` if the answer does not tell.
    pub fn acknowledged(
        &mut self,
        used: UsedReceipt,
        is_valid: Option<bool>,
        now: Millis,
    ) -> SimResult {
        let must_be_valid = now < used.valid_until;
        ensure(is_valid != Some(false) || !must_be_valid, || {
            format!("the lease of {used:?} is lost")
        })?;
        let is_early = self.follows_open_message(used.place);
        let known = self.messages.get_mut(&used.place).expect("it was held");
        known.is_done |= is_valid.unwrap_or(must_be_valid) && !is_early;
        Ok(())
    }

    pub fn extending(&mut self, place: LeasedPlace, until: Millis) -> UsedReceipt {
        let (known, used) = self.use_receipt(place);
        known.hidden_until = known.hidden_until.min(until);
        used
    }

    /// `stamp` is `None` if the receipt was refused.
    pub fn extended(
        &mut self,
        used: UsedReceipt,
        stamp: Option<Millis>,
        until: Millis,
        now: Millis,
    ) -> SimResult {
        let Some(stamp) = stamp else {
            return ensure(now >= used.valid_until, || {
                format!("the lease of {used:?} is lost")
            });
        };
        let known = self.messages.get_mut(&used.place).expect("it was held");
        (known.receipt, known.hidden_until) = (Some(stamp), until);
        self.stale
            .extend((stamp != used.stamp).then_some((used.place, used.stamp)));
        Ok(())
    }

    /// The broker says that the group is done with the messages before `end` that it wants.
    pub fn passed(
        &self,
        (partition, end): LeasedPlace,
        is_wanted: impl Fn(LeasedPlace) -> bool,
    ) -> SimResult {
        let is_open = |place: &LeasedPlace| {
            is_wanted(*place)
                && self
                    .messages
                    .get(place)
                    .is_none_or(|known| !known.may_be_done)
        };
        let open = (0..end).map(|offset| (partition, offset)).find(is_open);
        ensure(open.is_none(), || {
            format!("{open:?} is passed without an acknowledgement, up to {end}")
        })
    }
}

#[test]
fn each_violation_of_a_lease_is_found() {
    let (place, until) = ((0, 0), Millis(10));
    let leased = || {
        let mut judge = LeaseJudge::default();
        judge
            .delivered(place, 0, Millis(1), until, Millis(1))
            .unwrap();
        judge
    };
    let again = |mut judge: LeaseJudge, count, now| {
        judge
            .delivered(place, count, Millis(2), until, Millis(now))
            .is_ok()
    };
    assert_eq!(
        [
            again(leased(), 1, 10),
            again(leased(), 1, 9),
            again(leased(), 0, 10)
        ],
        [true, false, false]
    );
    let mut judge = leased();
    assert!(judge.passed((0, 1), |_| true).is_err());
    let used = judge.acknowledging(place);
    assert!(judge.passed((0, 1), |_| true).is_ok());
    assert!(judge.acknowledged(used, Some(false), Millis(9)).is_err());
    assert!(judge.extended(used, None, until, Millis(9)).is_err());
    judge.acknowledged(used, None, Millis(9)).unwrap();
    assert!(!again(judge, 1, 10));
}
