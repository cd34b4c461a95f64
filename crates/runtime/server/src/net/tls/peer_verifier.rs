//! Decides which certificates of dialled peers are accepted: webpki does, with these additions.
//!
//! - A peer's certificate that is itself among the authorities needs no issuer. webpki refuses it if
//!   it is marked as an authority, as those of `openssl req -x509` are. Name and validity still count.
//! - `verify_none` accepts any certificate, also one of X.509 version 1.
//! - A URI can limit the length of the chain, and turn the check of the name off.
//!
//! Invariant: the peer always proves that it has the key of its certificate.
//!
//! Caveat: a name counts only among the subject's alternative names, not as its common name.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use config::authorities::SystemAuthorities;
use gateway::dial::HandshakeOptions;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_cert::Certificate;

use super::client_verifier::{check_validity, verify_tls12_signature, verify_tls13_signature};
use super::files::FileVersions;
use super::provider;

pub(super) const TOO_DEEP: &str =
    "its chain of certificates is longer than the option depth allows";

/// That of the system's authorities, which take hundreds of kilobytes, with the versions of their files.
static OF_SYSTEM: Mutex<Option<(FileVersions, PeerVerifier)>> = Mutex::new(None);

#[derive(Clone, Debug)]
pub(super) enum PeerVerifier {
    AnyCertificate,
    Trusted {
        webpki: Arc<WebPkiServerVerifier>,
        listed: Arc<[CertificateDer<'static>]>,
        options: HandshakeOptions,
    },
}

impl PeerVerifier {
    /// Trusts the system's authorities, and the public ones in the binary: the container image has no bundle.
    pub fn of_system() -> PeerVerifier {
        let system = SystemAuthorities::find();
        let versions = FileVersions::of_paths(system.files.iter().map(PathBuf::as_path));
        let mut known = OF_SYSTEM.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, verifier)) = known.as_ref().filter(|(read, _)| *read == versions) {
            return verifier.clone();
        }
        let listed = system.read(|file, reason| {
            tracing::warn!(file = %file.display(), reason, "a file of the system's authorities is left out");
        });
        let listed = Vec::from_iter(listed.into_iter().map(CertificateDer::from));
        let mut roots = RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        roots.add_parsable_certificates(listed.iter().cloned());
        let verifier = PeerVerifier::trusting(roots, listed).expect("there are public authorities");
        *known = Some((versions, verifier.clone()));
        verifier
    }

    /// `None` if none of them can be used. A system's bundle may have some that rustls cannot use.
    pub fn of_authorities(listed: Vec<CertificateDer<'static>>) -> Option<PeerVerifier> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(listed.iter().cloned());
        PeerVerifier::trusting(roots, listed)
    }

    fn trusting(
        roots: RootCertStore,
        listed: Vec<CertificateDer<'static>>,
    ) -> Option<PeerVerifier> {
        let builder = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider());
        let webpki = builder.build().ok()?;
        let options = HandshakeOptions::default();
        Some(PeerVerifier::Trusted {
            webpki,
            listed: listed.into(),
            options,
        })
    }

    pub fn with_options(mut self, chosen: &HandshakeOptions) -> PeerVerifier {
        if let PeerVerifier::Trusted { options, .. } = &mut self {
            options.clone_from(chosen);
        }
        self
    }
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let PeerVerifier::Trusted {
            webpki,
            listed,
            options,
        } = self
        else {
            return Ok(ServerCertVerified::assertion());
        };
        let verify = |intermediates: &[CertificateDer<'_>]| {
            let verified = match listed.iter().any(|it| it == own) {
                true => {
                    let parsed = logins::der::decode::<Certificate>(own)
                        .or(Err(CertificateError::BadEncoding))?;
                    check_validity(&parsed, now)?;
                    verify_server_name(&ParsedCertificate::try_from(own)?, name)
                }
                false => webpki
                    .verify_server_cert(own, intermediates, name, ocsp, now)
                    .map(drop),
            };
            // The name is checked last.
            match verified {
                Err(Error::InvalidCertificate(
                    CertificateError::NotValidForName
                    | CertificateError::NotValidForNameContext { .. },
                )) if !options.verifies_name() => Ok(()),
                other => other,
            }
        };
        verify(intermediates)?;
        // A peer sends its chain in order, and may add the authority.
        if let Some(allowed) = options
            .intermediates_max
            .and_then(|max| intermediates.get(..max.into()))
        {
            verify(allowed).map_err(|_| Error::General(TOO_DEEP.into()))?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, der, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, der, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = provider().signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}
