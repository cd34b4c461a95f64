//! Requests and answers at the control socket, in JSON, each on one line.
//!
//! ```text
//! → {"list":{"what":"queues","sort":"-ready","limit":10}}
//! ← {"row":{"name":"orders","ready":3,…}}
//! ← {"done":{"total":1}}
//! ```

use std::collections::BTreeMap;

use config::SecretKey;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::object_request::{BindingChange, GroupReset, NewExchange, TopicDeclaration};
use crate::affiliation::AffiliationCommand;
use crate::bridge::BridgeChange;
use crate::cluster::ClusterCommand;
use crate::message_hash::HashRequest;
use crate::message_request::{
    ExplainRequest, FindRequest, FollowRequest, PeekRequest, ScheduledRequest, ScheduledSelection,
    SelectedMessages, SendRequest, StoredRow,
};
use crate::missing::MissingObject;
use crate::mqtt::{MqttDeletion, MqttQuery};
use crate::replay::{HistoryQuery, ReplayChange};
use crate::streams::{StreamChange, StreamQuery};

/// A server of 0.6.0 tells the exact kinds of errors only to a client that sends this: as a line of its own at the
/// socket, or as a parameter with the value `true` by HTTP. Later servers answer the line, and always tell the kinds.
pub const ERROR_KINDS: &str = "error_kinds";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ControlRequest {
    Status,
    /// Returns the name and the role of the node, without asking the event loop.
    Node,
    List(ListRequest),
    Show {
        object: ShownObject,
        #[serde(default = "default_vhost")]
        vhost: String,
        /// For a connection, the id in the list of connections.
        name: String,
    },
    /// Whether this is the password of the user. Refused if not.
    CheckPassword {
        user: String,
        password: ClearPassword,
    },
    /// Tries a login. Returns its steps and its rights, also if it is refused.
    CheckLogin(crate::login_check::LoginCheckRequest),
    /// Returns a row for each line of the log, and the number of the next one.
    ReadLog {
        /// Skip the lines before this number. The server remembers only the last ones.
        #[serde(default)]
        from: u64,
    },
    /// Returns a row for each of the last changes: who made them, and when. The oldest is the first.
    /// The result names the nodes whose changes are missing.
    ReadAudit,
    /// Returns the changes that this node has recorded. Members ask each other.
    OwnAudit {
        /// Only those in these virtual hosts.
        vhost_ids: Option<Vec<u64>>,
    },
    /// Returns a row for each of ActiveMQ's MBeans that matches.
    ReadMbeans(crate::mbeans::MbeanQuery),
    /// Returns a row for each queue, exchange and topic, with what the user may do with it.
    Rights {
        #[serde(default = "default_vhost")]
        vhost: String,
        user: String,
        /// Only objects whose name contains this text.
        #[serde(default)]
        name: Option<String>,
    },
    /// Returns the queues and exchanges to which a policy would apply if it were set, and what would be
    /// lost.
    PreviewPolicy {
        #[serde(default = "default_vhost")]
        vhost: String,
        operator: bool,
        policy: PolicyChange,
    },
    /// Returns the same for the deletion of a policy.
    PreviewPolicyDeletion {
        #[serde(default = "default_vhost")]
        vhost: String,
        operator: bool,
        name: String,
    },
    Change(ChangeRequest),
    /// Returns what is wrong, with what to do about it.
    Diagnose,
    /// Returns what the disks of all nodes hold, and the largest owners.
    Disk,
    /// Returns what the disk of this node holds. Members ask each other.
    OwnDisk,
    /// Returns what damage has cost this node, as far as no operator has acknowledged it.
    Damage,
    /// Returns who holds the memory of each node.
    Memory,
    /// Returns who holds the memory of this node. Members ask each other.
    OwnMemory,
    /// Returns the limits that clients have met at this node. Members ask each other.
    OwnLimits,
    /// Returns the clients' addresses, by the ids of their connections. A follower asks the leader.
    ClientAddresses {
        ids: Vec<String>,
    },
    /// What [`ChangeRequest::FreeTable`] would do.
    PreviewTableFreeing {
        table: String,
        user: String,
    },
    /// Returns where a message would go, and why not elsewhere.
    Explain(ExplainRequest),
    /// Returns the first messages that match. They stay as they are.
    Peek(PeekRequest),
    /// Counts the messages that a move or a deletion would meet, and returns the bound that leaves later ones out.
    Count(SelectedMessages),
    /// Returns the hashes of the next messages of a partition.
    HashMessages(HashRequest),
    /// Stores delayed messages of the source of a migration.
    CopyDelayed(crate::delayed_copy::DelayedCopies),
    /// Returns the state of a migration that drains RocketMQ's masters.
    Drain,
    /// Returns messages that match, with their queues and topics.
    Find(FindRequest),
    /// Returns what has happened to messages.
    Timelines(crate::timeline::TimelineRequest),
    /// Returns what one node knows of that.
    TimelinePart(crate::timeline::TimelinePart),
    /// Returns messages that are not due yet, the earliest first.
    Scheduled(ScheduledRequest),
    /// Starts to copy messages while they pass. Returns the number of this tap.
    OpenTap(FollowRequest),
    /// Returns what has passed since the last reading. A tap ends if it is not read for 10 s.
    ReadTap {
        tap: u64,
        /// Longer bodies are cut.
        body_bytes_max: usize,
    },
    Tail(crate::live::TailRequest),
    Receive(crate::live::ReceiveRequest),
    /// Returns the numbers of dead letters by queue, origin and reason.
    DeadLetters {
        /// Default: all.
        #[serde(default)]
        vhost: Option<String>,
    },
    /// Returns the definitions of a virtual host, or of everything.
    ExportDefinitions {
        #[serde(default)]
        vhost: Option<String>,
    },
    /// Creates what is missing. Returns rows for the objects that are not as defined.
    ImportDefinitions {
        /// The virtual host of objects that name none.
        #[serde(default)]
        vhost: Option<String>,
        definitions: Value,
    },
    /// Makes the server match the definitions. Returns a row for each step of the plan.
    ApplyDefinitions {
        /// The only virtual host of the definitions.
        #[serde(default)]
        vhost: Option<String>,
        definitions: Value,
        #[serde(default)]
        options: crate::definitions_plan::ApplyOptions,
    },
    Mqtt(MqttQuery),
    Stream(StreamQuery),
    /// About the settled messages of a queue.
    History(HistoryQuery),
    Backup(BackupRequest),
    Restore(crate::restore::RestoreRequest),
    /// For a migration between two Troikas.
    Handover(crate::handover::HandoverRequest),
    Cluster(ClusterCommand),
    Affiliation(AffiliationCommand),
    /// Returns the same rows without changing anything, and others for what would be changed.
    PreviewDefinitions {
        #[serde(default)]
        vhost: Option<String>,
        definitions: Value,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ChangeRequest {
    /// Creates a virtual host, or changes the fields that are given.
    SetVhost(VhostChange),
    /// Deletes a virtual host with everything in it.
    DeleteVhost {
        name: String,
    },
    /// Replaces all limits. Their names are RabbitMQ's.
    SetVhostLimits {
        #[serde(default = "default_vhost")]
        vhost: String,
        limits: Map<String, Value>,
    },
    /// Changes the limits that are given. A negative number is no limit, and `null` removes one.
    ChangeVhostLimits {
        #[serde(default = "default_vhost")]
        vhost: String,
        limits: Map<String, Value>,
    },
    /// Creates or replaces a policy.
    SetPolicy {
        #[serde(default = "default_vhost")]
        vhost: String,
        /// Its limits hold whatever users declare.
        operator: bool,
        policy: PolicyChange,
    },
    DeletePolicy {
        #[serde(default = "default_vhost")]
        vhost: String,
        operator: bool,
        name: String,
    },
    /// Creates a user. Refused if the user exists.
    AddUser(UserChange),
    /// Changes the fields that are given. Refused if the user does not exist.
    ChangeUser(UserChange),
    /// Creates many users, or gives them new passwords.
    SetUsers(UserList),
    /// Changes the limits of a user that are given. Their names are RabbitMQ's.
    SetUserLimits {
        user: String,
        limits: Map<String, Value>,
    },
    /// Deletes a user with its permissions, and closes its connections.
    DeleteUser {
        name: String,
    },
    /// Lets a user enter a virtual host, with these permissions.
    SetPermission(PermissionChange),
    /// Closes a virtual host to a user. Topic permissions stay.
    DeletePermission {
        #[serde(default = "default_vhost")]
        vhost: String,
        user: String,
    },
    /// Restricts the routing keys that a user may use with an exchange.
    SetTopicPermission(TopicPermissionChange),
    DeleteTopicPermission {
        #[serde(default = "default_vhost")]
        vhost: String,
        user: String,
        /// Default: those of all exchanges.
        #[serde(default)]
        exchange: Option<String>,
    },
    /// Creates a durable queue.
    DeclareQueue {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
        /// As AMQP clients give them, such as `x-max-length`.
        #[serde(default)]
        arguments: Map<String, Value>,
    },
    DeleteQueue {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
        /// Refuse if the queue has consumers.
        if_unused: bool,
        /// Refuse if the queue has ready messages.
        if_empty: bool,
    },
    PurgeQueue {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
    },
    /// Holds back the deliveries of a queue, or lets them go on.
    PauseQueue {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
        paused: bool,
    },
    /// Holds back the deliveries to a consumer group, or lets them go on.
    PauseGroup {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
        paused: bool,
    },
    /// Sends a message to an exchange or topic.
    Send(SendRequest),
    /// Sends a copy of a stored message to the exchange and with the key of the original.
    SendAgain(StoredRow),
    /// Moves messages to the end of another queue.
    MoveMessages {
        messages: SelectedMessages,
        to: String,
    },
    /// Moves dead letters back to the queues in which they were dead-lettered last.
    RetryMessages(SelectedMessages),
    DeleteMessages(SelectedMessages),
    CancelScheduled(ScheduledSelection),
    DeleteMqtt(MqttDeletion),
    Stream(StreamChange),
    Replay(ReplayChange),
    DeclareExchange(NewExchange),
    DeleteExchange {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
        /// Refuse if the exchange has bindings.
        if_unused: bool,
        /// Delete it although it holds delayed messages, which are lost.
        #[serde(default)]
        discard_delayed: bool,
    },
    Bind(BindingChange),
    Unbind(BindingChange),
    DeclareTopic(TopicDeclaration),
    DeleteTopic {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
        /// Refuse if the topic has bindings, or connected consumers.
        if_unused: bool,
    },
    /// Creates a RocketMQ group, or changes how often its messages are retried.
    DeclareGroup {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
        /// Default: as many as it has; 16 for a new group.
        #[serde(default)]
        retries: Option<u32>,
        /// Whether its gRPC consumers get the messages of a queue in order. Default: unchanged; not for a new group.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ordered: Option<bool>,
    },
    /// Deletes a RocketMQ group with its offsets.
    DeleteGroup {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
        /// Refuse if the group has connected members.
        if_unused: bool,
    },
    /// Sets from where a group reads on.
    ResetGroup(GroupReset),
    /// Stores a value under a name, for all virtual hosts.
    SetParameter {
        name: String,
        value: ParameterValue,
    },
    DeleteParameter {
        name: String,
    },
    /// Replaces or deletes the state of a migration that drains RocketMQ's masters.
    SetDrain(Option<crate::drain::DrainState>),
    /// Starts what waits since a restore with a hold.
    ReleaseHold,
    /// Changes a shovel, an upstream or a network connector.
    Bridge(BridgeChange),
    /// Commits a prepared XA transaction in place of its transaction manager.
    CommitTransaction {
        xid: String,
    },
    RollBackTransaction {
        xid: String,
    },
    /// Removes the entries of a user, who need not exist, from a table that all users share.
    FreeTable {
        table: String,
        user: String,
    },
    /// Ends the alarm about what damage has cost this node. Returns that.
    AcknowledgeDamage,
    /// Changes a limit of the alarms until the next start.
    SetAlarmLimit {
        resource: AlarmResource,
        /// Of used memory, or of free disk space.
        bytes: u64,
    },
    /// Raises an alarm until the next start, whatever is measured, or ends that.
    ForceAlarm {
        resource: AlarmResource,
        is_raised: bool,
    },
    /// Accepts no more connections until the next start.
    SuspendListeners,
    ResumeListeners,
    /// Reads this node's lists of RabbitMQ's plugins again, and closes or opens their ports.
    ApplyPlugins,
    /// Closes the connections of all clients that have dialled this node, also those that it relays.
    CloseClients {
        /// For the clients and the log.
        reason: String,
    },
    /// Limits the channels of each new AMQP connection until the next start.
    SetChannelMax {
        /// 0 for no limit.
        channels: u16,
    },
    /// Changes the level of the log until the next start, or until the configuration is loaded again.
    SetLogLevel {
        /// As in the configuration.
        level: String,
    },
    /// Starts or stops to copy all messages of AMQP clients to `amq.rabbitmq.trace`.
    Trace {
        #[serde(default = "default_vhost")]
        vhost: String,
        is_on: bool,
    },
    CloseConnection {
        /// As in the list of connections.
        id: String,
        /// For the client and the log.
        reason: String,
    },
}

pub(super) fn default_vhost() -> String {
    crate::names::DEFAULT_VHOST.to_owned()
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum BackupRequest {
    /// Returns a row for each file, and the `id` of the backup.
    Begin,
    /// The same, also on a member of a cluster that may lack what was confirmed.
    BeginForced,
    /// The files are still being copied. Refused if the backup has ended.
    Extend {
        id: u64,
    },
    /// Extends the backup, and lets the server delete its first `files`, which are copied.
    Release {
        id: u64,
        files: usize,
    },
    /// The file at this place of the list is damaged. A single node examines it, and writes a checkpoint.
    Damaged {
        id: u64,
        place: usize,
    },
    End {
        id: u64,
    },
    /// A backup of this node is complete and verified. The leader stores the time.
    Completed,
}

/// The resource that an alarm is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum AlarmResource {
    Memory,
    Disk,
}

impl AlarmResource {
    pub fn name(self) -> &'static str {
        match self {
            AlarmResource::Memory => "memory",
            AlarmResource::Disk => "disk",
        }
    }
}

/// A policy to set. A field that is missing keeps the value of the present policy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PolicyChange {
    pub name: String,
    pub pattern: String,
    /// Default of a new policy: all.
    #[serde(rename = "apply-to")]
    pub apply_to: Option<String>,
    pub definition: Map<String, Value>,
    /// Default of a new policy: 0.
    pub priority: Option<i64>,
}

