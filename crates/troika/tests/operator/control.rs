//! `troika status`, `list`, `queue` and `connection` against a running server.

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};

use crate::server::{OperatorProcess, OperatorServer};
use crate::waiting::Polling;

/// Runs a command for the server in this directory.
pub fn troika(dir: &Path, words: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    let command = command.current_dir(dir).args(words.split(' '));
    command.args(["--data-dir", "data"]).output().unwrap()
}

/// Expects success; returns the output.
pub fn done(dir: &Path, words: &str) -> String {
    let output = troika(dir, words);
    assert!(output.status.success(), "{words}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Expects success; returns the warnings.
pub fn warnings(dir: &Path, words: &str) -> String {
    let output = troika(dir, words);
    assert!(output.status.success(), "{words}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

pub fn json(dir: &Path, words: &str) -> Value {
    serde_json::from_str(&done(dir, &format!("{words} --json"))).unwrap()
}

/// Expects this exit code; returns the error message.
pub fn fails(dir: &Path, words: &str, exit_code: i32) -> String {
    let output = troika(dir, words);
    assert_eq!(output.status.code(), Some(exit_code), "{words}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// The values of these fields.
pub fn fields(row: &Value, names: &str) -> Vec<Value> {
    names.split(' ').map(|name| row[name].clone()).collect()
}

pub fn bench(port: u16, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.args(["bench", "amqp", "--quiet", "--port", &port.to_string()]);
    command.args(words.split(' ')).stdout(Stdio::null());
    command
}

/// Whatever is asked of a server that does not run, the answer is the command that starts it.
#[test]
fn a_command_without_a_server_says_how_to_start_it() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let refused = |words: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        let command = command.current_dir(dir).args(words.split(' '));
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(3), "{words}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    for words in [
        "--data-dir shop queue list",
        "queue list --data-dir shop",
        "--data-dir shop",
        "backup copy --data-dir shop",
    ] {
        let text = refused(words);
        assert!(text.contains("/shop, which does not exist; "), "{text}");
        assert!(text.contains("`troika serve --data-dir shop`"), "{text}");
    }
    fs::create_dir(dir.join("shop")).unwrap();
    fs::write(dir.join("shop.toml"), "data_dir = \"shop\"\n").unwrap();
    let text = refused("--config shop.toml queue list");
    assert!(
        text.contains("/shop; `troika serve --config shop.toml`"),
        "{text}"
    );
}

#[test]
fn a_running_server_says_what_it_has_done() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let absent = fails(dir, "status", 3);
    assert!(absent.contains("no server is running in"), "{absent}");
    let mut server = OperatorServer::start(dir, "log", &[]);
    let port = server.ready().port();
    let status = json(dir, "status");
    assert_eq!(status["process"], server.process.id());
    assert_eq!(
        fields(&status, "queues memory_alarm"),
        [json!(0), json!(false)]
    );
    assert!(done(dir, "status").contains("is running: process"));

    for words in [
        "--messages 100 --queue orders --keep --auto-ack",
        "--fill 7 --queue letters --keep",
    ] {
        assert!(bench(port, words).status().unwrap().success());
    }
    let queues = json(dir, "list queues --sort -published");
    let names = "name published delivered acknowledged ready consumers";
    assert_eq!(
        fields(&queues[0], names),
        [
            json!("orders"),
            json!(100),
            json!(100),
            json!(100),
            json!(0),
            json!(0)
        ]
    );
    assert_eq!(
        fields(&queues[1], names),
        [
            json!("letters"),
            json!(7),
            json!(0),
            json!(0),
            json!(7),
            json!(0)
        ]
    );
    let amqp = &json(dir, "status")["protocols"][0];
    assert_eq!(
        fields(amqp, "name published delivered acknowledged"),
        [json!("AMQP"), json!(107), json!(100), json!(100)]
    );
    let orders = json(dir, "queue show orders");
    assert_eq!(orders["queue"], queues[0]);
    assert_eq!(
        fields(&orders, "bindings consumers"),
        [json!([]), json!([])]
    );
    let shown = done(dir, "queue show orders");
    assert!(shown.contains("\npublished: 100\n"), "{shown}");
    assert!(fails(dir, "queue show order", 1).contains("no queue \"order\""));
    let table = done(dir, "list queues --name lett");
    assert!(
        table.contains("letters") && !table.contains("orders"),
        "{table}"
    );
    assert!(table.starts_with("name "), "{table}");
    assert!(table.ends_with("\n\n1 queue\n"), "{table}");
    assert_eq!(done(dir, "list queues --name cows"), "0 queues\n");

    done(dir, "queue create archive");
    let refused = fails(dir, "queue declare amq.archive", 1);
    assert!(refused.contains("reserved"), "{refused}");
    let refused = fails(dir, "queue delete archives", 1);
    assert!(refused.contains("no queue \"archives\""), "{refused}");
    assert_eq!(
        done(dir, "queue move letters archive"),
        "moved messages: 7\n"
    );
    let refused = fails(dir, "queue delete archive --if-empty", 1);
    assert!(
        refused.contains("queue \"archive\" is not empty"),
        "{refused}"
    );
    assert_eq!(done(dir, "queue purge archive"), "removed messages: 7\n");
    assert_eq!(
        done(dir, "queue delete archive --if-empty"),
        "deleted messages: 0\n"
    );
    assert!(fails(dir, "queue purge archive", 1).contains("no queue \"archive\""));

    let stream = "--fill 3 --queue story --keep --argument x-queue-type=stream";
    assert!(bench(port, stream).status().unwrap().success());
    for words in ["queue purge story", "queue move story orders"] {
        assert!(fails(dir, words, 1).contains("\"story\" is a stream"));
    }
    assert_eq!(done(dir, "queue delete story"), "deleted messages: 3\n");
    assert!(fails(dir, "list queues --sort size", 2).contains("no field \"size\""));
    fails(dir, "list cows", 2);

    // The socket that a killed server leaves.
    server.process.kill();
    fails(dir, "list queues", 3);
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    let letters = &json(dir, "list queues --name letters")[0];
    assert_eq!(fields(letters, "ready published"), [json!(0), json!(0)]);
    server.process.end();
    fails(dir, "status", 3);
}

#[test]
fn an_operator_declares_exchanges_and_topics() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    let refused = |words: &str, text: &str| {
        let said = fails(dir, words, 1);
        assert_eq!(said, format!("troika: {text}\n"), "{words}");
    };

    let declare = "exchange declare events --type topic --auto-delete --alternate lost";
    done(dir, declare);
    done(dir, declare);
    let events = json(dir, "exchange show events");
    assert_eq!(
        fields(&events["exchange"], "type durable auto_delete internal"),
        [json!("topic"), json!(true), json!(true), json!(false)]
    );
    refused(
        "exchange declare events --type fanout",
        "exchange or topic \"events\" already exists: type is topic, not fanout",
    );
    refused(
        "exchange declare events --type topic",
        "exchange or topic \"events\" already exists: auto-delete is true, not false",
    );
    refused(
        "exchange declare amq.events --type topic",
        "the name \"amq.events\" is reserved for the broker",
    );
    refused(
        "exchange delete amq.topic",
        "exchange or topic \"amq.topic\" belongs to the broker",
    );
    fails(dir, "exchange declare events --type cow", 2);
    let delayed = "exchange declare later --type x-delayed-message";
    refused(
        delayed,
        "Invalid argument, 'x-delayed-type' must be an existing exchange type",
    );
    let later = json(dir, &format!("{delayed} --argument x-delayed-type=direct"));
    assert_eq!(later["type"], "x-delayed-message");
    done(dir, "queue declare jobs");
    done(dir, "binding add later jobs --key k");
    for _ in 0..2 {
        done(dir, "send later k --body x -H x-delay=86400000");
    }
    refused(
        "exchange delete later",
        "exchange \"later\" holds 2 delayed messages, which would be lost; --discard-delayed \
         deletes it with them",
    );
    assert_eq!(
        done(dir, "exchange delete later --discard-delayed"),
        "discarded messages: 2\n"
    );
    let changes = json(dir, "changes --name later");
    assert_eq!(changes.as_array().unwrap().last().unwrap()["messages"], 2);
    server.says("exchange \"later\" was deleted with 2 delayed messages");
    done(dir, "queue delete jobs");

    done(dir, "topic declare orders");
    done(dir, "topic declare orders --queues 3");
    done(dir, "topic declare orders");
    assert_eq!(json(dir, "topic show orders")["topic"]["queues"], 3);
    // The command sends to the queue with number 1.
    for _ in 0..2 {
        done(dir, "send orders --body x");
    }
    let hiding = "topic declare orders --queues 1";
    let said = fails(dir, hiding, 1);
    assert!(
        said.contains("has 2 messages in the queues from number 1 on"),
        "{said}"
    );
    assert_eq!(json(dir, "topic show orders")["topic"]["queues"], 3);
    let hidden = json(dir, &format!("{hiding} --hide-messages"));
    assert_eq!(fields(&hidden, "queues hidden_messages"), [1, 2]);
    let policy = r#"policy set short ^ord {"max-length":5}"#;
    done(dir, &format!("{policy} --priority 7 --apply-to queues"));
    let changed = json(dir, policy);
    assert_eq!(
        fields(&changed, "priority apply-to"),
        [json!(7), json!("queues")]
    );
    done(dir, "policy delete short");
    refused(
        "topic declare orders --queues 0",
        "a topic has 1 to 16384 queues, not 0",
    );
    refused(
        "topic declare events",
        "the name \"events\" is taken by another kind of exchange or topic",
    );
    refused(
        "exchange delete orders",
        "no exchange \"orders\"; `troika list exchanges` shows all",
    );
    refused(
        "topic delete events",
        "no topic \"events\"; `troika list topics` shows all",
    );
    refused(
        "topic delete TBW102",
        "no topic \"TBW102\"; `troika list topics` shows all",
    );

    for list in ["queues", "exchanges", "topics", "bindings", "groups"] {
        let count = json(dir, &format!("list {list}")).as_array().unwrap().len();
        assert_eq!(json(dir, "status")[list], count, "{list}");
    }
    done(dir, "exchange delete events --if-unused");
    done(dir, "topic delete orders --if-unused");
    refused(
        "topic delete orders",
        "no topic \"orders\"; `troika list topics` shows all",
    );
    server.process.end();
}

#[test]
fn refusals_say_what_is_wrong() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    let long = "q".repeat(256);
    let refused = fails(dir, &format!("queue declare {long}"), 1);
    assert_eq!(refused, "troika: the name is longer than 255 bytes\n");
    server.process.end();

    std::fs::write(dir.join("file"), "").unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    let output = command
        .current_dir(dir)
        .args(["status", "--data-dir", "file"]);
    let output = output.output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    let refused = String::from_utf8(output.stderr).unwrap();
    assert!(refused.ends_with("/file is not a directory\n"), "{refused}");
}

#[test]
fn an_operator_finds_a_client_and_closes_its_connection() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &[]);
    let port = server.ready().port();
    let mut client = bench(port, "--rate 100 --time 600 --queue live --prefetch 5");
    let mut client = OperatorProcess::start(client.stderr(Stdio::null()));
    let polling = Polling::start();
    let consumer = loop {
        let consumers = json(dir, "list consumers");
        if consumers[0]["acknowledged"].as_u64() > Some(0) {
            break consumers[0].clone();
        }
        assert!(polling.pause(), "nothing consumed: {consumers}");
    };
    assert_eq!(
        fields(&consumer, "protocol queues prefetch acknowledges"),
        [json!("AMQP"), json!(["live"]), json!(5), json!(true)]
    );
    let connections = json(dir, "list connections --sort consumers");
    let last = connections.as_array().unwrap().last().unwrap();
    let id = last["id"].as_str().unwrap();
    assert_eq!(consumer["connection"], id);
    assert_eq!(
        fields(last, "protocol user state channels consumers"),
        [
            json!("AMQP"),
            json!("guest"),
            json!("running"),
            json!(1),
            json!(1)
        ]
    );
    let details = json(dir, &format!("connection show {id}"));
    assert_eq!(
        fields(&details["connection"], "id user"),
        [json!(id), json!("guest")]
    );
    assert_eq!(details["consumers"][0]["name"], consumer["name"]);
    assert_eq!(details["channels"][0]["prefetch"], 5);
    let queue = json(dir, "queue show live");
    assert_eq!(queue["consumers"][0]["name"], consumer["name"]);
    assert!(done(dir, "queue show live").contains("\nconsumers: 1\n"));
    let channels = json(dir, "list channels");
    assert_eq!(
        channels.as_array().unwrap().len(),
        connections.as_array().unwrap().len()
    );

    // A busy machine may not send for a second.
    while json(dir, "list connections --rates --sort=-published")[0]["published"] == 0 {
        assert!(polling.pause(), "nothing is published");
    }
    let rates = done(dir, "list queues --rates --name live");
    assert!(rates.starts_with("name  ready  growth  "), "{rates}");

    done(dir, &format!("connection close {id} --reason maintenance"));
    assert!(!client.wait().success(), "it has lost its connection");
    server.says("reason=\"CONNECTION_FORCED - maintenance\"");
    let unknown = fails(dir, &format!("connection close {id}"), 1);
    assert!(unknown.contains("no connection"), "{unknown}");
    done(dir, "trace on");
    done(dir, "trace off");
    server.process.end();
}

