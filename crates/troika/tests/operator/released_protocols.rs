//! What releases store from b3e03e10 on. The expected values are those that `write_protocols.py` of the engine's
//! fixtures sends.

use std::path::Path;

use serde_json::json;

use crate::control::fields;
use crate::released_members::{ask, holds, row, rows, until};

pub fn check_mqtt(dir: &Path, p: &str) {
    let session = ask(dir, &format!("mqtt session show {p}-absent"));
    assert_eq!(
        fields(&session["subscriptions"][0], "filter qos no_local"),
        [json!(format!("{p}/state/#")), json!(2), json!(true)]
    );
    let retained = ask(dir, &format!("mqtt retained list --name {p}"));
    let topics = Vec::from_iter(rows(&retained).map(|it| it["topic"].clone()));
    assert_eq!(topics, [format!("{p}/state/door")]);
    let message = ask(dir, &format!("mqtt retained show {p}/state/door"));
    assert_eq!(message["payload"], "shut");
    let queue = format!("mqtt-subscription-{p}-absentqos1");
    holds(dir, &queue, &["open", "shut"]);
}

/// Three messages came in one frame, and three in a compressed batch.
pub fn check_streams(dir: &Path, p: &str) {
    let stream = format!("{p}.packed");
    holds(dir, &stream, &["s0", "s1", "s2", "s3", "s4", "s5"]);
    let shown = ask(dir, &format!("stream show {stream}"));
    let stored = ["reader", "writer"].map(|name| &row(&shown["tracking"], "name", name)["value"]);
    assert_eq!(stored, [2, 6]);
    ask(dir, &format!("send {p}.super 1 --body part"));
    holds(dir, &format!("{p}.super-1"), &["part"]);
}

/// The replay has filled its target, and goes on when that has room.
fn check_history(dir: &Path, p: &str) {
    let settled = ask(dir, &format!("queue peek {p}.settled --history"));
    let rejected = Vec::from_iter(rows(&settled).map(|it| &it["settlement"]["rejected"]));
    assert_eq!(rejected, [false, false, true]);
    holds(dir, &format!("{p}.settled"), &["h3"]);
    holds(dir, &format!("{p}.again"), &["h0", "h1"]);
    ask(dir, &format!("queue purge {p}.again --text h0"));
    holds(dir, &format!("{p}.again"), &["h1", "h2"]);
}

fn check_amqp10_and_composite(dir: &Path, p: &str) {
    let message = &ask(dir, &format!("queue peek {p}.annotated"))[0];
    assert_eq!(
        fields(message, "protocol payload"),
        ["AMQP 1.0", "annotated"]
    );
    assert_eq!(message["properties"]["headers"]["colour"], "green");
    assert_eq!(message["attempts"], 1);
    for queue in [format!("{p}.left"), format!("{p}.right")] {
        let message = &ask(dir, &format!("queue peek {queue}"))[0];
        assert_eq!(fields(message, "routing_key payload"), [&queue, "both"]);
    }
}

/// Each has two full index pages and a partial one.
fn check_pages(dir: &Path) {
    ask(dir, "send paged-topic --body 1060");
    ask(dir, "send queue://paged-stream --body 1060");
    for (name, count) in [
        ("paged-topic", 1061),
        ("paged-stream", 1061),
        ("paged-history --history", 1060),
    ] {
        let messages = ask(dir, &format!("queue peek {name} --limit 2000"));
        let bodies = Vec::from_iter(rows(&messages).map(|it| it["payload"].clone()));
        let sent = Vec::from_iter((0..count).map(|number| number.to_string()));
        assert_eq!(bodies, sent, "{name}");
    }
}

/// The queue's limit of one message is still suspended.
fn check_migration(dir: &Path) {
    let shovel = ask(dir, "bridge show migrate:migrated");
    assert_eq!(fields(&shovel["intake"], "moved waiting"), [2, 2]);
    ask(dir, "send queue://migrated --body new");
    holds(dir, "migrated", &["early", "late", "new"]);
}

pub fn check_protocols(dir: &Path) {
    for p in ["early", "late"] {
        check_mqtt(dir, p);
        check_streams(dir, p);
        check_history(dir, p);
        check_amqp10_and_composite(dir, p);
    }
    // The wills wait for their delay.
    until(dir, "table list", |it| {
        row(it, "name", "wills")["used"] == 2
    });
    check_pages(dir);
    check_migration(dir);
}

/// All that, and what `write_accounts.py` adds from a68551c2 on.
pub fn check_accounts(dir: &Path) {
    check_protocols(dir);
    for p in ["early", "late"] {
        let vhosts = ask(dir, "list vhosts");
        assert_eq!(
            row(&vhosts, "name", &format!("{p}-limited"))["max_stored_bytes"],
            5_000_000
        );
        // Its connection has ended with the node.
        until(dir, "list queues", |it| {
            rows(it).all(|it| it["name"] != format!("{p}.exclusive"))
        });
        let received = ask(dir, &format!("receive {p}.unacknowledged"));
        assert_eq!(
            fields(&received, "payload redelivered"),
            [json!("held"), json!(true)]
        );
    }
}

/// All that, and what `write_delays.py` adds from 7cabbc064 on. The delays may have ended.
pub fn check_delays(dir: &Path) {
    check_accounts(dir);
    for p in ["early", "late"] {
        until(dir, &format!("queue show {p}.retried"), |it| {
            let counts = fields(&it["queue"], "delayed ready");
            counts == [1, 0] || counts == [0, 1]
        });
        holds(dir, &format!("{p}.auto-delete"), &["waits"]);
        let waiting = ask(dir, &format!("scheduled list --to {p}-levels"));
        if !rows(&waiting).map(|it| &it["payload"]).eq(["two hours"]) {
            holds(dir, &format!("{p}-levels"), &["two hours"]);
        }
    }
}
