//! Whether a node that is in no cluster has data: anything that its own configuration and definitions file did not
//! create. Such a node founds the cluster, and never replaces its directory with a copy.

use broker::id::ShardId;
use broker::node::Node;
use broker::topology::{Topology, TopologyChange, UserOrigin, UserSpec};
use config::ServerConfig;
use declarations::rabbitmq::parameter::{CLUSTER_NAME, FIRST_NODE};
use declarations::rocketmq::group::is_internal_group;
use gateway::resume::SOFT_STATE_PREFIX;
use joining::JoinConsent;

use crate::parts::ReadDefinitions;
use crate::setup::apply_changes::ApplyChanges;
use crate::setup::node_config::{cluster_name, try_out};
use crate::setup::users::{is_built_in, permissions};
use crate::setup::{NOTES, accounts, vhosts};

/// Whether the server itself sets this parameter.
fn is_own_note(name: &str) -> bool {
    name == FIRST_NODE || NOTES.contains(&name) || name.starts_with(SOFT_STATE_PREFIX)
}

/// Whether the node has data that it may not give up.
pub(crate) fn is_in_the_way(
    node: &Node,
    config: &ServerConfig,
    definitions: ReadDefinitions,
    consent: JoinConsent,
) -> bool {
    match consent {
        JoinConsent::Nothing => exists(node, config, definitions),
        JoinConsent::Definitions => messages(node) > 0,
        JoinConsent::Messages => false,
    }
}

pub(crate) fn messages(node: &Node) -> u64 {
    ShardId::ALL
        .map(|shard| node.message_count(shard))
        .iter()
        .sum()
}

fn exists(node: &Node, config: &ServerConfig, definitions: ReadDefinitions) -> bool {
    let (contents, topology) = (node.stored_contents(), node.topology());
    let without_accounts = accounts::without_files(topology, config);
    let topology = without_accounts.as_ref().unwrap_or(topology);
    let mut partitions = contents.partitions.iter();
    messages(node) > 0
        || partitions.any(|(_, stored)| stored.next.0 > 0)
        || (has_objects(topology, config) && !is_all_defined(topology, config, definitions))
}

/// Whether the definitions file explains all objects that the configuration does not: an import changes none, and
/// gives a new node as many.
fn is_all_defined(stored: &Topology, config: &ServerConfig, definitions: ReadDefinitions) -> bool {
    let import = |mut topology: Topology| {
        definitions(config, Some(&mut topology)).ok()??;
        Some(topology.durable())
    };
    let mut new = Node::new(engine::node_config()).topology().clone();
    let users = stored
        .users()
        .filter(|user| is_configured_user(user, config));
    let mut configured = vhosts::changes(&new, config);
    configured.extend(users.map(|user| TopologyChange::SetUser(UserSpec::clone(user))));
    let encoded = |topology: &Topology| {
        let mut bytes = Vec::new();
        topology.encode_canonical(&mut bytes);
        bytes
    };
    configured.extend(cluster_name(&new, config));
    let is_configured = try_out(&mut new, configured).is_ok();
    let granted = permissions(&new, config).into_iter();
    let granted = granted.map(|spec| (spec.namespace, TopologyChange::SetPermission(spec)));
    let Ok(_) = ApplyChanges::apply(&mut new, granted.collect());
    is_configured
        && import(stored.clone()).is_some_and(|again| encoded(&again) == encoded(stored))
        && import(new).is_some_and(|new| object_counts(&new) == object_counts(stored))
}

fn object_counts(topology: &Topology) -> [usize; 11] {
    let scopes = || {
        topology
            .namespaces()
            .map(|namespace| topology.scope(namespace.id))
    };
    let addresses = topology.all_addresses();
    [
        topology.namespace_count(),
        addresses
            .filter(|it| !it.id.is_predeclared() && !it.spec.reserved)
            .count(),
        topology.queue_count(),
        topology.binding_count(),
        group_count(topology),
        topology.user_count(),
        topology
            .parameters()
            .filter(|(name, _)| !is_own_note(name))
            .count(),
        scopes()
            .map(|scope| scope.component_parameters().count())
            .sum(),
        scopes().map(|scope| scope.policies().count()).sum(),
        scopes().map(|scope| scope.permissions().count()).sum(),
        scopes()
            .map(|scope| scope.topic_permissions().count())
            .sum(),
    ]
}

/// Without the group that the RocketMQ front end creates at the first start.
fn group_count(topology: &Topology) -> usize {
    let namespaces = topology.namespaces();
    let groups = namespaces.flat_map(|namespace| topology.scope(namespace.id).groups());
    groups
        .filter(|group| !is_internal_group(&group.spec.name))
        .count()
}

