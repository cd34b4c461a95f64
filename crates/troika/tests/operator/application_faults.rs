//! The diagnosis names exchanges that drop messages, messages that loop, and the last alarms.

use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::access::{add_user, password};
use crate::control::{done, fields, json as shown};
use crate::holding_consumer::{HoldingConsumer, listener};
use crate::http::{GUEST, call, start};
use crate::memory::amqp_client::MemoryAmqpClient;
use crate::server::OperatorServer;
use crate::verdict::finding;
use crate::waiting::{dial, until};

fn findings(dir: &Path, code: &str) -> Vec<Value> {
    let status = shown(dir, "status");
    let all = status["diagnosis"]["findings"].as_array().unwrap().iter();
    Vec::from_iter(all.filter(|it| it["code"] == code).cloned())
}

#[test]
fn unread_messages_that_retention_has_removed_are_reported_after_a_restart_too() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    std::fs::write(dir.join("troika.toml"), "retention.partition_bytes = 1").unwrap();
    let (mut server, _) = start(dir);
    done(dir, "topic declare Shop --queues 1");
    done(dir, "queue declare log --argument x-queue-type=stream");
    for _ in 0..4 {
        done(dir, "send Shop --body order");
        done(dir, "send queue://log --body line");
    }
    done(dir, "stream set-offset log billing 0");
    done(dir, r#"policy set short ^log$ {"max-length-bytes":1}"#);
    let removed = || {
        let found = findings(dir, "unread_removed");
        json!(Vec::from_iter(
            found.iter().map(|it| [&it["target"], &it["messages"]])
        ))
    };
    until("all but the last messages are removed", || {
        removed() == json!([["topic Shop", 3], ["stream log", 2]])
    });
    server.says("retention has removed");
    server.process.end();
    let (mut server, _) = start(dir);
    let text = done(dir, "status");
    assert!(
        text.contains(" from topic Shop, since ") && !text.contains("healthy"),
        "{text}"
    );
    server.process.end();
}

/// The diagnosis for a new user with the tag `monitoring`.
fn diagnosis_for(dir: &Path, api: SocketAddr, user: &str, permissions: &str) -> String {
    add_user(dir, (user, "monitoring", permissions));
    let login = BASE64.encode(format!("{user}:{}", password(user)));
    call(api, &login, "GET", "/troika/diagnosis", "").body
}

fn publish(api: SocketAddr, exchange: &str, key: &str, body: &str) -> bool {
    let message = json!({
        "routing_key": key,
        "payload": body,
        "payload_encoding": "string",
        "properties": { "message_id": "id-4711" },
    });
    let path = format!("/exchanges/%2F/{exchange}/publish");
    call(api, GUEST, "POST", &path, &message.to_string()).json()["routed"] == true
}

#[test]
fn an_exchange_that_drops_messages_is_named_with_the_key() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    let temporary = r#"{"durable": true, "auto_delete": true}"#;
    assert_eq!(
        call(api, GUEST, "PUT", "/queues/%2F/listener", temporary).status,
        201
    );
    for words in [
        "queue declare rest",
        "exchange declare shop --type direct",
        "exchange declare returning --type direct",
        "exchange declare starting --type direct",
        "exchange declare others --type fanout",
        "binding add others rest",
        "exchange declare diverting --type direct --argument alternate-exchange=others",
        "exchange declare events --type topic",
        "exchange declare celeryev --type topic",
        "binding add events listener --key worker.#",
    ] {
        done(dir, words);
    }
    let mut client = MemoryAmqpClient::open(listener(dir, "amqp").port());
    for (exchange, key, messages) in [
        ("diverting", "k", 20),
        ("amq.topic", "k", 20),
        ("events", "task.sent", 20),
        ("celeryev", "worker.heartbeat", 20),
        ("", "amq.gen-gone", 20),
        ("starting", "k", 4),
        ("", "ordres", 10),
        ("shop", "craeted\u{1b}[2J", 30),
    ] {
        client.publish_to(exchange, key, messages);
    }
    (0..10).for_each(|_| assert!(!publish(api, "returning", "k", "")));
    let expected = [
        json!(["shop", "craeted\u{1b}[2J", 30]),
        json!(["", "ordres", 10]),
    ];
    until("both exchanges are named", || {
        let found = findings(dir, "unroutable_dropped");
        let found = found
            .iter()
            .map(|it| json!(fields(it, "exchange routing_key messages")));
        found.eq(expected.clone())
    });
    let text = done(dir, "status");
    let line = r#"exchange shop has dropped 30 messages that reached no queue, last routing key "craeted\u{1b}[2J""#;
    assert!(text.contains(line) && !text.contains('\u{1b}'), "{text}");
    assert_eq!(
        call(api, GUEST, "GET", "/health/checks/alarms", "").status,
        200
    );

    let hidden = diagnosis_for(dir, api, "ann", "w");
    assert!(hidden.contains("exchange shop has dropped"), "{hidden}");
    assert!(
        !hidden.contains("craeted") && !hidden.contains("ordres"),
        "{hidden}"
    );
    assert!(diagnosis_for(dir, api, "bob", "r").contains("craeted"));

    until("the status has a rate", || {
        client.publish_to("shop", "k", 10);
        shown(dir, "status")["rates"]["unroutable"].as_f64() > Some(0.0)
    });
    done(dir, "exchange delete shop");
    assert_eq!(findings(dir, "unroutable_dropped").len(), 1);
    server.process.end();
}

