//! `[tls]`: the server's certificate, and those that clients may log in with.

mod suites;

use std::path::PathBuf;

use settings::{CertLoginFrom, CertLoginSanType, Kind, StorePassword, list, section};
use toml::{Table, Value};

use super::listeners::PerListener;
use super::{ConfigError, ListenerName, ListenersConfig, TlsMode};
pub use suites::{TlsCipher, TlsVersion};

section! {
    pub struct TlsConfig {
        /// This file has the server's certificate and those of its issuers, as PEM or as a Java key store.
        certificate: Option<PathBuf>;
        /// This file has the server's private key.
        key: Option<PathBuf>, unset("the certificate's file");
        /// This password opens `tls.certificate` if that is a key store, in the format JKS or PKCS#12.
        key_store_password: Option<StorePassword>;
        /// This password opens an encrypted key.
        key_password: Option<StorePassword>, unset("that of the key store");
        /// This file has the authorities of client certificates. Without it, clients are not asked for a certificate.
        client_ca: Option<PathBuf>;
        /// As in Java, a client whose own certificate is in `tls.client_ca` is admitted, even after it has expired.
        client_ca_pins: bool;
        /// This password opens `tls.client_ca` if that is a key store.
        trust_store_password: Option<StorePassword>;
        /// This file has at least one revocation list for each authority of client certificates.
        client_revocations: Option<PathBuf>;
        /// TLS clients without a certificate are refused. Plain connections need none.
        require_client_certificate: bool;
        /// At most this many authorities may be between a client's certificate and its root.
        client_chain_depth: Option<usize>, unset("6");
        /// The server accepts these versions of TLS, of `"1.2"` and `"1.3"`.
        #[serde(with = "list")]
        versions: Vec<TlsVersion>, unset("all");
        /// The server accepts these suites with AES-GCM or ChaCha20, by OpenSSL's names and in order of preference.
        #[serde(with = "list")]
        ciphers: Vec<TlsCipher>, unset("all, and the client chooses");
        /// Clients can resume a TLS session.
        session_resumption: Option<bool>, unset("`true`");
        /// A table `[tls.listeners.NAME]` replaces `[tls]` for one listener. It inherits only a missing certificate,
        /// the keys `cert_login_*`, and `client_revocations` if it names the same `client_ca`.
        #[serde(skip_serializing_if = "PerListener::is_empty")]
        listeners: PerListener<TlsConfig>, file_only, entries(TlsConfig::keys);
        /// At these listeners, a client's certificate can replace its password.
        #[serde(with = "list::optional")]
        cert_login_listeners: Option<Vec<ListenerName>>, kind(Kind::LISTENERS), unset("all");
        /// This part of a certificate names the user: `distinguished_name`, `common_name` or
        /// `subject_alternative_name`.
        cert_login_from: CertLoginFrom;
        /// The alternative name that names the user has this type: `dns`, `ip`, `email` or `uri`.
        cert_login_san_type: CertLoginSanType;
        /// Among several alternative names of the same type, the one at this position names the user. The first is 0.
        cert_login_san_index: usize;
    }
}

/// One for each table of a listener that drops the demand for a certificate without saying so. `table` must not have
/// the keys of foreign files yet, whose sections are independent, as in their brokers.
pub(super) fn warnings(table: &Table) -> Vec<String> {
    const KEY: &str = "require_client_certificate";
    let demands = |tls: &&Value| tls.get(KEY).and_then(Value::as_bool) == Some(true);
    let tls = table.get("tls").filter(demands);
    let listeners = tls.and_then(|tls| tls.get("listeners")?.as_table());
    let silent = (listeners.into_iter().flatten()).filter(|(_, own)| own.get(KEY).is_none());
    Vec::from_iter(silent.map(|(name, _)| {
        format!(
            "clients need no certificate at {name}, because [tls.listeners.{name}] replaces [tls]; \
             set {KEY} there, to true or false"
        )
    }))
}

