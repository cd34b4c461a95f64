//! `[listeners]`: addresses and ports of the protocols.

mod optional;
mod per_listener;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::ConfigError;
use super::list::{one_or_more, texts};
use crate::networks::Network;
pub use optional::{ConfiguredDialect, OptionalPort};
use per_listener::{ListenHosts, PerListener};

/// RocketMQ clients expect the VIP channel this many ports below the broker's port.
const VIP_DISTANCE: u16 = 2;

const AMQP_PORT: u16 = 5672;
const OPENWIRE_PORT: u16 = 61616;

/// The addresses, and the port of each listener. With port 0 the system chooses one.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct ListenersConfig {
    #[serde(deserialize_with = "one_or_more", serialize_with = "texts")]
    pub bind: Vec<ListenHost>,
    /// In place of `bind`, for these listeners.
    #[serde(skip_serializing_if = "PerListener::is_empty")]
    pub bind_of: PerListener<ListenHosts>,
    /// The most connections that these listeners of a node accept.
    #[serde(skip_serializing_if = "PerListener::is_empty")]
    pub connections_of: PerListener<usize>,
    pub amqp: u16,
    pub openwire: u16,
    pub nameserver: u16,
    pub remoting: u16,
    /// Port of RocketMQ's VIP channel. Default: `remoting` minus 2, as clients compute it.
    pub remoting_vip: Option<u16>,
    /// RocketMQ's gRPC clients, with and without TLS.
    pub grpc: OptionalPort,
    /// RabbitMQ's HTTP API.
    pub management: u16,
    /// Metrics for Prometheus.
    pub metrics: u16,
    /// ActiveMQ's HTTP API.
    pub activemq_api: u16,
    /// AMQP over TLS. Like the next two, closed without `tls.certificate`.
    pub amqps: Option<u16>,
    pub openwires: Option<u16>,
    pub management_tls: Option<u16>,
    pub stomp: OptionalPort,
    pub stomps: OptionalPort,
    /// STOMP over WebSocket, at ActiveMQ's port.
    pub stomp_ws: OptionalPort,
    pub stomp_wss: OptionalPort,
    /// STOMP over WebSocket, at RabbitMQ's port and in its dialect.
    pub web_stomp: OptionalPort,
    pub web_stomp_tls: OptionalPort,
    /// OpenWire, STOMP and AMQP at one port, which may be that of `openwire` or `amqp`.
    pub auto: OptionalPort,
    pub auto_tls: OptionalPort,
    /// Of all listeners for STOMP but RabbitMQ's own.
    pub stomp_dialect: ConfiguredDialect,
    /// Web pages that may use the rights of the browser's address and certificate.
    #[serde(deserialize_with = "one_or_more")]
    pub web_origins: Vec<String>,
    /// These listeners refuse connections without TLS.
    #[serde(deserialize_with = "one_or_more", serialize_with = "texts")]
    pub tls_required: Vec<ListenerName>,
    /// The virtual host of OpenWire clients, which cannot choose one.
    pub openwire_vhost: String,
    /// The virtual host of RocketMQ clients.
    pub remoting_vhost: String,
    /// On these listeners every connection must begin with a PROXY header, which has the client's
    /// address.
    #[serde(deserialize_with = "one_or_more", serialize_with = "texts")]
    pub proxy_protocol: Vec<ListenerName>,
    /// Networks of trusted proxies: a PROXY header can contain any address.
    #[serde(deserialize_with = "one_or_more", serialize_with = "texts")]
    pub proxies: Vec<Network>,
    /// These stay closed, whatever their ports are.
    #[serde(skip)]
    pub closed: Vec<ListenerName>,
}

impl Default for ListenersConfig {
    fn default() -> ListenersConfig {
        ListenersConfig {
            bind: vec![ListenHost::Name(ListenHost::LOCALHOST.into())],
            bind_of: PerListener::default(),
            connections_of: PerListener::default(),
            amqp: AMQP_PORT,
            openwire: OPENWIRE_PORT,
            nameserver: 9876,
            remoting: 10911,
            remoting_vip: None,
            grpc: OptionalPort::Usual(8081),
            management: 15672,
            metrics: 15692,
            activemq_api: 8161,
            amqps: None,
            openwires: None,
            management_tls: None,
            stomp: OptionalPort::Usual(61613),
            stomps: OptionalPort::Unset,
            stomp_ws: OptionalPort::Usual(61614),
            stomp_wss: OptionalPort::Unset,
            web_stomp: OptionalPort::Usual(15674),
            web_stomp_tls: OptionalPort::Unset,
            auto: OptionalPort::Unset,
            auto_tls: OptionalPort::Unset,
            stomp_dialect: ConfiguredDialect::default(),
            web_origins: Vec::new(),
            tls_required: Vec::new(),
            openwire_vhost: "/".into(),
            remoting_vhost: "/".into(),
            proxy_protocol: Vec::new(),
            proxies: Network::loopback(),
            closed: Vec::new(),
        }
    }
}