/// What to change of a virtual host.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct VhostChange {
    pub name: String,
    pub description: Option<String>,
    pub tags: Option<Vec<String>>,
    /// Whether it cannot be deleted.
    pub protected: Option<bool>,
    /// A negative number ends the limit.
    pub max_connections: Option<i64>,
    /// A negative number ends the limit.
    pub max_queues: Option<i64>,
    /// A negative number ends the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_stored_bytes: Option<i64>,
    /// In messages per second. A negative number ends the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_publish_rate: Option<i64>,
    /// In bytes per second. A negative number ends the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_publish_bytes_rate: Option<i64>,
    /// The type of queues that are declared without one: classic, quorum or stream.
    pub default_queue_type: Option<String>,
}

/// Users that differ only in their names and passwords.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserList {
    /// The hash for each user name, in the form of [`NewPassword::Hash`].
    pub password_hashes: BTreeMap<String, HashedPassword>,
    /// Users that exist are changed. Without it, such a user refuses the whole list.
    #[serde(default)]
    pub renew: bool,
    pub tags: Option<Vec<String>>,
    /// The virtual host of both permissions.
    #[serde(default = "default_vhost")]
    pub vhost: String,
    /// The patterns for configure, write and read.
    pub permission: Option<[String; 3]>,
    /// An exchange, and the patterns for write and read.
    pub topic_permission: Option<[String; 3]>,
}

