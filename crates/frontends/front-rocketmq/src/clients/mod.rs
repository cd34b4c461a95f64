//! Connected producers and consumers by group, as of their last heartbeats. Until clients have
//! registered again, a new lead uses the groups that it has [`remembered`].

pub(crate) mod calls;
mod charges;
pub(crate) mod consumer_info;
pub(crate) mod heartbeat;
mod memberships;
mod remembered;
mod report;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use broker::id::SessionId;
use broker::memory::MemoryCharge;
use broker::work::WorkAccount;
use gateway::access::User;
use gateway::clock::SteadyTime;
use gateway::frontend::Context;
use remoting::body::{
    ConsumeFromWhere, ConsumeType, ConsumerData, HeartbeatData, MessageModel, SubscriptionData,
};
use remoting::{Language, Version};

use crate::consume::selection::Selection;
use crate::soft_state::UnsavedNames;
use crate::vhost_keys::VhostKey;
use memberships::Memberships;
use remembered::RememberedGroup;

/// Maximum number of groups per connection, producers and consumers together.
pub const GROUPS_MAX: usize = 2_048;
/// Maximum text size of a member's subscriptions.
pub const SUBSCRIPTIONS_BYTES_MAX: usize = 1 << 20;
/// A member without a heartbeat for this time is removed.
pub const EXPIRY_MS: u64 = 120_000;

/// One connection's membership in one group.
#[derive(Clone, Debug)]
pub struct RocketmqClient {
    pub id: Box<str>,
    /// The user of its last heartbeat.
    pub user: Option<User>,
    pub address: SocketAddr,
    /// The address that it has dialled.
    pub broker: SocketAddr,
    /// Its requests are translated from gRPC.
    pub is_grpc: bool,
    pub language: Language,
    pub version: Version,
    pub last_heartbeat: SteadyTime,
    /// Pays for the membership, and for the subscriptions of its group.
    pub charge: Option<Rc<MemoryCharge>>,
}

/// A client registers with the master and the slaves of every broker group. This leaves out its connections to
/// all but the one that has had its last heartbeat. Two clients with the same id both remain.
pub fn once_each(
    members: &BTreeMap<SessionId, RocketmqClient>,
) -> impl Iterator<Item = (&SessionId, &RocketmqClient)> {
    let mut latest: BTreeMap<&str, &RocketmqClient> = BTreeMap::new();
    for client in members.values() {
        let known = latest.entry(&client.id).or_insert(client);
        if client.last_heartbeat > known.last_heartbeat {
            *known = client;
        }
    }
    let is_shown = move |client: &RocketmqClient| {
        latest
            .get(&*client.id)
            .is_some_and(|latest| latest.broker == client.broker)
    };
    members.iter().filter(move |(_, client)| is_shown(client))
}

/// A group's subscription to a topic.
#[derive(Clone, Debug)]
pub struct GroupSubscription {
    pub data: SubscriptionData,
    compiled: OnceCell<Option<Selection>>,
}

impl GroupSubscription {
    /// Compiles the filter on its first use. `None` if the expression is invalid.
    pub fn selection(&self, work: &WorkAccount) -> Option<&Selection> {
        let compile = || Selection::from_heartbeat(&self.data, work).ok();
        self.compiled.get_or_init(compile).as_ref()
    }
}

/// The members of a consumer group. Subscriptions belong to the group; if members differ, the
/// latest heartbeat wins, as in Apache.
#[derive(Debug, Default)]
pub struct ConsumerGroupInfo {
    pub members: BTreeMap<SessionId, RocketmqClient>,
    pub subscriptions: BTreeMap<Box<str>, GroupSubscription>,
    pub consume_type: Option<ConsumeType>,
    pub model: Option<MessageModel>,
    pub from_where: Option<ConsumeFromWhere>,
    fingerprint: i32,
}

impl ConsumerGroupInfo {
    pub fn is_broadcasting(&self) -> bool {
        self.model == Some(MessageModel::Broadcasting)
    }

