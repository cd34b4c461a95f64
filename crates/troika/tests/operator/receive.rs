//! `troika receive` consumes messages, and acknowledges only those that it has written.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::control::{done, fails, fields, json as shown};
use crate::holding_consumer::HoldingConsumer;
use crate::http::{GUEST, call, start};
use crate::messages::{declare, publish, ready};
use crate::tail::WaitingCommand;
use crate::waiting::until;

pub fn command(dir: &Path, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(dir).args(words.split(' '));
    command.env("TROIKA_PROFILES", "profiles.toml");
    command
}

#[test]
fn messages_are_printed_in_order_and_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    for id in ["m1", "m2", "m3", "m4", "m5"] {
        publish(api, "order.created", id);
    }
    assert_eq!(done(dir, "receive orders"), "body of m1\n");
    let row = shown(dir, "receive queue://orders");
    assert_eq!(
        fields(&row, "payload routing_key queue"),
        ["body of m2", "order.created", "orders"]
    );
    assert!(done(dir, "receive orders -o wide").contains("message_id: m3"));
    assert_eq!(
        done(dir, "receive orders --all --timeout 0"),
        "body of m4\nbody of m5\n"
    );
    let queue = &shown(dir, "queue show orders")["queue"];
    assert_eq!(fields(queue, "ready unacknowledged"), [0, 0]);
    assert!(fails(dir, "receive orders --timeout 0", 1).contains("received 0 of 1 message"));
    assert!(done(dir, "changes").contains("receive messages"));

    let waiting = WaitingCommand::start(dir, "late", "receive orders");
    publish(api, "order.created", "m6");
    assert_eq!(waiting.output(), "body of m6\n");
    server.process.end();
}

#[test]
fn a_queue_expires_only_after_its_receiver_has_ended() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    done(dir, "queue declare orders");
    let waiting = WaitingCommand::start(dir, "late", "receive orders");
    // Stopped, it sends no request, as when its output is blocked.
    waiting.0.signal(Signal::STOP);
    done(dir, r#"policy set brief orders {"expires":3000}"#);
    done(dir, "queue declare unused --argument x-expires=4000");
    let exists = |name| done(dir, "queue list").contains(name);
    until("the other queue expires", || !exists("unused"));
    done(dir, "send queue://orders --body late");
    waiting.0.signal(Signal::CONT);
    assert_eq!(waiting.output(), "late\n");
    until("its queue expires", || !exists("orders"));
    server.process.end();
}

#[test]
fn a_message_that_cannot_be_written_stays() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    publish(api, "order.created", "m1");
    let (_, closed_pipe) = std::io::pipe().unwrap();
    let full_disk = File::create("/dev/full").unwrap();
    for output in [std::process::Stdio::from(closed_pipe), full_disk.into()] {
        let failed = command(dir, "receive orders --data-dir data")
            .stdout(output)
            .output()
            .unwrap();
        assert_eq!(failed.status.code(), Some(1), "{failed:?}");
        until("it is ready again", || ready(dir, "orders") == 1);
    }
    assert_eq!(done(dir, "receive orders"), "body of m1\n");

    publish(api, "order.created", "m2");
    for (redirection, code, left) in [(">&-", 1, 1), ("> /dev/null", 0, 0)] {
        let script = format!("\"$0\" receive orders --data-dir data {redirection}");
        let mut shell = Command::new("sh");
        shell
            .current_dir(dir)
            .args(["-c", &script, env!("CARGO_BIN_EXE_troika")]);
        assert_eq!(shell.output().unwrap().status.code(), Some(code));
        assert_eq!(ready(dir, "orders"), left);
    }
    server.process.end();
}

#[test]
fn a_large_binary_body_arrives_whole_through_a_profile() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    let profile = format!("[far]\nurl = \"http://{api}\"\nuser = \"guest\"\npassword = \"guest\"");
    fs::write(dir.join("profiles.toml"), profile).unwrap();
    let body = Vec::from_iter((0..1_100_000u32).map(|at| (at % 251) as u8));
    let message = json!({
        "routing_key": "order.a", "properties": {}, "payload": BASE64.encode(&body), "payload_encoding": "base64",
    });
    for _ in 0..2 {
        call(
            api,
            GUEST,
            "POST",
            "/exchanges/%2F/events/publish",
            &message.to_string(),
        );
    }
    let received = |words| command(dir, words).output().unwrap().stdout;
    assert!(received("receive orders --timeout 0 --profile far") == body);
    let row: Value =
        serde_json::from_slice(&received("receive orders --timeout 0 --profile far --json"))
            .unwrap();
    assert!(row["payload"] == message["payload"] && row["payload_encoding"] == "base64");
    server.process.end();
}

