//! Commands about messages: where one would go, and where one is.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Value, json};

use crate::control::{done, fails, fields, json as shown};
use crate::http::{GUEST, call, start};
use crate::server::{OperatorServer, free_address};

/// A queue whose dead letters go to `dead`, and which gets `order.*` from the exchange `events`.
pub fn declare(dir: &Path) {
    for queue in ["dead", "archive"] {
        done(dir, &format!("queue declare {queue}"));
    }
    done(
        dir,
        "queue declare orders --argument x-dead-letter-exchange= \
         --argument x-dead-letter-routing-key=dead --argument x-max-length=100",
    );
    done(dir, "exchange declare events --type topic");
    done(dir, "binding add events orders --key order.*");
}

pub fn publish(api: SocketAddr, key: &str, id: &str) {
    publish_body(api, key, id, &format!("body of {id}"));
}

fn publish_body(api: SocketAddr, key: &str, id: &str, body: &str) {
    let message = json!({
        "routing_key": key,
        "payload": body,
        "payload_encoding": "string",
        "properties": { "message_id": id, "delivery_mode": 2, "headers": { "size": 3 } },
    });
    let path = "/exchanges/%2F/events/publish";
    let sent = call(api, GUEST, "POST", path, &message.to_string());
    assert_eq!(sent.json()["routed"], true, "{}", sent.body);
}

/// Rejects all messages of `orders`.
pub fn reject(api: SocketAddr) {
    reject_from(api, "orders");
}

pub fn reject_from(api: SocketAddr, queue: &str) {
    let get = r#"{"ackmode": "reject_requeue_false", "count": 100, "encoding": "auto"}"#;
    let got = call(api, GUEST, "POST", &format!("/queues/%2F/{queue}/get"), get);
    assert_eq!(got.status, 200, "{}", got.body);
}

pub fn ready(dir: &Path, queue: &str) -> Value {
    shown(dir, &format!("queue show {queue}"))["queue"]["ready"].clone()
}

pub fn ids(messages: &Value) -> Vec<&str> {
    let messages = messages.as_array().unwrap().iter();
    let ids = messages.map(|message| message["properties"]["message_id"].as_str().unwrap());
    ids.collect()
}

