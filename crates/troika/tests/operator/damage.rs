//! Damaged logs of a cluster's members, and of a single node.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;

use crate::bridges::{add_user, metrics};
use crate::control::{done, json, troika};
use crate::http::{GUEST, call, start};
use crate::server::OperatorServer;
use crate::two_machines::SmallCluster;
use crate::verdict::finding;

const SCRUB_OFTEN: &str = "scrub.pause_seconds = 1";

/// The segment of a node that has this text, and its offset there.
fn place_of(dir: &Path, text: &str) -> (PathBuf, u64) {
    let files = fs::read_dir(dir.join("data/log")).unwrap().flatten();
    let mut segments = files.filter(|it| it.file_name().to_string_lossy().ends_with(".log"));
    let found = segments.find_map(|segment| {
        let mut start = vec![0; 1 << 18];
        let file = fs::File::open(segment.path()).unwrap();
        file.read_at(&mut start, 0).unwrap();
        let mut windows = start.windows(text.len());
        let offset = windows.position(|it| it == text.as_bytes())?;
        Some((segment.path(), offset as u64))
    });
    found.unwrap_or_else(|| panic!("no segment has {text}"))
}

fn overwrite(dir: &Path, text: &str, bytes: &[u8]) {
    let (segment, offset) = place_of(dir, text);
    let file = OpenOptions::new().write(true).open(segment).unwrap();
    file.write_all_at(bytes, offset).unwrap();
}

/// Waits until three members with data can lose any. Returns the leader, then the others.
fn whole(cluster: &SmallCluster) -> [usize; 3] {
    let leader = cluster.until("any one node can fail", || {
        (0..3).find(|node| {
            let status = cluster.status(*node);
            status["role"] == "leader"
                && status["next_failure"] == "any one node can fail"
                && status["members"].as_array().map(Vec::len) == Some(3)
                && status["alarms"].as_array().is_some_and(Vec::is_empty)
        })
    });
    [0, 1, 2].map(|later| (leader + later) % 3)
}

/// With the queue `orders`. The last node is down, and lacks it and its two messages.
fn with_two_copies() -> (SmallCluster, [usize; 3]) {
    let mut cluster = SmallCluster::new(3);
    for node in 0..3 {
        cluster.configure(node, "voter", 3, SCRUB_OFTEN);
        cluster.start(node);
    }
    let nodes = whole(&cluster);
    cluster.servers[nodes[2]] = None;
    for command in [
        "queue declare orders",
        "send queue://orders --body first-order",
        "send queue://orders --body second-order",
    ] {
        let is_done = || troika(&cluster.dir(nodes[0]), command).status.success();
        cluster.until(command, || is_done().then_some(()));
    }
    (cluster, nodes)
}

#[test]
fn a_member_with_a_zeroed_end_waits_for_the_intact_one() {
    let (mut cluster, [intact, damaged, behind]) = with_two_copies();
    (cluster.servers[intact], cluster.servers[damaged]) = (None, None);
    overwrite(&cluster.dir(damaged), "first-order", &[0; 1 << 18]);
    cluster.start(behind);
    let remedy = format!("Start {}.", cluster.names[intact]);
    for _ in 0..2 {
        cluster.start(damaged);
        for node in [damaged, behind] {
            cluster.says(node, "cluster status", &["was damaged", &remedy]);
        }
    }
    cluster.start(intact);
    let [leader, ..] = whole(&cluster);
    cluster.says(leader, "trace --text first-order", &["orders in /: ready"]);
}

#[test]
fn a_damaged_node_of_a_pair_names_one_remedy() {
    let mut cluster = SmallCluster::new(2);
    (0..2).for_each(|node| cluster.start_as(node, "voter", 2));
    for command in [
        "queue declare orders",
        "send queue://orders --body first-order",
    ] {
        let is_done = || troika(&cluster.dir(0), command).status.success();
        cluster.until(command, || is_done().then_some(()));
    }
    cluster.until("it has the message", || {
        (cluster.status(0)["pair"]["state"] == "in-step").then_some(())
    });
    cluster.servers.fill_with(|| None);
    overwrite(&cluster.dir(0), "first-order", &[0; 1 << 18]);
    cluster.start(0);
    cluster.says(
        0,
        "cluster status",
        &["`troika cluster take-over` goes on without it"],
    );
    let status = done(&cluster.dir(0), "cluster status");
    assert!(
        !status.contains("force-recover") && !status.contains("serving alone"),
        "{status}"
    );
}

