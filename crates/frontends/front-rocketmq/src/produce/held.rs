//! Keeps the offsets of a [batch](super::batch) consecutive while it is stored over several turns.
//!
//! Such a batch occupies its queue. Another send to that queue waits in its connection, and so does all further input
//! of both connections. When the batch ends, single messages go on before other batches.
//!
//! Caveat: only sends wait. A due or committed message, or one of another protocol, can get an offset between two
//! slices.

use std::collections::{BTreeMap, VecDeque};

use broker::id::{PartitionId, SessionId};
use gateway::access::User;
use gateway::frontend::Context;
use gateway::shell::InputGate;

use super::RocketmqProducer;
use super::batch::UnfinishedBatch;
use crate::connection::{Responder, RocketmqScope};

/// The queues with an unfinished batch, each with the connections that wait for its end.
#[derive(Default)]
pub(crate) struct OccupiedQueues(BTreeMap<PartitionId, VecDeque<(SessionId, Option<User>)>>);

impl OccupiedQueues {
    fn release(&mut self, partition: PartitionId, cx: &mut Context<'_>) {
        for (session, user) in self.0.remove(&partition).unwrap_or_default() {
            cx.continue_later(session, user.as_ref());
        }
    }

    fn leave(&mut self, partition: PartitionId, session: SessionId) {
        if let Some(line) = self.0.get_mut(&partition) {
            line.retain(|(waiting, _)| *waiting != session);
        }
    }
}

/// A request that is executed again when its queue is free.
pub(crate) struct WaitingSend {
    pub responder: Responder,
    pub frame: Vec<u8>,
    pub partition: PartitionId,
    pub is_batch: bool,
}

/// What a connection must finish before its next frame.
#[derive(Default)]
pub(super) struct HeldSends {
    batch: Option<UnfinishedBatch<'static>>,
    /// Only requests that have waited for their topic can be more than one.
    waiting: VecDeque<WaitingSend>,
    gate: InputGate,
}

impl HeldSends {
    /// Joins the line of the first send's queue, if that is occupied. Returns whether it is.
    fn waits_in_line(&mut self, scope: &mut RocketmqScope<'_, '_>) -> bool {
        let Some(first) = self.waiting.front() else {
            return false;
        };
        let Some(line) = scope.shared.occupied.0.get_mut(&first.partition) else {
            return false;
        };
        let session = scope.caller.session;
        if line.iter().all(|(waiting, _)| *waiting != session) {
            let place = if first.is_batch { line.len() } else { 0 };
            line.insert(place, (session, scope.caller.identity.user().cloned()));
        }
        if self.gate == InputGate::Open {
            self.gate.pause(session, scope.cx);
        }
        true
    }
}

fn continue_later(scope: &mut RocketmqScope<'_, '_>) {
    let caller = &*scope.caller;
    scope
        .cx
        .continue_later(caller.session, caller.identity.user());
}

impl RocketmqProducer {
    /// Whether the input of the connection waits.
    #[inline]
    pub fn is_held(&self) -> bool {
        self.held.is_some()
    }

    #[inline]
    pub fn held_bytes(&self) -> usize {
        self.held.as_ref().map_or(0, |held| {
            let frames: usize = held.waiting.iter().map(|it| it.frame.len()).sum();
            frames + held.batch.as_ref().map_or(0, UnfinishedBatch::held_bytes)
        })
    }

    #[inline]
    pub(super) fn must_wait(&self, partition: PartitionId, scope: &RocketmqScope<'_, '_>) -> bool {
        self.is_held() || scope.shared.occupied.0.contains_key(&partition)
    }

    /// The sends wait for their queue, or else for the next turn.
    #[cold]
    pub fn hold_sends(
        &mut self,
        mut sends: VecDeque<WaitingSend>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let is_first = !self.is_held();
        let held = self.held.get_or_insert_default();
        held.waiting.append(&mut sends);
        if is_first && !held.waits_in_line(scope) {
            continue_later(scope);
        }
    }

    pub(super) fn hold_batch(
        &mut self,
        batch: UnfinishedBatch<'static>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        scope.shared.occupied.0.entry(batch.partition).or_default();
        self.held.get_or_insert_default().batch = Some(batch);
        continue_later(scope);
    }

    /// Stores a slice of the batch, or returns the sends that may go on. They must be executed again, in order. If the
    /// producer is still [held](RocketmqProducer::is_held) then, the connection gets another read when it can go on.
    #[cold]
    pub fn continue_held(&mut self, scope: &mut RocketmqScope<'_, '_>) -> VecDeque<WaitingSend> {
        let Some(mut held) = self.held.take() else {
            return VecDeque::new();
        };
        if let Some(batch) = &mut held.batch {
            scope.caller.continue_request(batch.responder);
            let is_done = self.is_done_after_slice(batch, scope);
            if let Err(refused) = &is_done {
                batch.responder.refuse(refused, scope.cx);
            }
            if is_done.unwrap_or(true) {
                scope.shared.occupied.release(batch.partition, scope.cx);
                held.batch = None;
            }
            // Even after the last slice, so that those who have waited come before its next batch.
            continue_later(scope);
        } else if !held.waits_in_line(scope) {
            held.gate.open(scope.caller.session, scope.cx);
            return held.waiting;
        }
        self.held = Some(held);
        VecDeque::new()
    }

    /// The connection ends. The items of its batch that are already stored remain.
    pub fn drop_held(&mut self, scope: &mut RocketmqScope<'_, '_>) {
        let Some(mut held) = self.held.take() else {
            return;
        };
        let session = scope.caller.session;
        if let Some(first) = held.waiting.front() {
            scope.shared.occupied.leave(first.partition, session);
        }
        if let Some(batch) = &held.batch {
            scope.shared.occupied.release(batch.partition, scope.cx);
        }
        held.gate.open(session, scope.cx);
    }
}
