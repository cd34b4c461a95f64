//! Reports the settings of the broker, with the names that Apache's broker has for them (request 26).
//! Dashboards and `mqadmin getBrokerConfig` show them; [`tools`] changes some of them.

use std::collections::BTreeMap;

use declarations::rocketmq::topic;
use remoting::body::{DataVersion, to_vec};
use remoting::header::admin::BrokerConfigResponse;

use crate::broker_groups::MASTER;
use crate::connection::{Request, RocketmqCaller, RocketmqScope};
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::RequestError;
use crate::produce::storing::REGION;
use crate::tools;

/// The switches of Apache's broker that are always on here.
const ALWAYS_ON: &str = "brokerTopicEnable checkTransactionMessageEnable clusterTopicEnable enableLmqQuota \
    enablePropertyFilter litePullMessageEnable longPollingEnable messageIndexEnable notifyConsumerIdsChangedEnable \
    recallMessageEnable timerWheelEnable traceOn traceTopicEnable";
const ALWAYS_OFF: &str = "disableConsumeIfConsumerReadSlowly duplicationEnable fetchNameSrvAddrByDnsLookup \
    fetchNamesrvAddrByAddressServer isBrokerContainer isInBrokerContainer rejectPullConsumerEnable \
    rejectTransactionMessage timerStopDequeue timerStopEnqueue";
/// The other keys that have one value.
const CONSTANTS: [(&str, &str); 8] = [
    ("defaultMessageRequestMode", "PULL"),
    ("filterServerNums", "0"),
    ("flushDiskType", "SYNC_FLUSH"),
    ("maxTopicLength", "127"),
    ("msgTraceTopicName", topic::TRACE),
    ("regionId", REGION),
    ("startAcceptSendRequestTimeStamp", "0"),
    ("timerPrecisionMs", "1000"),
];

/// Request 26: the settings as Java properties, sorted by name.
pub fn broker_settings(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let text = tools::properties_text(&broker_properties(scope.caller, scope.shared));
    let version = to_vec(&DataVersion::default());
    let header = BrokerConfigResponse {
        version: Some(String::from_utf8_lossy(&version)),
    };
    request
        .responder
        .fields_and_body(None, &header, 0, scope.cx, |out, _| {
            out.extend_from_slice(text.as_bytes())
        });
    Ok(())
}

/// All settings, as this client sees them.
pub fn broker_properties(
    caller: &RocketmqCaller,
    shared: &RocketmqCoordinator,
) -> BTreeMap<&'static str, String> {
    let (settings, table) = (&shared.settings, &shared.settings.rocketmq);
    let cleaning = settings.disk_cleaning_percent;
    let name = shared.groups.name_for(caller.identity.peer());
    let mut properties = BTreeMap::from([
        ("brokerClusterName", settings.cluster.to_string()),
        (
            "brokerIP1",
            name.map_or_else(|| caller.host.ip().to_string(), str::to_owned),
        ),
        (
            tools::PERMISSION,
            shared.tools.permission(caller.broker_group).to_string(),
        ),
        ("cleanFileForciblyEnable", cleaning.is_some().to_string()),
        ("configBlackList", table.fixed_settings.join(";")),
        ("listenPort", caller.host.port().to_string()),
        (
            "maxLiteSubscriptionCount",
            table.max_lite_subscriptions.to_string(),
        ),
        ("maxLmqConsumeQueueNum", table.max_lite_topics.to_string()),
        ("minLiteTTl", table.lite_topic_min_idle_ms.to_string()),
        (
            "priorityOrderAsc",
            (!table.lowest_priority_first).to_string(),
        ),
        ("useTLS", settings.name_server_tls().is_some().to_string()),
    ]);
    let on = ALWAYS_ON.split(' ').map(|name| (name, "true"));
    let off = ALWAYS_OFF.split(' ').map(|name| (name, "false"));
    let constants = on.chain(off).chain(CONSTANTS);
    properties.extend(constants.map(|(name, value)| (name, value.to_owned())));
    properties.extend(
        tools::BROKER_KEYS
            .iter()
            .map(|key| (key.name, (key.get)(settings))),
    );
    properties.extend(cleaning.map(|it| ("diskSpaceCleanForciblyRatio", it.to_string())));
    let exporter = settings.metrics_port.map_or("DISABLE", |_| "PROM");
    properties.insert("metricsExporterType", exporter.to_owned());
    properties.extend(
        settings
            .metrics_port
            .map(|it| ("metricsPromExporterPort", it.to_string())),
    );
    properties.extend(role_properties(caller, shared));
    properties.extend(shared.tools.mapped.properties());
    let role = shared.groups.serving.role.as_ref();
    let port = role.and_then(|role| role.replication_port);
    properties.extend(port.map(|port| ("haListenPort", port.to_string())));
    properties
}

/// What the dialled node is in the routes of this client.
fn role_properties(
    caller: &RocketmqCaller,
    shared: &RocketmqCoordinator,
) -> [(&'static str, String); 3] {
    let (groups, group, peer) = (&shared.groups, caller.broker_group, caller.identity.peer());
    let master = groups.masters(peer).get(group.index()).copied().flatten();
    let slave = groups
        .serving
        .dialled(peer)
        .filter(|node| master.is_some_and(|master| master != *node));
    let is_sync = groups.serving.role.as_ref().is_some_and(|it| it.is_sync);
    let (id, role) = match slave {
        Some(node) => (groups.broker_id(group, node), "SLAVE"),
        None if shared.is_slave() => (groups.own_id(), "SLAVE"),
        None if is_sync || groups.serving.nodes.len() > 1 => (MASTER, "SYNC_MASTER"),
        None => (MASTER, "ASYNC_MASTER"),
    };
    [
        ("brokerId", id.to_string()),
        ("brokerName", shared.settings.broker_name(group).to_owned()),
        ("brokerRole", role.to_owned()),
    ]
}
