//! Handshakes in memory, with certificates that `troika certificates` does not make.

use std::collections::VecDeque;
use std::fs;

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::pki_types::CertificateDer;
use rustls::{ServerConfig, ServerConnection, SupportedProtocolVersion};

use super::*;
use crate::net::tls::issue::find_authority;
use crate::net::tls::tests::{new_certificates, version_1};

/// A server that answers at once.
struct MemoryPeer {
    session: ServerConnection,
    unread: VecDeque<u8>,
}

impl Write for MemoryPeer {
    fn write(&mut self, mut bytes: &[u8]) -> io::Result<usize> {
        let taken = self.session.read_tls(&mut bytes)?;
        // After a failure it has an alert to send.
        let _ = self.session.process_new_packets();
        while self.session.wants_write() {
            self.session.write_tls(&mut self.unread)?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for MemoryPeer {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Each step of the client ends long before the handshake does.
        let length = buffer.len().min(7);
        self.unread.read(&mut buffer[..length])
    }
}

/// The reason of the failure, or an empty text.
fn handshake(
    options: &EndpointTls,
    name: &str,
    (certificate, key): (&CertificateDer<'static>, &KeyPair),
    version: &'static SupportedProtocolVersion,
) -> String {
    let chain = vec![certificate.clone()];
    connect(options, name, (chain, key), &[version])
        .err()
        .unwrap_or_default()
}

/// The peer's side of the connection, or the reason of the failure.
fn connect(
    options: &EndpointTls,
    name: &str,
    (chain, key): (Vec<CertificateDer<'static>>, &KeyPair),
    versions: &[&'static SupportedProtocolVersion],
) -> Result<ServerConnection, String> {
    let key = key.serialize_der().try_into().unwrap();
    let key = provider().key_provider.load_private_key(key).unwrap();
    let own = SingleCertAndKey::from(CertifiedKey::new(chain, key));
    let server = ServerConfig::builder_with_provider(provider());
    let server = server.with_protocol_versions(versions).unwrap();
    let server = server
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(own));
    let mut peer = MemoryPeer {
        session: ServerConnection::new(Arc::new(server)).unwrap(),
        unread: VecDeque::new(),
    };
    let files = ClientFiles::of(options, &BridgesTlsConfig::default());
    let mut session = ClientSettings::default().session(files, name)?;
    loop {
        match shake_hands(&mut session, &mut peer) {
            Ok(HandshakeStep::Done) => return Ok(peer.session),
            Ok(step) => assert_eq!(step, HandshakeStep::HasMore),
            Err(reason) => return Err(reason),
        }
    }
}

fn as_pem(certificate: &CertificateDer<'_>) -> String {
    use base64::prelude::{BASE64_STANDARD, Engine};
    let text = BASE64_STANDARD.encode(certificate);
    format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
}

#[test]
fn a_self_signed_peer_is_trusted_by_its_own_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let (key, other_key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let self_signed = |key: &KeyPair, years: [i32; 2]| {
        let mut params = CertificateParams::new(["mq".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        [params.not_before, params.not_after] = years.map(|year| date_time_ymd(year, 1, 1));
        params.self_signed(key).unwrap().der().clone()
    };
    let listed = [[2000, 3000], [2000, 2001], [2999, 3000]].map(|it| self_signed(&key, it));
    let file = dir.path().join("trusted.pem");
    fs::write(&file, String::from_iter(listed.iter().map(as_pem))).unwrap();
    let options = EndpointTls {
        ca_file: file.to_str().map(Box::from),
        ..EndpointTls::default()
    };
    let unlisted = self_signed(&other_key, [2000, 3000]);
    for (name, peer, reason) in [
        ("mq", (&listed[0], &key), ""),
        (
            "qm",
            (&listed[0], &key),
            "its certificate is for another name",
        ),
        ("mq", (&listed[1], &key), "its certificate has expired"),
        ("mq", (&listed[2], &key), "its certificate is not valid yet"),
        ("mq", (&listed[0], &other_key), BAD_SIGNATURE),
        ("mq", (&unlisted, &other_key), UNKNOWN_ISSUER),
    ] {
        for version in rustls::ALL_VERSIONS {
            assert_eq!(handshake(&options, name, peer, version), reason);
        }
    }
}

#[test]
fn an_unverified_peer_may_have_version_1_but_must_own_its_key() {
    let dir = new_certificates();
    let key = fs::read_to_string(dir.path().join("server-key.pem")).unwrap();
    let key = KeyPair::from_pem(&key).unwrap();
    let other_key = KeyPair::generate_for(key.algorithm()).unwrap();
    let old = version_1(dir.path(), "server", "ca");
    for (skips_verification, key, reason) in [
        (true, &key, ""),
        (true, &other_key, BAD_SIGNATURE),
        (false, &key, NOT_FOR_A_SERVER),
    ] {
        let options = EndpointTls {
            ca_file: dir.path().join("ca.pem").to_str().map(Box::from),
            skips_verification,
            ..EndpointTls::default()
        };
        for version in rustls::ALL_VERSIONS {
            let found = handshake(&options, "localhost", (&old, key), version);
            assert_eq!(found, reason);
        }
    }
}

#[test]
fn each_option_of_a_uri_has_its_effect() {
    let dir = tempfile::tempdir().unwrap();
    let authority = |name: &str| {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, name);
        params
    };
    let [root_key, middle_key, key, other_key] = [(); 4].map(|()| KeyPair::generate().unwrap());
    let root = authority("root").self_signed(&root_key).unwrap();
    let other = authority("other").self_signed(&other_key).unwrap();
    let middle =
        authority("middle").signed_by(&middle_key, &Issuer::new(authority("root"), root_key));
    let own = CertificateParams::new(["*.mq.example".to_owned()]).unwrap();
    let own = own.signed_by(&key, &Issuer::new(authority("middle"), middle_key));
    let chain = [&own.unwrap(), &middle.unwrap(), &root].map(|it| it.der().clone());
    for (name, certificate) in [("root", &root), ("other", &other)] {
        fs::write(dir.path().join(name), as_pem(certificate.der())).unwrap();
    }
    const NAME: &str = "a.mq.example";
    for (trusted, name, option, expected) in [
        (
            "root",
            NAME,
            "fail_if_no_peer_cert=true",
            "Some(\"a.mq.example\") TLSv1_3",
        ),
        ("root", NAME, "customize_hostname_check=https", "TLSv1_3"),
        (
            "root",
            "a.b.mq.example",
            "customize_hostname_check=https",
            "for another name",
        ),
        ("root", NAME, "depth=1", "TLSv1_3"),
        ("root", NAME, "depth=0", TOO_DEEP),
        ("root", NAME, "versions=tlsv1.1,tlsv1.2", "TLSv1_2"),
        ("root", NAME, "versions=['tlsv1.2','tlsv1.3']", "TLSv1_3"),
        ("root", NAME, "socket.enabledProtocols=TLSv1.2", "TLSv1_2"),
        (
            "root",
            NAME,
            "socket.enabledCipherSuites=TLS_AES_128_GCM_SHA256",
            "TLS13_AES_128_GCM_SHA256",
        ),
        (
            "root",
            NAME,
            "socket.enabledCipherSuites=X,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
            "TLSv1_2",
        ),
        (
            "root",
            NAME,
            "socket.enabledCipherSuites=SSL_RSA_WITH_RC4_128_SHA",
            "has none",
        ),
        ("root", "wrong", "verifyHostName=true", "for another name"),
        (
            "root",
            "wrong",
            "socket.verifyHostName=false",
            "Some(\"wrong\") TLSv1_3",
        ),
        ("other", "wrong", "verifyHostName=false", UNKNOWN_ISSUER),
        (
            "root",
            "wrong",
            "server_name_indication=disable",
            "None TLSv1_3",
        ),
        (
            "other",
            "wrong",
            "server_name_indication=disable",
            UNKNOWN_ISSUER,
        ),
    ] {
        let mut options = EndpointTls {
            ca_file: dir.path().join(trusted).to_str().map(Box::from),
            ..EndpointTls::default()
        };
        let (key_name, value) = option.split_once('=').unwrap();
        assert_eq!(options.set(key_name, value), Ok(true));
        let seen =
            connect(&options, name, (chain.to_vec(), &key), rustls::ALL_VERSIONS).map(|peer| {
                let (version, suite) = (
                    peer.protocol_version().unwrap(),
                    peer.negotiated_cipher_suite().unwrap(),
                );
                format!("{:?} {version:?} {suite:?}", peer.server_name())
            });
        let seen = seen.unwrap_or_else(|reason| reason);
        assert!(seen.contains(expected), "{option}: {seen}");
    }
}

#[test]
fn the_files_of_the_settings_are_checked() {
    let dir = new_certificates();
    let authority = find_authority(dir.path()).unwrap().unwrap();
    authority.add_clients(&["ann".into()]).unwrap();
    let old = as_pem(&version_1(dir.path(), "ann", "ca"));
    fs::write(dir.path().join("old.pem"), old).unwrap();
    for (files, reason) in [
        (["", "", ""], ""),
        (["ca", "ann", "ann-key"], ""),
        (["", "old", "ann-key"], ""),
        (["none", "", ""], "none.pem: No such file"),
        (["ca-key", "", ""], "ca-key.pem: it contains no certificate"),
        (["", "ann", ""], "ann.pem: it contains no private key"),
        (["", "ann", "ca-key"], "ca-key.pem: the key does not belong"),
        (["", "old", "ca-key"], "ca-key.pem: the key does not belong"),
    ] {
        let path = |name| format!("{}/{name}.pem", dir.path().display());
        let [ca, certificate, key] = files.map(|it| (!it.is_empty()).then(|| path(it)));
        let found = check_files(&BridgesTlsConfig {
            ca,
            certificate,
            key,
            ..BridgesTlsConfig::default()
        });
        let found = found.err().map(|it| it.to_string()).unwrap_or_default();
        assert!(found.contains(reason), "{files:?}: {found}");
        assert_eq!(found.is_empty(), reason.is_empty(), "{files:?}: {found}");
    }
}