#[test]
fn virtual_hosts_are_created_limited_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let configured = "[listeners]\nopenwire_vhost = \"jms\"\n\
                      [[vhosts]]\nname = \"billing\"\nmax_queues = 1\nprotected = true\n";
    std::fs::write(dir.join("troika.toml"), configured).unwrap();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    done(dir, "vhost add short-lived --description=test --tags=a,b");
    let vhosts = json(dir, "list vhosts");
    let names = vhosts.as_array().unwrap().iter().map(|row| &row["name"]);
    assert!(names.eq(["/", "billing", "jms", "short-lived"]));
    assert_eq!(
        fields(&vhosts[3], "description tags max_queues"),
        [json!("test"), json!(["a", "b"]), json!(null)]
    );

    for vhost in ["/", "billing", "short-lived"] {
        done(dir, &format!("queue declare orders --vhost {vhost}"));
    }
    let refused = fails(dir, "queue declare more --vhost billing", 1);
    assert!(refused.contains("limited to 1 queues"), "{refused}");
    done(dir, "vhost add billing --max-queues=-1");
    done(dir, "queue declare more --vhost billing");
    let queues = json(dir, "list queues --vhost billing");
    assert_eq!(queues.as_array().unwrap().len(), 2);
    assert!(fails(dir, "queue show more", 1).contains("no queue \"more\""));
    done(dir, "queue show more --vhost billing");

    for (name, reason) in [
        ("/", "the default virtual host cannot be deleted"),
        ("billing", "is protected from deletion"),
        ("jms", "OpenWire clients work there"),
        ("none", "no virtual host \"none\""),
    ] {
        let refused = fails(dir, &format!("vhost delete {name}"), 1);
        assert!(refused.contains(reason), "{refused}");
    }
    done(dir, "vhost delete short-lived");
    fails(dir, "list queues --vhost short-lived", 1);
    server.process.kill();

    // The configuration no longer names them: they stay, with their queues.
    std::fs::write(dir.join("troika.toml"), "").unwrap();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    done(dir, "vhost delete jms");
    let vhosts = json(dir, "list vhosts");
    let queues = vhosts.as_array().unwrap().iter();
    let queues: Vec<_> = queues.map(|row| fields(row, "name queues")).collect();
    assert_eq!(
        queues,
        [[json!("/"), json!(1)], [json!("billing"), json!(2)]]
    );
    server.process.end();
}
