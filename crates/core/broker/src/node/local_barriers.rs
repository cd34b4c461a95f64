//! The barriers of a node that serves reads. They wait until its [local cursors](super::local_cursors) are durable,
//! which the caller of the node sees to.

use crate::event::{CommandAnswer, Event};
use crate::id::{SessionId, Token};
use crate::refusal::Refusal;

type LocalBarrier = (SessionId, Token);

#[derive(Default)]
pub(super) struct LocalBarriers {
    /// The version of the cursors that is durable.
    stored: Option<u64>,
    /// The version that is being stored, and the barriers that it answers.
    storing: Option<(u64, Vec<LocalBarrier>)>,
    waiting: Vec<LocalBarrier>,
    /// The last cursor was refused. A barrier of its session reports that.
    pub refused: Option<(SessionId, Refusal)>,
}

impl LocalBarriers {
    /// Returns the answer if the barrier need not wait. `version` is that of the cursors now.
    pub fn add(
        &mut self,
        session: SessionId,
        token: Token,
        version: u64,
    ) -> Option<Result<CommandAnswer, Refusal>> {
        if let Some((_, refusal)) = self.refused.take_if(|(of, _)| *of == session) {
            return Some(Err(refusal));
        }
        if self.stored == Some(version) {
            return Some(Ok(CommandAnswer::Done));
        }
        self.waiting.push((session, token));
        None
    }

    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn end_session(&mut self, session: SessionId) {
        self.waiting.retain(|(of, _)| *of != session);
    }

    /// Returns whether this version must be stored. If so, [`LocalBarriers::end_storing`] must follow.
    pub fn begin_storing(&mut self, version: u64) -> bool {
        let is_due = self.stored != Some(version) || self.has_waiting();
        if is_due {
            self.storing = Some((version, std::mem::take(&mut self.waiting)));
        }
        is_due
    }

    pub fn end_storing(&mut self, result: &Result<(), Refusal>, events: &mut Vec<Event>) {
        let Some((version, barriers)) = self.storing.take() else {
            return;
        };
        if result.is_ok() {
            self.stored = Some(version);
        }
        events.extend(barriers.into_iter().map(|(session, token)| Event::Done {
            session,
            token,
            result: result.clone().map(|()| CommandAnswer::Done),
        }));
    }
}
