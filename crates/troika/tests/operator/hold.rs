//! What a restore says about the next start, and the hold that keeps all of it waiting.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use mqtt::Qos;
use serde_json::{Value, json};

use crate::bridges::{metrics, once, shovel};
use crate::control::{done, json as shown, warnings};
use crate::holding_consumer::listener;
use crate::member_backup::{self, BackedUpMember, start_all};
use crate::mqtt_objects::WITH_MQTT;
use crate::mqtt_objects::device::MqttDevice;
use crate::reload::configure;
use crate::server::{OperatorServer, command, free_address, refusal};
use crate::verdict::finding;
use crate::waiting::until;

fn start(dir: &Path) -> OperatorServer {
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    server
}

/// Retention runs once a second, and everything else at once.
fn let_timers_run(dir: &Path) {
    until("two seconds", || {
        shown(dir, "status")["seconds"].as_u64() >= Some(2)
    });
}

fn count(dir: &Path, words: &str) -> usize {
    shown(dir, words).as_array().unwrap().len()
}

fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part} in:\n{text}");
    }
}

/// Leaves the held data of an empty server.
fn restore_empty(dir: &Path) {
    let server = start(dir);
    done(dir, "backup empty");
    drop(server);
    let report = done(dir, "restore empty --replace");
    assert_has(&report, &["No bridge will connect, and nothing has"]);
    done(dir, "restore empty --replace --hold");
}

#[test]
fn a_held_server_connects_to_nobody_until_it_is_released() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let peers = [(); 4].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [partner, upstream, broker, name_server] =
        peers.each_ref().map(|it| it.local_addr().unwrap());
    let server = start(dir);
    let source = json!({"src-uri": format!("amqp://app:sesame@{partner}"), "src-queue": "orders",
        "dest-uri": "amqp://", "dest-queue": "orders"});
    done(dir, &format!("bridge add from-partner {source}"));
    let local = shovel("a", "amqp://", "b");
    done(dir, &format!("bridge add local {local}"));
    once(dir, "local", "state", "running");
    let uri = json!({"uri": format!("amqp://{upstream}")});
    done(
        dir,
        &format!("bridge add up {uri} --kind federation-upstream"),
    );
    done(dir, r#"policy set p ^events$ {"federation-upstream":"up"}"#);
    done(dir, "exchange declare events --type fanout");
    done(dir, "backup monday");
    drop(server);
    for peer in &peers {
        peer.set_nonblocking(true).unwrap();
        while peer.accept().is_ok() {}
    }
    let settings = format!(
        "rocketmq.name_servers = ['{name_server}']\n\
         activemq.network_connectors = [{{name = 'west', uri = 'static:(tcp://{broker})'}}]\n"
    );
    configure(dir, &settings);

    let lines = [
        &*format!("\n  shovel \"from-partner\": amqp://, amqp://app:****@{partner}\n"),
        &format!("\n  federation upstream \"up\": amqp://{upstream}\n"),
        &format!("\n  network connector \"west\": {broker}\n"),
        &format!("\n  registration of broker \"broker-a\": {name_server}\n"),
    ];
    let report = done(dir, "restore monday --replace");
    assert_has(&report, &lines);
    assert_has(&report, &["At its next start", "restore with --hold"]);
    let report = done(dir, "restore monday --replace --hold");
    assert_has(&report, &lines);
    assert_has(&report, &["After `troika hold release`", "is held"]);

    // A crash does not end the hold.
    drop(start(dir));
    let mut server = start(dir);
    server.says("is held since a restore");
    done(dir, "send queue://a --body one");
    let_timers_run(dir);
    for bridge in ["from-partner", "local", "up", "west"] {
        once(dir, bridge, "state", "paused");
    }
    assert_eq!(count(dir, "queue peek a"), 1);
    assert!(peers.iter().all(|it| it.accept().is_err()));
    let status = shown(dir, "status");
    assert_eq!(status["hold"]["since_ms"], finding(dir, "held")["since_ms"]);
    let findings = status["diagnosis"]["findings"].as_array().unwrap().iter();
    let codes = Vec::from_iter(findings.map(|it| &it["code"]));
    assert_eq!(codes, ["held", "no_consumer"]);
    assert_has(&metrics(dir, ""), &["\ntroika_held 1\n"]);

    assert_eq!(warnings(dir, "hold release"), "");
    for peer in &peers {
        until("a connection", || peer.accept().is_ok());
    }
    once(dir, "local", "forwarded", 1);
    server.says("the hold is released");
    assert_has(&metrics(dir, ""), &["\ntroika_held 0\n"]);
    assert_has(&done(dir, "changes"), &["release hold"]);
    server.process.kill();
    let _server = start(dir);
    assert_eq!(shown(dir, "status")["hold"], Value::Null);
    assert_has(&warnings(dir, "hold release"), &["was not held"]);
    assert_eq!(done(dir, "hold release"), "nothing was held\n");
}

