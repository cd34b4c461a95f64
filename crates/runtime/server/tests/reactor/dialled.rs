//! Connections that the server dials: their outcomes, the allow-list, and the limits.

use std::io::{BufReader, ErrorKind, Read};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use config::ServerConfig;
use socket2::{Domain, Socket, Type};

use super::dial_frontend::DialFrontend;
use super::{DEADLINE, LineClient, TestServer, config, frontends, wait_until};

/// The peers listen only there, although `localhost` may have another address, too.
pub(super) const LOOPBACK: &str = "bridges.allow = '127.0.0.1'";

/// A server with a [`DialFrontend`], and its client. A reload reads `troika.toml` in `dir`.
pub(super) fn start(dir: &Path, settings: &str) -> (TestServer, LineClient) {
    let file = dir.join("troika.toml");
    std::fs::write(&file, settings).unwrap();
    let mut loaded = ServerConfig::load(Some(&file), [], []).unwrap();
    let usual = config(&dir.join("data"));
    (loaded.data_dir, loaded.listeners) = (usual.data_dir, usual.listeners);
    let server = TestServer::start_with(loaded, |probe| {
        let mut all = frontends(probe);
        all[0] = Box::new(DialFrontend::default());
        all
    });
    let client = server.connect();
    (server, client)
}

#[track_caller]
pub(super) fn assert_line(line: &str, start: &str, part: &str) {
    assert!(line.starts_with(start) && line.contains(part), "{line}");
}

/// A port that says nothing by itself.
pub(super) struct PeerPort {
    listener: TcpListener,
    pub port: u16,
}

impl PeerPort {
    pub fn open() -> PeerPort {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let port = listener.local_addr().unwrap().port();
        PeerPort { listener, port }
    }

    fn try_accept(&self) -> Option<LineClient> {
        let socket = match self.listener.accept() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
            accepted => accepted.unwrap().0,
        };
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        let lines = BufReader::new(socket);
        Some(LineClient { lines })
    }

    pub fn accept(&self) -> LineClient {
        let mut accepted = None;
        wait_until("the server connects", || {
            accepted = self.try_accept();
            accepted.is_some()
        });
        accepted.unwrap()
    }
}

/// Reads until the server has closed the connection.
fn assert_ends(mut peer: LineClient) {
    if let Err(error) = peer.lines.read_to_end(&mut Vec::new()) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
}

#[test]
fn a_dialled_connection_is_an_ordinary_one_and_either_side_ends_it() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), LOOPBACK);
    let at = PeerPort::open();
    for (host, peer_ends_it) in [("127.0.0.1", true), ("localhost", false)] {
        client.send(&format!("DIAL a {host} {} listed", at.port));
        let mut peer = at.accept();
        // Longer than what a client may send before its login.
        let greeting = "g".repeat(100_000);
        peer.send(&greeting);
        assert_eq!(client.line(), "OPENED a");
        assert!(client.line() == format!("GOT a {greeting}"));
        client.send("SEND a hello");
        assert_eq!(peer.line(), "hello");
        if peer_ends_it {
            drop(peer);
        } else {
            client.send("CLOSE a");
            assert_ends(peer);
        }
        assert_eq!(client.line(), "CLOSED a");
    }
    server.stop();
}

#[test]
fn a_port_that_does_not_listen_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), LOOPBACK);
    let bound = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    bound.bind(&any_port.into()).unwrap();
    let port = bound.local_addr().unwrap().as_socket().unwrap().port();
    for host in ["127.0.0.1", "localhost"] {
        let start = format!("FAILED a Unreachable: cannot connect to {host}:{port}: ");
        let line = client.request(&format!("DIAL a {host} {port}"));
        assert_line(&line, &start, "refused");
    }
    server.stop();
}

#[test]
fn a_peer_that_is_not_allowed_gets_no_connection() {
    let at = PeerPort::open();
    let other_host = "bridges.allow = '127.0.0.2'";
    for (settings, host, option, reason) in [
        ("", "127.0.0.1", " listed", "only an administrator"),
        ("bridges.allow = []", "127.0.0.1", "", "is empty"),
        (other_host, "127.0.0.1", "", "does not list it"),
        // Only its address is refused.
        (other_host, "localhost", "", "does not list it"),
        (LOOPBACK, "127.0.0.1", " unverified", "verify_none"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (server, mut client) = start(dir.path(), settings);
        let line = client.request(&format!("DIAL a {host} {}{option}", at.port));
        assert_line(&line, "FAILED a NotAllowed", reason);
        server.stop();
        assert!(at.try_accept().is_none(), "{settings}");
    }
}

#[test]
fn the_own_http_ports_are_refused_and_the_others_are_not() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), LOOPBACK);
    let mut check = |at: &SocketAddr| client.request(&format!("CHECK {} {}", at.ip(), at.port()));
    assert!(!server.http_addresses.is_empty());
    for address in &server.http_addresses {
        assert_line(&check(address), "cannot connect", "this server's port");
    }
    assert_eq!(check(&server.address), "ALLOWED");
    server.stop();
}

