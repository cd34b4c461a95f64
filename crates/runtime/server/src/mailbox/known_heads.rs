//! What operators' threads have read of the first messages of queues and groups, so that each is read once.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use broker::band::Band;
use broker::id::{ConsumerGroupId, Millis, PartitionId, Position, QueueId};

/// An entry that nobody has asked for in this time is removed within the same time again.
const UNUSED_MAX: Duration = Duration::from_secs(600);
/// Nothing is read for this time after a read has got no answer, so that a disk that hangs delays few requests.
const READ_PAUSE: Duration = Duration::from_secs(10);
/// A message that could not be read is tried again after this time.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// A row of messages, of which the first one is of interest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum HeadOf {
    /// All messages, also those that consumers hold.
    Queue(QueueId),
    /// The ready messages of one priority.
    Ready(QueueId, Band),
    Unread(PartitionId, ConsumerGroupId),
}

/// The times of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HeadMessage {
    /// When it arrived in its queue or partition.
    pub received: Millis,
    /// The time that its sender has set.
    pub timestamp: Option<Millis>,
    /// It has an expiry of its own.
    pub expires: bool,
    /// It is a dead letter of another queue, and has not expired there.
    pub has_failed: bool,
}

/// It has one entry for each row, which is valid as long as the same message is the first one.
#[derive(Default)]
pub struct KnownHeads {
    /// The next lead may use the positions of non-durable queues again.
    lead: u64,
    heads: BTreeMap<HeadOf, KnownHead>,
    swept: Option<Instant>,
    failed: Option<Instant>,
}

struct KnownHead {
    position: Position,
    /// `None` if it could not be read.
    message: Option<HeadMessage>,
    /// The last use of the message, or the last attempt to read it.
    used: Instant,
}

impl KnownHeads {
    /// Removes the entries of earlier leads, and those that are no longer used.
    pub(super) fn sweep(&mut self, lead: u64, now: Instant) {
        if lead != self.lead {
            *self = KnownHeads {
                lead,
                ..KnownHeads::default()
            };
        }
        if self.swept.is_none_or(|at| now - at > UNUSED_MAX) {
            self.heads.retain(|_, it| now - it.used <= UNUSED_MAX);
            self.swept = Some(now);
        }
    }

    pub fn must_read(&self, of: HeadOf, position: Position, now: Instant) -> bool {
        let known = self.heads.get(&of).filter(|it| it.position == position);
        self.failed.is_none_or(|at| now - at > READ_PAUSE)
            && known.is_none_or(|it| it.message.is_none() && now - it.used > RETRY_PAUSE)
    }

    pub fn message(&mut self, of: HeadOf, position: Position, now: Instant) -> Option<HeadMessage> {
        let known = self.heads.get_mut(&of);
        let known = known.filter(|it| it.position == position && it.message.is_some())?;
        known.used = now;
        known.message
    }

    /// Stores the result of a read.
    pub fn insert(
        &mut self,
        of: HeadOf,
        position: Position,
        message: Option<HeadMessage>,
        now: Instant,
    ) {
        let known = KnownHead {
            position,
            message,
            used: now,
        };
        self.heads.insert(of, known);
    }

    /// A read has got no answer.
    pub fn pause_reads(&mut self, now: Instant) {
        self.failed = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OF: HeadOf = HeadOf::Queue(QueueId(7));
    const MESSAGE: HeadMessage = HeadMessage {
        received: Millis(5),
        timestamp: None,
        expires: false,
        has_failed: false,
    };

    #[test]
    fn a_message_is_read_once_in_a_lead() {
        let (mut known, mut now, at) = (KnownHeads::default(), Instant::now(), Position(3));
        known.insert(OF, at, Some(MESSAGE), now);
        for _ in 0..3 {
            now += UNUSED_MAX;
            known.sweep(0, now);
            assert!(!known.must_read(OF, at, now));
            assert_eq!(known.message(OF, at, now), Some(MESSAGE));
        }
        assert!(known.must_read(OF, at.next(), now));
        assert_eq!(known.message(OF, at.next(), now), None);
        known.sweep(1, now);
        assert!(known.must_read(OF, at, now));
    }

    #[test]
    fn an_unreadable_message_delays_the_others_only_for_a_while() {
        let (mut known, now, at) = (KnownHeads::default(), Instant::now(), Position(3));
        known.insert(OF, at, None, now);
        known.pause_reads(now);
        let must_read = |after| [at, at.next()].map(|at| known.must_read(OF, at, now + after));
        assert_eq!(must_read(READ_PAUSE), [false, false]);
        assert_eq!(must_read(RETRY_PAUSE), [false, true]);
        assert_eq!(must_read(RETRY_PAUSE * 2), [true, true]);
    }
}
