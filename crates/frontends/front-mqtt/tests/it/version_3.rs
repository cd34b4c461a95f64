//! MQTT 3.1.1, whose statements have their own numbers. Most other tests speak 5.

use mqtt::{MqttConnect, MqttPacket, MqttProperties, MqttVersion, MqttWill, Qos};
use testbed::mqtt_client::{MqttPeer, harness, message};

use crate::restart;

fn clean(client_id: &str) -> MqttConnect<'_> {
    MqttConnect::new(MqttVersion::V311, client_id)
}

fn kept(client_id: &str) -> MqttConnect<'_> {
    MqttConnect {
        clean_start: false,
        ..clean(client_id)
    }
}

#[test]
fn wills_takeover_and_keep_alive_in_3() {
    let node = &mut harness();
    let mut reader = MqttPeer::subscriber(node, clean("reader"), "#", 0);
    let with_will = |topic, retain| MqttConnect {
        will: Some(MqttWill {
            topic,
            payload: b"gone",
            qos: Qos::ExactlyOnce,
            retain,
            properties: MqttProperties::EMPTY,
        }),
        keep_alive_s: 10,
        user: Some("guest"),
        password: Some(b"guest"),
        ..clean("0123456789abcxyzABCXYZm")
    };
    MqttPeer::open(node, with_will("left", true)).leave(node);
    let mut first = MqttPeer::open(node, with_will("plain", false));
    let mut second = MqttPeer::open(node, with_will("retained", true));
    assert_eq!(
        [first.read(node), reader.read(node)],
        ["closed", "publish plain=gone"]
    );
    node.advance_time(14_900);
    assert_eq!(second.read(node), "");
    node.advance_time(100);
    assert_eq!(
        [second.read(node), reader.read(node)],
        ["closed", "publish retained=gone"]
    );

    // Clients without an id do not take over each other's session.
    let [mut one, other] = [(); 2].map(|()| MqttPeer::open(node, clean("")));
    node.disconnect(other.session);
    assert_eq!(
        one.subscribe(node, "#", 2),
        "suback 2; publish retained=gone q2 #1 retain"
    );
    assert_eq!(reader.read(node), "");
    restart(node);
    let mut reader = MqttPeer::subscriber(node, clean("reader"), "plain", 0);
    node.advance_time(60_000);
    assert_eq!(reader.read(node), "");
}

#[test]
fn retained_messages_in_3() {
    let node = &mut harness();
    let mut live = MqttPeer::subscriber(node, clean("live"), "c", 0);
    let mut sender = MqttPeer::open(node, clean("p"));
    for (topic, text, qos) in [
        ("a", "x", 1),
        ("b", "old", 1),
        ("b", "new", 0),
        ("c", "x", 1),
        ("c", "", 1),
        ("$d", "x", 1),
    ] {
        sender.retain(node, topic, text, qos);
    }
    sender.publish(node, "a", "plain", 1);
    sender.leave(node);
    assert_eq!(live.read(node), "publish c=x; publish c=");
    let mut peer = MqttPeer::open(node, clean("a"));
    assert_eq!(
        peer.subscribe(node, "+", 2),
        "suback 2; publish a=x q1 #1 retain; publish b=new retain"
    );
    assert_eq!(
        peer.subscribe(node, "+", 0),
        "suback 0; publish a=x retain; publish b=new retain"
    );
    assert_eq!(peer.publish(node, "a", "y", 1), "puback #1; publish a=y");
}

#[test]
fn subscriptions_in_3() {
    let node = &mut harness();
    let mut peer = MqttPeer::open(node, clean("a"));
    let mut sender = MqttPeer::open(node, clean("p"));
    let filters = [("a/#", 0), (&*"x".repeat(4097), 1), ("a/+", 2), ("b", 1)];
    assert_eq!(peer.subscribe_all(node, &filters, &[]), "suback 0 0x80 2 1");
    let sent = [
        ("a", 1, 1),
        ("a/b", 1, 2),
        ("a/b", 2, 3),
        ("b", 2, 4),
        ("c", 0, 0),
    ];
    sender.send_all(
        node,
        sent.map(|(topic, qos, id)| MqttPacket::Publish(message(topic, "x", qos, id))),
    );
    assert_eq!(
        peer.read(node),
        "publish a=x; publish a/b=x q1 #1; publish a/b=x q2 #2; publish b=x q1 #3"
    );
    assert_eq!(peer.unsubscribe(node, &["a/+", "a/b", "b"]), "unsuback");
    assert_eq!(peer.pubrec(node, 2), "pubrel #2");
    sender.publish(node, "a/b", "y", 1);
    sender.publish(node, "b", "y", 1);
    assert_eq!(peer.read(node), "publish a/b=y");
}

#[test]
fn deliveries_are_repeated_in_order_in_3() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, kept("a"), "a", 2);
    let mut sender = MqttPeer::open(node, clean("p"));
    let publish = |(text, qos, id)| MqttPacket::Publish(message("a", text, qos, id));
    let sent = [
        ("1", 2, 5),
        ("1", 2, 5),
        ("2", 1, 6),
        ("3", 2, 7),
        ("4", 1, 8),
    ];
    assert_eq!(
        sender.send_all(node, sent.map(publish)),
        "pubrec #5; pubrec #5; puback #6; pubrec #7; puback #8"
    );
    assert_eq!(
        peer.read(node),
        "publish a=1 q2 #1; publish a=2 q1 #2; publish a=3 q2 #3; publish a=4 q1 #4"
    );
    assert_eq!(
        [peer.pubrec(node, 1), peer.puback(node, 4)],
        ["pubrel #1", ""]
    );
    // The session lasts for years, with and without a connection.
    node.advance_time(1 << 37);
    node.disconnect(peer.session);
    node.advance_time(1 << 37);
    assert_eq!(
        [
            sender.pubrel(node, 5),
            sender.send(node, publish(("5", 2, 5)))
        ],
        ["pubcomp #5", "pubrec #5"]
    );
    assert_eq!(
        MqttPeer::connect(node, kept("a")).1,
        "connack present; pubrel #1; publish a=2 q1 #2 dup; publish a=3 q2 #3 dup; publish a=5 q2 #4"
    );
}
