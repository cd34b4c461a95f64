use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use config::{CertLoginFrom, CertLoginSanType};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::UnixTime;
use rustls::pki_types::pem::PemObject;
use rustls::server::danger::ClientCertVerifier;

use super::issue::{NewCertificates, find_authority};
use super::*;

#[test]
fn a_shared_directory_shares_the_key_of_the_server_only() {
    let dir = tempfile::tempdir().unwrap();
    for (directory, mode, expected) in [("own", 0o755, 0o600), ("shared", 0o2755, 0o640)] {
        let directory = dir.path().join(directory);
        fs::create_dir(&directory).unwrap();
        fs::set_permissions(&directory, Permissions::from_mode(mode)).unwrap();
        let new = NewCertificates {
            directory: &directory.join("tls"),
            hosts: &["localhost".into()],
            clients: &["ann".into()],
        };
        new.create().unwrap();
        let mode = |name: &str| {
            let found = fs::metadata(directory.join("tls").join(name)).unwrap();
            found.permissions().mode() & 0o777
        };
        assert_eq!(mode("server-key.pem"), expected);
        assert_eq!([mode("ca-key.pem"), mode("ann-key.pem")], [0o600; 2]);
    }
}

#[test]
fn a_file_that_cannot_be_used_is_named() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["a", "b"] {
        let new = NewCertificates {
            directory: &dir.path().join(name),
            hosts: &["localhost".into()],
            clients: &[],
        };
        new.create().unwrap();
    }
    fs::write(dir.path().join("empty"), "").unwrap();
    for (certificate, key, client_ca, reason) in [
        ("a/server.pem", "a/server-key.pem", "a/ca.pem", None),
        (
            "none",
            "a/server-key.pem",
            "a/ca.pem",
            Some("tls.certificate: none: No such file"),
        ),
        (
            "empty",
            "a/server-key.pem",
            "a/ca.pem",
            Some("tls.certificate: empty: it contains no certificate"),
        ),
        (
            "a/server.pem",
            "empty",
            "a/ca.pem",
            Some("tls.key: empty: it contains no private key"),
        ),
        (
            "a/server.pem",
            "b/server-key.pem",
            "a/ca.pem",
            Some(
                "tls.key: b/server-key.pem: the key does not belong to the certificate in a/server.pem",
            ),
        ),
        (
            "a/server.pem",
            "a/server-key.pem",
            "empty",
            Some("tls.client_ca: empty: it contains no certificate"),
        ),
    ] {
        let path = |name: &str| Some(dir.path().join(name));
        let opened = ServerTls::open(&TlsConfig {
            certificate: path(certificate),
            key: path(key),
            client_ca: path(client_ca),
            ..TlsConfig::default()
        });
        let found = opened.err().map(|error| {
            let parent = format!("{}/", dir.path().display());
            error.to_string().replace(&parent, "")
        });
        match reason {
            None => assert_eq!(found, None),
            Some(reason) => assert!(
                found
                    .as_ref()
                    .is_some_and(|found| found.starts_with(reason)),
                "{found:?}"
            ),
        }
    }
}

