//! SUBSCRIBE, UNSUBSCRIBE, and which messages a filter gets.

use front_mqtt::MqttSettings;
use mqtt::{MqttConnect, MqttPacket, MqttProperty, MqttVersion};
use settings::MqttConfig;
use testbed::mqtt_client::{MqttPeer, clean, harness, harness_with, lasting, message};

use crate::{counts, restart};

#[test]
fn filters_match_as_the_specification_says() {
    let node = &mut harness();
    let topics = [
        "a", "a/", "a/b", "a/b/c", "/a", "a.b", "a/*", "A", "$x/b", "/",
    ];
    let mut sender = MqttPeer::open(node, clean("p"));
    for filter in [
        "#", "+", "a/#", "a/+", "+/+", "+/b/#", "/+", "a.b", "a/*", "$x/#", "a/b",
    ] {
        let mut peer = MqttPeer::subscriber(node, clean("a"), filter, 0);
        for topic in topics {
            sender.publish(node, topic, "", 0);
        }
        let matches = topics
            .iter()
            .filter(|topic| mqtt::filter_matches(filter, topic));
        let expected = Vec::from_iter(matches.map(|topic| format!("publish {topic}=")));
        assert_eq!(peer.read(node), expected.join("; "), "{filter}");
        assert_eq!(counts(node, "a"), Some((0, 0)));
    }
}

#[test]
fn in_rabbitmqs_dialect_a_dot_separates_levels() {
    let node = &mut harness_with(MqttSettings {
        mqtt: MqttConfig {
            dots_separate: true,
            ..MqttConfig::default()
        },
        ..MqttSettings::default()
    });
    let mut peer = MqttPeer::subscriber(node, clean("a"), "v1/+/x", 0);
    assert_eq!(peer.publish(node, "v1.0/x", "x", 0), "publish v1.0/x=x");
}

#[test]
fn overlapping_filters_give_one_copy_for_each_identifier() {
    let node = &mut harness();
    let mut peer = MqttPeer::open(node, lasting("a"));
    let id = |number| [MqttProperty::SubscriptionId(number)];
    assert_eq!(
        peer.subscribe_all(node, &[("a/#", 0), ("b", 2)], &id(7)),
        "suback 0 2"
    );
    assert_eq!(
        peer.subscribe_all(node, &[("a/+", 1)], &id(268_435_455)),
        "suback 1"
    );
    restart(node);
    let mut peer = MqttPeer::connect(node, lasting("a")).0;
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.publish(node, "b", "x", 1);
    sender.publish(node, "a", "x", 1);
    sender.publish(node, "a/b", "x", 2);
    assert_eq!(
        peer.read(node),
        "publish b=x q1 #1; publish a=x; publish a/b=x; publish a/b=x q1 #2"
    );
    assert_eq!(
        peer.properties[2..],
        ["[SubscriptionId(7)]", "[SubscriptionId(268435455)]"]
    );
    // A filter without an identifier, or with a known one, adds only its QoS.
    peer.subscribe(node, "#", 2);
    peer.subscribe_all(node, &[("+", 0)], &id(7));
    sender.send(node, MqttPacket::Publish(message("a", "y", 2, 2)));
    assert_eq!(peer.read(node), "publish a=y q2 #3");
}

/// Node-RED gives each filter an identifier, and asks for QoS 2.
#[test]
fn only_the_last_copy_of_a_message_settles_it() {
    let node = &mut harness();
    let mut peers = [clean("a"), lasting("b")].map(|connect| MqttPeer::open(node, connect));
    for peer in &mut peers {
        for (id, filter) in [(1, "a/#"), (2, "a/+")] {
            peer.subscribe_all(node, &[(filter, 2)], &[MqttProperty::SubscriptionId(id)]);
        }
    }
    MqttPeer::open(node, clean("p")).publish(node, "a/b", "x", 2);
    let [volatile, durable] = &mut peers;
    assert_eq!(
        volatile.read(node),
        "publish a/b=x q2 #1; publish a/b=x q2 #2"
    );
    for (id, unsettled) in [(1, 1), (2, 0)] {
        assert_eq!(volatile.pubrec(node, id), format!("pubrel #{id}"));
        assert_eq!(volatile.pubcomp(node, id), "");
        assert_eq!(counts(node, "a"), Some((0, unsettled)));
    }
    assert_eq!(
        durable.read(node),
        "publish a/b=x q1 #1; publish a/b=x q2 #2"
    );
    durable.puback(node, 1);
    let (mut durable, answer) = MqttPeer::connect(node, lasting("b"));
    assert_eq!(
        answer,
        "connack present; publish a/b=x q1 #1 dup; publish a/b=x q2 #2 dup"
    );
    assert_eq!(
        durable.publish(node, "a", "y", 1),
        "puback #1; publish a=y q1 #3"
    );
}

