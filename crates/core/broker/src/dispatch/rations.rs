//! Limits the bytes that each session is delivered, while the output of all connections needs too much memory.
//!
//! A session uses up its ration, and gets the next one from the owner of the connections. A message that exceeds the
//! ration stays in its queue, where other consumers can take it.
//!
//! Reads and takes of partitions use the same rations, and wait for a grant.
//!
//! Caveat: a message that is found by its id has no ration. Its front end asks before it answers.

use std::collections::BTreeMap;

use super::Dispatch;
use super::consumers::SessionDispatch;
use crate::id::SessionId;
use crate::map::IdMap;
use crate::shard_state::ShardState;

/// What a session may be delivered before its first grant.
pub const FIRST_RATION_BYTES: u64 = 16 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rationing {
    /// Earlier grants are lowered to this.
    pub bytes_max: u64,
    /// Any rest of a ration suffices for one message.
    pub may_overdraw: bool,
}

/// A session has used a part of its ration, or needs a larger one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RationRequest {
    pub session: SessionId,
    /// The size of the largest message that waits; 0 if none does.
    pub awaited_bytes: u64,
}

#[derive(Default)]
pub(super) struct DeliveryRations {
    rationing: Option<Rationing>,
    sessions: BTreeMap<SessionId, SessionRation>,
    requesting: Vec<SessionId>,
}

struct SessionRation {
    bytes: u64,
    awaited_bytes: u64,
    /// The awaited message that the last grant was for. Smaller ones that overtake it must not cost it its turn.
    promised_bytes: Option<u64>,
    is_requesting: bool,
}

impl SessionRation {
    /// Returns whether a message has waited.
    fn grant(&mut self, bytes: u64) -> bool {
        let awaited = std::mem::take(&mut self.awaited_bytes);
        self.bytes = bytes;
        self.promised_bytes = (1..=bytes).contains(&awaited).then_some(awaited);
        awaited > 0
    }
}

impl DeliveryRations {
    /// Whether a session may be delivered this much, which is then counted. If not, it gets nothing that is as large
    /// until [`Dispatch::grant_ration`].
    #[inline]
    pub fn take(&mut self, session: SessionId, bytes: u64) -> bool {
        match self.rationing {
            None => true,
            Some(rationing) => self.take_rationed(rationing, session, bytes),
        }
    }

    #[cold]
    fn take_rationed(&mut self, rationing: Rationing, session: SessionId, bytes: u64) -> bool {
        let ration = self.sessions.entry(session).or_insert(SessionRation {
            bytes: FIRST_RATION_BYTES,
            awaited_bytes: 0,
            promised_bytes: None,
            is_requesting: false,
        });
        if !std::mem::replace(&mut ration.is_requesting, true) {
            self.requesting.push(session);
        }
        let is_promised = ration.promised_bytes.take_if(|it| *it == bytes).is_some();
        let fits =
            is_promised || bytes <= ration.bytes || rationing.may_overdraw && ration.bytes > 0;
        match fits {
            true => ration.bytes = ration.bytes.saturating_sub(bytes),
            false => ration.awaited_bytes = ration.awaited_bytes.max(bytes),
        }
        fits
    }

    /// Lowers the size of several messages to the ration of a session.
    pub fn limit(&self, session: SessionId, bytes: u32) -> u32 {
        if self.rationing.is_none() {
            return bytes;
        }
        let ration = self.sessions.get(&session);
        let left = ration.map_or(FIRST_RATION_BYTES, |it| it.bytes);
        left.clamp(1, bytes.into()) as u32
    }

    pub fn forget(&mut self, session: SessionId) {
        self.sessions.remove(&session);
    }
}

/// Decides whether a session gets an answer with messages. If not, [`Dispatch::continue_answers`] follows.
pub(super) struct AnswerGate<'a> {
    pub rations: &'a mut DeliveryRations,
    pub sessions: &'a IdMap<SessionId, SessionDispatch>,
}

impl AnswerGate<'_> {
    /// Counts the bytes if it admits them.
    #[inline]
    pub fn admits(&mut self, session: SessionId, bytes: u64) -> bool {
        !(self.sessions.get(&session)).is_some_and(SessionDispatch::is_paused)
            && self.rations.take(session, bytes)
    }
}

impl Dispatch {
    /// Lets the reads and takes of a session try again that the [`AnswerGate`] has stopped.
    pub(super) fn continue_answers(&mut self, session: SessionId) {
        self.reads.continue_session(session);
        self.group_leases.continue_session(session);
    }

    /// `None` ends the rationing.
    pub fn set_rationing(&mut self, rationing: Option<Rationing>, shard_state: &ShardState) {
        if let Some(Rationing { bytes_max, .. }) = rationing {
            self.rations.rationing = rationing;
            for ration in self.rations.sessions.values_mut() {
                ration.bytes = ration.bytes.min(bytes_max);
                ration.promised_bytes = None;
            }
            return;
        }
        for (session, ration) in std::mem::take(&mut self.rations).sessions {
            if ration.awaited_bytes > 0 {
                self.serve_again(session, shard_state);
            }
        }
    }

    pub fn take_ration_requests(&mut self, requests: &mut Vec<RationRequest>) {
        for session in self.rations.requesting.drain(..) {
            if let Some(ration) = self.rations.sessions.get_mut(&session) {
                ration.is_requesting = false;
                requests.push(RationRequest {
                    session,
                    awaited_bytes: ration.awaited_bytes,
                });
            }
        }
    }

    /// Replaces the ration of a session that has made a request.
    pub fn grant_ration(&mut self, session: SessionId, bytes: u64, shard_state: &ShardState) {
        let ration = self.rations.sessions.get_mut(&session);
        if ration.is_some_and(|ration| ration.grant(bytes)) {
            self.serve_again(session, shard_state);
        }
    }

    fn serve_again(&mut self, session: SessionId, shard_state: &ShardState) {
        self.continue_answers(session);
        let Some(state) = self.sessions.get(&session) else {
            return;
        };
        let has_gets = |id: &_| (self.queues.get(id)).is_some_and(|it| !it.pending_gets.is_empty());
        for queue in Vec::from_iter(state.holds.iter().copied().filter(has_gets)) {
            self.mark_dirty(queue, shard_state);
        }
        self.list_consumers(session, shard_state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_messages_do_not_spend_the_grant_for_a_large_one() {
        let (session, large) = (SessionId(1), 1 << 20);
        let mut rations = DeliveryRations {
            rationing: Some(Rationing {
                bytes_max: FIRST_RATION_BYTES,
                may_overdraw: false,
            }),
            ..DeliveryRations::default()
        };
        assert!(!rations.take(session, large));
        assert!(rations.sessions.get_mut(&session).unwrap().grant(large));
        assert!(rations.take(session, 100));
        assert!(rations.take(session, large));
        assert!(!rations.take(session, large));
    }
}
