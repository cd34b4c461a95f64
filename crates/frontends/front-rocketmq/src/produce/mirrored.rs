//! The topics that shovels fill with the offsets of another broker. They take no message of a client, which would get
//! an offset that belongs to the source.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::NamespaceId;
use broker::topology::{ComponentParameter, Topology, TopologyFact, TopologyScope};
use declarations::rocketmq::error::RocketmqError;
use gateway::bridges::{MIRROR_KEY, SHOVEL};
use remoting::ResponseCode;
use serde_json::Value;

#[derive(Debug, Default)]
pub struct MirroredTopics(BTreeMap<NamespaceId, VhostMirrors>);

#[derive(Debug, Default)]
struct VhostMirrors {
    /// By the name of the shovel.
    topics: BTreeMap<Arc<str>, Arc<str>>,
    /// The number of shovels of each topic.
    counts: BTreeMap<Arc<str>, usize>,
}

impl MirroredTopics {
    pub fn read(topology: &Topology) -> MirroredTopics {
        let mut mirrored = MirroredTopics::default();
        for id in topology.namespaces().map(|it| it.id) {
            (topology.scope(id).parameters_of(SHOVEL)).for_each(|shovel| mirrored.set(id, shovel));
        }
        mirrored
    }

    pub fn update(&mut self, fact: &TopologyFact) {
        if let TopologyFact::ComponentParameterSet {
            namespace,
            parameter,
        } = fact
            && *parameter.component == *SHOVEL
        {
            self.set(*namespace, parameter);
        } else if let TopologyFact::ComponentParameterRemoved {
            namespace,
            component,
            name,
        } = fact
            && **component == *SHOVEL
        {
            self.remove(*namespace, name);
        } else if let TopologyFact::NamespaceClosed { id } = fact {
            self.0.remove(id);
        }
    }

    fn set(&mut self, namespace: NamespaceId, shovel: &ComponentParameter) {
        self.remove(namespace, &shovel.name);
        let value: Value = serde_json::from_str(shovel.value.expose()).unwrap_or_default();
        if let (Some(_), Some(topic)) = (value.get(MIRROR_KEY), value["dest-topic"].as_str()) {
            let own = self.0.entry(namespace).or_default();
            *own.counts.entry(topic.into()).or_default() += 1;
            own.topics.insert(Arc::clone(&shovel.name), topic.into());
        }
    }

    fn remove(&mut self, namespace: NamespaceId, shovel: &str) {
        if let Some(own) = self.0.get_mut(&namespace)
            && let Some(topic) = own.topics.remove(shovel)
            && let Some(count) = own.counts.remove(&topic).filter(|count| *count > 1)
        {
            own.counts.insert(topic, count - 1);
        }
    }

    #[inline]
    pub fn check_writable(
        &self,
        names: TopologyScope<'_>,
        topic: &str,
    ) -> Result<(), RocketmqError> {
        let own = self.0.get(&names.namespace());
        if own.is_none_or(|it| !it.counts.contains_key(topic)) {
            return Ok(());
        }
        let remark = format!("topic[{topic}] takes no messages until `troika migrate cutover`");
        Err(RocketmqError::new(ResponseCode::NoPermission, remark))
    }
}
