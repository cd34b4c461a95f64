//! The ports of AMQP.
//!
//! Invariant: what the file denies to AMQP clients is no easier at the ports that RabbitMQ does not have. They need
//! TLS, have the same addresses, or stay closed.

use std::net::{IpAddr, SocketAddr};

use super::plugin_ports::BIND_OF;
use super::{
    ConfLine, ConfTranslator, GUEST, KeyOutcome, KeyResult, as_it_is, ignored, is_on, number,
};
use crate::FurtherPort;
use crate::keys::plain_value;

/// The plain listeners of clients that are always open.
const PLAIN: [&str; 5] = ["amqp", "openwire", "nameserver", "remoting", "remoting_vip"];
/// The listeners that take passwords, but not those of AMQP and of RabbitMQ's plugins.
const OF_ACTIVEMQ: [&str; 3] = [
    "listeners.openwire",
    "listeners.openwires",
    "listeners.stomp_ws",
];
const OF_STOMP: [&str; 3] = ["listeners.stomp", "listeners.stomps", "listeners.web_stomp"];
const OF_MQTT: [&str; 3] = ["listeners.mqtt", "listeners.mqtts", "listeners.web_mqtt"];

/// The addresses that the file names for one kind of listener, and its first line with one.
#[derive(Default)]
pub(super) struct NamedAddresses<'a> {
    hosts: Vec<String>,
    line: Option<&'a ConfLine>,
}

pub(super) fn is_everywhere(host: &str) -> bool {
    host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
}

impl<'a> ConfTranslator<'a> {
    /// `rest` is `tcp.NAME` or `ssl.NAME`, with a port or an address.
    pub(super) fn take_listener(&mut self, rest: &str, line: &'a ConfLine) -> KeyResult {
        let (ours, value) = match (rest.split('.').next(), &*line.value) {
            (Some("tcp"), "none") => {
                for name in PLAIN {
                    self.add("listeners.tls_required", name, line)?;
                }
                return Ok(KeyOutcome::Taken("listeners.tls_required".into()));
            }
            (Some("ssl"), "none") => return self.set("listeners.amqps", false, line),
            (_, value) if value.starts_with("unix:") || value.starts_with("local:") => {
                return Err(
                    "Troika serves no clients on a Unix domain socket; use 127.0.0.1 with a port"
                        .into(),
                );
            }
            (Some("tcp"), value) => ("listeners.amqp", value),
            (Some("ssl"), value) => ("listeners.amqps", value),
            _ => return Ok(ignored::outcome(&line.key)),
        };
        let (address, port) = match (value.parse::<SocketAddr>(), value.rsplit_once(':')) {
            (Ok(address), _) => (Some(address.ip().to_string()), address.port().to_string()),
            (Err(_), Some((host, port))) => (Some(host.to_owned()), port.to_owned()),
            (Err(_), None) => (None, value.to_owned()),
        };
        let port = plain_value(ours, &port);
        if self
            .translation
            .get(ours)
            .is_some_and(|known| *known != port)
        {
            let port = port.as_integer().and_then(|it| it.try_into().ok());
            let port = port.ok_or("it must be a port, or an address with a port")?;
            let host = address.as_deref().map(str::parse).transpose()?;
            return self.add_further_port(ours, &FurtherPort { host, port }, line);
        }
        let taken = self.set(ours, port, line)?;
        let Some(address) = address else {
            return Ok(taken);
        };
        let named = match ours {
            "listeners.amqp" => &mut self.plain,
            _ => &mut self.secure,
        };
        named.line.get_or_insert(line);
        if self.listed.insert((ours, address.clone())) {
            named.hosts.push(address.clone());
        }
        if !is_everywhere(&address) {
            self.bound.insert(ours);
            if !self.around.is_image && self.has_plugin_port_without_address() {
                return Ok(KeyOutcome::Changed(format!(
                    "the ports of the plugins have this address, too, unless they name one or run in the container \
                     image; see {BIND_OF}"
                )));
            }
        }
        Ok(KeyOutcome::Taken(
            match self.around.is_image && !is_everywhere(&address) {
                true => format!("{ours}, and listeners.bind_of for the ports of clients"),
                false => format!("{ours}, and listeners.bind for all ports"),
            },
        ))
    }

    /// RabbitMQ listens there at all addresses, whatever address AMQP has.
    fn has_plugin_port_without_address(&self) -> bool {
        let lacks_ip = |port: &str| {
            self.has_keys(&format!("{port}.port")) && !self.has_keys(&format!("{port}.ip"))
        };
        let has_bare_port = |list: &str| {
            self.values(list)
                .next()
                .is_some_and(|it| it.parse::<u16>().is_ok())
        };
        let around = self.around;
        let names_management = [
            "management.tcp.ip",
            "management.listener.ip",
            "management.ssl.ip",
        ]
        .iter()
        .any(|key| self.has_keys(key));
        let lists = [
            (around.has_stomp_plugin, "stomp.listeners."),
            (around.has_mqtt_plugin, "mqtt.listeners."),
            (around.has_stream_plugin, "stream.listeners."),
        ];
        let http = [
            "management.tcp",
            "management.listener",
            "management.ssl",
            "prometheus.tcp",
        ];
        http.into_iter().any(lacks_ip)
            || (around.has_management_plugin && !names_management)
            || lists.into_iter().any(|(is_enabled, list)| {
                has_bare_port(list) || (is_enabled && !self.has_keys(list))
            })
    }