/// What to set of a user.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct UserChange {
    pub name: String,
    /// A new user without a password cannot log in with one.
    pub password: Option<NewPassword>,
    /// The key for the signatures of RocketMQ clients. With an empty one, none is accepted.
    pub secret_key: Option<SecretKey>,
    pub tags: Option<Vec<String>>,
    /// The virtual host of the user's clients that name none. An empty name removes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<String>,
    /// A negative number ends the limit.
    pub max_connections: Option<i64>,
    /// A negative number ends the limit.
    pub max_channels: Option<i64>,
    /// In messages per second. A negative number ends the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_publish_rate: Option<i64>,
    /// In bytes per second. A negative number ends the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_publish_bytes_rate: Option<i64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NewPassword {
    Clear(ClearPassword),
    /// As `troika hash-password` prints it.
    Hash(HashedPassword),
    /// The salt and the SHA-256 hash in Base64, as `rabbitmqctl hash_password` prints it.
    RabbitmqHash(HashedPassword),
    /// No password is accepted.
    None,
}

/// A password must not be printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClearPassword(pub String);

impl std::fmt::Debug for ClearPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("…")
    }
}

/// Applications can store secrets in parameters.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ParameterValue(pub Value);

impl std::fmt::Debug for ParameterValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("…")
    }
}

