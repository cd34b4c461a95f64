//! A planned stop costs no more than a crash.

use std::net::SocketAddr;
use std::path::Path;

use crate::control::{done, json};
use crate::holding_consumer::HoldingConsumer;
use crate::http::{GUEST, call, start};
use crate::waiting::until;

/// Queues that lose their message if its consumer leaves.
const QUEUES: [(&str, &str); 2] = [
    ("brief", r#"{"durable": true, "auto_delete": true}"#),
    (
        "once",
        r#"{"durable": true, "arguments": {"x-queue-type": "quorum", "x-delivery-limit": 0}}"#,
    ),
];

fn fill(dir: &Path, api: SocketAddr) {
    for (queue, fields) in QUEUES {
        assert_eq!(
            call(api, GUEST, "PUT", &format!("/queues/%2F/{queue}"), fields).status,
            201
        );
        done(dir, &format!("send queue://{queue} --body kept"));
    }
}

fn hold(dir: &Path) -> [HoldingConsumer; 2] {
    QUEUES.map(|(queue, _)| HoldingConsumer::hold(dir, queue, 1))
}

fn await_ready(dir: &Path, queue: &str) {
    until("the message is ready", || {
        json(dir, &format!("queue show {queue}"))["queue"]["ready"] == 1
    });
}

#[test]
fn a_planned_stop_keeps_auto_delete_queues_and_counts_no_failed_delivery() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    fill(dir, api);
    for (stop, resume) in [
        ("rabbitmq-upgrade drain", "rabbitmq-upgrade revive"),
        ("rabbitmqctl stop_app", "rabbitmqctl start_app"),
    ] {
        let _consumers = hold(dir);
        done(dir, stop);
        QUEUES.iter().for_each(|(queue, _)| await_ready(dir, queue));
        done(dir, resume);
    }
    let _consumers = hold(dir);
    server.process.end();
    let (mut server, api) = start(dir);
    QUEUES.iter().for_each(|(queue, _)| await_ready(dir, queue));

    drop(hold(dir));
    until("the queue ends with a consumer that leaves", || {
        call(api, GUEST, "GET", "/queues/%2F/brief", "").status == 404
    });
    server.process.end();
}
