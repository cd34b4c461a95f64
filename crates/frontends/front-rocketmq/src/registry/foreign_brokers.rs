//! The brokers that have registered at this name server.

mod remembered;

use std::collections::{BTreeMap, BTreeSet};

use broker::id::SessionId;
use broker::limits_met::{Limit, RefusalReason};
use gateway::clock::SteadyTime;
use remoting::body::{BrokerData, ClusterInfo, DataVersion, QueueData, TopicRouteData};

use crate::broker_groups::MASTER;
use crate::soft_state::UnsavedNames;

/// The limit of broker names.
pub const GROUPS_MAX: usize = 1024;
/// The limit of brokers with one name: a master and its slaves.
const MEMBERS_MAX: usize = 32;
/// The limit of topics of all brokers; a topic counts once for each name.
const TOPICS_MAX: usize = 1_000_000;
/// A broker has a connection through each node of a cluster. Older connections are forgotten.
const SESSIONS_MAX: usize = 16;

#[derive(Default)]
pub struct ForeignBrokers {
    groups: BTreeMap<String, ForeignGroup>,
    /// The open connections that have registered a broker.
    sessions: BTreeSet<SessionId>,
    unsaved: UnsavedNames,
}

/// The brokers of one name. It has at least one member.
#[derive(Default)]
struct ForeignGroup {
    cluster: String,
    enables_acting_master: bool,
    /// By broker id.
    members: BTreeMap<i64, ForeignMember>,
    topics: BTreeMap<String, ForeignQueues>,
}

pub struct ForeignMember {
    pub address: String,
    pub ha_address: String,
    pub version: DataVersion,
    /// Empty if it has registered only with an earlier lead.
    sessions: Vec<SessionId>,
    timeout_ms: u64,
    renewed: SteadyTime,
}

/// What a broker has of a topic.
#[derive(Clone, Copy, Debug)]
pub struct ForeignQueues {
    pub read: i32,
    pub write: i32,
    pub permissions: i32,
    pub sys_flag: i32,
}

/// A checked request 103.
pub struct BrokerRegistration {
    pub name: String,
    pub cluster: String,
    pub id: i64,
    pub address: String,
    pub ha_address: String,
    /// `None` from a broker before 5.0.
    pub enables_acting_master: Option<bool>,
    pub timeout_ms: u64,
    pub version: DataVersion,
    pub topics: BTreeMap<String, ForeignQueues>,
    pub has_all_topics: bool,
}

impl ForeignBrokers {
    /// Returns the address of the broker that had this name and id before, if it was another one. A refused
    /// registration changes nothing.
    pub fn register(
        &mut self,
        new: BrokerRegistration,
        session: SessionId,
        now: SteadyTime,
    ) -> Result<Option<String>, RefusalReason> {
        self.check(&new)?;
        self.sessions.insert(session);
        self.unsaved.add(&new.name);
        let group = self.groups.entry(new.name).or_default();
        group.cluster = new.cluster;
        group.enables_acting_master = new.enables_acting_master == Some(true);
        let (known, replaced) = match group.members.remove(&new.id) {
            Some(old) if old.address == new.address => (Some(old), None),
            other => (None, other.map(|old| old.address)),
        };
        // A slave that becomes the master keeps its address.
        group.members.retain(|_, it| it.address != new.address);
        let is_first = group.members.keys().all(|id| new.id < *id);
        if new.id == MASTER || is_first && new.enables_acting_master.is_some() {
            let is_changed = known.as_ref().is_none_or(|old| old.version != new.version);
            // The broker may have deleted topics while no lead knew it.
            let is_remembered = known.as_ref().is_some_and(|old| old.sessions.is_empty());
            if is_changed && (new.has_all_topics || is_remembered && new.topics.len() > 1) {
                group.topics.clear();
            }
            // Repeating a registration does not restore a write permission that was wiped.
            for (topic, queues) in new.topics {
                let stored = group.topics.entry(topic).or_insert(queues);
                if is_changed {
                    *stored = queues;
                }
            }
        }
        let mut sessions = known.map(|old| old.sessions).unwrap_or_default();
        sessions.retain(|other| *other != session);
        sessions.truncate(SESSIONS_MAX - 1);
        sessions.insert(0, session);
        let member = ForeignMember {
            address: new.address,
            ha_address: new.ha_address,
            version: new.version,
            sessions,
            timeout_ms: new.timeout_ms,
            renewed: now,
        };
        group.members.insert(new.id, member);
        Ok(replaced)
    }