#[test]
fn known_damage_is_an_alarm_until_the_whole_cluster_heals_it() {
    let (mut cluster, [damaged, intact, absent]) = with_two_copies();
    overwrite(&cluster.dir(damaged), "first-order", b"F");
    let alarm = format!("the log of {} is damaged", cluster.names[damaged]);
    cluster.says(intact, "cluster status", &["leads its cluster", &alarm]);
    for node in [damaged, intact] {
        cluster.says(node, "status", &[&alarm, "replaces its data"]);
    }
    cluster.says(intact, "trace --text first-order", &["orders in /: ready"]);
    let log = cluster.servers[damaged].as_ref().unwrap().log();
    assert!(log.contains("is damaged at offset"), "{log}");
    assert!(
        !log.contains("restore") && !log.contains("joins anew"),
        "{log}"
    );
    cluster.start(absent);
    cluster.servers[damaged]
        .as_ref()
        .unwrap()
        .says("joins anew");
    whole(&cluster);
    place_of(&cluster.dir(damaged), "first-order");
}

#[test]
fn a_single_node_tells_a_damaged_end_from_a_torn_write() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (server, _) = start(dir);
    done(dir, "queue declare orders");
    done(dir, "send queue://orders --body first-order");
    drop(server);
    // The first bytes of an entry, after the last one that was written.
    let (segment, _) = place_of(dir, "first-order");
    let file = OpenOptions::new().read(true).write(true).open(segment);
    let (file, mut header, mut end) = (file.unwrap(), [0; 16], 4096);
    while file.read_exact_at(&mut header, end).is_ok() && header.starts_with(b"TrFm") {
        end += u64::from(u32::from_le_bytes(header[12..].try_into().unwrap()));
    }
    file.write_all_at(b"TrFm and no more", end).unwrap();
    let (server, api) = start(dir);
    let alarms = |api| call(api, GUEST, "GET", "/health/checks/alarms", "").status;
    assert_eq!(alarms(api), 200);
    server.says("never confirmed");
    assert!(!server.log().contains("may have held"), "{}", server.log());

    done(dir, "send queue://orders --body second-order");
    drop(server);
    // With its header, the last entry would only have a damaged message.
    let (segment, _) = place_of(dir, "second-order");
    let file = OpenOptions::new().write(true).open(segment).unwrap();
    file.write_all_at(&[0; 1 << 18], 4096).unwrap();
    let mut inspect = Command::new(env!("CARGO_BIN_EXE_troika"));
    let inspect = inspect.current_dir(dir).args(["inspect", "data"]);
    let output = inspect.output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let said = [output.stdout, output.stderr].concat();
    assert!(String::from_utf8_lossy(&said).contains("damaged places"));
    let (server, api) = start(dir);
    server.says("may have held confirmed messages");
    let text = finding(dir, "log_damaged")["text"].to_string();
    assert!(text.contains("may have held confirmed messages"), "{text}");
    assert_eq!(alarms(api), 503);
    assert_eq!(json(dir, "queue show orders")["queue"]["ready"], 1);
}

/// After an orderly stop, a start replays nothing, and so has no message in memory.
fn stop(server: &mut OperatorServer) {
    server.process.signal(Signal::TERM);
    assert!(server.process.wait().success(), "{}", server.log());
}

#[test]
fn a_damaged_message_is_set_aside_and_reported_until_it_is_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, _) = start(dir);
    done(dir, "queue declare orders");
    for body in ["first-order", "second-order", "third-order"] {
        done(dir, &format!("send queue://orders --body {body}"));
    }
    stop(&mut server);
    let (mut server, _) = start(dir);
    overwrite(dir, "second-order", b"S");
    let peeked = done(dir, "queue peek orders");
    assert!(peeked.contains("third-order") && !peeked.contains("econd"));
    let received = done(dir, "receive orders --count 2");
    assert_eq!(received, "first-order\nthird-order\n");
    let sentence = "1 damaged message of \"orders\" in \"/\" was set aside";
    server.says(sentence);
    let kept = json(dir, "damage show")["files"][0].clone();
    let kept = fs::read(dir.join(kept.as_str().unwrap())).unwrap();
    assert!(kept.windows(12).any(|it| it == b"Second-order"));
    stop(&mut server);

    overwrite(dir, "Second-order", b"s");
    let (mut server, api) = start(dir);
    server.says(sentence);
    assert_eq!(finding(dir, "damage_reported")["text"], sentence);
    assert!(done(dir, "damage show").starts_with("orders in /: 1 set aside\n"));
    let series = "troika_damaged_messages{vhost=\"/\",queue=\"orders\"} 1\n";
    let page = metrics(dir, "");
    assert!(page.contains(series) && page.contains("troika_damage_reported 1\n"));
    let alarms = |api| call(api, GUEST, "GET", "/health/checks/alarms", "").status;
    assert_eq!(alarms(api), 503);
    let route = |login: &str, method| call(api, login, method, "/troika/damage", "");
    let watcher = add_user(api, "watcher", "monitoring", ".*");
    let manager = add_user(api, "manager", "management", ".*");
    assert_eq!(route(&manager, "GET").status, 401);
    for (login, sees_names) in [(&manager, false), (&watcher, true)] {
        let check = call(api, login, "GET", "/health/checks/alarms", "");
        let has_names = check.json().to_string().contains("orders");
        assert_eq!((check.status, has_names), (503, sees_names));
    }
    assert_eq!(route(&watcher, "DELETE").status, 401);
    assert_eq!(route(&watcher, "GET").json()["messages"], 1);
    assert_eq!(route(GUEST, "DELETE").json()["queues"][0]["name"], "orders");
    stop(&mut server);
    let (_server, api) = start(dir);
    assert_eq!(alarms(api), 200);
    assert!(metrics(dir, "").contains("troika_damage_reported 0\n"));
    assert!(done(dir, "damage acknowledge").contains("no damage"));
}

