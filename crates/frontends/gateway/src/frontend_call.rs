//! Which front end runs, and for whom. After a panic, that tells the bug of a front end from one of the broker.

use broker::id::SessionId;

use crate::frontend::FrontendKind;

/// A call of a front end that has not returned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FrontendCall {
    pub frontend: FrontendKind,
    /// `None` if the call concerns all sessions.
    pub session: Option<SessionId>,
}

/// The sessions that have sent bytes in the current command batch.
#[derive(Clone, Copy, Default)]
pub(crate) enum BatchSenders {
    #[default]
    Nobody,
    One(SessionId),
    Several,
}

impl BatchSenders {
    #[inline]
    pub fn add(&mut self, session: SessionId) {
        *self = match *self {
            BatchSenders::Nobody => BatchSenders::One(session),
            BatchSenders::One(known) if known == session => return,
            BatchSenders::One(_) | BatchSenders::Several => BatchSenders::Several,
        };
    }

    /// The only sender, if it is a session of this front end.
    pub fn only_of(self, frontend: FrontendKind) -> Option<SessionId> {
        match self {
            BatchSenders::One(session) if FrontendKind::of_session(session) == Some(frontend) => {
                Some(session)
            }
            BatchSenders::Nobody | BatchSenders::One(_) | BatchSenders::Several => None,
        }
    }
}
