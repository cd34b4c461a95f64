//! The takes that have found messages, and wait until their sessions may get them. They have leased nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::PendingTake;
use crate::id::{Millis, SessionId, Token};

#[derive(Debug, Default)]
pub(super) struct HeldTakes {
    /// By session and serial number, each with its deadline.
    takes: BTreeMap<(SessionId, u64), (Millis, PendingTake)>,
    deadlines: BTreeSet<(Millis, SessionId, u64)>,
}

impl HeldTakes {
    pub fn insert(&mut self, take: PendingTake, until: Millis) {
        self.deadlines.insert((until, take.session, take.serial));
        self.takes
            .insert((take.session, take.serial), (until, take));
    }

    fn remove(&mut self, session: SessionId, serial: u64) -> Option<PendingTake> {
        let (until, take) = self.takes.remove(&(session, serial))?;
        self.deadlines.remove(&(until, session, serial));
        Some(take)
    }

    fn of_session(&self, session: SessionId) -> impl Iterator<Item = &PendingTake> {
        let takes = self.takes.range((session, 0)..=(session, u64::MAX));
        takes.map(|(_, (_, take))| take)
    }

    /// The oldest take of a session.
    pub fn pop(&mut self, session: SessionId) -> Option<PendingTake> {
        let serial = self.of_session(session).next()?.serial;
        self.remove(session, serial)
    }

    pub fn cancel(&mut self, session: SessionId, token: Token) -> Option<PendingTake> {
        let serial = self
            .of_session(session)
            .find(|it| it.token == token)?
            .serial;
        self.remove(session, serial)
    }

    pub fn deadline(&self) -> Option<Millis> {
        self.deadlines.first().map(|(until, ..)| *until)
    }

    pub fn pop_overdue(&mut self, now: Millis) -> Option<PendingTake> {
        let &(until, session, serial) = self.deadlines.first()?;
        (until <= now).then(|| self.remove(session, serial))?
    }
}
