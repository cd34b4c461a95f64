//! Each user's share of the consumers, and of their queues. One short request can attach a consumer to thousands
//! of queues, so these pairs have a table of their own.

use std::sync::Arc;

use broker::user_shares::{ClaimedShares, ShareClaim};
use declarations::activemq::error::OpenwireError;

use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::limits::{ATTACHMENTS_MAX, USER_CONSUMERS_MAX, WILDCARD_QUEUES_MAX};

pub(crate) struct ConsumerShares {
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

fn no_room(what: &str, shares: &ClaimedShares, user: &str) -> OpenwireError {
    OpenwireError::limit(what, shares.share_of(user))
}

impl OpenwireConnection {
    fn share_user(&self) -> Arc<str> {
        self.client.user_name().cloned().unwrap_or_default()
    }

    pub fn claim_consumer(
        &self,
        scope: &OpenwireScope<'_, '_>,
    ) -> Result<ShareClaim, OpenwireError> {
        let (shares, user) = (&scope.shared.consumer_shares.consumers, self.share_user());
        shares
            .claim(&user)
            .ok_or_else(|| no_room("openwire-consumers-of-user", shares, &user))
    }

    /// # Errors
    /// A wildcard or composite consumer that has `attached` queues cannot have `added` more.
    pub fn check_wildcard_room(
        &self,
        (attached, added): (usize, usize),
        scope: &OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let (shares, user) = (
            &scope.shared.consumer_shares.wildcard_queues,
            self.share_user(),
        );
        if attached + added > ATTACHMENTS_MAX {
            Err(OpenwireError::limit(
                "openwire-queues-of-consumer",
                ATTACHMENTS_MAX,
            ))
        } else if !shares.has_room(&user, added) {
            Err(no_room("openwire-wildcard-queues-of-user", shares, &user))
        } else {
            Ok(())
        }
    }

    /// For one more queue of a wildcard or composite consumer that has `attached`.
    pub fn claim_wildcard_queue(
        &self,
        attached: usize,
        scope: &OpenwireScope<'_, '_>,
    ) -> Result<ShareClaim, OpenwireError> {
        self.check_wildcard_room((attached, 1), scope)?;
        let claim = scope
            .shared
            .consumer_shares
            .wildcard_queues
            .claim(&self.share_user());
        Ok(claim.expect("it has room"))
    }
}
