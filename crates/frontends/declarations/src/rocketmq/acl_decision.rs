//! What the entries of a user say about a request.
//!
//! An entry that allows is for RocketMQ clients only: `Topic:*` must not open the exchanges of AMQP. One
//! that denies holds in all protocols, which can bind and publish to topics.

use std::net::IpAddr;

use broker::topology::{
    AccessRule, Action, RuledKind, RuledOperation, RuledRequest, TopologyScope, UserSpec,
};
use remoting::RequestCode;

use crate::resource::Resource;
use crate::rocketmq::topic::{self, TopicLookup};

/// The operations of which a request needs one.
pub fn operations_of(code: Option<RequestCode>, action: Action) -> &'static [RuledOperation] {
    use RequestCode as Code;
    use RuledOperation::{Consume, Create, Delete, Inspect, Publish, Update};
    match (action, code) {
        (Action::Write, _) => &[Publish],
        // As in Apache, the requests that create a topic or group also change it.
        (
            Action::Configure,
            Some(
                Code::UpdateAndCreateTopic
                | Code::UpdateAndCreateTopicList
                | Code::UpdateAndCreateSubscriptionGroup
                | Code::UpdateAndCreateSubscriptionGroupList,
            ),
        ) => &[Create],
        (
            Action::Configure,
            Some(
                Code::DeleteTopicInBroker
                | Code::DeleteTopicInNameServer
                | Code::DeleteTopicInBrokerList
                | Code::DeleteSubscriptionGroup
                | Code::DeleteSubscriptionGroupList,
            ),
        ) => &[Delete],
        (Action::Configure, _) => &[Update],
        (
            Action::Read,
            Some(
                Code::UpdateConsumerOffset
                | Code::InvokeBrokerToResetOffset
                | Code::CloneGroupOffset,
            ),
        ) => &[Consume, Update],
        (
            Action::Read,
            Some(
                Code::QueryMessage
                | Code::ViewMessageById
                | Code::QueryConsumerOffset
                | Code::SearchOffsetByTimestamp
                | Code::GetMaxOffset
                | Code::GetMinOffset
                | Code::GetEarliestMsgStoreTime
                | Code::GetConsumerListByGroup
                | Code::GetConsumerConnectionList
                | Code::GetConsumerRunningInfo
                | Code::InvokeBrokerToGetConsumerStatus
                | Code::GetTopicStatsInfo
                | Code::GetConsumeStats
                | Code::GetBrokerConsumeStats
                | Code::ViewBrokerStatsData
                | Code::QueryTopicConsumeByWho
                | Code::QueryTopicsByConsumer
                | Code::QuerySubscriptionByConsumer
                | Code::QueryConsumeTimeSpan
                | Code::QueryConsumeQueue,
            ),
        ) => &[Consume, Inspect],
        (Action::Read, _) => &[Consume],
    }
}

/// Whether ACL 1.0 lets every account make this request, which only shows names, settings or figures.
///
/// It does not check some other requests either, such as batches, POP, messages by id and resets of offsets. Those keep
/// their checks here, because they would undo a `DENY`.
pub fn is_open_to_accounts(code: RequestCode) -> bool {
    use RequestCode as Code;
    matches!(
        code,
        Code::GetRouteInfoByTopic
            | Code::GetAllTopicListFromNameServer
            | Code::GetTopicsByCluster
            | Code::GetUnitTopicList
            | Code::GetHasUnitSubTopicList
            | Code::GetHasUnitSubUnunitTopicList
            | Code::GetKvConfig
            | Code::GetKvListByNamespace
            | Code::GetAllTopicConfig
            | Code::GetTopicConfig
            | Code::GetAllSubscriptionGroupConfig
            | Code::QueryConsumerOffset
            | Code::GetAllConsumerOffset
            | Code::QueryCorrectionOffset
            | Code::SearchOffsetByTimestamp
            | Code::GetMaxOffset
            | Code::GetMinOffset
            | Code::GetEarliestMsgStoreTime
            | Code::GetConsumerConnectionList
            | Code::GetProducerConnectionList
            | Code::GetAllProducerInfo
            | Code::GetConsumerRunningInfo
            | Code::InvokeBrokerToGetConsumerStatus
            | Code::GetTopicStatsInfo
            | Code::GetConsumeStats
            | Code::GetBrokerConsumeStats
            | Code::ViewBrokerStatsData
            | Code::QueryTopicConsumeByWho
            | Code::QueryTopicsByConsumer
            | Code::QuerySubscriptionByConsumer
            | Code::QueryConsumeTimeSpan
            | Code::QueryConsumeQueue
    )
}

