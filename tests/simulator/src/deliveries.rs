//! Checks each delivery: the consumer, its credit and filter, the times and attempts of the message.
//! The judge does the rest.

use broker::command_batch::AckMode;
use broker::event::Delivery;
use broker::id::Millis;
use broker::record::{DeathReason, Record};

use super::failure::{SimFailure, SimResult, ensure};
use super::judge::{ExpectedState, HolderId, JudgedDelivery, ReceiverId};
use super::message;
use super::queues::SimQueue;
use super::scenario::{NOBODY, SimCopy, SimHolder, SimMessageKey, SimScenario};

/// Expiry times are stored in units of 8 ms.
pub(super) const EXPIRY_SLACK_MS: u64 = 16;

/// Gets all messages that consumers without a filter get: their first deliveries are in the order of
/// the queue.
const UNFILTERED: ReceiverId = ReceiverId(0);

/// A delivered message.
pub(super) struct SimDelivery<'a> {
    pub delivery: Delivery,
    pub mode: AckMode,
    pub parity: Option<&'static str>,
    pub record: &'a [u8],
}

/// Checks that a record has the published bytes. Returns its number.
pub(super) fn number_in(record: &[u8]) -> SimResult<(u64, Record<'_>)> {
    let decoded = Record::decode(record).map_err(|reason| {
        SimFailure::Violation(format!("what is told of cannot be read: {reason}"))
    })?;
    match message::number_of(&decoded) {
        Some(number) => Ok((number, decoded)),
        None => Err(SimFailure::Violation("a message has other bytes".into())),
    }
}

impl SimScenario {
    pub fn check_delivery(&mut self, delivery: Delivery, record: &[u8]) -> SimResult {
        let Delivery {
            consumer, session, ..
        } = delivery;
        let is_paused = self.paused.contains(&session);
        let Some(receiver) = self.consumers.get_mut(&consumer) else {
            return Err(SimFailure::Violation(format!("{delivery:?} to nobody")));
        };
        let right = receiver.session == session && receiver.queue == delivery.queue;
        ensure(right, || format!("{delivery:?} to {receiver:?}"))?;
        ensure(receiver.credit > 0, || {
            format!("{delivery:?} without credit")
        })?;
        ensure(!is_paused, || format!("{delivery:?} while it rests"))?;
        if receiver.credit != u64::MAX {
            receiver.credit -= 1;
        }
        let (mode, parity) = (receiver.mode, receiver.parity);
        if self.is_stream(delivery.queue) {
            return self.check_stream_delivery(delivery, record);
        }
        self.counters.count("delivered");
        self.check_message(&SimDelivery {
            delivery,
            mode,
            parity,
            record,
        })
    }

