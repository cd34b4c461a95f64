//! Generated passwords, the choice of the hash, logins beside a fleet that waits for slow hashes, and a fleet at a new
//! leader.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::json;

use crate::control::{done, fails, json as shown};
use crate::http::{GUEST, call, start, start_at};
use crate::relay::nodes::RelayingNodes;
use crate::waiting::dial;

const ALL: &str = "--permission .* .* .*";
const FLEET: usize = 200;
const SLOW_HASHES: &str = "troika_login_slow_hashes_total";
const PROOFS: &str = "troika_login_password_proofs";

/// Sends the CONNECT of MQTT 3.1.1.
fn connect(at: SocketAddr, name: &str, password: &str) -> TcpStream {
    let mut body = b"\0\x04MQTT\x04\xc2\0\0".to_vec();
    for text in [name, name, password] {
        body.extend([0, text.len() as u8]);
        body.extend(text.bytes());
    }
    let mut socket = dial(at);
    socket
        .write_all(&[vec![0x10, body.len() as u8], body].concat())
        .unwrap();
    socket
}

fn admits(at: SocketAddr, name: &str, password: &str) -> bool {
    let mut answer = [0; 4];
    connect(at, name, password).read_exact(&mut answer).unwrap();
    answer[3] == 0
}

fn password_of<'t>(table: &'t str, name: &str) -> &'t str {
    let mut rows = table.lines().filter_map(|line| line.split_once(','));
    rows.find(|row| row.0 == name).unwrap().1
}

/// Compares the order of the answers, and no times: a part of the fleet is answered after the other clients.
fn assert_overtaken(fleet: &[TcpStream]) {
    let is_waiting = |socket: &&TcpStream| {
        socket.set_nonblocking(true).unwrap();
        socket.peek(&mut [0]).is_err()
    };
    let waiting = fleet.iter().filter(is_waiting).count();
    assert!(waiting > FLEET / 10, "only {waiting} are waiting");
}

#[test]
fn a_list_of_users_gets_passwords_that_can_be_renewed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("troika.toml"), "listeners.mqtt = 0").unwrap();
    let (mut server, _) = start(dir);
    let rows = String::from_iter((0..FLEET).map(|number| format!("d{number};hall\r\n")));
    let text = format!("\u{feff}Name;Room\r\n{rows}");
    fs::write(
        dir.join("list"),
        Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)),
    )
    .unwrap();
    let topics = "--topic-permission amq.topic ^{username} ^all";
    let table = done(
        dir,
        &format!("user generate --file list --tags iot {ALL} {topics}"),
    );
    assert_eq!(table.lines().count(), FLEET + 1);
    let old = password_of(&table, "d7");
    assert!(old.len() == 32 && old != password_of(&table, "d8"));
    assert_eq!(
        shown(dir, "permission list-topic")[0]["write"],
        "^{username}"
    );
    for (words, code, reason) in [
        ("d7", 1, "already exists"),
        ("added", 2, "twice"),
        ("--permission ( a b", 2, "regular expression"),
        ("--topic-permission none a b", 1, "none"),
        ("--permission a b c --vhost v", 1, "no virtual host"),
    ] {
        let said = fails(dir, &format!("user generate added {words}"), code);
        assert!(said.contains(reason), "{said}");
    }
    assert_eq!(shown(dir, "user list --name added"), json!([]));
    server.process.kill();

    let (_server, mqtt) = start_at(dir, "mqtt");
    assert!(admits(mqtt, "d7", old));
    let renewed = shown(dir, "user generate d7 --renew");
    assert!(admits(mqtt, "d7", renewed[0]["password"].as_str().unwrap()));
    assert!(!admits(mqtt, "d7", old));
    assert_eq!(shown(dir, "user list --name d7")[0]["tags"], json!(["iot"]));
    done(dir, &format!("user password d7 --password {old}"));
    assert!(admits(mqtt, "d7", old), "the refusal is forgotten");
}

#[test]
fn a_list_of_users_beyond_the_memory_limit_is_refused_whole() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("troika.toml"), "limits.memory_bytes = 80_000_000").unwrap();
    let _server = start(dir);
    let write = |count| {
        let rows = (0..count).map(|number| format!("d{number}\n"));
        fs::write(dir.join("list"), String::from_iter(rows)).unwrap();
    };
    let command = format!("user generate --file list {ALL} --topic-permission amq.topic a b");
    write(35_000);
    let said = fails(dir, &command, 1);
    assert!(said.contains("35000 new users need about 84"), "{said}");
    write(FLEET);
    assert_eq!(done(dir, &command).lines().count(), FLEET + 1);
}

#[test]
fn the_chosen_hash_applies_to_commands_definitions_and_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let guest = "[[users]]\nname = 'guest'\npassword = 'guest'\ntags = ['administrator']";
    let definitions = json!({ "users": [{ "name": "defined", "password": "sesame" }] });
    fs::write(dir.join("users.json"), definitions.to_string()).unwrap();
    for (hashing, exported) in [
        ("argon2id", "troika"),
        ("sha512", "rabbit_password_hashing_sha512"),
    ] {
        let text = format!("access.password_hashing = '{hashing}'\n{guest}");
        fs::write(dir.join("troika.toml"), text).unwrap();
        let (mut server, api) = start(dir);
        done(dir, &format!("user add {hashing} --password sesame"));
        done(dir, "definitions import users.json");
        for name in ["guest", "defined", hashing] {
            let user = call(api, GUEST, "GET", &format!("/users/{name}"), "").json();
            assert_eq!(user["hashing_algorithm"], exported, "{name}");
        }
        done(dir, "rabbitmqctl authenticate_user argon2id sesame");
        server.process.end();
    }
}

