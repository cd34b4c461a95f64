//! Dead letters that no queue accepts at the moment, although their queue must not lose them, and those
//! that an alarm holds back. Their messages stay where they are.
//!
//! They wait by their obstacle, so that no record is read before it may be gone: until a full target
//! has room, until the topology changes, or until an alarm ends. Then they are tried in the order of their removal.
//!
//! Caveats: each needs some 130 bytes of memory. After a restart, such a message is delivered again by
//! its queue instead. New dead letters can overtake it. After a change of the topology, dead letters that
//! still reach no queue are passed at [`RETRIED_MAX`] per second.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Node;
use crate::dispatch::{Removal, RemovalReason};
use crate::id::{MessageRef, Millis, Position, QueueId};

/// Between two checks of the obstacles.
const CHECK_MS: u64 = 1000;
/// The same while targets accept dead letters.
const CONTINUE_MS: u64 = 10;
/// One retry tries twice as many dead letters as the last one delivered, within these limits.
const RETRIED_MIN: usize = 16;
const RETRIED_MAX: usize = 1024;

/// Why a dead letter cannot be delivered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Obstacle {
    /// The dead letter reaches no queue, one whose limit is below its size, or an address that a restore keeps closed.
    Topology,
    Full(QueueId),
    /// The dead letter would multiply during an alarm.
    Alarm,
}

#[derive(Debug, Default)]
pub(super) struct UndeliveredRemovals {
    waiting: BTreeMap<Obstacle, WaitingLetters>,
    check_at: Option<Millis>,
    /// How many dead letters the last retry has tried, and how many of them wait again.
    retried: usize,
    refused: usize,
    /// Most dead letters have the same reason, and share it.
    last_reason: Option<Arc<RemovalReason>>,
}

/// The serial number of a removal, and its queue.
type LetterKey = (u64, QueueId);

#[derive(Debug, Default)]
struct WaitingLetters {
    letters: BTreeMap<LetterKey, WaitingLetter>,
    /// None of them was last tried with an older topology, except those from `next` on.
    version: u64,
    next: Option<LetterKey>,
}

#[derive(Debug)]
struct WaitingLetter {
    position: Position,
    message: MessageRef,
    size: u32,
    body_size: u32,
    reason: Arc<RemovalReason>,
}

impl UndeliveredRemovals {
    pub fn deadline(&self) -> Option<Millis> {
        self.check_at
    }

    fn insert(&mut self, obstacle: Obstacle, version: u64, removal: &Removal, body_size: u32) {
        let same = self
            .last_reason
            .take()
            .filter(|last| **last == removal.reason);
        let reason = same.unwrap_or_else(|| Arc::new(removal.reason.clone()));
        self.last_reason = Some(Arc::clone(&reason));
        let letter = WaitingLetter {
            position: removal.position,
            message: removal.message,
            size: removal.size,
            body_size,
            reason,
        };
        let new = || WaitingLetters {
            version,
            ..WaitingLetters::default()
        };
        let waiting = self.waiting.entry(obstacle).or_insert_with(new);
        waiting
            .letters
            .insert((removal.serial, removal.queue), letter);
    }

    fn remove_queue(&mut self, queue: QueueId) {
        self.waiting.retain(|_, waiting| {
            waiting.letters.retain(|(_, of), _| *of != queue);
            !waiting.letters.is_empty()
        });
    }
}

impl WaitingLetters {
    /// Takes the next dead letters that were not tried with this topology.
    fn take_untried(&mut self, version: u64, count: usize) -> Vec<Removal> {
        if self.next.is_none() && self.version != version {
            self.version = version;
            self.next = self.letters.keys().next().copied();
        }
        let Some(from) = self.next else {
            return Vec::new();
        };
        self.next = self.letters.range(from..).nth(count).map(|(key, _)| *key);
        self.take(from, count)
    }

    fn take(&mut self, from: LetterKey, count: usize) -> Vec<Removal> {
        let taken = self.letters.extract_if(from.., |_, _| true).take(count);
        let removal = |((serial, queue), letter): (LetterKey, WaitingLetter)| Removal {
            serial,
            queue,
            position: letter.position,
            message: letter.message,
            size: letter.size,
            reason: RemovalReason::clone(&letter.reason),
        };
        taken.map(removal).collect()
    }
}