#[test]
fn old_messages_are_counted_and_stay_readable_until_the_release() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    configure(dir, &format!("retention.partition_bytes = 1\n{WITH_MQTT}"));
    // Under a hold, even the shortest limits remove nothing before the backup.
    restore_empty(dir);
    let server = start(dir);
    for words in [
        "queue declare short --argument x-message-ttl=1",
        "queue declare idle --argument x-expires=1",
        "queue declare log --argument x-queue-type=stream --argument x-max-age=1s",
        "queue declare woken",
        "topic declare Shop --queues 1",
        "exchange declare later --type x-delayed-message --argument x-delayed-type=fanout",
        "binding add later woken",
        "send later --body due -H x-delay=1",
        "send later --body tomorrow -H x-delay=86400000",
    ] {
        done(dir, words);
    }
    for place in ["queue://short", "queue://log", "Shop"].repeat(3) {
        done(dir, &format!("send {place} --body old"));
    }
    let device = MqttDevice::with_will(listener(dir, "mqtt"), "sensor", "gone");
    let_timers_run(dir);
    done(dir, "backup monday");
    drop((server, device));

    // The backup of a held server is held, too.
    let mut report = String::new();
    until("the age of the stream", || {
        report = done(dir, "restore monday --replace");
        report.contains("retention of streams: 3 (3 of \"log\")\n")
    });
    let lines = [
        "\n  expired messages: 3 (3 of \"short\")\n",
        "\n  messages beyond the retention of topics: 2 (2 of \"Shop\")\n",
        "\n  delayed messages and scheduled jobs that are due: 1\n",
        "\n  wills of MQTT clients, unless they return: 1\n",
        "\n  queues that are deleted if unused: 1 (\"idle\" after 1ms)\n",
        "The server is held",
    ];
    assert_has(&report, &lines);
    let _server = start(dir);
    let mut watcher = MqttDevice::connect(dir, "watcher");
    watcher.subscribe("#", Qos::AtMostOnce);
    let_timers_run(dir);
    let counts = || {
        let lists = ["queue peek short", "queue peek log", "trace --queue Shop"];
        let [short, log, shop] = lists.map(|words| count(dir, words));
        let idle = done(dir, "list queues").contains("idle");
        (short, log, shop, count(dir, "queue peek woken"), idle)
    };
    assert_eq!(done(dir, "receive short").trim(), "old");
    assert_eq!(counts(), (2, 3, 3, 0, true));
    assert_eq!(count(dir, "scheduled list"), 2);

    done(dir, "hold release");
    assert_eq!(watcher.message(), "gone 0 false offline");
    until("what the report has said", || {
        counts() == (0, 0, 1, 1, false)
    });
}

#[test]
fn held_data_does_not_seek_the_brokers_of_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    restore_empty(dir);
    fs::write(dir.join("secret"), "the secret of this test").unwrap();
    let (master, port) = (free_address(), free_address().port());
    let keys =
        format!("role = 'slave'\nmaster = '{master}'\nport = {port}\nsecret_file = 'secret'");
    configure(dir, &format!("[replication]\n{keys}"));
    assert_has(&refusal(command(dir)), &["this data is held", "slave"]);
    let own = free_address();
    let keys = format!(
        "discovery = 'name_servers'\ngroup = 'g'\nadvertise = '{own}'\nsecret_file = 'secret'"
    );
    configure(
        dir,
        &format!("rocketmq.name_servers = ['{master}']\n[cluster]\n{keys}"),
    );
    assert_has(
        &refusal(command(dir)),
        &["this data is held", "name_servers"],
    );
}

#[test]
fn a_cluster_that_held_data_founds_is_held_until_any_member_releases_it() {
    let root = tempfile::tempdir().unwrap();
    let mut members = member_backup::three(root.path());
    let first = members[0].dir.clone();
    restore_empty(&first);
    let server = start(&first);
    done(&first, "queue declare short --argument x-message-ttl=1");
    done(&first, "send queue://short --body old");
    drop(server);
    start_all(&mut members);

    // Another member leads now.
    members[0].server = None;
    let others = &members[1..];
    let waiting = |it: &BackedUpMember| it.json("queue peek short").as_array().map(Vec::len);
    for member in others {
        assert_eq!(member_backup::until(others, || waiting(member)), 1);
        assert!(member.json("status")["hold"].is_object());
    }
    member_backup::until(others, || others[0].does("hold release").then_some(()));
    member_backup::until(others, || {
        let is_released = |it| waiting(it) == Some(0) && it.json("status")["hold"].is_null();
        others.iter().all(is_released).then_some(())
    });
}
