//! The HTTP APIs act as a client of the user who asks. That client needs no password, and no client
//! from the network can do without one.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use amqp::Method;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::access::{amqp_with, openwire_with};
use crate::http::{call, send};
use crate::server::OperatorServer;

const ANN: &str = r#"
[[users]]
name = "ann"
password = "sesame"
tags = ["administrator"]
"#;

/// A server, and the addresses of these listeners.
pub fn start(dir: &Path, config: &str, listeners: [&str; 2]) -> (OperatorServer, [SocketAddr; 2]) {
    fs::write(dir.join("troika.toml"), config).unwrap();
    let mut server = OperatorServer::start(dir, "log", &[]);
    let line = server.line();
    let address = |listener: &str| {
        let mut words = line.split_whitespace();
        let found = words.find_map(|word| word.strip_prefix(listener)?.strip_prefix('='));
        let found = found.unwrap_or_else(|| panic!("{line:?} {}", server.log()));
        found.parse().unwrap()
    };
    let addresses = listeners.map(address);
    (server, addresses)
}

#[test]
fn the_http_apis_work_if_amqp_accepts_no_password() {
    let dir = tempfile::tempdir().unwrap();
    let config = format!("[amqp]\nauth_mechanisms = [\"EXTERNAL\"]\n{ANN}");
    let (_server, [api, activemq]) = start(dir.path(), &config, ["management", "activemq_api"]);
    let ann = BASE64.encode("ann:sesame");
    assert_eq!(call(api, &ann, "PUT", "/queues/%2F/q", "{}").status, 201);
    let post = format!(
        "POST /api/message/q?type=queue HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Authorization: Basic {ann}\r\nContent-Length: 5\r\n\r\nhello"
    );
    assert_eq!(send(activemq, post.as_bytes()).status, 200);
    let get = r#"{"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}"#;
    let messages = call(api, &ann, "POST", "/queues/%2F/q/get", get).json();
    assert_eq!(messages[0]["payload"], "hello\n");
    assert_eq!(call(api, &ann, "DELETE", "/queues/%2F/q", "").status, 204);
}

/// A local client sends its user's name and an empty password.
#[test]
fn the_login_of_a_local_client_is_refused_from_the_network() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, [amqp, openwire]) = start(dir.path(), ANN, ["amqp", "openwire"]);
    let request = Method::BasicQos {
        prefetch_size: 0,
        prefetch_count: 1,
        global: false,
    };
    for (password, is_admitted) in [("sesame", true), ("", false)] {
        let login = ["ann", password];
        assert_eq!(amqp_with(amqp, login, &request), is_admitted);
        let outcome = openwire_with(openwire, login, |_| Vec::new());
        assert_eq!(outcome.is_ok(), is_admitted, "{outcome:?}");
    }
}
