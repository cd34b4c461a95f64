//! Each user's share of the requests that wait in a table of the broker, which knows no users.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::{SessionId, Token};
use broker::shared_table::TableUsage;
use broker::user_shares::UserShares;

#[derive(Debug, Default)]
pub struct RequestShares {
    /// By token.
    requests: BTreeMap<u64, (SessionId, Arc<str>)>,
    shares: UserShares,
}

impl RequestShares {
    pub fn has_room(&self, user: &str, share_max: usize) -> bool {
        self.shares.has_room(user, 1, share_max)
    }

    pub fn usage(&self, share_max: usize) -> TableUsage {
        self.shares.usage(share_max)
    }

    pub fn take(&mut self, token: Token, session: SessionId, user: Arc<str>) {
        self.shares.take(&user, 1);
        self.requests.insert(token.0, (session, user));
    }

    /// The broker has answered a request, which need not be a counted one.
    #[inline]
    pub fn release(&mut self, token: Token) {
        if !self.requests.is_empty()
            && let Some((_, user)) = self.requests.remove(&token.0)
        {
            self.shares.release(&user, 1);
        }
    }

    /// Releases the requests of a closed connection.
    pub fn close(&mut self, closed: SessionId) {
        self.requests.retain(|_, (session, user)| {
            if *session == closed {
                self.shares.release(user, 1);
            }
            *session != closed
        });
    }
}
