//! What operators see of a disk, on a small file system of the server's own.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::control::{bench, done, fields, json as shown};
use crate::http::{GUEST, call, send, start_at};
use crate::machine::{may_mount, shell_with_own_mounts};
use crate::released_members::{holds, row, rows, start, until};
use crate::server::OperatorServer;
use crate::upgrade::fixture;
use crate::waiting;

const MB: u64 = 1_000_000;

/// A server on a disk of 100 MiB. The link `data` in the test's directory leads to its data.
pub struct SmallDiskServer {
    server: OperatorServer,
    ready: String,
}

impl SmallDiskServer {
    /// `prepare` is a command of the shell that fills the folder `disk`.
    pub fn start(dir: &Path, prepare: &str) -> SmallDiskServer {
        fs::create_dir(dir.join("disk")).unwrap();
        let mut command = shell_with_own_mounts();
        command.arg(format!(
            "mount -t tmpfs -o size=100m disk disk && {prepare} && exec \"$0\" serve --data-dir disk/data \"$@\""
        ));
        command.arg(env!("CARGO_BIN_EXE_troika")).current_dir(dir);
        crate::ports::choose(&mut command, 0);
        let mut server = OperatorServer::of(command, dir.join("log"));
        let ready = server.line();
        assert!(ready.starts_with("troika ready"), "{}", server.log());
        let data = format!("/proc/{}/cwd/disk/data", server.process.id());
        symlink(data, dir.join("data")).unwrap();
        SmallDiskServer { server, ready }
    }

    fn address(&self, listener: &str) -> SocketAddr {
        let mut listeners = self.ready.split_whitespace();
        let found = listeners.find_map(|it| it.strip_prefix(listener)?.strip_prefix('='));
        found.unwrap().parse().unwrap()
    }

    fn metric(&self, path: &str, series: &str) -> u64 {
        let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
        let page = send(self.address("metrics"), request.as_bytes()).body;
        let value = page.lines().find_map(|line| line.strip_prefix(series));
        value.expect(series).trim().parse().unwrap()
    }
}

/// Waits until a new server has its active segment and all spare ones. Then its free space stays the same.
pub fn preallocated_segments(dir: &Path) -> Vec<PathBuf> {
    let mut segments = Vec::new();
    waiting::until("the spares", || {
        let files = fs::read_dir(dir.join("data/log")).unwrap();
        segments = files.map(|it| it.unwrap().path()).collect();
        segments.retain(|file| fs::metadata(file).is_ok_and(|it| it.len() > MB));
        segments.len() == 4
    });
    segments
}

fn status_in(dir: &Path, state: &str) -> Value {
    until(dir, "status", |status| status["disk"]["state"] == state)
}

/// A file of another program leaves this much free.
fn leave_free(dir: &Path, name: &str, bytes: u64) {
    let free = shown(dir, "status")["disk"]["free_bytes"].as_u64().unwrap();
    let zeros = vec![0; (free - bytes) as usize];
    fs::write(dir.join("data/..").join(name), zeros).unwrap();
}