#[test]
fn a_move_warns_of_queues_that_the_server_deletes() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    done(dir, "queue declare lasting");
    done(dir, "queue declare other");
    let temporary = r#"{"durable": false}"#;
    let declared = call(api, GUEST, "PUT", "/queues/%2F/temporary", temporary);
    assert_eq!(declared.status, 201, "{}", declared.body);
    for body in ["a", "b", "c"] {
        done(dir, &format!("send queue://lasting --body {body}"));
    }
    let run = |words: &str| {
        let mut troika = std::process::Command::new(env!("CARGO_BIN_EXE_troika"));
        let troika = troika.current_dir(dir).args(words.split(' '));
        let output = troika.args(["--data-dir", "data"]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    assert_eq!(
        run("queue move lasting other --limit 1"),
        "moved messages: 1\n"
    );
    assert_eq!(
        run("queue move lasting temporary --limit 1"),
        "moved messages: 1\ntroika: warning: queue temporary is deleted when the server restarts, \
         and with it 1 persistent message\n"
    );
    let auto_delete = r#"{"durable": true, "auto_delete": true}"#;
    assert_eq!(
        call(api, GUEST, "PUT", "/queues/%2F/fleeting", auto_delete).status,
        201
    );
    assert_eq!(
        run("queue move other fleeting"),
        "moved messages: 1\ntroika: warning: queue fleeting is deleted when its last consumer \
         ends, and with it 1 message\n"
    );
    let path = "/troika/messages/%2F/lasting/move";
    let moved = call(
        api,
        GUEST,
        "POST",
        path,
        r#"{"to": "temporary", "all": true}"#,
    );
    let lost = json!([{ "queue": "temporary", "end": "restart", "messages": 1 }]);
    assert_eq!(moved.json()["temporary_targets"], lost, "{}", moved.body);
    // There, they would be lost, too.
    let path = "/troika/messages/%2F/temporary/move";
    assert_eq!(
        call(api, GUEST, "PUT", "/queues/%2F/brief", temporary).status,
        201
    );
    let moved = call(api, GUEST, "POST", path, r#"{"to": "brief", "all": true}"#);
    assert_eq!(
        moved.json()["temporary_targets"],
        json!([]),
        "{}",
        moved.body
    );
    server.process.end();
}

#[test]
fn a_message_is_found_wherever_it_is() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    done(dir, "binding add events archive --key #");
    publish(api, "order.created", "a");
    publish(api, "invoice.created", "b");
    reject(api);
    let found = shown(dir, "trace --id a");
    let places: Vec<_> = (0..2).map(|at| fields(&found[at], "queue state")).collect();
    assert_eq!(
        json!(places),
        json!([["archive", "ready"], ["dead", "ready"]])
    );
    assert_eq!(ids(&shown(dir, "trace --key invoice.created")), ["b"]);
    assert_eq!(
        ids(&shown(dir, "trace --selector size>2 --until 1h")),
        [""; 0]
    );
    let nothing = done(dir, "trace --id c");
    assert!(
        nothing.contains("none of 3 stored messages matches"),
        "{nothing}"
    );
    let unclear = fails(dir, "trace", 2);
    assert!(unclear.contains("which message?"), "{unclear}");
    server.process.end();
}

/// The first messages are small, so many are read at once. Then reading pauses again and again.
#[test]
fn large_messages_behind_small_ones_are_read() {
    const SMALL: usize = 70;
    const LARGE: usize = 40;
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    done(dir, "binding add events archive --key #");
    let names: Vec<String> = (0..SMALL + LARGE)
        .map(|number| number.to_string())
        .collect();
    let body = "x".repeat(500_000);
    for (number, id) in names.iter().enumerate() {
        let body = if number < SMALL {
            "small"
        } else {
            body.as_str()
        };
        publish_body(api, "large", id, body);
    }
    let messages = shown(dir, "queue peek archive --limit 1000");
    assert_eq!(ids(&messages), names);
    assert_eq!(messages[SMALL]["payload_bytes"], 500_000);
    server.process.end();
}

#[test]
fn an_explanation_says_why_a_message_does_not_arrive() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    declare(dir);
    let text = done(dir, "explain events order.created");
    for line in [
        "the message goes to 1 queue\n",
        "\nexchange events (topic)\n  to queue orders by key order.*\n",
        "\nqueue orders: 0 messages waiting, 0 consumers\n  has no consumer: the message waits\n",
    ] {
        assert!(text.contains(line), "{line:?} is not in {text}");
    }
    done(dir, "send events order.created --body hello -H size=3");
    assert_eq!(ready(dir, "orders"), 1);
    let unroutable = fails(dir, "send events order --body hello", 1);
    assert!(
        unroutable.contains("`troika explain` says why"),
        "{unroutable}"
    );
    done(dir, "queue purge orders");
    let text = done(dir, "explain events order --expect orders");
    assert!(text.starts_with("the message reaches no queue"), "{text}");
    let line = "  binding of events with key \"order.*\": the key does not match\n";
    assert!(text.ends_with(line), "{text}");
    let text = done(dir, "explain events order --expect dead");
    assert!(text.contains("no exchange has a binding to it"), "{text}");
    assert!(done(dir, "explain queue://orders").contains("the default exchange"));
    done(
        dir,
        "queue declare full --argument x-max-length=0 --argument x-overflow=reject-publish",
    );
    let text = done(dir, "explain queue://full");
    assert!(text.starts_with("no queue stores the message"), "{text}");
    let text = done(dir, "explain queue://orders -H size=3 --selector size>3");
    assert!(text.contains("the selector does not match"), "{text}");

    done(dir, "user add ann --password ann");
    done(dir, "permission set ann x events x");
    let permitted = shown(dir, "explain events order.created --user ann");
    assert_eq!(permitted["refused"], json!([]));
    let refused = done(dir, "explain queue://orders --user ann");
    let line = "the message is refused: user \"ann\" may not write to \"amq.default\"";
    assert!(refused.starts_with(line), "{refused}");
    fails(dir, "explain events --user bob", 1);
    assert_eq!(
        done(dir, "explain orders"),
        done(dir, "explain queue://orders")
    );
    let missing = fails(dir, "explain orders key", 1);
    assert!(
        missing.contains("there is a queue, queue://orders"),
        "{missing}"
    );
    assert_eq!(done(dir, "send orders --body hi"), "sent to queue orders\n");
    assert_eq!(done(dir, "receive orders").trim_end(), "hi");
    assert!(fails(dir, "send order --body hi", 1).contains("no such queue"));
    // The exchange of that name is meant, and has no binding for an empty key.
    done(dir, "queue declare events");
    fails(dir, "send events --body hi", 1);
    assert_eq!(ready(dir, "events"), 0);
    server.process.end();
}

