//! `<transportConnectors>`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use toml::Value;

use super::element::{CONTAINER, USUAL, XmlElement};
use super::mqtt_options::ALWAYS_STEALS;
use super::options::ConnectorOptions;
use super::ssl_context::{CERTIFICATE, ConnectorTls};
use super::translator::XmlTranslator;
use super::translator::XmlType::{Flag, Text};
use crate::foreign::KeyOutcome::Taken;
use crate::listeners::{AMQP_PORT, AMQPS_PORT};
use crate::{FurtherPort, ListenHost, ListenerName};

const OPENWIRE: &str = "listeners.openwire";
const OPENWIRES: &str = "listeners.openwires";
pub(super) const AMQP: &str = "listeners.amqp";
pub(super) const AMQPS: &str = "listeners.amqps";
/// For connectors at other ports than those, where clients of AMQP 0-9-1 must still find the server.
pub(super) const AMQP10: &str = "listeners.amqp10";
pub(super) const AMQP10S: &str = "listeners.amqp10s";
pub(super) const MQTT: &str = "listeners.mqtt";
pub(super) const MQTTS: &str = "listeners.mqtts";
const AUTO: &str = "listeners.auto";
pub(super) const BIND: &str = "listeners.bind_of";
pub(super) const FURTHER: &str = "listeners.further_of";
/// The options of a connector that make its TLS differ from another's.
const TLS_OPTIONS: [&str; 4] = [
    "needClientAuth",
    "wantClientAuth",
    "enabledProtocols",
    "enabledCipherSuites",
];

/// Each is compared with the earlier ones, and may get an entry in `openwire.connectors`.
const CONNECTORS_MAX: usize = 64;

/// These are open by default, but not in a broker whose file does not have them.
const OPTIONAL_LISTENERS: [&str; 7] = [
    "listeners.stomp",
    "listeners.stomps",
    "listeners.stomp_ws",
    "listeners.web_stomp",
    MQTT,
    MQTTS,
    "listeners.web_mqtt",
];

/// The `uri` of a connector.
struct ConnectorUri<'a> {
    /// Without `nio`, which is only another implementation.
    scheme: String,
    host: &'a str,
    port: &'a str,
    options: &'a str,
}

