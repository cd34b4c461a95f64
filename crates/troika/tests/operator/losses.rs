//! Messages that are lost, or about to be: operators are told, with the right numbers.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::path::Path;

use remoting::client::RemotingClient;
use remoting::{RequestCode, Version};
use serde_json::{Value, json};

use crate::control::{done, fails, fields, json as shown, warnings};
use crate::holding_consumer::HoldingConsumer;
use crate::http::{GUEST, call, start, start_at};
use crate::verdict::finding;
use crate::waiting::{Polling, dial};

/// Waits until a field of a queue has this value, and returns the queue.
fn queue_with(dir: &Path, queue: &str, field: &str, value: u64) -> Value {
    let polling = Polling::start();
    loop {
        let row = shown(dir, &format!("queue show {queue}"))["queue"].take();
        if row[field] == value {
            return row;
        }
        assert!(polling.pause(), "{field} is not {value}: {row}");
    }
}

#[test]
fn dead_letters_that_wait_for_their_target_are_counted_and_found() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    let refusing = "--argument x-overflow=reject-publish";
    done(
        dir,
        &format!("queue declare dead {refusing} --argument x-max-length=1"),
    );
    done(
        dir,
        &format!(
            "queue declare jobs {refusing} --argument x-queue-type=quorum \
             --argument x-dead-letter-exchange= --argument x-dead-letter-routing-key=dead \
             --argument x-dead-letter-strategy=at-least-once"
        ),
    );
    for body in ["first", "second", "third"] {
        done(dir, &format!("send queue://jobs --body {body}"));
    }
    let mut consumer = HoldingConsumer::hold(dir, "jobs", 3);
    consumer.reject();
    queue_with(dir, "jobs", "waiting_dead_letters", 2);
    let queue = call(api, GUEST, "GET", "/queues/%2F/jobs", "").json();
    assert_eq!(
        fields(&queue, "messages messages_ready messages_dlx"),
        [2, 0, 2]
    );
    let waiting = finding(dir, "dead_letters_wait");
    assert_eq!(
        json!(fields(&waiting, "queue messages")),
        json!(["jobs", 2])
    );
    let found = shown(dir, "trace third");
    assert_eq!(
        fields(&found[0], "queue state"),
        ["jobs", "waiting_dead_letter"]
    );

    assert_eq!(
        fields(&queue, "message_bytes_ready message_bytes_dlx"),
        [0, 11]
    );
    for words in ["queue move jobs dead", "queue purge jobs --text third"] {
        let said = fails(dir, words, 1);
        assert!(said.contains("or for their dead-letter target"), "{said}");
    }
    let policy =
        r#"policy set at-most-once ^jobs {"dead-letter-strategy":"at-most-once"} --dry-run"#;
    assert!(
        !done(dir, policy).contains("no longer kept"),
        "the argument prevails"
    );

    // Neither they nor those that a consumer holds are ready.
    done(dir, "send queue://jobs --body fourth");
    queue_with(dir, "jobs", "unacknowledged", 1);
    assert_eq!(done(dir, "queue delete jobs"), "deleted messages: 3\n");
    let changes = shown(dir, "changes --name jobs");
    let deletion = changes.as_array().unwrap().last().unwrap();
    assert_eq!(
        json!(fields(deletion, "action messages")),
        json!(["delete queue", 3])
    );
    server.process.end();
}

#[test]
fn dead_letters_that_match_no_binding_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    done(dir, "exchange declare dlx --type direct");
    done(dir, "queue declare dead");
    done(dir, "binding add dlx dead --key other");
    done(
        dir,
        "queue declare jobs --argument x-dead-letter-exchange=dlx --argument x-max-length=0",
    );
    // Messages with the key `other` would arrive.
    assert_eq!(shown(dir, "status")["diagnosis"]["findings"], json!([]));
    fails(dir, "send queue://jobs --body lost", 1);
    let queue = queue_with(dir, "jobs", "dead_letters_lost", 1);
    assert_eq!(queue["dead_lettered"], 0);
    let text = &finding(dir, "dead_letters_lost")["text"];
    assert_eq!(
        text,
        "queue jobs has lost 1 dead letter that reached no other queue"
    );
    server.process.end();
}