fn has_objects(topology: &Topology, config: &ServerConfig) -> bool {
    let is_configured = |name: &str| {
        name == Topology::DEFAULT_NAMESPACE
            || vhosts::used(config).any(|used| used == name)
            || config.vhosts.iter().any(|vhost| vhost.name == name)
    };
    let is_named = config.amqp.cluster_name.is_some() && cluster_name(topology, config).is_none();
    let is_given = |name: &str| is_own_note(name) || (name == CLUSTER_NAME && is_named);
    let given = permissions(topology, config);
    let scopes = topology
        .namespaces()
        .map(|namespace| topology.scope(namespace.id));
    let mut granted = scopes.flat_map(|scope| scope.permissions());
    topology.queue_count() + group_count(topology) + topology.binding_count() > 0
        || !topology.parameters().all(|(name, _)| is_given(name))
        || granted.any(|it| !given.contains(&it.spec))
        || !topology
            .users()
            .all(|user| is_configured_user(user, config))
        || topology
            .all_addresses()
            .any(|it| !it.id.is_predeclared() && !it.spec.reserved)
        || topology.namespaces().any(|namespace| {
            let scope = topology.scope(namespace.id);
            !is_configured(&namespace.spec.name)
                || scope.policies().next().is_some()
                || scope.component_parameters().next().is_some()
                || scope.topic_permissions().next().is_some()
        })
}

fn is_configured_user(user: &UserSpec, config: &ServerConfig) -> bool {
    let entry = config.users.iter().find(|entry| *entry.name == *user.name);
    match user.origin {
        UserOrigin::Configuration => entry.is_some() || is_built_in(user),
        UserOrigin::Runtime => entry.is_some_and(|entry| entry.initial),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use broker::id::NamespaceId;
    use broker::topology::NamespaceSpec;

    use super::*;
    use crate::parts::DefinitionsFile;
    use crate::setup::node_config::configured_changes;
    use crate::setup::user_entries::UserHistory;

    #[test]
    fn what_the_definitions_file_created_is_no_data() {
        fn parameter(name: &str, value: &str) -> TopologyChange {
            let (name, value) = (name.into(), value.into());
            TopologyChange::SetParameter { name, value }
        }
        let definitions: ReadDefinitions = |_, topology| {
            try_out(topology.unwrap(), vec![parameter("defined", "1")])?;
            let (sha256, was_imported) = (String::new(), true);
            Ok(Some(DefinitionsFile {
                sha256,
                was_imported,
            }))
        };
        let config = ServerConfig::default();
        let mut stored = Node::new(engine::node_config()).topology().clone();
        let changes = configured_changes(&stored, &config, UserHistory::NONE).unwrap();
        let Ok(_) = ApplyChanges::apply(&mut stored, changes);
        definitions(&config, Some(&mut stored)).unwrap();
        assert!(has_objects(&stored, &config) && is_all_defined(&stored, &config, definitions));
        assert!(!is_all_defined(&stored, &config, |_, _| Ok(None)));
        for change in [
            parameter("defined", "2"),
            parameter("other", "1"),
            TopologyChange::SetUser(UserSpec::created("ada")),
            TopologyChange::SetNamespace(NamespaceSpec::new("other")),
        ] {
            let mut changed = stored.clone();
            try_out(&mut changed, vec![change.clone()]).unwrap();
            assert!(
                !is_all_defined(&changed, &config, definitions),
                "{change:?}"
            );
        }
    }

    #[test]
    fn only_what_the_configuration_did_not_create_is_data() {
        let text = "[[vhosts]]\nname = \"shop\"\n";
        let config = ServerConfig::parse(Path::new("troika.toml"), text, [], []).unwrap();
        let node = Node::new(engine::node_config());
        assert!(!exists(&node, &config, |_, _| Ok(None)));
        let mut configured = node.topology().clone();
        let in_default = |change| (NamespaceId::DEFAULT, change);
        let vhosts = vhosts::changes(&configured, &config).into_iter();
        let Ok(_) = ApplyChanges::apply(&mut configured, vhosts.map(in_default).collect());
        let changes = configured_changes(&configured, &config, UserHistory::NONE).unwrap();
        let Ok(_) = ApplyChanges::apply(&mut configured, changes);
        assert!(configured.user("guest").is_some() && !has_objects(&configured, &config));
        assert!(has_objects(&configured, &ServerConfig::default()));
        for change in [
            TopologyChange::SetNamespace(NamespaceSpec::new("other")),
            TopologyChange::SetUser(UserSpec::created("ada")),
            TopologyChange::SetUser(UserSpec::configured("of another file", "")),
            TopologyChange::SetParameter {
                name: "p".into(),
                value: "1".into(),
            },
        ] {
            let mut changed = configured.clone();
            let Ok(_) = ApplyChanges::apply(&mut changed, vec![in_default(change.clone())]);
            assert!(has_objects(&changed, &config), "{change:?}");
        }
    }
}
