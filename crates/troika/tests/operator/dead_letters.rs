//! Dead letters: finding them, sending them back, and what keeps them where they are.

use std::path::Path;

use serde_json::json;

use crate::bridges::add_user;
use crate::control::{bench, done, fails, fields, json as shown};
use crate::holding_consumer::{HoldingConsumer, listener};
use crate::http::{GUEST, call, start};
use crate::messages::{declare, ids, publish, ready, reject, reject_from};
use crate::waiting::until;

/// Sends a message, and lets its consumer fail until it has left the queue.
pub fn poison(dir: &Path, queue: &str, failures: u64) {
    done(dir, &format!("send queue://{queue} --body poison"));
    for _ in 0..failures {
        drop(HoldingConsumer::hold(dir, queue, 1));
    }
    until("the message has left", || {
        let queue = shown(dir, &format!("queue show {queue}"));
        queue["queue"]["ready"] == 0 && queue["queue"]["unacknowledged"] == 0
    });
}

#[test]
fn the_default_delivery_limit_keeps_its_messages_for_the_operator() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    let declare = "queue declare --argument x-queue-type=quorum";
    done(dir, &format!("{declare} jobs"));
    done(
        dir,
        &format!("{declare} set --argument x-delivery-limit=20"),
    );
    let policy =
        r#"{"pattern": ".*", "definition": {"message-ttl": 1}, "apply-to": "classic_queues"}"#;
    assert_eq!(
        call(api, GUEST, "PUT", "/policies/%2F/all", policy).status,
        201
    );
    poison(dir, "set", 21);
    poison(dir, "jobs", 21);

    // RabbitMQ's tools see only the declared queues.
    let listed = call(api, GUEST, "GET", "/queues", "").body;
    let exported = call(api, GUEST, "GET", "/definitions", "").body;
    for text in [listed, exported, done(dir, "rabbitmqctl list_queues")] {
        assert!(
            text.contains("jobs") && !text.contains("amq.dead-letters"),
            "{text}"
        );
    }
    // A pattern that matches its name does not open the messages of other queues.
    let ann = add_user(api, "ann", "management", "^amq");
    let get = r#"{"ackmode": "ack_requeue_false", "count": 1, "encoding": "auto"}"#;
    let refused = call(api, &ann, "POST", "/queues/%2F/amq.dead-letters/get", get);
    assert!(
        refused.status >= 400 && refused.body.contains("refused"),
        "{}",
        refused.body
    );
    let listed = call(api, &ann, "GET", "/troika/dead-letters", "");
    assert!(
        listed.status == 200 && !listed.body.contains("jobs"),
        "{}",
        listed.body
    );

    server.process.kill();
    let (mut server, _) = start(dir);
    let listed = shown(dir, "dead-letters list");
    let rows = listed.as_array().unwrap().iter();
    let rows =
        Vec::from_iter(rows.map(|row| fields(row, "queue dead_lettered_in reason messages")));
    assert_eq!(
        json!(rows),
        json!([["amq.dead-letters", "jobs", "delivery_limit", 1]])
    );
    assert!(done(dir, "dead-letters peek amq.dead-letters").contains("poison"));
    assert_eq!(
        done(dir, "dead-letters retry amq.dead-letters"),
        "retried messages: 1\n"
    );
    assert_eq!(ready(dir, "jobs"), 1);
    assert_eq!(ready(dir, "amq.dead-letters"), 0);
    server.process.end();
}

