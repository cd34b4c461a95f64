//! Which node of a cluster executes a request.

use api::cluster::ClusterCommand;
use api::request::{BackupRequest, ChangeRequest, ControlRequest, ListedObjects};
use api::timeline::TimelinePart;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RequestPlace {
    /// The node that is asked, in any role.
    Node,
    /// The leader, within one lead. Another member forwards it.
    Leader,
}

impl RequestPlace {
    pub fn of(request: &ControlRequest) -> RequestPlace {
        match request {
            ControlRequest::Backup(BackupRequest::Completed) => RequestPlace::Leader,
            ControlRequest::Status
            | ControlRequest::Node
            | ControlRequest::Affiliation(_)
            | ControlRequest::Diagnose
            | ControlRequest::Damage
            | ControlRequest::Disk
            | ControlRequest::OwnDisk
            | ControlRequest::Memory
            | ControlRequest::OwnMemory
            | ControlRequest::OwnLimits
            | ControlRequest::ReadLog { .. }
            | ControlRequest::ReadAudit
            | ControlRequest::Backup(_) => RequestPlace::Node,
            ControlRequest::Timelines(_)
            | ControlRequest::TimelinePart(TimelinePart::Recorded { .. }) => RequestPlace::Node,
            ControlRequest::TimelinePart(TimelinePart::Stored(_)) => RequestPlace::Leader,
            ControlRequest::Cluster(command) => RequestPlace::of_command(command),
            ControlRequest::List(list) => RequestPlace::of_list(list.what),
            ControlRequest::Change(change) => RequestPlace::of_change(change),
            ControlRequest::Show { .. }
            | ControlRequest::ClientAddresses { .. }
            | ControlRequest::Restore(_)
            | ControlRequest::CheckPassword { .. }
            | ControlRequest::CheckLogin(_)
            | ControlRequest::ReadMbeans(_)
            | ControlRequest::Rights { .. }
            | ControlRequest::PreviewPolicy { .. }
            | ControlRequest::PreviewPolicyDeletion { .. }
            | ControlRequest::PreviewTableFreeing { .. }
            | ControlRequest::Explain(_)
            | ControlRequest::Mqtt(_)
            | ControlRequest::Stream(_)
            | ControlRequest::History(_)
            | ControlRequest::Peek(_)
            | ControlRequest::HashMessages(_)
            | ControlRequest::CopyDelayed(_)
            | ControlRequest::Find(_)
            | ControlRequest::Scheduled(_)
            | ControlRequest::Tail(_)
            | ControlRequest::Receive(_)
            | ControlRequest::OpenTap(_)
            | ControlRequest::ReadTap { .. }
            | ControlRequest::DeadLetters { .. }
            | ControlRequest::ExportDefinitions { .. }
            | ControlRequest::ImportDefinitions { .. }
            | ControlRequest::PreviewDefinitions { .. } => RequestPlace::Leader,
        }
    }

    fn of_command(command: &ClusterCommand) -> RequestPlace {
        match command {
            // A follower refuses `ApplyConfig`: the operator may mean its file, or the leader's.
            ClusterCommand::Status | ClusterCommand::ApplyConfig => RequestPlace::Node,
            ClusterCommand::TakeOver { .. } => RequestPlace::Node,
            ClusterCommand::Forget { .. }
            | ClusterCommand::Lead { .. }
            | ClusterCommand::SwitchSites { .. } => RequestPlace::Leader,
        }
    }

    fn of_list(objects: ListedObjects) -> RequestPlace {
        match objects {
            ListedObjects::Settings | ListedObjects::Certificates => RequestPlace::Node,
            ListedObjects::Queues
            | ListedObjects::Exchanges
            | ListedObjects::Bindings
            | ListedObjects::Topics
            | ListedObjects::Groups
            | ListedObjects::Connections
            | ListedObjects::Channels
            | ListedObjects::Consumers
            | ListedObjects::Vhosts
            | ListedObjects::Policies
            | ListedObjects::OperatorPolicies
            | ListedObjects::Users
            | ListedObjects::Permissions
            | ListedObjects::TopicPermissions
            | ListedObjects::Bridges
            | ListedObjects::Transactions
            | ListedObjects::Tables
            | ListedObjects::MqttSessions
            | ListedObjects::MqttSubscriptions
            | ListedObjects::RetainedMessages
            | ListedObjects::StreamPublishers
            | ListedObjects::StreamConsumers
            | ListedObjects::StreamGroups
            | ListedObjects::Parameters => RequestPlace::Leader,
        }
    }

    fn of_change(change: &ChangeRequest) -> RequestPlace {
        match change {
            ChangeRequest::SetAlarmLimit { .. }
            | ChangeRequest::ForceAlarm { .. }
            | ChangeRequest::AcknowledgeDamage
            | ChangeRequest::ApplyPlugins
            | ChangeRequest::SuspendListeners
            | ChangeRequest::ResumeListeners
            | ChangeRequest::CloseClients { .. }
            | ChangeRequest::SetLogLevel { .. } => RequestPlace::Node,
            // The leader negotiates with the clients of all nodes.
            ChangeRequest::SetChannelMax { .. }
            | ChangeRequest::SetVhost(_)
            | ChangeRequest::DeleteVhost { .. }
            | ChangeRequest::SetVhostLimits { .. }
            | ChangeRequest::ChangeVhostLimits { .. }
            | ChangeRequest::SetPolicy { .. }
            | ChangeRequest::DeletePolicy { .. }
            | ChangeRequest::AddUser(_)
            | ChangeRequest::ChangeUser(_)
            | ChangeRequest::SetUsers(_)
            | ChangeRequest::SetUserLimits { .. }
            | ChangeRequest::DeleteUser { .. }
            | ChangeRequest::SetPermission(_)
            | ChangeRequest::DeletePermission { .. }
            | ChangeRequest::SetTopicPermission(_)
            | ChangeRequest::DeleteTopicPermission { .. }
            | ChangeRequest::DeclareQueue { .. }
            | ChangeRequest::DeleteQueue { .. }
            | ChangeRequest::PurgeQueue { .. }
            | ChangeRequest::Send(_)
            | ChangeRequest::MoveMessages { .. }
            | ChangeRequest::RetryMessages(_)
            | ChangeRequest::DeleteMessages(_)
            | ChangeRequest::CancelScheduled(_)
            | ChangeRequest::DeleteMqtt(_)
            | ChangeRequest::Stream(_)
            | ChangeRequest::Replay(_)
            | ChangeRequest::DeclareExchange(_)
            | ChangeRequest::DeleteExchange { .. }
            | ChangeRequest::Bind(_)
            | ChangeRequest::Unbind(_)
            | ChangeRequest::DeclareTopic(_)
            | ChangeRequest::DeleteTopic { .. }
            | ChangeRequest::DeclareGroup { .. }
            | ChangeRequest::DeleteGroup { .. }
            | ChangeRequest::ResetGroup(_)
            | ChangeRequest::SetParameter { .. }
            | ChangeRequest::DeleteParameter { .. }
            | ChangeRequest::ReleaseHold
            | ChangeRequest::Bridge(_)
            | ChangeRequest::CommitTransaction { .. }
            | ChangeRequest::RollBackTransaction { .. }
            | ChangeRequest::FreeTable { .. }
            | ChangeRequest::Trace { .. }
            | ChangeRequest::CloseConnection { .. } => RequestPlace::Leader,
        }
    }
}
