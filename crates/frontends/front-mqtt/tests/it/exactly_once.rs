//! QoS 2 in both directions, with a break after each step.

use amqp::Method;
use broker::drops::DropReason;
use broker::topology::{
    Overflow, PolicyLayer, PolicyOptions, PolicySpec, PolicyTargets, TopologyChange,
};
use mqtt::{MqttAck, MqttConnect, MqttPacket, MqttProperty, MqttPublish, MqttReason, MqttVersion};
use testbed::amqp_client::AmqpTestClient;
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{MqttPeer, clean, harness, lasting, message, properties};

use crate::{counts, restart};

/// The ways in which a conversation breaks: the connection ends, or the lead.
const BREAKS: [fn(&mut GatewayHarness, &MqttPeer); 2] = [
    |node, peer| node.disconnect(peer.session),
    |node, _| restart(node),
];

fn publish(id: u16, dup: bool) -> MqttPacket<'static> {
    MqttPacket::Publish(MqttPublish {
        dup,
        ..message("a", "x", 2, id)
    })
}

#[test]
fn a_repeated_publish_is_stored_once() {
    for interrupt in BREAKS {
        let node = &mut harness();
        MqttPeer::subscriber(node, lasting("reader"), "a", 2).leave(node);
        let mut peer = MqttPeer::open(node, lasting("a"));
        assert_eq!(
            peer.send_all(node, [publish(7, false), publish(7, true)]),
            "pubrec #7; pubrec #7"
        );
        interrupt(node, &peer);
        let mut peer = MqttPeer::connect(node, lasting("a")).0;
        assert_eq!(peer.send(node, publish(7, true)), "pubrec #7");
        interrupt(node, &peer);
        let mut peer = MqttPeer::connect(node, lasting("a")).0;
        assert_eq!(peer.pubrel(node, 7), "pubcomp #7");
        assert_eq!(counts(node, "reader"), Some((1, 0)));
        interrupt(node, &peer);
        let mut peer = MqttPeer::connect(node, lasting("a")).0;
        assert_eq!(peer.pubrel(node, 7), "pubcomp #7 0x92");

        // The identifier names a new message, even if the client does not wait for PUBCOMP.
        let packets = [
            publish(7, false),
            MqttPacket::PubRel(MqttAck::new(7)),
            publish(7, false),
        ];
        assert_eq!(
            peer.send_all(node, packets),
            "pubrec #7; pubcomp #7; pubrec #7"
        );
        interrupt(node, &peer);
        assert_eq!(
            MqttPeer::connect(node, lasting("a"))
                .0
                .send(node, publish(7, true)),
            "pubrec #7"
        );
        assert_eq!(counts(node, "reader"), Some((3, 0)));
    }
}

#[test]
fn a_delivery_is_repeated_only_before_its_pubrec() {
    for interrupt in BREAKS {
        let node = &mut harness();
        let mut peer = MqttPeer::subscriber(node, lasting("a"), "a", 2);
        let mut sender = MqttPeer::open(node, clean("p"));
        sender.send_all(
            node,
            [(1, "1"), (2, "2"), (3, "3")]
                .map(|(id, text)| MqttPacket::Publish(message("a", text, 2, id))),
        );
        assert_eq!(
            peer.read(node),
            "publish a=1 q2 #1; publish a=2 q2 #2; publish a=3 q2 #3"
        );
        assert_eq!(peer.pubrec(node, 1), "pubrel #1");
        peer.pubcomp(node, 1);
        interrupt(node, &peer);
        let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
        assert_eq!(
            answer,
            "connack present; publish a=2 q2 #2 dup; publish a=3 q2 #3 dup"
        );
        assert_eq!(peer.pubrec(node, 2), "pubrel #2");
        interrupt(node, &peer);
        let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
        assert_eq!(answer, "connack present; pubrel #2; publish a=3 q2 #3 dup");
        assert_eq!(peer.pubrec(node, 3), "pubrel #3");
        interrupt(node, &peer);
        let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
        assert_eq!(answer, "connack present; pubrel #2; pubrel #3");
        assert_eq!(peer.pubcomp(node, 2) + &peer.pubcomp(node, 3), "");
        interrupt(node, &peer);
        assert_eq!(MqttPeer::connect(node, lasting("a")).1, "connack present");
        assert_eq!(counts(node, "a"), Some((0, 0)));
    }
}

