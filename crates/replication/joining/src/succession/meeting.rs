//! Asks other nodes how their cluster is related to this one.

use cluster::Membership;

use super::Lineage;
use crate::error::{JoinError, JoinObstacle};
use crate::inquiry::{JoinConnection, ask_all};
use crate::joiner::{JoinSettings, Joiner};
use crate::message::{JoinAnswer, JoinRequest, UNKNOWN_KIND};

/// What another node is to a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClusterMeeting {
    /// It is silent, or in no other cluster.
    Harmless,
    /// This member's cluster must yield to the node's.
    Successor,
    /// The node yields when it asks.
    Predecessor,
    /// Its cluster is unrelated, or its program knows no take-over.
    Stranger,
}

/// A node's cluster, and the lineage of that. `None`: its program knows no take-over.
pub(crate) fn ask_lineage(
    settings: &JoinSettings,
    name: &str,
) -> Result<Option<(u128, Lineage)>, JoinObstacle> {
    let mut connection = JoinConnection::dial(settings, name)?;
    match connection.exchange(&JoinRequest::Lineage)? {
        JoinAnswer::Lineage { cluster, lineage } => Ok(Some((cluster, lineage))),
        JoinAnswer::Refused(why) if why == UNKNOWN_KIND.to_string() => Ok(None),
        JoinAnswer::Refused(why) => Err(JoinObstacle::Passing(format!("{name} refuses: {why}"))),
        _ => Err(connection.unexpected()),
    }
}

impl Joiner {
    /// Asks the node `name`, for a member of `cluster`. It may take a request's time-out.
    pub fn relation(&self, cluster: u128, name: &str) -> ClusterMeeting {
        let (other, theirs) = match ask_lineage(&self.settings, name) {
            Ok(Some((other, theirs))) if other != cluster => (other, theirs),
            Ok(None) => return ClusterMeeting::Stranger,
            Ok(Some(_)) | Err(_) => return ClusterMeeting::Harmless,
        };
        let ours = Lineage::read(&*self.settings.disk, cluster);
        match (
            ours.yields_to(cluster, &theirs),
            theirs.yields_to(other, &ours),
        ) {
            (Some(_), _) => ClusterMeeting::Successor,
            (None, Some(_)) => ClusterMeeting::Predecessor,
            (None, None) => ClusterMeeting::Stranger,
        }
    }

    /// Succeeds if no node knows a leader of these members, and none has taken over from them. A leader that has lost
    /// its data, and is empty or in a new cluster, is no obstacle.
    pub fn require_silent_leader(&self, members: &Membership) -> Result<(), JoinError> {
        let mut settings = self.settings.clone();
        let names = members.members.iter().map(|member| member.name.clone());
        settings.nodes.extend(names);
        for node in ask_all(&settings) {
            let Some(view) = node.view() else {
                continue;
            };
            let leader = view.leader.clone().filter(|name| *name != settings.name);
            if view.cluster == members.cluster {
                // A follower's word is enough: this node may be cut off from the leader alone.
                leader.map_or(Ok(()), |leader| Err(JoinError::StillLed { leader }))?;
            } else if self.relation(members.cluster, &node.name) == ClusterMeeting::Successor {
                return Err(JoinError::TakenOver { by: node.name });
            }
        }
        Ok(())
    }
}
