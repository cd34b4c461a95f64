//! `<networkConnectors>`.

use toml::Table;

use super::element::{USUAL, XmlElement};
use super::translator::XmlType::{self, Count, Flag, Signed, Text};
use super::translator::{XmlTranslator, qualified_parts, snake_case};
use crate::activemq::NetworkUri;
use crate::foreign::KeyOutcome::{Changed, Refused, WithoutEffect};

const CONNECTORS: &str = "activemq.network_connectors";
const REPLAY: &str = "conditionalNetworkBridgeFilterFactory";
const TUNING: &str = "Troika has no sockets or retries of a bridge to tune";
const PRIORITY: &str = "decreaseNetworkConsumerPriority";
/// It has the phrase [`NO_RELEASE`](crate::foreign::reasons::NO_RELEASE).
const NEAR_CONSUMERS_FIRST: &str = "<networkConnector> has no decreaseNetworkConsumerPriority, and the files do not \
    show the release of ActiveMQ. So it is true, as since 5.18: the consumers of another broker get only what this \
    broker's consumers have no room for. To share the messages as ActiveMQ 5.17 and older do, add \
    decreaseNetworkConsumerPriority=\"false\"";
/// The keys that one key store sets, with its attributes in `<sslContext>` and its system properties.
#[rustfmt::skip]
pub(super) const STORES: [&[(&str, &str)]; 2] = [
    &[("bridges.tls.ca", "trustStore"), ("bridges.tls.trust_store_password", "trustStorePassword")],
    &[
        ("bridges.tls.certificate", "keyStore"),
        ("bridges.tls.key_store_password", "keyStorePassword"),
        ("bridges.tls.key_password", "keyStoreKeyPassword"),
    ],
];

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
    (PRIORITY, Flag),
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
        let mut is_encrypted = false;
        let all = broker.inside("networkConnectors").into_iter();
        for connector in all.filter(|it| it.name == "networkConnector") {
            if self.starts_by_itself(connector) {
                let mut table = self.network_connector(connector);
                is_encrypted |= table
                    .get("uri")
                    .and_then(|it| it.as_str())
                    .is_some_and(|it| it.contains("ssl://"));
                let notes = &mut self.settings.differences;
                if self.is_before_5_17 {
                    table.entry(snake_case(PRIORITY)).or_insert(false.into());
                } else if connector.attribute(PRIORITY).is_none()
                    && !notes.contains(&NEAR_CONSUMERS_FIRST)
                {
                    notes.push(NEAR_CONSUMERS_FIRST);
                }
                table.extend(replay.clone());
                self.append(CONNECTORS, [table], connector);
            }
        }
        if is_encrypted {
            self.read_stores_of_bridges(broker);
        }
    }

    /// Must follow the transport connectors, whose outcomes for unused stores it replaces.
    fn read_stores_of_bridges(&mut self, broker: &XmlElement) {
        let context = broker
            .inside("sslContext")
            .into_iter()
            .find(|it| it.name == "sslContext");
        if let Some(context) = context {
            context.take("the sections [tls] and [bridges.tls]");
            let how = "only clients are checked against it, and no peer that a bridge dials";
            context.mark_attributes("crlPath", &Changed(how.into()));
        }
        for keys in STORES {
            let context = context.filter(|it| it.attribute(keys[0].1).is_some());
            for (key, name) in keys {
                let of_system = self
                    .placeholders
                    .system_property(&format!("javax.net.ssl.{name}"));
                match (context, of_system.map(String::from)) {
                    (Some(context), _) if name.ends_with("Store") => {
                        self.copy_location(context, name, key)
                    }
                    (Some(context), _) => self.copy(context, name, Text, key),
                    (None, Some(value)) => self.set(key, value, broker),
                    (None, None) => {}
                }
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
            }
            table.insert("uri".into(), uri.into());
        }
        for list in LISTS {
            let mut entries = Vec::new();
            for destination in connector.inside(list) {
                let kind = &*destination.name;
                if matches!(kind, "queue" | "topic") {
                    destination.take(CONNECTORS);
                    let names = self
                        .required(destination, "physicalName", CONNECTORS)
                        .unwrap_or_default();
                    if names.contains('?') {
                        destination
                            .refuse("Troika has no options of a destination, such as forceDurable");
                    }
                    let names = qualified_parts(kind, &names);
                    entries.extend(names.map(|(kind, name)| format!("{kind}://{name}")));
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
        let usual = all
            .clone()
            .filter(|it| it.name == "defaultNetworkBridgeFilterFactory");
        usual.for_each(|it| it.take(USUAL));
        let mut factories = all.filter(|it| it.name == REPLAY);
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
        if !replays_all_queues(broker, first) {
            first.mark(Changed(
                "it holds for all queues of this broker's network connectors".into(),
            ));
        }
        factories.for_each(|it| it.ignore("the first one holds for all queues"));
        table
    }
}

/// Whether the policy of every queue has a factory like this one.
fn replays_all_queues(broker: &XmlElement, factory: &XmlElement) -> bool {
    let is_alike = |other: &XmlElement| {
        let mut names = ["replayWhenNoConsumers", "replayDelay"].into_iter();
        other.name == REPLAY && names.all(|name| other.written(name) == factory.written(name))
    };
    let mut entries = broker.descendants();
    entries.retain(|it| it.name == "policyEntry" && it.attribute("queue").is_some());
    entries.iter().any(|it| it.written("queue").trim() == ">")
        && entries
            .iter()
            .all(|it| it.descendants().into_iter().any(is_alike))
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
