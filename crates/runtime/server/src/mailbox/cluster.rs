//! Requests about the cluster. The reactor takes them from the mailbox, and may answer in a later turn.

use std::sync::mpsc::{self, SyncSender};

use api::cluster::ClusterStatus;
use config::ServerConfig;

use super::{ControlHandle, LoopEnded, MailboxLetter};

/// Names have the form of [`config::NodeAddress`].
#[derive(Clone, PartialEq, Debug)]
pub enum ClusterRequest {
    Status,
    /// Removes a member.
    Forget(String),
    /// Hands the lead over to a member.
    Lead(String),
    /// Makes these members the voters, and all others with data learners.
    SwitchSites(Vec<String>),
    /// Is refused if that would be, and changes nothing.
    CheckSites(Vec<String>),
    /// Makes the shared settings of this node's file those of the cluster.
    ApplyConfig,
    /// This node has read its file again. The settings that are its own are applied already.
    Reloaded(Box<ServerConfig>),
}

impl ClusterRequest {
    /// On a node that does not lead, the mailbox refuses these itself.
    pub(super) fn needs_lead(&self) -> bool {
        match self {
            ClusterRequest::Forget(_)
            | ClusterRequest::Lead(_)
            | ClusterRequest::SwitchSites(_)
            | ClusterRequest::CheckSites(_)
            | ClusterRequest::ApplyConfig => true,
            ClusterRequest::Status | ClusterRequest::Reloaded(_) => false,
        }
    }
}

#[derive(Debug)]
pub enum ClusterAnswer {
    Status(Box<ClusterStatus>),
    Done,
    /// The reason, for the operator.
    Refused(String),
}

/// A thread that waits for the answer to a [`ClusterRequest`]. If this is dropped, it is told that the lead has ended.
pub struct ClusterReply(pub(super) SyncSender<Result<ClusterAnswer, LoopEnded>>);

impl ClusterReply {
    pub fn send(self, answer: ClusterAnswer) {
        // Fails only if the asking thread has ended.
        let _ = self.0.send(Ok(answer));
    }
}

impl ControlHandle {
    /// Sends a request and waits for the answer. A single node refuses all.
    pub fn cluster(&self, request: ClusterRequest) -> Result<ClusterAnswer, LoopEnded> {
        if self.role() == super::NodeRole::Single {
            let text = "this server is in no cluster: its configuration has no [cluster]";
            return Ok(ClusterAnswer::Refused(text.to_owned()));
        }
        let claim = request.needs_lead().then_some(self.claim);
        let (reply, answer) = mpsc::sync_channel(1);
        self.send(claim, MailboxLetter::Cluster(request, ClusterReply(reply)))?;
        let mut answer = answer.recv().map_err(|_| self.interruption())??;
        if let ClusterAnswer::Status(status) = &mut answer {
            status.next_failure = status.assess_next_failure();
            status.assess();
        }
        Ok(answer)
    }

    /// `None` on a single node.
    pub fn cluster_status(&self) -> Result<Option<ClusterStatus>, LoopEnded> {
        Ok(match self.cluster(ClusterRequest::Status)? {
            ClusterAnswer::Status(status) => Some(*status),
            ClusterAnswer::Done | ClusterAnswer::Refused(_) => None,
        })
    }
}
