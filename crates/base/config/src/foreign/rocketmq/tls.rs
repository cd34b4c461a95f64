//! RocketMQ's properties for TLS. They are Java's system properties, or in the file that `tls.config.file` names.
//!
//! RocketMQ ignores them in a `broker.conf`. Troika takes them there, too, because the operator relies on them.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::file::BrokerConfFile;
use super::{RocketmqPart, ignored};
use crate::foreign::KeyOutcome::{self, Changed, Omitted, Refused, Taken};
use crate::foreign::TranslatedSettings;
use crate::foreign::activemq::XmlSurroundings;
use crate::foreign::catalog::{USUAL, fulfilled};
use crate::foreign::java_options::{JavaProperty, system_properties};
use crate::foreign::java_tls::JavaTlsOffer;

const FILE_KEY: &str = "tls.config.file";
const USUAL_FILE: &str = "/etc/rocketmq/tls.properties";
const TEST_MODE: &str = "tls.test.mode.enable";
const CLIENT_AUTH: &str = "tls.server.need.client.auth";
const AUTHORITIES: &str = "tls.server.trustCertPath";
const NAME_SERVER_TLS: &str = "rocketmq.name_server_tls";
const PORTS: [&str; 4] = ["nameserver", "remoting", "remoting_vip", "grpc"];

/// The properties of one source, whose meanings depend on each other.
pub(super) struct RocketmqTls {
    properties: BTreeMap<String, JavaProperty>,
    offer: JavaTlsOffer,
}

pub(super) fn is_key(key: &str) -> bool {
    key == "useTLS" || key.starts_with("tls.")
}

/// Whether a server would be less safe without this property.
pub(super) fn demands_more(key: &str, value: &str) -> bool {
    let demands = [
        ("useTLS", "true"),
        ("tls.enable", "true"),
        ("tls.server.mode", "enforcing"),
        (CLIENT_AUTH, "require"),
    ];
    demands
        .iter()
        .any(|(known, word)| key == *known && value.eq_ignore_ascii_case(word))
}

