//! The HTTP APIs act as a client of the user who asks. That client needs no password, and no client
//! from the network can do without one.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use amqp::Method;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::json;

use crate::access::{amqp_with, openwire_with};
use crate::http::{call, send};
use crate::server::OperatorServer;
use crate::waiting::dial;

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

/// Makes a request of `ann` on a connection that stays open, and returns the status and the body.
fn ask(connection: &mut BufReader<TcpStream>, line: &str, body: &str) -> (u16, String) {
    let (ann, length) = (BASE64.encode("ann:sesame"), body.len());
    let request = format!(
        "{line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {ann}\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    connection.get_mut().write_all(request.as_bytes()).unwrap();
    let lines = connection.by_ref().lines().map(Result::unwrap);
    let head = Vec::from_iter(lines.take_while(|it| !it.is_empty()));
    let length = head
        .iter()
        .find_map(|it| it.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
    connection.read_exact(&mut body).unwrap();
    (
        head[0][9..12].parse().unwrap(),
        String::from_utf8(body).unwrap(),
    )
}

#[test]
fn a_kept_client_ends_with_the_rights_of_its_user_and_takes_no_place() {
    const PUBLISH: &str = "POST /api/exchanges/v/amq.default/publish";
    const MESSAGE: &str =
        r#"{"routing_key": "q", "properties": {}, "payload": "m", "payload_encoding": "string"}"#;
    const SEND: &str = "POST /api/message/r?type=queue";
    let dir = tempfile::tempdir().unwrap();
    let config = ANN.replace("ann", "root");
    let (_server, [api, activemq]) = start(dir.path(), &config, ["management", "activemq_api"]);
    let root = BASE64.encode("root:sesame");
    let change = |method, path: &str, body: &str| {
        let reply = call(api, &root, method, path, body);
        assert!(reply.status < 300, "{path}: {}", reply.body);
    };
    let permit = |vhost: &str, write: &str| {
        let rights = json!({"configure": ".*", "write": write, "read": ".*"});
        change(
            "PUT",
            &format!("/permissions/{vhost}/ann"),
            &rights.to_string(),
        );
    };
    let set_password = |password: &str| {
        let user = json!({"password": password, "tags": "management"});
        change("PUT", "/users/ann", &user.to_string());
    };
    set_password("sesame");
    change("PUT", "/vhosts/v", "{}");
    permit("v", ".*");
    permit("%2F", ".*");
    let [mut rabbit, mut jms] = [api, activemq].map(|it| BufReader::new(dial(it)));
    assert_eq!(ask(&mut rabbit, "PUT /api/queues/v/q", "{}").0, 201);

    let messages =
        |mode: &str| json!({"count": 9, "ackmode": mode, "encoding": "auto"}).to_string();
    for count in 1..=3 {
        assert_eq!(ask(&mut rabbit, PUBLISH, MESSAGE).1, r#"{"routed":true}"#);
        let got = ask(
            &mut rabbit,
            "POST /api/queues/v/q/get",
            &messages("ack_requeue_true"),
        );
        assert_eq!(got.1.matches("payload_bytes").count(), count);
        let queue = call(api, &root, "GET", "/queues/v/q", "").json();
        assert_eq!(queue["messages_ready"], count);
    }
    let lost = MESSAGE.replace("\"q\"", "\"none\"");
    assert_eq!(ask(&mut rabbit, PUBLISH, &lost).1, r#"{"routed":false}"#);
    assert_eq!(
        call(api, &root, "GET", "/connections", "").json(),
        json!([])
    );

    // The id of a message has its number within its connection. A sample of the statistics may end one connection.
    for _ in 0..4 {
        assert_eq!(ask(&mut jms, SEND, "m").0, 200);
    }
    let sent = call(
        api,
        &root,
        "POST",
        "/queues/%2F/r/get",
        &messages("ack_requeue_false"),
    )
    .json();
    let ids = sent
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["properties"]["message_id"].to_string());
    assert!(
        ids.clone().any(|id| id.ends_with(":2\"")),
        "{:?}",
        Vec::from_iter(ids)
    );

    let mut statuses = || {
        [
            ask(&mut rabbit, PUBLISH, MESSAGE).0,
            ask(&mut jms, SEND, "m").0,
        ]
    };
    for (write, expected) in [("^$", [401, 500]), (".*", [200, 200])] {
        permit("v", write);
        permit("%2F", write);
        assert_eq!(statuses(), expected);
    }
    for (password, expected) in [("other", [401, 401]), ("sesame", [200, 200])] {
        set_password(password);
        assert_eq!(statuses(), expected);
    }
    // The only place in the virtual host is free for another connection.
    change("PUT", "/vhost-limits/v/max-connections", r#"{"value": 1}"#);
    change("POST", "/exchanges/v/amq.default/publish", MESSAGE);
    change("DELETE", "/vhost-limits/v/max-connections", "");
    assert_eq!(statuses(), [200, 200]);
    change("DELETE", "/vhosts/v", "");
    assert_eq!(statuses(), [404, 200]);
    change("DELETE", "/users/ann", "");
    assert_eq!(statuses(), [401, 401]);
}