    fn check(&self, new: &BrokerRegistration) -> Result<(), RefusalReason> {
        let group = self.groups.get(&new.name);
        let holder = group.and_then(|group| group.members.get(&new.id));
        if group.is_none() && self.groups.len() >= GROUPS_MAX {
            let text = format!("this name server has {GROUPS_MAX} broker names");
            return Err(Limit::fixed("names of foreign brokers").reason(text));
        }
        if holder.is_none() && group.is_some_and(|group| group.members.len() >= MEMBERS_MAX) {
            let text = format!("this name has {MEMBERS_MAX} brokers");
            return Err(Limit::fixed("foreign brokers with one name").reason(text));
        }
        // A broker sends one topic when it has changed, and expects the others to be known.
        if holder.is_none() && new.topics.len() == 1 && !new.has_all_topics {
            return Err("a broker must first register all its topics".into());
        }
        if let Some(holder) = holder
            && holder.address != new.address
            && holder.version.state_version > new.version.state_version
        {
            let address = &holder.address;
            return Err(format!("{address} has this name and id, and a newer state").into());
        }
        let is_new = |topic: &&String| group.is_none_or(|it| !it.topics.contains_key(*topic));
        self.check_room(new.topics.keys().filter(is_new).count())
    }

    fn check_room(&self, more_topics: usize) -> Result<(), RefusalReason> {
        let topics: usize = self.groups.values().map(|group| group.topics.len()).sum();
        match topics + more_topics <= TOPICS_MAX {
            true => Ok(()),
            false => Err(Limit::fixed("topics of foreign brokers").reason(format!(
                "this name server holds {TOPICS_MAX} topics at most"
            ))),
        }
    }

    /// Sets one topic of registered brokers.
    pub fn set_topic(&mut self, topic: &str, all: &[QueueData]) -> Result<(), RefusalReason> {
        if let Some(unknown) = all.iter().find(|data| !self.has(&data.broker_name)) {
            return Err(format!("broker {:?} is not registered", unknown.broker_name).into());
        }
        self.check_room(all.len())?;
        for data in all {
            let queues = ForeignQueues {
                read: data.read_queue_nums,
                write: data.write_queue_nums,
                permissions: data.perm,
                sys_flag: data.topic_sys_flag,
            };
            if let Some(group) = self.groups.get_mut(&data.broker_name) {
                group.topics.insert(topic.to_owned(), queues);
                self.unsaved.add(&data.broker_name);
            }
        }
        Ok(())
    }

    /// Without a cluster: from all brokers.
    pub fn delete_topic(&mut self, topic: &str, cluster: Option<&str>) {
        for (name, group) in &mut self.groups {
            if group.is_in(cluster) && group.topics.remove(topic).is_some() {
                self.unsaved.add(name);
            }
        }
    }

    /// Returns the number of topics that the broker has.
    pub fn change_permissions(&mut self, name: &str, change: impl Fn(i32) -> i32) -> usize {
        let Some(group) = self.groups.get_mut(name) else {
            return 0;
        };
        for queues in group.topics.values_mut() {
            queues.permissions = change(queues.permissions);
        }
        self.unsaved.add(name);
        group.topics.len()
    }

    /// Extends a registration. Returns the version of its topics; `None` if the broker is not registered.
    pub fn renew(&mut self, name: &str, address: &str, now: SteadyTime) -> Option<&DataVersion> {
        let mut members = self.groups.get_mut(name)?.members.values_mut();
        let member = members.find(|it| it.address == address && !it.sessions.is_empty())?;
        member.renewed = now;
        Some(&member.version)
    }

    pub fn unregister(&mut self, name: &str, address: &str) {
        self.drop_members(|group, member| group == name && member.address == address);
    }

    /// Drops the brokers that have no other connection, and returns them for the log.
    pub fn close(&mut self, session: SessionId) -> Vec<String> {
        if !self.sessions.remove(&session) {
            return Vec::new();
        }
        self.drop_members(|_, member| {
            let was_last = member.sessions == [session];
            member.sessions.retain(|other| *other != session);
            was_last
        })
    }