impl Node {
    /// Whether a queue has messages whose targets are not decided yet.
    pub(super) fn is_removing_from(&self, queue: QueueId) -> bool {
        let mut removals = self.pending_removals.iter();
        removals.any(|removal| removal.queue == queue)
    }

    /// Routes use the planned topology, options the visible one.
    fn topology_version(&self) -> u64 {
        self.planned.version() + self.visible.version()
    }

    /// Keeps a dead letter in its queue.
    pub(super) fn keep_undelivered(
        &mut self,
        removal: &Removal,
        obstacle: Obstacle,
        body_size: u32,
        now: Millis,
    ) {
        if self.recorder.is_on() {
            self.record_undelivered(removal);
        }
        let version = self.topology_version();
        let dispatch = &mut self.shards[removal.queue.shard()].dispatch;
        self.undelivered.refused += usize::from(dispatch.is_undelivered(removal));
        dispatch.keep_undelivered(removal, body_size);
        self.undelivered
            .insert(obstacle, version, removal, body_size);
        self.undelivered.check_at.get_or_insert(now.plus(CHECK_MS));
    }

    /// Removes all messages of a queue that no consumer holds, and returns their number.
    pub(super) fn purge(&mut self, queue: QueueId) -> u64 {
        let shard = &mut self.shards[queue.shard()];
        let status = shard.dispatch.status(queue, &shard.state);
        if status.is_some_and(|status| status.undelivered > 0) {
            self.undelivered.remove_queue(queue);
            let dispatch = &shard.dispatch;
            self.pending_removals
                .take(|removal| removal.queue == queue && dispatch.is_undelivered(removal));
        }
        shard.dispatch.purge(queue, &shard.state)
            + shard.dispatch.purge_hand_offs(queue, &shard.state)
    }

    /// Tries those dead letters again whose obstacles may be gone.
    pub(super) fn retry_undelivered(&mut self, now: Millis) {
        if self.undelivered.check_at.is_none_or(|at| now < at) {
            return;
        }
        let is_retried = |removal: &Removal| {
            self.shards[removal.queue.shard()]
                .dispatch
                .is_undelivered(removal)
        };
        if self.pending_removals.iter().any(is_retried) {
            self.undelivered.check_at = Some(now.plus(CONTINUE_MS));
            return;
        }
        let retried = std::mem::take(&mut self.undelivered.retried);
        let delivered = retried.saturating_sub(std::mem::take(&mut self.undelivered.refused));
        match (retried, delivered) {
            (0, _) => self.retry(RETRIED_MAX),
            (_, 0) => {}
            (_, _) => self.retry((2 * delivered).clamp(RETRIED_MIN, RETRIED_MAX)),
        }
        let undelivered = &mut self.undelivered;
        undelivered.check_at = match undelivered.retried {
            0 if undelivered.waiting.is_empty() => None,
            0 => Some(now.plus(CHECK_MS)),
            _ => Some(now.plus(CONTINUE_MS)),
        };
    }

    /// The obstacles share `count`.
    fn retry(&mut self, count: usize) {
        let version = self.topology_version();
        let mut all = std::mem::take(&mut self.undelivered.waiting);
        let count = count.div_ceil(all.len().max(1)).max(RETRIED_MIN);
        for (obstacle, waiting) in &mut all {
            let Some((&first, letter)) = waiting.letters.first_key_value() else {
                continue;
            };
            let has_room = match *obstacle {
                Obstacle::Topology => false,
                Obstacle::Alarm => !self.is_short_of_room(),
                Obstacle::Full(target) => !self.refuses(target, letter.body_size),
            };
            let removals = match has_room {
                true => waiting.take(first, count),
                false => waiting.take_untried(version, count),
            };
            self.undelivered.retried += removals.len();
            self.pending_removals.extend(removals);
        }
        all.retain(|_, waiting| !waiting.letters.is_empty());
        self.undelivered.waiting = all;
    }
}