#[test]
fn a_change_of_a_policy_names_its_overlaps_with_others() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    for words in [
        "queue declare jobs",
        "queue declare jobs2",
        "exchange declare x --type topic",
    ] {
        done(dir, words);
    }
    for (words, expected) in [
        (
            r#"set dlx ^jobs {"dead-letter-exchange":"x","max-length":9}"#,
            "",
        ),
        (r#"set other ^other {"max-length":1}"#, ""),
        (
            r#"set streams ^jobs {"max-length-bytes":9} --apply-to streams"#,
            "",
        ),
        (
            r#"set brief ^jobs$ {"message-ttl":9,"max-length":9}"#,
            r#"policy "brief" replaces policy "dlx" for queue "jobs"; this removes dead-letter-exchange; this sets message-ttl"#,
        ),
        (
            "delete brief",
            r#"policy "dlx" replaces policy "brief" for queue "jobs"; this removes message-ttl; this sets dead-letter-exchange"#,
        ),
        (
            r#"set late ^jobs {"message-ttl":9}"#,
            r#"policy "late" has no effect on queue "jobs" and 1 more: policy "dlx" has the same priority and sorts first"#,
        ),
        ("delete late", ""),
        (
            r#"set ahead ^jobs\.new$ {"history":"1h"}"#,
            r#"policy "ahead" replaces policy "dlx" for a future queue "jobs.new"; this removes dead-letter-exchange, max-length; this sets history"#,
        ),
        (r#"set keep ^jobs$ {"history":"1h"} --operator"#, ""),
        (
            r#"set keep ^jobs$ {"history":"1h","max-length":10} --operator"#,
            r#"for queue "jobs", policy "dlx" prevails with its max-length"#,
        ),
        (
            r#"set high ^x$ {"alternate-exchange":"a"} --priority 2"#,
            "",
        ),
        (
            r#"set low ^x$ {"alternate-exchange":"b"} --priority 1"#,
            r#"policy "low" has no effect on exchange "x": policy "high" has the higher priority 2"#,
        ),
        (
            r#"set high ^x$ {"alternate-exchange":"a"} --priority 0"#,
            r#"policy "low" replaces policy "high" for exchange "x"; this sets alternate-exchange"#,
        ),
    ] {
        for option in [" --dry-run", ""] {
            let said = warnings(dir, &format!("policy {words}{option}"));
            let said = said
                .split_once("warning: ")
                .map_or("", |(_, text)| text.trim_end());
            assert_eq!(said, expected, "{words}{option}");
        }
    }
    server.process.end();
}

#[test]
fn a_preview_names_displaced_policies_and_dead_letters_without_a_queue() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    for words in [
        "queue declare jobs",
        "queue declare dead",
        "exchange declare dlx --type topic",
        "binding add dlx dead --key dead.*",
        "send queue://jobs --body one",
        "send queue://jobs --body two",
        r#"policy set old ^jobs {"message-ttl":3600000}"#,
    ] {
        done(dir, words);
    }
    let preview = |key: &str| {
        let options = format!(r#""dead-letter-exchange":"dlx","dead-letter-routing-key":"{key}""#);
        done(
            dir,
            &format!(r#"policy set new ^jobs {{"max-length":1,{options}}} --priority 1 --dry-run"#),
        )
    };
    let displaced =
        "queues: 1: jobs\nexchanges: 0\nqueues that lose all options of policy old: 1: jobs\n";
    let dropped = "above the new limits, dropped at once: 1 message";
    assert_eq!(
        preview("dead.jobs"),
        format!("{displaced}{dropped}; dead letters: 1\n")
    );
    let dead_end = "dead letters go to exchange dlx with key \"jobs\", from where no binding leads to a \
                    queue; queues: 1: jobs";
    assert_eq!(
        preview("jobs"),
        format!("{displaced}{dead_end}\n{dropped}\n")
    );
    server.process.end();
}

#[test]
fn waiting_dead_letters_do_not_end_with_their_policy_unnoticed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    done(dir, "queue declare jobs --argument x-queue-type=quorum");
    let keep = json!({
        "dead-letter-exchange": "none", "dead-letter-strategy": "at-least-once", "overflow": "reject-publish",
    });
    done(dir, &format!("policy set keep ^jobs {keep}"));
    done(dir, "send queue://jobs --body one");
    let mut consumer = HoldingConsumer::hold(dir, "jobs", 1);
    consumer.reject();
    queue_with(dir, "jobs", "waiting_dead_letters", 1);
    let preview = done(dir, "policy delete keep --dry-run");
    assert!(
        preview.ends_with("and no longer kept: 1 dead letter\n"),
        "{preview}"
    );
    done(dir, "policy delete keep");
    queue_with(dir, "jobs", "dead_letters_lost", 1);
    server.process.end();
}

/// Sends a RocketMQ message that is due in two hours.
pub fn send_delayed(at: SocketAddr, topic: &str) {
    send_with_property(at, topic, "DELAY\u{1}18");
}

pub fn send_with_property(at: SocketAddr, topic: &str, property: &str) {
    let fields = [
        ("a", "PG"),
        ("b", topic),
        ("c", "TBW102"),
        ("d", "4"),
        ("e", "0"),
        ("f", "0"),
        ("g", "1600000000000"),
        ("h", "0"),
        ("i", property),
    ];
    let (mut client, mut out) = (RemotingClient::new(Version::V5_3_3), Vec::new());
    client.request_fields(RequestCode::SendMessageV2, &fields, b"x", &mut out);
    let mut stream = dial(at);
    stream.write_all(&out).unwrap();
    let (mut code, mut buffer) = (None, [0; 4096]);
    while code.is_none() {
        let count = stream.read(&mut buffer).unwrap();
        assert!(count > 0, "closed");
        let read = client.receive(&buffer[..count], |command| {
            code = Some(command.code);
            Ok::<_, String>(())
        });
        read.unwrap();
    }
    assert_eq!(code, Some(0));
}

#[test]
fn deleting_a_topic_or_virtual_host_warns_of_its_delayed_messages() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (server, at) = start_at(dir, "remoting");
    for topic in ["A", "B", "C"] {
        done(dir, &format!("topic declare {topic}"));
    }
    for topic in ["A", "B", "A"] {
        send_delayed(at, topic);
    }
    assert_eq!(warnings(dir, "topic delete C"), "");
    let said = warnings(dir, "topic delete A");
    let expected =
        "warning: topic \"A\" was deleted with 2 delayed messages: they are lost, unless";
    assert!(said.contains(expected), "{said}");

    done(dir, "vhost add empty");
    assert_eq!(warnings(dir, "vhost delete empty"), "");
    done(dir, "vhost add v");
    let delaying = "--type x-delayed-message --argument x-delayed-type=direct";
    for name in ["later", "latest"] {
        done(
            dir,
            &format!("exchange declare {name} {delaying} --vhost v"),
        );
        done(
            dir,
            &format!("send {name} k --body x -H x-delay=86400000 --vhost v"),
        );
    }
    let said = warnings(dir, "vhost delete v");
    let expected =
        "warning: virtual host \"v\" was deleted with 2 delayed messages: they are lost\n";
    assert!(said.ends_with(expected), "{said}");
    server
        .says("\"later\" was deleted with 1 delayed messages: they are lost with its virtual host");
}

