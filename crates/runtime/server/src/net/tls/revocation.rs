//! The revocation lists of client certificates, and the open connections that a new list ends.
//!
//! ```text
//! handshake ──▶ WatchedCertificate ◀── marks ── the thread that reads new lists
//!                       ▲
//!                       └── the thread that has the socket looks, and closes it
//! ```
//!
//! Invariants:
//! - Only the node that has verified a certificate watches it, with the lists of that listener.
//! - A connection ends only if a list that its authority has signed names a certificate of its chain. A missing list
//!   or an expired certificate refuses only new connections.
//! - A handshake that overlaps a reload is compared with the new lists when it ends.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Waker};

use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_cert::crl::CertificateList;
use x509_cert::der::Encode;
use x509_cert::{Certificate, TbsCertificate};

use super::client_name::distinguished_name;
use super::client_verifier::{is_signed_by, unreadable};

/// Why such a connection has ended.
pub(crate) const REVOKED: &str = "its certificate is revoked";

/// The content of `tls.client_revocations`.
#[derive(Debug, Default)]
pub(super) struct RevocationLists {
    /// By the encoded name of their authority.
    lists: HashMap<Vec<u8>, Vec<RevocationList>>,
    /// The name in a list that the trusted authority of that name has not signed.
    pub forged_issuer: Option<String>,
}

#[derive(Debug)]
struct RevocationList {
    serials: HashSet<Vec<u8>>,
    signature: ListSignature,
}

