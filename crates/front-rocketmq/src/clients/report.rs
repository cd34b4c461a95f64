//! Reports the groups with connected members.

use std::ops::Bound;

use gateway::report::{GroupReport, SubscriptionReport};

use super::{ConsumerGroupInfo, GroupSubscription, RocketmqClients, once_each};
use crate::consume::selection::is_of_tags;

impl RocketmqClients {
    /// Sorted by name, after `last`.
    pub fn reports(&self, last: Option<&str>) -> impl Iterator<Item = GroupReport> + '_ {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let groups = self.consumers.range::<str, _>((from, Bound::Unbounded));
        groups.map(|(name, group)| report(name, group))
    }
}

fn report(name: &str, group: &ConsumerGroupInfo) -> GroupReport {
    let members = once_each(&group.members);
    let subscriptions = group.subscriptions.iter();
    GroupReport {
        name: name.into(),
        members: members
            .map(|(session, c)| (*session, c.id.clone()))
            .collect(),
        is_broadcasting: group.is_broadcasting(),
        subscriptions: subscriptions
            .map(|(topic, one)| subscription(topic, one))
            .collect(),
    }
}

fn subscription(topic: &str, subscription: &GroupSubscription) -> SubscriptionReport {
    let data = &subscription.data;
    SubscriptionReport {
        topic: topic.into(),
        expression: data.sub_string.as_str().into(),
        is_sql: !is_of_tags(data.expression_type.as_deref()),
    }
}
