//! RabbitMQ's tools in `troika` print what those of RabbitMQ 4.3.6 printed for the same commands.
//!
//! `rabbitmqctl.txt`, `tools.txt` and `peek.txt` were recorded there. After each command they have standard output
//! (`|`), standard error (`!`) and the exit code, if it is not 0. Lines that only explain or advise are ours:
//! no script matches them.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::{Value, json};

use crate::holding_consumer::listener;
use crate::http::{GUEST, call, send};
use crate::server::{OperatorServer, command, free_address, refusal};
use crate::verdict::finding;
use crate::waiting::{accepts, until};
use crate::{control, http};

/// The words of a line; quoted ones can contain blanks.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    for (number, part) in line.split('\'').enumerate() {
        match number % 2 {
            0 => words.extend(part.split_whitespace().map(str::to_owned)),
            _ => words.push(part.to_owned()),
        }
    }
    words
}

/// The first word is the tool.
fn run(dir: &Path, words: &[String]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    let command = command.current_dir(dir).args(words);
    command.env("TROIKA__DATA_DIR", "data").output().unwrap()
}

/// The output in the format of the recording.
fn rendered(output: &Output) -> Vec<String> {
    let lines = |octets: &[u8], mark: &str| -> Vec<String> {
        let text = String::from_utf8(octets.to_vec()).unwrap();
        let lines = text.lines().map(|line| format!("{mark} {line}"));
        lines.map(|line| line.trim_end().to_owned()).collect()
    };
    let mut found = lines(&output.stdout, "|");
    found.extend(lines(&output.stderr, "!"));
    match output.status.code() {
        Some(0) => {}
        code => found.push(format!("exit {}", code.unwrap())),
    }
    found
}

/// The output of a line, in the format of the recording.
pub fn answer_of(dir: &Path, line: &str) -> Vec<String> {
    rendered(&run(dir, &words(line)))
}

/// Exchanges for operators. Which of them a virtual host has depends on plugins.
const OPERATOR_EXCHANGES: &str = "amq.rabbitmq.";

/// The order of rows, and that of fields in JSON, means nothing.
fn sorted(mut lines: Vec<String>) -> Vec<String> {
    lines.retain(|line| !line.contains(OPERATOR_EXCHANGES));
    let normal = |line: String| {
        let json = line.trim_start_matches(['|', ' ', ',']);
        match serde_json::from_str::<Value>(json) {
            Ok(object @ Value::Object(_)) => object.to_string(),
            _ => line,
        }
    };
    let mut lines: Vec<String> = lines.into_iter().map(normal).collect();
    lines.sort();
    lines
}

/// Repeats recorded commands in a directory with a server.
fn repeat(dir: &Path, recorded: &str) {
    let mut differences = String::new();
    for recorded in recorded.split("$ ").skip(1) {
        let (command, expected) = recorded.split_once('\n').unwrap();
        let expected = expected
            .lines()
            .map(|line| line.trim_end().to_owned())
            .collect();
        let found = rendered(&run(dir, &words(command)));
        if sorted(found.clone()) != sorted(expected) {
            differences += &format!("$ {command}\n{}\n", found.join("\n"));
        }
    }
    assert!(differences.is_empty(), "these differ:\n{differences}");
}

#[test]
fn commands_answer_like_those_of_rabbitmq() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let definitions = include_str!("definitions.json");
    fs::write(dir.join("definitions.json"), definitions).unwrap();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    repeat(dir, include_str!("rabbitmqctl.txt"));
    // Not recorded: RabbitMQ hides the password only since 4.4.
    let hidden = r#"$ rabbitmqctl set_global_parameter uv_map '"amqp://ann:secret@shop"'
| Setting global runtime parameter "uv_map" to ""amqp://ann:****@shop"" ..."#;
    repeat(dir, hidden);
    let log = server.log();
    assert!(
        log.contains("uv-a") && !log.contains("sesame"),
        "a password is in the log:\n{log}"
    );
}

/// Those for queues with replicas and for the runtime.
#[test]
fn other_tools_answer_like_those_of_rabbitmq() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("queues.json"), include_str!("queues.json")).unwrap();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    repeat(dir, include_str!("tools.txt"));
}