impl<'a> ConnectorUri<'a> {
    fn parse(uri: &'a str) -> Option<ConnectorUri<'a>> {
        let (scheme, rest) = uri.trim().split_once(':')?;
        let (address, options) = rest.split_once('?').unwrap_or((rest, ""));
        let address = address.trim_start_matches('/').split('/').next()?;
        let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
        let words = scheme.split('+').filter(|word| *word != "nio");
        Some(ConnectorUri {
            scheme: words.collect::<Vec<_>>().join("+").to_lowercase(),
            host,
            port,
            options,
        })
    }

    /// The key of our listener, or why there is none.
    fn listener(&self) -> Result<&'static str, &'static str> {
        Ok(match &*self.scheme {
            "" | "tcp" => OPENWIRE,
            "ssl" => OPENWIRES,
            "stomp" => "listeners.stomp",
            "stomp+ssl" => "listeners.stomps",
            "ws" => "listeners.stomp_ws",
            "wss" => "listeners.stomp_wss",
            "auto" => AUTO,
            "auto+ssl" => "listeners.auto_tls",
            "amqp" if self.port.parse() == Ok(AMQP_PORT) => AMQP,
            "amqp" => AMQP10,
            "amqp+ssl" if self.port.parse() == Ok(AMQPS_PORT) => AMQPS,
            "amqp+ssl" => AMQP10S,
            "mqtt" => MQTT,
            "mqtt+ssl" => MQTTS,
            "http" | "https" => return Err("Troika does not serve OpenWire over HTTP"),
            _ => return Err("Troika does not serve this transport"),
        })
    }

    fn has_tls(&self) -> bool {
        self.scheme.ends_with("ssl") || self.scheme == "wss"
    }

    /// What the options demand of TLS.
    fn tls_demands(&self) -> BTreeSet<String> {
        let options = self.options.split('&').map(str::trim);
        let options = options.map(|it| it.strip_prefix("transport.").unwrap_or(it));
        let is_demand = |option: &&str| {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            self.has_tls() && TLS_OPTIONS.contains(&name.trim()) && value != "false"
        };
        options.filter(is_demand).map(String::from).collect()
    }

    /// Our address for the host.
    fn bind(&self) -> Result<String, String> {
        Ok(match self.host.parse()? {
            ListenHost::Address(ip) if ip == IpAddr::from([127, 0, 0, 1]) => {
                ListenHost::LOCALHOST.into()
            }
            host => host.to_string(),
        })
    }
}

impl XmlTranslator<'_> {
    pub(super) fn read_connectors(&mut self, broker: &XmlElement) {
        for key in OPTIONAL_LISTENERS {
            self.set(key, false, broker);
        }
        let connectors = broker.inside("transportConnectors");
        let connectors = connectors
            .into_iter()
            .filter(|it| it.name == "transportConnector");
        let connectors = Vec::from_iter(connectors.filter(|it| self.starts_by_itself(it)));
        let (addressed, bare): (Vec<_>, Vec<_>) = connectors
            .into_iter()
            .partition(|it| it.attribute("uri").is_some());
        let mut served = Vec::new();
        for connector in &addressed {
            served.extend(self.read_connector(connector, &served));
        }
        let is_unserved = |connector: &&XmlElement| {
            let uri = self.placeholders.resolve(connector.written("uri"));
            uri.is_ok_and(|uri| ConnectorUri::parse(&uri).is_some_and(|it| it.listener().is_err()))
        };
        let lacks_connector = bare.is_empty() && addressed.iter().all(is_unserved);
        self.settings.lacks_connector = lacks_connector;
        self.limit_frames(&served);
        self.limit_connections(&served);
        self.add_connector_entries(&served);
        let tls = served
            .iter()
            .map(|it| it.tls)
            .max()
            .unwrap_or(ConnectorTls::Plain);
        self.read_ssl_context(broker, tls);
        self.separate_tls(&served);
        // MQTT's connectors change nothing for the ports of other protocols.
        let others = Vec::from_iter(served.iter().filter(|it| !it.is_mqtt()).map(|it| it.tls));
        if !others.is_empty()
            && others
                .iter()
                .all(|it| *it == ConnectorTls::RequiredCertificates)
        {
            // Certificates alone decide who comes in, so the ports of other protocols must admit nobody by default.
            self.set("access.default_users", false, broker);
            self.append("access.anonymous_networks", [""; 0], broker);
        }
        let has_tls = tls != ConnectorTls::Plain;
        let has_certificate = self.settings.get("tls.certificate").is_some();
        let needs_one = others.iter().any(|it| *it != ConnectorTls::Plain);
        if (has_certificate || needs_one) && self.settings.get(OPENWIRES).is_none() {
            self.set(OPENWIRES, 0, broker);
        }
        let mut wants_usual_port = false;
        for connector in bare {
            wants_usual_port |= self.read_bare_connector(connector, tls);
        }
        self.restrict_amqp(broker, &served);
        // OpenWire's listener cannot be closed. It must not be a way around TLS.
        if self.settings.get(OPENWIRE).is_none() && !others.is_empty() && !wants_usual_port {
            let auto = self.settings.get(AUTO).cloned();
            let shared = auto.filter(|port| port.as_integer() == Some(61616));
            if has_tls && shared.is_none() {
                self.append("listeners.tls_required", ["openwire"], broker);
            }
            self.set(OPENWIRE, shared.unwrap_or(0.into()), broker);
        }
    }

