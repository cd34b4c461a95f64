//! Undecided half messages, in memory. They can always be recovered from the log: one partition has
//! the half messages, another the decisions.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use broker::id::{MessageRef, Millis, Position};
use broker::user_shares::UserShares;
use declarations::rocketmq::error::RocketmqError;
use remoting::ResponseCode;
use remoting::header::send::EndTransaction;
use settings::RocketmqConfig;

use crate::produce::message::SystemProperties;

/// The largest share of a user in the undecided messages; every check round visits them all.
pub const UNDECIDED_MAX: usize = 100_000;
/// The nodes of a map are about half full. Topic and group have at most 400 bytes, and usually far fewer.
pub const UNDECIDED_BYTES: usize = 2 * size_of::<(Position, MessageRef, HalfMessage)>() + 300;
/// Maximum number of partition ends remembered to advance the cursors.
const ENDS_MAX: usize = 64;

/// An undecided half message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HalfMessage {
    /// Where it goes when it is committed.
    topic: Box<str>,
    producer_group: Box<str>,
    /// The sender. Empty after a restart: the log does not have it.
    user: Arc<str>,
    received: Millis,
    /// When the producer created it, by the producer's clock.
    born: Millis,
    /// Minimum age before the producer is checked. Up to this age the producer may also decide
    /// without a check. `None` for the broker's default.
    immunity_ms: Option<u64>,
    checks: u32,
    /// A decision is being written to the log.
    is_deciding: bool,
}

impl HalfMessage {
    pub fn new(
        topic: &str,
        system: &SystemProperties<'_>,
        born_timestamp: i64,
        received: Millis,
    ) -> HalfMessage {
        let seconds = system.immunity.and_then(|text| text.parse::<u64>().ok());
        HalfMessage {
            topic: topic.into(),
            producer_group: system.producer_group.unwrap_or_default().into(),
            user: Arc::default(),
            received,
            born: Millis(u64::try_from(born_timestamp).unwrap_or(0)),
            immunity_ms: seconds.map(|seconds| seconds.saturating_mul(1000)),
            checks: 0,
            is_deciding: false,
        }
    }

    pub fn sent_by(self, user: Arc<str>) -> HalfMessage {
        HalfMessage { user, ..self }
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    pub fn producer_group(&self) -> &str {
        &self.producer_group
    }

    /// How often the producer was checked.
    pub fn checks(&self) -> u32 {
        self.checks
    }

    fn is_due(&self, settings: &RocketmqConfig, now: Millis) -> bool {
        let age_min_ms = self.immunity_ms.unwrap_or(settings.transaction_timeout_ms);
        !self.is_deciding && now.since(self.received) >= age_min_ms
    }

    /// Whether this producer may decide now.
    fn check_decision(
        &self,
        header: &EndTransaction<'_>,
        now: Millis,
    ) -> Result<(), RocketmqError> {
        if *self.producer_group != *header.producer_group {
            return Err(wrong("The producer group wrong"));
        }
        let is_late = self
            .immunity_ms
            .is_some_and(|immunity| now.since(self.born) > immunity);
        if is_late && header.from_transaction_check != Some(true) {
            let remark = "Message commit fail [producer end]. currentTimeMillis - bornTime > \
                          checkImmunityTime";
            return Err(RocketmqError::new(ResponseCode::IllegalOperation, remark));
        }
        // The decision is not in the log yet, so it cannot be confirmed.
        if self.is_deciding {
            return Err(RocketmqError::retry_later(
                "this transaction is being decided",
            ));
        }
        Ok(())
    }
}

fn wrong(remark: &'static str) -> RocketmqError {
    RocketmqError::new(ResponseCode::SystemError, remark)
}

/// What to do with an overdue half message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DueStep {
    /// Check the producer. With the number of checks, including this one.
    Check(u32),
    /// The producer was checked too often.
    CheckedOut,
}

/// The state of transaction handling.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TransactionPhase {
    /// Not started.
    #[default]
    Idle,
    /// Reading the two partitions.
    Recovering,
    Ready,
}

/// The ends of both partitions at one time: decisions below `decisions` refer to half messages
/// below `halves`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PartitionEnds {
    pub decisions: Position,
    pub halves: Position,
}

/// The undecided messages of one virtual host, by their offset in its half topic.
#[derive(Debug, Default)]
pub struct HalfMessages {
    phase: TransactionPhase,
    undecided: BTreeMap<Position, (MessageRef, HalfMessage)>,
    shares: Rc<RefCell<UserShares>>,
    /// The offset after the last known half message.
    next: Position,
    next_round: Millis,
    ends: VecDeque<PartitionEnds>,
    /// The stored cursors.
    stored: Option<PartitionEnds>,
}

impl HalfMessages {
    /// For a virtual host that has nothing to recover.
    pub fn ready(shares: Rc<RefCell<UserShares>>) -> HalfMessages {
        HalfMessages {
            phase: TransactionPhase::Ready,
            shares,
            ..HalfMessages::default()
        }
    }