/// The settings for Java's options in the variables and scripts of one of RocketMQ's servers. `conf` is its file.
pub(super) fn translate_options(
    part: RocketmqPart,
    conf: Option<&Path>,
    around: XmlSurroundings<'_>,
) -> TranslatedSettings {
    let home = (around.variable)("ROCKETMQ_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(std::path::absolute(conf?).ok()?.parent()?.parent()?.into()));
    let script = match part {
        RocketmqPart::Broker => "bin/runbroker.sh",
        RocketmqPart::NameServer => "bin/runserver.sh",
    };
    let variable = |name: &str| match name {
        "BASE_DIR" | "ROCKETMQ_HOME" => Some(home.as_ref()?.to_string_lossy().into_owned()),
        _ => (around.variable)(name),
    };
    let scripts = Vec::from_iter(home.iter().map(|home| home.join(script)));
    let variables = [
        "JAVA_TOOL_OPTIONS",
        "JDK_JAVA_OPTIONS",
        "JAVA_OPT",
        "JAVA_OPT_EXT",
    ];
    let mut properties = system_properties(&scripts, &variables, around.read, &variable);
    let mut found = TranslatedSettings::default();
    let named = properties.remove(FILE_KEY);
    let path = Path::new(named.as_ref().map_or(USUAL_FILE, |it| &it.value));
    let place = named.as_ref().map_or(USUAL_FILE, |it| &it.place);
    let unread = |why: String| {
        Refused(format!(
            "{why}; it may demand certificates, so mend it or remove the option"
        ))
    };
    match (around.read)(path).map(|bytes| BrokerConfFile::parse(path, &bytes)) {
        Ok(Ok(file)) => properties.extend(file.lines.into_iter().map(|line| {
            let (value, place) = (line.value, format!("{}:{}", path.display(), line.number));
            (line.key, JavaProperty { value, place })
        })),
        Ok(Err(error)) => found.note(place, FILE_KEY, unread(error.to_string())),
        Err(error) if error.kind() == ErrorKind::NotFound && named.is_none() => {}
        Err(error) => found.note(
            place,
            FILE_KEY,
            unread(format!("cannot read {}: {error}", path.display())),
        ),
    }
    let mut tls = RocketmqTls::new(properties.clone());
    for (name, JavaProperty { value, place }) in &properties {
        let outcome = match (is_key(name), ignored::is_known(name)) {
            (true, true) if value.is_empty() => None,
            (true, true) => Some(tls.take(name, place, &mut found)),
            (true, false) => Some(super::translator::unknown(name, value)),
            (false, _) => tls
                .offer
                .take_property(name, value)
                .inspect(|_| tls.offer.set_in(&mut found, place)),
        };
        if let Some(outcome) = outcome {
            found.note(place, name, outcome);
        }
    }
    found
}

impl RocketmqTls {
    pub fn new(properties: BTreeMap<String, JavaProperty>) -> RocketmqTls {
        RocketmqTls {
            properties,
            offer: JavaTlsOffer::default(),
        }
    }

    fn value(&self, key: &str) -> &str {
        self.properties.get(key).map_or("", |it| &it.value)
    }

    fn is(&self, key: &str, word: &str) -> bool {
        self.value(key).eq_ignore_ascii_case(word)
    }

    /// Without it, RocketMQ uses no file, and checks no certificate.
    fn has_certificates(&self) -> bool {
        self.is(TEST_MODE, "false")
    }

    fn dials_with_tls(&self) -> bool {
        let is_implied =
            self.is("tls.server.mode", "enforcing") && self.value("tls.enable").is_empty();
        self.is("useTLS", "true") || self.is("tls.enable", "true") || is_implied
    }

    fn name_server_tls(&self) -> toml::Value {
        let verifies = self.has_certificates() && self.is("tls.client.authServer", "true");
        if verifies { "verified" } else { "unverified" }.into()
    }

    /// For one of its properties that RocketMQ has.
    pub fn take(&mut self, key: &str, place: &str, found: &mut TranslatedSettings) -> KeyOutcome {
        let list = self.value(key).to_owned();
        let outcome = match key {
            "tls.protocols" => self.offer.allow_protocols(&list),
            "tls.ciphers" => self.offer.allow_suites(&list),
            _ => return self.take_other(key, place, found),
        };
        self.offer.set_in(found, place);
        outcome
    }

    fn take_other(&self, key: &str, place: &str, found: &mut TranslatedSettings) -> KeyOutcome {
        let value = self.value(key);
        let word = value.to_ascii_lowercase();
        let mut set = |ours: &'static str, value: toml::Value| {
            found.set(ours, value, place);
            Taken(ours.into())
        };
        let asks_clients = self.is(CLIENT_AUTH, "require") || self.is(CLIENT_AUTH, "optional");
        let has_authorities = !self.value(AUTHORITIES).is_empty();
        let verifies_clients = self.is("tls.server.authClient", "true");
        match (key, &*word) {
            (FILE_KEY, _) => Refused(format!(
                "RocketMQ does not read it here; write -D{FILE_KEY}=… in JAVA_OPT_EXT"
            )),
            ("tls.server.mode", "enforcing") => {
                if self.dials_with_tls() {
                    set(NAME_SERVER_TLS, self.name_server_tls());
                }
                set("listeners.tls_required", PORTS.to_vec().into())
            }
            ("tls.server.mode", "permissive") => Taken(USUAL.into()),
            ("tls.server.mode", "disabled") => Changed("RocketMQ's ports also accept TLS".into()),
            ("tls.server.mode", _) => {
                Refused("it must be disabled, permissive or enforcing".into())
            }
            ("useTLS" | "tls.enable", "true") => set(NAME_SERVER_TLS, self.name_server_tls()),
            (
                "useTLS" | "tls.enable" | "tls.server.authClient" | "tls.client.authServer",
                "false",
            )
            | (TEST_MODE, "true")
            | (CLIENT_AUTH, "none") => Taken("the default, which needs no setting".into()),
            (TEST_MODE, "false") => {
                Taken("the switch for the certificates that the other keys name".into())
            }
            (
                "useTLS"
                | "tls.enable"
                | TEST_MODE
                | "tls.server.authClient"
                | "tls.client.authServer",
                _,
            ) if word != "true" => Refused("it must be true or false".into()),
            (CLIENT_AUTH, _) if !asks_clients => {
                Refused("it must be none, optional or require".into())
            }
            (CLIENT_AUTH, "require") if !self.has_certificates() || !has_authorities => {
                Refused(format!(
                    "it needs {TEST_MODE}=false, and Troika does not trust Java's authorities; name yours in \
                     {AUTHORITIES}"
                ))
            }
            _ if !self.has_certificates() => {
                Omitted(format!("as in RocketMQ, it needs {TEST_MODE}=false"))
            }
            ("tls.server.certPath", _) => set("tls.certificate", value.into()),
            ("tls.server.keyPath", _) => set("tls.key", value.into()),
            ("tls.server.keyPassword", _) => set("tls.key_password", value.into()),
            (CLIENT_AUTH, _) if !has_authorities && verifies_clients => Refused(format!(
                "Troika does not trust Java's authorities; name yours in {AUTHORITIES}"
            )),
            (CLIENT_AUTH, _) if !has_authorities => Omitted(format!(
                "as in RocketMQ, any certificate would do; set {AUTHORITIES}"
            )),
            (CLIENT_AUTH, "require") => set("tls.require_client_certificate", true.into()),
            (CLIENT_AUTH, _) => Taken("tls.client_ca".into()),
            (AUTHORITIES | "tls.server.authClient", _) if !asks_clients => {
                Omitted(format!("as in RocketMQ, it needs {CLIENT_AUTH}=require"))
            }
            (AUTHORITIES, _) => set("tls.client_ca", value.into()),
            ("tls.server.authClient", _) => fulfilled("a client's certificate is always verified"),
            _ if !self.dials_with_tls() => {
                Omitted("as in RocketMQ, a broker needs tls.enable=true for it".into())
            }
            ("tls.client.authServer", _) => {
                Changed("the certificate of a name server must also have its name".into())
            }
            ("tls.client.trustCertPath", _) => set("bridges.tls.ca", value.into()),
            ("tls.client.certPath", _) => set("bridges.tls.certificate", value.into()),
            ("tls.client.keyPath", _) => set("bridges.tls.key", value.into()),
            _ => set("bridges.tls.key_password", value.into()),
        }
    }
}