    pub fn check_message(&mut self, delivered: &SimDelivery<'_>) -> SimResult {
        let SimDelivery {
            delivery,
            mode,
            parity,
            record,
        } = *delivered;
        let (number, record) = number_in(record)?;
        let Some(queue) = self.ids.queue(delivery.queue) else {
            return Err(SimFailure::Violation(format!(
                "{number} comes from no queue"
            )));
        };
        ensure(parity.is_none_or(|p| p == message::parity(number)), || {
            format!("{number} is not wanted")
        })?;
        self.report_expiry(queue, number);
        let key = (queue, number);
        let now = self.node.now;
        let Some(copy) = self.copies.get(&key) else {
            return Err(SimFailure::Violation(format!("{key:?} was never sent")));
        };
        let words = |what: &str| format!("{key:?} {what} at {now:?}: {delivery:?}, {copy:?}");
        ensure(copy.due.is_none_or(|due| now >= due), || {
            words("comes too early")
        })?;
        ensure(copy.persistent == record.envelope.persistent, || {
            words("changed its mind")
        })?;
        // Slow reads may have taken time since.
        let is_late = |at: Millis| self.node.events_since >= at.plus(EXPIRY_SLACK_MS);
        ensure(!copy.expires.is_some_and(is_late), || words("has expired"))?;
        if mode == AckMode::Browse {
            return self.queues.browsed(key, delivery.position.0);
        }
        let (least, most, _) = copy.attempts;
        ensure((least..=most).contains(&delivery.counts.attempts), || {
            words("was released otherwise")
        })?;
        if let Some(origin) = queue.origin() {
            check_dead_letter(origin, number, &record)?;
            if origin != SimQueue::Plain {
                self.counters.count("dead letter");
            }
        }
        let received = self.queues.delivered(&JudgedDelivery {
            key,
            redelivered: delivery.redelivered,
            receiver: parity.map_or(UNFILTERED, |_| ReceiverId(delivery.consumer.0)),
            holder: HolderId(delivery.session.0),
            position: Some(delivery.position.0),
        })?;
        let copy = self.copies.get_mut(&key).expect("just found");
        copy.attempts = (
            delivery.counts.attempts,
            delivery.counts.attempts,
            copy.attempts.2,
        );
        copy.has_arrived |= copy.persistent;
        copy.holder = Some(SimHolder {
            session: delivery.session,
            queue: delivery.queue,
            position: delivery.position,
            received,
        });
        if mode == AckMode::Auto {
            self.report_settled(key);
        }
        if delivery.redelivered {
            self.counters.count("redelivered");
        }
        if queue == SimQueue::Delayed {
            self.counters.count("fired");
        }
        Ok(())
    }

    /// The session that holds a message has settled it.
    pub fn report_settled(&mut self, key: SimMessageKey) {
        let holder = self.copies.get_mut(&key).expect("held").holder.take();
        let session = holder.expect("held").session;
        self.queues.settle_requested(key, HolderId(session.0));
        self.queues.settled(&[key]);
    }

    /// The broker moves a message to a dead-letter queue.
    pub fn report_dead_letter(&mut self, key: SimMessageKey, to: SimQueue, holder: HolderId) {
        let persistent = self.copies[&key].persistent;
        self.copies.insert((to, key.1), SimCopy::new(persistent));
        self.queues.request_dead_letter(key, to, persistent, holder);
        self.queues.settled(&[key]);
    }

    /// A message was seen in this queue: it may have expired in its first one.
    pub fn report_expiry(&mut self, queue: SimQueue, number: u64) {
        let key = (SimQueue::Expiring, number);
        let Some(copy) = self.copies.get(&key) else {
            return;
        };
        let known = self.queues.copies.get(&(queue, number));
        let is_new = known.is_none_or(|copy| copy.state == ExpectedState::Absent);
        if queue != SimQueue::Expired || !is_new || !self.has_expired(copy) {
            return;
        }
        let judged = self.queues.copy(key);
        let is_there = match judged.state {
            ExpectedState::Live | ExpectedState::Unknown => judged.holder.is_none(),
            ExpectedState::Settling(_)
            | ExpectedState::Settled
            | ExpectedState::Gone
            | ExpectedState::Absent => false,
        };
        if is_there {
            self.counters.count("expired");
            self.report_dead_letter(key, queue, NOBODY);
            if self.recovering {
                self.queues.came_before_restart((queue, number));
            }
        }
    }
}

/// A dead letter must contain its old queue and the reason.
fn check_dead_letter(root: SimQueue, number: u64, record: &Record<'_>) -> SimResult {
    let newest = record.envelope.deaths.first();
    if root == SimQueue::Plain {
        return ensure(newest.is_none(), || format!("{number} died: {newest:?}"));
    }
    let reasons = match root {
        SimQueue::Expiring => [DeathReason::Expired, DeathReason::Rejected],
        _ => [DeathReason::Rejected, DeathReason::Rejected],
    };
    let right = newest.is_some_and(|death| {
        *death.queue == *root.name() && reasons.contains(&death.reason) && death.count == 1
    });
    ensure(right, || format!("{number} died: {newest:?}"))
}
