//! What one client can cost the server and the other clients.

use broker::id::{Durability, NamespaceId};
use broker::memory::MemoryKind;
use broker::topology::{BindingTargetName, Overflow, QueueSpec, TopologyChange};
use broker::work::TURN;
use gateway::frontend::{Alarms, CloseMode, ProcessMemory};
use gateway::output_budget::STALL_MS;
use mqtt::{MqttPacket, MqttPublish, MqttVersion};
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{MqttPeer, clean, harness, lasting, message};

use crate::counts;

const MB: usize = 1 << 20;

/// The output of all connections may have 2 MB.
fn small_node() -> GatewayHarness {
    let mut node = harness();
    node.memory_measured(ProcessMemory {
        resident_bytes: 0,
        bytes_max: Some(8 * MB as u64),
    });
    node
}

/// Their output stays unsent until they read.
fn slow_subscribers(node: &mut GatewayHarness, count: usize, qos: u8) -> Vec<MqttPeer> {
    Vec::from_iter((0..count).map(|number| {
        let peer = MqttPeer::subscriber(node, clean(&format!("s{number}")), "big", qos);
        node.stop_receiving(peer.session);
        peer
    }))
}

fn unsent(node: &GatewayHarness, peers: &[MqttPeer]) -> usize {
    let open = peers
        .iter()
        .filter(|it| node.closing(it.session) != Some(CloseMode::Now));
    open.map(|it| node.kept(it.session).1).sum()
}

#[test]
fn subscribers_that_read_slowly_take_turns_and_lose_nothing() {
    for qos in [0, 1, 2] {
        let node = &mut small_node();
        let mut peers = slow_subscribers(node, 12, qos);
        let mut sender = MqttPeer::open(node, clean("p"));
        sender.publish(node, "big", &"x".repeat(MB), qos);
        sender.publish(node, "big", "next", 0);
        let mut seen = vec![String::new(); peers.len()];
        for _ in 0..8 {
            assert!(unsent(node, &peers) < 4 * MB);
            for (peer, seen) in peers.iter_mut().zip(&mut seen) {
                *seen += &peer.read(node);
            }
            node.advance_time(3_000);
        }
        for seen in seen {
            assert!(
                seen.starts_with("publish big=xx") && seen.ends_with("big=next"),
                "{seen}"
            );
            assert!(
                seen.matches("publish").count() == 2 && !seen.contains("dup"),
                "{seen}"
            );
        }
    }
}

#[test]
fn subscribers_that_do_not_read_are_closed_and_delay_no_small_message() {
    let node = &mut small_node();
    let peers = slow_subscribers(node, 6, 1);
    let mut reader = MqttPeer::subscriber(node, clean("reader"), "small", 0);
    reader.subscribe(node, "late", 0);
    node.stop_receiving(reader.session);
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.publish(node, "big", &"x".repeat(MB), 1);
    let burst = [message("small", "0123456789", 0, 0); 1500];
    sender.send_all(node, burst.map(MqttPacket::Publish));
    let mut seen = String::new();
    for _ in 0..4 {
        seen += &reader.read(node);
        node.advance_time(100);
    }
    assert_eq!(seen.matches("publish").count(), 1500);

    sender.publish(node, "late", &"y".repeat(MB), 0);
    assert!(peers.iter().all(|it| node.closing(it.session).is_none()));
    let mut seen = String::new();
    for _ in 0..16 {
        assert!(unsent(node, &peers) < 4 * MB);
        node.advance_time(STALL_MS / 4);
        seen += &reader.read(node);
    }
    assert!(
        seen.starts_with("publish late=yy") && !seen.contains("closed"),
        "{seen}"
    );
    // Nobody waits for the memory of the last two.
    let closed = peers.iter().filter(|it| node.closing(it.session).is_some());
    assert_eq!(closed.count(), 4);
    assert!(unsent(node, &peers) < 3 * MB);
}

#[test]
fn closed_connections_keep_a_bounded_output() {
    let node = &mut small_node();
    MqttPeer::open(node, clean("p")).retain(node, "big", &"x".repeat(MB), 0);
    let peers = Vec::from_iter((0..8).map(|_| {
        let peer = MqttPeer::open(node, clean("same"));
        node.stop_receiving(peer.session);
        node.send(peer.session, b"\x82\x09\0\x01\0\0\x03big\0");
        peer
    }));
    assert!(peers[..2].iter().all(|it| node.kept(it.session).1 > MB));
    assert!(unsent(node, &peers) < 3 * MB);
}

#[test]
fn retained_messages_are_copied_only_as_fast_as_the_client_takes_them() {
    let node = &mut harness();
    MqttPeer::open(node, clean("p")).retain(node, "a/a", &"x".repeat(3 * MB), 1);
    let mut peer = MqttPeer::open(node, lasting("a"));
    let before = node.logged_records();
    let filters = ["a/a", "a/+", "+/a", "+/+", "a/#", "#"].map(|filter| (filter, 1));
    let mut seen = peer.subscribe_all(node, &filters, &[]);
    seen += &peer.subscribe(node, "a/a", 1);
    assert_eq!(node.logged_records() - before, 2);
    for id in 1..=7 {
        seen += &peer.puback(node, id);
    }
    assert_eq!(
        (seen.matches("retain").count(), counts(node, "a")),
        (7, Some((0, 0)))
    );
}