#[test]
fn a_subscription_gets_copies_and_leaves_nothing_behind() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    done(dir, "topic declare prices");
    let sources = [
        ("events", "body of m1\n"),
        ("mqtt://rooms/+", "warm\n"),
        ("topic://rooms.>", "warm\n"),
        ("prices", "5\n"),
    ];
    let receivers = sources.map(|(source, body)| {
        let name = source.replace(|c: char| !c.is_alphanumeric(), "_");
        (
            WaitingCommand::start(dir, &name, &format!("receive {source}")),
            body,
        )
    });
    let mut endless = WaitingCommand::start(dir, "endless", "receive amq.fanout --all");
    assert_eq!(
        call(api, GUEST, "GET", "/queues", "")
            .json()
            .as_array()
            .unwrap()
            .len(),
        8
    );
    publish(api, "order.created", "m1");
    done(dir, "send mqtt://rooms/1 --body warm");
    done(dir, "send prices --body 5");
    for (receiver, body) in receivers {
        assert_eq!(receiver.output(), body);
    }
    endless.0.end();
    assert_eq!(ready(dir, "orders"), 1);
    until("the subscriptions have ended", || {
        shown(dir, "list queues").as_array().unwrap().len() == 3
    });

    done(dir, "queue declare log --argument x-queue-type=stream");
    done(dir, "exchange declare shares --type x-consistent-hash");
    done(
        dir,
        "exchange declare first --type direct --argument alternate-exchange=events",
    );
    for source in ["log", "shares", "first key"] {
        assert!(fails(dir, &format!("receive {source}"), 1).contains("`troika tail`"));
    }
    fails(dir, "receive amq.direct", 2);
    assert!(fails(dir, "receive orders key", 2).contains("is a queue, which takes no key"));
    server.process.end();
}

#[test]
fn messages_beyond_the_size_of_an_answer_keep_their_order() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    // The second answer is asked for two messages, and is full after one.
    let bodies = [
        "a".to_owned(),
        "b".repeat(1 << 20),
        "c".to_owned(),
        "d".to_owned(),
    ];
    for body in &bodies {
        let message = json!({
            "routing_key": "order.a", "properties": {}, "payload": body, "payload_encoding": "string",
        });
        call(
            api,
            GUEST,
            "POST",
            "/exchanges/%2F/events/publish",
            &message.to_string(),
        );
    }
    assert!(
        done(dir, "receive orders --count 4 --timeout 120")
            .lines()
            .eq(bodies.iter().map(String::as_str))
    );
    assert_eq!(ready(dir, "orders"), 0);
    server.process.end();
}

#[test]
fn a_subscription_takes_no_policy() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    let definition = json!({
        "max-length": 1, "overflow": "reject-publish-dlx",
        "dead-letter-exchange": "", "dead-letter-routing-key": "dead",
    });
    let policy = json!({"pattern": "^amq", "apply-to": "queues", "definition": definition});
    let set = |name: &str| {
        let path = format!("/policies/%2F/{name}");
        assert!(call(api, GUEST, "PUT", &path, &policy.to_string()).status < 300);
    };
    set("earlier");
    let waiting = WaitingCommand::start(dir, "copies", "receive events --count 3");
    waiting.0.signal(Signal::STOP);
    set("later");
    for id in ["m1", "m2", "m3"] {
        publish(api, "order.created", id);
    }
    assert_eq!(ready(dir, "dead"), 0);
    waiting.0.signal(Signal::CONT);
    assert_eq!(waiting.output(), "body of m1\nbody of m2\nbody of m3\n");
    server.process.end();
}

#[test]
fn a_subscription_fails_when_its_source_is_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    declare(dir);
    done(dir, "topic declare prices");
    for (kind, name) in [("exchange", "events"), ("topic", "prices")] {
        let waiting = WaitingCommand::start(dir, name, &format!("receive {name} --all"));
        done(dir, &format!("{kind} delete {name}"));
        assert!(waiting.failure().contains("was deleted"));
    }
    server.process.end();
}

#[test]
fn a_consumer_that_has_a_queue_to_itself_is_not_bypassed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    done(dir, "queue declare own");
    done(
        dir,
        "queue declare single --argument x-single-active-consumer=true",
    );
    for queue in ["own", "single"] {
        done(dir, &format!("send queue://{queue} --body a"));
    }
    let consumers = [
        (
            "own",
            "an exclusive consumer",
            HoldingConsumer::hold_exclusively(dir, "own", 1),
        ),
        (
            "single",
            "a single active consumer",
            HoldingConsumer::hold(dir, "single", 1),
        ),
    ];
    for (queue, reason, consumer) in consumers {
        let words = format!("receive {queue} --timeout 0");
        assert!(fails(dir, &words, 1).contains(reason));
        drop(consumer);
        until("it is ready again", || ready(dir, queue) == 1);
        assert_eq!(done(dir, &words), "a\n");
    }
    server.process.end();
}

#[test]
#[cfg(target_os = "linux")]
fn a_subscription_that_is_not_read_drops_messages_and_fails() {
    use crate::holding_consumer::listener;
    use crate::memory::amqp_client::MemoryAmqpClient;

    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    let waiting = WaitingCommand::start(dir, "slow", "receive amq.topic --all");
    waiting.0.signal(Signal::STOP);
    let mut publisher = MemoryAmqpClient::open(listener(dir, "amqp").port());
    for _ in 0..10 {
        publisher.publish_to_topic("large", 8 << 20);
    }
    waiting.0.signal(Signal::CONT);
    assert!(waiting.failure().contains("messages were dropped"));
    server.process.end();
}
