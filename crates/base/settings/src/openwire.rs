//! `[openwire]`: the size of frames, the times for silent clients, and what JMS clients are told about other nodes and
//! peers. The keys have the names of ActiveMQ's options for a transport connector.

use patterns::compile_pattern;
use serde::{Deserialize, Serialize};

use crate::section;

/// As in ActiveMQ's default configuration.
pub const FRAME_SIZE_MAX: u64 = 100 << 20;
/// Each new connection is compared with all entries.
const CONNECTORS_MAX: usize = 100;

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
        /// Each entry has the [options of a port](activemq-xml.md#silent-clients-and-client-ids) for JMS and STOMP.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        connectors: Vec<ConnectorConfig>, file_only;
        /// If this is false, JMS and STOMP clients get only the advisories of temporary destinations.
        advisory_support: bool = true;
        /// Each message of a JMS or STOMP client gets its user's name as `JMSXUserID`.
        populate_user_id: bool;
        /// Only the user who has begun an XA branch can join, recover and decide it, whatever rights others have.
        scope_xa_by_user: bool;
        /// Over TLS, a JMS or STOMP client is the user of its certificate, or is refused. Its password does not count.
        certificate_only: bool;
        /// A single node [starts without](activemq-xml.md#a-start-without-messages) the queues, durable subscriptions
        /// and MQTT sessions that clients have created by using them.
        delete_queues_at_start: bool;
        /// A single node starts without the scheduled messages of JMS and STOMP clients.
        delete_jobs_at_start: bool;
    }
}

/// The options of a port for OpenWire and for ActiveMQ's dialect of STOMP. Times are milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct ConnectorConfig {
    /// `None`: all ports that no other entry names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The longest silence of an OpenWire client, unless the client asks for a shorter one. 0: no limit.
    pub max_inactivity_duration: u32,
    pub max_inactivity_duration_initial_delay: u32,
    /// Scales the silence after which a STOMP client with heart-beats is closed. 0: it is never closed.
    pub heart_beat_grace_percent: u32,
    /// Stands for the header `heart-beat` of a STOMP client that sends none.
    pub default_heart_beat: [u32; 2],
    /// A new connection replaces that of the same user with its client id.
    pub allow_link_stealing: bool,
}

impl Default for ConnectorConfig {
    fn default() -> ConnectorConfig {
        ConnectorConfig {
            port: None,
            max_inactivity_duration: 30_000,
            max_inactivity_duration_initial_delay: 10_000,
            heart_beat_grace_percent: 100,
            default_heart_beat: [0, 0],
            allow_link_stealing: false,
        }
    }
}

impl OpenwireConfig {
    /// The options for a client that has connected to this port.
    pub fn connector(&self, port: u16) -> ConnectorConfig {
        let find = |port| self.connectors.iter().find(|it| it.port == port).copied();
        find(Some(port)).or_else(|| find(None)).unwrap_or_default()
    }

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
        if self.connectors.len() > CONNECTORS_MAX {
            return Err(format!(
                "openwire.connectors may have at most {CONNECTORS_MAX} entries"
            ));
        }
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