#[test]
fn a_cluster_sets_aside_only_what_no_member_has() {
    let mut cluster = SmallCluster::new(3);
    for node in 0..3 {
        cluster.configure(node, "voter", 3, SCRUB_OFTEN);
        cluster.start(node);
    }
    let [leader, ..] = whole(&cluster);
    done(&cluster.dir(leader), "queue declare orders");
    for body in ["order-lost", "order-0", "order-1", "order-2"] {
        let send = format!("send queue://orders --body {body}");
        done(&cluster.dir(leader), &send);
    }
    cluster.servers.iter_mut().flatten().for_each(stop);
    (0..3).for_each(|node| cluster.start(node));
    whole(&cluster);
    // Each of the other messages stays intact on one member.
    for node in 0..3 {
        let others = [1, 2].map(|later| format!("order-{}", (node + later) % 3));
        for body in ["order-lost", &others[0], &others[1]] {
            overwrite(&cluster.dir(node), body, b"O");
        }
    }
    let mut received = BTreeSet::new();
    cluster.until("the intact messages are delivered", || {
        let output = troika(&cluster.dir(0), "receive orders --all --timeout 2");
        let bodies = String::from_utf8(output.stdout).unwrap();
        received.extend(bodies.lines().map(str::to_owned));
        (received.len() >= 3).then_some(())
    });
    assert_eq!(Vec::from_iter(received), ["order-0", "order-1", "order-2"]);
    let lost = |node| json(&cluster.dir(node), "damage show")["messages"].as_u64();
    assert_eq!((0..3).map(lost).sum::<Option<u64>>(), Some(1));
}

#[test]
fn members_that_all_start_with_damage_serve_what_any_of_them_has() {
    let mut cluster = SmallCluster::new(3);
    (0..3).for_each(|node| cluster.start_as(node, "voter", 3));
    let [leader, ..] = whole(&cluster);
    done(&cluster.dir(leader), "queue declare orders");
    for body in ["order-lost", "order-0", "order-1", "order-2", "order-3"] {
        let send = format!("send queue://orders --body {body}");
        done(&cluster.dir(leader), &send);
    }
    let has_it = |node| {
        let said = troika(&cluster.dir(node), "backup copy");
        said.status.success().then_some(())
    };
    (0..3).for_each(|node| cluster.until("it has all messages", || has_it(node)));
    cluster.servers.fill_with(|| None);
    for node in 0..3 {
        for body in ["order-lost", &format!("order-{node}")] {
            overwrite(&cluster.dir(node), body, b"O");
        }
    }
    (0..3).for_each(|node| cluster.start(node));
    let mut received = BTreeSet::new();
    cluster.until("the intact messages are delivered", || {
        let output = troika(&cluster.dir(0), "receive orders --all --timeout 2");
        let bodies = String::from_utf8(output.stdout).unwrap();
        received.extend(bodies.lines().map(str::to_owned));
        (received.len() >= 4).then_some(())
    });
    assert_eq!(
        Vec::from_iter(received),
        ["order-0", "order-1", "order-2", "order-3"]
    );
    let lost = |node| json(&cluster.dir(node), "damage show")["messages"].as_u64();
    assert_eq!((0..3).map(lost).sum::<Option<u64>>(), Some(1));
    // Nobody needs the damaged parts any more.
    whole(&cluster);
}

