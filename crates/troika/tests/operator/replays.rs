//! The history of a queue: looking at it, replaying it, and what it gives up on a disk that fills.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::control::{bench, done, fails, fields, json as shown, warnings};
use crate::holding_consumer::listener;
use crate::http::{GUEST, call, start};
use crate::machine::{may_mount, shell_with_own_mounts};
use crate::messages::{declare, ids, publish, ready, reject};
use crate::server::OperatorServer;
use crate::waiting::until;

const KEEP: &str = r#"policy set keep ^orders$ {"history":"1h"}"#;

fn acknowledge(api: SocketAddr) {
    let get = r#"{"ackmode": "ack_requeue_false", "count": 100, "encoding": "auto"}"#;
    let got = call(api, GUEST, "POST", "/queues/%2F/orders/get", get);
    assert_eq!(got.status, 200, "{}", got.body);
}

/// `orders` has acknowledged a and b, and rejected c.
fn settle_three(dir: &Path, api: SocketAddr) {
    declare(dir);
    let absent = fails(dir, "queue replay orders --since 1h", 1);
    assert!(absent.contains("history"), "{absent}");
    done(dir, KEEP);
    publish(api, "order.created", "a");
    publish(api, "order.created", "b");
    acknowledge(api);
    publish(api, "order.created", "c");
    reject(api);
}

fn last_replay(dir: &Path) -> Value {
    let replays = shown(dir, "queue replays");
    replays.as_array().unwrap().last().unwrap().clone()
}

#[test]
fn settled_messages_are_shown_and_replayed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    settle_three(dir, api);
    let kept = shown(dir, "queue peek orders --history");
    assert_eq!(ids(&kept), ["a", "b", "c"]);
    assert_eq!(kept[2]["settlement"]["rejected"], true);
    let found = done(dir, "trace --id b");
    assert!(found.contains("  acknowledged 2"), "{found}");
    let row = &shown(dir, "queue show orders")["queue"];
    assert_eq!(fields(row, "ready history_messages"), [0, 3]);

    let counted = done(dir, "queue replay orders --since 1h --dry-run");
    assert!(counted.starts_with("3 messages to replay"), "{counted}");
    let earlier = shown(dir, "queue replay orders --since 2h --until 1h");
    assert_eq!(earlier["messages"], 0);
    assert_eq!(shown(dir, "queue replays"), json!([]));

    let said = done(dir, "queue replay orders --since 1h");
    let end = "replayed 3 messages to the queue \"orders\"\n";
    assert!(said.ends_with(end), "{said}");
    let copies = shown(dir, "queue peek orders");
    assert_eq!(ids(&copies), ["a", "b", "c"]);
    let headers = json!({"size": 3, "TROIKA_REPLAY": 1});
    assert_eq!(copies[0]["properties"]["headers"], headers);
    acknowledge(api);
    assert_eq!(shown(dir, "queue peek orders --history"), kept);

    let some = "queue replay orders --since 1h --to archive --selector JMSMessageID<>'b'";
    assert_eq!(fields(&shown(dir, some), "total sent"), [3, 2]);
    assert_eq!(ids(&shown(dir, "queue peek archive")), ["a", "c"]);
    assert!(fails(dir, "queue cancel-replay 2", 1).contains("has already ended"));
    assert!(fails(dir, "queue replay orders --since 1h --to none", 1).contains("none"));
    for limit in ["message-ttl", "max-length"] {
        done(
            dir,
            &format!("queue declare {limit} --argument x-{limit}=0"),
        );
        let words = format!("queue replay orders --since 1h --to {limit}");
        let refusal = fails(dir, &words, 1);
        assert!(refusal.contains(&format!("its {limit} is 0")), "{refusal}");
    }

    let temporary = call(
        api,
        GUEST,
        "PUT",
        "/queues/%2F/brief",
        r#"{"durable": false}"#,
    );
    assert_eq!(temporary.status, 201);
    let warned = warnings(dir, r#"policy set brief ^brief$ {"history":"1h"}"#);
    assert!(warned.contains("durable"), "{warned}");
    done(dir, "policy delete keep");
    fails(dir, "queue peek orders --history", 1);
    server.process.end();
}

