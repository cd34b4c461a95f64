//! Decides which client certificates are accepted: webpki does, with four additions.
//!
//! - webpki looks only at the first revocation list with the name of an authority. Here several
//!   authorities may have one name, and a certificate is refused if any list of its own has it.
//! - webpki refuses certificates of X.509 version 1, which OpenSSL before 3.2 makes by default and
//!   RabbitMQ accepts. They have no extensions, so signature, validity and revocation are all that can
//!   be checked.
//! - `tls.client_chain_depth` limits the authorities between a certificate and its root.
//! - With `tls.client_ca_pins`, a certificate that is itself trusted needs no issuer and no validity. ActiveMQ's guide
//!   makes such certificates, and `keytool` gives them 90 days.
//!
//! Caveat: the issuer of a version 1 certificate must itself be in `tls.client_ca`, without name
//! constraints.

use std::sync::Arc;

use config::TlsConfig;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{self, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, SignatureVerificationAlgorithm, UnixTime,
};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_cert::certificate::Version;
use x509_cert::der::asn1::BitStringRef;
use x509_cert::der::oid::AssociatedOid;
use x509_cert::der::{AnyRef, Decode, Encode, Reader, SliceReader};
use x509_cert::ext::pkix::NameConstraints;
use x509_cert::spki::{AlgorithmIdentifierOwned, SubjectPublicKeyInfoOwned};
use x509_cert::{Certificate, TbsCertificate};

use super::revocation::RevocationLists;

#[derive(Debug)]
pub(super) struct ClientVerifier {
    /// One for each set of lists with unique names, and at least one.
    webpki: Vec<Arc<dyn ClientCertVerifier>>,
    authorities: Vec<TbsCertificate>,
    pub lists: Arc<RevocationLists>,
    depth_max: Option<usize>,
    /// These certificates are admitted unless they are revoked.
    pinned: Vec<CertificateDer<'static>>,
}

impl ClientVerifier {
    /// Fails if a list cannot be read.
    pub fn new(
        webpki: Vec<Arc<dyn ClientCertVerifier>>,
        authorities: &[CertificateDer<'_>],
        lists: &[CertificateRevocationListDer<'static>],
        config: &TlsConfig,
    ) -> Result<ClientVerifier, x509_cert::der::Error> {
        let pinned = authorities.iter().filter(|_| config.client_ca_pins);
        let pinned = pinned.map(|it| it.clone().into_owned()).collect();
        let authorities = authorities
            .iter()
            .flat_map(|it| logins::der::decode::<Certificate>(it));
        let authorities = Vec::from_iter(authorities.map(|one| one.tbs_certificate));
        Ok(ClientVerifier {
            webpki,
            lists: Arc::new(RevocationLists::new(lists, &authorities)?),
            authorities,
            depth_max: config.client_chain_depth,
            pinned,
        })
    }

    /// Returns the intermediates that may be used. All of them count, and so do the trusted authorities above them
    /// that are no roots: the verified path cannot be longer.
    fn within_depth<'c>(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'c>],
    ) -> Result<Vec<CertificateDer<'c>>, CertificateError> {
        let Some(depth_max) = self.depth_max else {
            return Ok(intermediates.to_vec());
        };
        let parse = |der: &[u8]| {
            logins::der::decode::<Certificate>(der)
                .map(|it| it.tbs_certificate)
                .map_err(unreadable)
        };
        let mut above = self.trusted_intermediates_above(&parse(own)?);
        let mut usable = Vec::new();
        for der in intermediates {
            let sent = parse(der)?;
            if sent.subject != sent.issuer && !self.authorities.contains(&sent) {
                above = above.max(self.trusted_intermediates_above(&sent));
                usable.push(der.clone());
            }
        }
        match usable.len() + above <= depth_max {
            true => Ok(usable),
            false => Err(CertificateError::ApplicationVerificationFailure),
        }
    }

    fn trusted_intermediates_above(&self, certificate: &TbsCertificate) -> usize {
        let issuer_of = |issued: &TbsCertificate| {
            let mut authorities = self.authorities.iter();
            authorities.find(|it| it.subject == issued.issuer && it.subject != it.issuer)
        };
        let chain = std::iter::successors(issuer_of(certificate), |last| issuer_of(last));
        // Authorities can have signed each other.
        chain.take(self.authorities.len()).count()
    }

    fn verify_version_1(
        &self,
        der: &[u8],
        certificate: &Certificate,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let own = &certificate.tbs_certificate;
        check_validity(certificate, now)?;
        let has_signed = |authority: &TbsCertificate| {
            let mut extensions = authority.extensions.iter().flatten();
            authority.subject == own.issuer
                && !extensions.any(|extension| extension.extn_id == NameConstraints::OID)
                && is_signed_by(der, authority)
        };
        match self.authorities.iter().any(has_signed) {
            true => self.lists.check(der, &[], true),
            false => Err(CertificateError::UnknownIssuer),
        }
    }
}