/// The third member lacks five messages, and the others have these of them damaged. Returns those that are delivered.
fn delivered_beside_a_lagging_member(damaged: [&[&str]; 2], count: usize) -> Vec<String> {
    let (mut cluster, [first, second, lagging]) = with_two_copies();
    for number in 0..5 {
        let send = format!("send queue://orders --body order-{number}");
        done(&cluster.dir(first), &send);
    }
    cluster.servers.fill_with(|| None);
    for (node, bodies) in [first, second].into_iter().zip(damaged) {
        (bodies.iter()).for_each(|body| overwrite(&cluster.dir(node), body, b"O"));
    }
    for node in [lagging, first, second] {
        cluster.start(node);
    }
    let mut received = BTreeSet::new();
    cluster.until("the intact messages are delivered", || {
        let output = troika(&cluster.dir(first), "receive orders --all --timeout 2");
        let bodies = String::from_utf8(output.stdout).unwrap();
        received.extend(
            bodies
                .lines()
                .filter(|it| it.starts_with("order"))
                .map(str::to_owned),
        );
        (received.len() >= count).then_some(())
    });
    whole(&cluster);
    Vec::from_iter(received)
}

#[test]
fn a_lagging_member_gets_each_entry_from_a_member_that_has_it() {
    let delivered = delivered_beside_a_lagging_member([&["order-0", "order-2"], &["order-1"]], 5);
    assert_eq!(delivered.len(), 5);
}

#[test]
fn a_lagging_member_gets_a_copy_if_no_member_has_its_next_entry() {
    let delivered = delivered_beside_a_lagging_member([&["order-1"], &["order-1"]], 4);
    assert_eq!(delivered, ["order-0", "order-2", "order-3", "order-4"]);
}

#[test]
fn a_lost_end_brings_back_no_deleted_user_before_the_repair() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    add_user(api, "former", "management", ".*");
    stop(&mut server);
    let (server, api) = start(dir);
    done(dir, "queue declare in-the-last-segment");
    assert_eq!(call(api, GUEST, "DELETE", "/users/former", "").status, 204);
    drop(server);
    let (segment, _) = place_of(dir, "in-the-last-segment");
    let file = OpenOptions::new().write(true).open(segment).unwrap();
    file.write_all_at(&[0; 1 << 18], 4096).unwrap();
    let server = OperatorServer::start(dir, "refused", &[]);
    server.says("has changed a user or a permission");
    server.says("--repair");
    drop(server);
    let mut repair = Command::new(env!("CARGO_BIN_EXE_troika"));
    let repair = repair
        .current_dir(dir)
        .args(["inspect", "data", "--repair", "--yes"]);
    let said = String::from_utf8(repair.output().unwrap().stdout).unwrap();
    assert!(
        said.contains("ACCESS MAY BE BACK") && said.contains("former"),
        "{said}"
    );
    start(dir);
}

#[test]
fn members_that_all_lack_a_part_of_their_state_name_a_salvage_that_serves() {
    let mut cluster = SmallCluster::new(3);
    (0..3).for_each(|node| cluster.start_as(node, "voter", 3));
    let [leader, ..] = whole(&cluster);
    done(&cluster.dir(leader), "queue declare orders");
    for body in ["order-lost", "order-kept"] {
        let send = format!("send queue://orders --body {body}");
        done(&cluster.dir(leader), &send);
    }
    let has_it = |node| {
        let said = troika(&cluster.dir(node), "backup copy");
        said.status.success().then_some(())
    };
    (0..3).for_each(|node| cluster.until("it has all messages", || has_it(node)));
    cluster.servers.fill_with(|| None);
    (0..3).for_each(|node| {
        let (segment, offset) = place_of(&cluster.dir(node), "order-lost");
        let mut bytes = vec![0; offset as usize];
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(segment)
            .unwrap();
        file.read_exact_at(&mut bytes, 0).unwrap();
        let header = bytes.windows(4).rposition(|it| it == b"TrFm").unwrap();
        file.write_all_at(&[0; 16], header as u64).unwrap();
    });
    (0..3).for_each(|node| cluster.start(node));
    let server = cluster.servers[leader].as_ref().unwrap();
    server.says("`troika restore DIR --salvage --data-dir NEW`");
    cluster.servers.fill_with(|| None);
    let single = cluster.dir(leader).join("single");
    fs::create_dir(&single).unwrap();
    done(&single, "restore ../data --salvage");
    fs::write(single.join("troika.toml"), "").unwrap();
    let _server = start(&single);
    assert_eq!(done(&single, "receive orders --count 1"), "order-kept\n");
    assert!(done(&single, "damage show").contains("lost log entries: 1"));
}
