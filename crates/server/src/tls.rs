//! TLS for all listeners: the certificates of the server, and which clients they admit.
//!
//! rustls is a state machine without I/O; [`stream`] connects it to a socket of the reactor. Other
//! threads that accept connections use [`ServerTls::settings`], too.
//!
//! Invariants:
//! - A new connection uses the newest files. Open connections keep what they began with.
//! - Files that cannot be used change nothing: the server keeps its certificate and logs the reason.
//!
//! Caveats: there is one certificate for all listeners and host names; no encrypted keys in PEM; a revocation
//! list stays in use after its time.

pub mod certificates;
pub(crate) mod client;
pub mod client_name;
mod client_verifier;
pub mod details;
pub(crate) mod files;
pub mod issue;
mod key_store;
mod peer_verifier;
mod pem;
pub(crate) mod stream;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};

use config::TlsConfig;
use rustls::crypto::aws_lc_rs::kx_group::{SECP256R1, SECP384R1, X25519, X25519MLKEM768};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{InconsistentKeys, RootCertStore, ServerConfig};
use x509_cert::der::Encode;

use client_verifier::ClientVerifier;
use files::TlsFiles;
pub use key_store::read_key_store;
use stream::TlsStream;

/// A file of the section `[tls]` that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("tls.{key}: {path}: {reason}", path = path.display())]
pub struct TlsFileError {
    key: &'static str,
    path: PathBuf,
    reason: String,
}

/// The TLS settings of a running server.
pub struct ServerTls {
    config: TlsConfig,
    /// `None` without a configured certificate, until a client uses TLS.
    current: RwLock<Option<Arc<ServerConfig>>>,
    /// As they were at the last check.
    files: Mutex<Option<Arc<TlsFiles>>>,
}

impl ServerTls {
    pub fn open(config: &TlsConfig) -> Result<Arc<ServerTls>, TlsFileError> {
        let current = match &config.certificate {
            Some(certificate) => Some(Arc::new(read_settings(config, certificate)?)),
            None => None,
        };
        Ok(Arc::new(ServerTls {
            config: config.clone(),
            current: RwLock::new(current),
            files: Mutex::default(),
        }))
    }

    /// The settings for a new connection. Without a configured certificate, they have one that
    /// proves nothing: RocketMQ's broker has such a one by default, and its clients accept it.
    pub fn settings(&self) -> Result<Arc<ServerConfig>, rustls::Error> {
        let current = self.current.read();
        if let Some(settings) = &*current.unwrap_or_else(PoisonError::into_inner) {
            return Ok(Arc::clone(settings));
        }
        let (certificate, key) = issue::self_signed().map_err(rustls::Error::General)?;
        let settings = Arc::new(
            builder()
                .with_no_client_auth()
                .with_single_cert(vec![certificate], key)?,
        );
        self.set(Arc::clone(&settings));
        Ok(settings)
    }

    /// The user that the certificate of a client names.
    pub fn client_name(&self, stream: &TlsStream) -> Option<Arc<str>> {
        let name = client_name::client_name(stream.client_certificate()?, &self.config)?;
        Some(name.into())
    }

    /// Reads the files again.
    pub fn reload(&self) {
        let Some(certificate) = &self.config.certificate else {
            return;
        };
        match read_settings(&self.config, certificate) {
            Ok(settings) => {
                self.set(Arc::new(settings));
                tracing::info!("TLS certificate loaded: {}", certificate.display());
            }
            Err(error) => tracing::error!("the old TLS certificate stays in use: {error}"),
        }
    }

    fn set(&self, settings: Arc<ServerConfig>) {
        let current = self.current.write();
        *current.unwrap_or_else(PoisonError::into_inner) = Some(settings);
    }
}

fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    let create = || {
        // rustls prefers P-384, which costs much more CPU time than X25519.
        let kx_groups = vec![X25519MLKEM768, X25519, SECP256R1, SECP384R1];
        let provider = CryptoProvider {
            kx_groups,
            ..aws_lc_rs::default_provider()
        };
        // The first random bytes take some milliseconds, for which no client should wait.
        let _ = provider.secure_random.fill(&mut [0]);
        Arc::new(provider)
    };
    Arc::clone(PROVIDER.get_or_init(create))
}