#[test]
fn a_message_of_a_quorum_queue_is_shown() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = http::start(dir);
    for (name, kind) in [
        ("ops_q", "quorum"),
        ("ops_c", "classic"),
        ("ops_s", "stream"),
    ] {
        control::done(
            dir,
            &format!("queue declare {name} --argument x-queue-type={kind}"),
        );
    }
    let first = json!({
        "message_id": "m1",
        "delivery_mode": 2,
        "headers": { "size": 3, "colour": "red" },
        "content_type": "text/plain",
        "priority": 5,
        "timestamp": 1_700_000_000,
    });
    for (payload, properties) in [("hello", first), ("second", json!({}))] {
        let message = json!({
            "routing_key": "ops_q",
            "payload": payload,
            "payload_encoding": "string",
            "properties": properties,
        });
        let path = "/exchanges/%2F/amq.default/publish";
        http::call(api, http::GUEST, "POST", path, &message.to_string());
    }
    repeat(dir, include_str!("peek.txt"));
    server.process.end();
}

#[test]
fn the_server_can_be_closed_to_clients_and_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &[]);
    let address = server.ready();
    let answer = |line: &str| rendered(&run(dir, &words(line)));
    answer("rabbitmqctl suspend_listeners");
    assert!(!accepts(address));
    let status = answer("rabbitmqctl status");
    assert!(status.contains(&"| Is under maintenance?: true".to_owned()));
    answer("rabbitmqctl resume_listeners");
    assert!(accepts(address));
    // A start script may give its own number.
    for id in [server.process.id(), std::process::id()] {
        let ready = answer(&format!("rabbitmqctl wait --pid {id} --timeout 60"));
        assert!(ready[0].contains("are running"), "{ready:?}");
    }
    let stopped = answer("rabbitmqctl shutdown");
    assert!(
        stopped[2].ends_with("successfully shut down"),
        "{stopped:?}"
    );
    assert!(server.process.wait().success());
}

/// The others are opened, and this one as soon as it is free.
#[test]
fn a_port_that_was_taken_meanwhile_is_opened_later() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let address = free_address();
    let mut server =
        OperatorServer::start(dir, "log", &["--amqp-port", &address.port().to_string()]);
    server.ready();
    let api = listener(dir, "management");
    let ready = || send(api, b"GET /health/ready HTTP/1.0\r\n\r\n").status;
    run(dir, &words("rabbitmqctl suspend_listeners"));
    let other = TcpListener::bind(address).unwrap();
    let resumed = run(dir, &words("rabbitmqctl resume_listeners"));
    let said = String::from_utf8_lossy(&resumed.stderr);
    assert!(
        !resumed.status.success() && said.contains(&address.to_string()),
        "{resumed:?}"
    );
    finding(dir, "port_taken");
    assert_eq!(ready(), 503);
    let port = address.port();
    for check in ["ready-to-serve-clients", &format!("port-listener/{port}")] {
        let reply = call(api, GUEST, "GET", &format!("/health/checks/{check}"), "");
        assert_eq!(reply.status, 503, "{check}");
    }
    let checked = run(
        dir,
        &words(&format!("rabbitmq-diagnostics check_port_listener {port}")),
    );
    assert!(!checked.status.success(), "{checked:?}");
    server.says("the server retries until the port is free");
    drop(other);
    server.process.listens_at(address);
    until("it is ready", || ready() == 200);
    server.process.end();
}

#[test]
fn definitions_of_the_configuration_are_imported_when_they_have_changed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let definitions = include_str!("definitions.json");
    fs::write(dir.join("definitions.json"), definitions).unwrap();
    let config = "[definitions]\nfile = \"definitions.json\"\nskip_if_unchanged = true\n";
    fs::write(dir.join("troika.toml"), config).unwrap();
    let queues = || rendered(&run(dir, &words("rabbitmqctl -s list_queues -p v name")));

    let mut server = OperatorServer::start(dir, "one", &[]);
    server.ready();
    assert_eq!(queues(), ["| q1", "| q2"]);
    run(dir, &words("rabbitmqctl delete_queue -p v q1"));
    server.process.end();

    let mut server = OperatorServer::start(dir, "two", &[]);
    server.ready();
    assert_eq!(queues(), ["| q2"]);
    server.process.end();

    fs::write(dir.join("definitions.json"), format!("{definitions}\n")).unwrap();
    let mut server = OperatorServer::start(dir, "three", &[]);
    server.ready();
    assert_eq!(queues(), ["| q1", "| q2"]);
    server.process.end();

    fs::write(dir.join("definitions.json"), "[").unwrap();
    let refused = refusal(command(dir));
    assert!(
        refused.contains("cannot import definitions.json"),
        "{refused}"
    );
}
