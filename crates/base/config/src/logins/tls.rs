//! `[logins.NAME.tls]`: TLS for the connections to a backend.

use serde::{Deserialize, Serialize};

use crate::keys::ConfigValueKind;
use crate::{ConfigError, StorePassword, TlsCipher, TlsVersion, list};

/// All files are in PEM format, or are key stores of Java.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct LoginTlsConfig {
    /// The authorities to trust. Default: the public ones.
    pub ca: Option<String>,
    /// The certificate to present.
    pub certificate: Option<String>,
    /// Its key. Default: the file of the certificate.
    pub key: Option<String>,
    pub key_password: Option<StorePassword>,
    pub key_store_password: Option<StorePassword>,
    pub trust_store_password: Option<StorePassword>,
    /// `false` accepts any certificate.
    pub verify: bool,
    /// `false` accepts a certificate of a trusted authority for any name.
    pub verify_name: bool,
    /// The name to ask for and to verify, instead of the host.
    pub server_name: Option<String>,
    /// The most authorities between the backend's certificate and a trusted one.
    pub chain_depth: Option<u8>,
    /// Empty: all.
    #[serde(deserialize_with = "list::one_or_more", serialize_with = "list::texts")]
    pub versions: Vec<TlsVersion>,
    /// Empty: all.
    #[serde(deserialize_with = "list::one_or_more", serialize_with = "list::texts")]
    pub ciphers: Vec<TlsCipher>,
}

impl Default for LoginTlsConfig {
    fn default() -> LoginTlsConfig {
        LoginTlsConfig {
            ca: None,
            certificate: None,
            key: None,
            key_password: None,
            key_store_password: None,
            trust_store_password: None,
            verify: true,
            verify_name: true,
            server_name: None,
            chain_depth: None,
            versions: Vec::new(),
            ciphers: Vec::new(),
        }
    }
}

impl LoginTlsConfig {
    /// `section` is the name of the table, for the error.
    pub(crate) fn check(&self, section: &str) -> Result<(), ConfigError> {
        match self.key.is_some() && self.certificate.is_none() {
            true => Err(ConfigError::Value(format!(
                "{section}.key has no effect without {section}.certificate"
            ))),
            false => Ok(()),
        }
    }
}

/// The dotted keys of one backend's table.
#[derive(Clone, Copy)]
pub(crate) struct LoginTlsKeys {
    pub ca: &'static str,
    pub certificate: &'static str,
    pub key: &'static str,
    pub key_password: &'static str,
    pub key_store_password: &'static str,
    pub trust_store_password: &'static str,
    pub verify: &'static str,
    pub verify_name: &'static str,
    pub server_name: &'static str,
    pub chain_depth: &'static str,
    pub versions: &'static str,
    pub ciphers: &'static str,
}

macro_rules! keys_in {
    ($section:literal) => {
        LoginTlsKeys {
            ca: concat!($section, ".ca"),
            certificate: concat!($section, ".certificate"),
            key: concat!($section, ".key"),
            key_password: concat!($section, ".key_password"),
            key_store_password: concat!($section, ".key_store_password"),
            trust_store_password: concat!($section, ".trust_store_password"),
            verify: concat!($section, ".verify"),
            verify_name: concat!($section, ".verify_name"),
            server_name: concat!($section, ".server_name"),
            chain_depth: concat!($section, ".chain_depth"),
            versions: concat!($section, ".versions"),
            ciphers: concat!($section, ".ciphers"),
        }
    };
}

impl LoginTlsKeys {
    pub const HTTP: LoginTlsKeys = keys_in!("logins.http.tls");
    pub const OAUTH: LoginTlsKeys = keys_in!("logins.oauth.tls");
    pub const LDAP: LoginTlsKeys = keys_in!("logins.ldap.tls");

    pub(super) fn with_kinds(self) -> [(&'static str, ConfigValueKind); 12] {
        use ConfigValueKind::{Choice, Number, Text, Words};
        [
            (self.ca, Text),
            (self.certificate, Text),
            (self.key, Text),
            (self.key_password, Text),
            (self.key_store_password, Text),
            (self.trust_store_password, Text),
            (self.verify, Choice),
            (self.verify_name, Choice),
            (self.server_name, Text),
            (self.chain_depth, Number),
            (self.versions, Words),
            (self.ciphers, Words),
        ]
    }
}
