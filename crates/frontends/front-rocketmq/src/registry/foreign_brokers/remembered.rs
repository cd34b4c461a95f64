//! The brokers of one name as [soft state](crate::soft_state). Without it, a client that asks a new lead for a route
//! would drop their queues until its next request.

use std::sync::Arc;

use gateway::clock::SteadyTime;
use remoting::body::DataVersion;

use super::{ForeignBrokers, ForeignGroup, ForeignMember, ForeignQueues};
use crate::soft_state::{SoftRecord, SoftTable, UnsavedNames};

/// Brokers register every 30 s.
const REMEMBERED_MS: u64 = 45_000;
/// A broker with more topics is not remembered.
const RECORD_TOPICS_MAX: usize = 20_000;

/// Id, address, address for slaves, data version, and time-out.
type StoredMember = (i64, String, String, [i64; 3], u64);
/// Cluster, whether a slave may act as the master, members, and topics.
type StoredBroker = (String, bool, Vec<StoredMember>, Vec<(String, [i32; 4])>);

impl ForeignBrokers {
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    pub fn forget(&mut self, name: &str) {
        self.drop_members(|group, _| group == name);
    }
}

impl SoftTable for ForeignBrokers {
    fn unsaved(&mut self) -> &mut UnsavedNames {
        &mut self.unsaved
    }

    fn record(&self, name: &str) -> Option<SoftRecord> {
        let group = (self.groups.get(name)).filter(|it| it.topics.len() <= RECORD_TOPICS_MAX)?;
        let members = Vec::from_iter(group.members.iter().map(|(id, it)| {
            let version = &it.version;
            let version = [version.counter, version.state_version, version.timestamp];
            (id, &it.address, &it.ha_address, version, it.timeout_ms)
        }));
        let topics = group.topics.iter();
        let topics =
            topics.map(|(name, it)| (name, [it.read, it.write, it.permissions, it.sys_flag]));
        let topics = Vec::from_iter(topics);
        let stored = (&group.cluster, group.enables_acting_master, members, topics);
        Some(SoftRecord {
            owner: Arc::default(),
            text: serde_json::to_string(&stored).ok()?,
        })
    }

    fn remember(&mut self, name: &str, record: SoftRecord, now: SteadyTime) -> Option<()> {
        let stored: StoredBroker = serde_json::from_str(&record.text).ok()?;
        let (cluster, enables_acting_master, members, topics) = stored;
        let member = |(id, address, ha_address, version, timeout_ms): StoredMember| {
            let [counter, state_version, timestamp] = version;
            let member = ForeignMember {
                address,
                ha_address,
                version: DataVersion {
                    counter,
                    state_version,
                    timestamp,
                },
                sessions: Vec::new(),
                timeout_ms: timeout_ms.min(REMEMBERED_MS),
                renewed: now,
            };
            (id, member)
        };
        let topic = |(name, [read, write, permissions, sys_flag]): (String, [i32; 4])| {
            let queues = ForeignQueues {
                read,
                write,
                permissions,
                sys_flag,
            };
            (name, queues)
        };
        let group = ForeignGroup {
            cluster,
            enables_acting_master,
            members: members.into_iter().map(member).collect(),
            topics: topics.into_iter().map(topic).collect(),
        };
        (!group.members.is_empty()).then(|| drop(self.groups.insert(name.into(), group)))
    }
}
