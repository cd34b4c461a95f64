//! The types of JSON bodies.
//!
//! Every type implements [`Json`](crate::json::Json): read it with [`from_slice`], write it with
//! [`to_vec`]. Reading follows Java: missing and null members get their default, unknown members
//! are ignored. A set is a list whose order has no meaning.

mod acl;
mod client;
mod consume;
mod group;
mod grpc;
mod lite;
mod offset;
mod register;
mod replicas;
mod route;
mod stats;
mod topic;

pub use crate::json::{from_slice, to_standard_vec, to_vec};
pub use acl::{AclEntryInfo, AclInfo, AclPolicyInfo, AclUserInfo, PlainAccount, PlainAccounts};
pub use client::{
    CheckClientBody, Connection, ConsumeFromWhere, ConsumeType, ConsumerConnection, ConsumerData,
    ConsumerIdList, ExpressionType, HeartbeatData, LockBatchBody, LockBatchResponse, MessageModel,
    ProducerConnection, ProducerData, ProducerInfo, ProducerTable, SubscriptionData,
};
pub use consume::{
    AssignmentMode, BatchAck, BatchAckBody, ConsumeMessageDirectlyResult, ConsumeResult,
    MessageQueueAssignment, MessageRequestModes, QueryAssignmentBody, QueryAssignmentResponse,
    QuerySubscriptionResponse, SetMessageRequestModeBody,
};
pub use group::{
    CustomizedRetryPolicy, DeletedGroups, ExponentialRetryPolicy, GroupList, GroupReadability,
    GroupRetryPolicy, GroupRetryPolicyType, SubscriptionGroupConfig, SubscriptionGroupList,
    SubscriptionGroupWrapper,
};
pub use grpc::{GrpcDescription, GrpcRunningInfo};
pub use lite::{
    LITE_TOPIC_BYTES_MAX, LiteOffsetOption, LiteSubscription, LiteSubscriptions, group_attribute,
    lite_topic_fault,
};
pub use offset::{
    ConsumerOffsets, ConsumerStatusBody, CorrectionOffsets, DelayOffsets, ResetOffsetBody,
    ResetOffsetBodyForC, ResetOffsetOfQueue,
};
pub use register::{
    RegisterBody, RegisterError, deflate_register, inflate_register, register_checksum,
};
pub use replicas::{
    BrokerReplicasInfo, ElectMasterBody, HaClientInfo, HaConnectionInfo, HaRuntimeInfo,
    ReplicaIdentity, ReplicasInfo,
};
pub use route::{BrokerData, ClusterInfo, MemberGroup, MemberGroupBody, QueueData, TopicRouteData};
pub use stats::{
    BrokerStatsData, BrokerStatsItem, ConsumeQueueData, ConsumeStats, ConsumeStatsList,
    ConsumeTimeSpan, ConsumeTimeSpans, OffsetWrapper, QueryConsumeQueueResponse, TopicOffset,
    TopicStatsTable,
};
pub use topic::{
    DataVersion, KvTable, MessageQueue, TopicConfig, TopicConfigAndMapping, TopicConfigList,
    TopicFilterType, TopicList, Unmodelled,
};