    /// AMQP's plain listener cannot be closed. Without a connector, it must not admit clients that the file keeps out.
    fn restrict_amqp(&mut self, broker: &XmlElement, served: &[ConnectorOptions<'_>]) {
        for (key, usual, second) in [(AMQP, AMQP_PORT, AMQP10S), (AMQPS, AMQPS_PORT, AMQP10)] {
            let is_open = key == AMQP || self.settings.get(CERTIFICATE).is_some();
            if is_open
                && self.settings.get(second).and_then(|it| it.as_integer()) == Some(usual.into())
            {
                self.set(key, 0, broker);
            }
        }
        if served.iter().any(|it| it.listener == "amqp10")
            || self.settings.get(AMQP).and_then(|it| it.as_integer()) == Some(AMQP_PORT.into())
        {
            return;
        }
        let tls_of = |listener| Some(served.iter().find(|it| it.listener == listener)?.tls);
        let needs_certificate = |tls| tls == ConnectorTls::RequiredCertificates;
        let is_detected = tls_of("auto").is_some()
            || tls_of("auto_tls").is_some_and(|tls| !needs_certificate(tls));
        match tls_of("amqps").or(tls_of("amqp10s")) {
            _ if is_detected => {}
            Some(tls) if needs_certificate(tls) => {
                self.append("listeners.tls_required", ["amqp"], broker)
            }
            Some(_) => {}
            None => self.set("amqp.activemq_anonymous", false, broker),
        }
    }

    /// The listeners of the connectors that serve AMQP or MQTT. Must follow the connectors, and precede the console.
    pub(super) fn connectors_beyond_jms(&self) -> impl Iterator<Item = ListenerName> {
        use ListenerName::{Openwire, Openwires, Stomp, Stomps};
        let served = self.settings.get(BIND).and_then(Value::as_table);
        let names = served.into_iter().flat_map(|it| it.keys());
        let names = names.filter_map(|name| name.parse().ok());
        names.filter(|name| ![Openwire, Openwires, Stomp, Stomps].contains(name))
    }

    /// Leaves out a connector that waits for a call over JMX.
    pub(super) fn starts_by_itself(&self, connector: &XmlElement) -> bool {
        let starts = self.flag(connector, "autoStart", USUAL) != Some(false);
        if !starts {
            connector.omit("it has autoStart=\"false\", and Troika cannot start it later; remove that to use it");
        }
        starts
    }

    /// Amazon MQ's files name a connector only for its options. Returns whether it needs OpenWire's usual port.
    fn read_bare_connector(&mut self, connector: &XmlElement, tls: ConnectorTls) -> bool {
        let name = self
            .text(connector, "name", CONTAINER)
            .unwrap_or_default()
            .to_lowercase();
        let (key, port) = match &*name {
            _ if name.contains("amqp") => (AMQP, AMQP_PORT.into()),
            _ if name.contains("mqtt") => (MQTT, crate::listeners::MQTT_PORT.into()),
            "stomp" => ("listeners.stomp", 61613),
            "ws" | "wss" => ("listeners.stomp_ws", 61614),
            _ => (OPENWIRE, 61616),
        };
        let is_placed = self.settings.get(key).is_some_and(|it| it.is_integer());
        let opens = !is_placed && tls == ConnectorTls::Plain && name != "wss";
        if opens && key != OPENWIRE {
            self.set(key, port, connector);
        }
        match opens {
            true => connector.take(&format!("{key}, at its usual port of listeners.bind")),
            false => {
                connector.take("options for the other connectors; it has no uri, and opens no port")
            }
        }
        self.read_connector_attributes(connector, key);
        opens && key == OPENWIRE
    }

    /// `None` if it is not served.
    fn read_connector<'e>(
        &mut self,
        connector: &'e XmlElement,
        earlier: &[ConnectorOptions<'_>],
    ) -> Option<ConnectorOptions<'e>> {
        if earlier.len() >= CONNECTORS_MAX {
            connector.omit(&format!(
                "Troika serves at most {CONNECTORS_MAX} connectors"
            ));
            return None;
        }
        let Some(text) = self.text(connector, "uri", BIND) else {
            connector.take_whole(CONTAINER);
            return None;
        };
        connector.take(CONTAINER);
        let malformed = "its uri must be like tcp://0.0.0.0:61616";
        let refused = |why: &str| {
            connector.refuse(why);
            None
        };
        let Some(uri) = ConnectorUri::parse(&text) else {
            return refused(malformed);
        };
        if uri.scheme == "vm" {
            connector.ignore("vm:// is for clients inside ActiveMQ's process");
            return None;
        }
        let key = uri.listener().map_err(|why| connector.omit(why)).ok()?;
        let (Ok(port), Ok(bind)) = (uri.port.parse::<u16>(), uri.bind()) else {
            return refused(malformed);
        };
        let listener = key.trim_start_matches("listeners.");
        let tls_demands = uri.tls_demands();
        match earlier.iter().find(|it| it.listener == listener) {
            None => {
                self.insert(BIND, listener, bind, connector);
                self.set(key, i64::from(port), connector);
                connector.take(key);
                connector.mark_attributes("uri", &Taken(format!("{key} and {BIND}")));
                self.read_connector_attributes(connector, key);
            }
            Some(first) if first.tls_demands == tls_demands => {
                let host = bind.parse().ok();
                let further =
                    self.add_further_port(key, &FurtherPort { host, port }, &connector.place);
                connector.take(further);
                connector.mark_attributes("uri", &Taken(further.into()));
                self.read_connector_attributes(
                    connector,
                    if key == OPENWIRE { further } else { key },
                );
            }
            Some(_) => {
                connector.omit(&format!(
                    "all ports of {key} have the same TLS, and an earlier connector has other options for it"
                ));
                return None;
            }
        }
        let tls = match uri.has_tls() {
            true => ConnectorTls::ServerCertificate,
            false => ConnectorTls::Plain,
        };
        let mut options = self.read_options(connector, listener, uri.options, tls);
        (options.port, options.tls_demands) = (port, tls_demands);
        Some(options)
    }

