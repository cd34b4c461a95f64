//! Reports the settings of the broker, with the names that Apache's broker has for them (request 26).
//! Dashboards and `mqadmin getBrokerConfig` show them; tools cannot change them.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use remoting::body::{DataVersion, to_vec};
use remoting::header::admin::BrokerConfigResponse;

use super::broker_groups::MASTER;
use super::connection::{RocketmqConnection, RocketmqScope};
use super::coordinator::RocketmqCoordinator;
use super::creation::RequestError;
use super::dispatch::Request;
use super::settings::RocketmqSettings;
use super::storing::REGION;
use super::topic;

impl RocketmqConnection {
    /// Request 26: the settings as Java properties, sorted by name.
    pub fn broker_settings(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let mut properties = properties(&scope.shared.settings, self.host);
        properties.extend(self.role_properties(scope.shared));
        let lines = properties.into_iter();
        let text: String = lines
            .map(|(name, value)| format!("{name}={value}\n"))
            .collect();
        // They never change while the broker runs.
        let version = to_vec(&DataVersion::default());
        let header = BrokerConfigResponse {
            version: Some(String::from_utf8_lossy(&version)),
        };
        request
            .responder
            .fields_and_body(None, &header, scope.cx, |out, _| {
                out.extend_from_slice(text.as_bytes())
            });
        Ok(())
    }

    /// What the dialled node is in the routes of this client.
    fn role_properties(&self, shared: &RocketmqCoordinator) -> [(&'static str, String); 3] {
        let (groups, group, peer) = (&shared.groups, self.broker_group, self.identity.peer());
        let master = groups.masters(peer).get(group.index()).copied().flatten();
        let slave = groups
            .serving
            .dialled(peer)
            .filter(|node| master.is_some_and(|master| master != *node));
        let (id, role) = match slave {
            Some(node) => (groups.broker_id(group, node), "SLAVE"),
            None if groups.serving.nodes.len() > 1 => (MASTER, "SYNC_MASTER"),
            // A master without slaves.
            None => (MASTER, "ASYNC_MASTER"),
        };
        [
            ("brokerId", id.to_string()),
            ("brokerName", shared.settings.broker_name(group).to_owned()),
            ("brokerRole", role.to_owned()),
        ]
    }
}

/// `host` is the address of the broker that the client sees.
fn properties(settings: &RocketmqSettings, host: SocketAddr) -> BTreeMap<&'static str, String> {
    let transactions = &settings.transactions;
    let delays: Vec<String> = settings
        .delay_levels_ms
        .iter()
        .copied()
        .map(delay)
        .collect();
    let mut properties = BTreeMap::from([
        (
            "autoCreateSubscriptionGroup",
            settings.auto_create_groups.to_string(),
        ),
        (
            "autoCreateTopicEnable",
            settings.auto_create_topics.to_string(),
        ),
        ("brokerClusterName", settings.cluster.to_string()),
        ("brokerIP1", host.ip().to_string()),
        ("brokerPermission", (topic::READ | topic::WRITE).to_string()),
        (
            "defaultTopicQueueNums",
            settings.template_queues.to_string(),
        ),
        ("enablePropertyFilter", "true".to_owned()),
        ("flushDiskType", "SYNC_FLUSH".to_owned()),
        ("listenPort", host.port().to_string()),
        ("maxMessageSize", settings.message_bytes_max.to_string()),
        ("messageDelayLevel", delays.join(" ")),
        ("msgTraceTopicName", topic::TRACE.to_owned()),
        ("namesrvAddr", settings.name_servers.join(";")),
        ("regionId", REGION.to_owned()),
        ("slaveReadEnable", "false".to_owned()),
        (
            "timerMaxDelaySec",
            (settings.timer_delay_ms_max / 1000).to_string(),
        ),
        ("traceOn", "true".to_owned()),
        ("traceTopicEnable", "true".to_owned()),
        (
            "transactionCheckInterval",
            transactions.check_interval_ms.to_string(),
        ),
        ("transactionCheckMax", transactions.checks_max.to_string()),
        ("transactionTimeOut", transactions.timeout_ms.to_string()),
    ]);
    let hours = settings.retention_hours.map(|hours| hours.to_string());
    properties.extend(hours.map(|hours| ("fileReservedTime", hours)));
    properties
}

/// `30s`, `5m` or `2h`.
fn delay(ms: u64) -> String {
    let seconds = ms / 1000;
    match (seconds % 3600, seconds % 60) {
        (0, _) => format!("{}h", seconds / 3600),
        (_, 0) => format!("{}m", seconds / 60),
        _ => format!("{seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_read_as_in_the_settings_of_apache() {
        let settings = RocketmqSettings::default();
        let properties = properties(&settings, settings.own_host());
        assert_eq!(
            properties["messageDelayLevel"],
            "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h"
        );
    }
}
