//! Checks that the messages which a prepared branch acknowledges stay hidden. What it sends is in an
//! open group, which nobody may see.

use std::fmt::Debug;

use super::queues::QueueJudge;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum BranchHold {
    /// The branch may be prepared or not.
    Possible,
    /// No consumer may get the message, whatever happens to the server.
    Certain,
}

impl<Q: Copy + Ord + Debug> QueueJudge<Q> {
    pub fn prepare_requested(&mut self, takes: &[(Q, u64)]) {
        self.requested += 1;
        self.hold(takes, BranchHold::Possible);
    }

    pub fn prepared(&mut self, takes: &[(Q, u64)]) {
        self.answered += 1;
        self.hold(takes, BranchHold::Certain);
    }

    /// The messages return behind later ones.
    pub fn abort_requested(&mut self, takes: &[(Q, u64)]) {
        self.requested += 1;
        self.hold(takes, BranchHold::Possible);
        for key in takes {
            self.copy(*key).may_be_reordered = true;
        }
    }

    pub fn branch_ended(&mut self, takes: &[(Q, u64)]) {
        for key in takes {
            self.in_branches.remove(key);
        }
    }

    fn hold(&mut self, takes: &[(Q, u64)], hold: BranchHold) {
        self.in_branches
            .extend(takes.iter().map(|key| (*key, hold)));
    }
}