/// The broker reads them from its log, which takes a moment.
#[test]
fn dead_letters_on_their_way_are_not_overlooked() {
    const MESSAGES: u64 = 20_000;
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    for queue in ["dead", "archive"] {
        done(dir, &format!("queue declare {queue}"));
    }
    let amqp = listener(dir, "amqp").port();
    let fill = format!(
        "--fill {MESSAGES} --queue jobs --keep --argument x-dead-letter-exchange= \
         --argument x-dead-letter-routing-key=dead"
    );
    assert!(bench(amqp, &fill).status().unwrap().success());
    let mut consumer = HoldingConsumer::hold(dir, "jobs", MESSAGES);
    consumer.reject();
    // A rejection has no answer, and a request on another connection can overtake it in a worker.
    until("the rejection has begun", || {
        let jobs = call(api, GUEST, "GET", "/queues/%2F/jobs", "").json();
        jobs["messages_unacknowledged"] != MESSAGES
    });
    let all = r#"{"all": true, "to": "archive"}"#;
    let retry = "/troika/dead-letters/%2F/dead/retry";
    let retried = call(api, GUEST, "POST", retry, all);
    assert_eq!(retried.json()["messages"], MESSAGES, "{}", retried.body);
    drop(consumer);
    server.process.end();
}

#[test]
fn dead_letters_go_back_to_their_queue() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    assert_eq!(done(dir, "dead-letters list"), "0 dead letters\n");
    for id in ["a", "b", "c", "d", "e"] {
        publish(api, "order.created", id);
    }
    reject(api);

    let listed = shown(dir, "dead-letters list");
    let names = "vhost queue dead_lettered_in reason messages has_more";
    let row = json!(["/", "dead", "orders", "rejected", 5, false]);
    assert_eq!(json!(fields(&listed[0], names)), row);
    assert!(done(dir, "dead-letters list").ends_with("\n5 dead letters\n"));

    // Twice: the first look changes nothing.
    for _ in 0..2 {
        let messages = shown(dir, "dead-letters peek dead --limit 2");
        assert_eq!(ids(&messages), ["a", "b"]);
        let names = "routing_key redelivered payload protocol";
        assert_eq!(
            json!(fields(&messages[0], names)),
            json!(["dead", false, "body of a", "AMQP"])
        );
        let death = &messages[0]["dead_lettered"][0];
        assert_eq!(
            json!(fields(death, "queue reason count exchange routing_keys")),
            json!(["orders", "rejected", 1, "events", ["order.created"]])
        );
    }
    let dead = shown(dir, "queue show dead");
    assert_eq!(
        json!(fields(&dead["queue"], "ready delivered")),
        json!([5, 0])
    );
    let shown_text = done(dir, "dead-letters peek dead --id a");
    assert!(
        shown_text.contains("\n  dead-lettered in orders, first "),
        "{shown_text}"
    );
    assert!(
        shown_text.ends_with("\nbody of a\n\n1 message\n"),
        "{shown_text}"
    );

    assert_eq!(
        done(dir, "dead-letters retry dead --id b"),
        "retried messages: 1\n"
    );
    let back = shown(dir, "queue peek orders");
    assert_eq!(ids(&back), ["b"]);
    assert_eq!(
        json!(fields(&back[0], "exchange routing_key redelivered")),
        json!(["events", "order.created", false])
    );
    // It is no dead letter any more.
    assert_eq!(
        shown(dir, "dead-letters list").as_array().map(Vec::len),
        Some(1)
    );
    assert_eq!(
        done(dir, "dead-letters purge orders"),
        "removed messages: 0\n"
    );
    let first = shown(dir, "dead-letters peek dead --limit 1");
    let id = first[0]["id"].as_str().unwrap();
    let retried = done(
        dir,
        &format!("dead-letters retry dead --to archive --id {id}"),
    );
    assert_eq!(retried, "retried messages: 1\n");
    assert_eq!(ids(&shown(dir, "queue peek archive")), ["a"]);
    assert_eq!(
        done(dir, "dead-letters purge dead --text of.c"),
        "removed messages: 0\n"
    );
    assert_eq!(
        done(dir, "dead-letters purge dead --selector size=3 --id c"),
        "removed messages: 1\n"
    );
    assert_eq!(
        done(dir, "dead-letters retry dead --rate 1000 --reason expired"),
        "retried messages: 0\n"
    );
    assert_eq!(
        done(dir, "dead-letters retry dead --rate 1000 --reason rejected"),
        "retried messages: 2\n"
    );
    assert_eq!(ready(dir, "dead"), 0);
    assert_eq!(ready(dir, "orders"), 3);

    // Its queue is gone: the message stays.
    reject(api);
    done(dir, "queue delete orders");
    let refused = fails(dir, "dead-letters retry dead", 1);
    assert!(refused.contains("3 messages not moved"), "{refused}");
    assert_eq!(ready(dir, "dead"), 3);
    let missing = fails(dir, "dead-letters retry orders", 1);
    assert!(missing.contains("no queue \"orders\""), "{missing}");
    fails(dir, "dead-letters peek dead --selector size=", 2);
    fails(dir, "dead-letters peek dead --since yesterday", 2);
    server.process.end();
}