#[derive(Debug)]
enum ListSignature {
    /// With the trusted authority that has signed it.
    Right(Box<TbsCertificate>),
    /// Only clients have the certificate of its authority, or it is forged.
    Unchecked(CertificateRevocationListDer<'static>),
}

impl RevocationLists {
    pub fn new(
        lists: &[CertificateRevocationListDer<'static>],
        authorities: &[TbsCertificate],
    ) -> Result<RevocationLists, x509_cert::der::Error> {
        let mut read = RevocationLists::default();
        for der in lists {
            let list = logins::der::decode::<CertificateList>(der)?.tbs_cert_list;
            let named = authorities.iter().filter(|it| it.subject == list.issuer);
            let signature = if named.clone().next().is_none() {
                ListSignature::Unchecked(der.clone())
            } else if let Some(signer) = named.clone().find(|it| is_signed_by(der, it)) {
                ListSignature::Right(Box::new(signer.clone()))
            } else {
                read.forged_issuer = Some(distinguished_name(&list.issuer));
                ListSignature::Unchecked(der.clone())
            };
            let entries = list.revoked_certificates.into_iter().flatten();
            let serials = entries.map(|entry| entry.serial_number.as_bytes().to_vec());
            let serials = serials.collect();
            let of_issuer = read.lists.entry(list.issuer.to_der()?).or_default();
            of_issuer.push(RevocationList { serials, signature });
        }
        Ok(read)
    }

    /// For a handshake. Like webpki, refuses a certificate whose authority has no list, if others have one.
    pub fn check(
        &self,
        der: &[u8],
        sent: &[CertificateDer<'_>],
        needs_list: bool,
    ) -> Result<(), CertificateError> {
        if self.lists.is_empty() {
            return Ok(());
        }
        let certificate = logins::der::decode::<Certificate>(der).map_err(unreadable)?;
        let certificate = &certificate.tbs_certificate;
        let lists = self.of_issuer(certificate);
        if lists
            .iter()
            .any(|it| it.has(certificate) && it.is_of_signer(der, sent))
        {
            Err(CertificateError::Revoked)
        } else if needs_list && !lists.iter().any(|it| it.is_of_signer(der, sent)) {
            Err(CertificateError::UnknownRevocationStatus)
        } else {
            Ok(())
        }
    }

    fn of_issuer(&self, certificate: &TbsCertificate) -> &[RevocationList] {
        let name = certificate.issuer.to_der().unwrap_or_default();
        self.lists.get(&name).map_or(&[], Vec::as_slice)
    }

    /// The subject of a certificate in the chain that its authority has revoked.
    fn revoked_in(&self, chain: &[CertificateDer<'_>]) -> Option<String> {
        chain.iter().find_map(|der| {
            let certificate = logins::der::decode::<Certificate>(der)
                .ok()?
                .tbs_certificate;
            let mut lists = self.of_issuer(&certificate).iter();
            let is_revoked =
                lists.any(|it| it.has(&certificate) && it.is_of_signer(der, &chain[1..]));
            is_revoked.then(|| distinguished_name(&certificate.subject))
        })
    }
}

/// Deals the lists into sets that have one list for each name: the first of that name, then the second, and so on.
/// There is at least one set.
pub(super) fn with_unique_names(
    lists: &[CertificateRevocationListDer<'static>],
) -> Vec<Vec<CertificateRevocationListDer<'static>>> {
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for der in lists {
        let list = logins::der::decode::<CertificateList>(der).ok();
        let name = list.and_then(|it| it.tbs_cert_list.issuer.to_der().ok());
        by_name.entry(name).or_default().push(der);
    }
    let count = by_name.values().map(Vec::len).max().unwrap_or(1);
    let set = |at: usize| Vec::from_iter(by_name.values().map(|it| it[at % it.len()].clone()));
    (0..count).map(set).collect()
}

impl RevocationList {
    /// Whether one key has signed this list and the certificate. Authorities of one name may use the same serial
    /// numbers. `sent` are the intermediates of the client.
    fn is_of_signer(&self, certificate: &[u8], sent: &[CertificateDer<'_>]) -> bool {
        match &self.signature {
            ListSignature::Right(signer) => is_signed_by(certificate, signer),
            ListSignature::Unchecked(list) => {
                let sent = sent
                    .iter()
                    .flat_map(|der| logins::der::decode::<Certificate>(der));
                sent.map(|it| it.tbs_certificate)
                    .any(|it| is_signed_by(certificate, &it) && is_signed_by(list, &it))
            }
        }
    }

    fn has(&self, certificate: &TbsCertificate) -> bool {
        self.serials.contains(certificate.serial_number.as_bytes())
    }
}

/// The certificate of an open connection, which owns this.
pub struct WatchedCertificate {
    chain: Box<[CertificateDer<'static>]>,
    address: SocketAddr,
    is_revoked: AtomicBool,
    waker: Mutex<Option<Waker>>,
}

impl WatchedCertificate {
    pub fn is_revoked(&self) -> bool {
        self.is_revoked.load(Ordering::Acquire)
    }

    /// For a connection that is a task.
    pub fn poll_revoked(&self, cx: &mut Context<'_>) -> Poll<()> {
        *locked(&self.waker) = Some(cx.waker().clone());
        if self.is_revoked() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    fn compare_with(&self, lists: &RevocationLists) {
        if let Some(subject) = lists.revoked_in(&self.chain)
            && !self.is_revoked.swap(true, Ordering::AcqRel)
        {
            tracing::warn!(address = %self.address, subject, "connection closed: {REVOKED}");
            if let Some(waker) = locked(&self.waker).take() {
                waker.wake();
            }
        }
    }
}

/// The certificates of the open connections of one TLS section, and its lists.
pub(super) struct CertificateWatch(Mutex<WatchState>);

struct WatchState {
    lists: Arc<RevocationLists>,
    /// Those of closed connections are removed when it is full.
    watched: Vec<Weak<WatchedCertificate>>,
    /// Those that were revoked, until their connections have ended.
    revoked: Vec<Weak<WatchedCertificate>>,
}

impl CertificateWatch {
    pub fn new(lists: Arc<RevocationLists>) -> CertificateWatch {
        CertificateWatch(Mutex::new(WatchState {
            lists,
            watched: Vec::new(),
            revoked: Vec::new(),
        }))
    }

    pub fn lists(&self) -> Arc<RevocationLists> {
        Arc::clone(&locked(&self.0).lists)
    }

    /// The result may be revoked already.
    pub fn add(
        &self,
        chain: &[CertificateDer<'static>],
        address: SocketAddr,
    ) -> Arc<WatchedCertificate> {
        let added = Arc::new(WatchedCertificate {
            chain: chain.into(),
            address,
            is_revoked: AtomicBool::new(false),
            waker: Mutex::default(),
        });
        let mut state = locked(&self.0);
        let watched = &mut state.watched;
        if watched.len() == watched.capacity() {
            watched.retain(is_open);
            watched.reserve(watched.len());
        }
        watched.push(Arc::downgrade(&added));
        let lists = Arc::clone(&state.lists);
        drop(state);
        added.compare_with(&lists);
        added
    }

    /// Marks the certificates that the new lists revoke. No handshake waits for that.
    pub fn use_lists(&self, lists: &Arc<RevocationLists>) {
        let mut watched = {
            let mut state = locked(&self.0);
            state.lists = Arc::clone(lists);
            state.watched.clone()
        };
        watched.retain(|certificate| {
            certificate.upgrade().is_some_and(|it| {
                it.compare_with(lists);
                it.is_revoked()
            })
        });
        locked(&self.0).revoked = watched;
    }

    /// Whether a connection with a revoked certificate is still open.
    pub fn has_revoked(&self) -> bool {
        let revoked = &mut locked(&self.0).revoked;
        revoked.retain(is_open);
        !revoked.is_empty()
    }
}

fn is_open(certificate: &Weak<WatchedCertificate>) -> bool {
    certificate.strong_count() > 0
}

fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