#[test]
fn a_replay_continues_after_a_kill_and_can_be_cancelled() {
    const MESSAGES: u64 = 3000;
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    done(dir, KEEP);
    let flow = format!("--messages {MESSAGES} --size 100 --queue orders --keep");
    let amqp = listener(dir, "amqp").port();
    assert!(bench(amqp, &flow).status().unwrap().success());
    // The replay stops when this is full.
    done(dir, "queue declare narrow");
    done(dir, r#"policy set narrow ^narrow$ {"max-length":1000}"#);
    done(dir, "queue replay orders --since 1h --to narrow --detach");
    until("it waits", || last_replay(dir)["state"] == "target_full");
    server.process.kill();

    let (mut server, _) = start(dir);
    done(dir, "policy delete narrow");
    until("it ends", || last_replay(dir)["state"] == "finished");
    assert_eq!(ready(dir, "narrow"), MESSAGES);

    done(dir, "queue replay orders --since 1h --rate 1 --detach");
    let cancelled = shown(dir, "queue cancel-replay 2");
    assert_eq!(cancelled["state"], "cancelled");
    assert_eq!(ready(dir, "orders"), cancelled["sent"]);
    server.process.end();
}

#[test]
fn a_replay_needs_the_rights_to_read_the_queue_and_to_write_to_the_target() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    settle_three(dir, api);
    let user = r#"{"password": "sesame", "tags": "management"}"#;
    assert_eq!(call(api, GUEST, "PUT", "/users/ann", user).status, 201);
    let ann = BASE64.encode("ann:sesame");
    let history = "/troika/history/%2F/orders";
    let order = r#"{"since_ms": 0, "to": "archive"}"#;
    done(dir, "queue replay orders --since 1h --rate 1 --detach");
    for (read, write, may_look, may_replay) in [
        ("^archive$", ".*", false, false),
        ("^orders$", "^$", true, false),
        ("^orders$", ".*", true, true),
    ] {
        let rights = json!({"configure": "", "write": write, "read": read}).to_string();
        call(api, GUEST, "PUT", "/permissions/%2F/ann", &rights);
        for (method, end, body, may) in [
            ("GET", "", "", may_look),
            ("GET", "/messages?text=body", "", may_look),
            ("POST", "/preview", order, may_replay),
            ("POST", "/replay", order, may_replay),
        ] {
            let reply = call(api, &ann, method, &format!("{history}{end}"), body);
            assert_eq!(
                reply.status < 300,
                may,
                "{read} {write} {end}: {}",
                reply.body
            );
        }
        let listed = call(api, &ann, "GET", "/troika/replays", "").json();
        assert_eq!(listed != json!([]), may_look, "{listed}");
    }
    assert_eq!(last_replay(dir)["user"], "ann");
    assert!(done(dir, "changes").contains("replay queue"));
    server.process.end();
}

#[test]
fn history_leaves_a_filling_disk_before_publishers_are_blocked() {
    const MB: u64 = 1 << 20;
    if !may_mount("history_leaves_a_filling_disk_before_publishers_are_blocked") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::create_dir(dir.join("disk")).unwrap();
    let config = "[limits]\ndisk_free_bytes = 4000000\n";
    fs::write(dir.join("troika.toml"), config).unwrap();
    let mut command = shell_with_own_mounts();
    command.arg("mount -t tmpfs -o size=100m disk disk && exec \"$0\" serve --data-dir disk/data");
    command.arg(env!("CARGO_BIN_EXE_troika")).current_dir(dir);
    crate::ports::choose(&mut command, 0);
    let mut server = OperatorServer::of(command, dir.join("log"));
    let line = server.line();
    let address = |name: &str| -> SocketAddr {
        let found = line.split_whitespace().find_map(|it| it.strip_prefix(name));
        found.unwrap().parse().unwrap()
    };
    let (api, amqp) = (address("management="), address("amqp=").port());
    let disk = format!("/proc/{}/cwd/disk", server.process.id());
    let has_room = || {
        let disk = rustix::fs::statvfs(&disk).unwrap();
        disk.f_bavail * disk.f_frsize > 24 * MB
    };
    // 150 MB in all.
    for _ in 0..10 {
        let flow = "--messages 240 --size 65536 --window 16 --queue orders --keep \
                    --argument x-history=1h";
        assert!(bench(amqp, flow).status().unwrap().success());
        until("history has made room", has_room);
    }
    let history = call(api, GUEST, "GET", "/troika/history/%2F/orders", "").json();
    let [kept, dropped] = ["messages", "dropped"].map(|name| history[name].as_u64().unwrap());
    assert!(kept > 0 && kept + dropped == 2400, "{history}");
    assert!(!server.log().contains("alarm"), "{}", server.log());
    server.process.end();
}
