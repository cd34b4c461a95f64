//! Follows each [hand-off](crate::hand_off) until its receivers have it, or the log has it in their place.
//!
//! ```text
//! sent ── receipt ───────────────────────────────────────────▶ the publisher is answered
//!   └──── late ─▶ logged ── committed: it is answered ── receipt ─▶ the log drops it
//! ```
//!
//! The log has the oldest hand-offs of a receiver without a gap, so the next lead can send them in their order.

use std::collections::{BTreeMap, VecDeque};

use super::Node;
use super::batch_context::BatchContext;
use crate::event::Effects;
use crate::hand_off::{HandOffCopy, HandOffEvent, HandOffOrigin, SentHandOff};
use crate::id::{Millis, Position, ReactorId, ShardId};
use crate::shard_state::HandOffFact;

/// A publisher waits this long for a receipt, and then for a commit.
const RECEIPT_MS_MAX: u64 = 20;
/// Any other message is logged after this time. Until then, all receivers must remember the later publishes of its
/// worker, because that may repeat them.
const UNAWAITED_MS_MAX: u64 = 1_000;
/// What a message counts without its record.
const MESSAGE_BYTES: u64 = 128;

pub(super) type Receivers = BTreeMap<ReactorId, Receiver>;

#[derive(Default)]
pub(super) struct Receiver {
    /// Oldest first.
    unreceived: VecDeque<Unreceived>,
    pub bytes: u64,
    /// So many of the first ones are logged, and so many are committed.
    logged: usize,
    committed: usize,
    /// When each was sent for which a client waits.
    awaited_since: VecDeque<Millis>,
    /// The last of these is not logged.
    has_unlogged_wait: bool,
    /// The highest that it has seen in earlier leads.
    pub last_position: Position,
}

struct Unreceived {
    sent: SentHandOff,
    is_awaited: bool,
    since: Millis,
}

/// The memory of a message that lacks a receipt.
pub(super) fn unreceived_bytes(record_bytes: usize, copies: usize) -> u64 {
    MESSAGE_BYTES + (record_bytes + copies * size_of::<HandOffCopy>()) as u64
}

impl Receiver {
    pub fn push(&mut self, sent: SentHandOff, is_awaited: bool, now: Millis) {
        self.bytes += unreceived_bytes(sent.record.len(), sent.copies.len());
        self.unreceived.push_back(Unreceived {
            sent,
            is_awaited,
            since: now,
        });
        self.awaited_since.extend(is_awaited.then_some(now));
        self.has_unlogged_wait |= is_awaited;
    }

    /// Returns it with whether the log had it in its place.
    fn pop(&mut self) -> Option<(SentHandOff, bool)> {
        let Unreceived {
            sent, is_awaited, ..
        } = self.unreceived.pop_front()?;
        self.bytes -= unreceived_bytes(sent.record.len(), sent.copies.len());
        self.awaited_since.pop_front_if(|_| is_awaited);
        let is_committed = self.committed > 0;
        self.logged = self.logged.saturating_sub(1);
        self.committed = self.committed.saturating_sub(1);
        Some((sent, is_committed))
    }

    /// While an earlier receipt is late, a further message does not wait at all.
    fn deadline(&self) -> Option<Millis> {
        let any = self
            .unreceived
            .get(self.logged)?
            .since
            .plus(UNAWAITED_MS_MAX);
        let awaited = self
            .awaited_since
            .front()
            .filter(|_| self.has_unlogged_wait);
        Some(awaited.map_or(any, |since| any.min(since.plus(RECEIPT_MS_MAX))))
    }
}

impl Node {
    #[inline]
    pub(super) fn receipt_deadline(&self) -> Option<Millis> {
        let receivers = &self.workers.receivers;
        if receivers.is_empty() {
            return None;
        }
        receivers.values().filter_map(Receiver::deadline).min()
    }

    #[inline(never)]
    pub(super) fn log_late_hand_offs(&mut self, now: Millis) {
        for (id, receiver) in &mut self.workers.receivers {
            if receiver.deadline().is_some_and(|at| at <= now) {
                for late in receiver.unreceived.range(receiver.logged..) {
                    (self.republisher)
                        .synced_fact(HandOffFact::Late(*id, late.sent.clone()).into());
                }
                (receiver.logged, receiver.has_unlogged_wait) = (receiver.unreceived.len(), false);
            }
        }
    }

    /// Its receipt may have come first.
    pub(super) fn late_hand_off_committed(
        &mut self,
        receiver: ReactorId,
        late: &SentHandOff,
        effects: &mut Effects,
    ) {
        if let Some(known) = self.workers.receivers.get_mut(&receiver)
            && let Some(next) = known.unreceived.get(known.committed)
            && next.sent.position() == late.position()
        {
            known.committed += 1;
            self.count_receipt(late.origin, effects);
        }
    }

    pub(super) fn take_receipts(&mut self, receiver: ReactorId, count: u64, effects: &mut Effects) {
        let mut last_logged = None;
        for _ in 0..count {
            let Some(known) = self.workers.receivers.get_mut(&receiver) else {
                break;
            };
            let is_logged = known.logged > 0;
            let Some((sent, is_committed)) = known.pop() else {
                break;
            };
            if is_logged {
                last_logged = Some(sent.position());
            }
            if !is_committed {
                self.count_receipt(sent.origin, effects);
            }
        }
        if let Some(through) = last_logged {
            (self.republisher).fact(HandOffFact::Received(receiver, through).into());
        }
    }

    /// Sends a receiver the logged hand-offs of earlier leads that it lacks.
    pub(super) fn resend_late_hand_offs(&mut self, id: ReactorId, context: &mut BatchContext<'_>) {
        let log = &self.shards[ShardId::LOG];
        let Some(late) = log.state.workers.hand_offs.late.get(&id).cloned() else {
            return;
        };
        let last_seen = self.workers.receivers.entry(id).or_default().last_position;
        (self.republisher).fact(HandOffFact::Received(id, last_seen).into());
        for sent in late.into_iter().filter(|it| it.position() > last_seen) {
            self.note_received(sent.origin, id);
            let log = &mut self.shards[ShardId::LOG];
            let mut copies = sent.copies.clone();
            copies.retain(|copy| {
                log.dispatch.skip_hand_off_positions(copy.position);
                let owner = (self.planned.queue_by_id(copy.queue)).and_then(|it| it.spec.owner);
                let restore =
                    |it| (log.dispatch).restore_hand_off(it, *copy, &log.state, context.now);
                owner.map(restore).is_some()
            });
            let message = HandOffEvent::Message {
                origin: sent.origin,
                answered: 0,
                is_awaited: false,
                record: sent.record.clone(),
                copies,
            };
            context.effects.events.push(message.for_worker(id));
            let receiver = self.workers.receivers.entry(id).or_default();
            receiver.push(sent, false, context.now);
            (receiver.logged, receiver.committed) = (receiver.logged + 1, receiver.committed + 1);
        }
    }

    /// Whether the publisher is the worker that now has its id.
    pub(super) fn is_registered(&self, origin: HandOffOrigin) -> bool {
        (self.workers().get(&origin.worker)).is_some_and(|it| it.since == origin.since)
    }
}
