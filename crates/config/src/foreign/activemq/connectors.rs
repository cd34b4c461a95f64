//! `<transportConnectors>` and `<sslContext>`.

use std::net::IpAddr;

use super::broker::{MISSING, TUNING};
use super::element::{CONTAINER, USUAL, XmlElement};
use super::translator::XmlType::{Flag, Text};
use super::translator::{XmlTranslator, parts};
use crate::ListenHost;
use crate::foreign::KeyOutcome::{self, Changed, Omitted, Refused, Taken, WithoutEffect};

const OPENWIRE: &str = "listeners.openwire";
const OPENWIRES: &str = "listeners.openwires";
const AUTO: &str = "listeners.auto";
pub(super) const BIND: &str = "listeners.bind_of";
const CONNECTIONS: &str = "listeners.connections_of";
const CERTIFICATE: &str = "tls.certificate";
const CLIENT_CA: &str = "tls.client_ca";
const NEEDS_CERTIFICATE: &str = "tls.require_client_certificate";

/// These are open by default, but not in a broker whose file does not have them.
const OPTIONAL_LISTENERS: [&str; 4] = [
    "listeners.stomp",
    "listeners.stomps",
    "listeners.stomp_ws",
    "listeners.web_stomp",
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
            "amqp" | "amqp+ssl" => {
                return Err(
                    "amqp:// is AMQP 1.0, which Troika does not serve; listeners.amqp is AMQP 0-9-1",
                );
            }
            "mqtt" | "mqtt+ssl" => return Err("Troika does not serve MQTT"),
            "http" | "https" => return Err("Troika does not serve OpenWire over HTTP"),
            "vm" => return Err("vm:// is for clients inside ActiveMQ's process"),
            _ => return Err("Troika does not serve this transport"),
        })
    }

    fn has_tls(&self) -> bool {
        self.scheme.ends_with("ssl") || self.scheme == "wss"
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

/// What the connectors need of `<sslContext>`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ConnectorTls {
    Plain,
    ServerCertificate,
    ClientCertificates,
}

