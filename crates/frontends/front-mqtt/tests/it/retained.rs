//! Retained messages.

use mqtt::{MqttAck, MqttPacket, MqttProperty, MqttPublish};
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{MqttPeer, clean, harness, lasting, message, properties};

use crate::restart;

#[test]
fn the_last_message_of_each_topic_follows_suback() {
    let node = &mut harness();
    let mut live = MqttPeer::subscriber(node, clean("live"), "a/c", 0);
    let mut sender = MqttPeer::open(node, clean("p"));
    for (topic, text, qos) in [
        ("a/a", "old", 1),
        ("a/a", "new", 1),
        ("a/b", "x", 0),
        ("a/c", "x", 1),
        ("a/c", "", 1),
        ("$a/a", "x", 1),
    ] {
        sender.retain(node, topic, text, qos);
    }
    sender.publish(node, "a/a", "plain", 1);
    assert_eq!(live.read(node), "publish a/c=x; publish a/c=");
    restart(node);
    let mut peer = MqttPeer::open(node, clean("a"));
    let answer = peer.subscribe_all(node, &[("+/#", 2)], &[MqttProperty::SubscriptionId(5)]);
    assert_eq!(
        answer,
        "suback 2; publish a/a=new q1 #1 retain; publish a/b=x retain"
    );
    assert_eq!(peer.properties[1..], ["[SubscriptionId(5)]"; 2]);
    assert_eq!(
        peer.subscribe(node, "$a/+", 0),
        "suback 0; publish $a/a=x retain"
    );
}

#[test]
fn options_decide_about_copies_and_the_flag() {
    let node = &mut harness();
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.retain(node, "a", "x", 0);
    let mut peer = MqttPeer::open(node, clean("a"));
    let (copy, none) = ("suback 0; publish a=x retain", "suback 0");
    for (filter, options, expected) in [
        ("a", 0x10, copy),
        ("a", 0x10, none),
        ("a", 0, copy),
        ("+", 0x20, none),
        ("$share/g/a", 0, none),
    ] {
        assert_eq!(
            peer.subscribe(node, filter, options),
            expected,
            "{filter} {options}"
        );
    }
    let mut peer = MqttPeer::open(node, clean("b"));
    peer.subscribe(node, "b", 0b1000);
    sender.retain(node, "b", "x", 0);
    sender.publish(node, "b", "y", 0);
    assert_eq!(peer.read(node), "publish b=x retain; publish b=y");
}

#[test]
fn an_expired_message_is_not_copied() {
    let node = &mut harness();
    let properties = properties(&[MqttProperty::MessageExpiry(10)]);
    let publish = MqttPublish {
        properties,
        retain: true,
        ..message("a", "x", 0, 0)
    };
    let mut peer = MqttPeer::open(node, clean("a"));
    peer.send(node, MqttPacket::Publish(publish));
    node.advance_time(4_000);
    assert_eq!(peer.subscribe(node, "a", 0), "suback 0; publish a=x retain");
    assert_eq!(peer.properties[1], "[MessageExpiry(6)]");
    node.advance_time(7_000);
    assert_eq!(peer.subscribe(node, "a", 0), "suback 0");
}

#[test]
fn many_copies_all_arrive_and_none_after_a_newer_message() {
    let node = &mut harness();
    let topics = Vec::from_iter((0..1200).map(|number| format!("t/{number:04}")));
    let retained = |topic, text| {
        MqttPacket::Publish(MqttPublish {
            retain: true,
            ..message(topic, text, 1, 1)
        })
    };
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.send_all(node, topics.iter().map(|topic| retained(topic, "old")));
    let mut peer = MqttPeer::open(node, clean("a"));
    let mut seen = peer.subscribe(node, "t/#", 1);
    sender.send(node, retained("t/1199", "new"));
    for id in 1..=1200 {
        seen += &peer.puback(node, id);
        node.advance_time(1);
    }
    seen += &peer.read(node);
    assert_eq!(seen.matches("=old").count(), 1199);
    assert!(seen.contains("t/1199=new") && !seen.contains("t/1199=old"));
}

#[test]
fn a_filter_that_a_packet_repeats_gets_one_copy() {
    let node = &mut harness();
    let mut peer = MqttPeer::open(node, clean("a"));
    peer.retain(node, "a", "x", 1);
    assert_eq!(
        peer.subscribe_all(node, &[("a", 1), ("a", 1), ("a", 0)], &[]),
        "suback 1 1 0; publish a=x retain"
    );
}

/// Acknowledges deliveries until none comes. Returns `seen` with all of them.
fn take_all(node: &mut GatewayHarness, peer: &mut MqttPeer, mut seen: String) -> String {
    let mut read = 0;
    while read < seen.len() {
        let ids = seen[read..].split('#').skip(1);
        let ids = ids.map(|it| it.split([' ', ';']).next().unwrap().parse().unwrap());
        let acks = Vec::from_iter(ids.map(|id| MqttPacket::PubAck(MqttAck::new(id))));
        read = seen.len();
        seen += &peer.send_all(node, acks);
    }
    seen
}

#[test]
fn a_new_lead_copies_again_only_what_the_last_one_has_not_finished() {
    let node = &mut harness();
    let (mut sender, large) = (MqttPeer::open(node, clean("p")), "x".repeat(3 << 20));
    sender.retain(node, "done", "x", 1);
    for number in 0..4 {
        sender.retain(node, &format!("large/{number}"), &large, 1);
    }
    for ends_lead in [false, true] {
        let mut peer = MqttPeer::open(node, lasting(&ends_lead.to_string()));
        peer.subscribe(node, "done", 1);
        peer.puback(node, 1);
        assert_eq!(
            peer.subscribe(node, "large/#", 1).matches("retain").count(),
            2
        );
        node.disconnect(peer.session);
        if ends_lead {
            restart(node);
        }
        let (mut peer, answer) = MqttPeer::connect(node, lasting(&ends_lead.to_string()));
        let seen = take_all(node, &mut peer, answer);
        assert!(
            seen.contains("large/3=") && !seen.contains("done"),
            "{seen}"
        );
        assert_eq!(
            seen.matches("retain").count(),
            if ends_lead { 6 } else { 4 }
        );
        restart(node);
        let answer = MqttPeer::connect(node, lasting(&ends_lead.to_string())).1;
        assert_eq!(answer, "connack present");
    }
}

/// The acknowledgements wait behind the SUBSCRIBE, so most of its requests wait for room in the queue.
#[test]
fn thousands_of_filters_in_one_packet_get_their_retained_messages() {
    let node = &mut harness();
    let topics = Vec::from_iter((0..3000).map(|number| format!("t/{number}")));
    let retained = topics.iter().map(|topic| {
        MqttPacket::Publish(MqttPublish {
            retain: true,
            ..message(topic, "x", 1, 1)
        })
    });
    MqttPeer::open(node, clean("p")).send_all(node, retained);
    let mut peer = MqttPeer::open(node, clean("a"));
    let filters = Vec::from_iter(topics.iter().map(|topic| (&**topic, 1)));
    let answer = peer.subscribe_all(node, &filters, &[]);
    let seen = take_all(node, &mut peer, answer);
    assert_eq!(seen.matches("retain").count(), 3000);
}