fn builder() -> rustls::ConfigBuilder<ServerConfig, rustls::WantsVerifier> {
    let versions =
        ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    versions.expect("the provider supports TLS 1.2 and 1.3")
}

fn read_settings(config: &TlsConfig, certificate: &Path) -> Result<ServerConfig, TlsFileError> {
    // One file may contain both.
    let key_path = config.key.as_deref().unwrap_or(certificate);
    let (chain, key) = match key_store::identity(config, certificate) {
        Some(stored) => stored.map_err(in_file("certificate", certificate))?,
        None => {
            let chain = pem::read(certificate, "certificate")
                .map_err(in_file("certificate", certificate))?;
            let keys = pem::read(key_path, "private key").map_err(in_file("key", key_path));
            (chain, keys?.swap_remove(0))
        }
    };
    let builder = match &config.client_ca {
        Some(path) => builder().with_client_cert_verifier(client_verifier(config, path)?),
        None => builder().with_no_client_auth(),
    };
    let key = provider().key_provider.load_private_key(key);
    let key = key.map_err(|error| in_file("key", key_path)(error.to_string()))?;
    let certified = CertifiedKey::new(chain, key);
    match has_own_key(&certified) {
        Ok(true) => Ok(builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)))),
        Ok(false) => {
            let certificate = certificate.display();
            let reason = format!("the key does not belong to the certificate in {certificate}");
            Err(in_file("key", key_path)(reason))
        }
        Err(error) => Err(in_file("certificate", certificate)(error.to_string())),
    }
}

/// rustls cannot compare the key with a certificate of version 1, but it can present one.
fn has_own_key(certified: &CertifiedKey) -> Result<bool, rustls::Error> {
    if let Some(certificate) = client_verifier::version_1(certified.end_entity_cert()?) {
        let named = certificate
            .tbs_certificate
            .subject_public_key_info
            .to_der()
            .ok();
        let own = certified.key.public_key();
        return Ok(own.is_none_or(|own| named.as_deref() == Some(&*own)));
    }
    match certified.keys_match() {
        Ok(()) | Err(rustls::Error::InconsistentKeys(InconsistentKeys::Unknown)) => Ok(true),
        Err(rustls::Error::InconsistentKeys(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

fn client_verifier(
    config: &TlsConfig,
    path: &Path,
) -> Result<Arc<dyn ClientCertVerifier>, TlsFileError> {
    let in_authorities = in_file("client_ca", path);
    let authorities = key_store::authorities(config, path).map_err(&in_authorities)?;
    let mut roots = RootCertStore::empty();
    for certificate in &authorities {
        let added = roots.add(certificate.clone());
        added.map_err(|error| in_authorities(error.to_string()))?;
    }
    let lists_path = config.client_revocations.as_deref();
    let in_lists = in_file("client_revocations", lists_path.unwrap_or(path));
    // An empty file is refused: without a list, all certificates would be accepted.
    let lists = lists_path.map(|path| pem::read(path, "revocation list"));
    let lists = lists.transpose().map_err(&in_lists)?.unwrap_or_default();
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
    let builder = builder.with_crls(lists.clone());
    let webpki = match config.require_client_certificate {
        true => builder.build(),
        false => builder.allow_unauthenticated().build(),
    };
    let webpki = webpki.map_err(|error| {
        in_lists(format!(
            "{error}. A list must be of version 2, which `openssl ca -gencrl` writes if its configuration \
             has `crlnumber`"
        ))
    })?;
    let verifier = ClientVerifier::new(webpki, &authorities, &lists);
    Ok(Arc::new(
        verifier.map_err(|error| in_lists(error.to_string()))?,
    ))
}

fn in_file(key: &'static str, path: &Path) -> impl Fn(String) -> TlsFileError {
    move |reason| TlsFileError {
        key,
        path: path.into(),
        reason,
    }
}

#[cfg(test)]
mod tests;
