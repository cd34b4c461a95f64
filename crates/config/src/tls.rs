//! `[tls]`: the server's certificate, and those that clients may log in with.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{ConfigError, ListenersConfig};

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct TlsConfig {
    /// The certificate of the server, followed by those of its issuers, in PEM format.
    pub certificate: Option<PathBuf>,
    /// Its private key, not encrypted. Default: the file of the certificate.
    pub key: Option<PathBuf>,
    /// Opens `certificate` if that is a Java key store, in the format JKS or PKCS#12.
    pub key_store_password: Option<StorePassword>,
    /// Of the key in it. Default: that of the store.
    pub key_password: Option<StorePassword>,
    /// Opens `client_ca` if that is a Java key store.
    pub trust_store_password: Option<StorePassword>,
    /// Certificates of the authorities that issue client certificates. Without it, clients are not
    /// asked for one.
    pub client_ca: Option<PathBuf>,
    /// Lists of revoked client certificates, one of each authority.
    pub client_revocations: Option<PathBuf>,
    /// TLS clients without a certificate are refused. Plain connections need none.
    pub require_client_certificate: bool,
    pub cert_login_from: CertLoginFrom,
    pub cert_login_san_type: CertLoginSanType,
    /// Which of several alternative names of that type; the first is 0.
    pub cert_login_san_index: usize,
}

/// It is neither logged nor shown among the settings.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct StorePassword(pub String);

impl std::fmt::Debug for StorePassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StorePassword(…)")
    }
}

impl Serialize for StorePassword {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str("…")
    }
}

/// The part of a client certificate that is the name of the user.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
pub enum CertLoginFrom {
    #[default]
    #[serde(rename = "distinguished_name")]
    Subject,
    #[serde(rename = "common_name")]
    CommonName,
    #[serde(rename = "subject_alternative_name")]
    Alternative,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CertLoginSanType {
    #[default]
    Dns,
    Ip,
    Email,
    Uri,
}

impl TlsConfig {
    pub(super) fn check(&self, listeners: &ListenersConfig) -> Result<(), ConfigError> {
        let has_certificate = self.certificate.is_some();
        for (key, is_set, needed, is_there) in [
            (
                "tls.key",
                self.key.is_some(),
                "tls.certificate",
                has_certificate,
            ),
            (
                "tls.client_ca",
                self.client_ca.is_some(),
                "tls.certificate",
                has_certificate,
            ),
            (
                "tls.client_revocations",
                self.client_revocations.is_some(),
                "tls.client_ca",
                self.client_ca.is_some(),
            ),
            (
                "tls.require_client_certificate",
                self.require_client_certificate,
                "tls.client_ca",
                self.client_ca.is_some(),
            ),
            (
                "listeners.tls_required",
                !listeners.tls_required.is_empty(),
                "tls.certificate",
                has_certificate,
            ),
        ] {
            if is_set && !is_there {
                return Err(ConfigError::Value(format!("{key} needs {needed}")));
            }
        }
        let mut encrypted = listeners
            .open()
            .map(|(name, _)| name)
            .filter(|name| name.is_tls());
        match encrypted.next() {
            Some(name) if !has_certificate => Err(ConfigError::Value(format!(
                "listeners.{name} needs tls.certificate"
            ))),
            Some(_) | None => Ok(()),
        }
    }
}