#[test]
fn a_filling_disk_is_explained_before_and_during_the_alarm() {
    if !may_mount("disk::a_filling_disk_is_explained_before_and_during_the_alarm") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("troika.toml"), "limits.disk_free_bytes = 20000000").unwrap();
    let node = SmallDiskServer::start(dir, "true");
    done(dir, "topic declare prices --queues 2");
    for _ in 0..20 {
        done(dir, &format!("send prices --body {}", "x".repeat(100_000)));
    }
    let fill = "--fill 40 --size 100000 --queue orders --keep";
    let filled = bench(node.address("amqp").port(), fill).status();
    assert!(filled.unwrap().success());
    let is_about =
        |bytes: u64, megabytes: u64| (megabytes * MB..(megabytes + 1) * MB).contains(&bytes);
    until(dir, "status", |status| {
        status["disk"]["state"] == "ok"
            && is_about(status["disk"]["live_bytes"].as_u64().unwrap(), 6)
    });
    assert!(is_about(
        node.metric("/metrics", "troika_disk_bytes{part=\"live\"}"),
        6
    ));
    let topic = r#"troika_disk_owner_bytes{kind="topic",vhost="/",name="prices"}"#;
    assert!(is_about(node.metric("/metrics/per-object", topic), 2));

    let owners = "largest owners: queue orders (4.0 MB), topic prices (2.0 MB)";
    for (free, state, code) in [
        (25 * MB, "nearly_full", "disk_nearly_full"),
        (10 * MB, "alarm", "disk_alarm"),
    ] {
        leave_free(dir, state, free);
        let status = status_in(dir, state);
        assert!(status["disk"]["other_bytes"].as_u64() > Some(40 * MB));
        let finding = row(&status["diagnosis"]["findings"], "code", code);
        assert_eq!(
            finding["remedies"],
            json!(["consume", "limit_topics", "add_space"])
        );
        let text = done(dir, "status");
        for words in [owners, "refuses sends rather than delete"] {
            assert!(text.contains(words), "{text}");
            node.server.says(words);
        }
    }
    for name in ["nearly_full", "alarm"] {
        fs::remove_file(dir.join("data/..").join(name)).unwrap();
    }
    status_in(dir, "ok");
    node.server.says("the disk is no longer nearly full");

    let report = |login| call(node.address("management"), login, "GET", "/troika/disk", "");
    assert_eq!(report(GUEST).json()["owners"][0]["name"], "orders");
    done(dir, "user add bob --password secret --tags policymaker");
    let bob = BASE64_STANDARD.encode("bob:secret");
    assert_eq!(
        call(node.address("management"), &bob, "GET", "/whoami", "").status,
        200
    );
    assert_eq!(report(&bob).status, 401);
}

#[test]
fn owners_of_every_kind_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _server = start(dir, "b3e03e10/node", "");
    done(
        dir,
        "exchange declare later --type x-delayed-message --argument x-delayed-type=fanout",
    );
    for (to, bytes) in [
        ("later key --header x-delay=3600000", 30_000),
        ("mqtt://large --retain", 20_000),
        ("topic://late.news", 10_000),
        ("queue://late.held", 5000),
    ] {
        done(dir, &format!("send {to} --body {}", "x".repeat(bytes)));
    }
    let report = shown(dir, "disk");
    let found = Vec::from_iter(rows(&report["owners"]).map(|it| json!(fields(it, "kind name"))));
    for kind in ["topic", "stream", "history"] {
        assert!(
            found[..3].contains(&json!([kind, format!("paged-{kind}")])),
            "{report}"
        );
    }
    let others = json!([
        ["scheduled", null],
        ["retained", null],
        ["subscription", "amq.sub.late.reader"],
        ["queue", "late.held"],
        ["topic", "early-topic"],
        ["topic", "late-topic"],
        ["transactions", null],
    ]);
    assert_eq!(json!(found[3..]), others, "{report}");
}

/// The queues need several turns of the event loop, and the retained messages several runs.
#[test]
fn owners_add_up_over_several_steps() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("troika.toml"), "listeners.mqtt = 0").unwrap();
    let (_server, mqtt) = start_at(dir, "mqtt");
    let queue = |number| json!({ "vhost": "/", "name": format!("q{number}"), "durable": true });
    let definitions = json!({ "queues": Vec::from_iter((0..1200).map(queue)) });
    fs::write(dir.join("queues.json"), definitions.to_string()).unwrap();
    done(dir, "definitions import queues.json");
    for (queue, body) in [("q0", "xxxxxxxxxxxx"), ("q999", "x")] {
        done(dir, &format!("send queue://{queue} --body {body}"));
    }
    let words =
        "bench mqtt --quiet --retained 2100 --size 50 --messages 1 --warmup 0 --keep --port";
    let mut load = Command::new(env!("CARGO_BIN_EXE_troika"));
    let output = load
        .args(words.split(' '))
        .arg(mqtt.port().to_string())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let retained = shown(dir, "mqtt retained list --limit 3000");
    let sizes = Vec::from_iter(rows(&retained).map(|it| it["stored_bytes"].as_u64().unwrap()));
    assert_eq!(sizes.len(), 2100);
    let owners = &shown(dir, "disk")["owners"];
    assert_eq!(
        row(owners, "kind", "retained")["bytes"],
        sizes.iter().sum::<u64>()
    );
    let queues = rows(owners).filter(|it| it["kind"] == "queue");
    assert_eq!(Vec::from_iter(queues.map(|it| &it["name"])), ["q0", "q999"]);
    let sum: u64 = rows(owners).map(|it| it["bytes"].as_u64().unwrap()).sum();
    assert_eq!(shown(dir, "disk")["vhosts"][0]["bytes"], sum);
}

