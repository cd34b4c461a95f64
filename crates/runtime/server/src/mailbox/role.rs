//! What the node does in its cluster, and why a query gets no answer.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The reactor sets it. Other threads read it without asking the event loop.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NodeRole {
    /// The node is in no cluster.
    Single,
    /// The node has `[cluster]`, but is no member. The text says why, as a sentence for operators.
    Waits(String),
    /// A member that does not lead. `leader` is a name: `host:port`.
    Follows {
        leader: Option<String>,
    },
    /// Its lead has begun, but only a handle of [`ControlHandle::for_server`] may use it yet.
    ///
    /// [`ControlHandle::for_server`]: super::ControlHandle::for_server
    Prepares,
    Leads,
}

/// Why a query has no answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LoopEnded {
    Stopping,
    /// The query needs a lead, and the node has this role.
    NotLeading(NodeRole),
    /// The lead in which the request began has ended. What it had changed may or may not be committed.
    LeadEnded {
        leader: Option<String>,
    },
    /// A front end has panicked in this query, or recently in one of its kind.
    CausedPanic,
}

/// Shared by the mailbox and its handles.
pub(super) struct SharedRole(Mutex<RoleState>);

pub(super) struct RoleState {
    pub role: NodeRole,
    /// The number of the present lead or, between two, of the next one.
    pub lead: u64,
    pub is_stopping: bool,
}

/// The leads that a handle may use.
#[derive(Clone, Copy, Default)]
pub(super) struct LeadClaim {
    /// `None`: whichever there is.
    pub lead: Option<u64>,
    /// Also one that is being set up.
    pub is_server: bool,
}

impl NodeRole {
    /// Whether it answers clients and operators.
    pub fn serves(&self) -> bool {
        matches!(self, NodeRole::Single | NodeRole::Leads)
    }

    pub(super) fn has_lead(&self) -> bool {
        self.serves() || *self == NodeRole::Prepares
    }

    /// The other node that leads, if this one knows it.
    pub fn leader(&self) -> Option<&str> {
        match self {
            NodeRole::Follows { leader } => leader.as_deref(),
            NodeRole::Single | NodeRole::Waits(_) | NodeRole::Prepares | NodeRole::Leads => None,
        }
    }
}

impl SharedRole {
    pub fn new() -> SharedRole {
        SharedRole(Mutex::new(RoleState {
            role: NodeRole::Single,
            lead: 0,
            is_stopping: false,
        }))
    }

    pub fn lock(&self) -> MutexGuard<'_, RoleState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RoleState {
    /// Returns the number of the lead that a query may use.
    pub fn admit(&self, claim: LeadClaim) -> Result<u64, LoopEnded> {
        if self.is_stopping || claim.lead.is_some_and(|lead| lead != self.lead) {
            Err(self.interruption())
        } else if self.role.serves() || (claim.is_server && self.role.has_lead()) {
            Ok(self.lead)
        } else {
            Err(LoopEnded::NotLeading(self.role.clone()))
        }
    }

    /// Why something that had begun does not go on.
    pub fn interruption(&self) -> LoopEnded {
        match self.is_stopping {
            true => LoopEnded::Stopping,
            false => LoopEnded::LeadEnded {
                leader: self.role.leader().map(str::to_owned),
            },
        }
    }
}

impl fmt::Display for LoopEnded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LoopEnded::Stopping => f.write_str("the server is stopping"),
            LoopEnded::CausedPanic => f.write_str(
                "such a request has caused a panic of a front end, and is refused for a while; see the log",
            ),
            LoopEnded::NotLeading(NodeRole::Waits(why)) => {
                write!(f, "this node is no member of a cluster: {why}")
            }
            LoopEnded::NotLeading(NodeRole::Follows {
                leader: Some(leader),
            }) => {
                write!(f, "this node does not lead; the leader is {leader}")
            }
            LoopEnded::NotLeading(NodeRole::Follows { leader: None }) => {
                f.write_str("this node does not lead, and knows no leader")
            }
            LoopEnded::NotLeading(NodeRole::Single | NodeRole::Prepares | NodeRole::Leads) => {
                f.write_str("this node is about to lead; try again")
            }
            LoopEnded::LeadEnded { leader } => {
                f.write_str("this node has ceased to lead during the request, so a change may or may not be made")?;
                leader
                    .iter()
                    .try_for_each(|leader| write!(f, "; the leader is {leader}"))
            }
        }
    }
}

impl std::error::Error for LoopEnded {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_runs_only_in_the_lead_that_it_may_use() {
        let follows = NodeRole::Follows {
            leader: Some("b:25672".into()),
        };
        let ended = |leader: Option<&str>| LoopEnded::LeadEnded {
            leader: leader.map(String::from),
        };
        for (role, lead, is_server, expected) in [
            (NodeRole::Single, None, false, Ok(7)),
            (NodeRole::Leads, Some(7), false, Ok(7)),
            (NodeRole::Leads, Some(6), true, Err(ended(None))),
            (NodeRole::Prepares, None, true, Ok(7)),
            (
                NodeRole::Prepares,
                None,
                false,
                Err(LoopEnded::NotLeading(NodeRole::Prepares)),
            ),
            (
                follows.clone(),
                None,
                true,
                Err(LoopEnded::NotLeading(follows.clone())),
            ),
            (follows.clone(), Some(6), false, Err(ended(Some("b:25672")))),
        ] {
            let state = RoleState {
                role,
                lead: 7,
                is_stopping: false,
            };
            assert_eq!(state.admit(LeadClaim { lead, is_server }), expected);
        }
    }
}