#[test]
fn the_sixteenth_copy_has_all_further_identifiers() {
    let node = &mut harness();
    let mut peer = MqttPeer::open(node, clean("a"));
    for id in 1..=17_u32 {
        let levels = [0, 1, 2, 3, 4].map(|bit| ["a", "+"][((id as usize) >> bit) & 1]);
        let (filter, id) = (levels.join("/"), MqttProperty::SubscriptionId(id));
        peer.subscribe_all(node, &[(&filter, 0)], &[id]);
    }
    peer.publish(node, "a/a/a/a/a", "x", 0);
    assert_eq!(
        peer.properties[15..],
        ["[SubscriptionId(16), SubscriptionId(17)]"]
    );
}

#[test]
fn a_second_subscribe_replaces_the_options() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, clean("a"), "a", 0);
    assert_eq!(
        peer.subscribe_all(node, &[("a", 2), ("a", 1)], &[]),
        "suback 2 1"
    );
    assert_eq!(
        peer.publish(node, "a", "x", 1),
        "puback #1; publish a=x q1 #1"
    );
    assert_eq!(peer.subscribe(node, "a", 0b100), "suback 0");
    assert_eq!(peer.publish(node, "a", "own", 0), "");
    MqttPeer::open(node, clean("p")).publish(node, "a", "other", 0);
    assert_eq!(peer.read(node), "publish a=other");
    assert_eq!(node.topology().binding_count(), 1);

    let bridge = MqttConnect {
        is_bridge: true,
        ..MqttConnect::new(MqttVersion::V311, "bridge")
    };
    let mut bridge = MqttPeer::subscriber(node, bridge, "a", 0);
    assert_eq!(bridge.publish(node, "a", "own", 0), "");
    peer.retain(node, "a", "x", 0);
    assert_eq!(bridge.read(node), "publish a=x retain");
}

#[test]
fn unsubscribe_ends_only_equal_filters_and_completes_deliveries() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, lasting("a"), "a/+", 2);
    let mut sender = MqttPeer::open(node, clean("p"));
    assert_eq!(
        peer.unsubscribe(node, &["a/b", "a/#"]),
        "unsuback 0x11 0x11"
    );
    sender.publish(node, "a/b", "x", 2);
    assert_eq!(
        peer.unsubscribe(node, &["a/+", "a/+"]),
        "publish a/b=x q2 #1; unsuback 0 0x11"
    );
    assert_eq!(sender.publish(node, "a/b", "y", 1), "puback #1 0x10");
    restart(node);
    assert_eq!(
        MqttPeer::connect(node, lasting("a")).1,
        "connack present; publish a/b=x q2 #1 dup"
    );
    let mut old = MqttPeer::open(node, MqttConnect::new(MqttVersion::V311, "old"));
    assert_eq!(old.unsubscribe(node, &["a"]), "unsuback");
    assert_eq!(counts(node, "old"), None);
}

#[test]
fn filters_have_limits() {
    let node = &mut harness();
    let mut peer = MqttPeer::open(node, clean("a"));
    let (long, deep) = ("x".repeat(4097), "/".repeat(200));
    let filters = [(&*long, 0), (&long[1..], 0), (&*deep, 0), (&deep[1..], 0)];
    assert_eq!(
        peer.subscribe_all(node, &filters, &[]),
        "suback 0x8f 0 0x8f 0"
    );
    assert_eq!(
        peer.publish(node, &long[1..], "x", 0),
        format!("publish {}=x", &long[1..])
    );
    assert_eq!(
        peer.subscribe_all(node, &vec![("n", 0); 65_536], &[]),
        "disconnect 0x97; closed"
    );
}