    /// The member with this client id.
    pub fn member(&self, client_id: &str) -> Option<(SessionId, &RocketmqClient)> {
        let mut members = self.members.iter();
        let (session, client) = members.find(|(_, client)| *client.id == *client_id)?;
        Some((*session, client))
    }
}

/// Groups and client ids are [keys](crate::vhost_keys), also in the heartbeats that it gets.
#[derive(Debug, Default)]
pub struct RocketmqClients {
    pub(crate) consumers: BTreeMap<Box<str>, ConsumerGroupInfo>,
    producers: BTreeMap<Box<str>, BTreeMap<SessionId, RocketmqClient>>,
    memberships: Memberships,
    /// Groups whose members must be notified of a change.
    changed: BTreeSet<Box<str>>,
    remembered: BTreeMap<Box<str>, RememberedGroup>,
    unsaved: UnsavedNames,
}

impl RocketmqClients {
    pub fn consumer_group(&self, group: &VhostKey<'_>) -> Option<&ConsumerGroupInfo> {
        self.consumers.get(&**group)
    }

    pub fn producer_group(
        &self,
        group: &VhostKey<'_>,
    ) -> Option<&BTreeMap<SessionId, RocketmqClient>> {
        self.producers.get(&**group)
    }

    pub fn producer_groups(
        &self,
    ) -> impl Iterator<Item = (&str, &BTreeMap<SessionId, RocketmqClient>)> {
        self.producers
            .iter()
            .map(|(name, members)| (&**name, members))
    }

    pub fn consumer_groups(&self) -> impl Iterator<Item = (&str, &ConsumerGroupInfo)> {
        self.consumers.iter().map(|(name, group)| (&**name, group))
    }

    pub fn is_empty(&self) -> bool {
        self.consumers.is_empty() && self.producers.is_empty() && self.remembered.is_empty()
    }