impl ListenersConfig {
    /// Whether 127.0.0.1 is among the addresses of RocketMQ's broker. Names other than `localhost` are not resolved.
    pub fn has_ipv4_loopback(&self) -> bool {
        let hosts = self.hosts(ListenerName::Remoting);
        hosts.iter().any(|host| match host {
            ListenHost::Address(IpAddr::V4(ip)) => {
                *ip == Ipv4Addr::LOCALHOST || ip.is_unspecified()
            }
            // Alone, `::` also accepts IPv4 connections.
            ListenHost::Address(IpAddr::V6(ip)) => ip.is_unspecified() && hosts.len() == 1,
            ListenHost::Name(name) => name == ListenHost::LOCALHOST,
        })
    }

    /// The port of the VIP channel that clients compute from a broker's port.
    pub fn vip_beside(port: u16) -> u16 {
        port.saturating_sub(VIP_DISTANCE)
    }

    /// `None` if the listener is closed.
    pub fn port(&self, name: ListenerName) -> Option<u16> {
        match name {
            _ if self.closed.contains(&name) => None,
            ListenerName::Amqp => Some(self.amqp),
            ListenerName::Openwire => Some(self.openwire),
            ListenerName::Nameserver => Some(self.nameserver),
            ListenerName::Remoting => Some(self.remoting),
            ListenerName::RemotingVip => {
                let beside = ListenersConfig::vip_beside(self.remoting);
                Some(self.remoting_vip.unwrap_or(beside))
            }
            ListenerName::Grpc => self.optional(self.grpc),
            ListenerName::Management => Some(self.management),
            ListenerName::Metrics => Some(self.metrics),
            ListenerName::ActivemqApi => Some(self.activemq_api),
            ListenerName::Amqps => self.amqps,
            ListenerName::Openwires => self.openwires,
            ListenerName::ManagementTls => self.management_tls,
            ListenerName::Stomp => self.optional(self.stomp),
            ListenerName::Stomps => self.optional(self.stomps),
            ListenerName::StompWs => self.optional(self.stomp_ws),
            ListenerName::StompWss => self.optional(self.stomp_wss),
            ListenerName::WebStomp => self.optional(self.web_stomp),
            ListenerName::WebStompTls => self.optional(self.web_stomp_tls),
            ListenerName::Auto | ListenerName::AutoTls if self.host_of(name).is_some() => None,
            ListenerName::Auto => self.auto.number(),
            ListenerName::AutoTls => self.auto_tls.number(),
        }
    }

    /// The open listeners with their ports.
    pub fn open(&self) -> impl Iterator<Item = (ListenerName, u16)> {
        let all = ListenerName::ALL.into_iter();
        all.filter_map(|name| Some((name, self.port(name)?)))
    }

    /// Replaces port 0 with the one that the system has chosen.
    pub fn choose_port(&mut self, name: ListenerName, chosen: u16) {
        self.remoting_vip = self.port(ListenerName::RemotingVip);
        self.close_unused_defaults();
        let port = match name {
            ListenerName::Amqp => Some(&mut self.amqp),
            ListenerName::Openwire => Some(&mut self.openwire),
            ListenerName::Nameserver => Some(&mut self.nameserver),
            ListenerName::Remoting => Some(&mut self.remoting),
            ListenerName::RemotingVip => self.remoting_vip.as_mut(),
            ListenerName::Grpc => self.grpc.chosen_mut(),
            ListenerName::Management => Some(&mut self.management),
            ListenerName::Metrics => Some(&mut self.metrics),
            ListenerName::ActivemqApi => Some(&mut self.activemq_api),
            ListenerName::Amqps => self.amqps.as_mut(),
            ListenerName::Openwires => self.openwires.as_mut(),
            ListenerName::ManagementTls => self.management_tls.as_mut(),
            ListenerName::Stomp => self.stomp.chosen_mut(),
            ListenerName::Stomps => self.stomps.chosen_mut(),
            ListenerName::StompWs => self.stomp_ws.chosen_mut(),
            ListenerName::StompWss => self.stomp_wss.chosen_mut(),
            ListenerName::WebStomp => self.web_stomp.chosen_mut(),
            ListenerName::WebStompTls => self.web_stomp_tls.chosen_mut(),
            ListenerName::Auto => self.auto.chosen_mut(),
            ListenerName::AutoTls => self.auto_tls.chosen_mut(),
        };
        if let Some(port @ 0) = port {
            *port = chosen;
        }
    }