impl TlsConfig {
    /// The sections of single listeners, with what they inherit from this one.
    pub fn of_listeners(&self) -> impl Iterator<Item = (ListenerName, TlsConfig)> {
        self.listeners.iter().map(|(name, own)| {
            let mut own = own.clone();
            if own.certificate.is_none() && own.key.is_none() {
                own.certificate = self.certificate.clone();
                own.key = self.key.clone();
                own.key_store_password = self.key_store_password.clone();
                own.key_password = self.key_password.clone();
            }
            if own.client_ca == self.client_ca && own.client_revocations.is_none() {
                own.client_revocations = self.client_revocations.clone();
            }
            (name, own)
        })
    }

    /// Whether a certificate can name a user at any listener.
    pub fn has_client_ca(&self) -> bool {
        let mut own = self.listeners.iter().filter(|(name, _)| !name.is_http());
        self.client_ca.is_some() || own.any(|(_, own)| own.client_ca.is_some())
    }

    /// The listed ciphers of the listed versions.
    pub fn usable_ciphers(&self) -> Vec<TlsCipher> {
        let mut ciphers = match self.ciphers.is_empty() {
            true => TlsCipher::all().collect(),
            false => self.ciphers.clone(),
        };
        ciphers.retain(|it| self.versions.is_empty() || self.versions.contains(&it.version()));
        ciphers
    }

    pub(super) fn check(&self, listeners: &ListenersConfig) -> Result<(), ConfigError> {
        let wrong = |text: String| Err(ConfigError::Value(text));
        self.check_section("tls")?;
        for (name, own) in self.of_listeners() {
            let section = format!("tls.listeners.{name}");
            if own.certificate.is_none() {
                return wrong(format!("{section} needs a certificate, or tls.certificate"));
            }
            own.check_section(&section)?;
            if own.names_users() || !own.listeners.is_empty() {
                return wrong(format!("{section} has a key that belongs into [tls]"));
            }
            let is_auto = [ListenerName::Auto, ListenerName::AutoTls].contains(&name);
            if let Some(host) = listeners.host_of(name).filter(|_| is_auto) {
                return wrong(format!(
                    "{section} has the port of {host}; use tls.listeners.{host}"
                ));
            }
            if listeners.port(name).is_some() && listeners.tls_mode(name).is_none() {
                return wrong(format!("{section} needs {name} in listeners.tls_required"));
            }
        }
        let lacks_certificate = |name: &ListenerName| {
            self.certificate.is_none() && self.listeners.iter().all(|(own, _)| own != *name)
        };
        // For RocketMQ's ports, the server can issue one itself, as in RocketMQ's test mode.
        let needs_one = |name: &&ListenerName| name.spec().tls != Some(TlsMode::Optional);
        if listeners
            .tls_required
            .iter()
            .filter(needs_one)
            .any(lacks_certificate)
        {
            return wrong("listeners.tls_required needs tls.certificate".into());
        }
        let open = listeners.open().map(|(name, _)| name);
        match open.filter(|name| name.is_tls()).find(lacks_certificate) {
            Some(name) => wrong(format!("listeners.{name} needs tls.certificate")),
            None => Ok(()),
        }
    }

    /// Whether a key of the login by certificate is set.
    fn names_users(&self) -> bool {
        self.cert_login_listeners.is_some()
            || self.cert_login_from != CertLoginFrom::default()
            || self.cert_login_san_type != CertLoginSanType::default()
            || self.cert_login_san_index != 0
    }

    fn check_section(&self, section: &str) -> Result<(), ConfigError> {
        let certificate = ("certificate", self.certificate.is_some());
        let client_ca = ("client_ca", self.client_ca.is_some());
        for ((key, is_set), (needed, is_there)) in [
            (("key", self.key.is_some()), certificate),
            (client_ca, certificate),
            (
                ("client_revocations", self.client_revocations.is_some()),
                client_ca,
            ),
            (
                (
                    "require_client_certificate",
                    self.require_client_certificate,
                ),
                client_ca,
            ),
        ] {
            if is_set && !is_there {
                let text = format!("{section}.{key} needs {section}.{needed}");
                return Err(ConfigError::Value(text));
            }
        }
        match self.usable_ciphers().is_empty() {
            true => Err(ConfigError::Value(format!(
                "{section}.ciphers has none for {section}.versions"
            ))),
            false => Ok(()),
        }
    }
}
