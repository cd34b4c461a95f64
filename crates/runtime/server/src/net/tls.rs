//! TLS for all listeners: the certificates of the server, and which clients they admit.
//!
//! rustls is a state machine without I/O; [`stream`] connects it to a socket of the reactor. Other
//! threads that accept connections use [`ServerTls::settings`], too.
//!
//! Front ends see only plaintext, and get a connection after its handshake, so that they can ask whom the client's
//! certificate names. The cryptography is `aws-lc-rs`, the default of rustls, which builds with a C compiler alone
//! and has post-quantum key exchange. Handshakes run on the thread that serves all clients, so X25519 is preferred to
//! the much dearer P-384.
//!
//! Invariants:
//! - A new connection uses the newest files. Open connections keep what they began with, unless a new list
//!   [revokes](revocation) their certificate.
//! - Files that cannot be used change nothing: the server keeps its certificate and logs the reason.
//!
//! Caveats: a listener has one certificate for all host names; a revocation list stays in use after its time.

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
pub mod revocation;
pub(crate) mod stream;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};

use config::{ListenerName, TlsConfig};
use rustls::crypto::aws_lc_rs::kx_group::{SECP256R1, SECP384R1, X25519, X25519MLKEM768};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{InconsistentKeys, RootCertStore, ServerConfig};
use x509_cert::der::Encode;

pub use client::read_client_files;
use client_verifier::ClientVerifier;
use files::TlsFiles;
pub use key_store::read_key_store;
use revocation::{CertificateWatch, RevocationLists, WatchedCertificate};
use stream::TlsStream;

/// A file of the section `[tls]` that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{section}.{key}: {path}: {reason}", path = path.display())]
pub struct TlsFileError {
    section: String,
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
    watch: CertificateWatch,
    /// Of the listeners with a section of their own.
    own: Vec<(ListenerName, Arc<ServerTls>)>,
}

impl TlsFileError {
    fn of_listener(self, name: ListenerName) -> TlsFileError {
        let section = format!("tls.listeners.{name}");
        TlsFileError { section, ..self }
    }
}

impl ServerTls {
    pub fn open(config: &TlsConfig) -> Result<Arc<ServerTls>, TlsFileError> {
        let certificate = config.certificate.as_ref();
        let read = certificate.map(|it| read_settings(config, it));
        let (current, lists) = read.transpose()?.unzip();
        let own = config
            .of_listeners()
            .map(|(name, own)| match ServerTls::open(&own) {
                Ok(tls) => Ok((name, tls)),
                Err(error) => Err(error.of_listener(name)),
            });
        Ok(Arc::new(ServerTls {
            own: own.collect::<Result<_, _>>()?,
            config: config.clone(),
            current: RwLock::new(current.map(Arc::new)),
            watch: CertificateWatch::new(lists.unwrap_or_default()),
            files: Mutex::default(),
        }))
    }

    /// The TLS of one listener.
    pub fn at(self: &Arc<ServerTls>, listener: ListenerName) -> &Arc<ServerTls> {
        let own = self.own.iter().find(|(name, _)| *name == listener);
        own.map_or(self, |(_, tls)| tls)
    }