#[test]
fn revoked_certificates_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let names = |names: &[&str]| {
        names
            .iter()
            .map(|name| (*name).to_owned())
            .collect::<Vec<_>>()
    };
    let new = NewCertificates {
        directory: dir.path(),
        hosts: &["localhost".into()],
        clients: &names(&["ann", "bob"]),
    };
    new.create().unwrap();
    let path = |name: &str| dir.path().join(format!("{name}.pem"));
    let config = TlsConfig {
        client_revocations: Some(path("revoked")),
        ..TlsConfig::default()
    };
    let accepted = |name: &str| {
        let verifier = client_verifier(&config, &path("ca")).unwrap();
        let certificate = CertificateDer::from_pem_file(path(name)).unwrap();
        let verified = verifier.verify_client_cert(&certificate, &[], UnixTime::now());
        verified.map(drop).map_err(|error| error.to_string())
    };
    assert_eq!(accepted("ann"), Ok(()));
    let authority = find_authority(dir.path()).unwrap().unwrap();
    authority.add_clients(&names(&["eve"])).unwrap();
    assert!(authority.add_clients(&names(&["eve"])).is_err());
    let empty_list = fs::read_to_string(path("revoked")).unwrap();
    // One after the other: the first stays revoked.
    authority.revoke(&names(&["ann"])).unwrap();
    authority.revoke(&names(&["bob"])).unwrap();
    let revoked = Err("invalid peer certificate: Revoked".to_owned());
    assert_eq!(accepted("ann"), revoked);
    assert_eq!(accepted("bob"), revoked);
    assert_eq!(accepted("eve"), Ok(()));
    // Every list counts, in any order.
    let newer = fs::read_to_string(path("revoked")).unwrap();
    for lists in [[&*empty_list, &*newer], [&*newer, &*empty_list]] {
        fs::write(path("revoked"), lists.concat()).unwrap();
        assert_eq!(
            (accepted("ann"), accepted("eve")),
            (revoked.clone(), Ok(()))
        );
    }
    // However the newer one was appended.
    let utf16 = |text: &str| -> Vec<u8> {
        let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
        units.flat_map(u16::to_le_bytes).collect()
    };
    for (first, second) in [
        (empty_list.clone().into(), utf16(&newer)),
        (utf16(&empty_list), newer.clone().into()),
        (empty_list.trim_end().into(), newer.clone().into()),
        (
            empty_list.clone().into(),
            format!("  {}", newer.replace('\n', "\n  ")).into(),
        ),
    ] {
        fs::write(path("revoked"), [first, second].concat()).unwrap();
        assert_eq!(accepted("ann"), revoked);
    }
    let der = rustls::pki_types::CertificateRevocationListDer::from_pem_slice(newer.as_bytes());
    for (second, remedy) in [
        (&der.unwrap()[..], "`openssl crl -inform der`"),
        (&newer.as_bytes()[..99], "END line is missing"),
        (&newer.as_bytes()[99..], "END line is missing"),
    ] {
        fs::write(path("revoked"), [empty_list.as_bytes(), second].concat()).unwrap();
        let refused = client_verifier(&config, &path("ca")).err().unwrap();
        assert!(refused.to_string().contains(remedy), "{refused}");
    }
    fs::write(path("revoked"), "").unwrap();
    let refused = client_verifier(&config, &path("ca")).err().unwrap();
    assert!(
        refused.to_string().contains("no revocation list"),
        "{refused}"
    );
}

#[test]
fn two_authorities_of_one_name_have_their_own_lists() {
    let dirs = [new_certificates(), new_certificates()];
    for dir in &dirs {
        let authority = find_authority(dir.path()).unwrap().unwrap();
        authority
            .add_clients(&["good".into(), "gone".into()])
            .unwrap();
        authority.revoke(&["gone".into()]).unwrap();
    }
    let joined = |name: &str| {
        let texts = dirs
            .each_ref()
            .map(|it| fs::read(it.path().join(name)).unwrap());
        let path = dirs[0].path().join(format!("both-{name}"));
        fs::write(&path, texts.concat()).unwrap();
        path
    };
    let admitted = |lists| {
        let config = TlsConfig {
            client_revocations: Some(lists),
            ..TlsConfig::default()
        };
        let verifier = client_verifier(&config, &joined("ca.pem")).unwrap();
        [
            (0, "good.pem"),
            (1, "good.pem"),
            (0, "gone.pem"),
            (1, "gone.pem"),
        ]
        .map(|(at, name)| {
            let own = CertificateDer::from_pem_file(dirs[at].path().join(name)).unwrap();
            verifier
                .verify_client_cert(&own, &[], UnixTime::now())
                .is_ok()
        })
    };
    assert_eq!(admitted(joined("revoked.pem")), [true, true, false, false]);
    let only_first = dirs[0].path().join("revoked.pem");
    assert_eq!(admitted(only_first), [true, false, false, false]);
}

