//! Reports the groups with connected members.

use std::ops::Bound;

use gateway::report::{GroupMemberReport, GroupReport, SubscriptionReport};
use remoting::Version;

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
            .map(|(session, client)| GroupMemberReport {
                session: *session,
                client_id: client.id.clone(),
                language: client.language.name(),
                release: release(client.version),
            })
            .collect(),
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