    /// Drops the silent brokers, and returns them for the log.
    pub fn expire(&mut self, now: SteadyTime) -> Vec<String> {
        self.drop_members(|_, member| now.since(member.renewed) > member.timeout_ms)
    }

    /// The topics stay while a slave does: consumers can read from it.
    fn drop_members(
        &mut self,
        mut is_gone: impl FnMut(&str, &mut ForeignMember) -> bool,
    ) -> Vec<String> {
        let mut dropped = Vec::new();
        self.groups.retain(|name, group| {
            group.members.retain(|_, member| {
                let is_gone = is_gone(name, member);
                dropped.extend(is_gone.then(|| format!("{name:?} at {}", member.address)));
                if is_gone {
                    self.unsaved.add(name);
                }
                !is_gone
            });
            !group.members.is_empty()
        });
        dropped
    }

    pub fn has(&self, name: &str) -> bool {
        self.groups.contains_key(name)
    }

    pub fn master(&self, name: &str) -> Option<&ForeignMember> {
        self.groups.get(name)?.members.get(&MASTER)
    }

    /// The name and the master's address, if exactly one name is registered.
    pub fn only_master(&self) -> Option<(&str, &str)> {
        let name = self
            .groups
            .keys()
            .next()
            .filter(|_| self.groups.len() == 1)?;
        Some((name.as_str(), self.master(name)?.address.as_str()))
    }

    /// By broker id.
    pub fn addresses(&self, name: &str) -> BTreeMap<i64, String> {
        let group = self.groups.get(name);
        group.map(ForeignGroup::addresses).unwrap_or_default()
    }

    /// The names of the brokers that have a topic, and their queues.
    pub fn queues_of(&self, topic: &str) -> Vec<(&str, ForeignQueues)> {
        let groups = self.groups.iter();
        let found = groups.filter_map(|(name, it)| Some((&**name, *it.topics.get(topic)?)));
        found.collect()
    }

    pub fn add_to_route(&self, topic: &str, route: &mut TopicRouteData) {
        for (name, queues) in self.queues_of(topic) {
            route.broker_datas.push(self.groups[name].data(name));
            route.queue_datas.push(QueueData {
                broker_name: name.to_owned(),
                perm: queues.permissions,
                read_queue_nums: queues.read,
                topic_sys_flag: queues.sys_flag,
                write_queue_nums: queues.write,
            });
        }
    }

    pub fn add_to_clusters(&self, info: &mut ClusterInfo) {
        for (name, group) in &self.groups {
            let names = info.cluster_addr_table.entry(group.cluster.clone());
            names.or_default().push(name.clone());
            let brokers = &mut info.broker_addr_table;
            brokers.insert(name.clone(), group.data(name));
        }
    }

    /// Adds the topics of a cluster, or of all. The list is sorted afterwards, and has each name once.
    pub fn add_topics(&self, cluster: Option<&str>, topics: &mut Vec<String>) {
        let groups = self.groups.values().filter(|it| it.is_in(cluster));
        let foreign: BTreeSet<_> = groups.flat_map(|group| group.topics.keys()).collect();
        topics.extend(foreign.into_iter().cloned());
        topics.sort();
        topics.dedup();
    }

    /// Adds the names of clusters and brokers, each of which has a topic.
    pub fn add_names(&self, names: &mut Vec<String>) {
        let groups = self.groups.iter();
        let mut foreign: BTreeSet<_> = groups.flat_map(|(name, it)| [name, &it.cluster]).collect();
        for known in names.iter() {
            foreign.remove(known);
        }
        names.extend(foreign.into_iter().cloned());
    }

    /// A broker that tools can ask for its system topics.
    pub fn any_address(&self) -> Option<String> {
        let first = self.groups.values().next()?.members.values().next()?;
        Some(first.address.clone())
    }
}

impl ForeignGroup {
    fn is_in(&self, cluster: Option<&str>) -> bool {
        cluster.is_none_or(|cluster| cluster == self.cluster)
    }

    fn addresses(&self) -> BTreeMap<i64, String> {
        let members = self.members.iter();
        members.map(|(id, it)| (*id, it.address.clone())).collect()
    }

    fn data(&self, name: &str) -> BrokerData {
        BrokerData {
            broker_addrs: self.addresses(),
            broker_name: name.to_owned(),
            cluster: self.cluster.clone(),
            enable_acting_master: self.enables_acting_master,
            zone_name: None,
        }
    }
}
