//! The HTTP API as a client without a library sees it: limits, rights, and that its description is
//! true. `tests/conformance/python/differential/http` compares its answers with RabbitMQ's.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Instant;

use serde_json::{Value, json};

use crate::server::OperatorServer;
use crate::waiting::dial;

/// `guest:guest` and others in Base64.
pub const GUEST: &str = "Z3Vlc3Q6Z3Vlc3Q=";
const WRONG: &str = "Z3Vlc3Q6d3Jvbmc=";

/// A server and the address of its HTTP API.
pub fn start(dir: &Path) -> (OperatorServer, SocketAddr) {
    start_at(dir, "management")
}

/// A server and the address of one of its listeners.
pub fn start_at(dir: &Path, listener: &str) -> (OperatorServer, SocketAddr) {
    let mut server = OperatorServer::start(dir, "log", &[]);
    let line = server.line();
    let mut words = line
        .split_whitespace()
        .filter_map(|word| word.split_once('='));
    let address = words.find_map(|(name, address)| (name == listener).then_some(address));
    let address = address.unwrap_or_else(|| panic!("{line:?} {}", server.log()));
    (server, address.parse().unwrap())
}

pub struct Reply {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Reply {
    /// `name` is in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        let lines = self.head.lines();
        let mut headers = lines.filter_map(|line| line.split_once(": "));
        let found = headers.find(|(found, _)| found.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value)
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|_| panic!("no JSON: {:?}", self.body))
    }
}

/// Sends a request as it is, and reads until the server closes the connection.
pub fn send(api: SocketAddr, request: &[u8]) -> Reply {
    let mut socket = dial(api);
    // The server may refuse a long request before it has read everything.
    let _ = socket.write_all(request);
    let mut text = Vec::new();
    let _ = socket.read_to_end(&mut text);
    let text = String::from_utf8(text).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or_default();
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok());
    Reply {
        status: status.unwrap_or(0),
        head: head.to_owned(),
        body: body.to_owned(),
    }
}

/// `login` is `USER:PASSWORD` in Base64.
pub fn call(api: SocketAddr, login: &str, method: &str, path: &str, body: &str) -> Reply {
    let request = format!(
        "{method} /api{path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAuthorization: Basic {login}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    send(api, request.as_bytes())
}

#[test]
fn the_description_has_every_route_with_its_methods() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let description = call(api, "", "GET", "/openapi.json", "").json();
    let paths = description["paths"].as_object().unwrap();
    assert!(paths.len() > 100, "{} routes", paths.len());
    for (path, item) in paths {
        let options = call(api, "", "OPTIONS", &path.replace(['{', '}'], ""), "");
        let allow = options.header("allow");
        let allow = allow.unwrap_or_else(|| panic!("{path}: {}", options.head));
        for method in ["GET", "PUT", "POST", "DELETE"] {
            let is_allowed = allow.split(", ").any(|allowed| allowed == method);
            let described = &item[method.to_lowercase()];
            assert_eq!(described.is_object(), is_allowed, "{method} {path}");
        }
        for parameter in item["parameters"].as_array().unwrap() {
            let name = parameter["name"].as_str().unwrap();
            assert!(path.contains(&format!("{{{name}}}")), "{name} in {path}");
        }
    }
}

