//! What the configuration file changes in the topology.

use broker::id::NamespaceId;
use broker::topology::{Topology, TopologyChange};
use config::ServerConfig;

use crate::apply_changes::ApplyChanges;
use crate::error::ServerError;
use crate::frontends::rocketmq_settings;
use crate::parts::CheckDefinitions;
use crate::remote_logins::admit_any;
use crate::startup_lock::check_users;
use crate::{users, vhosts};

/// The changes that make names and users match the configuration, and the namespaces in which they are
/// made. A node logs them when it begins to lead.
pub(crate) fn configured_changes(
    topology: &Topology,
    config: &ServerConfig,
) -> Result<Vec<(NamespaceId, TopologyChange)>, ServerError> {
    let reserved = gateway::rocketmq::configured_topics(&rocketmq_settings(config));
    let rocketmq = vhosts::find(topology, &config.listeners.remoting_vhost);
    let mut changes = Vec::new();
    for namespace in topology.namespaces() {
        let reserved = match namespace.id == rocketmq {
            true => reserved.clone(),
            false => Vec::new(),
        };
        changes.push((namespace.id, TopologyChange::Reserve(reserved)));
    }
    let users = users::changes(topology, config)?.into_iter();
    changes.extend(users.map(|change| (NamespaceId::DEFAULT, change)));
    Ok(changes)
}

/// Refuses a configuration that would fail with this stored topology, before the data directory is
/// changed. The users are worked out only if the answer depends on them: their hashes are slow.
pub(crate) fn rehearse(
    stored: &Topology,
    config: &ServerConfig,
    check_definitions: CheckDefinitions,
) -> Result<(), ServerError> {
    let apply = |topology: &mut Topology, changes: Vec<TopologyChange>| {
        let changes = changes
            .into_iter()
            .map(|change| (NamespaceId::DEFAULT, change));
        let Ok(results) = ApplyChanges::apply(topology, changes.collect());
        results
            .into_iter()
            .collect::<Result<(), _>>()
            .map_err(ServerError::Refused)
    };
    let mut topology = stored.clone();
    apply(&mut topology, vhosts::changes(stored, config))?;
    if check_users(config, || false).is_ok() {
        return check_definitions(config, None);
    }
    apply(&mut topology, users::changes(stored, config)?)?;
    check_definitions(config, Some(&mut topology))?;
    check_users(config, || admit_any(config, topology.users()))
}

#[cfg(test)]
mod tests {
    use broker::node;

    use super::*;
    use engine::node_config;

    /// Begins to lead with this configuration.
    fn begin(topology: &mut Topology, text: &str) {
        let path = std::path::Path::new("troika.toml");
        let config = ServerConfig::parse(path, text, [], []).unwrap();
        for (namespace, change) in configured_changes(topology, &config).unwrap() {
            let plan = topology.scope(namespace).plan(&change).unwrap();
            plan.facts.iter().for_each(|fact| topology.apply(fact));
        }
    }

    #[test]
    fn names_and_users_follow_the_configuration() {
        let node::NodeConfig {
            addresses,
            implicit_binding,
            limits,
            ..
        } = node_config();
        let mut topology = Topology::new(&addresses, implicit_binding, limits);
        let named = "broker.name = \"west\"\nbroker.cluster = \"prod\"\n";
        begin(&mut topology, named);
        let version = topology.version();
        begin(&mut topology, named);
        assert_eq!(topology.version(), version, "nothing has changed");
        begin(
            &mut topology,
            "broker.name = \"prod\"\nbroker.cluster = \"prod\"\n",
        );
        let is_reserved = |name: &str| {
            topology
                .scope(NamespaceId::DEFAULT)
                .address(name)
                .map(|address| address.spec.reserved)
        };
        for (name, reserved) in [
            ("prod", Some(true)),
            ("prod_REPLY_TOPIC", Some(true)),
            ("west", Some(false)),
            ("broker-a", None),
        ] {
            assert_eq!(is_reserved(name), reserved, "{name}");
        }
        assert!(topology.user("guest").is_some());
    }
}