#[test]
fn each_step_waits_for_the_log() {
    let node = &mut harness();
    let mut reader = MqttPeer::subscriber(node, lasting("reader"), "a", 2);
    let mut sender = MqttPeer::open(node, lasting("a"));
    // The first delivery waits for a mark of its position as well.
    sender.publish(node, "a", "first", 1);
    reader.puback(node, 1);
    node.stop_log();
    assert_eq!(sender.send(node, publish(7, false)), "");
    let mut sync = |node: &mut GatewayHarness, sender: &mut MqttPeer| {
        node.sync();
        node.run();
        [sender.read(node), reader.read(node)]
    };
    assert_eq!(sync(node, &mut sender), ["pubrec #7", ""]);
    assert_eq!(sender.pubrel(node, 7), "");
    assert_eq!(sync(node, &mut sender), ["pubcomp #7", "publish a=x q2 #2"]);
    assert_eq!(reader.pubrec(node, 2), "");
    node.continue_log();
    assert_eq!(reader.read(node), "pubrel #2");
}

#[test]
fn a_session_without_expiry_logs_nothing() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, clean("a"), "a", 2);
    assert_eq!(
        peer.send_all(node, [publish(7, false), publish(7, true)]),
        "pubrec #7; pubrec #7; publish a=x q2 #1"
    );
    assert_eq!(
        [
            peer.pubrel(node, 7),
            peer.pubrec(node, 1),
            peer.pubcomp(node, 1)
        ],
        ["pubcomp #7", "pubrel #1", ""]
    );
    assert_eq!(
        [
            peer.pubrec(node, 1),
            peer.pubcomp(node, 1),
            peer.puback(node, 1)
        ],
        ["pubrel #1 0x92", "", ""]
    );
    assert_eq!(
        (counts(node, "a"), node.logged_records()),
        (Some((0, 0)), 0)
    );
    peer.send(node, publish(8, false));
    assert_eq!(peer.puback(node, 2), "disconnect 0x82; closed");
}

#[test]
fn a_refused_delivery_is_not_repeated_and_frees_its_place() {
    let node = &mut harness();
    let properties = properties(&[
        MqttProperty::SessionExpiry(60),
        MqttProperty::ReceiveMaximum(1),
    ]);
    let connect = MqttConnect {
        properties,
        ..lasting("a")
    };
    let mut peer = MqttPeer::subscriber(node, connect, "a", 2);
    MqttPeer::open(node, clean("p")).send_all(node, [publish(1, false), publish(2, false)]);
    assert_eq!(peer.read(node), "publish a=x q2 #1");
    let refusal = MqttAck::with_reason(1, MqttReason::UNSPECIFIED_ERROR);
    assert_eq!(
        peer.send(node, MqttPacket::PubRec(refusal)),
        "publish a=x q2 #2"
    );
    restart(node);
    assert_eq!(
        MqttPeer::connect(node, connect).1,
        "connack present; publish a=x q2 #2 dup"
    );
}

#[test]
fn a_message_expires_only_until_it_is_sent() {
    let items = [
        MqttProperty::SessionExpiry(600),
        MqttProperty::ReceiveMaximum(1),
    ];
    let connect = MqttConnect {
        properties: properties(&items),
        ..lasting("a")
    };
    let properties = properties(&[MqttProperty::MessageExpiry(5)]);
    for interrupt in BREAKS {
        let node = &mut harness();
        let mut peer = MqttPeer::subscriber(node, connect, "a", 2);
        let mut sender = MqttPeer::open(node, lasting("p"));
        for (id, text) in [(1, "sent"), (2, "waiting")] {
            let publish = MqttPublish {
                properties,
                ..message("a", text, 2, id)
            };
            sender.send(node, MqttPacket::Publish(publish));
        }
        assert_eq!(peer.read(node), "publish a=sent q2 #1");
        interrupt(node, &peer);
        for _ in 0..3 {
            node.advance_time(31_000);
        }
        assert_eq!(counts(node, "a"), Some((1, 0)));
        assert_eq!(
            MqttPeer::connect(node, lasting("p")).0.pubrel(node, 1),
            "pubcomp #1"
        );
        let (mut peer, answer) = MqttPeer::connect(node, connect);
        assert_eq!(answer, "connack present; publish a=sent q2 #1 dup");
        assert_eq!(peer.properties[1], "[MessageExpiry(0)]");
        assert_eq!(
            [peer.pubrec(node, 1), peer.pubcomp(node, 1)],
            ["pubrel #1", ""]
        );
        assert_eq!(counts(node, "a"), Some((0, 0)));
    }
}