/// Queues with messages are measured in groups, and rows are written without a JSON value between.
#[test]
fn a_list_of_queues_has_the_same_rows_in_every_form() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let count_of = |number: u64| number % 3;
    for number in 10..70 {
        call(api, GUEST, "PUT", &format!("/queues/%2F/q{number}"), "{}");
        let message = json!({
            "routing_key": format!("q{number}"), "properties": {"timestamp": number},
            "payload": "ab", "payload_encoding": "string",
        });
        for _ in 0..count_of(number) {
            call(
                api,
                GUEST,
                "POST",
                "/exchanges/%2F/amq.default/publish",
                &message.to_string(),
            );
        }
    }
    let list = |query: &str| call(api, GUEST, "GET", &format!("/queues?{query}"), "").json();
    let (whole, selected) = (
        list(""),
        list("columns=name,message_bytes,head_message_timestamp"),
    );
    for (at, number) in (10..70).enumerate() {
        let timestamp = json!((count_of(number) > 0).then_some(number));
        for row in [&whole[at], &selected[at]] {
            assert_eq!(row["name"], format!("q{number}"));
            assert_eq!(row["message_bytes"], 2 * count_of(number));
            assert_eq!(row["head_message_timestamp"], timestamp);
        }
    }
    for field in ["messages", "message_bytes"] {
        let page = list(&format!(
            "page=1&page_size=2&sort={field}&sort_reverse=true&columns=name"
        ));
        assert_eq!(page["items"], json!([{"name": "q68"}, {"name": "q65"}]));
    }
}

/// Of the operations that need credentials, none does anything without or with wrong ones.
#[test]
fn nothing_is_told_to_strangers() {
    let begun = Instant::now();
    let dir = tempfile::tempdir().unwrap();
    let (server, api) = start(dir.path());
    let description = call(api, "", "GET", "/openapi.json", "").json();
    let mut open = Vec::new();
    for (path, item) in description["paths"].as_object().unwrap() {
        let used = path.replace(['{', '}'], "");
        for method in ["get", "put", "post", "delete"] {
            if item[method].is_null() {
                continue;
            }
            let method = method.to_uppercase();
            let found = call(api, WRONG, &method, &used, "{}");
            // The credentials of a login are in its body.
            let is_open = item[method.to_lowercase()]["security"] == serde_json::json!([])
                && path != "/login";
            assert_eq!(
                found.status != 401,
                is_open,
                "{method} {path}: {}",
                found.status
            );
            if is_open {
                open.push(path.as_str());
            }
        }
    }
    open.sort_unstable();
    let expected = [
        "/health/checks/below-node-connection-limit",
        "/health/checks/is-in-service",
        "/health/checks/reached-target-cluster-size",
        "/health/checks/ready-to-serve-clients",
        "/openapi.json",
        "/troika/session",
        "/version",
    ];
    assert_eq!(open, expected);
    let log = server.log();
    assert!(
        log.contains("HTTP login refused") && !log.contains("wrong:"),
        "{log}"
    );
    // The log takes ten such lines in ten seconds.
    let windows = begun.elapsed().as_secs() as usize / 10 + 1;
    let lines = log.matches("HTTP login refused").count();
    assert!(lines <= 10 * windows, "{log}");
}

/// Each tag may use the operations of its line, and no others.
#[test]
fn a_tag_is_a_role() {
    let dir = tempfile::tempdir().unwrap();
    let user = |name: &str| {
        format!("[[users]]\nname = \"{name}\"\npassword = \"{name}\"\ntags = [\"{name}\"]\n")
    };
    let roles = [
        ("management", "bWFuYWdlbWVudDptYW5hZ2VtZW50"),
        ("monitoring", "bW9uaXRvcmluZzptb25pdG9yaW5n"),
        ("policymaker", "cG9saWN5bWFrZXI6cG9saWN5bWFrZXI="),
        ("administrator", "YWRtaW5pc3RyYXRvcjphZG1pbmlzdHJhdG9y"),
    ];
    let users: String = roles.iter().map(|(name, _)| user(name)).collect();
    fs::write(dir.path().join("troika.toml"), users + &user("other")).unwrap();
    let (_server, api) = start(dir.path());
    for (path, allowed) in [
        (
            "/whoami",
            &["management", "monitoring", "policymaker", "administrator"][..],
        ),
        (
            "/queues",
            &["management", "monitoring", "policymaker", "administrator"],
        ),
        ("/nodes", &["monitoring", "administrator"]),
        ("/parameters", &["policymaker", "administrator"]),
        ("/users", &["administrator"]),
        ("/definitions", &["administrator"]),
    ] {
        for (name, login) in roles {
            let found = call(api, login, "GET", path, "");
            let expected = if allowed.contains(&name) { 200 } else { 401 };
            assert_eq!(found.status, expected, "{name} {path}: {}", found.body);
        }
        let other = call(api, "b3RoZXI6b3RoZXI=", "GET", path, "");
        assert_eq!(other.status, 401, "{path}: {}", other.body);
    }
}

