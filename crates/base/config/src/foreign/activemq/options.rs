//! The options in the URI of a transport connector.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::connectors::{AMQP, AMQP10, AMQP10S, AMQPS, MQTT, MQTTS};
use super::element::{CATALOG, USUAL, XmlElement};
use super::ssl_context::{CLIENT_CA, ConnectorTls, NEEDS_CERTIFICATE};
use super::translator::XmlTranslator;
use crate::AmqpConfig;
use crate::foreign::KeyOutcome::{self, Changed, Omitted, Refused, Taken};
use crate::foreign::java_tls::JavaTlsOffer;
use crate::foreign::reasons::AS_IN_ACTIVEMQ;
use crate::keys::bounds;
use crate::openwire::FRAME_SIZE_MAX;
use crate::spelling::{may_be_safeguard, mistyped};

const CONNECTIONS: &str = "listeners.connections_of";
/// For the ports that also serve AMQP 0-9-1, which the file does not limit.
const AMQP10_CONNECTIONS: &str = "listeners.amqp10_connections_of";
const WITHOUT_SASL: &str = "amqp.sasl_optional";
const FRAME_SIZE: &str = "openwire.max_frame_size";

/// The options of AMQP 1.0 with their keys, and how many of their units are one of the key's.
const AMQP_NUMBERS: [(&str, &str, u64); 5] = [
    // ActiveMQ also compares whole messages with it.
    ("maxFrameSize", "amqp.max_message_size", 1),
    ("maxAmqpFrameSize", "amqp.frame_max", 1),
    ("idleTimeout", "amqp.heartbeat", 1000),
    ("producerCredit", "amqp.max_link_credit", 1),
    // The name of that in old versions.
    ("prefetch", "amqp.max_link_credit", 1),
];

/// What the options of a served connector ask of settings that all connectors share.
pub(super) struct ConnectorOptions<'e> {
    pub connector: &'e XmlElement,
    pub listener: &'static str,
    pub port: u16,
    /// Its options for TLS, as they are written.
    pub tls_demands: BTreeSet<String>,
    /// The keys of its entry in `openwire.connectors`.
    pub entry: Table,
    /// The option `maximumConnections` as it is written, with its number.
    connections_max: Option<(String, u32)>,
    pub tls: ConnectorTls,
    pub offer: JavaTlsOffer,
    /// Each option that limits frames, with its bytes.
    frame_limits: Vec<(String, u64)>,
}

impl ConnectorOptions<'_> {
    fn is_amqp(&self) -> bool {
        self.is_one_of(&[AMQP, AMQPS, AMQP10, AMQP10S])
    }

    fn is_one_of(&self, keys: &[&str]) -> bool {
        keys.iter()
            .any(|key| key.strip_prefix("listeners.") == Some(self.listener))
    }

    pub fn is_mqtt(&self) -> bool {
        self.is_one_of(&[MQTT, MQTTS])
    }

    /// The name of an option without its prefix, if it may be one of AMQP 1.0.
    fn amqp_option<'n>(&self, name: &'n str) -> Option<&'n str> {
        match name.strip_prefix("wireFormat.amqp.") {
            Some(name) => Some(name),
            None if self.is_amqp() => Some(name.strip_prefix("wireFormat.").unwrap_or(name)),
            None if self.listener.starts_with("stomp_ws") => name
                .strip_prefix("wireFormat.")
                .filter(|name| *name != "maxFrameSize"),
            None => None,
        }
    }

    fn report(&self, name: &str, outcome: KeyOutcome) {
        let key = format!("the option {name} of <transportConnector>");
        self.connector.remark(&self.connector.place, key, outcome);
    }
}