    /// Returns the name of the limit that a heartbeat would exceed.
    pub fn check_room(
        &self,
        session: SessionId,
        heartbeat: &HeartbeatData,
    ) -> Result<(), &'static str> {
        let consumed = heartbeat.consumer_data_set.iter().filter(|data| {
            let group = self.consumers.get(data.group_name.as_str());
            group.is_none_or(|group| !group.members.contains_key(&session))
        });
        let produced = heartbeat.producer_data_set.iter().filter(|data| {
            let members = self.producers.get(data.group_name.as_str());
            members.is_none_or(|members| !members.contains_key(&session))
        });
        let known = self.memberships.groups_of(session);
        if known + consumed.count() + produced.count() > GROUPS_MAX {
            return Err("groups of one client");
        }
        let is_large = |data: &ConsumerData| {
            let wanted = data.subscription_data_set.iter();
            wanted.map(SubscriptionData::held_bytes).sum::<usize>() > SUBSCRIPTIONS_BYTES_MAX
        };
        if heartbeat.consumer_data_set.iter().any(is_large) {
            return Err("subscriptions of one group");
        }
        Ok(())
    }

    /// Registers a producer.
    pub fn register_producer(&mut self, group: &str, session: SessionId, client: RocketmqClient) {
        let before = match self.producers.get_mut(group) {
            Some(members) => members.insert(session, client),
            None => {
                let members = BTreeMap::from([(session, client)]);
                self.producers.insert(group.into(), members);
                None
            }
        };
        if before.is_none() {
            self.memberships.join(session);
        }
    }

    /// Sets the client id for the replies to a registered producer.
    pub fn set_producer(&mut self, session: SessionId, client_id: &VhostKey<'_>, user: Arc<str>) {
        self.memberships.set_producer(session, client_id, user);
    }

    /// The connection for replies to this producer.
    pub fn producer(&self, client_id: &VhostKey<'_>) -> Option<SessionId> {
        self.memberships.producer(client_id)
    }

    /// Registers a consumer with its subscriptions. Returns whether the client must send its full
    /// subscriptions again, because they are unknown.
    pub fn register_consumer(
        &mut self,
        session: SessionId,
        client: RocketmqClient,
        data: &ConsumerData,
        fingerprint: i32,
        without_subscriptions: bool,
    ) -> bool {
        let name: Box<str> = data.group_name.as_str().into();
        let remembered = self.remembered.get_mut(&name);
        let wanted = Some(&*data.subscription_data_set).filter(|_| !without_subscriptions);
        let is_back = remembered.is_some_and(|group| group.is_return_of(&client.id, wanted));
        let group = self.consumers.entry(name.clone()).or_default();
        let is_unknown = without_subscriptions && group.fingerprint != fingerprint;
        if !without_subscriptions {
            group.fingerprint = fingerprint;
        }
        let is_new = match group.members.insert(session, client) {
            None => {
                self.memberships.join(session);
                true
            }
            Some(before) => group
                .members
                .get(&session)
                .is_some_and(|now| now.id != before.id),
        };
        group.consume_type = data.consume_type;
        group.model = data.message_model;
        group.from_where = data.consume_from_where;
        let (is_other, is_newer) = wanted.map_or((false, false), |it| group.subscribe(it));
        if is_new || is_other || is_newer {
            self.unsaved.add(&name);
        }
        if (is_new || is_other) && !is_back {
            self.changed.insert(name);
        }
        is_unknown
    }

    /// Removes a client from a producer group, a consumer group, or both (request 35).
    pub fn unregister(
        &mut self,
        session: SessionId,
        producer: Option<&str>,
        consumer: Option<&str>,
    ) {
        if let Some(name) = producer
            && let Some(members) = self.producers.get_mut(name)
        {
            if members.remove(&session).is_some() {
                self.memberships.leave(session);
            }
            if members.is_empty() {
                self.producers.remove(name);
            }
        }
        if let Some(name) = consumer
            && let Some(group) = self.consumers.get_mut(name)
            && group.members.remove(&session).is_some()
        {
            self.memberships.leave(session);
            self.changed.insert(name.into());
            self.unsaved.add(name);
            if group.members.is_empty() {
                self.consumers.remove(name);
            }
        }
    }

    /// Removes all memberships of a closed connection.
    pub fn remove(&mut self, session: SessionId) {
        self.retain(|member, _| member != session);
    }

    /// Compiles the filters of a group while the share of this turn lasts. Each further one waits for its first pull.
    fn compile_filters(&self, group: &str, cx: &Context<'_>) {
        let group = self.consumers.get(group).into_iter();
        let subscriptions = group.flat_map(|group| group.subscriptions.values());
        for subscription in subscriptions.take_while(|_| !cx.is_turn_over()) {
            subscription.selection(cx.topology.work());
        }
    }

    /// Removes members without recent heartbeats.
    pub fn expire(&mut self, now: SteadyTime) {
        self.retain(|_, client| now.since(client.last_heartbeat) <= EXPIRY_MS);
        self.expire_remembered(now);
    }

    fn retain(&mut self, keep: impl Fn(SessionId, &RocketmqClient) -> bool) {
        let memberships = &mut self.memberships;
        let mut keeps = |session: &SessionId, client: &mut RocketmqClient| {
            let is_kept = keep(*session, client);
            if !is_kept {
                memberships.leave(*session);
            }
            is_kept
        };
        self.producers.retain(|_, members| {
            members.retain(&mut keeps);
            !members.is_empty()
        });
        let changed = &mut self.changed;
        self.consumers.retain(|name, group| {
            let before = group.members.len();
            group.members.retain(&mut keeps);
            if group.members.len() < before {
                changed.insert(name.clone());
                self.unsaved.add(name);
            }
            !group.members.is_empty()
        });
    }

    /// The groups that changed since the last call.
    pub fn take_changed(&mut self) -> BTreeSet<Box<str>> {
        let changed = std::mem::take(&mut self.changed);
        changed.iter().for_each(|name| self.forget_returned(name));
        changed
    }
}

