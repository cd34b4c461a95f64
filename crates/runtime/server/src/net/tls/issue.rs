//! Creates certificates, so that TLS can be tried out without a certification authority.

use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer,
    DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, RevokedCertParams, SerialNumber,
};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use x509_cert::Certificate;
use x509_cert::crl::CertificateList;

use super::pem;

/// Some clients refuse server certificates that are valid for longer.
const VALID_DAYS: u64 = 820;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The revoked client certificates.
const REVOKED: &str = "revoked.pem";

/// Which certificates to create.
pub struct NewCertificates<'a> {
    /// The directory of the files. It must contain none of them.
    pub directory: &'a Path,
    /// Names and addresses of the server, as clients use them.
    pub hosts: &'a [String],
    /// The common names of the clients.
    pub clients: &'a [String],
}

/// Reason why no certificates were created.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    #[error("{path}: {source}", path = path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{name}: {source}")]
    Certificate { name: String, source: rcgen::Error },
    #[error(
        "{path} exists. Name clients that need certificates of the same authority, or another directory",
        path = .0.display()
    )]
    Exists(PathBuf),
    #[error("{path}: it is not a certificate in PEM format", path = .0.display())]
    Unreadable(PathBuf),
}

/// An authority that was created before.
pub struct Authority<'a> {
    directory: &'a Path,
    issuer: Issuer<'static, KeyPair>,
}

/// `None` if the directory has no authority.
pub fn find_authority(directory: &Path) -> Result<Option<Authority<'_>>, IssueError> {
    if !directory.join("ca.pem").exists() {
        return Ok(None);
    }
    let path = directory.join("ca-key.pem");
    let key = config::text_file::read(&path).map_err(in_file(&path))?;
    let issuer = KeyPair::from_pem(&key)
        .and_then(|key| Ok(Issuer::new(authority_params()?, key)))
        .map_err(of_certificate("ca"))?;
    Ok(Some(Authority { directory, issuer }))
}

impl Authority<'_> {
    /// Writes a certificate with its key for each client. None of the files may exist.
    pub fn add_clients(&self, clients: &[String]) -> Result<(), IssueError> {
        let issued = clients
            .iter()
            .map(|client| issue_client(&self.issuer, client));
        write(self.directory, &issued.collect::<Result<Vec<_>, _>>()?)
    }

    /// Adds the certificate of each client to the revoked ones.
    pub fn revoke(&self, clients: &[String]) -> Result<(), IssueError> {
        let path = self.directory.join(REVOKED);
        let mut revoked = read_revoked(&path)?;
        for client in clients {
            let path = self.directory.join(format!("{client}.pem"));
            let unreadable = || IssueError::Unreadable(path.clone());
            let der = pem::read::<CertificateDer<'_>>(&path, "certificate");
            let der = der.map_err(|_| unreadable())?.swap_remove(0);
            let certificate = logins::der::decode::<Certificate>(&der).map_err(|_| unreadable())?;
            let serial = certificate.tbs_certificate.serial_number;
            revoked.push(revocation(serial.as_bytes(), SystemTime::now()));
        }
        let list = revocation_list(&self.issuer, revoked).map_err(of_certificate(REVOKED))?;
        // A server never sees a part of it.
        let new = self.directory.join("revoked.new");
        let written = fs::write(&new, list).and_then(|()| fs::rename(&new, &path));
        written.map_err(in_file(&path))
    }
}

fn in_file(path: &Path) -> impl Fn(io::Error) -> IssueError {
    let path = path.to_owned();
    move |source| IssueError::File {
        path: path.clone(),
        source,
    }
}

fn of_certificate(name: &str) -> impl Fn(rcgen::Error) -> IssueError {
    let name = name.to_owned();
    move |source| IssueError::Certificate {
        name: name.clone(),
        source,
    }
}

/// The revoked certificates in a file. An authority that was created by an older version has none.
fn read_revoked(path: &Path) -> Result<Vec<RevokedCertParams>, IssueError> {
    if !path.exists() {
        return Ok(Vec::new());
    }
    let unreadable = || IssueError::Unreadable(path.to_owned());
    let lists = pem::read::<CertificateRevocationListDer<'_>>(path, "revocation list");
    let mut revoked = Vec::new();
    for der in lists.map_err(|_| unreadable())? {
        let list = logins::der::decode::<CertificateList>(&der).map_err(|_| unreadable())?;
        revoked.extend(list.tbs_cert_list.revoked_certificates.unwrap_or_default());
    }
    let revoked = revoked.iter().map(|one| {
        let time = UNIX_EPOCH + one.revocation_date.to_unix_duration();
        revocation(one.serial_number.as_bytes(), time)
    });
    Ok(revoked.collect())
}

fn revocation(serial: &[u8], time: SystemTime) -> RevokedCertParams {
    RevokedCertParams {
        serial_number: SerialNumber::from_slice(serial),
        revocation_time: time.into(),
        reason_code: None,
        invalidity_date: None,
    }
}

