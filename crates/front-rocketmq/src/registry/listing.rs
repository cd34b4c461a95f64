//! What this broker registers. The front end takes a snapshot, and the registrar makes the tables from it: that
//! visits all topics.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use broker::id::{BrokerGroup, NamespaceId};
use broker::topology::Topology;
use declarations::rocketmq::topic;
use gateway::frontend::Context;
use gateway::serving::ServingNode;
use remoting::Version;
use remoting::body::{DataVersion, RegisterBody, TopicConfig, deflate_register, to_vec};

use crate::broker_groups::BrokerGroups;
use crate::coordinator::RocketmqCoordinator;
use crate::settings::RocketmqSettings;

/// The release that the registrar reports. Name servers of 4.9 and of 5.x read its compressed form.
pub const REGISTRAR_VERSION: Version = Version::V4_9_7;
/// More topics are compressed. That form has no system flags.
const PLAIN_TOPICS_MAX: usize = 2_000;

/// A snapshot of topics, settings and nodes.
pub struct BrokerListing {
    topology: Topology,
    namespace: NamespaceId,
    settings: Arc<RocketmqSettings>,
    groups: BrokerGroups,
    /// The bits that `brokerPermission` leaves to topics, by broker group.
    permissions: Vec<u32>,
}

/// What the last listing was made from.
pub struct ListedState {
    topology_version: u64,
    settings: Arc<RocketmqSettings>,
    groups: BrokerGroups,
}

/// A listing, ready to be sent.
pub struct BrokerTables {
    pub(super) settings: Arc<RocketmqSettings>,
    pub(super) groups: BrokerGroups,
    /// By the name of the broker group.
    pub(super) topics: BTreeMap<String, Arc<GroupTopics>>,
}

/// The topics of one broker group.
pub(super) struct GroupTopics {
    /// A hash of the topics: Apache's name server keeps a wiped write permission while it is the same.
    pub version: i64,
    pub names: BTreeSet<String>,
    /// Of the master's request 103.
    pub body: Vec<u8>,
    pub is_compressed: bool,
}

impl ListedState {
    pub(super) fn of(shared: &RocketmqCoordinator, cx: &Context<'_>) -> ListedState {
        ListedState {
            topology_version: cx.topology.version(),
            settings: Arc::clone(&shared.settings),
            groups: shared.groups.clone(),
        }
    }

    pub(super) fn is_current(&self, shared: &RocketmqCoordinator, cx: &Context<'_>) -> bool {
        let is_same = |(old, new): (&ServingNode, &ServingNode)| {
            let roles = |node: &ServingNode| [node.is_reachable, node.is_leader, node.may_lead];
            old.addresses == new.addresses && roles(old) == roles(new)
        };
        let (old, new) = (&self.groups.serving.nodes, &shared.groups.serving.nodes);
        self.topology_version == cx.topology.version()
            && Arc::ptr_eq(&self.settings, &shared.settings)
            && self.groups.count() == shared.groups.count()
            && old.len() == new.len()
            && old.iter().zip(new).all(is_same)
    }
}

impl BrokerListing {
    pub(super) fn of(shared: &RocketmqCoordinator, cx: &Context<'_>) -> BrokerListing {
        let permitted = |group| shared.tools.registered_permissions(group, u32::MAX);
        BrokerListing {
            permissions: shared.groups.all().map(permitted).collect(),
            topology: cx.topology.clone(),
            namespace: cx.names.namespace(),
            settings: Arc::clone(&shared.settings),
            groups: shared.groups.clone(),
        }
    }

    pub fn into_tables(self) -> BrokerTables {
        let topics = self.groups.all().map(|group| {
            let name = self.settings.broker_name(group).to_owned();
            (name, Arc::new(GroupTopics::new(self.topics_of(group))))
        });
        BrokerTables {
            topics: topics.collect(),
            settings: self.settings,
            groups: self.groups,
        }
    }

    /// As in the own routes.
    fn topics_of(&self, group: BrokerGroup) -> BTreeMap<String, TopicConfig> {
        let all = topic::all_in(self.topology.scope(self.namespace), group);
        let routed = all.filter_map(|(address, stored)| {
            let name = &*address.spec.name;
            let only = self.groups.only_group_of(name, &self.settings);
            let partitions = self.settings.routed_partitions(name, stored)?;
            let config = TopicConfig {
                attributes: BTreeMap::new(),
                perm: (partitions.permissions & self.permissions[group.index()]) as i32,
                ..topic::config(name, &partitions)
            };
            let is_routed = only.is_none_or(|only| only == group);
            is_routed.then(|| (name.to_owned(), config))
        });
        routed.collect()
    }
}

impl BrokerTables {
    /// As `HOST:PORT`.
    pub fn name_servers(&self) -> &[Box<str>] {
        &self.settings.name_servers
    }
}

impl GroupTopics {
    fn new(topics: BTreeMap<String, TopicConfig>) -> GroupTopics {
        let mut hasher = DefaultHasher::new();
        for (name, it) in &topics {
            let numbers = [it.read_queue_nums, it.write_queue_nums, it.perm];
            (name, numbers, it.topic_sys_flag).hash(&mut hasher);
        }
        let version = (hasher.finish() >> 1) as i64;
        let names: BTreeSet<String> = topics.keys().cloned().collect();
        let is_compressed = names.len() > PLAIN_TOPICS_MAX;
        let body = register_body(version, topics);
        GroupTopics {
            version,
            names,
            body: match is_compressed {
                true => deflate_register(&body, REGISTRAR_VERSION),
                false => to_vec(&body),
            },
            is_compressed,
        }
    }

    /// Name servers take the topics from the master alone.
    pub fn slave_body(&self) -> Vec<u8> {
        to_vec(&register_body(self.version, BTreeMap::new()))
    }
}

fn register_body(counter: i64, topics: BTreeMap<String, TopicConfig>) -> RegisterBody {
    let mut body = RegisterBody::default();
    let table = &mut body.topic_config_serialize_wrapper;
    table.data_version = DataVersion {
        counter,
        ..DataVersion::default()
    };
    table.topic_config_table = topics;
    body
}