/// A password can be guessed from its hash, so it must not be printed either.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HashedPassword(pub String);

impl std::fmt::Debug for HashedPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("…")
    }
}

/// Regular expressions that match anywhere in the name of a resource. An empty one matches nothing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PermissionChange {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    pub user: String,
    pub configure: String,
    pub write: String,
    pub read: String,
}

/// Regular expressions that match anywhere in a routing key. They may contain `{username}` and
/// `{vhost}`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicPermissionChange {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    pub user: String,
    pub exchange: String,
    pub write: String,
    pub read: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListRequest {
    pub what: ListedObjects,
    /// Only objects of this virtual host. Default: `/`; for connections, channels, consumers and
    /// permissions all.
    #[serde(default)]
    pub vhost: Option<String>,
    /// Only objects whose name contains this text. Connections and consumers have several names.
    #[serde(default)]
    pub name: Option<String>,
    /// The field to sort by; descending with a `-` in front. Default: the natural order.
    #[serde(default)]
    pub sort: Option<String>,
    /// Skip this many rows.
    #[serde(default)]
    pub offset: usize,
    /// Default: all.
    #[serde(default)]
    pub limit: Option<usize>,
    #[serde(default)]
    pub fields: FieldNames,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ListedObjects {
    Queues,
    Exchanges,
    Bindings,
    Topics,
    Groups,
    Connections,
    Channels,
    Consumers,
    Vhosts,
    Policies,
    OperatorPolicies,
    Users,
    /// What each user may do in each virtual host that it may enter.
    Permissions,
    TopicPermissions,
    Parameters,
    /// Shovels, upstreams and network connectors, by default of all virtual hosts.
    Bridges,
    /// Prepared XA transactions.
    Transactions,
    /// Tables that all users share.
    Tables,
    MqttSessions,
    MqttSubscriptions,
    RetainedMessages,
    /// Of the stream protocol.
    StreamPublishers,
    StreamConsumers,
    StreamGroups,
    /// The configuration in use, and the place where each key is set.
    Settings,
    /// Of the server and of authorities.
    Certificates,
}

/// The names and values of the fields of rows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FieldNames {
    #[default]
    Troika,
    /// As in the HTTP API and `rabbitmqctl`.
    Rabbitmq,
}

