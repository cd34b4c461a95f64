//! `[logins.NAME.tls]`: TLS for the connections to a backend.

use settings::{list, section};

use crate::{ConfigError, StorePassword, TlsCipher, TlsVersion};

section! {
    /// All files are in PEM format, or are key stores of Java.
    pub struct LoginTlsConfig {
        /// The backend's certificate must come from an authority in this file.
        ca: Option<String>, unset("the system's authorities");
        /// The server presents the client certificate in this file to the backend.
        certificate: Option<String>;
        /// This file has the private key of the client certificate.
        key: Option<String>, unset("the certificate's file");
        /// This password opens an encrypted key.
        key_password: Option<StorePassword>;
        /// This password opens `certificate` if that is a key store.
        key_store_password: Option<StorePassword>;
        /// This password opens `ca` if that is a key store.
        trust_store_password: Option<StorePassword>;
        /// The server verifies the backend's certificate. With `false`, it accepts any.
        verify: bool = true;
        /// The backend's certificate must be issued for the backend's name.
        verify_name: bool = true;
        /// The server asks for this name, and verifies it in the certificate.
        server_name: Option<String>, unset("the backend's host");
        /// At most this many authorities may be between the backend's certificate and a trusted one.
        chain_depth: Option<u8>, unset("no limit");
        /// The server offers these versions of TLS, written as in `tls.versions`.
        #[serde(with = "list")]
        versions: Vec<TlsVersion>, unset("all");
        /// The server offers these cipher suites, written as in `tls.ciphers`.
        #[serde(with = "list")]
        ciphers: Vec<TlsCipher>, unset("all");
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