/// The expected names are those of RabbitMQ 4.3.6, except for `UID`, `2.5.4.9` and the IP address.
#[test]
fn certificates_name_users_as_in_rabbitmq() {
    let certificate = CertificateDer::from_pem_slice(NAMED).unwrap();
    let name = |from, kind, index| {
        let config = TlsConfig {
            cert_login_from: from,
            cert_login_san_type: kind,
            cert_login_san_index: index,
            ..TlsConfig::default()
        };
        client_name::client_name(&certificate, &config)
    };
    let any = CertLoginSanType::Dns;
    assert_eq!(
        name(CertLoginFrom::Subject, any, 0).unwrap(),
        "CN=\\#ann\\7E,UID=u1,DC=example,EMAILADDRESS=ann@example.org,SERIALNUMBER=12,\
         2.5.4.9=Main St 1,OU=lead\\;\\<x\\>\\\\ end,OU=Messaging\\+1,O=Ex\\C3\\A4mple\\, Inc.,ST=Bavaria,C=DE"
    );
    assert_eq!(name(CertLoginFrom::CommonName, any, 0).unwrap(), "#ann~");
    for (kind, index, expected) in [
        (CertLoginSanType::Dns, 0, Some("one.example.org")),
        (CertLoginSanType::Dns, 1, Some("two.example.org")),
        (CertLoginSanType::Dns, 2, None),
        (CertLoginSanType::Email, 0, Some("ann@example.org")),
        (CertLoginSanType::Uri, 0, Some("spiffe://x/ann")),
        (CertLoginSanType::Ip, 0, Some("10.0.0.7")),
    ] {
        let found = name(CertLoginFrom::Alternative, kind, index);
        assert_eq!(found.as_deref(), expected, "{kind:?} {index}");
    }
}

const NAMED: &[u8] = b"-----BEGIN CERTIFICATE-----
MIIDWTCCAv+gAwIBAgIUH1S+K0U/xgqMg2TzKJ/AequAeggwCgYIKoZIzj0EAwIw
geQxCzAJBgNVBAYTAkRFMRAwDgYDVQQIDAdCYXZhcmlhMRcwFQYDVQQKDA5FeMOk
bXBsZSwgSW5jLjEUMBIGA1UECwwLTWVzc2FnaW5nKzExFjAUBgNVBAsMDWxlYWQ7
PHg+XCBlbmQxEjAQBgNVBAkMCU1haW4gU3QgMTELMAkGA1UEBRMCMTIxHjAcBgkq
hkiG9w0BCQEWD2FubkBleGFtcGxlLm9yZzEXMBUGCgmSJomT8ixkARkWB2V4YW1w
bGUxEjAQBgoJkiaJk/IsZAEBDAJ1MTEOMAwGA1UEAwwFI2Fubn4wIBcNMjYxMjI0
MDQ1NzEwWhgPMjEyNjExMzAwNDU3MTBaMIHkMQswCQYDVQQGEwJERTEQMA4GA1UE
CAwHQmF2YXJpYTEXMBUGA1UECgwORXjDpG1wbGUsIEluYy4xFDASBgNVBAsMC01l
c3NhZ2luZysxMRYwFAYDVQQLDA1sZWFkOzx4PlwgZW5kMRIwEAYDVQQJDAlNYWlu
IFN0IDExCzAJBgNVBAUTAjEyMR4wHAYJKoZIhvcNAQkBFg9hbm5AZXhhbXBsZS5v
cmcxFzAVBgoJkiaJk/IsZAEZFgdleGFtcGxlMRIwEAYKCZImiZPyLGQBAQwCdTEx
DjAMBgNVBAMMBSNhbm5+MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEi61MAVAx
n8Yznn5DpnX7DxUQb9c8kqyTnxOxDe8VGu4YgdJDFh+fSFLYyrX4SK5/fbA+vSgV
tMgHq368J8aCpqOBijCBhzBmBgNVHREEXzBdgg9vbmUuZXhhbXBsZS5vcmeCD3R3
by5leGFtcGxlLm9yZ4EPYW5uQGV4YW1wbGUub3Jnhg5zcGlmZmU6Ly94L2FubocE
CgAAB6ASBgMqAwSgCwwJb3RoZXIgYW5uMB0GA1UdDgQWBBS6FRQi26Y6zfIj1nCC
mwOs3ybdITAKBggqhkjOPQQDAgNIADBFAiAyVcmD5UDMe/+gYBFMjLeiisVuZVHY
tybaTbAxvZ2+NgIhAP3lRTGeyYvi2UbMMioX142ZWBfdns6kfQOZ9SClXb1Z
-----END CERTIFICATE-----
";