    /// Returns the setting that has the port.
    pub(super) fn add_further_port(
        &mut self,
        key: &str,
        port: &FurtherPort,
        place: &str,
    ) -> &'static str {
        let port = Value::from(port.to_string());
        if let Some(list) = FurtherPort::key_for(key) {
            self.settings.append(list, [port].into_iter(), place);
            return list;
        }
        let known = self.settings.get(FURTHER).and_then(Value::as_table);
        let mut table = known.cloned().unwrap_or_default();
        let ports = table.entry(key.trim_start_matches("listeners."));
        if let Value::Array(ports) = ports.or_insert(Value::Array(Vec::new())) {
            ports.push(port);
        }
        self.settings.set(FURTHER, table.into(), place);
        FURTHER
    }

    fn read_connector_attributes(&mut self, connector: &XmlElement, key: &str) {
        connector.ignore_attributes("name", "listeners have the names of their keys");
        if key.starts_with("listeners.stomp_ws") {
            // ActiveMQ does not look at a request's `Origin`.
            self.set("listeners.anonymous_pages", true, connector);
        }
        if [MQTT, MQTTS].contains(&key) {
            // ActiveMQ has no virtual hosts.
            self.set("mqtt.ignore_colons_in_username", true, connector);
            if self.flag(connector, "allowLinkStealing", USUAL) == Some(false) {
                connector.omit_attributes("allowLinkStealing", ALWAYS_STEALS);
            }
        }
        match key {
            OPENWIRE => self.copy(connector, "discoveryUri", Text, "activemq.discovery_uri"),
            _ => {
                connector.omit_attributes("discoveryUri", "only the tcp:// connector is announced")
            }
        }
        let update = "openwire.update_cluster_clients";
        let updates = self.flag(connector, "updateClusterClients", update) == Some(true);
        if updates {
            self.set(update, true, connector);
        }
        for (name, kind, key) in [
            (
                "updateClusterFilter",
                Text,
                "openwire.update_cluster_filter",
            ),
            (
                "rebalanceClusterClients",
                Flag,
                "openwire.rebalance_cluster_clients",
            ),
            (
                "updateClusterClientsOnRemove",
                Flag,
                "openwire.update_cluster_clients_on_remove",
            ),
        ] {
            match updates {
                true => self.copy(connector, name, kind, key),
                false => connector.ignore_attributes(name, "it needs updateClusterClients"),
            }
        }
    }
}
