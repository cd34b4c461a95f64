//! `<networkConnectors>`.

use toml::Table;

use super::broker::{MISSING, TUNING};
use super::element::XmlElement;
use super::translator::XmlType::{self, Count, Flag, Signed, Text};
use super::translator::{XmlTranslator, parts, snake_case};
use crate::activemq::NetworkUri;
use crate::foreign::KeyOutcome::{Changed, Omitted, Refused, WithoutEffect};

const CONNECTORS: &str = "activemq.network_connectors";

const ATTRIBUTES: &[(&str, XmlType)] = &[
    ("name", Text),
    ("userName", Text),
    ("password", Text),
    ("remoteUserName", Text),
    ("remotePassword", Text),
    ("duplex", Flag),
    ("dynamicOnly", Flag),
    ("staticBridge", Flag),
    ("syncDurableSubs", Flag),
    ("conduitSubscriptions", Flag),
    ("suppressDuplicateTopicSubscriptions", Flag),
    ("bridgeTempDestinations", Flag),
    ("decreaseNetworkConsumerPriority", Flag),
    ("consumerPriorityBase", Signed),
    ("networkTTL", Signed),
    ("messageTTL", Signed),
    ("consumerTTL", Signed),
    ("prefetchSize", Signed),
    ("advisoryPrefetchSize", Signed),
    ("advisoryAckPercentage", Signed),
];

const LISTS: [&str; 3] = [
    "dynamicallyIncludedDestinations",
    "staticallyIncludedDestinations",
    "excludedDestinations",
];

/// Options of a URI for ActiveMQ's sockets and retries. So are those of `wireFormat`.
const TUNING_OPTIONS: &str = "keepAlive useKeepAlive soTimeout soWriteTimeout soLinger connectionTimeout tcpNoDelay \
    socketBufferSize ioBufferSize useInactivityMonitor trace daemon backOffMultiplier minConnectTime timeout \
    maxReconnectAttempts startupMaxReconnectAttempts randomize priorityBackup updateURIsSupported sendBufferSize \
    receiveBufferSize";

impl XmlTranslator<'_> {
    pub(super) fn read_networks(&mut self, broker: &XmlElement) {
        let replay = self.replay(broker);
        for connector in broker.inside("networkConnectors") {
            match &*connector.name {
                "networkConnector" => {
                    let mut table = self.network_connector(connector);
                    table.extend(replay.clone());
                    self.append(CONNECTORS, [table], connector);
                }
                "ldapNetworkConnector" | "multicastNetworkConnector" => connector.refuse(MISSING),
                _ => {}
            }
        }
    }

    fn network_connector(&self, connector: &XmlElement) -> Table {
        let mut table = self.table(connector, ATTRIBUTES, CONNECTORS);
        if let Some(uri) = self.required(connector, "uri", CONNECTORS) {
            let (uri, options) = without_tuning(&uri);
            for name in options {
                let key = format!("the option {name} of <networkConnector>");
                connector.remark(&connector.place, key, WithoutEffect(TUNING.into()));
            }
            if let Err(why) = uri.parse::<NetworkUri>() {
                connector.mark_attributes("uri", &Refused(why));
            } else if uri.contains("ssl://") {
                let how = "the peer is verified with [bridges.tls], not with <sslContext>";
                connector.mark_attributes("uri", &Changed(how.into()));
            }
            table.insert("uri".into(), uri.into());
        }
        connector.ignore_attributes(
            "dispatchAsync gcDestinationViews gcSweepTime useBrokerNamesAsIdSeed",
            TUNING,
        );
        connector.ignore_attributes(
            "alwaysSyncSend checkDuplicateMessagesOnDuplex",
            "each message is confirmed, and checked for being a repeat",
        );
        for name in [
            "useCompression",
            "useVirtualDestSubs",
            "suppressDuplicateQueueSubscriptions",
            "conduitNetworkQueueSubscriptions",
            "advisoryForFailedForward",
        ] {
            self.expect(connector, name, false, Omitted(MISSING.into()));
        }
        // Without these, other messages would be forwarded.
        let as_list = Refused("write it as an element that lists destinations".into());
        connector.mark_attributes(&format!("destinationFilter {}", LISTS.join(" ")), &as_list);
        for list in LISTS {
            let mut entries = Vec::new();
            for destination in connector.inside(list) {
                let kind = &*destination.name;
                if matches!(kind, "queue" | "topic") {
                    destination.take(CONNECTORS);
                    let names = self
                        .physical_name(destination, CONNECTORS)
                        .unwrap_or_default();
                    if names.contains('?') {
                        destination
                            .refuse("Troika has no options of a destination, such as forceDurable");
                    }
                    entries.extend(parts(&names).map(|name| format!("{kind}://{name}")));
                }
            }
            if !entries.is_empty() {
                table.insert(snake_case(list), entries.into());
            }
        }
        table
    }

    /// ActiveMQ's replay belongs to a policy, and ours to a connector.
    fn replay(&self, broker: &XmlElement) -> Table {
        let all = broker.descendants().into_iter();
        let mut factories = all.filter(|it| it.name == "conditionalNetworkBridgeFilterFactory");
        let Some(first) = factories.next() else {
            return Table::new();
        };
        let mut table = self.table(
            first,
            &[("replayWhenNoConsumers", Flag), ("replayDelay", Count)],
            CONNECTORS,
        );
        table
            .entry("replay_when_no_consumers")
            .or_insert(false.into());
        first.mark(Changed(
            "it holds for all queues of this broker's network connectors".into(),
        ));
        first.omit_attributes("rateLimit rateDuration selectorAware", MISSING);
        factories.for_each(|it| it.ignore("the first one holds for all queues"));
        table
    }
}

/// The URI without [`TUNING_OPTIONS`], and their names.
fn without_tuning(uri: &str) -> (String, Vec<&str>) {
    let (mut kept, mut removed) = (String::new(), Vec::new());
    for piece in uri.split_inclusive([',', ')']) {
        let text = piece.trim_end_matches([',', ')']);
        let (place, options) = text.split_once('?').unwrap_or((text, ""));
        kept.push_str(place);
        let mut separator = '?';
        for option in options.split('&').filter(|it| !it.is_empty()) {
            let name = option.split('=').next().unwrap_or_default();
            let bare = name.strip_prefix("socket.").unwrap_or(name);
            if name.starts_with("wireFormat.") || TUNING_OPTIONS.split(' ').any(|it| it == bare) {
                removed.push(name);
            } else {
                kept.push(std::mem::replace(&mut separator, '&'));
                kept.push_str(option);
            }
        }
        kept.push_str(&piece[text.len()..]);
    }
    (kept, removed)
}