#[test]
fn a_packet_with_more_filters_than_configured_closes_the_connection() {
    let node = &mut harness_with(MqttSettings {
        mqtt: MqttConfig {
            max_topic_filters_per_packet: 2,
            ..MqttConfig::default()
        },
        ..MqttSettings::default()
    });
    let mut peer = MqttPeer::open(node, clean("a"));
    assert_eq!(
        peer.subscribe_all(node, &[("a", 0), ("b", 0)], &[]),
        "suback 0 0"
    );
    assert_eq!(
        peer.unsubscribe(node, &["a", "b", "c"]),
        "disconnect 0x97; closed"
    );
}

/// Home Assistant subscribes to the topic of each sensor.
#[test]
fn a_packet_with_many_filters_is_handled_in_slices() {
    let mut settings = front_mqtt::MqttSettings::default();
    assert!(settings.mqtt.max_subscriptions > 10_000);
    settings.mqtt.max_subscriptions = 2_500;
    let node = &mut testbed::mqtt_client::harness_with(settings);
    let mut peer = MqttPeer::open(node, clean("a"));
    let names = Vec::from_iter((0..3_600).map(|number| format!("n/{number}")));
    let many = Vec::from_iter(names.iter().map(|filter| (&**filter, 0)));
    let answer = format!("suback{}{}", " 0".repeat(2_500), " 0x97".repeat(1_100));
    assert_eq!(peer.subscribe_all(node, &many, &[]), answer);
    assert_eq!(peer.subscribe(node, "n/0", 1), "suback 1");
    for topic in ["n/511", "n/512", "n/2499"] {
        assert_eq!(
            peer.publish(node, topic, "x", 0),
            format!("publish {topic}=x")
        );
    }
    let later = Vec::from_iter(names[1..].iter().map(String::as_str));
    let answer = format!("unsuback{}{}", " 0".repeat(2_499), " 0x11".repeat(1_100));
    assert_eq!(peer.unsubscribe(node, &later), answer);
    assert_eq!(peer.publish(node, "n/2499", "x", 0), "");
    assert_eq!(peer.publish(node, "n/0", "x", 0), "publish n/0=x");
}

#[test]
fn answers_have_the_identifiers_of_their_requests() {
    let node = &mut harness();
    let cases: [(_, &[u8], &[u8]); 2] = [
        (
            MqttVersion::V311,
            b"\x82\x06\x12\x34\0\x01a\x01\xa2\x05\x56\x78\0\x01a",
            b"\x90\x03\x12\x34\x01\xb0\x02\x56\x78",
        ),
        (
            MqttVersion::V5,
            b"\x82\x07\x12\x34\0\0\x01a\x01\xa2\x06\x56\x78\0\0\x01a",
            b"\x90\x04\x12\x34\0\x01\xb0\x04\x56\x78\0\0",
        ),
    ];
    for (version, requests, answers) in cases {
        let peer = MqttPeer::open(node, MqttConnect::new(version, version.name()));
        node.send(peer.session, requests);
        assert_eq!(node.take(peer.session), answers);
    }
}

#[test]
fn topics_are_compared_byte_by_byte() {
    let node = &mut harness();
    let topics = ["\u{feff}a", "a", "A", "a ", "\u{e9}", "e\u{301}"];
    for version in [MqttVersion::V311, MqttVersion::V5] {
        for filter in topics {
            let mut peer = MqttPeer::subscriber(node, MqttConnect::new(version, "a"), filter, 0);
            let seen = topics
                .map(|topic| peer.publish(node, topic, "x", 0))
                .concat();
            assert_eq!(seen, format!("publish {filter}=x"));
        }
    }
}

#[test]
fn no_message_is_lost_while_a_subscription_is_replaced() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, lasting("a"), "a", 1);
    let mut sender = MqttPeer::open(node, clean("p"));
    node.stop_log();
    let mut seen = peer.subscribe(node, "a", 0);
    for _ in 0..3 {
        sender.publish(node, "a", "x", 1);
        node.sync();
    }
    node.continue_log();
    seen += &peer.read(node);
    assert_eq!(seen.matches("publish a=x").count(), 3, "{seen}");
}
