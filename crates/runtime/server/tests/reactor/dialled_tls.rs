//! TLS on connections that the server dials, with a second server as the peer.

use std::fs;
use std::path::Path;

use super::dialled::{LOOPBACK, PeerPort, assert_line, start};
use super::encrypted::{AMQPS, encrypted, issue};
use super::{LineClient, TestServer};

/// A peer with its certificates in `peer/tls`, and its port.
fn start_peer(dir: &Path, requires_certificate: bool) -> (TestServer, u16) {
    let mut config = encrypted(&dir.join("peer"));
    config.tls.client_ca = Some(dir.join("peer/tls/ca.pem"));
    config.tls.require_client_certificate = requires_certificate;
    let peer = TestServer::start(config);
    let port = peer.addresses[AMQPS].port();
    (peer, port)
}

/// Returns the peer's answer to a line, or why there is none.
fn ask_peer(client: &mut LineClient, endpoint: &str, line: &str) -> String {
    let outcome = client.request(&format!("DIAL a {endpoint}"));
    if outcome != "OPENED a" {
        return outcome;
    }
    let answer = client.request(&format!("SEND a {line}"));
    if answer.starts_with("GOT a") {
        assert_eq!(client.request("CLOSE a"), "CLOSED a");
    }
    answer
}

#[test]
fn certificate_and_name_of_the_peer_are_verified() {
    let dir = tempfile::tempdir().unwrap();
    let (peer, port) = start_peer(dir.path(), false);
    issue(&dir.path().join("other"));
    let [ca, other, missing] = ["peer/tls/ca.pem", "other/ca.pem", "missing.pem"]
        .map(|name| dir.path().join(name).display().to_string());
    let files = format!("bridges.tls.files = ['{ca}', '{other}', '{missing}']");
    let settings = format!("{LOOPBACK}\n{files}\nbridges.tls.unverified = '127.0.0.1'");
    let (server, mut client) = start(dir.path(), &settings);
    for (host, options, reason) in [
        ("localhost", format!("ca={ca}"), ""),
        ("127.0.0.1", format!("ca={ca} name=localhost"), ""),
        ("127.0.0.1", "unverified".into(), ""),
        ("127.0.0.1", format!("ca={ca}"), "for another name"),
        ("localhost", format!("ca={ca} name=mq"), "for another name"),
        ("localhost", format!("ca={ca} name=a/b"), "its name"),
        ("localhost", "tls".into(), "no trusted authority"),
        ("localhost", format!("ca={other}"), "a wrong signature"),
        ("localhost", format!("ca={missing}"), "missing.pem"),
    ] {
        let answer = ask_peer(&mut client, &format!("{host} {port} {options}"), "PING");
        match reason {
            "" => assert_eq!(answer, "GOT a PONG", "{options}"),
            _ => assert_line(&answer, "FAILED a Tls", reason),
        }
    }
    // A new connection uses the newest file.
    fs::write(&other, fs::read_to_string(&ca).unwrap() + "\n").unwrap();
    let endpoint = format!("localhost {port} ca={other}");
    assert_eq!(ask_peer(&mut client, &endpoint, "PING"), "GOT a PONG");
    let text = "0123456789".repeat(300_000);
    let answer = ask_peer(&mut client, &endpoint, &format!("PUB jobs {text}"));
    assert_eq!(answer, "GOT a STORED");
    let answer = ask_peer(&mut client, &endpoint, "FILL 3000000");
    assert_eq!(answer.len(), "GOT a ".len() + 3_000_000);
    server.stop();
    peer.stop();
}

#[test]
fn the_certificate_of_the_uri_or_of_the_settings_is_presented() {
    let dir = tempfile::tempdir().unwrap();
    let (peer, port) = start_peer(dir.path(), true);
    let [ca, ann, key] = ["ca", "ann", "ann-key"]
        .map(|name| format!("{}/peer/tls/{name}.pem", dir.path().display()));
    let common = format!("{LOOPBACK}\n[bridges.tls]\nca = '{ca}'\nfiles = ['{ann}', '{key}']");
    let in_settings = format!("certificate = '{ann}'\nkey = '{key}'");
    let in_uri = format!("certificate={ann} key={key}");
    for (settings, options) in [(&*in_settings, "tls"), ("", &*in_uri)] {
        let (server, mut client) = start(dir.path(), &format!("{common}\n{settings}"));
        let endpoint = format!("localhost {port} {options}");
        let answer = ask_peer(&mut client, &endpoint, "CERTIFICATE");
        assert_line(&answer, "GOT a", "CN=ann");
        server.stop();
    }
    // In TLS 1.3, the peer refuses only after the handshake.
    let (server, mut client) = start(dir.path(), &common);
    let line = client.request(&format!("DIAL a localhost {port} tls"));
    assert_eq!(line, "OPENED a");
    assert_line(&client.line(), "CLOSED a", "CertificateRequired");
    server.stop();
    peer.stop();
}

#[test]
fn the_bytes_of_another_protocol_are_not_quoted() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), LOOPBACK);
    let at = PeerPort::open();
    client.send(&format!("DIAL a 127.0.0.1 {} tls", at.port));
    let mut peer = at.accept();
    peer.send("SSH-2.0-secret");
    let start = format!("FAILED a Tls: cannot connect to 127.0.0.1:{}", at.port);
    assert_eq!(client.line(), start + ": the peer does not speak TLS");
    server.stop();
}
