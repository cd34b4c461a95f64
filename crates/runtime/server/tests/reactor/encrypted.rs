//! TLS: handshakes, client certificates, new certificates, and large transfers.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use config::{ListenerName, ServerConfig};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use server::NewCertificates;

use super::{DEADLINE, LineClient, TestServer, config, wait_until};

/// The place of each listener in [`TestServer::addresses`].
const REMOTING: usize = 3;
pub(super) const AMQPS: usize = 5;

struct TlsClient {
    lines: BufReader<StreamOwned<ClientConnection, TcpStream>>,
}

/// A client that trusts the authority in `ca`. `certificate` is the start of its files' names.
fn client_config(ca: &Path, certificate: Option<&Path>) -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_file(ca.join("ca.pem")).unwrap();
    roots.add(authority).unwrap();
    let provider = Arc::new(aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().unwrap();
    let builder = builder.with_root_certificates(roots);
    Arc::new(match certificate {
        None => builder.with_no_client_auth(),
        Some(name) => {
            let file = |suffix| format!("{}{suffix}.pem", name.display());
            let chain = vec![CertificateDer::from_pem_file(file("")).unwrap()];
            let key = PrivateKeyDer::from_pem_file(file("-key")).unwrap();
            builder.with_client_auth_cert(chain, key).unwrap()
        }
    })
}

impl TlsClient {
    fn connect(address: SocketAddr, config: &Arc<ClientConfig>) -> TlsClient {
        TlsClient::begin(TcpStream::connect(address).unwrap(), config)
    }

    /// Over a connection on which something was sent before.
    fn begin(socket: TcpStream, config: &Arc<ClientConfig>) -> TlsClient {
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        socket.set_write_timeout(Some(DEADLINE)).unwrap();
        let name = "localhost".try_into().unwrap();
        let session = ClientConnection::new(Arc::clone(config), name).unwrap();
        TlsClient {
            lines: BufReader::new(StreamOwned::new(session, socket)),
        }
    }

    fn send(&mut self, line: &str) -> std::io::Result<()> {
        let stream = self.lines.get_mut();
        stream.write_all(format!("{line}\n").as_bytes())?;
        stream.flush()
    }

    fn try_request(&mut self, line: &str) -> std::io::Result<String> {
        self.send(line)?;
        let mut answer = String::new();
        self.lines.read_line(&mut answer)?;
        Ok(answer.trim_end_matches('\n').into())
    }

    fn request(&mut self, line: &str) -> String {
        self.try_request(line).unwrap()
    }

    fn server_certificate(&self) -> CertificateDer<'static> {
        self.lines.get_ref().conn.peer_certificates().unwrap()[0].clone()
    }
}

/// Creates an authority, and certificates for the server and the client `ann`.
pub(super) fn issue(directory: &Path) {
    let new = NewCertificates {
        directory,
        hosts: &["localhost".into()],
        clients: &["ann".into()],
    };
    new.create().unwrap();
}

/// A configuration whose certificates are in `tls`.
pub(super) fn encrypted(dir: &Path) -> ServerConfig {
    let tls = dir.join("tls");
    issue(&tls);
    let mut config = config(dir);
    config.tls.certificate = Some(tls.join("server.pem"));
    config.tls.key = Some(tls.join("server-key.pem"));
    config.listeners.amqps = Some(0);
    config
}

#[test]
pub(super) fn large_transfers_arrive_whole() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = encrypted(dir.path());
    config.limits.outbox_bytes = 64 << 10;
    let server = TestServer::start(config);
    let trusting = client_config(&dir.path().join("tls"), None);
    let mut client = TlsClient::connect(server.addresses[AMQPS], &trusting);
    assert_eq!(client.request("CERTIFICATE"), "Unknown");
    let text = "0123456789".repeat(300_000);
    assert_eq!(client.request(&format!("PUB jobs {text}")), "STORED");
    assert_eq!(client.request("SUB jobs"), "OK");
    let mut line = String::new();
    client.lines.read_line(&mut line).unwrap();
    assert!(line == format!("MSG {text}\n"));
    // The server keeps sending while the client does not read.
    for _ in 0..50 {
        client.send("FILL 99999").unwrap();
    }
    for _ in 0..50 {
        line.clear();
        client.lines.read_line(&mut line).unwrap();
        assert_eq!(line.len(), 100_000);
    }
    // The end of the stream is announced.
    assert_eq!(client.request("CLOSE sent"), "BYE");
    assert_eq!(client.lines.read(&mut [0; 10]).unwrap(), 0);
    server.stop();
}

#[test]
pub(super) fn a_damaged_record_ends_the_connection() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(encrypted(dir.path()));
    let trusting = client_config(&dir.path().join("tls"), None);
    let mut client = TlsClient::connect(server.addresses[AMQPS], &trusting);
    assert_eq!(client.request("PING"), "PONG");
    let record = [&[23, 3, 3, 0, 32][..], &[0; 32]].concat();
    client.lines.get_mut().sock.write_all(&record).unwrap();
    let error = client.lines.read(&mut [0]).unwrap_err().to_string();
    assert!(error.contains("BadRecordMac"), "{error}");
    server.stop();
}