    pub fn check_room(&self, user: &str) -> Result<(), RocketmqError> {
        if !self.shares.borrow().has_room(user, 1, UNDECIDED_MAX) {
            return Err(RocketmqError::busy("undecided transactions"));
        }
        Ok(())
    }

    pub fn add(&mut self, position: Position, message: MessageRef, half: HalfMessage) {
        self.next = self.next.max(position.next());
        self.remove(position);
        self.shares.borrow_mut().take(&half.user, 1);
        self.undecided.insert(position, (message, half));
    }

    pub fn clear(&mut self) {
        while let Some(position) = self.undecided.keys().next() {
            self.remove(*position);
        }
    }

    /// The topic of each undecided message.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.undecided.values().map(|(_, half)| half.topic())
    }

    /// Begins the decision of all messages of a user that have none yet.
    pub fn begin_decisions_of(&mut self, user: &str) -> Vec<Position> {
        let mut positions = Vec::new();
        for (position, (_, half)) in &mut self.undecided {
            if self.phase == TransactionPhase::Ready && *half.user == *user && !half.is_deciding {
                half.is_deciding = true;
                positions.push(*position);
            }
        }
        positions
    }

    pub fn get(&self, position: Position) -> Option<&HalfMessage> {
        self.undecided.get(&position).map(|(_, half)| half)
    }

    /// The message is decided, or deleted by retention.
    pub fn remove(&mut self, position: Position) {
        if let Some((_, half)) = self.undecided.remove(&position) {
            self.shares.borrow_mut().release(&half.user, 1);
        }
    }

    /// Restores the number of checks from the log.
    pub fn set_checks(&mut self, position: Position, checks: u32) {
        if let Some((_, half)) = self.undecided.get_mut(&position) {
            half.checks = checks;
        }
    }

    /// Accepts a producer's decision, which must then be written to the log. Returns the half
    /// message, or `None` if it was decided before: repeating the decision is harmless.
    pub fn begin_decision(
        &mut self,
        position: Position,
        header: &EndTransaction<'_>,
        now: Millis,
    ) -> Result<Option<MessageRef>, RocketmqError> {
        if self.phase != TransactionPhase::Ready {
            return Err(RocketmqError::retry_later(
                "transactions are being recovered",
            ));
        }
        let Some((message, half)) = self.undecided.get_mut(&position) else {
            return match position < self.next {
                true => Ok(None),
                false => Err(wrong("Find prepared transaction message failed")),
            };
        };
        if i64::try_from(message.as_u64()) != Ok(header.commit_log_offset) {
            return Err(wrong("The commit log offset wrong"));
        }
        half.check_decision(header, now)?;
        half.is_deciding = true;
        Ok(Some(*message))
    }

    /// A decision could not be written. It can be repeated.
    pub fn cancel_decision(&mut self, position: Position) {
        if let Some((_, half)) = self.undecided.get_mut(&position) {
            half.is_deciding = false;
        }
    }

    /// Counts a check of an overdue message, or begins its removal after too many checks.
    pub fn begin_step(
        &mut self,
        position: Position,
        checks_max: u32,
    ) -> Option<(MessageRef, DueStep)> {
        let (message, half) = self.undecided.get_mut(&position)?;
        let step = if half.checks >= checks_max {
            half.is_deciding = true;
            DueStep::CheckedOut
        } else {
            half.checks += 1;
            DueStep::Check(half.checks)
        };
        Some((*message, step))
    }

    /// The phase whose next step is due now.
    pub fn due_phase(&self, now: Millis) -> Option<TransactionPhase> {
        (self.next_round <= now).then_some(self.phase)
    }

    pub fn next_round(&self) -> Millis {
        self.next_round
    }

    pub fn begin_recovery(&mut self) {
        self.phase = TransactionPhase::Recovering;
    }

    /// The recovery has failed and begins again at this time.
    pub fn restart_at(&mut self, at: Millis) {
        self.phase = TransactionPhase::Idle;
        self.next_round = at;
    }

    /// All half messages and decisions were read.
    pub fn end_recovery(&mut self, next_round: Millis) {
        self.phase = TransactionPhase::Ready;
        self.next_round = next_round;
    }

    pub fn begin_round(&mut self, next_round: Millis) {
        self.next_round = next_round;
    }

    /// Brings the next round forward, for a shorter interval.
    pub fn check_by(&mut self, latest: Millis) {
        self.next_round = self.next_round.min(latest);
    }

    /// The partition of half messages was read up to this position.
    pub fn note_read(&mut self, next: Position) {
        self.next = self.next.max(next);
    }

    /// When the next action is due.
    pub fn deadline(&self) -> Option<Millis> {
        match self.phase {
            TransactionPhase::Idle => Some(self.next_round),
            TransactionPhase::Recovering => None,
            TransactionPhase::Ready if self.undecided.is_empty() && self.cursors().is_none() => {
                None
            }
            TransactionPhase::Ready => Some(self.next_round),
        }
    }

    /// The messages whose producers must be checked now.
    pub fn due(&self, settings: &RocketmqConfig, now: Millis) -> Vec<Position> {
        let due =
            |(_, (_, half)): &(&Position, &(MessageRef, HalfMessage))| half.is_due(settings, now);
        self.undecided
            .iter()
            .filter(due)
            .map(|(position, _)| *position)
            .collect()
    }

    /// Remembers the ends of the partitions.
    pub fn note_ends(&mut self, ends: PartitionEnds) {
        self.next = self.next.max(ends.halves);
        if self.ends.back().is_none_or(|last| *last != ends) {
            // Replace the last one: it is the furthest, and the earlier ones are intermediate
            // steps.
            if self.ends.len() >= ENDS_MAX {
                self.ends.pop_back();
            }
            self.ends.push_back(ends);
        }
    }

    /// Where a restart must begin to read, if that is after the stored cursors.
    pub fn cursors(&self) -> Option<PartitionEnds> {
        let halves = self.undecided.keys().next().copied().unwrap_or(self.next);
        let passed = self.ends.iter().rev().find(|ends| ends.halves <= halves);
        let decisions = passed.map(|ends| ends.decisions).unwrap_or_default();
        let stored = self.stored.unwrap_or(PartitionEnds {
            decisions: Position(0),
            halves: Position(0),
        });
        let ends = PartitionEnds {
            decisions: decisions.max(stored.decisions),
            halves: halves.max(stored.halves),
        };
        (ends != stored).then_some(ends)
    }

    pub fn cursors_stored(&mut self, ends: PartitionEnds) {
        self.stored = Some(ends);
        let passed = self
            .ends
            .iter()
            .rposition(|known| known.decisions <= ends.decisions);
        if let Some(passed) = passed {
            self.ends.drain(..passed);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::id::{Index, ShardId};

    use super::*;

    fn add(halves: &mut HalfMessages, position: u64) {
        let half = HalfMessage::new("T", &SystemProperties::of("PGROUP\u{1}g"), 5, Millis(100));
        let message = MessageRef::new(ShardId::LOG, Index(1), 0);
        halves.add(Position(position), message, half.sent_by("ann".into()));
    }

    fn ends(decisions: u64, halves: u64) -> PartitionEnds {
        PartitionEnds {
            decisions: Position(decisions),
            halves: Position(halves),
        }
    }

    #[test]
    fn undecided_messages_have_an_end() {
        let mut halves = HalfMessages::default();
        (1..UNDECIDED_MAX as u64).for_each(|position| add(&mut halves, position));
        assert_eq!(halves.check_room("ann"), Ok(()));
        add(&mut halves, 0);
        let refused = RocketmqError::busy("undecided transactions");
        assert_eq!(halves.check_room("ann"), Err(refused));
        assert_eq!(halves.check_room("bob"), Ok(()));
        halves.remove(Position(0));
        assert_eq!(halves.check_room("ann"), Ok(()));
    }

    #[test]
    fn cursors_never_pass_what_is_undecided() {
        let mut halves = HalfMessages {
            phase: TransactionPhase::Ready,
            ..HalfMessages::default()
        };
        assert_eq!(halves.cursors(), None);
        for position in 0..10 {
            add(&mut halves, position);
        }
        halves.note_ends(ends(0, 10));
        assert_eq!(halves.cursors(), None);
        for position in 0..5 {
            halves.remove(Position(position));
        }
        assert_eq!(halves.cursors(), Some(ends(0, 5)));
        halves.note_ends(ends(5, 10));
        halves.undecided.clear();
        assert_eq!(halves.cursors(), Some(ends(5, 10)));
        halves.cursors_stored(ends(5, 10));
        assert_eq!(halves.cursors(), None);
        add(&mut halves, 10);
        halves.note_ends(ends(5, 11));
        assert_eq!(halves.cursors(), None);
    }

    #[test]
    fn a_transaction_is_decided_once() {
        let mut halves = HalfMessages::default();
        add(&mut halves, 3);
        let message = MessageRef::new(ShardId::LOG, Index(1), 0);
        let header = EndTransaction {
            producer_group: "g".into(),
            commit_log_offset: message.as_u64() as i64,
            ..EndTransaction::default()
        };
        let decide = |halves: &mut HalfMessages, position: u64| {
            halves.begin_decision(Position(position), &header, Millis(100))
        };
        assert!(decide(&mut halves, 3).is_err(), "not recovered yet");
        halves.end_recovery(Millis(0));
        assert_eq!(decide(&mut halves, 3), Ok(Some(message)));
        let busy = RocketmqError::retry_later("this transaction is being decided");
        assert_eq!(decide(&mut halves, 3), Err(busy));
        halves.cancel_decision(Position(3));
        assert_eq!(decide(&mut halves, 3), Ok(Some(message)));
        halves.remove(Position(3));
        assert_eq!(decide(&mut halves, 3), Ok(None));
        assert!(decide(&mut halves, 4).is_err(), "no such message");
    }

    #[test]
    fn producers_are_checked_after_the_timeout() {
        let mut halves = HalfMessages::default();
        add(&mut halves, 3);
        let settings = RocketmqConfig::default();
        assert_eq!(halves.due(&settings, Millis(6_099)), []);
        assert_eq!(halves.due(&settings, Millis(6_100)), [Position(3)]);
    }
}
