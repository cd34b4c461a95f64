//! Java's key stores, in the formats JKS and PKCS#12, in place of PEM files; and encrypted keys in PEM, which have
//! the ciphers of PKCS#12.
//!
//! Caveats: of several keys, the first is used. PKCS#12 must be in DER, as `keytool` and OpenSSL write it.

mod cipher;
mod jks;
mod pem_key;
mod pkcs12;
#[cfg(test)]
mod tests;

use std::path::Path;

use config::{StorePassword, TlsConfig};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_cert::Certificate;
use x509_cert::der::Encode;

use super::pem;

const DAMAGED: &str = "the key store is damaged; copy the file again";
const WRONG_PASSWORD: &str = "the password of the key store is wrong";
const WRONG_KEY_PASSWORD: &str = "the password of its key is wrong; see key_password";
const CHAIN_MAX: usize = 16;

/// A certificate with those of its issuers, and its key.
pub(super) type StoredIdentity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

#[derive(Default)]
struct KeyStoreContent {
    /// The first, in PKCS#8.
    key: Option<Vec<u8>>,
    /// Those that belong to keys.
    chains: Vec<Vec<u8>>,
    trusted: Vec<Vec<u8>>,
}

#[derive(Clone, Copy)]
struct KeyStorePasswords<'a> {
    store: Option<&'a str>,
    /// `None` if no key is needed.
    key: Option<&'a str>,
}

/// `None` if it is no key store. PKCS#12 has no mark of its own: it is expected if there is a password.
fn open(path: &Path, passwords: KeyStorePasswords<'_>) -> Option<Result<KeyStoreContent, String>> {
    parse(&std::fs::read(path).ok()?, passwords)
}

fn parse(
    bytes: &[u8],
    passwords: KeyStorePasswords<'_>,
) -> Option<Result<KeyStoreContent, String>> {
    match bytes {
        [0xfe, 0xed, 0xfe, 0xed, ..] => Some(jks::read(bytes, passwords).map_err(String::from)),
        [0xce, 0xce, 0xce, 0xce, ..] => Some(Err(
            "the format JCEKS is not read; convert it with `keytool -importkeystore -deststoretype pkcs12`".into(),
        )),
        [0x30, 0x80..=0x84, ..] if passwords.store.is_some() => Some(pkcs12::read(bytes, passwords)),
        _ => None,
    }
}

/// For fuzzing: the key and the certificates in a store, or nothing. `store` and `key` are their passwords.
#[doc(hidden)]
pub fn read_key_store(bytes: &[u8], store: Option<&str>, key: &str) -> Vec<Vec<u8>> {
    let key = Some(key);
    drop(pem_key::decrypt(&String::from_utf8_lossy(bytes), key));
    let Some(Ok(content)) = parse(bytes, KeyStorePasswords { store, key }) else {
        return Vec::new();
    };
    let all = content.key.iter().chain(&content.chains);
    let parts = all.chain(&content.trusted).cloned().collect();
    drop(content.identity());
    parts
}

fn clear(password: Option<&StorePassword>) -> Option<&str> {
    password.map(|password| &*password.0)
}

/// The identity in `tls.certificate`; `None` if that is no key store.
pub(super) fn identity(config: &TlsConfig, path: &Path) -> Option<Result<StoredIdentity, String>> {
    let store = clear(config.key_store_password.as_ref());
    let key = clear(config.key_password.as_ref()).or(store).or(Some(""));
    Some(open(path, KeyStorePasswords { store, key })?.and_then(KeyStoreContent::identity))
}

/// The key in a PEM file. It may be encrypted.
pub(super) fn pem_key(config: &TlsConfig, path: &Path) -> Result<PrivateKeyDer<'static>, String> {
    pem_key::read(path, clear(config.key_password.as_ref()))
}

/// The certificates in `tls.certificate`, in any format.
pub(super) fn chain(
    config: &TlsConfig,
    path: &Path,
) -> Result<Vec<CertificateDer<'static>>, String> {
    match identity(config, path) {
        Some(identity) => Ok(identity?.0),
        None => pem::read(path, "certificate"),
    }
}

/// The certificates in `tls.client_ca`, in any format.
pub(super) fn authorities(
    config: &TlsConfig,
    path: &Path,
) -> Result<Vec<CertificateDer<'static>>, String> {
    let store = clear(config.trust_store_password.as_ref());
    let Some(content) = open(path, KeyStorePasswords { store, key: None }) else {
        return pem::read(path, "certificate");
    };
    match content?.trusted {
        trusted if trusted.is_empty() => Err("the key store has no trusted certificate".into()),
        trusted => Ok(trusted.into_iter().map(Into::into).collect()),
    }
}

impl KeyStoreContent {
    /// PKCS#12 has no order, so the chain is built from the key's certificate and the names of issuers.
    fn identity(self) -> Result<StoredIdentity, String> {
        let key = PrivateKeyDer::Pkcs8(self.key.ok_or("the key store has no key")?.into());
        let signer = super::provider()
            .key_provider
            .load_private_key(key.clone_key());
        let signer =
            signer.map_err(|_| "its key is not of RSA with 2048 bits or more, ECDSA or Ed25519")?;
        let parse = |der: Vec<u8>| {
            Some((
                logins::der::decode::<Certificate>(&der)
                    .ok()?
                    .tbs_certificate,
                der,
            ))
        };
        let all = self.chains.into_iter().chain(self.trusted);
        let mut others: Vec<_> = all.filter_map(parse).collect();
        let own = signer.public_key();
        let mut next = others.iter().position(|(certificate, _)| {
            let named = certificate.subject_public_key_info.to_der().ok();
            named.as_deref() == own.as_deref()
        });
        let mut chain = Vec::new();
        while let Some(at) = next.filter(|_| chain.len() < CHAIN_MAX) {
            let (last, der) = others.remove(at);
            chain.push(der.into());
            next = others.iter().position(|(it, _)| it.subject == last.issuer);
            next = next.filter(|_| last.subject != last.issuer);
        }
        match chain.is_empty() {
            true => Err("the key store has no certificate for its key".into()),
            false => Ok((chain, key)),
        }
    }
}

/// A password as both formats hash it.
fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}