#[test]
fn small_messages_in_flight_do_not_hold_back_a_large_retained_one() {
    let node = &mut harness();
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.retain(node, "big", &"x".repeat(5 * MB), 1);
    let mut peer = MqttPeer::subscriber(node, clean("a"), "small", 1);
    sender.publish(node, "small", "x", 1);
    assert!(peer.subscribe(node, "big", 1).ends_with("retain"));
}

#[test]
fn large_retained_messages_wait_for_the_end_of_an_alarm() {
    let node = &mut harness();
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.retain(node, "big", &"x".repeat(100_000), 0);
    sender.retain(node, "small", "x", 0);
    node.alarm(Alarms {
        memory: false,
        disk: true,
    });
    let before = node.logged_records();
    let mut peer = MqttPeer::open(node, lasting("a"));
    assert_eq!(
        peer.subscribe_all(node, &[("big", 0), ("small", 0)], &[]),
        "suback 0 0; publish small=x retain"
    );
    assert_eq!(node.logged_records() - before, 1);
    node.alarm(Alarms::NONE);
    assert!(peer.read(node).starts_with("publish big=xx"));
}

#[test]
fn a_full_queue_that_is_no_session_keeps_only_qos_2_from_the_others() {
    let node = &mut harness();
    let mut full = QueueSpec::new("full", Durability::Durable);
    (full.options.messages_max, full.options.overflow) = (Some(1), Some(Overflow::Refuse));
    node.change(TopologyChange::DeclareQueue(full));
    node.change(TopologyChange::Bind {
        source: "amq.topic".into(),
        target: BindingTargetName::Queue("full".into()),
        key: "#".into(),
        filter: None,
        arguments: Default::default(),
    });
    let mut other = MqttPeer::subscriber(node, clean("other"), "a", 0);
    let mut sender = MqttPeer::open(node, clean("p"));
    assert_eq!(sender.publish(node, "a", "fits", 1), "puback #1");
    for (topic, qos, retain) in [
        ("a", 1, false),
        ("a", 2, false),
        ("a", 2, true),
        ("b", 1, true),
    ] {
        let publish = MqttPublish {
            retain,
            ..message(topic, "refused", qos, 1)
        };
        let answer = sender.send(node, MqttPacket::Publish(publish));
        assert!(answer.contains("97"), "{answer}");
    }
    // Nobody repeats a message with QoS 0.
    sender.publish(node, "a", "unanswered", 0);
    assert_eq!(
        other.read(node),
        "publish a=fits; publish a=refused; publish a=unanswered"
    );
    assert_eq!(
        other.subscribe(node, "#", 0),
        "suback 0; publish b=refused retain"
    );
}

/// A session of the client `a`, whose client has left.
fn stored_session(node: &mut GatewayHarness, filters: &[String]) {
    let mut peer = MqttPeer::open(node, lasting("a"));
    let filters = Vec::from_iter(filters.iter().map(|filter| (&**filter, 0x21)));
    let answer = peer.subscribe_all(node, &filters, &[]);
    assert_eq!(answer.matches(" 1").count(), filters.len());
    peer.leave(node);
    node.run_due();
}

#[test]
fn a_large_session_is_resumed_while_its_user_has_its_share_of_the_memory() {
    let node = &mut harness();
    let plain = (0..2000).map(|number| format!("n/{number}"));
    let shared = (0..400).map(|number| format!("$share/g/s/{number}"));
    stored_session(node, &Vec::from_iter(plain.chain(shared)));
    // The broker needs the budget of two milliseconds to end 401 consumers.
    node.advance_time(10);
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.publish(node, "n/7", "kept", 1);
    let account = node.topology().memory().clone();
    account.set_exact_limit(64 * MB as u64);
    let holder = account.holder("", NamespaceId::DEFAULT);
    let share = holder.charge(MemoryKind::Stored, 64 * MB as u64);

    let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
    assert_eq!(answer, "connack present; publish n/7=kept q1 #1");
    assert_eq!(peer.subscribe(node, "new", 0), "suback 0x97");
    assert_eq!(peer.unsubscribe(node, &["n/7"]), "unsuback 0");
    let consumers = |node: &mut GatewayHarness| {
        node.advance_time(3_000);
        node.connection_report(peer.session).unwrap().consumers
    };
    assert!((2..400).contains(&consumers(node)));
    drop(share);
    assert_eq!(consumers(node), 401);
}

#[test]
fn the_subscriptions_of_a_resumed_session_are_read_in_several_turns() {
    let node = &mut harness();
    let long = "x".repeat(2000);
    stored_session(
        node,
        &Vec::from_iter((0..1100).map(|number| format!("{number}/{long}"))),
    );
    let mut peer = MqttPeer::dial(node, MqttVersion::V5);
    let mut connect = Vec::new();
    MqttPacket::Connect(lasting("a")).encode(MqttVersion::V5, &mut connect);
    node.send_later(peer.session, &connect);
    let (work, mut turns) = (node.topology().work().clone(), Vec::new());
    while peer.read(node).is_empty() {
        let before = work.spent();
        node.turn();
        turns.push(work.spent() - before);
        assert!(turns.len() < 100);
    }
    let is_short = turns.iter().all(|spent| *spent < TURN);
    assert!(
        is_short && turns.iter().sum::<u64>() > 2 * TURN,
        "{turns:?}"
    );
    for number in [0, 1099] {
        let answer = peer.publish(node, &format!("{number}/{long}"), "x", 0);
        assert!(answer.starts_with("publish"), "{answer}");
    }
}
