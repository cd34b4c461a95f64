//! The live tail shows messages as they arrive, as far as the user may read them, and consumes nothing.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::access::{add_user, password};
use crate::control::{done, fails};
use crate::http::{GUEST, Reply, call, start};
use crate::messages::{declare, ids, publish, ready, reject};
use crate::server::OperatorProcess;
use crate::waiting::until;

/// A command that waits for messages, with its output in a file.
pub struct WaitingCommand(pub OperatorProcess, std::path::PathBuf);

impl WaitingCommand {
    /// Returns when the command says that it waits.
    pub fn start(dir: &Path, name: &str, words: &str) -> WaitingCommand {
        let (output, notes) = (dir.join(name), dir.join(format!("{name}.notes")));
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command
            .current_dir(dir)
            .args(words.split(' '))
            .args(["--data-dir", "data"]);
        command.stdout(File::create(&output).unwrap());
        let process = OperatorProcess::start(command.stderr(File::create(&notes).unwrap()));
        let said = || fs::read_to_string(&notes).unwrap();
        until("it says something", || said().ends_with('\n'));
        assert!(said().contains("waiting for"), "{words}: {}", said());
        WaitingCommand(process, output)
    }

    pub fn output(mut self) -> String {
        assert!(self.0.wait().success());
        fs::read_to_string(&self.1).unwrap()
    }

    /// Expects the exit code 1; returns what it has said.
    pub fn failure(mut self) -> String {
        assert_eq!(self.0.wait().code(), Some(1));
        fs::read_to_string(self.1.with_extension("notes")).unwrap()
    }
}

fn read(api: SocketAddr, login: &str, source: &str, query: &str) -> Reply {
    call(
        api,
        login,
        "GET",
        &format!("/troika/tail/%2F/{source}?{query}"),
        "",
    )
}

/// Returns the query that continues the tail.
fn begin(api: SocketAddr, login: &str, source: &str, query: &str) -> String {
    let begun = read(api, login, source, query);
    assert_eq!(begun.json()["progress"]["is_new"], true, "{}", begun.body);
    format!("tail={}&{query}", begun.json()["progress"]["tail"])
}

#[test]
fn the_command_shows_what_arrives_and_leaves_it_there() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    done(dir, "binding add amq.topic archive --key #");
    done(dir, "topic declare prices");
    let tails = [
        ("orders --text m2", "body of m2"),
        ("events order.paid", "body of m2"),
        ("mqtt://rooms/+", "warm"),
        ("topic://rooms.>", "warm"),
        ("prices", "5"),
    ];
    let tails = tails.map(|(words, body)| {
        let name = words.replace(|c: char| !c.is_alphanumeric(), "_");
        (
            WaitingCommand::start(dir, &name, &format!("tail {words} -n 1 --json")),
            body,
        )
    });
    publish(api, "order.created", "m1");
    publish(api, "order.paid", "m2");
    done(dir, "send mqtt://cellar/1 --body cold");
    done(dir, "send mqtt://rooms/1 --qos 0 --body warm");
    done(dir, "send prices --body 5");
    for (tail, body) in tails {
        let row: Value = serde_json::from_str(&tail.output()).unwrap();
        assert_eq!(row["payload"], body);
    }
    assert_eq!(ready(dir, "orders"), 2);
    fails(dir, "tail nowhere", 1);
    fails(dir, "tail mqtt://a/#/b", 2);
    fails(dir, "tail queue://orders key", 2);
    server.process.end();
}

#[test]
fn a_tail_has_consumed_messages_once_and_counts_those_that_it_skips() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    let query = begin(api, GUEST, "orders", "limit=2");
    for id in ["m1", "m2", "m3"] {
        publish(api, "order.created", id);
    }
    reject(api);
    assert_eq!(ready(dir, "orders"), 0);
    let found = read(api, GUEST, "orders", &query).json();
    assert_eq!(ids(&found["messages"]), ["m2", "m3"]);
    assert_eq!(found["progress"]["skipped"], 1);
    assert_eq!(
        read(api, GUEST, "orders", &query).json()["messages"],
        json!([])
    );
    server.process.end();
}

#[test]
fn a_tail_needs_the_right_to_read_at_each_request() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    done(dir, "binding add events archive --key #");
    add_user(dir, ("ann", "management", ""));
    done(dir, "permission set ann ^$ ^$ ^(archive|amq.topic)$");
    let ann = BASE64.encode(format!("ann:{}", password("ann")));
    let keys = r#"{"exchange":"amq.topic","write":"","read":"^own"}"#;
    assert!(call(api, GUEST, "PUT", "/topic-permissions/%2F/ann", keys).status < 300);
    for (source, query) in [
        ("orders", ""),
        ("events", ""),
        ("amq.topic", "key=own.%23"),
        ("amq.topic", "key=other"),
    ] {
        assert_eq!(
            read(api, &ann, source, query).status,
            401,
            "{source} {query}"
        );
    }
    let (own, foreign) = (
        begin(api, &ann, "archive", ""),
        begin(api, GUEST, "archive", ""),
    );
    publish(api, "order.created", "m1");
    let found = read(api, &ann, "archive", &own).json();
    assert_eq!(found["messages"][0]["queues"], json!(["archive"]));
    // The number of another user's tail begins a new one.
    let found = read(api, &ann, "archive", &foreign).json();
    assert_eq!(
        (&found["messages"], &found["progress"]["is_new"]),
        (&json!([]), &json!(true))
    );
    done(dir, "permission set ann ^$ ^$ ^$");
    assert_eq!(read(api, &ann, "archive", &own).status, 401);
    server.process.end();
}

#[test]
fn the_tail_of_an_exchange_shows_what_other_exchanges_pass_on() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let exchange = |name, arguments| json!({"name": name, "type": "topic", "arguments": arguments});
    let binding = |source, kind, destination, key| json!({"source": source, "destination_type": kind, "destination": destination, "routing_key": key});
    let definitions = json!({
        "queues": [{"name": "all", "durable": true}],
        "exchanges": [
            exchange("events", json!({"alternate-exchange": "rest"})),
            exchange("paid", json!({})),
            exchange("rest", json!({})),
        ],
        "bindings": [
            binding("events", "exchange", "paid", "order.paid"),
            binding("events", "queue", "all", "order.*"),
            binding("paid", "queue", "all", "#"),
            binding("rest", "queue", "all", "#"),
        ],
    });
    let imported = call(
        api,
        GUEST,
        "POST",
        "/definitions/%2F",
        &definitions.to_string(),
    );
    assert_eq!(imported.status, 204, "{}", imported.body);
    let tails = [("paid", "m2"), ("rest", "m3")];
    let tails = tails.map(|(name, id)| (name, id, begin(api, GUEST, name, "")));
    for (key, id) in [
        ("order.created", "m1"),
        ("order.paid", "m2"),
        ("other", "m3"),
    ] {
        publish(api, key, id);
    }
    for (name, id, query) in tails {
        assert_eq!(
            ids(&read(api, GUEST, name, &query).json()["messages"]),
            [id]
        );
    }
}
