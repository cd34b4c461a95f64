//! The number of stored jobs of each user: a [shared table](crate::shared_table).
//!
//! Caveats: a job counts once it is stored, so a batch or a transaction can exceed the share, and so can the series
//! of a cron rule. Jobs without a sender, and those of deleted users, are not counted. Those of outside users
//! count against their own share only.

use std::sync::Arc;

use super::Node;
use crate::command_batch::Command;
use crate::id::{ShardId, Token};
use crate::schedule::{ANONYMOUS_SENDER, DelayedAction, DelayedSelection};
use crate::shard_state::HolderKey;
use crate::topology::is_outside_user;
use crate::user_shares::{UserShares, has_room};

impl Node {
    /// The number of stored jobs that a user has sent.
    pub fn jobs_of(&self, user: &str) -> u64 {
        let state = &self.shards[ShardId::LOG].state;
        state.held_by(HolderKey::of_sender(user))
    }

    /// Whether a user may send another job.
    pub fn has_room_for_job(&self, user: &str) -> bool {
        let (held, max) = (self.jobs_of(user) as usize, self.visible.limits().jobs);
        // This total includes the messages that addresses hold, but needs no look at each user.
        let total_max = self.shards[ShardId::LOG].state.held_by_all() as usize;
        has_room((held, total_max), 1, max)
            || !is_outside_user(user) && self.job_shares().has_room(user, 1, max)
    }

    pub(super) fn job_shares(&self) -> UserShares {
        // A fleet has many users, and no jobs.
        if self.shards[ShardId::LOG].state.held_by_all() == 0 {
            return UserShares::default();
        }
        let has_anonymous = self.visible.user(ANONYMOUS_SENDER).is_some();
        let anonymous = (!has_anonymous).then(|| Arc::from(ANONYMOUS_SENDER));
        let users = self.visible.users().map(|user| &user.name);
        let mut shares = UserShares::default();
        for user in users.chain(&anonymous) {
            shares.take(user, self.jobs_of(user) as usize);
        }
        shares
    }
}

/// Cancels all jobs of a user.
pub(super) fn cancellation(user: &str) -> Command {
    Command::ScanDelayed {
        token: Token(0),
        selection: Box::new(DelayedSelection {
            sender: Some(user.into()),
            ..DelayedSelection::default()
        }),
        action: Box::new(DelayedAction::Cancel),
    }
}