/// What the patterns of a permission must permit. The topics for retries and dead letters belong to
/// their group.
pub fn by_patterns(action: Action, resource: Resource<'_>) -> (Action, Resource<'_>) {
    let Resource::Address(name) = resource else {
        return (action, resource);
    };
    match (topic::group_of(name), action) {
        (None, _) => (action, resource),
        (Some(group), Action::Configure) => (action, Resource::Group(group)),
        (Some(group), Action::Write | Action::Read) => (Action::Read, Resource::Group(group)),
    }
}

/// The rule that decides. As in Apache, a retry topic counts as its group, and a topic of dead letters
/// as a topic.
pub fn decide<'r>(
    rules: &'r [AccessRule],
    user: &str,
    operations: &[RuledOperation],
    resource: Resource<'_>,
    source: Option<IpAddr>,
    names: TopologyScope<'_>,
) -> Option<&'r AccessRule> {
    let (kind, name, operations) = match resource {
        Resource::Queue(_) => return None,
        Resource::Group(name) => (RuledKind::Group, name, operations),
        Resource::Address(name) => match (name.strip_prefix(topic::RETRY_PREFIX), operations) {
            (None, _) => (RuledKind::Address, name, operations),
            (Some(group), [RuledOperation::Publish]) => {
                (RuledKind::Group, group, &[RuledOperation::Consume][..])
            }
            (Some(group), _) => (RuledKind::Group, group, operations),
        },
    };
    let user = names.topology().user(user);
    let request = RuledRequest {
        kind,
        name,
        operations,
        source,
        is_administrator: user.is_some_and(|user| is_administrator(user)),
    };
    request.deciding(rules)
}

/// Like [`denies`], for an address that may be an exchange.
pub fn denies_topic(names: TopologyScope<'_>, user: &str, action: Action, name: &str) -> bool {
    matches!(topic::find(names, name), TopicLookup::Topic(..))
        && denies(names, user, action, Resource::Address(name))
}

/// Whether an entry denies this with a topic or group, to a user of another protocol.
pub fn denies(
    names: TopologyScope<'_>,
    user: &str,
    action: Action,
    resource: Resource<'_>,
) -> bool {
    ruled(names, user, action, resource) == Some(false)
}

/// What the entries say about a topic, for a RocketMQ client at any address. `None`: the patterns decide.
pub fn ruled_topic(
    names: TopologyScope<'_>,
    user: &str,
    action: Action,
    name: &str,
) -> Option<bool> {
    ruled(names, user, action, Resource::Address(name))
}

fn ruled(
    names: TopologyScope<'_>,
    user: &str,
    action: Action,
    resource: Resource<'_>,
) -> Option<bool> {
    use RuledOperation::{Consume, Create, Delete, Publish, Update};
    let needed: &[RuledOperation] = match action {
        Action::Write => &[Publish],
        Action::Read => &[Consume],
        Action::Configure => &[Create, Update, Delete],
    };
    let mut decision = Some(true);
    for one in needed {
        match decide(
            names.access(user).rules(),
            user,
            &[*one],
            resource,
            None,
            names,
        ) {
            Some(rule) if rule.allows => {}
            Some(_) => return Some(false),
            None => decision = None,
        }
    }
    decision
}

/// The tag of users who may operate the server.
pub const ADMINISTRATOR: &str = "administrator";
pub fn is_administrator(user: &UserSpec) -> bool {
    !user.is_disabled && has_tag(user)
}

pub fn has_tag(user: &UserSpec) -> bool {
    user.tags.iter().any(|tag| **tag == *ADMINISTRATOR)
}
