//! AMQP 1.0 between the socket and its front end, and as operators see it.

pub mod client;

use std::fs;
use std::io::{Read, Write};
use std::net::SocketAddr;

use amqp10::client::Amqp10Credentials::{Anonymous, External, WithoutSasl};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::control::{done, fields, json};
use crate::http::{self, GUEST, call};
use crate::relay::client::{SteppingClient, encrypted};
use crate::relay::nodes::RelayingNodes;
use crate::waiting::dial;
use client::{BlockingAmqp10, CONTAINER, CuttingWebSocket, password};

const SETTINGS: &str = r#"
io_threads = 1
listeners.proxy_protocol = "amqps"
amqp.auth_mechanisms = ["PLAIN", "EXTERNAL"]
access.anonymous_networks = ["127.0.0.0/8"]
users = [{ name = "CN=ann" }, { name = "guest", password = "guest" }]
"#;

fn check_guest(stream: impl Read + Write, queue: &str) {
    let mut client = BlockingAmqp10::log_in(stream, password("guest", "guest")).unwrap();
    client.send_and_receive(queue);
}

fn check_transports(nodes: &RelayingNodes, node: usize, leader: usize) {
    let (tls, at) = (nodes.root.path().join("tls"), |name| {
        dial(nodes.at(node, name))
    });
    check_guest(at("amqp"), "plain");
    check_guest(at("auto"), "auto");
    SteppingClient::guest(nodes.at(node, "amqp"));
    check_guest(CuttingWebSocket::open(at("stomp_ws"), "").unwrap(), "ws");
    let secure = encrypted(at("stomp_wss"), &tls);
    check_guest(CuttingWebSocket::open(secure, "").unwrap(), "wss");
    let refusal = CuttingWebSocket::open(at("web_stomp"), "").err().unwrap();
    assert!(refusal.starts_with("HTTP/1.1 400 "), "{refusal}");
    for (origin, is_admitted) in [("http://localhost", true), ("https://other.example", false)] {
        let page = CuttingWebSocket::open(at("stomp_ws"), &format!("Origin: {origin}\r\n"));
        assert_eq!(
            BlockingAmqp10::log_in(page.unwrap(), Anonymous).is_ok(),
            is_admitted
        );
    }

    let proxied = || {
        let mut socket = at("amqps");
        let header = format!("PROXY TCP4 192.0.2.7 192.0.2.1 500{node} 5671\r\n");
        socket.write_all(header.as_bytes()).unwrap();
        encrypted(socket, &tls)
    };
    assert!(BlockingAmqp10::log_in(proxied(), Anonymous).is_err());
    let mut ann = BlockingAmqp10::log_in(proxied(), External).unwrap();
    ann.send_and_receive("proxied");
    let rows = nodes.ask(leader, "list connections");
    let is_hers =
        |row: &&Value| row["address"] == format!("192.0.2.7:500{node}") && row["user"] == "CN=ann";
    let row = rows.as_array().unwrap().iter().find(is_hers).unwrap();
    assert_eq!(
        fields(row, "protocol tls node"),
        ["AMQP 1.0", "tlsv1.3", &nodes.name(node)]
    );
}

#[test]
fn all_transports_work_at_the_leader_through_a_follower_and_after_an_election() {
    let nodes = RelayingNodes::start(SETTINGS);
    nodes.within_one_lead(|leader, follower| {
        for node in [leader, follower] {
            check_transports(&nodes, node, leader);
        }
    });
    let [leader, first, second] = nodes.roles();
    let mut relayed = BlockingAmqp10::log_in(dial(nodes.at(first, "amqp")), Anonymous).unwrap();
    nodes.processes[leader].signal(Signal::STOP);
    // One of these nodes will serve its client itself, and the other will relay it.
    let held = [first, second].map(|node| {
        let socket = dial(nodes.at(node, "amqp"));
        std::thread::spawn(move || check_guest(socket, &format!("held-{node}")))
    });
    assert!(relayed.wait_for("Delivery").is_err());
    held.into_iter().for_each(|client| client.join().unwrap());
    nodes.processes[leader].signal(Signal::CONT);
}

#[test]
fn a_client_needs_credentials_where_a_jms_client_needs_them() {
    const INVITING: &str = "access.anonymous_networks = []\naccess.activemq_anonymous = true";
    for (settings, admitted) in [
        ("", [true, false]),
        (
            "users = [{ name = 'ann', password = 'sesame' }]",
            [false, false],
        ),
        (
            "access = { anonymous_networks = [], default_users = true }\namqp.auth_mechanisms = 'PLAIN,ANONYMOUS'",
            [true, false],
        ),
        (INVITING, [true, true]),
        (
            &format!("{INVITING}\namqp.activemq_anonymous = false"),
            [false, false],
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("troika.toml"), settings).unwrap();
        let (_server, at) = http::start_at(dir.path(), "amqp");
        let found = [Anonymous, password("guest", "wrong")];
        let found = found.map(|credentials| BlockingAmqp10::log_in(dial(at), credentials).is_ok());
        assert_eq!(found, admitted, "{settings}");
    }
}