/// The API asks for the same permissions as AMQP does.
#[test]
fn the_api_answers_the_same_questions() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    publish(api, "order.created", "a");
    reject(api);
    let get = |path: &str| call(api, GUEST, "GET", path, "").json();
    let post = |path: &str, body: &str| call(api, GUEST, "POST", path, body).json();
    let question = r#"{"destination": "events", "key": "order.x"}"#;
    let explained = post("/troika/explain/%2F", question);
    assert_eq!(explained["queues"][0]["name"], "orders");
    assert_eq!(get("/troika/dead-letters")[0]["queue"], "dead");
    assert_eq!(
        ids(&get("/troika/messages/%2F/dead?limit=5&key=dead")),
        ["a"]
    );
    assert_eq!(get("/troika/messages?id=a")["messages"][0]["queue"], "dead");
    let diagnosis = get("/troika/diagnosis");
    assert_eq!(diagnosis["findings"][0]["code"], "dead_letters");
    let oldest = diagnosis["findings"][0]["oldest_ms"].as_u64().unwrap();
    assert!(oldest > 1_700_000_000_000, "{diagnosis}");

    done(dir, "user create ann --password ann --tags management");
    done(dir, "permission set ann x x orders");
    // `ann:ann` in Base64.
    let ann = "YW5uOmFubg==";
    let retry = "/troika/dead-letters/%2F/dead/retry";
    for (method, path) in [
        ("GET", "/troika/messages/%2F/dead"),
        ("POST", "/troika/messages/%2F/dead/delete"),
        ("POST", retry),
        ("POST", "/troika/control"),
        ("GET", "/troika/messages?id=a"),
    ] {
        let refused = call(api, ann, method, path, "{}");
        assert_eq!(refused.status, 401, "{method} {path}: {}", refused.body);
    }
    assert_eq!(
        call(api, ann, "GET", "/troika/messages/%2F/orders", "").body,
        "[]"
    );
    // No body, or none that leaves any message out, does not mean all.
    let delete = "/troika/messages/%2F/orders/delete";
    let to = r#"{"to": "archive"}"#;
    let blank = r#"{"selection": {"text": "", "selector": " ", "id": null}}"#;
    for (path, body) in [
        (retry, "{}"),
        (delete, ""),
        (delete, blank),
        ("/troika/messages/%2F/orders/move", to),
    ] {
        let refused = call(api, GUEST, "POST", path, body);
        assert_eq!(refused.status, 400, "{path}: {}", refused.body);
        assert!(refused.body.contains("which messages?"), "{}", refused.body);
    }
    assert_eq!(post(retry, r#"{"all": true}"#)["messages"], 1);
    let selected = r#"{"selection": {"id": "a"}}"#;
    assert_eq!(post(delete, selected)["messages"], 1);
    publish(api, "order.created", "b");
    assert_eq!(post(delete, r#"{"all": true}"#)["messages"], 1);
    server.process.end();
}

/// Whether a queue drops messages when it is full or refuses them, moving loses none.
#[test]
fn what_a_queue_has_no_room_for_is_not_moved() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    done(dir, "binding add events archive --key #");
    for id in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        publish(api, "other", id);
    }
    for (name, arguments, reason, moved, left) in [
        ("now", "x-message-ttl=0", "they expire at once", 0, 8),
        (
            "refusing",
            "x-max-length=2 --argument x-overflow=reject-publish",
            "is full",
            2,
            6,
        ),
        ("dropping", "x-max-length=2", "is full", 2, 4),
        ("small", "x-max-length-bytes=25", "is full", 2, 2),
    ] {
        done(dir, &format!("queue declare {name} --argument {arguments}"));
        let failed = fails(dir, &format!("queue move archive {name}"), 1);
        assert!(
            failed.contains("the other messages were not moved"),
            "{failed}"
        );
        assert!(failed.contains(reason), "{failed}");
        assert_eq!(ready(dir, name), moved, "{name}");
        assert_eq!(ready(dir, "archive"), left, "{name}");
    }
    let left = shown(dir, "queue peek archive");
    assert_eq!(ids(&left), ["g", "h"]);
    assert_eq!(left[0]["redelivered"], false);

    let path = "/troika/messages/%2F/archive/move";
    let to = |queue: &str| json!({ "to": queue, "all": true }).to_string();
    let refused = call(api, GUEST, "POST", path, &to("dropping"));
    assert_eq!(refused.status, 409, "{}", refused.body);
    let answer = refused.json();
    assert_eq!(answer["messages"], 0);
    assert_eq!(answer["reason"], "queue \"dropping\" is full");
    assert_eq!(answer["staying"][0]["code"], "queue_full");

    // An alarm blocks publishers, and operators like them.
    for resource in ["memory", "disk"] {
        let alarm = |is_raised: bool| {
            let alarm = json!({ "resource": resource, "is_raised": is_raised });
            let request = json!({ "change": { "force-alarm": alarm } });
            let answer = call(api, GUEST, "POST", "/troika/control", &request.to_string());
            assert!(answer.body.contains("done"), "{}", answer.body);
        };
        alarm(true);
        let failed = fails(dir, "queue move archive orders", 1);
        assert!(failed.contains("publishers are blocked"), "{failed}");
        alarm(false);
    }
    assert_eq!(
        done(dir, "queue move archive orders"),
        "moved messages: 2\n"
    );
    server.process.end();
}

/// All commands work through the API of a remote server.
#[test]
fn a_profile_names_a_remote_server() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    let profiles = format!(
        "[prod]\nurl = \"http://{api}\"\nuser = \"guest\"\npassword = \"guest\"\n\
         [wrong]\nurl = \"http://{api}/\"\nuser = \"guest\"\npassword = \"gust\"\n\
         [gone]\nurl = \"http://127.0.0.1:1\"\nuser = \"guest\"\npassword = \"\"\n"
    );
    std::fs::write(dir.join("profiles.toml"), profiles).unwrap();
    let troika = |words: &str| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_troika"));
        let command = command.current_dir(dir).args(words.split(' '));
        let output = command
            .env("TROIKA_PROFILES", "profiles.toml")
            .output()
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        (
            output.status.code().unwrap(),
            String::from_utf8(text).unwrap(),
        )
    };
    assert_eq!(
        troika("queue declare far --profile prod"),
        (0, "declared the queue \"far\"\n".to_owned())
    );
    assert_eq!(ready(dir, "far"), 0);
    let (code, listed) = troika("list queues --profile prod -o json");
    assert_eq!(code, 0, "{listed}");
    assert_eq!(
        serde_json::from_str::<Value>(&listed).unwrap()[0]["name"],
        "far"
    );
    for (words, expected, reason) in [
        ("queue show near --profile prod", 1, "no queue \"near\""),
        (
            "list queues --sort size --profile prod",
            2,
            "no field \"size\"",
        ),
        (
            "status --profile wrong",
            1,
            "password of the profile is wrong",
        ),
        ("status --profile gone", 3, "does not answer"),
        ("status --profile none", 2, "has no profile \"none\""),
    ] {
        let (code, text) = troika(words);
        assert_eq!(code, expected, "{words}: {text}");
        assert!(text.contains(reason), "{words}: {text}");
    }
    server.process.end();
}