impl ConsumerGroupInfo {
    /// Applies a member's subscriptions; returns whether topics were added or removed, and whether any is newer.
    fn subscribe(&mut self, wanted: &[SubscriptionData]) -> (bool, bool) {
        let (mut changed, mut is_newer) = (false, false);
        for data in wanted {
            let topic: &str = &data.topic;
            let known = self.subscriptions.get(topic);
            if known.is_some_and(|known| known.data.sub_version >= data.sub_version) {
                continue;
            }
            changed |= known.is_none();
            is_newer = true;
            let subscription = GroupSubscription {
                data: data.clone(),
                compiled: OnceCell::new(),
            };
            self.subscriptions.insert(topic.into(), subscription);
        }
        let before = self.subscriptions.len();
        let topics = BTreeSet::from_iter(wanted.iter().map(|data| data.topic.as_str()));
        self.subscriptions
            .retain(|topic, _| topics.contains(&**topic));
        (changed || self.subscriptions.len() < before, is_newer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(id: &str, at: u64) -> RocketmqClient {
        RocketmqClient {
            charge: None,
            id: id.into(),
            user: None,
            address: "127.0.0.1:5".parse().unwrap(),
            broker: "127.0.0.1:10911".parse().unwrap(),
            is_grpc: false,
            language: Language::Java,
            version: Version::V5_3_3,
            last_heartbeat: SteadyTime(at),
        }
    }

    fn data(topics: &[&str]) -> ConsumerData {
        let wants = |topic: &&str| SubscriptionData {
            topic: (*topic).to_owned(),
            sub_string: "*".to_owned(),
            sub_version: 1,
            ..SubscriptionData::default()
        };
        ConsumerData {
            group_name: "g".to_owned(),
            subscription_data_set: topics.iter().map(wants).collect(),
            ..ConsumerData::default()
        }
    }

    #[test]
    fn members_are_notified_of_membership_and_subscription_changes() {
        let mut clients = RocketmqClients::default();
        let heartbeat = |session, at, topics: &[&str], clients: &mut RocketmqClients| {
            clients.register_consumer(SessionId(session), client("c", at), &data(topics), 0, false);
            clients.take_changed().len()
        };
        assert_eq!(heartbeat(1, 0, &["a"], &mut clients), 1);
        assert_eq!(heartbeat(1, 0, &["a"], &mut clients), 0);
        assert_eq!(heartbeat(2, 50_000, &["a"], &mut clients), 1);
        assert_eq!(heartbeat(2, 50_000, &["a", "b"], &mut clients), 1);
        assert_eq!(heartbeat(2, 50_000, &["a"], &mut clients), 1);
        clients.expire(SteadyTime(120_001));
        assert_eq!(clients.take_changed().len(), 1);
        clients.remove(SessionId(2));
        assert_eq!(clients.take_changed().len(), 1);
        assert!(clients.is_empty() && clients.memberships.is_empty());
    }

    #[test]
    fn a_channel_is_in_so_many_groups() {
        let mut clients = RocketmqClients::default();
        let session = SessionId(1);
        for number in 0..GROUPS_MAX - 1 {
            clients.register_producer(&format!("p{number}"), session, client("c", 0));
        }
        let consumer = HeartbeatData {
            consumer_data_set: vec![data(&["a"])],
            ..HeartbeatData::default()
        };
        assert_eq!(clients.check_room(session, &consumer), Ok(()));
        clients.register_consumer(session, client("c", 0), &data(&["a"]), 0, false);
        // An existing membership is accepted; one more group exceeds the limit.
        assert_eq!(clients.check_room(session, &consumer), Ok(()));
        let mut another = consumer.clone();
        another.consumer_data_set[0].group_name = "h".to_owned();
        let full = Err("groups of one client");
        assert_eq!(clients.check_room(session, &another), full);
        assert_eq!(clients.check_room(SessionId(2), &another), Ok(()));
        clients.unregister(session, Some("p7"), None);
        assert_eq!(clients.check_room(session, &another), Ok(()));
        let topic = "t".repeat(SUBSCRIPTIONS_BYTES_MAX);
        another.consumer_data_set = vec![data(&[&topic])];
        let large = Err("subscriptions of one group");
        assert_eq!(clients.check_room(session, &another), large);
    }
}