/// A directory with a new authority and certificate.
pub(super) fn new_certificates() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let new = NewCertificates {
        directory: dir.path(),
        hosts: &["localhost".into()],
        clients: &[],
    };
    new.create().unwrap();
    dir
}

#[test]
fn files_are_read_as_editors_save_them() {
    let dir = new_certificates();
    let (certificate, key) = (
        dir.path().join("server.pem"),
        dir.path().join("server-key.pem"),
    );
    let text = |path| fs::read_to_string(path).unwrap().replace('\n', "\r\n");
    let joined = format!("\u{feff}{}\u{feff}{}", text(&certificate), text(&key));
    let utf16: Vec<u8> = joined.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let der = CertificateDer::from_pem_file(&certificate).unwrap();
    let config = TlsConfig {
        certificate: Some(certificate.clone()),
        ..TlsConfig::default()
    };
    let open = |bytes: &[u8]| {
        fs::write(&certificate, bytes).unwrap();
        ServerTls::open(&config)
            .map(drop)
            .map_err(|error| error.to_string())
    };
    assert_eq!((open(joined.as_bytes()), open(&utf16)), (Ok(()), Ok(())));
    assert!(open(&der).unwrap_err().contains("openssl x509 -inform der"));
}

/// A certificate of version 1 for the key of `name`, signed with that of `issuer`.
pub(super) fn version_1(dir: &Path, name: &str, issuer: &str) -> CertificateDer<'static> {
    use rcgen::SigningKey;
    use x509_cert::der::asn1::BitString;

    let mut certificate = certificates::read(&dir.join(format!("{name}.pem")))
        .unwrap()
        .remove(0);
    let own = &mut certificate.tbs_certificate;
    (own.version, own.extensions) = (x509_cert::certificate::Version::V1, None);
    let key = fs::read_to_string(dir.join(format!("{issuer}-key.pem"))).unwrap();
    let signature = rcgen::KeyPair::from_pem(&key)
        .unwrap()
        .sign(&own.to_der().unwrap());
    certificate.signature = BitString::from_bytes(&signature.unwrap()).unwrap();
    certificate.to_der().unwrap().into()
}

#[test]
fn only_a_pinned_certificate_is_admitted_after_its_expiry() {
    let dir = new_certificates();
    let authority = find_authority(dir.path()).unwrap().unwrap();
    authority
        .add_clients(&["ann".into(), "bob".into()])
        .unwrap();
    let path = |name: &str| dir.path().join(format!("{name}.pem"));
    let trusted = ["ca", "ann"].map(|name| fs::read(path(name)).unwrap());
    fs::write(path("trusted"), trusted.concat()).unwrap();
    let is_admitted = |name: &str, client_ca_pins| {
        let config = TlsConfig {
            client_ca_pins,
            client_revocations: Some(path("revoked")),
            ..TlsConfig::default()
        };
        let own = CertificateDer::from_pem_file(path(name)).unwrap();
        let later = UnixTime::since_unix_epoch(std::time::Duration::from_secs(1 << 33));
        let verifier = client_verifier(&config, &path("trusted")).unwrap();
        verifier.verify_client_cert(&own, &[], later).is_ok()
    };
    assert!(is_admitted("ann", true));
    assert!(!is_admitted("ann", false) && !is_admitted("bob", true));
    authority.revoke(&["ann".into()]).unwrap();
    assert!(!is_admitted("ann", true));
}

