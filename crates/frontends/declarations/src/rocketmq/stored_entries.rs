//! Consume modes, forbidden topics and key-value entries. Each is a reserved parameter of the topology.
//!
//! The stored value begins with the name of the user who has created it, so that its share survives restarts and
//! elections. An imported entry has no owner.

use std::sync::Arc;

use broker::id::{AddressId, ConsumerGroupId};
use broker::limits_met::Limit;
use broker::topology::{Topology, TopologyChange};
use remoting::body::AssignmentMode;

use super::topic::QUEUES_MAX;

/// Follows the owner.
pub const SEPARATOR: char = '\0';

pub fn owner_and_value(stored: &str) -> (&str, &str) {
    stored.split_once(SEPARATOR).unwrap_or(("", stored))
}

/// A stored value without its owner.
pub fn owned_value(stored: &str) -> &str {
    owner_and_value(stored).1
}

/// The change that sets an entry. One that exists keeps its owner.
pub fn set_entry(topology: &Topology, name: Arc<str>, owner: &str, value: &str) -> TopologyChange {
    let known = topology.parameter(&name);
    let owner = known.map_or(owner, |stored| owner_and_value(stored).0);
    let value = format!("{owner}{SEPARATOR}{value}").into();
    TopologyChange::SetParameter { name, value }
}

/// Whether the push consumers of a group pop a topic. The name has the ids of both, because their names can be long.
pub mod modes {
    use super::{AddressId, AssignmentMode, ConsumerGroupId, owned_value};

    pub const FOLDER: &str = "\0rocketmq.consume-mode/";

    pub fn parameter_name(address: AddressId, group: ConsumerGroupId) -> String {
        format!("{FOLDER}{address}/{group}")
    }

    /// The topic and the group in the name of a parameter.
    pub fn parse(name: &str) -> Option<(AddressId, ConsumerGroupId)> {
        let (address, group) = name.strip_prefix(FOLDER)?.split_once('/')?;
        let address = AddressId(address.parse().ok()?);
        Some((address, ConsumerGroupId(group.parse().ok()?)))
    }

    /// The value of a parameter, such as `POP 8`.
    pub fn value(mode: AssignmentMode, shares: i32) -> String {
        format!("{} {shares}", mode.name())
    }

    pub fn mode_of(stored: &str) -> Option<(AssignmentMode, i32)> {
        let (mode, shares) = owned_value(stored).split_once(' ')?;
        Some((AssignmentMode::from_name(mode)?, shares.parse().ok()?))
    }
}

/// The topics that a group may not read.
pub mod forbidden {
    use super::ConsumerGroupId;

    pub const FOLDER: &str = "\0rocketmq.forbidden/";

    pub fn parameter_name(group: ConsumerGroupId, topic: &str) -> String {
        format!("{FOLDER}{}/{topic}", group.0)
    }

    /// The group and the topic in the name of a parameter.
    pub fn parse(name: &str) -> Option<(ConsumerGroupId, &str)> {
        let (group, topic) = name.strip_prefix(FOLDER)?.split_once('/')?;
        Some((ConsumerGroupId(group.parse().ok()?), topic))
    }
}

/// The name server's key-value entries.
pub mod key_values {
    use broker::id::NamespaceId;

    use super::{Limit, QUEUES_MAX};

    pub const FOLDER: &str = "\0rocketmq.kv/";
    /// The namespace whose keys are topics, and whose values are `BROKER:QUEUES;…`.
    pub const ORDER_NAMESPACE: &str = "ORDER_TOPIC_CONFIG";
    /// No escaped namespace begins with it.
    const TEAM_MARK: &str = "%v";
    /// The limit for namespace and key together.
    const NAME_BYTES_MAX: usize = 240;
    /// All values that a namespace can have fit one frame.
    const VALUE_BYTES_MAX: usize = 1024;

    pub fn parameter_name(namespace: &str, key: &str) -> String {
        let namespace = namespace.replace('%', "%25").replace('/', "%2F");
        format!("{FOLDER}{namespace}/{key}")
    }

    /// Takes the place of [`FOLDER`] in another virtual host than the listener's.
    pub fn team_folder(vhost: NamespaceId) -> String {
        format!("{FOLDER}{TEAM_MARK}{}/", vhost.0)
    }

    /// The namespace and the key in the name of a parameter. `None` in a [`team_folder`].
    pub fn parse(name: &str) -> Option<(String, &str)> {
        let rest = name
            .strip_prefix(FOLDER)
            .filter(|it| !it.starts_with(TEAM_MARK));
        let (namespace, key) = rest?.split_once('/')?;
        Some((namespace.replace("%2F", "/").replace("%25", "%"), key))
    }

    /// Why an entry is refused, and the limit that it exceeds.
    pub fn check(namespace: &str, key: &str, value: &str) -> Result<(), (String, Option<Limit>)> {
        if namespace.len() + key.len() > NAME_BYTES_MAX || value.len() > VALUE_BYTES_MAX {
            let remark = format!(
                "namespace and key have at most {NAME_BYTES_MAX} bytes together, and a value has {VALUE_BYTES_MAX}"
            );
            return Err((remark, Some(Limit::fixed("bytes of a key-value entry"))));
        }
        if namespace == ORDER_NAMESPACE && !is_order(value) {
            let remark = format!(
                "the order of a topic is BROKER:QUEUES;…, with 0 to {QUEUES_MAX} queues in all"
            );
            return Err((remark, None));
        }
        Ok(())
    }

    /// Producers fail on any other text, and allocate each queue that it names.
    fn is_order(value: &str) -> bool {
        let counts = value.split_terminator(';').map(|part| {
            let count: u16 = part.split_once(':')?.1.parse().ok()?;
            Some(i32::from(count))
        });
        let sum: Option<i32> = counts.sum();
        sum.is_some_and(|sum| sum <= QUEUES_MAX)
    }
}
