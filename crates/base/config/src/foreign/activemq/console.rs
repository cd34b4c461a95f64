//! Our settings for ActiveMQ's web console: its address, its port and its TLS.

use toml::{Table, Value};

use super::connectors::BIND;
use super::console_users::BROKER_USERS;
use super::element::XmlElement;
use super::jetty::{JettyConsole, JettyHttps, PlacedText, is_of_console, truth};
use super::ssl_context::{CLIENT_KEYS, SECTIONS};
use super::translator::XmlTranslator;
use crate::foreign::KeyOutcome::{Changed, Omitted, Refused, Taken};
use crate::foreign::catalog::USUAL;
use crate::{FurtherPort, ListenHost, ListenerName, ListenersConfig};

const API_PORT: &str = "listeners.activemq_api";
pub(super) const NETWORKS: &str = "http.activemq_networks";
pub(super) const HOST_KEY: &str = "the host of the web console";
pub(super) const USERS_KEY: &str = "the realm of the web console";

/// Those of ActiveMQ's API and of Troika's console.
const PORTS: [&str; 3] = ["activemq_api", "management", "management_tls"];

/// Our keys in a section of `tls.listeners`, and the properties of Jetty's `SslContextFactory` in all its versions.
#[rustfmt::skip]
const TLS_OPTIONS: [(&str, &[&str]); 11] = [
    ("certificate", &["keyStorePath", "keyStore", "keystore", "keyStoreResource"]),
    ("key_store_password", &["keyStorePassword", "password"]),
    ("key_password", &["keyManagerPassword", "keyPassword"]),
    ("client_ca", &["trustStorePath", "trustStore", "truststore", "trustStoreResource"]),
    ("trust_store_password", &["trustStorePassword", "trustPassword"]),
    ("client_revocations", &["crlPath"]),
    ("require_client_certificate", &["needClientAuth"]),
    ("versions", &["includeProtocols", "excludeProtocols"]),
    ("ciphers", &["includeCipherSuites", "excludeCipherSuites"]),
    ("", &["enableOCSP", "enableCRLDP"]),
    ("", &["certAlias", "alias"]),
];

pub(super) fn tls_options() -> impl Iterator<Item = &'static str> {
    TLS_OPTIONS.iter().flat_map(|(_, names)| *names).copied()
}