/// Each request moves one message, and goes on behind it.
#[test]
fn other_messages_stay_among_the_dead_letters() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    done(dir, "binding add events dead --key other");
    for id in ["x", "y"] {
        publish(api, "other", id);
    }
    for id in ["a", "b", "c", "d"] {
        publish(api, "order.created", id);
    }
    reject(api);
    let retried = done(dir, "dead-letters retry dead --rate 10 --limit 2");
    let expected = "retried messages: 2\n2 messages not moved: not dead letters;";
    assert!(retried.starts_with(expected), "{retried}");
    assert_eq!(ids(&shown(dir, "queue peek orders")), ["a", "b"]);
    assert_eq!(
        done(dir, "dead-letters retry dead --to archive --limit 1"),
        "retried messages: 1\n"
    );
    assert_eq!(
        done(dir, "dead-letters purge dead"),
        "removed messages: 1\n"
    );
    assert_eq!(ids(&shown(dir, "queue peek archive")), ["c"]);
    assert_eq!(ids(&shown(dir, "queue peek dead")), ["x", "y"]);
    server.process.end();
}

/// An operator knows what he moves. Publishers are still checked.
#[test]
fn duplicates_are_moved_and_retried() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    done(
        dir,
        "queue declare unique --argument x-message-deduplication=true \
         --argument x-dead-letter-exchange= --argument x-dead-letter-routing-key=dead",
    );
    done(dir, "binding add events unique --key one");
    done(dir, "binding add events archive --key two");
    for key in ["one", "two", "two"] {
        let send = format!("send events {key} --body same -H x-deduplication-header=k");
        done(dir, &send);
    }
    assert_eq!(
        done(dir, "queue move archive unique"),
        "moved messages: 2\n"
    );
    assert_eq!(ready(dir, "unique"), 3);
    reject_from(api, "unique");
    assert_eq!(ready(dir, "dead"), 3);
    assert_eq!(
        done(dir, "dead-letters retry dead"),
        "retried messages: 3\n"
    );
    assert_eq!(ready(dir, "unique"), 3);
    server.process.end();
}

/// The dead letters of several queues are in one. Those of a full queue do not stop the others.
#[test]
fn dead_letters_of_a_full_queue_stay() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    declare(dir);
    done(
        dir,
        "queue declare short --argument x-dead-letter-exchange= \
         --argument x-dead-letter-routing-key=dead --argument x-max-length=1",
    );
    done(dir, "binding add events short --key short");
    for id in ["a", "b"] {
        publish(api, "short", id);
        reject_from(api, "short");
        publish(api, "order.created", id);
    }
    reject(api);
    publish(api, "short", "c");
    let failed = fails(dir, "dead-letters retry dead", 1);
    assert!(
        failed.contains("2 messages not moved: queue \"short\" is full"),
        "{failed}"
    );
    assert_eq!(ids(&shown(dir, "queue peek orders")), ["a", "b"]);
    assert_eq!(ids(&shown(dir, "queue peek short")), ["c"]);
    assert_eq!(ids(&shown(dir, "queue peek dead")), ["a", "b"]);
    server.process.end();
}