impl ListRequest {
    /// Whether an object with these names is requested.
    pub fn matches(&self, names: &[&str]) -> bool {
        let wanted = self.name.as_deref();
        wanted.is_none_or(|wanted| names.iter().any(|name| name.contains(wanted)))
    }

    /// All objects in their natural order.
    pub fn all(what: ListedObjects) -> ListRequest {
        ListRequest {
            what,
            vhost: None,
            name: None,
            sort: None,
            offset: 0,
            limit: None,
            fields: FieldNames::default(),
        }
    }
}

/// An object that has details.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ShownObject {
    Queue,
    Exchange,
    Topic,
    Group,
    Connection,
}

impl ShownObject {
    pub fn name(self) -> &'static str {
        match self {
            ShownObject::Queue => "queue",
            ShownObject::Exchange => "exchange",
            ShownObject::Topic => "topic",
            ShownObject::Group => "group",
            ShownObject::Connection => "connection",
        }
    }
}

/// One line of an answer. `Row` can repeat; all others end the answer.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AnswerLine {
    Row(Value),
    Done(Value),
    Refused(String),
    /// An object that the request names does not exist.
    NotFound(MissingObject),
    /// The request is wrong, whatever the state of the server is.
    Invalid(String),
    /// `Refused`, because the name is taken.
    Exists(String),
    /// `Refused`, because the object is protected from deletion.
    Protected(String),
}