/// Publishes a message to the exchange `later`.
fn publish_delayed(api: SocketAddr, delay: &Value) -> (u16, String) {
    let message = json!({
        "properties": {"headers": {"x-delay": delay}}, "routing_key": "", "payload": "x", "payload_encoding": "string",
    });
    let path = "/exchanges/%2F/later/publish";
    let reply = call(api, GUEST, "POST", path, &message.to_string());
    (reply.status, reply.body)
}

#[test]
fn delayed_messages_that_wait_for_room_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    for words in [
        "exchange declare later --type x-delayed-message --argument x-delayed-type=fanout",
        "queue declare jobs",
        "binding add later jobs",
        r#"policy set short ^jobs {"max-length":1,"overflow":"reject-publish"}"#,
        "send queue://jobs --body first",
    ] {
        done(dir, words);
    }
    for delay in ["60000.0", "6e4", " 60000"] {
        let (status, said) = publish_delayed(api, &json!(delay));
        assert_eq!(status, 400, "{said}");
        assert!(said.contains("must be a whole number"), "{said}");
    }
    for _ in 0..5 {
        assert_eq!(publish_delayed(api, &json!("1")).0, 200);
    }
    assert_eq!(queue_with(dir, "jobs", "waiting_for_room", 5)["ready"], 1);
    for limit in [r#"{"max-length":1}"#, r#"{"max-length-bytes":5}"#] {
        let preview = done(dir, &format!("policy set short ^jobs {limit} --dry-run"));
        assert!(
            preview.ends_with("dropped at once: 5 messages\n"),
            "{preview}"
        );
    }
    assert_eq!(done(dir, "queue delete jobs"), "deleted messages: 6\n");
    let changes = shown(dir, "changes --name jobs");
    assert_eq!(changes.as_array().unwrap().last().unwrap()["messages"], 6);
    server.process.end();
}

#[test]
fn at_least_once_dead_letters_need_a_durable_queue() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    let declared = call(
        api,
        GUEST,
        "PUT",
        "/queues/%2F/tap",
        r#"{"durable": false}"#,
    );
    assert_eq!(declared.status, 201, "{}", declared.body);
    for words in [
        "exchange declare dlx --type fanout",
        "binding add dlx tap",
        "queue declare careless --argument x-dead-letter-exchange=dlx",
        "queue declare jobs --argument x-queue-type=quorum --argument x-overflow=reject-publish \
         --argument x-dead-letter-exchange=dlx --argument x-dead-letter-strategy=at-least-once",
    ] {
        done(dir, words);
    }
    assert_eq!(
        finding(dir, "dead_letters_not_durable")["text"],
        "queue jobs sends its dead letters at least once to queue tap, which is not durable: \
         a restart loses them"
    );
    done(dir, "queue declare dead");
    done(dir, "binding add dlx dead");
    assert_eq!(shown(dir, "status")["diagnosis"]["findings"], json!([]));
    server.process.end();
}