#[test]
fn the_command_alone_says_whether_all_is_well() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let run = |command: &mut std::process::Command| {
        let command = command.current_dir(dir).env("TROIKA__DATA_DIR", "data");
        let output = command.output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8(text).unwrap())
    };
    let command = || std::process::Command::new(env!("CARGO_BIN_EXE_troika"));
    let troika = || run(command().env_remove("CARGO_MANIFEST_DIR"));
    let (code, text) = troika();
    assert_eq!(code, Some(3));
    assert!(text.contains("`troika serve` starts one"), "{text}");
    let (mut server, api) = start(dir);
    let (code, text) = troika();
    assert_eq!(code, Some(0), "{text}");
    assert!(text.contains("\nthe server is healthy\n"), "{text}");
    let (code, text) = run(command().args(["--data-dir", "data"]));
    assert_eq!(code, Some(0), "options start no server: {text}");
    assert!(text.contains("\nthe server is healthy\n"), "{text}");
    let (code, text) = run(command().env("CARGO_MANIFEST_DIR", "."));
    let refused = "is in use";
    assert!(
        code != Some(0) && text.contains(refused),
        "`cargo run` starts a server: {text}"
    );
    declare(dir);
    publish(api, "order.created", "a");
    let (_, text) = troika();
    for part in [
        "\n- queue orders has 1 waiting message and no consumer",
        "\n  troika queue peek orders\n",
    ] {
        assert!(text.contains(part), "{text}");
    }
    server.process.end();
}