    pub fn certificate_file(&self) -> Option<&Path> {
        self.config.certificate.as_deref()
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
            builder(&self.config)
                .with_no_client_auth()
                .with_single_cert(vec![certificate], key)?,
        );
        self.set(Arc::clone(&settings));
        Ok(settings)
    }

    /// The user that the certificate of a client names, if it may log in with that at this listener.
    pub fn client_name(&self, listener: ListenerName, stream: &TlsStream) -> Option<Arc<str>> {
        let allowed = self.config.cert_login_listeners.as_ref();
        if allowed.is_some_and(|allowed| !allowed.contains(&listener)) {
            return None;
        }
        let name = client_name::client_name(stream.client_certificate()?, &self.config)?;
        Some(name.into())
    }

    /// Must be called when a handshake has ended. The connection keeps the result, and must end once that is revoked.
    /// `None` if no list can revoke it.
    pub fn watch(
        &self,
        chain: Option<&[CertificateDer<'static>]>,
        client: SocketAddr,
    ) -> Option<Arc<WatchedCertificate>> {
        self.config.client_revocations.as_ref()?;
        Some(self.watch.add(chain?, client))
    }

    /// Whether a connection with a revoked certificate is still open, at any listener.
    pub(crate) fn has_revoked_clients(&self) -> bool {
        self.watch.has_revoked() || self.own.iter().any(|(_, own)| own.has_revoked_clients())
    }

    /// Reads the files again, and marks the certificates of open connections that are revoked now.
    pub fn reload(&self) {
        for (_, own) in &self.own {
            own.reload();
        }
        let Some(certificate) = &self.config.certificate else {
            return;
        };
        let read = read_settings(&self.config, certificate);
        match read.and_then(|(settings, lists)| Ok((settings, self.unless_forged(lists)?))) {
            Ok((settings, lists)) => {
                self.set(Arc::new(settings));
                self.watch.use_lists(&lists);
                tracing::info!("TLS certificate loaded: {}", certificate.display());
            }
            Err(error) => tracing::error!("the old TLS certificate stays in use: {error}"),
        }
    }

    /// A list with a wrong signature would refuse all clients of its authority. A server that has started with such a
    /// list only reports it, so that it can still renew its certificate.
    fn unless_forged(
        &self,
        lists: Arc<RevocationLists>,
    ) -> Result<Arc<RevocationLists>, TlsFileError> {
        if let (Some(issuer), Some(path)) = (&lists.forged_issuer, &self.config.client_revocations)
        {
            let reason =
                format!("a list of {issuer} does not have the signature of that authority");
            let error = in_file("client_revocations", path)(reason);
            if self.watch.lists().forged_issuer.is_none() {
                return Err(error);
            }
            tracing::error!("{error}");
        }
        Ok(lists)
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

/// A version without a usable cipher suite is not offered: a client that prefers it would fail.
fn builder(config: &TlsConfig) -> rustls::ConfigBuilder<ServerConfig, rustls::WantsVerifier> {
    let all = provider();
    let suite = |number: u16| {
        all.cipher_suites
            .iter()
            .find(|it| u16::from(it.suite()) == number)
    };
    let ciphers = config.usable_ciphers().into_iter();
    let cipher_suites = Vec::from_iter(ciphers.filter_map(|it| suite(it.number).copied()));
    let mut versions = rustls::ALL_VERSIONS.to_vec();
    versions.retain(|version| cipher_suites.iter().any(|it| it.version() == *version));
    let provider = CryptoProvider {
        cipher_suites,
        ..CryptoProvider::clone(&all)
    };
    let builder = ServerConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_protocol_versions(&versions);
    builder.expect("the configuration has a usable cipher suite")
}

fn read_settings(
    config: &TlsConfig,
    certificate: &Path,
) -> Result<(ServerConfig, Arc<RevocationLists>), TlsFileError> {
    // One file may contain both.
    let key_path = config.key.as_deref().unwrap_or(certificate);
    let (chain, key) = match key_store::identity(config, certificate) {
        Some(stored) => stored.map_err(in_file("certificate", certificate))?,
        None => {
            let chain = pem::read(certificate, "certificate")
                .map_err(in_file("certificate", certificate))?;
            let key = key_store::pem_key(config, key_path);
            (chain, key.map_err(in_file("key", key_path))?)
        }
    };
    let verifier = config
        .client_ca
        .as_ref()
        .map(|it| client_verifier(config, it));
    let verifier = verifier.transpose()?;
    let lists = verifier.as_ref().map(|it| Arc::clone(&it.lists));
    let builder = match verifier {
        Some(verifier) => builder(config).with_client_cert_verifier(verifier),
        None => builder(config).with_no_client_auth(),
    };
    let key = provider().key_provider.load_private_key(key);
    let key = key.map_err(|error| in_file("key", key_path)(error.to_string()))?;
    let certified = CertifiedKey::new(chain, key);
    match has_own_key(&certified) {
        Ok(true) => {
            let mut settings =
                builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
            settings.ignore_client_order = !config.ciphers.is_empty();
            if config.session_resumption == Some(false) {
                settings.session_storage = Arc::new(NoServerSessionStorage {});
                settings.send_tls13_tickets = 0;
            }
            Ok((settings, lists.unwrap_or_default()))
        }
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

fn client_verifier(config: &TlsConfig, path: &Path) -> Result<Arc<ClientVerifier>, TlsFileError> {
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
    let roots = Arc::new(roots);
    let webpki = revocation::with_unique_names(&lists)
        .into_iter()
        .map(|lists| {
            let builder =
                WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
            let builder = builder.with_crls(lists);
            if config.require_client_certificate {
                builder.build()
            } else {
                builder.allow_unauthenticated().build()
            }
        });
    let webpki: Result<Vec<_>, _> = webpki.collect();
    let webpki = webpki.map_err(|error| {
        in_lists(format!(
            "{error}. A list must be of version 2, which `openssl ca -gencrl` writes if its configuration \
             has `crlnumber`"
        ))
    })?;
    let verifier = ClientVerifier::new(webpki, &authorities, &lists, config);
    Ok(Arc::new(
        verifier.map_err(|error| in_lists(error.to_string()))?,
    ))
}

fn in_file(key: &'static str, path: &Path) -> impl Fn(String) -> TlsFileError {
    move |reason| TlsFileError {
        section: "tls".into(),
        key,
        path: path.into(),
        reason,
    }
}

#[cfg(test)]
mod tests;
