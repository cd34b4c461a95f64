//! Whether a node that is in no cluster has data: anything that its own configuration did not create. Such a node
//! founds the cluster, and never replaces its directory with a copy.

use broker::node::Node;
use broker::topology::{Topology, UserOrigin, UserSpec};
use config::ServerConfig;

use crate::users::is_built_in;

pub(super) fn exists(node: &Node, config: &ServerConfig) -> bool {
    let contents = node.stored_contents();
    let mut partitions = contents.partitions.iter();
    contents.kept > 0
        || partitions.any(|(_, stored)| stored.next.0 > 0)
        || has_objects(node.topology(), config)
}

fn has_objects(topology: &Topology, config: &ServerConfig) -> bool {
    let listeners = &config.listeners;
    let is_configured = |name: &str| {
        [
            Topology::DEFAULT_NAMESPACE,
            &listeners.openwire_vhost,
            &listeners.remoting_vhost,
        ]
        .contains(&name)
            || config.vhosts.iter().any(|vhost| vhost.name == name)
    };
    topology.queue_count() + topology.group_count() + topology.binding_count() > 0
        || topology.parameters().next().is_some()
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
                || scope.permissions().next().is_some()
                || scope.topic_permissions().next().is_some()
        })
}

fn is_configured_user(user: &UserSpec, config: &ServerConfig) -> bool {
    let is_listed = config.users.iter().any(|listed| *listed.name == *user.name);
    user.origin == UserOrigin::Configuration && (is_listed || is_built_in(user))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use broker::id::NamespaceId;
    use broker::topology::{NamespaceSpec, TopologyChange};

    use super::*;
    use crate::apply_changes::ApplyChanges;
    use crate::node_config::configured_changes;
    use crate::vhosts;

    #[test]
    fn only_what_the_configuration_did_not_create_is_data() {
        let text = "[[vhosts]]\nname = \"shop\"\n";
        let config = ServerConfig::parse(Path::new("troika.toml"), text, [], []).unwrap();
        let node = Node::new(engine::node_config());
        assert!(!exists(&node, &config));
        let mut configured = node.topology().clone();
        let in_default = |change| (NamespaceId::DEFAULT, change);
        let vhosts = vhosts::changes(&configured, &config).into_iter();
        let Ok(_) = ApplyChanges::apply(&mut configured, vhosts.map(in_default).collect());
        let changes = configured_changes(&configured, &config).unwrap();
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