#[test]
fn clients_that_need_no_slow_hash_overtake_a_fleet() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let text = "listeners.mqtt = 0\nlimits.unauthenticated_connections = 4";
    fs::write(dir.join("troika.toml"), text).unwrap();
    let (_server, mqtt) = start_at(dir, "mqtt");
    let table = done(dir, &format!("user generate fast known {ALL}"));
    done(dir, "user password known --password sesame");
    assert!(admits(mqtt, "known", "sesame") && !admits(mqtt, "known", "wrong"));
    let fleet = Vec::from_iter((0..FLEET).map(|it| connect(mqtt, "known", &format!("old{it}"))));
    assert!(admits(mqtt, "known", "sesame") && !admits(mqtt, "known", "wrong"));
    assert!(admits(mqtt, "fast", password_of(&table, "fast")));
    assert_overtaken(&fleet);
}

#[test]
fn requests_that_need_no_slow_hash_overtake_others() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let fleet = Vec::from_iter((0..FLEET).map(|number| {
        let (mut socket, login) = (dial(api), BASE64.encode(format!("d{number}:old")));
        let request = format!(
            "GET /api/whoami HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {login}\r\n\r\n"
        );
        socket.write_all(request.as_bytes()).unwrap();
        socket
    }));
    assert_eq!(call(api, GUEST, "GET", "/whoami", "").status, 200);
    let form = "username=admin&password=admin";
    assert_eq!(call(api, GUEST, "POST", "/login", form).status, 200);
    assert_overtaken(&fleet);
}

/// Gives the devices `d0`, `d1` and so on their own name as a chosen password.
fn add_devices(nodes: &RelayingNodes, leader: usize, count: u64) {
    let names = Vec::from_iter((0..count).map(|number| format!("d{number}")));
    let dir = nodes.dir(leader);
    done(&dir, &format!("user generate {} {ALL}", names.join(" ")));
    for name in names {
        done(&dir, &format!("user password {name} --password {name}"));
    }
}

#[test]
fn a_fleet_repeats_no_slow_hash_after_a_handover_a_kill_or_a_rolling_restart() {
    const DEVICES: u64 = 5;
    let mut nodes = RelayingNodes::start("");
    let [first, second, _] = nodes.roles();
    add_devices(&nodes, first, DEVICES);
    let await_proofs = |nodes: &RelayingNodes, count| {
        nodes.roles();
        nodes.until("all nodes have the proofs", || {
            (0..3).all(|node| nodes.metric(node, PROOFS) == count)
        });
    };
    let hashes_of_a_return = |nodes: &RelayingNodes, running: &[usize]| {
        let hashes = || running.iter().map(|node| nodes.metric(*node, SLOW_HASHES));
        let before: u64 = hashes().sum();
        for name in (0..DEVICES).map(|number| format!("d{number}")) {
            assert!(admits(nodes.at(running[0], "mqtt"), &name, &name));
        }
        hashes().sum::<u64>() - before
    };
    assert_eq!(hashes_of_a_return(&nodes, &[0, 1, 2]), DEVICES);
    await_proofs(&nodes, DEVICES);

    done(
        &nodes.dir(first),
        &format!("cluster lead {}", nodes.name(second)),
    );
    nodes.until("the other node leads", || nodes.passes(second, "leader"));
    let [leader, others @ ..] = nodes.roles();
    assert_eq!(hashes_of_a_return(&nodes, &[0, 1, 2]), 0);

    nodes.processes[leader].kill();
    nodes.until("another node leads", || {
        others.iter().any(|node| nodes.passes(*node, "leader"))
            && others.iter().all(|node| nodes.passes(*node, "ready"))
    });
    assert_eq!(hashes_of_a_return(&nodes, &others), 0);
    nodes.processes[leader] = nodes.serve(leader);

    for node in 0..3 {
        await_proofs(&nodes, DEVICES);
        nodes.processes[node].end();
        nodes.processes[node] = nodes.serve(node);
    }
    await_proofs(&nodes, DEVICES);
    assert_eq!(hashes_of_a_return(&nodes, &[0, 1, 2]), 0);

    let [leader, follower, _] = nodes.roles();
    done(&nodes.dir(leader), "user password d0 --password other");
    done(&nodes.dir(leader), "user delete d1");
    await_proofs(&nodes, DEVICES - 2);
    let mqtt = nodes.at(follower, "mqtt");
    assert!(!admits(mqtt, "d0", "d0") && !admits(mqtt, "d1", "d1") && !admits(mqtt, "d2", "d3"));
    assert!(admits(mqtt, "d0", "other"));
}

#[test]
fn a_learner_gets_no_proof() {
    let nodes = RelayingNodes::start_with(|node| ["", ["", "", "role = 'learner'"][node]]);
    let mut leader = None;
    nodes.until("all nodes are ready", || {
        leader = (0..2).find(|node| nodes.passes(*node, "leader"));
        leader.is_some() && (0..3).all(|node| nodes.passes(node, "ready"))
    });
    add_devices(&nodes, leader.unwrap(), 3);
    // Each round takes a tick of the voters, so the learner has had some, too.
    for (count, name) in [(1, "d0"), (2, "d1"), (3, "d2")] {
        assert!(admits(nodes.at(2, "mqtt"), name, name));
        nodes.until("both voters have the proof", || {
            (0..2).all(|node| nodes.metric(node, PROOFS) == count)
        });
    }
    assert_eq!(nodes.metric(2, PROOFS), 0);
}