#[test]
fn a_group_reads_messages_again() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    // The name server tells this port to clients, so the system must not choose it.
    let port = free_address().port().to_string();
    let mut server = OperatorServer::start(dir, "log", &["--remoting-port", &port]);
    let line = server.line();
    let mut words = line.split_whitespace();
    let port = words.find_map(|word| word.strip_prefix("nameserver=127.0.0.1:"));
    let bench = |words: &str| {
        let words = format!(
            "bench rocketmq --quiet --keep --port {} {words}",
            port.unwrap()
        );
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_troika"));
        let output = command.args(words.split(' ')).output().unwrap();
        assert!(output.status.success(), "{words}: {output:?}");
    };
    bench("--messages 20 --queue orders");
    for (start, lag) in [("first", 20), ("next", 0), ("1h", 20)] {
        done(
            dir,
            &format!("group reset bench-consumers orders --to {start}"),
        );
        let group = shown(dir, "group show bench-consumers");
        assert_eq!(group["group"]["lag"], lag, "{start}");
        let queues = group["offsets"].as_array().unwrap().iter();
        let sum = |field| {
            queues
                .clone()
                .filter_map(|row| row[field].as_u64())
                .sum::<u64>()
        };
        let sums = ["broker_offset", "consumer_offset", "lag"].map(sum);
        assert_eq!(sums, [20, 20 - lag, lag], "{start}");
    }
    fails(dir, "group reset nobody orders --to first", 1);
    let unknown = fails(dir, "group reset nobody orders --to now", 2);
    assert!(unknown.contains("next skips all messages"), "{unknown}");
    done(dir, "group declare later --retries 3");
    done(dir, "group delete later --if-unused");
    fails(dir, "group delete later", 1);

    bench("--fill 3 --queue %DLQ%bench-consumers");
    let listed = shown(dir, "dead-letters list");
    assert_eq!(
        json!(fields(&listed[0], "kind dead_lettered_in messages")),
        json!(["topic", "bench-consumers", 3])
    );
    let retry = "dead-letters retry %DLQ%bench-consumers";
    // The topic keeps them, so the answer says how to go on.
    let first = done(dir, &format!("{retry} --limit 1"));
    assert!(first.starts_with("retried messages: 1\n"), "{first}");
    let (_, after) = first.trim_end().split_once("--after ").unwrap();
    let others = done(dir, &format!("{retry} --rate 10 --after {after}"));
    assert!(others.starts_with("retried messages: 2\n"), "{others}");
    let resent = shown(dir, "queue peek %RETRY%bench-consumers");
    assert_eq!(resent.as_array().unwrap().len(), 3);
    assert_eq!(resent[0]["id"], "@0.0");
    let refused = fails(dir, "dead-letters purge %DLQ%bench-consumers", 1);
    assert!(refused.contains("`troika topic delete`"), "{refused}");
    done(dir, "topic delete %DLQ%bench-consumers");
    assert_eq!(shown(dir, "dead-letters list"), json!([]));

    let native = done(dir, "trace --queue orders");
    assert!(
        native.contains("  offset 0\n") && !native.contains("delivery_mode"),
        "{native}"
    );
    done(dir, "topic declare Shop --queues 1");
    done(dir, "send Shop paid -H region=eu --body hello");
    let found = done(dir, "trace --queue Shop");
    for words in [
        "Z  tag paid  queue 0  offset 0\n",
        "\n  header region: eu\n",
    ] {
        assert!(found.contains(words), "{found}");
    }
    server.process.end();
}

