//! Further ports of listeners. For MQTT, the parameter `mqtt_port_to_vhost_mapping` can give each a virtual host.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use settings::{Kind, list};

use super::{ListenHost, ListenerName, ListenersConfig};

/// A port such as `1884`, or one with its own address, such as `127.0.0.1:1884`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FurtherPort {
    /// `None` for the addresses of its listener.
    pub host: Option<ListenHost>,
    pub port: u16,
}

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
pub struct FurtherPorts(#[serde(with = "list")] Vec<FurtherPort>);

impl FurtherPort {
    pub(super) const KIND: Kind =
        Kind::List("a list of ports in quotes, such as [\"1884\", \"127.0.0.1:1885\"]");

    /// The key of the list for the listener with this key, if it can have one.
    pub(crate) fn key_for(listener: &str) -> Option<&'static str> {
        match listener {
            "listeners.mqtt" => Some("listeners.further_mqtt"),
            "listeners.mqtts" => Some("listeners.further_mqtts"),
            _ => None,
        }
    }
}

impl ListenersConfig {
    /// Each with its listener and its addresses. A closed listener has none.
    pub fn further_ports(&self) -> impl Iterator<Item = (ListenerName, u16, &[ListenHost])> {
        let lists = [
            (ListenerName::Mqtt, &self.further_mqtt),
            (ListenerName::Mqtts, &self.further_mqtts),
        ];
        let others = self.further_of.iter().map(|(name, ports)| (name, &ports.0));
        let open = lists
            .into_iter()
            .chain(others)
            .filter(move |(name, _)| self.port(*name).is_some());
        open.flat_map(move |(name, ports)| {
            ports.iter().map(move |it| {
                let hosts = it
                    .host
                    .as_ref()
                    .map_or(self.hosts(name), std::slice::from_ref);
                (name, it.port, hosts)
            })
        })
    }
}

impl fmt::Display for FurtherPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            None => write!(f, "{}", self.port),
            Some(ListenHost::Address(IpAddr::V6(ip))) => write!(f, "[{ip}]:{}", self.port),
            Some(host) => write!(f, "{host}:{}", self.port),
        }
    }
}

impl FromStr for FurtherPort {
    type Err = String;

    fn from_str(text: &str) -> Result<FurtherPort, String> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) => (Some(host.parse::<ListenHost>()?), port),
            None => (None, text),
        };
        let port = port
            .parse()
            .map_err(|_| format!("\"{text}\" has no port from 0 to 65535"))?;
        Ok(FurtherPort { host, port })
    }
}

#[cfg(test)]
mod tests {
    use crate::ServerConfig;

    /// `*` marks a port that other machines can reach.
    fn further(name: &str, text: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        let listeners = ServerConfig::parse(&path, text, [], []).unwrap().listeners;
        let ports = listeners.further_ports().map(|(name, port, hosts)| {
            let mark = "*".repeat(listeners.exposed().any(|it| it == (name, port)).into());
            format!("{name}={}:{port}{mark}", hosts[0])
        });
        Vec::from_iter(ports).join(" ")
    }

    #[test]
    fn a_further_port_has_its_own_address_or_those_of_its_open_listener() {
        let own = "[listeners]\nfurther_mqtt = ['7', '[::]:8']\nfurther_mqtts = '9'";
        assert_eq!(further("troika.toml", own), "mqtt=localhost:7 mqtt=:::8*");
        assert_eq!(further("troika.toml", &format!("{own}\nmqtt = false")), "");
        let any = "listeners.further_of = { stomp = ['7', '[::]:8'], stomp_wss = '9' }";
        assert_eq!(further("troika.toml", any), "stomp=localhost:7 stomp=:::8*");
    }

    #[test]
    fn the_files_of_other_brokers_name_further_ports() {
        let conf = "listeners.tcp.1 = 0.0.0.0:5672\nmqtt.listeners.tcp.1 = 1883\nmqtt.listeners.tcp.2 = 0.0.0.0:7\n\
            mqtt.listeners.tcp.3 = :::7\nmqtt.listeners.tcp.4 = ::1:8\n\
            ssl_options.certfile = a.pem\nmqtt.listeners.ssl.1 = 8883\nmqtt.listeners.ssl.2 = 9";
        assert_eq!(
            further("rabbitmq.conf", conf),
            "mqtt=0.0.0.0:7* mqtt=::1:8 mqtts=0.0.0.0:9*"
        );
        let xml = "<broker><transportConnectors><transportConnector uri='mqtt://127.0.0.1:1883'/>\
            <transportConnector uri='mqtt+nio://0.0.0.0:7'/></transportConnectors></broker>";
        assert_eq!(further("activemq.xml", xml), "mqtt=0.0.0.0:7*");
    }
}
