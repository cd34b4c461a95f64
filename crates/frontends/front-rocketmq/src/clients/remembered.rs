//! Consumer groups as [soft state](crate::soft_state). Members return one after the other, and the first must not take
//! the queues of the others. Their pulls need the subscriptions before their next heartbeat.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::id::SessionId;
use gateway::clock::SteadyTime;
use remoting::body::{Connection, ConsumerConnection, SubscriptionData, from_slice, to_vec};

use super::{ConsumerGroupInfo, EXPIRY_MS, RocketmqClients};
use crate::soft_state::{SoftRecord, SoftTable, UnsavedNames};

/// A member that has not returned by then has lost its connections, and its queues go to the others.
const AWAITED_MS: u64 = 10_000;
/// The same if one of them pulls already. Clients before 5.0 send no heartbeat when they connect, but every 30 s.
const AWAITED_PULLING_MS: u64 = 40_000;

/// A group as the previous lead knew it.
#[derive(Debug)]
pub struct RememberedGroup {
    /// Without members.
    info: ConsumerGroupInfo,
    owner: Arc<str>,
    /// The client ids of its members, for as long as they are awaited.
    ids: BTreeSet<Box<str>>,
    /// Those of them that have not returned.
    absent: BTreeSet<Box<str>>,
    since: SteadyTime,
    awaited_ms: u64,
}

impl RememberedGroup {
    /// Notes a heartbeat. Returns whether the other members need not be notified, because nothing changes for them.
    pub fn is_return_of(&mut self, id: &str, wanted: Option<&[SubscriptionData]>) -> bool {
        self.absent.remove(id);
        let known = &self.info.subscriptions;
        let is_same = |wanted: &[SubscriptionData]| {
            wanted.len() == known.len() && wanted.iter().all(|it| known.contains_key(&*it.topic))
        };
        self.ids.contains(id) && wanted.is_none_or(is_same)
    }
}

impl RocketmqClients {
    /// The group whose subscriptions apply to pulls.
    #[inline]
    pub fn subscribed_group(&self, name: &str) -> Option<&ConsumerGroupInfo> {
        match self.consumers.get(name) {
            Some(group) if !group.subscriptions.is_empty() => Some(group),
            connected => self.remembered.get(name).map(|it| &it.info).or(connected),
        }
    }

    /// The client ids among which a group's queues are divided, sorted, so that every member gets the same order.
    pub fn member_ids(&self, name: &str) -> Option<Vec<String>> {
        let connected = self.consumers.get(name).into_iter();
        let connected = connected.flat_map(|group| group.members.values().map(|it| &it.id));
        let absent = self.remembered.get(name).into_iter();
        let ids = BTreeSet::from_iter(connected.chain(absent.flat_map(|group| &group.absent)));
        (!ids.is_empty()).then(|| ids.into_iter().map(|id| id.to_string()).collect())
    }

    /// A pull without a membership shows that an absent member is alive.
    #[inline]
    pub fn note_pull(&mut self, name: &str, session: SessionId) {
        if let Some(remembered) = self.remembered.get_mut(name)
            && (self.consumers.get(name)).is_none_or(|it| !it.members.contains_key(&session))
        {
            remembered.awaited_ms = AWAITED_PULLING_MS;
        }
    }

    /// The group has changed. If a member has left and comes back, that is a change, too.
    pub(super) fn forget_returned(&mut self, name: &str) {
        if let Some(group) = self.remembered.get_mut(name) {
            group.ids.retain(|id| group.absent.contains(id));
        }
    }

    pub(super) fn expire_remembered(&mut self, now: SteadyTime) {
        self.remembered.retain(|name, group| {
            let age_ms = now.since(group.since);
            if age_ms >= group.awaited_ms {
                group.ids.clear();
                if !std::mem::take(&mut group.absent).is_empty() {
                    self.changed.insert(name.clone());
                    self.unsaved.add(name);
                }
            }
            if age_ms > EXPIRY_MS {
                self.unsaved.add(name);
            }
            age_ms <= EXPIRY_MS
        });
    }
}

impl SoftTable for RocketmqClients {
    fn unsaved(&mut self) -> &mut UnsavedNames {
        &mut self.unsaved
    }

    fn record(&self, name: &str) -> Option<SoftRecord> {
        let group = self.subscribed_group(name)?;
        let owner = match self.consumers.get(name) {
            Some(connected) => {
                let user = connected.members.values().find_map(|it| it.user.as_ref());
                user.map(|user| Arc::clone(user.id())).unwrap_or_default()
            }
            None => Arc::clone(&self.remembered.get(name)?.owner),
        };
        let member = |client_id| Connection {
            client_id,
            ..Connection::default()
        };
        let subscriptions = group.subscriptions.iter();
        let stored = ConsumerConnection {
            connection_set: Vec::from_iter(self.member_ids(name).into_iter().flatten().map(member)),
            consume_from_where: group.from_where,
            consume_type: group.consume_type,
            message_model: group.model,
            subscription_table: subscriptions
                .map(|(topic, known)| (topic.to_string(), known.data.clone()))
                .collect(),
        };
        let text = String::from_utf8(to_vec(&stored)).ok()?;
        Some(SoftRecord { owner, text })
    }

    fn remember(&mut self, name: &str, record: SoftRecord, now: SteadyTime) -> Option<()> {
        let stored: ConsumerConnection = from_slice(record.text.as_bytes()).ok()?;
        let mut info = ConsumerGroupInfo {
            consume_type: stored.consume_type,
            model: stored.message_model,
            from_where: stored.consume_from_where,
            ..ConsumerGroupInfo::default()
        };
        info.subscribe(&Vec::from_iter(stored.subscription_table.into_values()));
        let members = stored.connection_set.into_iter();
        let ids = BTreeSet::from_iter(members.map(|it| it.client_id.into_boxed_str()));
        let group = RememberedGroup {
            info,
            owner: record.owner,
            absent: ids.clone(),
            ids,
            since: now,
            awaited_ms: AWAITED_MS,
        };
        self.remembered.insert(name.into(), group);
        Some(())
    }
}