#[test]
fn certificates_of_version_1_are_checked() {
    let dir = new_certificates();
    let authority = find_authority(dir.path()).unwrap().unwrap();
    authority.add_clients(&["ann".into()]).unwrap();
    let config = TlsConfig {
        client_revocations: Some(dir.path().join("revoked.pem")),
        ..TlsConfig::default()
    };
    let verify = |issuer: &str, now| {
        let verifier = client_verifier(&config, &dir.path().join("ca.pem")).unwrap();
        let verified = verifier.verify_client_cert(&version_1(dir.path(), "ann", issuer), &[], now);
        verified.map_or_else(|error| error.to_string(), |_| "accepted".into())
    };
    assert_eq!(verify("ca", UnixTime::now()), "accepted");
    assert!(verify("ann", UnixTime::now()).ends_with("UnknownIssuer"));
    let later = UnixTime::since_unix_epoch(std::time::Duration::from_secs(1 << 33));
    assert!(verify("ca", later).ends_with("Expired"));
    authority.revoke(&["ann".into()]).unwrap();
    assert!(verify("ca", UnixTime::now()).ends_with("Revoked"));
}

/// A client of version 1 proves that it has the key, in both versions of TLS.
#[test]
fn a_client_of_version_1_completes_the_handshake() {
    let dir = new_certificates();
    let authority = find_authority(dir.path()).unwrap().unwrap();
    authority
        .add_clients(&["ann".into(), "eve".into()])
        .unwrap();
    let path = |name: &str| dir.path().join(format!("{name}.pem"));
    let server = ServerTls::open(&TlsConfig {
        certificate: Some(path("server")),
        key: Some(path("server-key")),
        client_ca: Some(path("ca")),
        ..TlsConfig::default()
    });
    let settings = server.unwrap().settings().unwrap();
    let handshake = |version, key: &str| -> Result<bool, rustls::Error> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(path("ca")).unwrap())?;
        let key = pem::read(&path(key), "private key").unwrap().remove(0);
        let key = provider().key_provider.load_private_key(key)?;
        let own = CertifiedKey::new(vec![version_1(dir.path(), "ann", "ca")], key);
        let client = rustls::ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[version])?
            .with_root_certificates(roots)
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
        let client =
            rustls::ClientConnection::new(Arc::new(client), "localhost".try_into().unwrap())?;
        let server = rustls::ServerConnection::new(Arc::clone(&settings))?;
        let mut ends: [rustls::Connection; 2] = [client.into(), server.into()];
        for _ in 0..4 {
            let mut bytes = Vec::new();
            ends[0].write_tls(&mut bytes).unwrap();
            let mut unread = &bytes[..];
            while !unread.is_empty() {
                ends[1].read_tls(&mut unread).unwrap();
                ends[1].process_new_packets()?;
            }
            ends.reverse();
        }
        Ok(!ends[1].is_handshaking() && ends[1].peer_certificates().is_some())
    };
    for version in rustls::ALL_VERSIONS {
        assert_eq!(handshake(version, "ann-key"), Ok(true));
        assert_eq!(
            handshake(version, "eve-key"),
            Err(rustls::CertificateError::BadSignature.into())
        );
    }
}

