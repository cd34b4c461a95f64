//! Tests of the server's log.

use std::fs;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::process::Command;

use crate::control::{done, fails};
use crate::server::OperatorServer;
use crate::waiting::dial;

#[test]
fn the_log_shows_the_server_and_its_clients() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = OperatorServer::start(dir.path(), "log", &[]);
    let address = server.ready();
    let start = server.log();
    let data = dir.path().join("data");
    let process = server.process.id();
    for part in [
        format!(
            "Troika {} is starting as process {process}",
            env!("CARGO_PKG_VERSION")
        ),
        format!("data directory: {}", data.display()),
        "configuration file: none".into(),
        "users from this machine only: admin, guest".into(),
        "B of memory and below 50 MB of free disk".into(),
    ] {
        assert!(start.contains(&part), "{part:?} is not in {start}");
    }
    let bench = Command::new(env!("CARGO_BIN_EXE_troika"))
        .args(["bench", "amqp", "--port", &address.port().to_string()])
        .args(["--churn", "connections", "--time", "1"])
        .output()
        .unwrap();
    assert!(bench.status.success(), "{bench:?}");
    server.process.end();
    let log = server.log();
    for part in [
        "AMQP client connected address=127.0.0.1:",
        "user=\"guest\"",
        "AMQP client disconnected address=127.0.0.1:",
        "reason=\"closed by the client\"",
        "stopping on SIGTERM",
        "stopped in ",
    ] {
        assert!(log.contains(part), "{part:?} is not in {log}");
    }
    // Thousands of short connections do not flood the log.
    assert!(log.lines().count() < 300, "{} lines", log.lines().count());
}

#[test]
fn refused_logins_are_logged_with_address_and_protocol() {
    let dir = tempfile::tempdir().unwrap();
    let configuration = dir.path().join("users.toml");
    fs::write(
        &configuration,
        "[[users]]\nname = \"ann\"\npassword = \"sesame\"\n",
    )
    .unwrap();
    let flags = ["--config", configuration.to_str().unwrap()];
    let mut server = OperatorServer::start(dir.path(), "log", &flags);
    let ready = server.line();
    for (protocol, listener, reason) in [
        ("amqp", "amqp", "AMQP login refused address=127.0.0.1:"),
        (
            "openwire",
            "openwire",
            "OpenWire login refused address=127.0.0.1:",
        ),
        (
            "rocketmq",
            "remoting",
            "RocketMQ login refused address=127.0.0.1:",
        ),
    ] {
        let address = listens(&ready, listener);
        // No default users, and no access without credentials.
        let bench = Command::new(env!("CARGO_BIN_EXE_troika"))
            .args(["bench", protocol, "--port", &address.port().to_string()])
            .args(["--time", "1"])
            .output()
            .unwrap();
        assert!(!bench.status.success(), "{protocol}: {bench:?}");
        server.says(reason);
    }
    server.process.end();
}

#[test]
fn a_client_at_the_wrong_port_is_logged_with_what_it_speaks() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = OperatorServer::start(dir.path(), "log", &[]);
    let ready = server.line();
    // A TLS handshake starts with a record of 512 bytes.
    let hello = [b"\x16\x03\x01\x02\x00\x01".as_slice(), &[0; 511]].concat();
    let http = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".as_slice();
    for (listener, bytes, line, reason) in [
        ("amqp", &*hello, "AMQP client refused", "\"it speaks TLS"),
        ("amqp", http, "AMQP client refused", "\"it speaks HTTP"),
        (
            "openwire",
            &*hello,
            "OpenWire client refused",
            "\"it speaks TLS",
        ),
        (
            "openwire",
            http,
            "OpenWire client refused",
            "\"it speaks HTTP",
        ),
        // This port speaks TLS, too, but the handshake is none.
        (
            "remoting",
            &*hello,
            "RocketMQ TLS connection failed",
            "received corrupt",
        ),
        (
            "remoting",
            http,
            "RocketMQ client refused",
            "\"it speaks HTTP",
        ),
    ] {
        let mut client = dial(listens(&ready, listener));
        client.write_all(bytes).unwrap();
        // The server closes the connection; a reset is fine, too.
        let _ = client.read_to_end(&mut Vec::new());
        let port = client.local_addr().unwrap().port();
        server.says(&format!("{line} address=127.0.0.1:{port} reason={reason}"));
    }
    server.process.end();
}

/// The address of a listener in the "troika ready" line.
fn listens(ready: &str, listener: &str) -> SocketAddr {
    let mut words = ready.split_whitespace();
    let address = words.find_map(|word| word.strip_prefix(listener)?.strip_prefix('='));
    address.expect("named").parse().unwrap()
}

#[test]
fn requests_of_operators_are_logged_in_words_on_one_line() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = OperatorServer::start(dir.path(), "log", &[]);
    server.ready();
    done(dir.path(), "queue declare orders");
    done(dir.path(), "send queue://orders --body secret");
    fails(dir.path(), "queue purge a\nb\r\u{202e}c", 1);
    server.process.end();
    let log = server.log();
    for part in [
        r#"control request: declare queue "orders" in "/": {"#,
        r#"control request: send to "queue://orders" in "/": {"#,
        r#"control request: purge queue "a\nb\r\u{202e}c" in "/" refused: "#,
    ] {
        assert!(log.contains(part), "{part:?} is not in {log}");
    }
    assert!(
        !log.contains(['\r', '\u{202e}']) && !log.contains("secret"),
        "{log}"
    );
}
