//! Each user's share of the consumers, and of their queues. One short request can attach a consumer to thousands
//! of queues, so these pairs have a table of their own.

use std::sync::Arc;

use broker::user_shares::{ClaimedShares, ShareClaim};
use declarations::activemq::error::OpenwireError;

use crate::limits::{ATTACHMENTS_MAX, USER_CONSUMERS_MAX, WILDCARD_QUEUES_MAX};

/// Clones share the tables.
#[derive(Clone)]
pub struct ConsumerShares {
    /// With the queues that bridges consume by name.
    pub consumers: ClaimedShares,
    /// The queues of wildcard and composite consumers.
    pub wildcard_queues: ClaimedShares,
}

impl Default for ConsumerShares {
    fn default() -> ConsumerShares {
        ConsumerShares {
            consumers: ClaimedShares::new(USER_CONSUMERS_MAX),
            wildcard_queues: ClaimedShares::new(WILDCARD_QUEUES_MAX),
        }
    }
}

fn no_room(what: &'static str, shares: &ClaimedShares, user: &str) -> OpenwireError {
    OpenwireError::limit(what, shares.share_of(user))
}

impl ConsumerShares {
    /// # Errors
    /// The user has its share of consumers.
    pub fn claim_consumer(&self, user: &Arc<str>) -> Result<ShareClaim, OpenwireError> {
        let claim = self.consumers.claim(user);
        claim.ok_or_else(|| no_room("openwire-consumers-of-user", &self.consumers, user))
    }

    /// # Errors
    /// A wildcard or composite consumer that has `attached` queues cannot have `added` more.
    pub fn check_wildcard_room(
        &self,
        user: &Arc<str>,
        attached: usize,
        added: usize,
    ) -> Result<(), OpenwireError> {
        let shares = &self.wildcard_queues;
        if attached + added > ATTACHMENTS_MAX {
            let what = "openwire-queues-of-consumer";
            Err(OpenwireError::limit(what, ATTACHMENTS_MAX))
        } else if !shares.has_room(user, added) {
            Err(no_room("openwire-wildcard-queues-of-user", shares, user))
        } else {
            Ok(())
        }
    }

    /// Claims one more queue for a wildcard or composite consumer that has `attached`.
    pub fn claim_wildcard_queue(
        &self,
        user: &Arc<str>,
        attached: usize,
    ) -> Result<ShareClaim, OpenwireError> {
        self.check_wildcard_room(user, attached, 1)?;
        Ok(self.wildcard_queues.claim(user).expect("the user has room"))
    }
}
