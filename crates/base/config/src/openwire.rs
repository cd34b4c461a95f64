//! `[openwire]`: the size of frames, and what JMS clients are told about other nodes and peers. The keys have the
//! names of ActiveMQ's options for a transport connector.

use patterns::compile_pattern;
use serde::{Deserialize, Serialize};

use super::ConfigError;

pub(crate) const FRAME_SIZE_MAX: u64 = 100 << 20;

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct OpenwireConfig {
    /// Clients get the addresses of all nodes when they connect, and again when a node is added or returns.
    pub update_cluster_clients: bool,
    /// They also get them when a node fails or is removed.
    pub update_cluster_clients_on_remove: bool,
    /// With each list, they are asked to move to another node.
    pub rebalance_cluster_clients: bool,
    /// Regular expressions, separated by commas. Only peers with such a name are listed; without any, all are.
    pub update_cluster_filter: String,
    /// The largest frame that an OpenWire or STOMP client may send, in bytes. Stored messages are not affected.
    pub max_frame_size: u64,
}

impl Default for OpenwireConfig {
    fn default() -> OpenwireConfig {
        OpenwireConfig {
            update_cluster_clients: false,
            update_cluster_clients_on_remove: false,
            rebalance_cluster_clients: false,
            update_cluster_filter: String::new(),
            max_frame_size: FRAME_SIZE_MAX,
        }
    }
}

impl OpenwireConfig {
    /// The parts of `update_cluster_filter`, as patterns for a whole name.
    pub fn peer_patterns(&self) -> Vec<String> {
        self.filter_parts()
            .map(|part| format!("^(?:{part})$"))
            .collect()
    }

    fn filter_parts(&self) -> impl Iterator<Item = &str> {
        let parts = self.update_cluster_filter.split(',').map(str::trim);
        parts.filter(|part| !part.is_empty())
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        for (part, whole) in self.filter_parts().zip(self.peer_patterns()) {
            if let Err(why) = compile_pattern(part).and_then(|_| compile_pattern(&whole)) {
                return Err(ConfigError::Value(format!(
                    "openwire.update_cluster_filter: {part:?} is no regular expression: {why}"
                )));
            }
        }
        if !(1..=FRAME_SIZE_MAX).contains(&self.max_frame_size) {
            return Err(ConfigError::Value(format!(
                "openwire.max_frame_size must be from 1 to {FRAME_SIZE_MAX}"
            )));
        }
        let dependent = [
            (
                "update_cluster_clients_on_remove",
                self.update_cluster_clients_on_remove,
            ),
            ("rebalance_cluster_clients", self.rebalance_cluster_clients),
            (
                "update_cluster_filter",
                self.filter_parts().next().is_some(),
            ),
        ];
        match dependent.into_iter().find(|(_, is_on)| *is_on) {
            Some((key, _)) if !self.update_cluster_clients => Err(ConfigError::Value(format!(
                "openwire.{key} has no effect without openwire.update_cluster_clients"
            ))),
            Some(_) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_has_patterns_for_whole_names() {
        let config = |filter: &str| OpenwireConfig {
            update_cluster_clients: true,
            update_cluster_filter: filter.into(),
            ..OpenwireConfig::default()
        };
        assert_eq!(
            config("a|b, c.*,").peer_patterns(),
            ["^(?:a|b)$", "^(?:c.*)$"]
        );
        assert!(config("a|b, c.*,").check().is_ok());
        for malformed in ["a,*b*", "a)(b"] {
            let error = config(malformed).check().unwrap_err().to_string();
            assert!(error.contains("is no regular expression"), "{error}");
        }
    }
}
