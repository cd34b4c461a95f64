//! The addresses of a connection, with and without a proxy.

use std::io::Write;
use std::sync::atomic::Ordering;

use config::{ListenHost, ListenerName};

use super::{LineClient, TestServer, config};

const HEADER: &[u8] = b"PROXY TCP4 192.0.2.7 10.0.0.1 5000 5672\r\n";

/// A server whose first listener expects PROXY headers.
fn behind_a_proxy(dir: &std::path::Path, proxies: &str) -> TestServer {
    let mut config = config(dir);
    config.listeners.proxy_protocol = vec![ListenerName::Amqp];
    config.listeners.proxies = vec![proxies.parse().unwrap()];
    TestServer::start(config)
}

#[test]
fn a_proxy_says_who_its_client_is() {
    let dir = tempfile::tempdir().unwrap();
    let server = behind_a_proxy(dir.path(), "127.0.0.0/8");
    let told = "192.0.2.7:5000 to 10.0.0.1:5672";
    // The whole header, followed by the first command.
    let mut client = server.connect();
    client.lines.get_mut().write_all(HEADER).unwrap();
    assert_eq!(client.request("PEER"), told);
    // In two parts.
    let mut client = server.connect();
    let (start, end) = HEADER.split_at(20);
    client.lines.get_mut().write_all(start).unwrap();
    assert_eq!(server.probe.opened.load(Ordering::SeqCst), 1);
    client.lines.get_mut().write_all(end).unwrap();
    assert_eq!(client.request("PEER"), told);
    // The other listeners expect no header.
    let mut direct = LineClient::connect(server.addresses[1]);
    assert!(direct.request("PEER").starts_with("127.0.0.1:"));
    server.stop();
}

#[test]
fn without_a_header_no_frontend_sees_a_connection() {
    let dir = tempfile::tempdir().unwrap();
    let server = behind_a_proxy(dir.path(), "127.0.0.0/8");
    assert_eq!(server.connect().request("PEER"), "");
    // Still without a header when the server stops.
    let _silent = server.connect();
    let probe = server.probe.clone();
    server.stop();
    let heard = [probe.opened, probe.closed].map(|count| count.load(Ordering::SeqCst));
    assert_eq!(heard, [0, 0]);
}

#[test]
fn only_proxies_may_say_who_their_clients_are() {
    let dir = tempfile::tempdir().unwrap();
    let server = behind_a_proxy(dir.path(), "10.0.0.0/8");
    let mut forger = server.connect();
    // The socket may be closed before everything is written.
    let _ = forger.lines.get_mut().write_all(HEADER);
    let mut line = String::new();
    let read = std::io::BufRead::read_line(&mut forger.lines, &mut line);
    assert!(matches!(read, Ok(0) | Err(_)), "{line}");
    assert_eq!(server.probe.opened.load(Ordering::SeqCst), 0);
    server.stop();
}

#[test]
fn both_loopback_addresses_are_listened_at() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.listeners.bind = vec![ListenHost::Name(ListenHost::LOCALHOST.into())];
    let server = TestServer::start(config);
    // Without IPv6 there is only one.
    for address in &server.addresses {
        assert!(address.ip().is_loopback());
        let told = LineClient::connect(*address).request("PEER");
        assert!(told.ends_with(&format!(" to {address}")), "{told}");
    }
    server.stop();
}