impl XmlTranslator<'_> {
    /// Must follow the broker, whose users come first.
    pub(super) fn read_console(
        &mut self,
        documents: &[XmlElement],
        of_jetty: &[XmlElement],
    ) -> Option<JettyConsole> {
        let beans = documents.iter().flat_map(|document| &document.children);
        let roots = Vec::from_iter(
            of_jetty
                .iter()
                .chain(beans.filter(|bean| is_of_console(bean))),
        );
        let console = (!roots.is_empty()).then(|| self.jetty_console(&roots));
        if console.as_ref().is_none_or(JettyConsole::is_restricted) {
            self.settings.bound.push(ListenerName::ActivemqApi);
        }
        let console = console?;
        match &console.secure {
            _ if console.is_off => self.settings.set(API_PORT, false.into(), &console.place),
            Some(https) if console.needs_tls => self.require_https(https, &console.place),
            secure => {
                self.take_port(console.plain_port.as_ref());
                if secure.is_some() {
                    let why = "the console has one port, and the plain one is taken; remove that to get TLS";
                    self.settings.note(
                        &console.place,
                        "the HTTPS port of the web console",
                        Omitted(why.into()),
                    );
                }
            }
        }
        let outcome = self.take_realm(&console);
        self.settings.note(&console.place, USERS_KEY, outcome);
        self.take_open_jolokia(&console);
        if !console.is_off {
            self.take_host(&console);
        }
        self.read_jolokia_access();
        Some(console)
    }

    /// Must follow the port and the realm. The port always stays open for this machine.
    fn take_host(&mut self, console: &JettyConsole) {
        let place = &console.place;
        let others = console.addresses.others();
        let lists_nobody = others.as_ref().is_some_and(Vec::is_empty);
        let host = console.host.as_deref();
        let Some(host) = host.filter(|_| !console.has_local_host() && !lists_nobody) else {
            return;
        };
        if let Some(others) = others {
            let others = others.iter().map(|it| Value::from(it.to_string()));
            self.settings.append(NETWORKS, others, place);
            let key = "the addresses of the web console";
            self.settings.note(place, key, Taken(NETWORKS.into()));
        }
        let api = ListenerName::ActivemqApi.as_str();
        let remedy = |why: &str| {
            Omitted(format!(
                "{why}, so the port is for this machine; {BIND}.{api} opens it"
            ))
        };
        let outcome = if console.addresses.is_local() {
            remedy("Troika reads only one InetAccessHandler that includes addresses or networks")
        } else if self.has_security_plugin && self.settings.get(BROKER_USERS).is_none() {
            remedy("the console's users are unknown")
        } else if !console.is_restricted() {
            let mut hosts = self
                .settings
                .get(BIND)
                .and_then(Value::as_table)
                .cloned()
                .unwrap_or_default();
            hosts.insert(api.into(), crate::listeners::all_addresses());
            self.settings.set(BIND, hosts.into(), place);
            Taken(BIND.into())
        } else if let Ok(host) = host.trim().parse::<ListenHost>() {
            // A further port is skipped if this machine lacks its address.
            let port = self.settings.get(API_PORT).and_then(Value::as_integer);
            let port = port.map_or(ListenersConfig::default().activemq_api, |it| it as u16);
            let host = Some(host);
            Taken(
                self.add_further_port(API_PORT, &FurtherPort { host, port }, place)
                    .into(),
            )
        } else {
            remedy("it is neither an address nor a name")
        };
        self.settings.note(place, HOST_KEY, outcome);
    }

    fn take_port(&mut self, port: Option<&PlacedText>) {
        let Some((text, place)) = port else { return };
        let outcome = match text.trim().parse::<u16>() {
            Ok(number) => {
                self.settings.set(API_PORT, i64::from(number).into(), place);
                Taken(API_PORT.into())
            }
            Err(_) => Refused("it must be a port, from 0 to 65535".into()),
        };
        self.settings
            .note(place, "the port of the web console", outcome);
    }

    /// Troika's console has other ports than ActiveMQ's API, and they get the same TLS.
    fn require_https(&mut self, https: &JettyHttps, place: &str) {
        self.take_port(https.port.as_ref());
        self.settings.append(
            "listeners.tls_required",
            PORTS[..2].iter().map(|it| Value::from(*it)),
            place,
        );
        let outcome = Taken("listeners.tls_required, for activemq_api and management".into());
        self.settings
            .note(place, "the HTTPS port of the web console", outcome);
        let (mut offer, mut section) = (self.offer_of_java(), Table::new());
        let is_on = |text: &str| truth(text) == Some(true);
        let needs_certificate = https
            .options
            .get("needClientAuth")
            .is_some_and(|(it, _)| is_on(it));
        for (name, (text, place)) in &https.options {
            let Some((ours, _)) = TLS_OPTIONS
                .iter()
                .find(|(_, names)| names.contains(&name.as_str()))
            else {
                continue;
            };
            let mut take = |value: Value| {
                section.insert((*ours).into(), value);
                Taken(format!("{ours} in {SECTIONS}"))
            };
            let outcome = match name.as_str() {
                "includeProtocols" | "includeCipherSuites" if text.is_empty() => Taken(USUAL.into()),
                "includeProtocols" => offer.allow_protocols(text),
                "includeCipherSuites" => offer.allow_suites(text),
                "excludeProtocols" | "excludeCipherSuites" => offer.exclude(text),
                "enableOCSP" | "enableCRLDP" | "needClientAuth" if truth(text).is_none() => {
                    Refused("it must be true or false".into())
                }
                "enableOCSP" | "enableCRLDP" | "needClientAuth" if !is_on(text) => Taken(USUAL.into()),
                "enableOCSP" | "enableCRLDP" => Refused(
                    "Troika asks no server whether a certificate is revoked; remove this, and use crlPath".into(),
                ),
                "certAlias" | "alias" => Changed("of several keys in a store, the first is used".into()),
                "needClientAuth" => take(true.into()),
                _ if CLIENT_KEYS.contains(ours) && !needs_certificate => Omitted("it needs needClientAuth".into()),
                _ if ours.ends_with("password") => match clear_password(text) {
                    Some(password) => take(password.into()),
                    None => Refused("it must be the password itself, or begin with OBF:".into()),
                },
                _ => take(self.folders.base.join(text.trim_start_matches("file:")).to_string_lossy().as_ref().into()),
            };
            self.settings
                .note(place, &format!("{name} of the web console"), outcome);
        }
        // As in Jetty, the key store is also the trust store unless there is another.
        if needs_certificate && !section.contains_key("client_ca") {
            for (key, like) in [
                ("client_ca", "certificate"),
                ("trust_store_password", "key_store_password"),
            ] {
                section.extend(
                    section
                        .get(like)
                        .cloned()
                        .map(|value| (key.to_owned(), value)),
                );
            }
        }
        section.extend(offer.section());
        let mut sections = self
            .settings
            .get(SECTIONS)
            .and_then(Value::as_table)
            .cloned()
            .unwrap_or_default();
        sections.extend(PORTS.map(|port| (port.to_owned(), section.clone().into())));
        self.settings.set(SECTIONS, sections.into(), place);
    }
}

/// Undoes Jetty's obfuscation. `None` for a hash.
pub(super) fn clear_password(text: &str) -> Option<String> {
    let Some(coded) = text.strip_prefix("OBF:") else {
        return (!text.starts_with("MD5:") && !text.starts_with("CRYPT:")).then(|| text.into());
    };
    let (mut rest, mut bytes) = (coded, Vec::new());
    while !rest.is_empty() {
        let is_wide = rest.starts_with('U');
        let (digits, after) = rest[usize::from(is_wide)..].split_at_checked(4)?;
        let number = u32::from_str_radix(digits, 36).ok()?;
        let byte = match is_wide {
            true => number >> 8,
            false => (number / 256 + number % 256).checked_sub(254)? / 2,
        };
        bytes.push(byte as u8);
        rest = after;
    }
    String::from_utf8(bytes).ok().filter(|it| !it.is_empty())
}