    /// Closes all other listeners.
    pub(super) fn keep_only(&mut self, open: &[ListenerName]) {
        self.closed = ListenerName::ALL.into();
        self.closed.retain(|name| !open.contains(name));
    }

    /// Opens the ports for TLS, because there is a certificate.
    pub(super) fn open_tls_ports(&mut self) {
        self.amqps.get_or_insert(5671);
        self.openwires.get_or_insert(61617);
        self.management_tls.get_or_insert(15671);
        if self.stomps == OptionalPort::Unset {
            self.stomps = OptionalPort::Usual(61612);
        }
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let wrong = |text: String| Err(ConfigError::Value(text));
        if self.bind.is_empty() {
            return wrong("listeners.bind names no address".into());
        }
        self.check_tables()?;
        if let Some(name) = self.proxy_protocol.iter().find(|name| name.is_http()) {
            return wrong(format!(
                "listeners.proxy_protocol must not contain {name}: HTTP listeners read no \
                 PROXY headers"
            ));
        }
        if let Some(text) = self.web_origins.iter().find(|it| !optional::is_origin(it)) {
            return wrong(format!(
                "listeners.web_origins has \"{text}\"; it needs a scheme and a host, such as \"https://shop.example\""
            ));
        }
        match self.clash() {
            Some((one, other, port)) => wrong(format!(
                "listeners.{one} and listeners.{other} have the same port, {port}"
            )),
            None => Ok(()),
        }
    }

    /// Two listeners with the same port, if there are any.
    fn clash(&self) -> Option<(ListenerName, ListenerName, u16)> {
        let mut pairs = self.open().enumerate().flat_map(|(n, (one, port))| {
            let others = self.open().skip(n + 1);
            others.map(move |(other, its_port)| (one, port, other, its_port))
        });
        let (one, port, other, _) =
            pairs.find(|(_, port, _, its_port)| *port != 0 && port == its_port)?;
        Some((one, other, port))
    }
}

/// A listener, named like the key of its port.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ListenerName {
    Amqp,
    Openwire,
    Nameserver,
    Remoting,
    RemotingVip,
    Management,
    Metrics,
    ActivemqApi,
    Amqps,
    Openwires,
    ManagementTls,
    Stomp,
    Stomps,
    StompWs,
    StompWss,
    WebStomp,
    WebStompTls,
    Auto,
    AutoTls,
    Grpc,
}

impl ListenerName {
    pub const ALL: [ListenerName; 20] = [
        ListenerName::Amqp,
        ListenerName::Openwire,
        ListenerName::Nameserver,
        ListenerName::Remoting,
        ListenerName::RemotingVip,
        ListenerName::Management,
        ListenerName::Metrics,
        ListenerName::ActivemqApi,
        ListenerName::Amqps,
        ListenerName::Openwires,
        ListenerName::ManagementTls,
        ListenerName::Stomp,
        ListenerName::Stomps,
        ListenerName::StompWs,
        ListenerName::StompWss,
        ListenerName::WebStomp,
        ListenerName::WebStompTls,
        ListenerName::Auto,
        ListenerName::AutoTls,
        ListenerName::Grpc,
    ];

    /// Whether its connections use HTTP.
    pub fn is_http(self) -> bool {
        match self {
            ListenerName::Management
            | ListenerName::ManagementTls
            | ListenerName::Metrics
            | ListenerName::ActivemqApi => true,
            ListenerName::Amqp
            | ListenerName::Amqps
            | ListenerName::Openwire
            | ListenerName::Openwires
            | ListenerName::Nameserver
            | ListenerName::Remoting
            | ListenerName::RemotingVip
            | ListenerName::Grpc
            | ListenerName::Stomp
            | ListenerName::Stomps
            | ListenerName::StompWs
            | ListenerName::StompWss
            | ListenerName::WebStomp
            | ListenerName::WebStompTls
            | ListenerName::Auto
            | ListenerName::AutoTls => false,
        }
    }

