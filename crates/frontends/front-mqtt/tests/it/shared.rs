//! Shared subscriptions.

use broker::topology::{BindingTargetName, TopologyChange};
use mqtt::{MqttAck, MqttConnect, MqttPacket, MqttProperty, MqttReason, MqttVersion};
use testbed::mqtt_client::{MqttPeer, clean, harness, lasting, properties};

use crate::restart;

const FILTER: &str = "$share/g/a/+";
const QUEUE: &str = "amq.mqtt.g/a.*";

#[test]
fn each_message_reaches_one_member_of_each_group() {
    let node = &mut harness();
    let mut one = MqttPeer::open(node, clean("one"));
    assert_eq!(
        one.subscribe_all(node, &[(FILTER, 2)], &[MqttProperty::SubscriptionId(3)]),
        "suback 1"
    );
    let mut other = MqttPeer::subscriber(
        node,
        MqttConnect::new(MqttVersion::V311, "other"),
        FILTER,
        0,
    );
    let mut apart = MqttPeer::subscriber(node, clean("apart"), "$share/h/a/+", 0);
    let mut sender = MqttPeer::open(node, clean("p"));
    for text in ["1", "2", "3"] {
        sender.publish(node, "a/b", text, 1);
    }
    assert_eq!(one.read(node), "publish a/b=1 q1 #1; publish a/b=3 q1 #2");
    assert_eq!(one.properties, ["[SubscriptionId(3)]"; 2]);
    assert_eq!(other.read(node), "publish a/b=2");
    assert_eq!(
        apart.read(node),
        "publish a/b=1; publish a/b=2; publish a/b=3"
    );

    // A refused message is gone, and an unacknowledged one goes to another member.
    one.send(
        node,
        MqttPacket::PubAck(MqttAck::with_reason(1, MqttReason::UNSPECIFIED_ERROR)),
    );
    node.disconnect(one.session);
    assert_eq!(other.read(node), "publish a/b=3");
    assert_eq!(other.unsubscribe(node, &[FILTER]), "unsuback");
    assert!(node.queue_status(QUEUE).is_none());
    assert_eq!(other.subscribe(node, FILTER, 0), "suback 0");
    assert_eq!(other.publish(node, "a/b", "4", 0), "publish a/b=4");
}

#[test]
fn the_queue_lasts_as_long_as_a_session_of_a_member() {
    let node = &mut harness();
    MqttPeer::subscriber(node, lasting("a"), FILTER, 1).leave(node);
    MqttPeer::subscriber(node, clean("b"), FILTER, 1).leave(node);
    let _volatile = MqttPeer::subscriber(node, clean("c"), "$share/h/c", 1);
    assert_eq!(
        MqttPeer::open(node, clean("p")).publish(node, "a/b", "x", 1),
        "puback #1"
    );
    restart(node);
    assert!(node.queue_status("amq.mqtt.h/c").is_none());
    let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
    assert_eq!(
        answer.replace(" dup", ""),
        "connack present; publish a/b=x q1 #1"
    );

    node.change(TopologyChange::DeleteQueue { name: QUEUE.into() });
    assert_eq!(peer.read(node), "disconnect 0x98; closed");
    let mut peer = MqttPeer::connect(node, lasting("a")).0;
    assert_eq!(peer.publish(node, "a/b", "y", 0), "publish a/b=y");
    peer.leave(node);
    node.advance_time(3_600_000);
    assert_eq!(node.topology().queue_count(), 0);
}

#[test]
fn a_member_that_joins_while_the_last_one_leaves_keeps_the_queue() {
    let node = &mut harness();
    let mut leaver = MqttPeer::subscriber(node, lasting("a"), FILTER, 1);
    let mut joiner = MqttPeer::open(node, lasting("b"));
    node.stop_log();
    leaver.unsubscribe(node, &[FILTER]);
    node.sync();
    joiner.subscribe(node, FILTER, 0);
    node.continue_log();
    assert_eq!(
        joiner.publish(node, "a/b", "x", 0),
        "suback 0; publish a/b=x"
    );
}

#[test]
fn all_subscriptions_share_the_receive_maximum() {
    let node = &mut harness();
    let properties = properties(&[MqttProperty::ReceiveMaximum(1)]);
    let mut peer = MqttPeer::open(
        node,
        MqttConnect {
            properties,
            ..clean("a")
        },
    );
    peer.subscribe_all(node, &[("a", 1), ("$share/g/a", 1), ("$share/h/a", 1)], &[]);
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.publish(node, "a", "x", 1);
    sender.publish(node, "a", "x", 1);
    assert_eq!(peer.read(node), "publish a=x q1 #1");
    for id in 1..6 {
        assert_eq!(peer.puback(node, id), format!("publish a=x q1 #{}", id + 1));
    }
    assert_eq!(peer.puback(node, 6), "");
}

#[test]
fn members_are_disconnected_when_the_binding_is_deleted_and_restore_it() {
    let node = &mut harness();
    let unbind = || TopologyChange::Unbind {
        source: "amq.topic".into(),
        target: BindingTargetName::Queue(QUEUE.into()),
        key: "a.*".into(),
        arguments: Default::default(),
    };
    let mut one = MqttPeer::subscriber(node, lasting("a"), FILTER, 0);
    let mut other = MqttPeer::subscriber(node, clean("b"), FILTER, 0);
    let mut apart = MqttPeer::subscriber(node, clean("c"), "$share/h/a/+", 0);
    node.change(unbind());
    assert_eq!(one.read(node), "disconnect 0x98; closed");
    assert_eq!(other.read(node), "disconnect 0x98; closed");
    assert_eq!(apart.read(node), "");
    for _ in 0..2 {
        let mut one = MqttPeer::connect(node, lasting("a")).0;
        assert_eq!(one.publish(node, "a/b", "x", 0), "publish a/b=x");
        node.change(unbind());
        assert_eq!(one.read(node), "disconnect 0x98; closed");
        restart(node);
    }
}