/// A browser would send the user's credentials with the requests of any page.
#[test]
fn pages_of_other_sites_change_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    for (method, from, status) in [
        ("PUT", "Origin: http://localhost:15672", 201),
        ("GET", "Origin: http://example.org", 200),
        ("PUT", "Origin: http://example.org", 403),
        ("PUT", "Origin: http://localhost:15672.example.org", 403),
        ("PUT", "Origin: null", 403),
        ("PUT", "Sec-Fetch-Site: same-site", 403),
        ("PUT", "Sec-Fetch-Site: none", 204),
        // A proxy has changed the host.
        (
            "PUT",
            "Origin: http://example.org\r\nSec-Fetch-Site: same-origin",
            204,
        ),
    ] {
        let request = format!(
            "{method} /api/vhosts/a HTTP/1.1\r\nHost: localhost:15672\r\nConnection: close\r\n\
             {from}\r\nAuthorization: Basic {GUEST}\r\n\r\n"
        );
        let found = send(api, request.as_bytes());
        assert_eq!(found.status, status, "{method} {from}: {}", found.body);
    }
}

/// DNS rebinding: the site's name means 127.0.0.1, so its pages are of the same origin.
#[test]
fn a_site_that_resolves_to_loopback_cannot_use_the_default_user() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    for (host, status) in [
        ("other.example:15672", 401),
        ("127.0.0.1.other.example", 401),
        ("localhost:15672", 200),
        ("[::1]:15672", 200),
    ] {
        let request = format!(
            "GET /api/whoami HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\n\
             Connection: close\r\nAuthorization: Basic {GUEST}\r\n\r\n"
        );
        let found = send(api, request.as_bytes());
        assert_eq!(found.status, status, "{host}: {}", found.body);
    }
    // Users without the restriction may use any name of the server.
    let ann = r#"{"password": "secret", "tags": "management"}"#;
    assert_eq!(call(api, GUEST, "PUT", "/users/ann", ann).status, 201);
    let request = "GET /api/whoami HTTP/1.1\r\nHost: broker.example\r\nConnection: close\r\n\
                   Authorization: Basic YW5uOnNlY3JldA==\r\n\r\n";
    assert_eq!(send(api, request.as_bytes()).status, 200);
}

#[test]
fn requests_have_limits() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let body = "x".repeat(20_000_001);
    let found = call(api, GUEST, "PUT", "/queues/%2F/q", &body);
    assert!(matches!(found.status, 0 | 400), "{}", found.status);
    let header = format!(
        "GET /api/version HTTP/1.1\r\nX: {}\r\n\r\n",
        "x".repeat(1 << 20)
    );
    assert!(matches!(send(api, header.as_bytes()).status, 0 | 431));
    assert_eq!(send(api, b"no HTTP\r\n\r\n").status, 400);
    assert_eq!(call(api, GUEST, "GET", "/queues/%2F/%FF", "").status, 400);
    assert_eq!(
        call(api, GUEST, "GET", "/queues?sort=%00&page=1", "").status,
        200
    );
    assert_eq!(
        call(
            api,
            GUEST,
            "GET",
            "/queues?sort=%00&page=1&name=((((&use_regex=true",
            ""
        )
        .status,
        400
    );
    assert_eq!(
        call(api, GUEST, "GET", "/whoami", "").json()["name"],
        "guest"
    );
}