    /// Must be called after all lines.
    pub(super) fn add_addresses(&mut self) {
        let (plain, secure) = (
            std::mem::take(&mut self.plain),
            std::mem::take(&mut self.secure),
        );
        let first = if plain.line.is_some() {
            &plain
        } else {
            &secure
        };
        let Some(line) = first.line else {
            return;
        };
        self.translation
            .set("listeners.bind", first.hosts.clone().into(), &line.place);
        if secure.line.is_some() && secure.hosts != first.hosts {
            self.bind(&["amqps"], &secure);
        }
        if !self.around.is_image {
            return;
        }
        // The image has set `listeners.bind`, and not its operator.
        let (has_stomp, has_mqtt) = (self.has_stomp_keys(), self.has_mqtt());
        let is_limited =
            |named: &NamedAddresses<'_>| !named.hosts.iter().any(|host| is_everywhere(host));
        if is_limited(first)
            && (plain.line.is_some() || self.value("listeners.tcp") == Some("none"))
        {
            self.bind(&PLAIN, first);
            self.bind(&["stomp_ws"], first);
            self.bind(if has_mqtt { &[] } else { &["mqtt", "web_mqtt"] }, first);
            self.bind(if self.has_streams() { &[] } else { &["stream"] }, first);
            self.bind(
                if has_stomp {
                    &[]
                } else {
                    &["stomp", "web_stomp"]
                },
                first,
            );
        }
        let encrypted = if self.has_keys("listeners.ssl.") {
            &secure
        } else {
            &plain
        };
        if is_limited(encrypted) {
            self.bind(&["amqps", "openwires"], encrypted);
            self.bind(if has_stomp { &[] } else { &["stomps"] }, encrypted);
            self.bind(if has_mqtt { &[] } else { &["mqtts"] }, encrypted);
            self.bind(
                if self.has_streams() {
                    &[]
                } else {
                    &["streams"]
                },
                encrypted,
            );
        }
    }

    fn bind(&mut self, listeners: &[&str], named: &NamedAddresses<'_>) {
        let Some(line) = named.line else {
            return;
        };
        for name in listeners {
            self.put_entry(
                "listeners.bind_of",
                &[name],
                named.hosts.clone().into(),
                line,
            );
        }
    }

    fn has_stomp_keys(&self) -> bool {
        self.has_keys("stomp.") || self.has_keys("web_stomp.")
    }

    pub(super) fn take_mechanism(&mut self, line: &ConfLine) -> KeyResult {
        const OURS: &str = "amqp.auth_mechanisms";
        if line.value == "ANONYMOUS" && !self.admits_anonymous() {
            self.translation.append(OURS, [].into_iter(), &line.place);
            return as_it_is("anonymous_login_user and anonymous_login_pass let no client in");
        }
        if line.value == "ANONYMOUS" {
            let password = self.value("anonymous_login_pass").unwrap_or(GUEST);
            self.set(
                "amqp.anonymous_login_password",
                password.trim_matches('"'),
                line,
            )?;
        }
        let is_first = self.translation.get(OURS).is_none();
        let taken = self.add(OURS, &line.value, line)?;
        if !is_first
            || line.value != "EXTERNAL"
            || self
                .values("auth_mechanisms.")
                .any(|name| name != "EXTERNAL")
        {
            return Ok(taken);
        }
        let has_stomp = self.has_stomp_keys() || self.around.has_stomp_plugin;
        let of_stomp = OF_STOMP.into_iter().filter(|_| !has_stomp);
        let of_mqtt = OF_MQTT.into_iter().filter(|_| !self.has_mqtt());
        let closed = Vec::from_iter(OF_ACTIVEMQ.into_iter().chain(of_stomp).chain(of_mqtt));
        for key in &closed {
            self.set(key, false, line)?;
        }
        Ok(KeyOutcome::Changed(format!(
            "as in RabbitMQ, clients need a certificate, so the ports that take passwords stay closed unless you set \
             them: {}",
            closed.join(", ")
        )))
    }

    pub(super) fn take_proxy_protocol(&mut self, line: &ConfLine) -> KeyResult {
        if !is_on(&line.value)? {
            return as_it_is("no PROXY header is trusted");
        }
        self.add("listeners.proxy_protocol", "amqp", line)?;
        self.add("listeners.proxy_protocol", "amqps", line)?;
        Ok(KeyOutcome::Changed(
            "only a proxy on this machine may connect, until you name the networks of the proxies in listeners.proxies"
                .into(),
        ))
    }

    pub(super) fn take_connections_max(
        &mut self,
        listeners: &[&str],
        line: &ConfLine,
    ) -> KeyResult {
        if line.value == "infinity" {
            return as_it_is("only Troika's own limits apply");
        }
        let max = number(&line.value)?;
        if max == 0 {
            return Err("it must be at least 1".into());
        }
        for name in listeners {
            self.put_entry("listeners.connections_of", &[name], max.into(), line);
        }
        Ok(KeyOutcome::Taken("listeners.connections_of".into()))
    }

    /// The address at which other nodes connect.
    pub(super) fn take_links_address(&mut self, line: &ConfLine) -> KeyResult {
        match self.around.has_links || self.forms_cluster() {
            true => self.copy("cluster.listen", line),
            false => as_it_is("this server has no port for other nodes"),
        }
    }
}
