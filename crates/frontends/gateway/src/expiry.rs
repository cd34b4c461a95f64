//! Ends each connection whose user's grants expire or are revoked, whatever its protocol, even if it is idle.
//!
//! A connection is entered here when it enters its namespace. A front end that offers a renewal logs the client in
//! again ([`Context::begin_renewal`]), and passes the result to [`Context::renew`]. Other users cost nothing.

use std::collections::{BTreeMap, BTreeSet};

use broker::id::{Millis, SessionId};

use crate::access::{Credentials, Login, LoginLease, User};
use crate::frontend::{Context, Peer};
use crate::guard::Rights;

/// For the client and the log. RabbitMQ's words.
pub const EXPIRED: &str = "credential expired";

/// The times are those of the system's clock, as in a token.
#[derive(Default)]
pub struct Expiries {
    by_time: BTreeSet<(Millis, SessionId)>,
    by_session: BTreeMap<SessionId, Millis>,
    leases: BTreeMap<SessionId, LoginLease>,
}

impl Expiries {
    pub(crate) fn enter(&mut self, session: SessionId, user: &User) {
        self.leave(session);
        match user.lease() {
            // A reload has overtaken the login.
            Some(lease) if lease.is_revoked() => return self.set(session, Some(Millis(0))),
            Some(lease) => _ = self.leases.insert(session, lease.clone()),
            None => {}
        }
        self.set(session, user.expires());
    }

    pub(crate) fn leave(&mut self, session: SessionId) {
        self.leases.remove(&session);
        self.set(session, None);
    }

    /// Makes the connections with a revoked lease due, and returns their number.
    pub(crate) fn expire_revoked(&mut self) -> usize {
        let revoked = self.leases.extract_if(.., |_, lease| lease.is_revoked());
        let revoked = Vec::from_iter(revoked.map(|(session, _)| session));
        for session in &revoked {
            self.set(*session, Some(Millis(0)));
        }
        revoked.len()
    }

    fn set(&mut self, session: SessionId, expires: Option<Millis>) {
        if let Some(earlier) = self.by_session.remove(&session) {
            self.by_time.remove(&(earlier, session));
        }
        if let Some(expires) = expires {
            self.by_session.insert(session, expires);
            self.by_time.insert((expires, session));
        }
    }

    /// In the broker's time, which is `ahead_ms` ahead.
    pub(crate) fn deadline(&self, ahead_ms: u64) -> Option<Millis> {
        let (first, _) = self.by_time.first()?;
        Some(Millis(first.0.saturating_add(ahead_ms)))
    }

    pub(crate) fn take_due(&mut self, now: Millis, ahead_ms: u64) -> Option<SessionId> {
        self.deadline(ahead_ms).filter(|at| *at <= now)?;
        let (_, session) = self.by_time.pop_first()?;
        self.by_session.remove(&session);
        Some(session)
    }
}

impl Context<'_> {
    /// Checks the new token of an open connection. `None` if the user's grants do not expire: as in RabbitMQ, the token
    /// is not read then.
    pub fn begin_renewal(
        &self,
        session: SessionId,
        peer: &Peer,
        rights: &Rights,
        token: &[u8],
    ) -> Option<Login> {
        let user = rights.user().filter(|user| user.expires().is_some())?;
        let credentials = Credentials::Password {
            name: user.name(),
            password: token,
        };
        Some(self.access.log_in(session, peer, credentials))
    }

    /// Gives a connection the grants and the expiry of a later login. `false`, and no change, if that is another
    /// user's. The front end must then check again what the connection has been permitted.
    pub fn renew(&mut self, session: SessionId, rights: &mut Rights, user: User) -> bool {
        let is_same = rights.renew(user.clone());
        if is_same {
            self.expiries.enter(session, &user);
        }
        is_same
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_expiry_of_a_connection_counts() {
        let mut expiries = Expiries::default();
        for (session, at) in [(1, Some(10)), (2, Some(20)), (3, Some(5))] {
            expiries.set(SessionId(session), at.map(Millis));
        }
        expiries.set(SessionId(1), Some(Millis(30)));
        expiries.set(SessionId(3), None);
        assert_eq!(expiries.deadline(100), Some(Millis(120)));
        let due = [119, 120, 120, 130].map(|now| expiries.take_due(Millis(now), 100));
        assert_eq!(due, [None, Some(SessionId(2)), None, Some(SessionId(1))]);
        assert!(expiries.by_session.is_empty());
    }
}