#[test]
fn queues_are_sorted_by_their_messages() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    for (queue, messages) in [("a", 1), ("b", 11), ("c", 0), ("d", 2)] {
        let path = format!("/queues/%2F/{queue}");
        assert_eq!(call(api, GUEST, "PUT", &path, "{}").status, 201);
        let message = json!({
            "routing_key": queue, "payload": "", "payload_encoding": "string", "properties": {},
        });
        for _ in 0..messages {
            let path = "/exchanges/%2F/amq.default/publish";
            let found = call(api, GUEST, "POST", path, &message.to_string());
            assert_eq!(found.json()["routed"], true);
        }
    }
    let list = "/queues?sort=messages&sort_reverse=true&page=1&page_size=3&columns=name,messages";
    let found = call(api, GUEST, "GET", list, "").json();
    let expected = [("b", 11), ("d", 2), ("a", 1)];
    let expected = expected.map(|(name, messages)| json!({ "name": name, "messages": messages }));
    assert_eq!(found["items"], json!(expected));
}

#[test]
fn the_audit_log_names_the_user() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(
        dir.path().join("troika.toml"),
        "[log]\naudit_file = \"audit.log\"\n",
    )
    .unwrap();
    let (mut server, api) = start(dir.path());
    let ann = r#"{"password": "secret", "tags": "policymaker"}"#;
    assert_eq!(call(api, GUEST, "PUT", "/users/ann", ann).status, 201);
    // Its last lines are written before the server ends.
    server.process.end();
    let lines = fs::read_to_string(dir.path().join("audit.log")).unwrap();
    let lines = lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let line = lines
        .into_iter()
        .find(|line| line["name"] == "ann")
        .expect("a line about ann");
    assert_eq!(line["user"], "guest", "{line}");
    assert_eq!(line["way"], "HTTP", "{line}");
    assert!(line["address"].is_string(), "{line}");
}

#[test]
fn stalled_bodies_delay_no_other_client() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let stalled: Vec<TcpStream> = (0..20)
        .map(|_| {
            let mut socket = dial(api);
            let head =
                b"GET /api/openapi.json HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n";
            socket.write_all(head).unwrap();
            socket
        })
        .collect();
    assert_eq!(call(api, GUEST, "GET", "/whoami", "").status, 200);
    assert_eq!(call(api, GUEST, "PUT", "/vhosts/new", "").status, 201);
    drop(stalled);
}

#[test]
fn policymakers_cannot_change_what_administrators_limit() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let ann = r#"{"password": "ann", "tags": "policymaker"}"#;
    assert_eq!(call(api, GUEST, "PUT", "/users/ann", ann).status, 201);
    let all = r#"{"configure": ".*", "write": ".*", "read": ".*"}"#;
    assert_eq!(
        call(api, GUEST, "PUT", "/permissions/%2F/ann", all).status,
        201
    );
    // `ann:ann` in Base64.
    const ANN: &str = "YW5uOmFubg==";
    let limit = r#"{"value": {"pattern": "", "definition": {"max-length": 1}}}"#;
    let path = "/parameters/operator_policy/%2F/small";
    assert_eq!(call(api, ANN, "PUT", path, limit).status, 401);
    let policy = r#"{"pattern": "^x", "definition": {"max-length": 1}}"#;
    assert_eq!(
        call(api, ANN, "PUT", "/policies/%2F/small", policy).status,
        201
    );
}

#[test]
fn a_virtual_host_can_have_another_default_queue_type() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let quorum = r#"{"default_queue_type": "quorum"}"#;
    assert_eq!(call(api, GUEST, "PUT", "/vhosts/v", quorum).status, 201);
    let durable = r#"{"durable": true}"#;
    assert_eq!(call(api, GUEST, "PUT", "/queues/v/q", durable).status, 201);
    let queue = call(api, GUEST, "GET", "/queues/v/q", "").json();
    assert_eq!(queue["type"], "quorum", "{queue}");
    let unknown = r#"{"default_queue_type": "tape"}"#;
    assert_eq!(call(api, GUEST, "PUT", "/vhosts/w", unknown).status, 400);
}