impl XmlTranslator<'_> {
    pub(super) fn read_options<'e>(
        &mut self,
        connector: &'e XmlElement,
        listener: &'static str,
        options: &str,
        tls: ConnectorTls,
    ) -> ConnectorOptions<'e> {
        let offer = match tls {
            ConnectorTls::Plain => JavaTlsOffer::default(),
            _ => self.offer_of_java(),
        };
        let mut found = ConnectorOptions {
            connector,
            listener,
            port: 0,
            tls_demands: BTreeSet::new(),
            entry: Table::new(),
            connections_max: None,
            tls,
            offer,
            frame_limits: Vec::new(),
        };
        for option in options.split('&').filter(|it| !it.is_empty()) {
            let (written, value) = option.split_once('=').unwrap_or((option, ""));
            let (written, value) = (written.trim(), value.trim());
            // An auto:// connector has the options of each protocol under its name.
            let name = written.strip_prefix("transport.").unwrap_or(written);
            let name = name
                .replace("wireFormat.default.", "wireFormat.")
                .replace("wireFormat.stomp.", "wireFormat.");
            if let Some(outcome) = self.read_mqtt_option(connector, found.is_mqtt(), &name, value) {
                found.report(written, outcome);
                continue;
            }
            if let Some(outcome) = found.read_entry_option(&name, value) {
                found.report(written, outcome);
                continue;
            }
            let of_amqp = found.amqp_option(&name);
            if let Some(&(_, key, unit)) = AMQP_NUMBERS.iter().find(|it| Some(it.0) == of_amqp) {
                found.report(written, self.read_amqp_number(connector, key, unit, value));
                continue;
            }
            let name = name.replace("wireFormat.amqp.", "wireFormat.");
            let outcome = match (&*name, value.parse::<u64>()) {
                ("wireFormat.maxFrameSize", Ok(bytes @ 1..)) => {
                    found.frame_limits.push((written.into(), bytes));
                    continue;
                }
                ("wireFormat.maxFrameSize", _) => Omitted("it must be a number above 0".into()),
                ("maximumConnections", Ok(count @ 1..)) if !found.is_one_of(&[AMQP, AMQPS]) => {
                    let count = u32::try_from(count).unwrap_or(u32::MAX);
                    found.connections_max = Some((written.into(), count));
                    continue;
                }
                _ => self.read_option(&mut found, &name, value),
            };
            found.report(written, outcome);
        }
        found
    }

    /// One value holds for all ports: the highest. It lowers no limit that AMQP 0-9-1 has, too.
    fn read_amqp_number(
        &mut self,
        connector: &XmlElement,
        key: &'static str,
        unit: u64,
        value: &str,
    ) -> KeyOutcome {
        let (Ok(number), Some((min, max))) = (value.parse::<u64>(), bounds(key)) else {
            return Omitted("it must be a number that is not negative".into());
        };
        let wanted = number.div_ceil(unit);
        let earlier = self.settings.get(key).and_then(|it| it.as_integer());
        let usual = AmqpConfig::default();
        let least = match key {
            "amqp.max_message_size" => usual.max_message_size,
            "amqp.frame_max" => usual.frame_max.into(),
            "amqp.heartbeat" => usual.heartbeat.into(),
            _ => 0,
        };
        let taken = wanted
            .clamp(min, max)
            .max(earlier.map_or(least, |it| it as u64));
        self.set(key, taken as i64, connector);
        match taken == wanted {
            true => Taken(key.into()),
            false => Changed(format!("{key} is {taken}")),
        }
    }

    fn read_option(
        &mut self,
        found: &mut ConnectorOptions<'_>,
        name: &str,
        value: &str,
    ) -> KeyOutcome {
        let (connector, is_on) = (found.connector, value.eq_ignore_ascii_case("true"));
        let has_tls = found.tls != ConnectorTls::Plain;
        // Java decodes the URI, and reads a list with commas.
        let list = || {
            value
                .replace("%2C", ",")
                .replace("%2c", ",")
                .replace("%20", " ")
        };
        match name {
            "needClientAuth" | "wantClientAuth" if value.eq_ignore_ascii_case("false") => {
                Taken(USUAL.into())
            }
            "needClientAuth" | "wantClientAuth" if !is_on => {
                Refused("it must be true or false".into())
            }
            "needClientAuth" if !has_tls => {
                Refused("this connector has no TLS; use ssl://, or remove the option".into())
            }
            "wantClientAuth" | "enabledProtocols" | "enabledCipherSuites" if !has_tls => {
                Omitted("as in ActiveMQ, this connector has no TLS; use ssl://".into())
            }
            "needClientAuth" => {
                found.tls = ConnectorTls::RequiredCertificates;
                self.set(NEEDS_CERTIFICATE, true, connector);
                Taken(NEEDS_CERTIFICATE.into())
            }
            "wantClientAuth" => {
                found.tls = found.tls.max(ConnectorTls::ClientCertificates);
                Taken(CLIENT_CA.into())
            }
            "enabledProtocols" => found.offer.allow_protocols(&list()),
            "enabledCipherSuites" => found.offer.allow_suites(&list()),
            "maximumConnections" if found.is_one_of(&[AMQP, AMQPS]) => match value.parse::<u32>() {
                Ok(count @ 1..) => {
                    self.insert(
                        AMQP10_CONNECTIONS,
                        found.listener,
                        i64::from(count),
                        connector,
                    );
                    Taken(AMQP10_CONNECTIONS.into())
                }
                Ok(0) | Err(_) => Omitted("it must be a number above 0".into()),
            },
            "wireFormat.allowNonSaslConnections" => {
                if is_on {
                    self.set(WITHOUT_SASL, true, connector);
                }
                Taken(WITHOUT_SASL.into())
            }
            "maximumConnections" => Refused("it must be a number above 0".into()),
            _ => CATALOG
                .outcome(&format!("option.{name}"), value)
                .unwrap_or_else(|| {
                    let may_restrict = may_be_safeguard(name)
                        || has_tls && name.to_lowercase().contains("protocol")
                        || mistyped(name, &["needClientAuth", "enabledProtocols"]).is_some();
                    let unknown = "Troika does not know this option".into();
                    if name.starts_with("jms.") {
                        Omitted(format!(
                            "{AS_IN_ACTIVEMQ}it counts only in the URL of a client"
                        ))
                    } else if may_restrict {
                        Refused(unknown)
                    } else {
                        Omitted(unknown)
                    }
                }),
        }
    }

    /// The ports of one listener share a limit, which is the sum of theirs.
    pub(super) fn limit_connections(&mut self, served: &[ConnectorOptions<'_>]) {
        for options in served {
            let Some((written, _)) = &options.connections_max else {
                continue;
            };
            let alike = served.iter().filter(|it| it.listener == options.listener);
            let counts = alike.map(|it| Some(i64::from(it.connections_max.as_ref()?.1)));
            let outcome = match counts.sum::<Option<i64>>() {
                Some(sum) => {
                    self.insert(
                        CONNECTIONS,
                        options.listener,
                        Value::from(sum),
                        options.connector,
                    );
                    Taken(CONNECTIONS.into())
                }
                None => {
                    Omitted("the connectors of one kind share a limit, and another has none".into())
                }
            };
            options.report(written, outcome);
        }
    }

    /// One limit holds for all ports: the highest, so that no client is refused that ActiveMQ has served.
    pub(super) fn limit_frames(&mut self, served: &[ConnectorOptions<'_>]) {
        let of_connector =
            |it: &ConnectorOptions<'_>| it.frame_limits.iter().map(|(_, bytes)| *bytes).max();
        let limits = served
            .iter()
            .filter(|it| !it.is_amqp() && !it.is_mqtt())
            .map(|it| of_connector(it).unwrap_or(FRAME_SIZE_MAX));
        let limit = limits.max().unwrap_or(FRAME_SIZE_MAX).min(FRAME_SIZE_MAX);
        for options in served {
            for (name, bytes) in &options.frame_limits {
                let outcome = match *bytes {
                    bytes if bytes == limit => Taken(FRAME_SIZE.into()),
                    bytes if bytes > limit => {
                        Changed(format!("a frame may have at most {limit} bytes"))
                    }
                    _ => Changed(format!(
                        "{FRAME_SIZE} is {limit}, the highest limit of all connectors"
                    )),
                };
                options.report(name, outcome);
            }
            if limit < FRAME_SIZE_MAX {
                self.set(FRAME_SIZE, limit as i64, options.connector);
            }
        }
    }
}