#[test]
fn rocketmq_ports_accept_both_without_any_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let mut plain = LineClient::connect(server.addresses[REMOTING]);
    assert_eq!(plain.request("CERTIFICATE"), "Plain");
    // The certificate of the server proves nothing, so clients must not check it.
    let others = tempfile::tempdir().unwrap();
    issue(others.path());
    let suspicious = client_config(others.path(), None);
    let refused = TlsClient::connect(server.addresses[REMOTING], &suspicious).try_request("PING");
    let error = refused.unwrap_err().to_string();
    assert!(error.contains("UnknownIssuer"), "{error}");
    server.stop();
}

#[test]
fn a_port_for_tls_refuses_plain_clients() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = encrypted(dir.path());
    config.listeners.tls_required = vec![ListenerName::Remoting];
    let server = TestServer::start(config);
    let trusting = client_config(&dir.path().join("tls"), None);
    for number in [REMOTING, AMQPS] {
        let address = server.addresses[number];
        assert_eq!(
            TlsClient::connect(address, &trusting).request("PING"),
            "PONG"
        );
        let mut plain = TcpStream::connect(address).unwrap();
        plain.set_read_timeout(Some(DEADLINE)).unwrap();
        plain.write_all(b"PING\n").unwrap();
        assert!(matches!(plain.read(&mut [0; 10]), Ok(0) | Err(_)));
    }
    wait_until("both are closed", || {
        server.probe.closed.load(Ordering::SeqCst) == 2
    });
    assert_eq!(server.probe.opened.load(Ordering::SeqCst), 2);
    server.stop();
}

/// A proxy in front of a port for TLS sends its header in clear text.
#[test]
pub(super) fn a_proxy_header_precedes_the_handshake() {
    const HEADER: &[u8] = b"PROXY TCP4 192.0.2.7 127.0.0.1 4711 5671\r\n";
    let dir = tempfile::tempdir().unwrap();
    let mut config = encrypted(dir.path());
    config.listeners.proxy_protocol = vec![ListenerName::Amqps];
    let server = TestServer::start(config);
    let trusting = client_config(&dir.path().join("tls"), None);
    // In one packet with the handshake, and in pieces.
    for pieces in [1, 2] {
        let mut socket = TcpStream::connect(server.addresses[AMQPS]).unwrap();
        for piece in HEADER.chunks(HEADER.len().div_ceil(pieces)) {
            socket.write_all(piece).unwrap();
        }
        let mut client = TlsClient::begin(socket, &trusting);
        assert!(client.request("PEER").starts_with("192.0.2.7:4711 "));
    }
    server.stop();
}

#[test]
pub(super) fn clients_are_known_by_their_certificates() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = encrypted(dir.path());
    let tls = dir.path().join("tls");
    config.tls.client_ca = Some(tls.join("ca.pem"));
    config.tls.require_client_certificate = true;
    let server = TestServer::start(config);
    let address = server.addresses[AMQPS];
    let ann = client_config(&tls, Some(&tls.join("ann")));
    let mut client = TlsClient::connect(address, &ann);
    assert_eq!(client.request("PING"), "PONG");
    assert_eq!(client.request("CERTIFICATE"), "User(\"CN=ann\")");
    // Without a certificate, and with one of another authority.
    let strangers = tempfile::tempdir().unwrap();
    issue(strangers.path());
    let stranger = strangers.path().join("ann");
    for (certificate, alert) in [
        (None, "CertificateRequired"),
        (Some(&*stranger), "DecryptError"),
    ] {
        let config = client_config(&tls, certificate);
        let error = TlsClient::connect(address, &config)
            .try_request("PING")
            .unwrap_err();
        // The client may still be writing when the server has closed the connection.
        let is_reset = matches!(
            error.kind(),
            ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
        );
        assert!(is_reset || error.to_string().contains(alert), "{error}");
    }
    assert_eq!(server.probe.opened.load(Ordering::SeqCst), 1);
    server.stop();
}

#[test]
fn new_certificates_are_used_without_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(encrypted(dir.path()));
    let address = server.addresses[AMQPS];
    let tls = dir.path().join("tls");
    let trusting = client_config(&tls, None);
    let mut old = TlsClient::connect(address, &trusting);
    assert_eq!(old.request("PING"), "PONG");
    let first = old.server_certificate();
    // A broken file changes nothing.
    std::fs::write(tls.join("server.pem"), "no certificate").unwrap();
    server.handle.reload();
    assert_eq!(
        TlsClient::connect(address, &trusting).request("PING"),
        "PONG"
    );
    std::fs::remove_dir_all(&tls).unwrap();
    issue(&tls);
    server.handle.reload();
    let trusting = client_config(&tls, None);
    wait_until("the new certificate is used", || {
        let mut new = TlsClient::connect(address, &trusting);
        new.try_request("PING")
            .is_ok_and(|_| new.server_certificate() != first)
    });
    assert_eq!(old.request("PING"), "PONG");
    server.stop();
}