/// `None` for other versions, and for what is no certificate.
pub(super) fn version_1(der: &[u8]) -> Option<Certificate> {
    let certificate = logins::der::decode::<Certificate>(der).ok()?;
    let own = &certificate.tbs_certificate;
    (own.version == Version::V1 && own.extensions.is_none()).then_some(certificate)
}

pub(super) fn check_validity(
    certificate: &Certificate,
    now: UnixTime,
) -> Result<(), CertificateError> {
    let validity = &certificate.tbs_certificate.validity;
    if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
        return Err(CertificateError::NotValidYet);
    }
    if now.as_secs() > validity.not_after.to_unix_duration().as_secs() {
        return Err(CertificateError::Expired);
    }
    Ok(())
}

pub(super) fn unreadable(_: x509_cert::der::Error) -> CertificateError {
    CertificateError::BadEncoding
}

/// The identifier without its header, as rustls compares it.
fn contents(algorithm: &AlgorithmIdentifierOwned) -> Option<Vec<u8>> {
    let der = algorithm.to_der().ok()?;
    Some(AnyRef::from_der(&der).ok()?.value().to_vec())
}

/// Whether the key of the authority has signed a certificate or a revocation list. Both have the same outer form.
pub(super) fn is_signed_by(der: &[u8], authority: &TbsCertificate) -> bool {
    let verify = || -> Result<bool, x509_cert::der::Error> {
        let mut reader = SliceReader::new(AnyRef::from_der(der)?.value())?;
        // The bytes as they were signed: encoding them again could change their order.
        let signed = reader.tlv_bytes()?;
        let (wanted, signature): (AnyRef<'_>, BitStringRef<'_>) =
            (reader.decode()?, reader.decode()?);
        let algorithms = super::provider().signature_verification_algorithms.all;
        let algorithms = algorithms
            .iter()
            .filter(|it| *it.signature_alg_id() == *wanted.value());
        let key = &authority.subject_public_key_info;
        Ok(is_signed(algorithms, key, signed, signature.raw_bytes()))
    };
    verify().unwrap_or(false)
}

/// Whether one of the algorithms is for this kind of key, and finds the signature right.
fn is_signed<'a>(
    mut algorithms: impl Iterator<Item = &'a &'static dyn SignatureVerificationAlgorithm>,
    key: &SubjectPublicKeyInfoOwned,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let (kind, key) = (contents(&key.algorithm), key.subject_public_key.raw_bytes());
    algorithms.any(|algorithm| {
        Some(&*algorithm.public_key_alg_id()) == kind.as_deref()
            && algorithm.verify_signature(key, message, signature).is_ok()
    })
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.webpki[0].client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki[0].root_hint_subjects()
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki[0].supported_verify_schemes()
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.pinned.iter().any(|it| it[..] == own[..]) {
            self.lists.check(own, intermediates, false)?;
            return Ok(ClientCertVerified::assertion());
        }
        let intermediates = &self.within_depth(own, intermediates)?;
        if let Some(certificate) = version_1(own) {
            self.verify_version_1(own, &certificate, now)?;
            return Ok(ClientCertVerified::assertion());
        }
        // The list of another authority with the same name has a bad signature, or one of another algorithm.
        let mut answers = self
            .webpki
            .iter()
            .map(|it| it.verify_client_cert(own, intermediates, now));
        let first = answers.next().expect("there is a verifier");
        let verified = first.or_else(|error| answers.find_map(Result::ok).ok_or(error))?;
        for certificate in intermediates.iter().chain([own]) {
            self.lists.check(certificate, intermediates, false)?;
        }
        Ok(verified)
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
}

/// As in rustls, but for a certificate of any version.
pub(super) fn verify_tls12_signature(
    message: &[u8],
    der: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let supported = super::provider().signature_verification_algorithms;
    let Some(certificate) = version_1(der) else {
        return crypto::verify_tls12_signature(message, der, signed, &supported);
    };
    let schemes = supported.mapping.iter();
    let schemes = schemes.filter(|(scheme, _)| *scheme == signed.scheme);
    let algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
    let key = &certificate.tbs_certificate.subject_public_key_info;
    match is_signed(algorithms, key, message, signed.signature()) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// As in rustls, but for a certificate of any version.
pub(super) fn verify_tls13_signature(
    message: &[u8],
    der: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let supported = super::provider().signature_verification_algorithms;
    let Some(certificate) = version_1(der) else {
        return crypto::verify_tls13_signature(message, der, signed, &supported);
    };
    let key = certificate.tbs_certificate.subject_public_key_info.to_der();
    let key = key.map_err(unreadable)?.into();
    verify_tls13_signature_with_raw_key(message, &key, signed, &supported)
}