#[test]
fn a_stuck_alarm_of_b3e03e10_ends_at_the_first_start() {
    if !may_mount("disk::a_stuck_alarm_of_b3e03e10_ends_at_the_first_start") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::copy(
        fixture("b3e03e10/stuck-alarm.tar.gz"),
        dir.join("stuck.tar.gz"),
    )
    .unwrap();
    let settings = "[[users]]\nname = 'ann'\npassword = 'sesame'\ntags = ['administrator']";
    fs::write(dir.join("troika.toml"), settings).unwrap();
    // Less is free than the default limit of the alarm.
    let prepare =
        "tar xzf stuck.tar.gz -C disk && test $(df -B1 --output=avail disk | tail -1) -lt 50000000";
    let _node = SmallDiskServer::start(dir, prepare);
    status_in(dir, "ok");
    done(dir, "send queue://kept --body new");
    holds(dir, "kept", &["k0", "k1", "k2", "new"]);
    holds(dir, "backlog", &[]);
}

/// Holes in place of all reserved space stand for a file system that reserves none.
#[test]
fn a_log_without_space_waits_and_fails_the_readiness_probe() {
    if !may_mount("disk::a_log_without_space_waits_and_fails_the_readiness_probe") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("troika.toml"), "limits.disk_free_bytes = 1000000").unwrap();
    let node = SmallDiskServer::start(dir, "true");
    let probe = |name: &str| {
        let request = format!("GET /health/{name} HTTP/1.0\r\nHost: localhost\r\n\r\n");
        send(node.address("metrics"), request.as_bytes())
    };
    done(dir, "queue declare orders");
    done(dir, "send queue://orders --body before");
    for file in preallocated_segments(dir) {
        let mut punch = Command::new("fallocate");
        let is_spare = file.to_string_lossy().contains("spare-");
        punch.args([
            "--punch-hole",
            "--length",
            "64M",
            "--offset",
            if is_spare { "0" } else { "16K" },
        ]);
        assert!(punch.arg(file).status().unwrap().success());
    }
    let filler = dir.join("data/../filler");
    assert!(fs::write(&filler, vec![0; 110 * MB as usize]).is_err());

    thread::scope(|scope| {
        let change = format!(
            "rabbitmqctl set_global_parameter large \"{}\"",
            "x".repeat(30_000)
        );
        let change = scope.spawn(move || done(dir, &change));
        waiting::until("not ready", || probe("ready").status == 503);
        assert!(probe("ready").body.contains("the log waits for disk space"));
        assert_eq!(probe("live").status, 200);
        until(dir, "status", |status| {
            let mut findings = rows(&status["diagnosis"]["findings"]);
            findings.any(|it| it["code"] == "disk_stalled")
        });
        assert!(!change.is_finished());
        fs::remove_file(&filler).unwrap();
    });
    assert_eq!(probe("ready").status, 200);
    until(dir, "status", |status| status["disk_alarm"] == false);
    done(dir, "send queue://orders --body after");
    assert_eq!(rows(&shown(dir, "queue peek orders")).count(), 2);
    assert!(node.server.log().contains("the log is written again"));
}