#[test]
fn drops_of_activemqs_stomp_are_named_with_a_command_that_runs() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &["--stomp-port", "0"]);
    server.line();
    done(dir, "exchange declare chats --type direct");
    let sends = "SEND\ndestination:/topic/news\n\n\0SEND\ndestination:/exchange/chats/-1001\n\n\0";
    let mut client = dial(listener(dir, "stomp"));
    write!(client, "CONNECT\n\n\0{}", sends.repeat(10)).unwrap();
    until("the exchange is named", || {
        let found = findings(dir, "unroutable_dropped");
        found.iter().map(|it| &it["exchange"]).eq([&json!("chats")])
    });
    let (text, proposed) = (done(dir, "status"), "explain -- chats -1001");
    assert!(text.contains(proposed), "{text}");
    assert!(crate::default_passwords::troika(dir, proposed).contains("exchange chats"));
    server.process.end();
}

#[test]
fn a_poison_message_is_named_until_it_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    done(dir, "queue declare invoices");
    assert!(publish(
        api,
        "amq.default",
        "invoices",
        r#"{"city": "\u4e0a\u6d77"}"#
    ));
    until("it has looped", || {
        (0..10).for_each(|_| drop(HoldingConsumer::hold(dir, "invoices", 1)));
        !findings(dir, "redelivery_loop").is_empty()
    });
    let holder = HoldingConsumer::hold(dir, "invoices", 1);
    let found = finding(dir, "redelivery_loop");
    let expected = ["invoices", "id-4711", r#"{"city": "上海"}"#];
    assert_eq!(fields(&found, "queue message_id body"), expected);
    assert!(found["times"].as_u64() >= Some(100), "{found}");
    let served = call(api, GUEST, "GET", "/troika/report", "").body;
    for report in [done(dir, "report"), served] {
        assert_eq!(report.matches("id-4711").count(), 2, "{report}");
        assert!(!report.contains("city"), "{report}");
    }
    let hidden = diagnosis_for(dir, api, "ann", "w");
    assert!(
        hidden.contains("queue invoices has redelivered one message"),
        "{hidden}"
    );
    assert!(
        !hidden.contains("id-4711") && !hidden.contains("city"),
        "{hidden}"
    );

    drop(holder);
    let peek = "queue peek invoices --text 上海";
    until("it has returned", || done(dir, peek).contains(expected[2]));
    assert_eq!(
        shown(dir, peek)[0]["payload"],
        r#"{"city": "\u4e0a\u6d77"}"#
    );
    done(dir, "queue purge invoices --id id-4711 --yes");
    assert!(done(dir, "status").contains("the server is healthy"));
    server.process.end();
}

#[test]
fn a_dead_letter_that_always_returns_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    done(
        dir,
        "queue declare circle --argument x-dead-letter-exchange=",
    );
    assert!(publish(api, "amq.default", "circle", "x"));
    until("it has looped", || {
        (0..10).for_each(|_| crate::messages::reject_from(api, "circle"));
        !findings(dir, "dead_letter_loop").is_empty()
    });
    assert!(done(dir, "status").contains("  troika tail circle -n 3\n"));
    server.process.end();
}

#[test]
fn the_last_alarms_have_their_times() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    let alarms = || shown(dir, "status")["diagnosis"]["last_alarms"].clone();
    assert_eq!(alarms(), json!([]));
    let limit = |bytes: &str| done(dir, &format!("rabbitmqctl set_disk_free_limit {bytes}"));
    limit("1000000GB");
    until("it is raised", || alarms()[0]["resource"] == "disk");
    assert!(done(dir, "status").contains("disk alarm: since 2"));
    limit("1");
    until("it has ended", || alarms()[0]["ended_ms"].is_u64());
    let alarm = alarms()[0].clone();
    assert!(
        alarm["began_ms"].as_u64() <= alarm["ended_ms"].as_u64(),
        "{alarm}"
    );
    let text = done(dir, "status");
    assert!(
        text.contains("disk alarm: from 2") && text.contains("the server is healthy"),
        "{text}"
    );
    server.process.end();
}
