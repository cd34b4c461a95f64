//! Our settings for ActiveMQ's web console: its port, its TLS, and who may log in.
//!
//! Invariant: a login that the console refuses is refused here, too. So the default users exist only while the console
//! has `admin` with the password `admin`.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::element::XmlElement;
use super::jetty::{JettyConsole, JettyHttps, JettyRealm, PlacedText, is_of_console};
use super::security::XmlUsers;
use super::ssl_context::{CLIENT_KEYS, SECTIONS};
use super::translator::{XmlTranslator, parts};
use crate::ListenerName;
use crate::activemq::CONSOLE_TAG;
use crate::foreign::KeyOutcome::{self, Changed, Omitted, Refused, Taken};
use crate::foreign::catalog::USUAL;

const API_PORT: &str = "listeners.activemq_api";
const REALM_FILE: &str = "jetty-realm.properties";
pub(super) const USERS_KEY: &str = "the realm of the web console";
const ADD_USER: &str = "add an operator with `troika user add --tags administrator`";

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

pub(super) fn is_tls_option(name: &str) -> bool {
    TLS_OPTIONS.iter().any(|(_, names)| names.contains(&name))
}

impl XmlTranslator<'_> {
    /// Must follow the broker, whose users come first.
    pub(super) fn read_console(&mut self, documents: &[XmlElement], of_jetty: &[XmlElement]) {
        let beans = documents.iter().flat_map(|document| &document.children);
        let roots = Vec::from_iter(
            of_jetty
                .iter()
                .chain(beans.filter(|bean| is_of_console(bean))),
        );
        let console = (!roots.is_empty()).then(|| self.jetty_console(&roots));
        if console.as_ref().is_none_or(|it| it.is_restricted) {
            self.settings.bound.push(ListenerName::ActivemqApi);
        }
        let Some(console) = console else { return };
        match &console.secure {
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
        let outcome = match self.has_security_plugin {
            true => Omitted(format!(
                "beside a plugin of security, the console has no users; {ADD_USER}"
            )),
            false => self.take_realm(&console),
        };
        self.settings.note(&console.place, USERS_KEY, outcome);
        self.read_jolokia_access();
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
        let is_on = |text: &str| text.trim().eq_ignore_ascii_case("true");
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
                "enableOCSP" | "enableCRLDP" | "needClientAuth" if !is_on(text) => Taken(USUAL.into()),
                "enableOCSP" | "enableCRLDP" => {
                    Refused("Troika asks no server whether a certificate is revoked; name a list in crlPath".into())
                }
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

    /// For a broker that needs no passwords itself.
    fn take_realm(&mut self, console: &JettyConsole) -> KeyOutcome {
        let usual = ["admin", "admins"].map(String::from);
        let mut constraints = console.constraints.clone();
        if constraints.is_empty() && console.realm.is_some() {
            let how = "it needs no login, but Troika's console does; the default users exist";
            return Changed(how.into());
        } else if constraints.is_empty() {
            let others = ["user", "users"].map(String::from);
            constraints = vec![
                usual.clone().into(),
                usual.into_iter().chain(others).collect(),
            ];
        }
        let users = match self.realm_users(console) {
            Ok(Some(users)) => users,
            Ok(None) => return Taken("the default users".into()),
            Err(why) => {
                self.settings
                    .set("access.default_users", false.into(), &console.place);
                return Omitted(format!("{why}. The default users do not exist; {ADD_USER}"));
            }
        };
        // `*` and `**` stand for every role.
        let passes = |roles: &[String], wanted: &BTreeSet<String>| {
            wanted.contains("*")
                || wanted.contains("**")
                || roles.iter().any(|role| wanted.contains(role))
        };
        let is_administrator =
            |roles: &[String]| constraints.iter().all(|wanted| passes(roles, wanted));
        let is_shipped = users.iter().all(|(name, (password, _))| name == password);
        if is_shipped
            && users
                .get("admin")
                .is_some_and(|(_, roles)| is_administrator(roles))
        {
            return Taken("the default users, because it has only default passwords".into());
        }
        let (mut hashed, mut names) = (Vec::new(), Vec::new());
        for (name, (password, roles)) in users {
            if !constraints.iter().any(|wanted| passes(&roles, wanted)) {
                continue;
            }
            let Some(password) = clear_password(&password) else {
                hashed.push(name);
                continue;
            };
            let tags = [CONSOLE_TAG, "administrator"];
            let tags = &tags[..1 + usize::from(is_administrator(&roles))];
            self.settings.users.push(Table::from_iter([
                ("name".to_owned(), Value::from(&*name)),
                ("loopback_only".to_owned(), (name == password).into()),
                ("password".to_owned(), password.into()),
                ("tags".to_owned(), tags.to_vec().into()),
            ]));
            names.push(Value::from(name));
        }
        self.settings
            .set("access.default_users", false.into(), &console.place);
        if console.is_restricted {
            self.settings
                .append("access.loopback_users", names.into_iter(), &console.place);
        }
        match (&hashed[..], console.is_restricted) {
            ([], false) => Taken("[[users]] with the tag console".into()),
            ([], true) => {
                Taken("[[users]] with the tag console, who log in from this machine only".into())
            }
            _ => Changed(format!(
                "{hashed:?} have hashes that Troika cannot check, and are left out; {ADD_USER}"
            )),
        }
    }

    /// `None` if there is no file, so that ActiveMQ would have the shipped one.
    fn realm_users(&self, console: &JettyConsole) -> Result<Option<XmlUsers>, String> {
        let conf = &self.folders.conf;
        let (file, domain) = match &console.realm {
            Some(JettyRealm::Other) => {
                return Err(
                    "Troika reads only a HashLoginService, or JAAS's property files".into(),
                );
            }
            Some(JettyRealm::File(path)) => (
                Some(self.folders.base.join(path.trim_start_matches("file:"))),
                None,
            ),
            Some(JettyRealm::Jaas(domain)) => (None, Some(&**domain)),
            None => (Some(conf.join(REALM_FILE)), Some("activemq")),
        };
        if let Some(path) = file.filter(|path| self.exists(path)) {
            let user = |(name, line): (String, String)| {
                let mut words = parts(&line).map(String::from);
                Some((name, (words.next()?, words.collect())))
            };
            return Ok(Some(
                self.read_properties(&path)?
                    .into_iter()
                    .filter_map(user)
                    .collect(),
            ));
        }
        match domain {
            Some(domain) => self.domain_users(domain),
            None => Ok(None),
        }
    }
}

/// Undoes Jetty's obfuscation. `None` for a hash.
fn clear_password(text: &str) -> Option<String> {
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
