//! Names who has met a [limit](crate::limits_met).

use super::Topology;
use crate::id::SessionId;
use crate::limits_met::{Limit, LimitedParty, LimitsMet};
use crate::refusal::Refusal;

impl Topology {
    #[inline]
    pub fn limits_met(&self) -> &LimitsMet {
        &self.limits_met
    }

    /// Counts and logs that a session has met a limit.
    #[cold]
    pub fn limit_met(&self, session: SessionId, limit: Limit) {
        self.limits_met.note(limit, self.party_of(session));
    }

    /// Counts and logs a refusal, if a limit has caused it.
    #[cold]
    pub fn refused(&self, session: SessionId, refusal: &Refusal) {
        let Some(limit) = refusal.limit() else {
            return;
        };
        let mut party = self.party_of(session);
        if let Refusal::QueueFull { name } | Refusal::NamespaceFull { name, .. } = refusal {
            party = party.about(name);
        }
        self.limits_met.note(limit, party);
    }

    /// A session has a user and a namespace once its client has logged in.
    pub fn party_of(&self, session: SessionId) -> LimitedParty {
        let holder = self.memory().of_session(session);
        LimitedParty {
            session: Some(session),
            user: holder.as_ref().map(|it| it.user().clone()),
            namespace: holder.map(|it| it.namespace()),
            subject: None,
        }
    }
}
