//! The topics that shovels fill with the offsets of another broker. They take no message of a client, which would get
//! an offset that belongs to the source.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::topology::{ComponentParameter, TopologyFact, TopologyScope};
use declarations::rocketmq::error::RocketmqError;
use gateway::bridges::{MIRROR_KEY, SHOVEL};
use remoting::ResponseCode;
use serde_json::Value;

#[derive(Debug, Default)]
pub struct MirroredTopics {
    /// By the name of the shovel.
    topics: BTreeMap<Arc<str>, Arc<str>>,
    /// The number of shovels of each topic.
    counts: BTreeMap<Arc<str>, usize>,
}

impl MirroredTopics {
    pub fn read(names: TopologyScope<'_>) -> MirroredTopics {
        let mut mirrored = MirroredTopics::default();
        (names.parameters_of(SHOVEL)).for_each(|shovel| mirrored.set(shovel));
        mirrored
    }

    pub fn update(&mut self, fact: &TopologyFact, names: TopologyScope<'_>) {
        if let TopologyFact::ComponentParameterSet {
            namespace,
            parameter,
        } = fact
            && *namespace == names.namespace()
            && *parameter.component == *SHOVEL
        {
            self.set(parameter);
        } else if let TopologyFact::ComponentParameterRemoved {
            namespace,
            component,
            name,
        } = fact
            && *namespace == names.namespace()
            && **component == *SHOVEL
        {
            self.remove(name);
        } else if let TopologyFact::NamespaceClosed { .. } | TopologyFact::NamespaceRemoved { .. } =
            fact
        {
            *self = MirroredTopics::read(names);
        }
    }

    fn set(&mut self, shovel: &ComponentParameter) {
        self.remove(&shovel.name);
        let value: Value = serde_json::from_str(shovel.value.expose()).unwrap_or_default();
        if let (Some(_), Some(topic)) = (value.get(MIRROR_KEY), value["dest-topic"].as_str()) {
            *self.counts.entry(topic.into()).or_default() += 1;
            self.topics.insert(Arc::clone(&shovel.name), topic.into());
        }
    }

    fn remove(&mut self, shovel: &str) {
        if let Some(topic) = self.topics.remove(shovel)
            && let Some(count) = self.counts.remove(&topic).filter(|count| *count > 1)
        {
            self.counts.insert(topic, count - 1);
        }
    }

    #[inline]
    pub fn check_writable(&self, topic: &str) -> Result<(), RocketmqError> {
        if !self.counts.contains_key(topic) {
            return Ok(());
        }
        let remark = format!("topic[{topic}] takes no messages until `troika migrate cutover`");
        Err(RocketmqError::new(ResponseCode::NoPermission, remark))
    }
}
