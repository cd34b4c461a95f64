//! Neither a stranger nor a user can use up what all clients share.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::control::{done, json};
use crate::http::{GUEST, call, send, start};
use crate::relay::client::{START, SteppingClient};
use crate::server::{OperatorProcess, command};
use crate::waiting::dial;

#[test]
fn unfinished_bodies_block_no_change() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let user = r#"{"password": "p", "tags": ["management"]}"#;
    assert_eq!(call(api, GUEST, "PUT", "/users/m", user).status, 201);
    let rights = r#"{"configure": "", "write": "", "read": ""}"#;
    assert_eq!(
        call(api, GUEST, "PUT", "/permissions/%2F/m", rights).status,
        201
    );
    let head = |bytes: u64| {
        format!(
            "PUT /api/queues/%2F/x HTTP/1.1\r\nAuthorization: Basic bTpw\r\nContent-Length: {bytes}\r\n\r\n"
        )
    };
    assert_eq!(send(api, head(1_000_000_000).as_bytes()).status, 400);
    let begin = |bytes| {
        let mut client = dial(api);
        client.write_all(head(bytes).as_bytes()).unwrap();
        client
    };
    let slow: Vec<_> = [100, 1_000_000].repeat(12).into_iter().map(begin).collect();
    for vhost in ["/vhosts/a", "/vhosts/b", "/vhosts/c"] {
        assert_eq!(call(api, GUEST, "PUT", vhost, "{}").status, 201);
    }
    for client in slow {
        client.set_nonblocking(true).unwrap();
        assert!(client.peek(&mut [0]).is_err(), "it still waits");
    }
}

/// A server that may open 300 files, and the address after `NAME=` in its ready line.
fn start_with_few_files(dir: &Path) -> (OperatorProcess, impl Fn(&str) -> SocketAddr + use<>) {
    let serve = command(dir);
    let (output, writer) = std::io::pipe().unwrap();
    let mut limited = Command::new("sh");
    limited
        .args(["-c", "ulimit -n 300 && exec \"$@\"", "sh"])
        .arg(serve.get_program());
    limited.args(serve.get_args()).current_dir(dir);
    limited.envs(
        serve
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    let log = dir.join("log");
    limited
        .stdin(Stdio::null())
        .stdout(writer)
        .stderr(File::create(&log).unwrap());
    let server = OperatorProcess::start(&mut limited);
    drop(limited);
    let ready = BufReader::new(output).lines().next().unwrap().unwrap();
    let address = move |name: &str| -> SocketAddr {
        let found = ready.split(' ').find_map(|word| word.strip_prefix(name));
        found.unwrap().parse().unwrap()
    };
    (server, address)
}

#[test]
fn subscribers_over_http_leave_the_files_of_the_store() {
    let dir = tempfile::tempdir().unwrap();
    let (server, address) = start_with_few_files(dir.path());
    // Each subscriber has both ends of its connection in the server.
    let subscribe = |number| {
        let request = format!(
            "GET /api/message/news?clientId={number}&readTimeout=0 HTTP/1.1\r\nConnection: close\r\n\
             Authorization: Basic {GUEST}\r\n\r\n"
        );
        send(address("activemq_api="), request.as_bytes()).status
    };
    let subscribed = (0..150)
        .take_while(|number| subscribe(*number) == 204)
        .count();
    let files = std::fs::read_dir(format!("/proc/{}/fd", server.id()))
        .unwrap()
        .count();
    assert!(
        subscribed > 10 && files < 170,
        "{subscribed} subscribers, {files} files"
    );
}

#[test]
fn idle_connections_stop_neither_the_store_nor_a_probe() {
    let dir = tempfile::tempdir().unwrap();
    let (mut server, address) = start_with_few_files(dir.path());
    let ports = ["amqp=", "metrics=", "management="]
        .map(&address)
        .repeat(110);
    let _idle: Vec<_> = ports.iter().map(|at| dial(*at)).collect();
    let api = address("management=");
    assert_eq!(call(api, GUEST, "PUT", "/vhosts/v", "{}").status, 201);
    let probe = b"GET /health/live HTTP/1.1\r\nConnection: close\r\n\r\n";
    assert_eq!(send(api, probe).status, 200);
    server.end();
    let log = std::fs::read_to_string(dir.path().join("log")).unwrap();
    assert!(log.contains("the process may open 300 files"), "{log}");
}

#[test]
fn clients_that_use_all_open_files_leave_a_connection_to_operators() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, address) = start_with_few_files(dir.path());
    let log_in = |_| {
        let mut client = SteppingClient::greet(dial(address("amqp=")));
        let logged_in = client.log_in(crate::relay::client::GUEST, 0);
        logged_in.ok().map(|()| client)
    };
    let clients = Vec::from_iter((0..300).map_while(log_in));
    assert!((10..140).contains(&clients.len()), "{}", clients.len());
    let declared = call(address("management="), GUEST, "PUT", "/queues/%2F/q", "{}");
    assert_eq!(declared.status, 201, "{}", declared.body);
    let mut refused = SteppingClient::greet(dial(address("amqp=")));
    assert!(refused.wait_for(START).is_err());
}

#[test]
fn the_changes_of_others_outlast_a_busy_user_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    done(dir, r#"policy set limit ^orders {"max-length":1}"#);
    // Together, they are larger than a user's share.
    let policy = format!(
        r#"{{"pattern": "{}", "definition": {{"max-length": 1}}}}"#,
        "x".repeat(4000)
    );
    for number in 0..80 {
        let path = format!("/policies/%2F/busy-{number}");
        assert_eq!(call(api, GUEST, "PUT", &path, &policy).status, 201);
    }
    let before = json(dir, "changes --name limit").to_string();
    assert!(before.contains("set policy"), "{before}");
    assert!(
        !json(dir, "changes --name busy-0")
            .to_string()
            .contains("set policy")
    );
    server.process.end();
    let _server = start(dir);
    assert_eq!(json(dir, "changes --name limit").to_string(), before);
    assert!(done(dir, "changes --name busy-79").contains("set policy"));
}