#[test]
fn a_reload_ends_the_connections_that_it_forbids() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), "");
    let (kept, forbidden) = (PeerPort::open(), PeerPort::open());
    let dial = |name, at: &PeerPort| format!("DIAL {name} 127.0.0.1 {}", at.port);
    assert_eq!(client.request(&dial("a", &kept)), "OPENED a");
    assert_eq!(client.request(&dial("b", &forbidden)), "OPENED b");
    let settings = format!("bridges.allow = '127.0.0.1:{}'", kept.port);
    std::fs::write(dir.path().join("troika.toml"), settings).unwrap();
    server.handle.reload();
    assert_line(&client.line(), "CLOSED b", "does not list it");
    assert_ends(forbidden.accept());
    let line = client.request(&dial("b", &forbidden));
    assert_line(&line, "FAILED b NotAllowed", "does not list it");
    client.send("SEND a hello");
    assert_eq!(kept.accept().line(), "hello");
    server.stop();
}

#[test]
fn sixteen_attempts_run_at_once_and_four_for_one_peer() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), LOOPBACK);
    // A TLS handshake with a silent peer goes on until that closes the connection.
    let ports = [(); 5].map(|()| PeerPort::open());
    let mut held = Vec::new();
    for (peer, at) in ports.iter().enumerate() {
        for number in 0..5 {
            client.send(&format!("DIAL {peer}-{number} 127.0.0.1 {} tls", at.port));
        }
        held.extend((0..if peer < 4 { 4 } else { 0 }).map(|_| at.accept()));
        assert_eq!(client.request("PING"), "PONG");
        assert!(at.try_accept().is_none(), "{peer}");
    }
    // Each attempt that ends makes room for a waiting one.
    for _ in 0..25 {
        wait_until("a waiting dial begins", || {
            held.extend(ports.iter().filter_map(PeerPort::try_accept));
            !held.is_empty()
        });
        assert!(held.len() <= 16);
        held.pop();
        assert_line(&client.line(), "FAILED", " Tls: ");
    }
    server.stop();
}

#[test]
fn a_dial_that_is_closed_fails_once_in_each_phase() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), LOOPBACK);
    let at = PeerPort::open();
    let dial = |name| format!("DIAL {name} 127.0.0.1 {} tls", at.port);
    let line = client.request(&format!("{}\nCLOSE new\nCLOSE new", dial("new")));
    assert_line(&line, "FAILED new Cancelled", "");
    let running = ["a", "b", "c", "d"].map(|name| {
        client.send(&dial(name));
        (name, at.accept())
    });
    client.send(&dial("waiting"));
    assert_eq!(client.request("PING"), "PONG");
    assert_line(
        &client.request("CLOSE waiting"),
        "FAILED waiting Cancelled",
        "",
    );
    for (name, peer) in running {
        let line = client.request(&format!("CLOSE {name}"));
        assert_line(&line, &format!("FAILED {name} Cancelled"), "");
        assert_ends(peer);
    }
    assert_eq!(client.request("PING"), "PONG");
    server.stop();
    assert!(at.try_accept().is_none());
}

#[test]
fn dialled_connections_count_toward_the_limit_of_connections() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), "limits.connections = 2");
    let at = PeerPort::open();
    let dial = |name| format!("DIAL {name} 127.0.0.1 {}", at.port);
    assert_eq!(client.request(&dial("a")), "OPENED a");
    let line = client.request(&dial("b"));
    assert_line(&line, "FAILED b Unreachable", "limits.connections");
    assert_eq!(client.request("CLOSE a"), "CLOSED a");
    assert_eq!(client.request(&dial("b")), "OPENED b");
    server.stop();
}

#[test]
fn a_peer_that_does_not_read_is_still_read() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), "");
    let at = PeerPort::open();
    let line = client.request(&format!("DIAL a 127.0.0.1 {}", at.port));
    assert_eq!(line, "OPENED a");
    assert_eq!(client.request(&format!("FILL a {}", 24 << 20)), "FILLED");
    let mut peer = at.accept();
    for word in ["one", "two"] {
        peer.send(word);
        assert_eq!(client.line(), format!("GOT a {word}"));
    }
    assert_eq!(peer.line().len(), 24 << 20);
    server.stop();
}

#[test]
fn the_end_of_a_lead_ends_dials_and_connections() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path(), LOOPBACK);
    let at = PeerPort::open();
    let dial = |name, option| format!("DIAL {name} 127.0.0.1 {} {option}", at.port);
    for _ in 0..3 {
        assert_eq!(client.request(&dial("a", "listed")), "OPENED a");
        client.send(&dial("b", "tls"));
        let peers = [at.accept(), at.accept()];
        server.handle.change_lead();
        peers.into_iter().for_each(assert_ends);

        client = server.connect();
    }
    server.stop();
}
