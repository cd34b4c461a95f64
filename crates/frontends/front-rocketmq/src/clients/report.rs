//! Reports the groups with connected members.

use std::collections::BTreeMap;
use std::ops::Bound;

use broker::id::{NamespaceId, SessionId};
use gateway::report::{GroupMemberReport, GroupName, GroupReport, SubscriptionReport};
use remoting::Version;
use remoting::body::ConsumeType;

use super::{ConsumerGroupInfo, GroupSubscription, RocketmqClient, RocketmqClients, once_each};
use crate::consume::selection::is_of_tags;
use crate::vhost_keys::VhostKeys;

impl RocketmqClients {
    /// The consumer groups of one virtual host or of all, after `last`.
    pub fn reports(
        &self,
        keys: VhostKeys,
        only: Option<NamespaceId>,
        last: Option<&GroupName>,
    ) -> impl Iterator<Item = GroupReport> {
        let groups = after(&self.consumers, keys, last);
        let groups =
            groups.filter(move |((namespace, _), _)| only.is_none_or(|it| it == *namespace));
        groups.map(|(name, group)| report(name, group))
    }

    /// The producer groups of all virtual hosts, after `last`.
    pub fn producer_reports(
        &self,
        keys: VhostKeys,
        last: Option<&GroupName>,
    ) -> impl Iterator<Item = GroupReport> {
        after(&self.producers, keys, last).map(|((namespace, name), members)| GroupReport {
            namespace,
            name: name.into(),
            members: member_reports(members),
            is_broadcasting: false,
            consume_mode: None,
            subscriptions: Vec::new(),
        })
    }
}

fn after<'t, T>(
    groups: &'t BTreeMap<Box<str>, T>,
    keys: VhostKeys,
    last: Option<&GroupName>,
) -> impl Iterator<Item = ((NamespaceId, &'t str), &'t T)> + use<'t, T> {
    let last = last.map(|(namespace, name)| keys.key(*namespace, name));
    let from = last.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
    let groups = groups.range::<str, _>((from, Bound::Unbounded));
    groups.map(move |(key, group)| (keys.split(key), group))
}

fn member_reports(members: &BTreeMap<SessionId, RocketmqClient>) -> Vec<GroupMemberReport> {
    let reports = once_each(members).map(|(session, client)| GroupMemberReport {
        session: *session,
        client_id: client.id.clone(),
        language: client.language.name(),
        release: release(client.version),
    });
    reports.collect()
}

fn report((namespace, name): (NamespaceId, &str), group: &ConsumerGroupInfo) -> GroupReport {
    let subscriptions = group.subscriptions.iter();
    GroupReport {
        namespace,
        name: name.into(),
        members: member_reports(&group.members),
        consume_mode: group.consume_type.map(|it| match it {
            ConsumeType::Actively => "pull",
            ConsumeType::Passively => "push",
            ConsumeType::Pop => "pop",
        }),
        is_broadcasting: group.is_broadcasting(),
        subscriptions: subscriptions
            .map(|(topic, one)| subscription(topic, one))
            .collect(),
    }
}

/// From 4.0.0 on, RocketMQ numbers ten minor versions of ten patches, each with a snapshot before it.
fn release(version: Version) -> Option<[u8; 3]> {
    const SNAPSHOT_OF_4: i32 = 212;
    let is_numbered = version.0 >= SNAPSHOT_OF_4 && version < Version::HIGHER;
    let digits = is_numbered.then(|| 400 + (version.0 - SNAPSHOT_OF_4) / 2)?;
    Some([digits / 100, digits / 10 % 10, digits % 10].map(|digit| digit as u8))
}

fn subscription(topic: &str, subscription: &GroupSubscription) -> SubscriptionReport {
    let data = &subscription.data;
    SubscriptionReport {
        topic: topic.into(),
        expression: data.sub_string.as_str().into(),
        is_sql: !is_of_tags(data.expression_type.as_deref()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_is_the_one_that_tools_name() {
        for version in (Version::V4_1_0.0..Version::HIGHER.0).map(Version) {
            let [major, minor, patch] = release(version).unwrap();
            let name = format!("V{major}_{minor}_{patch}");
            assert_eq!(version.name().unwrap_or(&name), name);
        }
        assert_eq!([Version(0), Version::HIGHER].map(release), [None; 2]);
    }
}
