//! The sends that a connection finishes in later turns: a large [batch](super::batch), and the requests behind it.
//!
//! All further input of the connection waits for them, so its messages keep their order.

use std::collections::VecDeque;

use super::RocketmqProducer;
use super::batch::UnfinishedBatch;
use crate::connection::{Responder, RocketmqScope};

/// A request that is executed again in a later turn.
pub(crate) struct WaitingSend {
    pub responder: Responder,
    pub frame: Vec<u8>,
}

/// What a connection must finish before its next frame.
#[derive(Default)]
pub(super) struct HeldSends {
    batch: Option<UnfinishedBatch<'static>>,
    /// Only requests that have waited for their topic can be more than one.
    waiting: VecDeque<WaitingSend>,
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

    /// The sends wait for the batch, or else for the next turn.
    #[cold]
    pub fn hold_sends(
        &mut self,
        mut sends: VecDeque<WaitingSend>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        if !self.is_held() {
            continue_later(scope);
        }
        self.held.get_or_insert_default().waiting.append(&mut sends);
    }

    pub(super) fn hold_batch(
        &mut self,
        batch: UnfinishedBatch<'static>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        self.held.get_or_insert_default().batch = Some(batch);
        continue_later(scope);
    }

    /// Stages a slice of the batch, or returns the sends that may go on. They must be executed again, in order. If the
    /// producer is still [held](RocketmqProducer::is_held) then, the connection gets another read when it can go on.
    #[cold]
    pub fn continue_held(&mut self, scope: &mut RocketmqScope<'_, '_>) -> VecDeque<WaitingSend> {
        let Some(mut held) = self.held.take() else {
            return VecDeque::new();
        };
        let Some(batch) = &mut held.batch else {
            return held.waiting;
        };
        scope.continue_request(batch.responder);
        let is_done = self.is_done_after_slice(batch, scope);
        if let Err(refused) = &is_done {
            batch.responder.refuse(refused, scope.cx);
        }
        if is_done.unwrap_or(true) {
            held.batch = None;
        }
        continue_later(scope);
        self.held = Some(held);
        VecDeque::new()
    }

    /// The connection ends. No message of its unfinished batch is stored.
    pub fn drop_held(&mut self) {
        self.held = None;
        self.slowed = Default::default();
    }
}