#[test]
fn shells_complete_the_commands() {
    let complete = |shell: &str| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_troika"));
        command.args(["completion", shell]).output().unwrap()
    };
    for shell in ["bash", "zsh", "fish"] {
        let script = String::from_utf8(complete(shell).stdout).unwrap();
        assert!(script.contains("dead-letters"), "{shell}: {script}");
    }
    assert_eq!(complete("cmd").status.code(), Some(2));
}

#[test]
fn a_quorum_queue_is_not_empty_while_a_message_waits_for_its_delivery_time() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    let declare = "queue declare q --argument x-queue-type=quorum";
    done(dir, declare);
    done(dir, "queue delete q --if-empty");
    done(dir, declare);
    call(
        api,
        GUEST,
        "PUT",
        "/exchanges/%2F/x",
        r#"{"type": "direct"}"#,
    );
    call(
        api,
        GUEST,
        "POST",
        "/bindings/%2F/e/x/q/q",
        r#"{"routing_key": "q"}"#,
    );
    let message = json!({
        "routing_key": "q",
        "payload": "later",
        "payload_encoding": "string",
        "properties": { "headers": { "x-opt-delivery-time": 3_000_000_000_000_u64 } },
    });
    let path = "/exchanges/%2F/x/publish";
    for _ in 0..2 {
        let sent = call(api, GUEST, "POST", path, &message.to_string());
        assert_eq!(sent.json()["routed"], true, "{}", sent.body);
    }
    let queues = json!([{"vhost": "/", "name": "q", "arguments": {"x-queue-type": "quorum"}}]);
    let limit = json!({"vhost": "/", "name": "p", "pattern": "q", "definition": {"max-length": 1}});
    let file = json!({"queues": queues, "policies": [limit]});
    std::fs::write(dir.join("all.json"), file.to_string()).unwrap();
    fails(dir, "definitions apply all.json", 1);
    let file = json!({"vhosts": [{"name": "/"}], "queues": queues});
    std::fs::write(dir.join("all.json"), file.to_string()).unwrap();
    done(dir, "definitions apply all.json --prune");
    assert_eq!(call(api, GUEST, "GET", "/exchanges/%2F/x", "").status, 404);
    let delayed =
        || call(api, GUEST, "GET", "/queues/%2F/q", "").json()["messages_delayed"].clone();
    assert_eq!((ready(dir, "q"), delayed()), (json!(0), json!(2)));
    fails(dir, "queue delete q --if-empty", 1);
    std::fs::write(dir.join("all.json"), r#"{"vhosts": [{"name": "/"}]}"#).unwrap();
    fails(dir, "definitions apply all.json --prune", 1);
    done(dir, "queue declare other --argument x-queue-type=quorum");
    done(dir, "queue delete other --if-empty");

    let listed = || shown(dir, "scheduled list").as_array().unwrap().clone();
    done(
        dir,
        &format!("scheduled cancel {}", listed()[0]["id"].as_str().unwrap()),
    );
    assert_eq!((listed().len(), delayed()), (1, json!(1)));
    assert_eq!(
        call(api, GUEST, "DELETE", "/queues/%2F/q/contents", "").status,
        204
    );
    assert_eq!((listed().len(), delayed()), (0, json!(0)));
    done(dir, "queue delete q --if-empty");
}
