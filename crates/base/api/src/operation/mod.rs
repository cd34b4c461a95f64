//! Describes each request once: where it runs, and for a change also its object and its verb.
//!
//! ```text
//! by_broker("purge queue", queue(vhost, name)).keeps("purged")
//!
//! forwarding   a follower passes the request to the leader
//! both logs    purge queue "orders" in "/"
//! command      purged the queue "orders"
//! --json       the row of "orders" in the list of queues
//! ```
//!
//! [`ControlRequest::place`] has the requests that are no [`ChangeRequest`], and [`ChangeRequest::operation`] has the
//! changes. Neither has a `_` arm, so a new request does not compile until it is described. `control` executes it.
//!
//! [`ChangeRequest`]: crate::request::ChangeRequest
//! [`ChangeRequest::operation`]: crate::request::ChangeRequest::operation

mod change;
mod object;

pub use change::{ChangeReporter, ChangedRow, Operation};
pub use object::{ObjectRow, OperationObject, named};

use crate::affiliation::AffiliationCommand;
use crate::cluster::ClusterCommand;
use crate::request::{BackupRequest, ControlRequest, ListedObjects};
use crate::timeline::TimelinePart;

/// Which node of a cluster executes a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RequestPlace {
    /// The leader, within one lead. Another member forwards it.
    Leader,
    /// The node that is asked, in any role. Over HTTP, a leader must have checked the user, except for a take-over.
    Node,
    /// The node that is asked, even for a user whom no leader has checked. The request must only read the state of
    /// that node.
    NodeWithoutLeader,
}

impl ControlRequest {
    pub fn place(&self) -> RequestPlace {
        match self {
            Self::Change(change) => change.operation().place,
            Self::List(list) => list.what.place(),
            Self::Status
            | Self::Node
            | Self::Affiliation(AffiliationCommand::Show)
            | Self::Cluster(ClusterCommand::Status)
            | Self::Diagnose
            | Self::Damage
            | Self::Disk
            | Self::Memory
            | Self::ReadLog { .. }
            | Self::ReadAudit => RequestPlace::NodeWithoutLeader,
            Self::Backup(BackupRequest::Completed) => RequestPlace::Leader,
            // A follower refuses `ApplyConfig`: the operator may mean its file, or the leader's.
            Self::Cluster(ClusterCommand::ApplyConfig | ClusterCommand::TakeOver { .. })
            | Self::Affiliation(_)
            | Self::Backup(_)
            | Self::OwnAudit { .. }
            | Self::OwnDisk
            | Self::OwnMemory
            | Self::OwnLimits
            | Self::Timelines(_)
            | Self::TimelinePart(TimelinePart::Recorded { .. }) => RequestPlace::Node,
            Self::Cluster(ClusterCommand::Forget { .. } | ClusterCommand::Lead { .. })
            | Self::Cluster(ClusterCommand::SwitchSites { .. })
            | Self::TimelinePart(TimelinePart::Stored(_))
            | Self::Show { .. }
            | Self::ClientAddresses { .. }
            | Self::Restore(_)
            | Self::Handover(_)
            | Self::CheckPassword { .. }
            | Self::CheckLogin(_)
            | Self::ReadMbeans(_)
            | Self::Rights { .. }
            | Self::PreviewPolicy { .. }
            | Self::PreviewPolicyDeletion { .. }
            | Self::PreviewTableFreeing { .. }
            | Self::Explain(_)
            | Self::Mqtt(_)
            | Self::Stream(_)
            | Self::History(_)
            | Self::Peek(_)
            | Self::Count(_)
            | Self::HashMessages(_)
            | Self::CopyDelayed(_)
            | Self::Drain
            | Self::Find(_)
            | Self::Scheduled(_)
            | Self::Tail(_)
            | Self::Receive(_)
            | Self::OpenTap(_)
            | Self::ReadTap { .. }
            | Self::DeadLetters { .. }
            | Self::ExportDefinitions { .. }
            | Self::ImportDefinitions { .. }
            | Self::ApplyDefinitions { .. }
            | Self::PreviewDefinitions { .. } => RequestPlace::Leader,
        }
    }
}

impl ListedObjects {
    /// Whether the list has the objects of one virtual host, even if its request names none.
    pub fn covers_one_vhost(self) -> bool {
        match self {
            Self::Queues
            | Self::Exchanges
            | Self::Bindings
            | Self::Topics
            | Self::Groups
            | Self::Policies
            | Self::OperatorPolicies
            | Self::MqttSessions
            | Self::MqttSubscriptions
            | Self::RetainedMessages
            | Self::StreamPublishers
            | Self::StreamConsumers
            | Self::StreamGroups => true,
            Self::Connections
            | Self::Channels
            | Self::Consumers
            | Self::Vhosts
            | Self::Users
            | Self::Permissions
            | Self::TopicPermissions
            | Self::Bridges
            | Self::Transactions
            | Self::Tables
            | Self::Parameters
            | Self::Settings
            | Self::Certificates => false,
        }
    }

    fn place(self) -> RequestPlace {
        match self {
            Self::Settings | Self::Certificates => RequestPlace::NodeWithoutLeader,
            Self::Queues
            | Self::Exchanges
            | Self::Bindings
            | Self::Topics
            | Self::Groups
            | Self::Connections
            | Self::Channels
            | Self::Consumers
            | Self::Vhosts
            | Self::Policies
            | Self::OperatorPolicies
            | Self::Users
            | Self::Permissions
            | Self::TopicPermissions
            | Self::Bridges
            | Self::Transactions
            | Self::Tables
            | Self::MqttSessions
            | Self::MqttSubscriptions
            | Self::RetainedMessages
            | Self::StreamPublishers
            | Self::StreamConsumers
            | Self::StreamGroups
            | Self::Parameters => RequestPlace::Leader,
        }
    }
}
