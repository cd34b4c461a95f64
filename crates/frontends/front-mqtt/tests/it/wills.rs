//! Wills, their delay, and a new lead.

use amqp::BasicProperties;
use broker::id::NamespaceId;
use broker::topology::{NamespaceSpec, TopologyChange};
use front_mqtt::MqttSettings;
use gateway::access::RightsDecision;
use gateway::frontend::Alarms;
use mqtt::{MqttConnect, MqttNotice, MqttPacket, MqttProperty, MqttReason, MqttWill, Qos};
use testbed::amqp_client::AmqpTestClient;
use testbed::harness::GatewayHarness;
use testbed::harness_backend::{BackendPace, HarnessBackend, TTL_MS};
use testbed::mqtt_client::{MqttPeer, clean, frontends_with, harness, lasting, properties};

use crate::{counts, restart};

const WILL: &str = "publish will=gone";

fn with_will<'a>(connect: MqttConnect<'a>, items: &[MqttProperty<'_>]) -> MqttConnect<'a> {
    let will = MqttWill {
        topic: "will",
        payload: b"gone",
        qos: Qos::AtLeastOnce,
        retain: false,
        properties: properties(items),
    };
    MqttConnect {
        will: Some(will),
        ..connect
    }
}

fn delayed(connect: MqttConnect<'_>, delay_s: u32) -> MqttConnect<'_> {
    with_will(connect, &[MqttProperty::WillDelay(delay_s)])
}

fn watcher(node: &mut GatewayHarness) -> MqttPeer {
    MqttPeer::subscriber(node, clean("watcher"), "will", 0)
}

#[test]
fn each_end_but_a_normal_disconnect_publishes_the_will_once() {
    let node = &mut harness();
    let mut reader = watcher(node);
    let connect = with_will(
        MqttConnect {
            keep_alive_s: 10,
            ..clean("a")
        },
        &[],
    );
    let ends: [fn(&mut GatewayHarness, &mut MqttPeer); 5] = [
        |node, peer| node.disconnect(peer.session),
        |node, _| node.advance_time(15_000),
        |node, peer| drop(peer.send_bytes(node, b"\0\0")),
        |node, _| drop(MqttPeer::open(node, clean("a"))),
        |node, peer| {
            drop(peer.send(
                node,
                MqttPacket::Disconnect(MqttNotice::new(MqttReason::DISCONNECT_WITH_WILL)),
            ))
        },
    ];
    for end in ends {
        let mut peer = MqttPeer::open(node, connect);
        end(node, &mut peer);
        assert_eq!(reader.read(node), WILL);
    }
    MqttPeer::open(
        node,
        MqttConnect {
            client_id: "b",
            ..connect
        },
    )
    .leave(node);
    assert_eq!(reader.read(node), "");
    restart(node);
    // A retained will would follow SUBACK.
    let mut reader = watcher(node);
    node.advance_time(60_000);
    assert_eq!(reader.read(node), "");
}

#[test]
fn a_will_is_a_message_whose_expiry_begins_when_it_is_published() {
    use MqttProperty::{MessageExpiry, User, WillDelay};
    let node = &mut harness();
    let mut connect = with_will(
        lasting("a"),
        &[
            WillDelay(20),
            User("b", "1"),
            MessageExpiry(10),
            User("a", "2"),
        ],
    );
    connect.will = connect.will.map(|will| MqttWill {
        retain: true,
        ..will
    });
    let peer = MqttPeer::open(node, connect);
    node.disconnect(peer.session);
    node.advance_time(22_000);
    let mut reader = MqttPeer::open(node, clean("b"));
    assert_eq!(
        reader.subscribe(node, "will", 2),
        "suback 2; publish will=gone q1 #1 retain"
    );
    let shown = &reader.properties[1];
    assert!(
        shown.contains("MessageExpiry(8)") && shown.contains(r#"User("b", "1"), User("a", "2")"#),
        "{shown}"
    );
}

#[test]
fn a_delayed_will_waits_for_its_client_but_not_beyond_its_session() {
    let node = &mut harness();
    let mut reader = watcher(node);
    let peer = MqttPeer::open(node, delayed(lasting("a"), 10));
    node.disconnect(peer.session);
    node.advance_time(9_000);
    assert_ne!(node.holders("waiting-wills"), "");
    // The client returns, and then takes over its own connection.
    MqttPeer::connect(node, delayed(lasting("a"), 10));
    let peer = MqttPeer::connect(node, delayed(lasting("a"), 10)).0;
    node.advance_time(60_000);
    node.disconnect(peer.session);
    node.advance_time(9_999);
    assert_eq!(reader.read(node), "");
    node.advance_time(1);
    assert_eq!(reader.read(node), WILL);

    MqttPeer::connect(node, delayed(lasting("a"), 10));
    let peer = MqttPeer::open(node, delayed(clean("a"), 10));
    assert_eq!(reader.read(node), WILL);
    node.disconnect(peer.session);
    assert_eq!(reader.read(node), WILL);

    let peer = MqttPeer::open(node, delayed(lasting("a"), 86_400));
    node.disconnect(peer.session);
    node.advance_time(3_600_000);
    assert_eq!((&*reader.read(node), counts(node, "a")), (WILL, None));
    assert_eq!(node.holders("waiting-wills"), "");
}

#[test]
fn a_new_lead_publishes_the_wills_of_clients_that_do_not_return() {
    let node = &mut harness();
    let names = Vec::from_iter((0..300).map(|number| number.to_string()));
    for name in &names {
        MqttPeer::open(node, with_will(clean(name), &[]));
    }
    MqttPeer::open(
        node,
        with_will(
            MqttConnect {
                keep_alive_s: 60,
                ..clean("slow")
            },
            &[],
        ),
    );
    MqttPeer::open(node, delayed(lasting("delayed"), 90));
    MqttPeer::open(node, delayed(lasting("cleaned"), 90));
    node.stop();
    restart(node);
    let mut reader = watcher(node);
    MqttPeer::open(node, clean("cleaned"));
    assert_eq!(reader.read(node), WILL);
    for name in &names[2..] {
        MqttPeer::open(node, clean(name));
    }
    for (ms, count) in [(29_999, 0), (1, 2), (30_000, 1), (30_000, 1)] {
        node.advance_time(ms);
        assert_eq!(reader.read(node).matches(WILL).count(), count, "{ms}");
    }
    restart(node);
    let mut reader = watcher(node);
    node.advance_time(100_000);
    assert_eq!(reader.read(node), "");
}

#[test]
fn a_will_that_does_not_wait_for_its_client_precedes_every_birth() {
    // Of the clients without an id and with a clean session, so many wills are published at once.
    for (is_single, at_once) in [(false, 130), (true, 132)] {
        let node = &mut harness();
        MqttPeer::subscriber(node, lasting("watcher"), "#", 0).leave(node);
        // More than one page.
        for _ in 0..130 {
            MqttPeer::open(node, with_will(clean(""), &[]));
        }
        for connect in [clean("back"), clean("gone"), lasting("kept")] {
            MqttPeer::open(node, with_will(connect, &[]));
        }
        node.stop();
        node.crash(frontends_with(MqttSettings {
            is_single,
            ..MqttSettings::default()
        }));
        MqttPeer::open(node, clean("")).publish(node, "birth", "online", 1);
        MqttPeer::open(node, clean("back"));
        MqttPeer::connect(node, lasting("kept"));
        let (mut reader, seen) = MqttPeer::connect(node, lasting("watcher"));
        let wills = format!("{WILL}; ").repeat(at_once);
        assert_eq!(
            seen,
            format!("connack present; {wills}publish birth=online")
        );
        node.advance_time(30_000);
        assert_eq!(reader.read(node), if is_single { "" } else { WILL });
        assert_eq!(node.holders("waiting-wills"), "");
    }
}

/// A device whose user's backend has permitted its will so long ago that the decision has expired.
fn idle_outside_device(node: &mut GatewayHarness, connect: MqttConnect<'_>) -> MqttPeer {
    node.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
    let connect = MqttConnect {
        user: Some("guest"),
        password: Some(b"guest"),
        keep_alive_s: 3600,
        ..connect
    };
    let device = MqttPeer::open(node, connect);
    node.advance_time(2 * TTL_MS);
    device
}

fn patient_watcher(node: &mut GatewayHarness) -> MqttPeer {
    let connect = MqttConnect {
        keep_alive_s: 3600,
        ..clean("watcher")
    };
    MqttPeer::subscriber(node, connect, "will", 0)
}

#[test]
fn a_backend_is_asked_about_a_due_will_and_only_its_denial_drops_it() {
    for delay_s in [0, 100] {
        for answer in ["allow", "deny", "fail", "hang"] {
            let node = &mut harness();
            let mut reader = patient_watcher(node);
            let device = idle_outside_device(node, delayed(lasting("a"), delay_s));
            if delay_s > 0 {
                node.disconnect(device.session);
                node.advance_time(99_000);
            }
            match answer {
                "deny" => node.backend().decide = |_| RightsDecision::deny(TTL_MS),
                "fail" => node.backend().decide = |_| RightsDecision::FAILED,
                "hang" => node.backend().pace = BackendPace::Never,
                _ => {}
            }
            if delay_s > 0 {
                node.advance_time(1_000);
            } else {
                node.disconnect(device.session);
            }
            let at_once = reader.read(node);
            node.advance_time(5_000);
            let expected = match answer {
                "deny" => ["", ""],
                "hang" => ["", WILL],
                _ => [WILL, ""],
            };
            assert_eq!([at_once, reader.read(node)], expected, "{answer} {delay_s}");
            assert_eq!(node.holders("waiting-wills"), "");
        }
    }
}

#[test]
fn the_next_connection_of_a_client_id_does_not_overtake_a_will_that_waits_for_an_answer() {
    let node = &mut harness();
    let mut reader = patient_watcher(node);
    idle_outside_device(node, with_will(clean("a"), &[]));
    // The next connection is that of a stored user, and the backend stays silent.
    node.set_backend(None);
    let (mut next, answer) = MqttPeer::connect(node, clean("a"));
    assert_eq!([answer, reader.read(node)], ["", ""]);
    node.advance_time(5_000);
    assert_eq!([next.read(node), reader.read(node)], ["connack", WILL]);
}

#[test]
fn a_stop_drops_a_will_that_the_backend_has_denied() {
    for expected in ["", WILL] {
        let node = &mut harness();
        let mut device = idle_outside_device(node, with_will(clean("a"), &[]));
        if expected.is_empty() {
            node.backend().decide = |_| RightsDecision::deny(TTL_MS);
            assert_eq!(device.publish(node, "will", "x", 1), "puback #1 0x87");
        }
        node.stop();
        restart(node);
        node.set_backend(None);
        let mut reader = patient_watcher(node);
        node.advance_time(3_600_000);
        assert_eq!(reader.read(node), expected);
    }
}

#[test]
fn a_will_outlasts_a_full_disk() {
    let node = &mut harness();
    let mut reader = watcher(node);
    node.disk_full(true);
    node.alarm(Alarms {
        memory: false,
        disk: true,
    });
    let mut peer = MqttPeer::open(node, with_will(clean("a"), &[]));
    assert_eq!(peer.send(node, MqttPacket::PingReq), "pingresp");
    node.disconnect(peer.session);
    node.advance_time(5_000);
    node.disk_full(false);
    node.alarm(Alarms::NONE);
    node.advance_time(1_000);
    assert_eq!(reader.read(node), WILL);
}

#[test]
fn the_will_of_a_blocked_publisher_waits_for_its_return() {
    for (memory, disk) in [(true, false), (false, true)] {
        let node = &mut harness();
        let mut reader = watcher(node);
        let peers = ["returns", "dead"].map(|id| MqttPeer::open(node, with_will(clean(id), &[])));
        node.alarm(Alarms { memory, disk });
        for mut peer in peers {
            peer.publish(node, "data", "x", 0);
            node.disconnect(peer.session);
        }
        MqttPeer::open(node, clean("returns"));
        node.alarm(Alarms::NONE);
        node.advance_time(1_000);
        assert_eq!(reader.read(node), "");
        node.advance_time(30_000);
        assert_eq!(reader.read(node), WILL);
    }
}

#[test]
fn a_will_of_the_last_lead_precedes_a_newer_message_on_its_topic() {
    let node = &mut harness();
    // More than one turn publishes.
    for number in 0..100 {
        MqttPeer::open(node, with_will(clean(&number.to_string()), &[]));
    }
    MqttPeer::open(node, delayed(lasting("delayed"), 10));
    restart(node);
    let (mut reader, mut device) = (watcher(node), MqttPeer::open(node, clean("new id")));
    device.publish(node, "other", "x", 0);
    assert_eq!(reader.read(node), "");
    device.publish(node, "will", "online", 0);
    let wills = format!("{WILL}; ").repeat(100);
    assert_eq!(reader.read(node), wills + "publish will=online");
    MqttPeer::connect(node, lasting("delayed"));
    node.advance_time(60_000);
    assert_eq!([reader.read(node), node.holders("waiting-wills")], ["", ""]);
}

#[test]
fn a_will_of_the_last_lead_precedes_a_message_of_another_protocol() {
    for (connect, delivery_mode) in [(clean("watcher"), 1), (lasting("watcher"), 2)] {
        let node = &mut harness();
        for name in ["a", "b"] {
            MqttPeer::open(node, with_will(clean(name), &[]));
        }
        restart(node);
        let mut reader = MqttPeer::subscriber(node, connect, "#", 0);
        let properties = BasicProperties {
            delivery_mode: Some(delivery_mode),
            ..BasicProperties::default()
        };
        let mut sender = AmqpTestClient::open(node);
        sender.publish(node, "amq.topic", "other", &properties, b"x");
        assert_eq!(reader.read(node), "publish other=x");
        sender.publish(node, "amq.topic", "will", &properties, b"online");
        sender.publish(node, "amq.topic", "other", &properties, b"y");
        assert_eq!(
            reader.read(node),
            format!("{WILL}; {WILL}; publish will=online; publish other=y")
        );
        reader.leave(node);
        restart(node);
        assert_eq!(node.holders("waiting-wills"), "");
    }
}

#[test]
fn beyond_the_margin_of_a_full_virtual_host_a_will_stays_in_its_connection() {
    let node = &mut harness();
    let mut reader = watcher(node);
    let limit = |node: &mut GatewayHarness, stored_bytes_max| {
        node.change(TopologyChange::SetNamespace(NamespaceSpec {
            stored_bytes_max,
            ..NamespaceSpec::new("/")
        }));
    };
    limit(node, Some(0));
    let payload = vec![0; 60_000];
    let mut large = with_will(clean(""), &[]);
    large.will.as_mut().unwrap().payload = &payload;
    let before = node.logged_records();
    for id in (0..30).map(|number| format!("device-{number}")) {
        let client_id = &*id;
        MqttPeer::open(node, MqttConnect { client_id, ..large });
    }
    assert!(node.topology().has_used_margin(NamespaceId::DEFAULT));
    assert_eq!(node.logged_records() - before, 18);
    let late = MqttPeer::open(node, with_will(clean("late"), &[]));
    limit(node, None);
    node.disconnect(late.session);
    assert_eq!(reader.read(node), WILL);
}