/// The client would take the next message with this identifier for a repetition.
#[test]
fn the_identifier_of_a_purged_delivery_is_released() {
    for (later, expected) in [
        (0, "connack present; pubrel #1"),
        (1, "connack present; pubrel #1; publish a=x q2 #2"),
    ] {
        let node = &mut harness();
        let mut peer = MqttPeer::subscriber(node, lasting("a"), "a", 2);
        let mut sender = MqttPeer::open(node, clean("p"));
        sender.publish(node, "a", "old", 2);
        assert_eq!(peer.read(node), "publish a=old q2 #1");
        node.disconnect(peer.session);
        let purge = Method::QueuePurge {
            queue: "mqtt-subscription-aqos1",
            nowait: false,
        };
        AmqpTestClient::open(node).call(node, 1, &[purge]);
        assert_eq!(counts(node, "a"), Some((0, 0)));
        sender.send_all(node, vec![publish(2, false); later]);
        assert_eq!(MqttPeer::connect(node, lasting("a")).1, expected);
    }
}

#[test]
fn unfinished_messages_are_limited_across_connections() {
    let node = &mut harness();
    let mut peer = MqttPeer::open(node, lasting("a"));
    let answer = peer.send_all(node, (1..=1024).map(|id| publish(id, false)));
    assert!(answer.ends_with("pubrec #1024 0x10"), "{answer}");
    restart(node);
    let mut peer = MqttPeer::connect(node, lasting("a")).0;
    assert_eq!(peer.send(node, publish(1024, true)), "pubrec #1024");
    assert_eq!(
        peer.send(node, publish(1025, false)),
        "disconnect 0x93; closed"
    );
}

/// The absent session has room for one message.
fn with_absent_session() -> GatewayHarness {
    let mut node = harness();
    MqttPeer::subscriber(&mut node, lasting("absent"), "#", 2).leave(&mut node);
    node.change(TopologyChange::SetPolicy(PolicySpec {
        targets: PolicyTargets {
            queues: true,
            addresses: false,
        },
        options: PolicyOptions {
            messages_max: Some(1),
            overflow: Some(Overflow::Refuse),
            ..PolicyOptions::default()
        },
        ..PolicySpec::new("limit", PolicyLayer::User, "^mqtt-subscription-absent")
    }));
    node
}

#[test]
fn a_full_session_keeps_no_message_from_the_others() {
    let old = MqttConnect::new(MqttVersion::V311, "p");
    for connect in [clean("p"), lasting("p"), old] {
        let node = &mut with_absent_session();
        let mut present = MqttPeer::subscriber(node, clean("present"), "a", 0);
        let mut sender = MqttPeer::open(node, connect);
        assert_eq!(
            sender.send_all(
                node,
                [publish(1, false), publish(2, false), publish(2, true)]
            ),
            "pubrec #1; pubrec #2; pubrec #2"
        );
        assert_eq!(present.read(node), "publish a=x; publish a=x");
        assert_eq!(
            (counts(node, "absent"), node.dropped(DropReason::Refused)),
            (Some((1, 0)), 1)
        );
        // Nobody else would get this one, so its publisher can send it again.
        let refusal = if connect.version == MqttVersion::V5 {
            "pubrec #3 0x97"
        } else {
            ""
        };
        assert_eq!(
            sender.send(node, MqttPacket::Publish(message("b", "x", 2, 3))),
            refusal
        );
    }
}

#[test]
fn a_message_that_a_full_session_has_missed_is_stored_once() {
    for cut in BREAKS {
        let node = &mut with_absent_session();
        MqttPeer::subscriber(node, lasting("other"), "a", 2).leave(node);
        let mut sender = MqttPeer::open(node, lasting("p"));
        sender.send_all(node, [publish(1, false), publish(2, false)]);
        cut(node, &sender);
        let mut sender = MqttPeer::connect(node, lasting("p")).0;
        assert_eq!(sender.send(node, publish(2, true)), "pubrec #2");
        assert_eq!(
            [counts(node, "absent"), counts(node, "other")],
            [Some((1, 0)), Some((2, 0))]
        );
    }
}

/// MQTT.js, and so Node-RED, sends a burst without waiting for any answer.
#[test]
fn a_clean_session_of_3_may_leave_any_number_of_messages_unfinished() {
    let node = &mut harness();
    MqttPeer::subscriber(node, lasting("reader"), "a", 2).leave(node);
    let mut peer = MqttPeer::open(node, MqttConnect::new(MqttVersion::V311, "a"));
    let answer = peer.send_all(node, (1..=3000).map(|id| publish(id, false)));
    assert!(answer.ends_with("pubrec #3000"), "{answer}");
    assert_eq!(peer.send(node, publish(1, true)), "pubrec #1");
    assert_eq!(counts(node, "reader"), Some((3000, 0)));
}
