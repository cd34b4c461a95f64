//! `[openwire]`: what JMS clients are told about the nodes of a cluster. The keys have the names of ActiveMQ's
//! options for a transport connector.

use serde::{Deserialize, Serialize};

use super::ConfigError;

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct OpenwireConfig {
    /// Clients get the addresses of all nodes when they connect, and again when a node is added or returns.
    pub update_cluster_clients: bool,
    /// They also get them when a node fails or is removed.
    pub update_cluster_clients_on_remove: bool,
    /// With each list, they are asked to move to another node.
    pub rebalance_cluster_clients: bool,
}

impl OpenwireConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let dependent = [
            (
                "update_cluster_clients_on_remove",
                self.update_cluster_clients_on_remove,
            ),
            ("rebalance_cluster_clients", self.rebalance_cluster_clients),
        ];
        match dependent.into_iter().find(|(_, is_on)| *is_on) {
            Some((key, _)) if !self.update_cluster_clients => Err(ConfigError::Value(format!(
                "openwire.{key} has no effect without openwire.update_cluster_clients"
            ))),
            Some(_) | None => Ok(()),
        }
    }
}
