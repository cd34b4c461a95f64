//! `[openwire]`: the size of frames, and what JMS clients are told about other nodes and peers. The keys have the
//! names of ActiveMQ's options for a transport connector.

use patterns::compile_pattern;

use crate::section;

/// As in ActiveMQ's default configuration.
pub const FRAME_SIZE_MAX: u64 = 100 << 20;

section! {
    pub struct OpenwireConfig {
        /// JMS clients get the addresses of the other nodes and brokers when they connect, and again when one is added
        /// or returns.
        update_cluster_clients: bool;
        /// Clients also get the addresses when a node fails or is removed. This key needs `update_cluster_clients`.
        update_cluster_clients_on_remove: bool;
        /// Each list of addresses asks the client to move to another node. This key needs `update_cluster_clients`.
        rebalance_cluster_clients: bool;
        /// Clients are told only of brokers whose names match one of these regular expressions, which commas separate.
        /// This key needs `update_cluster_clients`.
        update_cluster_filter: String;
        /// A JMS or STOMP client may send frames up to this size. Stored messages are not affected.
        max_frame_size: usize = FRAME_SIZE_MAX as usize, range(1..=FRAME_SIZE_MAX), unit("bytes");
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

    /// Checks what types and ranges cannot express. The error names the key.
    pub fn check(&self) -> Result<(), String> {
        for (part, whole) in self.filter_parts().zip(self.peer_patterns()) {
            if let Err(why) = compile_pattern(part).and_then(|_| compile_pattern(&whole)) {
                return Err(format!(
                    "openwire.update_cluster_filter: {part:?} is no regular expression: {why}"
                ));
            }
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
            Some((key, _)) if !self.update_cluster_clients => Err(format!(
                "openwire.{key} has no effect without openwire.update_cluster_clients"
            )),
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
            let error = config(malformed).check().unwrap_err();
            assert!(error.contains("is no regular expression"), "{error}");
        }
    }
}
