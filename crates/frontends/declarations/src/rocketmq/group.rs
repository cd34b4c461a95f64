//! Consumer groups in the topology: a name, and the configuration as the JSON text that tools send
//! and read.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::ConsumerGroupId;
use broker::topology::{ConsumerGroup, ConsumerGroupSpec, TopologyChange, TopologyScope};
use remoting::body::{SubscriptionGroupConfig, from_slice, to_vec};

use super::topic;

/// The internal group whose offsets record the progress of transactions; the same name as in
/// Apache. Clients cannot change its offsets.
pub const TRANSACTION_GROUP: &str = "CID_RMQ_SYS_TRANS";

/// Every broker of Apache's has these groups, so they are created on first use whatever the settings say.
/// `mqadmin` reads messages as the first one.
pub const PREDEFINED: [&str; 7] = [
    "TOOLS_CONSUMER",
    "FILTERSRV_CONSUMER",
    "SELF_TEST_C_GROUP",
    "CID_ONS-HTTP-PROXY",
    "CID_ONSAPI_PULL",
    "CID_ONSAPI_PERMISSION",
    "CID_ONSAPI_OWNER",
];

/// Whether the group belongs to the broker, so that operators need not see it.
pub fn is_internal_group(name: &str) -> bool {
    name == TRANSACTION_GROUP
}

/// Maximum name length, so that the group's retry topic is a valid address name.
pub const NAME_BYTES_MAX: usize = 255 - topic::RETRY_PREFIX.len();

/// Caches parsed configurations; one is parsed again when its group changes.
#[derive(Debug, Default)]
pub struct GroupConfigs {
    read: BTreeMap<ConsumerGroupId, Arc<SubscriptionGroupConfig>>,
}

impl GroupConfigs {
    pub fn of(&mut self, group: &ConsumerGroup) -> Arc<SubscriptionGroupConfig> {
        let read = || {
            let config = from_slice(&group.spec.config).unwrap_or_default();
            Arc::new(SubscriptionGroupConfig {
                group_name: group.spec.name.to_string(),
                ..config
            })
        };
        Arc::clone(self.read.entry(group.id).or_insert_with(read))
    }

    pub fn forget(&mut self, group: ConsumerGroupId) {
        self.read.remove(&group);
    }
}

/// The stored settings of a group that its first use has created.
pub fn usual_config(name: &str) -> Vec<u8> {
    to_vec(&SubscriptionGroupConfig {
        group_name: name.to_owned(),
        ..SubscriptionGroupConfig::default()
    })
}

pub fn is_legal(name: &str) -> bool {
    !name.is_empty() && !is_too_long(name) && topic::is_legal(name)
}

pub fn is_too_long(name: &str) -> bool {
    name.len() > NAME_BYTES_MAX
}

/// Creates a group for an operator, or changes how often its messages are retried and whether they keep their order.
pub fn declare_group(
    names: TopologyScope<'_>,
    name: &str,
    retries_max: Option<u32>,
    is_ordered: Option<bool>,
) -> Result<TopologyChange, String> {
    if !is_legal(name) {
        return Err(format!(
            "the name of a group has 1 to {NAME_BYTES_MAX} letters, digits and any of % | - _"
        ));
    }
    if is_internal_group(name) {
        return Err(format!("the name \"{name}\" is reserved for the broker"));
    }
    let known = names.group(name);
    let known = known.and_then(|group| from_slice(&group.spec.config).ok());
    let mut config: SubscriptionGroupConfig = known.unwrap_or_default();
    config.group_name = name.to_owned();
    if let Some(retries_max) = retries_max {
        config.retry_max_times = retries_max.try_into().unwrap_or(i32::MAX);
    }
    config.consume_message_orderly = is_ordered.unwrap_or(config.consume_message_orderly);
    let spec = ConsumerGroupSpec::new(name, to_vec(&config));
    Ok(TopologyChange::SetGroup(spec))
}

/// How often the messages of a group are retried, unless its consumers ask for another number.
pub fn group_retries(group: &ConsumerGroupSpec) -> i32 {
    let config: Option<SubscriptionGroupConfig> = from_slice(&group.config).ok();
    config.unwrap_or_default().retry_max_times
}

#[cfg(test)]
mod tests {
    use broker::id::NamespaceId;
    use broker::topology::{Topology, TopologyLimits};

    use super::*;

    #[test]
    fn a_group_keeps_what_is_not_given() {
        let mut topology = Topology::new(&[], |_| None, TopologyLimits::default());
        let mut declared = |retries_max| {
            let names = topology.scope(NamespaceId::DEFAULT);
            let change = declare_group(names, "readers", retries_max, None).unwrap();
            let plan = names.plan(&change).unwrap();
            plan.facts.iter().for_each(|fact| topology.apply(fact));
            let group = topology.scope(NamespaceId::DEFAULT).group("readers");
            let config = from_slice::<SubscriptionGroupConfig>(&group.unwrap().spec.config);
            config.unwrap().retry_max_times
        };
        assert_eq!([None, Some(5), None].map(&mut declared), [16, 5, 5]);
    }
}
