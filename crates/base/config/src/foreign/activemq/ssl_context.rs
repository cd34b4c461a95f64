//! `<sslContext>`, and Java's properties for TLS.

use std::collections::BTreeMap;

use super::element::{CATALOG, XmlElement};
use super::options::ConnectorOptions;
use super::translator::XmlTranslator;
use super::translator::XmlType::Text;
use crate::foreign::KeyOutcome::{Changed, Refused, Taken};
use crate::foreign::catalog::fulfilled;
use crate::foreign::java_options::JavaProperty;
use crate::foreign::java_tls::JavaTlsOffer;
use crate::foreign::reasons::{NO_KEY_STORE, UNNOTICED};

pub(super) const CERTIFICATE: &str = "tls.certificate";
pub(super) const CLIENT_CA: &str = "tls.client_ca";
pub(super) const NEEDS_CERTIFICATE: &str = "tls.require_client_certificate";
pub(super) const SECTIONS: &str = "tls.listeners";
/// The keys of a section that decide which clients it admits.
pub(super) const CLIENT_KEYS: [&str; 5] = [
    "require_client_certificate",
    "client_ca",
    "client_ca_pins",
    "trust_store_password",
    "client_revocations",
];
const SECURITY_FILE: &str = "java.security.properties";
const OF_ACTIVEMQ: &str = "org.apache.activemq.";

/// What a connector needs of `<sslContext>`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ConnectorTls {
    Plain,
    ServerCertificate,
    ClientCertificates,
    RequiredCertificates,
}

impl XmlTranslator<'_> {
    pub(super) fn read_ssl_context(&mut self, broker: &XmlElement, tls: ConnectorTls) {
        let contexts = broker.inside("sslContext");
        for context in contexts.iter().filter(|it| it.name == "sslContext") {
            match tls {
                ConnectorTls::Plain => context.omit(&format!(
                    "{UNNOTICED}no transport connector uses TLS; add one with ssl://"
                )),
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
                false => Changed(format!("{NO_KEY_STORE}{key}")),
            };
            let name = format!("the system property javax.net.ssl.{property}");
            broker.remark(&broker.place, name, outcome);
        }
        if self.settings.get(CLIENT_CA).is_some() {
            self.set("tls.client_ca_pins", true, broker);
        }
    }

    /// What Java's system properties, and its file of security properties, demand of all servers in the process.
    pub(super) fn offer_of_java(&mut self) -> JavaTlsOffer {
        if let Some(offer) = &self.java_offer {
            return offer.clone();
        }
        let mut offer = JavaTlsOffer::default();
        let mut all = self.placeholders.of_system.clone();
        if let Some(JavaProperty { value, place }) = all.remove(SECURITY_FILE) {
            let path = self
                .folders
                .base
                .join(value.trim_start_matches('=').trim_start_matches("file:"));
            // Java starts without the file, but then allows what the file forbids.
            let lines = self.read_properties(&path).unwrap_or_else(|why| {
                self.settings.note(&place, SECURITY_FILE, Refused(why));
                BTreeMap::new()
            });
            let place = path.display().to_string();
            all.extend(lines.into_iter().map(|(name, value)| {
                (
                    name,
                    JavaProperty {
                        value,
                        place: place.clone(),
                    },
                )
            }));
        }
        for (name, JavaProperty { value, place }) in all {
            let outcome = offer
                .take_property(&name, &value)
                .inspect(|_| offer.set_in(&mut self.settings, &place));
            let listed = || CATALOG.outcome(&format!("-D{name}"), &value);
            if let Some(outcome) =
                outcome.or_else(|| listed().filter(|_| !name.starts_with(OF_ACTIVEMQ)))
            {
                self.settings.note(&place, &name, outcome);
            }
        }
        self.java_offer.insert(offer).clone()
    }

    /// Connectors that differ in their TLS each get a section. `[tls]` then has the strictest demand for certificates,
    /// and holds for the ports that the file does not have.
    pub(super) fn separate_tls(&mut self, served: &[ConnectorOptions<'_>]) {
        let encrypted = Vec::from_iter(served.iter().filter(|it| it.tls != ConnectorTls::Plain));
        let Some(first) = encrypted.first() else {
            return;
        };
        if encrypted
            .iter()
            .all(|it| it.tls == first.tls && it.offer == first.offer)
        {
            return first
                .offer
                .set_in(&mut self.settings, &first.connector.place);
        }
        for options in encrypted {
            let mut section = options.offer.section();
            let keys: &[&str] = match options.tls {
                ConnectorTls::Plain | ConnectorTls::ServerCertificate => &[],
                ConnectorTls::ClientCertificates => &CLIENT_KEYS[1..],
                ConnectorTls::RequiredCertificates => &CLIENT_KEYS,
            };
            let shared = |key: &&str| {
                Some((
                    key.to_string(),
                    self.settings.get(&format!("tls.{key}"))?.clone(),
                ))
            };
            section.extend(keys.iter().filter_map(shared));
            self.insert(SECTIONS, options.listener, section, options.connector);
        }
    }

    /// The system properties that ActiveMQ itself reads.
    pub(super) fn read_own_properties(&mut self) {
        let own = self
            .placeholders
            .of_system
            .iter()
            .filter(|(name, _)| name.starts_with(OF_ACTIVEMQ));
        for (name, JavaProperty { value, place }) in own {
            if let Some(outcome) = CATALOG.outcome(&format!("-D{name}"), value) {
                self.settings.note(place, name, outcome);
            }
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
        self.copy_location(context, "keyStore", CERTIFICATE);
        self.copy(context, "keyStorePassword", Text, "tls.key_store_password");
        self.copy(context, "keyStoreKeyPassword", Text, "tls.key_password");
        if tls >= ConnectorTls::ClientCertificates {
            self.copy_location(context, "trustStore", CLIENT_CA);
            self.copy(
                context,
                "trustStorePassword",
                Text,
                "tls.trust_store_password",
            );
            self.copy_location(context, "crlPath", "tls.client_revocations");
        } else {
            let how = "as in ActiveMQ, no connector asks clients for certificates without needClientAuth=true";
            context.mark_attributes("trustStore trustStorePassword crlPath", &fulfilled(how));
        }
    }

    pub(super) fn copy_location(&mut self, context: &XmlElement, name: &str, key: &'static str) {
        let location = self.text(context, name, key);
        match location.map(|location| self.folders.locate(&location)) {
            Some(Ok(path)) => self.set(key, path.to_string_lossy().into_owned(), context),
            Some(Err(why)) => context.mark_attributes(name, &Refused(why)),
            None => {}
        }
    }
}