/// In PEM format.
fn revocation_list(
    issuer: &Issuer<'_, KeyPair>,
    revoked_certs: Vec<RevokedCertParams>,
) -> Result<String, rcgen::Error> {
    let now = SystemTime::now();
    let list = CertificateRevocationListParams {
        this_update: (now - DAY).into(),
        next_update: (now + DAY * VALID_DAYS as u32).into(),
        crl_number: SerialNumber::from(revoked_certs.len() as u64 + 1),
        issuing_distribution_point: None,
        revoked_certs,
        key_identifier_method: KeyIdMethod::Sha256,
    };
    list.signed_by(issuer)?.pem()
}

impl NewCertificates<'_> {
    /// Writes `ca.pem`, `server.pem` and a file for each client, with their keys in `…-key.pem`, and
    /// an empty list of revoked certificates.
    pub fn create(&self) -> Result<(), IssueError> {
        let ca = authority().map_err(of_certificate("ca"))?;
        let mut issued = vec![("ca".to_owned(), ca.pem(), ca.key().serialize_pem())];
        let server = issue(
            &ca,
            "server",
            self.hosts,
            ExtendedKeyUsagePurpose::ServerAuth,
        );
        let (certificate, key) = server.map_err(of_certificate("server"))?;
        issued.push(("server".into(), certificate, key));
        for client in self.clients {
            issued.push(issue_client(&ca, client)?);
        }
        fs::create_dir_all(self.directory).map_err(in_file(self.directory))?;
        let authority = self.directory.join("ca.pem");
        if authority.exists() {
            return Err(IssueError::Exists(authority));
        }
        write(self.directory, &issued)?;
        let revoked = revocation_list(&ca, Vec::new()).map_err(of_certificate(REVOKED))?;
        let path = self.directory.join(REVOKED);
        fs::write(&path, revoked).map_err(in_file(&path))
    }
}

/// The name of a certificate, itself and its key.
type Issued = (String, String, String);

fn write(directory: &Path, issued: &[Issued]) -> Result<(), IssueError> {
    for (name, certificate, key) in issued {
        let key_mode = key_mode(directory, name);
        for (suffix, text, mode) in [("", certificate, 0o644), ("-key", key, key_mode)] {
            let path = directory.join(format!("{name}{suffix}.pem"));
            let mut options = OpenOptions::new();
            let file = options.write(true).create_new(true).mode(mode).open(&path);
            let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
            written.map_err(in_file(&path))?;
        }
    }
    Ok(())
}

/// Keys are for the user who creates them. In a directory that gives its group to new files, this group
/// may read the server's key: the Debian package has such a directory, where root creates certificates
/// for the server's user.
fn key_mode(directory: &Path, name: &str) -> u32 {
    let gives_group = |found: Metadata| found.permissions().mode() & 0o2000 != 0;
    match name == "server" && fs::metadata(directory).is_ok_and(gives_group) {
        true => 0o640,
        false => 0o600,
    }
}

fn authority() -> Result<CertifiedIssuer<'static, KeyPair>, rcgen::Error> {
    CertifiedIssuer::self_signed(authority_params()?, new_key()?)
}

fn authority_params() -> Result<CertificateParams, rcgen::Error> {
    let mut params = params("Troika CA", &[])?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn issue_client(ca: &Issuer<'_, KeyPair>, client: &str) -> Result<Issued, IssueError> {
    let issued = issue(ca, client, &[], ExtendedKeyUsagePurpose::ClientAuth);
    let (certificate, key) = issued.map_err(of_certificate(client))?;
    Ok((client.to_owned(), certificate, key))
}

/// The certificate and its key in PEM format.
fn issue(
    ca: &Issuer<'_, KeyPair>,
    name: &str,
    hosts: &[String],
    usage: ExtendedKeyUsagePurpose,
) -> Result<(String, String), rcgen::Error> {
    let mut params = params(name, hosts)?;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![usage];
    let key = new_key()?;
    let certificate = params.signed_by(&key, ca)?;
    Ok((certificate.pem(), key.serialize_pem()))
}

/// All clients know this kind, and its signatures cost least.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

fn params(name: &str, hosts: &[String]) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    let now = SystemTime::now();
    // The clocks of other machines may be slow.
    params.not_before = (now - DAY).into();
    params.not_after = (now + DAY * VALID_DAYS as u32).into();
    Ok(params)
}

/// A certificate that proves nothing.
pub(super) fn self_signed() -> Result<(CertificateDer<'static>, PrivateKeyDer<'static>), String> {
    let create = || {
        let key = new_key()?;
        let certificate = params("Troika", &["localhost".into()])?.self_signed(&key)?;
        Ok((certificate.der().clone(), PrivateKeyDer::from(key)))
    };
    create().map_err(|error: rcgen::Error| error.to_string())
}