#[test]
fn a_client_without_sasl_is_admitted_only_like_an_anonymous_one() {
    for (settings, is_admitted) in [
        ("", true),
        ("users = [{ name = 'ann', password = 'sesame' }]", false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(
            dir.path().join("troika.toml"),
            format!("amqp.sasl_optional = true\n{settings}"),
        )
        .unwrap();
        let (_server, at) = http::start_at(dir.path(), "amqp");
        let client = BlockingAmqp10::log_in(dial(at), WithoutSasl);
        assert_eq!(client.is_ok(), is_admitted, "{settings}");
        client
            .into_iter()
            .for_each(|mut it| it.send_and_receive("orders"));
    }
}

#[test]
fn the_header_decides_wherever_it_is_cut() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, at) = http::start_at(dir.path(), "amqp");
    for (header, expected) in [
        (b"AMQP\x03\x01\x00\x00", &b"AMQP\x03\x01\x00\x00"[..]),
        (b"AMQP\x00\x01\x00\x00", b"AMQP\x03\x01\x00\x00"),
        (b"AMQP\x00\x00\x0a\x01", b"AMQP\x00\x00\x09\x01"),
        // A method frame on channel 0.
        (b"AMQP\x00\x00\x09\x01", b"\x01\x00\x00"),
    ] {
        let (mut socket, mut answer) = (dial(at), vec![0; expected.len()]);
        socket.set_nodelay(true).unwrap();
        header
            .iter()
            .for_each(|byte| socket.write_all(&[*byte]).unwrap());
        socket.read_exact(&mut answer).unwrap();
        assert_eq!(answer, expected);
    }
}

fn address_of(status: &Value, listener: &str) -> SocketAddr {
    let mut listeners = status["listeners"].as_array().unwrap().iter();
    let port = &listeners.find(|it| it["name"] == listener).unwrap()["port"];
    ([127, 0, 0, 1], port.as_u64().unwrap() as u16).into()
}

#[test]
fn operators_see_a_connection_with_its_sessions_and_links_and_close_it() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(
        dir.join("troika.toml"),
        "amqp.max_link_credit = 40\namqp.link_max_per_session = 9",
    )
    .unwrap();
    let (_server, api) = http::start(dir);
    let status = json(dir, "status");
    let socket = dial(address_of(&status, "amqp"));
    let mut client = BlockingAmqp10::log_in(socket, password("guest", "guest")).unwrap();
    client.send_and_receive("orders");

    let row = json(dir, "list connections")[0].take();
    assert_eq!(
        fields(&row, "protocol container_id"),
        ["AMQP 1.0", CONTAINER]
    );
    assert_eq!(
        fields(&row, "sessions links consumers published delivered"),
        [1, 2, 1, 1, 1]
    );
    let show = format!("connection show {}", row["id"].as_str().unwrap());
    let shown = json(dir, &show);
    assert_eq!(fields(&shown["sessions"][0], "links unsettled"), [2, 1]);
    assert_eq!(
        fields(&shown["links"][1], "name role queue"),
        ["in", "receiver", "orders"]
    );
    assert!(done(dir, &show).contains("links: 2\n"));
    let listed = done(dir, "rabbitmqctl list_connections protocol container_id");
    assert!(
        listed.contains(&format!("{{1,0}}\t{CONTAINER}")),
        "{listed}"
    );

    let metrics = http::send(
        address_of(&status, "metrics"),
        b"GET /metrics HTTP/1.0\r\n\r\n",
    );
    for name in ["messages_received_total", "publishers", "consumers"] {
        let line = format!("\nrabbitmq_global_{name}{{protocol=\"amqp10\"}} 1\n");
        assert!(metrics.body.contains(&line), "{line}");
    }

    let row = call(api, GUEST, "GET", "/connections", "").json()[0].take();
    assert_eq!(
        fields(&row, "protocol container_id auth_mechanism"),
        ["AMQP 1-0", CONTAINER, "PLAIN"]
    );
    let name = row["name"]
        .as_str()
        .unwrap()
        .replace(' ', "%20")
        .replace('>', "%3E");
    let path = format!("/connections/{name}");
    let session = call(api, GUEST, "GET", &format!("{path}/sessions"), "").json()[0].take();
    assert_eq!(
        fields(&session, "handle_max outgoing_unsettled_deliveries"),
        [8, 1]
    );
    assert_eq!(
        fields(
            &session["incoming_links"][0],
            "link_name target_address credit"
        ),
        [json!("out"), json!("/queue/orders"), json!(39)]
    );
    assert_eq!(
        fields(
            &session["outgoing_links"][0],
            "queue_name credit send_settled"
        ),
        [json!("orders"), json!(4), json!(false)]
    );
    assert_eq!(call(api, GUEST, "DELETE", &path, "").status, 204);
    let closed = client.wait_for("Closed").unwrap();
    assert!(closed.contains("Closed via management plugin"), "{closed}");
}