impl XmlTranslator<'_> {
    pub(super) fn read_connectors(&mut self, broker: &XmlElement) {
        for key in OPTIONAL_LISTENERS {
            self.set(key, false, broker);
        }
        let connectors = broker.inside("transportConnectors");
        let connectors = connectors
            .iter()
            .filter(|it| it.name == "transportConnector");
        let needs = connectors.filter_map(|connector| self.read_connector(connector));
        let tls = needs.max().unwrap_or(ConnectorTls::Plain);
        self.read_ssl_context(broker, tls);
        let has_tls = tls != ConnectorTls::Plain;
        if has_tls && self.settings.get(OPENWIRES).is_none() {
            self.set(OPENWIRES, 0, broker);
        }
        // OpenWire's listener cannot be closed. It must not be a way around TLS.
        if self.settings.get(OPENWIRE).is_none() && self.settings.get(BIND).is_some() {
            let auto = self.settings.get(AUTO).cloned();
            let shared = auto.filter(|port| port.as_integer() == Some(61616));
            if has_tls && shared.is_none() {
                self.append("listeners.tls_required", ["openwire"], broker);
            }
            self.set(OPENWIRE, shared.unwrap_or(0.into()), broker);
        }
    }

    /// `None` if it is not served.
    fn read_connector(&mut self, connector: &XmlElement) -> Option<ConnectorTls> {
        connector.take(CONTAINER);
        let text = self.required(connector, "uri", BIND)?;
        let malformed = "its uri must be like tcp://0.0.0.0:61616";
        let refused = |why: &str| {
            connector.refuse(why);
            None
        };
        let Some(uri) = ConnectorUri::parse(&text) else {
            return refused(malformed);
        };
        let key = uri.listener().map_err(|why| connector.omit(why)).ok()?;
        let (Ok(port), Ok(bind)) = (uri.port.parse::<u16>(), uri.bind()) else {
            return refused(malformed);
        };
        if self.settings.get(key).is_some_and(|it| it.is_integer()) {
            connector.omit(&format!(
                "{key} is one port, and an earlier connector has it"
            ));
            return None;
        }
        let listener = key.trim_start_matches("listeners.");
        self.insert(BIND, listener, bind, connector);
        self.set(key, i64::from(port), connector);
        connector.take(key);
        let both = format!("{key} and {BIND}");
        connector.mark_attributes("uri", &Taken(both));
        self.read_connector_attributes(connector);
        match key {
            OPENWIRE => self.copy(connector, "discoveryUri", Text, "activemq.discovery_uri"),
            _ => {
                connector.omit_attributes("discoveryUri", "only the tcp:// connector is announced")
            }
        }
        let mut tls = match uri.has_tls() {
            true => ConnectorTls::ServerCertificate,
            false => ConnectorTls::Plain,
        };
        for option in uri.options.split('&').filter(|it| !it.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            let outcome = self.read_option(connector, listener, (name.trim(), value), &mut tls);
            let key = format!("the option {} of <transportConnector>", name.trim());
            connector.remark(&connector.place, key, outcome);
        }
        Some(tls)
    }

    fn read_connector_attributes(&mut self, connector: &XmlElement) {
        connector.ignore_attributes("name", "listeners have the names of their keys");
        connector.ignore_attributes("enableStatusMonitor disableAsyncDispatch", TUNING);
        connector.ignore_attributes(
            "auditNetworkProducers",
            "repeats of a bridge are always dropped",
        );
        connector.omit_attributes(
            "maximumConsumersAllowedPerConnection maximumProducersAllowedPerConnection",
            MISSING,
        );
        self.expect(
            connector,
            "allowLinkStealing",
            false,
            Omitted(MISSING.into()),
        );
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
        for child in &connector.children {
            match &*child.name {
                "publishedAddressPolicy" => child.omit("use broker.advertised_host"),
                "messageAuthorizationPolicy" => child.refuse(super::beans::NO_CLASSES),
                _ => {}
            }
        }
    }

    fn read_option(
        &mut self,
        connector: &XmlElement,
        listener: &str,
        (name, value): (&str, &str),
        tls: &mut ConnectorTls,
    ) -> KeyOutcome {
        let is_on = value.trim().eq_ignore_ascii_case("true");
        let has_tls = *tls != ConnectorTls::Plain;
        match name.strip_prefix("transport.").unwrap_or(name) {
            "needClientAuth" | "wantClientAuth" if !is_on => Taken(USUAL.into()),
            "needClientAuth" if has_tls => {
                *tls = ConnectorTls::ClientCertificates;
                self.set(NEEDS_CERTIFICATE, true, connector);
                Taken(format!("{NEEDS_CERTIFICATE}, for all ports with TLS"))
            }
            "wantClientAuth" if has_tls => {
                *tls = ConnectorTls::ClientCertificates;
                Taken(CLIENT_CA.into())
            }
            "enabledProtocols" if parts(value).any(|it| it == "TLSv1.2") => {
                Changed("Troika offers TLS 1.2 and 1.3".into())
            }
            "enabledProtocols" => Refused("Troika always offers TLS 1.2 and 1.3".into()),
            "enabledCipherSuites" => {
                Changed("Troika offers only suites with forward secrecy and AEAD".into())
            }
            "verifyHostName" if !is_on => Taken(USUAL.into()),
            "verifyHostName" | "auto.protocols" => Refused(MISSING.into()),
            "maximumConnections" => match value.trim().parse::<u32>() {
                Ok(count @ 1..) => {
                    self.insert(CONNECTIONS, listener, i64::from(count), connector);
                    Taken(CONNECTIONS.into())
                }
                Ok(0) | Err(_) => Refused("it must be a number above 0".into()),
            },
            // The file of ActiveMQ 5.7 has this spelling, which ActiveMQ ignores.
            "wireformat.maxFrameSize" => {
                WithoutEffect("as in ActiveMQ, it needs a capital F".into())
            }
            "wireFormat.maxFrameSize" if value == "104857600" => Taken(USUAL.into()),
            "wireFormat.maxFrameSize" => Omitted("a frame may always have 100 MB".into()),
            "closeAsync" | "soTimeout" | "soWriteTimeout" | "keepAlive" | "tcpNoDelay"
            | "socketBufferSize" | "ioBufferSize" | "backlog" | "trace" | "useQueueForAccept"
            | "daemon" | "soLinger" | "threadName" | "useKeepAlive" => WithoutEffect(TUNING.into()),
            // It may be a misspelt needClientAuth.
            other if has_tls && other.to_lowercase().contains("auth") => {
                Refused("Troika does not know this option".into())
            }
            _ => Omitted(MISSING.into()),
        }
    }

    fn read_ssl_context(&mut self, broker: &XmlElement, tls: ConnectorTls) {
        let contexts = broker.inside("sslContext");
        for context in contexts.iter().filter(|it| it.name == "sslContext") {
            match tls {
                ConnectorTls::Plain => context.ignore("no connector uses TLS"),
                _ => self.read_key_stores(context, tls),
            }
        }
        for (key, property, needed_by) in [
            (CERTIFICATE, "keyStore", ConnectorTls::ServerCertificate),
            (CLIENT_CA, "trustStore", ConnectorTls::ClientCertificates),
        ] {
            if tls < needed_by || self.settings.get(key).is_some() {
                continue;
            }
            // Without one, the server does not start unless troika.toml has this key.
            let outcome = match self.take_java_store(broker, key, property) {
                true => Taken(key.into()),
                false => Changed(format!("there is none, so troika.toml must set {key}")),
            };
            let name = format!("the system property javax.net.ssl.{property}");
            broker.remark(&broker.place, name, outcome);
        }
    }

    /// Returns whether `ACTIVEMQ_OPTS` or `ACTIVEMQ_SSL_OPTS` names the store.
    fn take_java_store(&mut self, broker: &XmlElement, key: &'static str, property: &str) -> bool {
        let [file, password] = ["", "Password"].map(|suffix| {
            let name = format!("javax.net.ssl.{property}{suffix}");
            self.placeholders.system_property(&name).map(String::from)
        });
        let Some(file) = file else { return false };
        self.set(key, file, broker);
        match (password, key) {
            (Some(password), CERTIFICATE) => self.set("tls.key_store_password", password, broker),
            (Some(password), _) => self.set("tls.trust_store_password", password, broker),
            (None, _) => {}
        }
        true
    }

    fn read_key_stores(&mut self, context: &XmlElement, tls: ConnectorTls) {
        context.take("the section [tls]");
        context.ignore_attributes(
            "keyStoreType trustStoreType",
            "the content tells JKS from PKCS#12",
        );
        context.ignore_attributes(
            "protocol provider keyStoreAlgorithm trustStoreAlgorithm secureRandomAlgorithm",
            "Troika offers TLS 1.2 and 1.3, without Java",
        );
        self.copy_location(context, "keyStore", CERTIFICATE);
        self.copy(context, "keyStorePassword", Text, "tls.key_store_password");
        self.copy(context, "keyStoreKeyPassword", Text, "tls.key_password");
        if tls == ConnectorTls::ClientCertificates {
            self.copy_location(context, "trustStore", CLIENT_CA);
            self.copy(
                context,
                "trustStorePassword",
                Text,
                "tls.trust_store_password",
            );
            self.copy_location(context, "crlPath", "tls.client_revocations");
        } else {
            let why = "no connector asks clients for certificates";
            context.ignore_attributes("trustStore trustStorePassword crlPath", why);
        }
    }

    fn copy_location(&mut self, context: &XmlElement, name: &str, key: &'static str) {
        let location = self.text(context, name, key);
        match location.map(|location| self.folders.locate(&location)) {
            Some(Ok(path)) => self.set(key, path.to_string_lossy().into_owned(), context),
            Some(Err(why)) => context.mark_attributes(name, &Refused(why)),
            None => {}
        }
    }
}