    /// Whether it is for OpenWire or STOMP.
    pub(crate) fn is_of_activemq(self) -> bool {
        use ListenerName as Name;
        match self {
            Name::Openwire
            | Name::Openwires
            | Name::Stomp
            | Name::Stomps
            | Name::StompWs
            | Name::StompWss
            | Name::WebStomp
            | Name::WebStompTls
            | Name::Auto
            | Name::AutoTls => true,
            Name::Amqp
            | Name::Amqps
            | Name::Grpc
            | Name::Nameserver
            | Name::Remoting
            | Name::RemotingVip
            | Name::Management
            | Name::ManagementTls
            | Name::Metrics
            | Name::ActivemqApi => false,
        }
    }

    /// Whether its connections always use TLS.
    pub fn is_tls(self) -> bool {
        match self {
            ListenerName::Amqps
            | ListenerName::Openwires
            | ListenerName::ManagementTls
            | ListenerName::Stomps
            | ListenerName::StompWss
            | ListenerName::WebStompTls
            | ListenerName::AutoTls => true,
            ListenerName::Amqp
            | ListenerName::Openwire
            | ListenerName::Nameserver
            | ListenerName::Remoting
            | ListenerName::RemotingVip
            | ListenerName::Grpc
            | ListenerName::Management
            | ListenerName::Metrics
            | ListenerName::ActivemqApi
            | ListenerName::Stomp
            | ListenerName::StompWs
            | ListenerName::WebStomp
            | ListenerName::Auto => false,
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            ListenerName::Amqp => "amqp",
            ListenerName::Openwire => "openwire",
            ListenerName::Nameserver => "nameserver",
            ListenerName::Remoting => "remoting",
            ListenerName::RemotingVip => "remoting_vip",
            ListenerName::Management => "management",
            ListenerName::Metrics => "metrics",
            ListenerName::ActivemqApi => "activemq_api",
            ListenerName::Amqps => "amqps",
            ListenerName::Openwires => "openwires",
            ListenerName::ManagementTls => "management_tls",
            ListenerName::Stomp => "stomp",
            ListenerName::Stomps => "stomps",
            ListenerName::StompWs => "stomp_ws",
            ListenerName::StompWss => "stomp_wss",
            ListenerName::WebStomp => "web_stomp",
            ListenerName::WebStompTls => "web_stomp_tls",
            ListenerName::Auto => "auto",
            ListenerName::AutoTls => "auto_tls",
            ListenerName::Grpc => "grpc",
        }
    }
}

impl fmt::Display for ListenerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for ListenerName {
    type Err = String;

    fn from_str(text: &str) -> Result<ListenerName, String> {
        let mut all = ListenerName::ALL.into_iter();
        all.find(|name| name.as_str() == text).ok_or_else(|| {
            let names = ListenerName::ALL.map(ListenerName::as_str).join(", ");
            format!("there is no listener \"{text}\", only {names}")
        })
    }
}

/// An address to listen at, or a host name that is resolved at start.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ListenHost {
    Address(IpAddr),
    Name(String),
}

impl ListenHost {
    /// Always means both loopback addresses, whatever the system's resolver returns.
    pub const LOCALHOST: &str = "localhost";

    pub(crate) fn is_loopback(&self) -> bool {
        match self {
            ListenHost::Address(ip) => ip.to_canonical().is_loopback(),
            ListenHost::Name(name) => name == ListenHost::LOCALHOST,
        }
    }
}

impl fmt::Display for ListenHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ListenHost::Address(address) => address.fmt(f),
            ListenHost::Name(name) => f.write_str(name),
        }
    }
}

impl FromStr for ListenHost {
    type Err = String;

    fn from_str(text: &str) -> Result<ListenHost, String> {
        let bare = text
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        if let Ok(address) = bare.unwrap_or(text).parse() {
            return Ok(ListenHost::Address(address));
        }
        let is_label = |label: &str| {
            let is_letter = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
            !label.is_empty() && label.chars().all(is_letter)
        };
        // A host name never ends in a number, but a mistyped address does.
        let last = text.rsplit('.').next().unwrap_or_default();
        if text.split('.').all(is_label) && last.parse::<u64>().is_err() {
            Ok(ListenHost::Name(text.into()))
        } else {
            Err(format!("\"{text}\" is neither an address nor a host name"))
        }
    }
}
