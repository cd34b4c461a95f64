//! How long a follower keeps its trunks to a leader that it does not hear.
//!
//! Who leads is decided within about 2T. Whose clients are dead is another question: a leader that was only paused or
//! cut off for a while goes on with the same sessions. So the trunks stay until the term changes, or the absence has
//! lasted too long.

use std::time::Duration;

use crate::nodes::cluster_node::{RelayProspect, RelayTarget};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClusterTimeouts {
    /// T.
    pub election: Duration,
    /// How long a member keeps its clients without contact to a leader.
    pub absence: Duration,
}

impl ClusterTimeouts {
    /// After an absence, a trunk needs some time to get its new link.
    pub(crate) fn trunk_silence(self) -> Duration {
        self.absence + 2 * self.election
    }
}

#[derive(Default)]
pub(crate) struct FollowedLead {
    lead: Option<RelayTarget>,
    silent_since: Option<Duration>,
}

impl FollowedLead {
    /// `prospect` is `None` if this node serves. If the lead has just ended, returns since when it was silent.
    pub fn update(
        &mut self,
        prospect: Option<RelayProspect>,
        term: u64,
        timeouts: ClusterTimeouts,
        now: Duration,
    ) -> Option<Duration> {
        let (lead, since) = (self.lead, *self.silent_since.get_or_insert(now));
        match prospect {
            Some(RelayProspect::Election)
                if lead.is_some_and(|it| it.term == term) && now < since + timeouts.absence => {}
            Some(RelayProspect::Leader(next)) => {
                (self.lead, self.silent_since) = (Some(next), None)
            }
            Some(RelayProspect::Election | RelayProspect::Nobody) | None => self.lead = None,
        }
        (lead.is_some() && lead != self.lead).then_some(since)
    }
}