#[test]
fn only_a_list_of_its_authority_revokes_an_open_connection() {
    let dir = new_certificates();
    let authority = find_authority(dir.path()).unwrap().unwrap();
    authority
        .add_clients(&["ann".into(), "bob".into()])
        .unwrap();
    let path = |name: &str| dir.path().join(format!("{name}.pem"));
    let config = TlsConfig {
        certificate: Some(path("server")),
        key: Some(path("server-key")),
        client_ca: Some(path("ca")),
        client_revocations: Some(path("revoked")),
        ..TlsConfig::default()
    };
    let tls = ServerTls::open(&config).unwrap();
    let watch = |tls: &ServerTls, name: &str| {
        let chain = [CertificateDer::from_pem_file(path(name)).unwrap()];
        tls.watch(Some(&chain), ([127, 0, 0, 1], 1).into()).unwrap()
    };
    let (ann, bob) = (watch(&tls, "ann"), watch(&tls, "bob"));
    authority.revoke(&["ann".into()]).unwrap();
    let genuine = fs::read_to_string(path("revoked")).unwrap();
    // This character is in the signature.
    let end = genuine.rfind("-----END").unwrap();
    let mut letters = genuine[..end].rmatch_indices(char::is_alphanumeric);
    let (at, letter) = letters.nth(8).unwrap();
    let mut forged = genuine.clone();
    forged.replace_range(at..=at, if letter == "A" { "B" } else { "A" });
    let settings = tls.settings().unwrap();
    for broken in ["", &genuine[..99], &forged] {
        fs::write(path("revoked"), broken).unwrap();
        tls.reload();
        assert!(!ann.is_revoked() && !tls.has_revoked_clients());
        assert!(Arc::ptr_eq(&settings, &tls.settings().unwrap()));
    }
    // A server that has started with the forged list still reads new files.
    let started = ServerTls::open(&config).unwrap();
    let settings = started.settings().unwrap();
    started.reload();
    assert!(!Arc::ptr_eq(&settings, &started.settings().unwrap()));
    assert!(!watch(&started, "ann").is_revoked());

    fs::write(path("revoked"), genuine).unwrap();
    tls.reload();
    assert!(ann.is_revoked() && !bob.is_revoked() && tls.has_revoked_clients());
    drop(ann);
    assert!(!tls.has_revoked_clients());
    assert!(
        watch(&tls, "ann").is_revoked(),
        "its handshake began before the reload"
    );
}

#[test]
fn operators_see_when_certificates_expire() {
    let dir = new_certificates();
    let path = |name: &str| Some(dir.path().join(name));
    let rows = certificates::rows(&TlsConfig {
        certificate: path("server.pem"),
        client_ca: path("none.pem"),
        ..TlsConfig::default()
    });
    assert_eq!(rows.len(), 2, "{rows:?}");
    assert_eq!(rows[0].key, "tls.certificate");
    assert_eq!(rows[0].subject.as_deref(), Some("CN=server"));
    let [from, expiry] = [rows[0].valid_from_ms, rows[0].expires_ms];
    assert!(from.unwrap() < expiry.unwrap(), "{rows:?}");
    assert!(
        rows[1].error.as_ref().unwrap().contains("No such file"),
        "{rows:?}"
    );
}

#[test]
fn files_are_read_again_only_if_they_have_changed() {
    let dir = new_certificates();
    let path = |name: &str| dir.path().join(name);
    let config = TlsConfig {
        certificate: Some(path("server.pem")),
        key: Some(path("server-key.pem")),
        ..TlsConfig::default()
    };
    let tls = ServerTls::open(&config).unwrap();
    let files = tls.check_files();
    assert_eq!((&files.error, files.certificates.len()), (&None, 1));
    assert!(Arc::ptr_eq(&files, &tls.check_files()));
    fs::write(path("server-key.pem"), "").unwrap();
    let error = tls.check_files().error.clone().unwrap();
    assert!(error.starts_with("tls.key: "), "{error}");
    fs::remove_file(path("server-key.pem")).unwrap();
    assert_eq!(tls.check_files().changed_ms, None);
}
