//! Sessions: their expiry, takeover, and what a client gets when it returns.

use broker::id::NamespaceId;
use broker::topology::{BindingTargetName, NamespaceSpec, TopologyChange};
use mqtt::{MqttConnect, MqttNotice, MqttPacket, MqttProperty, MqttReason, MqttVersion};
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{MqttPeer, clean, harness, lasting, properties};

use crate::{counts, restart};

pub fn expiring(client_id: &str, expiry_s: u32) -> MqttConnect<'_> {
    let properties = properties(&[MqttProperty::SessionExpiry(expiry_s)]);
    MqttConnect {
        properties,
        ..lasting(client_id)
    }
}

pub fn leave_with(expiry_s: u32) -> MqttPacket<'static> {
    let properties = properties(&[MqttProperty::SessionExpiry(expiry_s)]);
    MqttPacket::Disconnect(MqttNotice {
        properties,
        reason: MqttReason::SUCCESS,
    })
}

#[test]
fn a_session_keeps_subscriptions_and_messages_until_a_clean_start() {
    let long = "x".repeat(1024);
    for (version, client_id, present) in [
        (MqttVersion::V31, "a", "connack"),
        (MqttVersion::V311, "a", "connack present"),
        (MqttVersion::V5, &long, "connack present"),
    ] {
        let node = &mut harness();
        let connect = MqttConnect {
            version,
            ..lasting(client_id)
        };
        MqttPeer::subscriber(node, connect, "a/+", 1).leave(node);
        assert_eq!(
            MqttPeer::open(node, clean("p")).publish(node, "a/b", "x", 1),
            "puback #1"
        );
        restart(node);
        let (mut peer, answer) = MqttPeer::connect(node, connect);
        assert_eq!(
            answer.replace(" dup", ""),
            format!("{present}; publish a/b=x q1 #1")
        );
        assert_eq!(peer.publish(node, "a/c", "y", 0), "publish a/c=y");
        peer.leave(node);

        let mut peer = MqttPeer::open(node, MqttConnect::new(version, client_id));
        assert_eq!(peer.publish(node, "a/c", "y", 0), "");
        assert_eq!(node.topology().queue_count(), 0);
    }
}

#[test]
fn a_session_expires_after_its_last_interval() {
    let node = &mut harness();
    let peer = MqttPeer::open(node, expiring("a", 10));
    node.advance_time(25_000);
    peer.leave(node);
    node.advance_time(9_000);
    let (mut peer, answer) = MqttPeer::connect(node, expiring("a", 1));
    assert_eq!(answer, "connack present");
    assert_eq!(peer.send(node, leave_with(100)), "closed");
    node.advance_time(99_000);
    assert!(counts(node, "a").is_some());
    node.advance_time(1_000);
    assert_eq!(counts(node, "a"), None);

    assert_eq!(
        MqttPeer::open(node, lasting("a")).send(node, leave_with(0)),
        "closed"
    );
    assert_eq!(counts(node, "a"), None);
    assert_eq!(
        MqttPeer::open(node, clean("a")).send(node, leave_with(1)),
        "disconnect 0x82; closed"
    );

    MqttPeer::open(node, expiring("a", u32::MAX)).leave(node);
    node.advance_time(1 << 43);
    let (peer, answer) = MqttPeer::connect(node, expiring("a", 0));
    assert_eq!(answer, "connack present");
    node.disconnect(peer.session);
    assert_eq!(counts(node, "a"), None);
}

#[test]
fn unacknowledged_messages_come_first_and_keep_their_identifiers() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, lasting("a"), "a", 1);
    let mut sender = MqttPeer::open(node, clean("p"));
    for text in ["1", "2", "3"] {
        sender.publish(node, "a", text, 1);
    }
    assert_eq!(
        peer.puback(node, 2),
        "publish a=1 q1 #1; publish a=2 q1 #2; publish a=3 q1 #3"
    );
    node.advance_time(600_000);
    assert_eq!(peer.read(node), "");
    node.disconnect(peer.session);
    sender.publish(node, "a", "4", 1);
    let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
    assert_eq!(
        answer,
        "connack present; publish a=1 q1 #1 dup; publish a=3 q1 #3 dup; publish a=4 q1 #2"
    );
    peer.puback(node, 1);
    restart(node);
    let answer = MqttPeer::connect(node, lasting("a")).1;
    assert_eq!(
        answer,
        "connack present; publish a=3 q1 #1 dup; publish a=4 q1 #2 dup"
    );
}

#[test]
fn the_newest_connection_gets_the_session_when_the_first_has_ended() {
    let node = &mut harness();
    let mut first = MqttPeer::subscriber(node, lasting("a"), "a", 1);
    assert_eq!(
        first.publish(node, "a", "x", 1),
        "puback #1; publish a=x q1 #1"
    );
    node.stop_log();
    first.publish(node, "a", "y", 1);
    let (mut second, answer) = MqttPeer::connect(node, lasting("a"));
    assert_eq!(
        (&*answer, &*first.read(node)),
        ("", "disconnect 0x8e; closed")
    );
    let mut third = MqttPeer::connect(node, lasting("a")).0;
    assert_eq!(second.read(node), "connack 0x88; closed");
    node.continue_log();
    assert_eq!(
        third.read(node),
        "connack present; publish a=x q1 #1 dup; publish a=y q1 #2"
    );
    let lines = node.take_log_lines();
    assert!(
        lines.len() == 1 && lines[0].contains("client id \"a\""),
        "{lines:?}"
    );

    // A session without expiry ends with its connection, whatever the next one asks for.
    let mut first = MqttPeer::subscriber(node, clean("b"), "b", 1);
    let mut second = MqttPeer::subscriber(node, lasting("b"), "c", 1);
    assert_eq!(first.read(node), "disconnect 0x8e; closed");
    assert_eq!(second.publish(node, "b", "x", 1), "puback #1 0x10");
}

#[test]
fn a_deleted_session_disconnects_its_client_or_is_not_resumed() {
    let node = &mut harness();
    let delete = TopologyChange::DeleteQueue {
        name: "mqtt-subscription-aqos1".into(),
    };
    let mut peer = MqttPeer::subscriber(node, lasting("a"), "a", 1);
    node.change(delete.clone());
    assert_eq!(peer.read(node), "disconnect 0x98; closed");

    MqttPeer::subscriber(node, lasting("a"), "a", 1).leave(node);
    node.stop_log();
    node.change(delete);
    let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
    node.continue_log();
    assert_eq!(answer + &peer.read(node), "connack");
    assert_eq!(peer.publish(node, "a", "x", 1), "puback #1 0x10");
    assert_eq!(counts(node, "a"), Some((0, 0)));
}

#[test]
fn connack_and_suback_wait_until_the_session_is_durable() {
    let node = &mut harness();
    node.stop_log();
    let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
    assert_eq!(answer, "");
    node.continue_log();
    assert_eq!(peer.read(node), "connack");
    node.stop_log();
    assert_eq!(peer.subscribe(node, "a", 1), "");
    node.continue_log();
    assert_eq!(peer.read(node), "suback 1");
}

#[test]
fn a_takeover_needs_no_room_under_the_limit_of_connections() {
    let node = &mut harness();
    node.change(TopologyChange::SetNamespace(NamespaceSpec {
        connections_max: Some(1),
        ..NamespaceSpec::new("/")
    }));
    let mut holder = MqttPeer::open(node, clean("a"));
    for _ in 0..3 {
        let next = MqttPeer::open(node, clean("a"));
        assert_eq!(holder.read(node), "disconnect 0x8e; closed");
        holder = next;
        assert_eq!(
            MqttPeer::connect(node, clean("b")).1,
            "connack 0x97; closed"
        );
    }
}

#[test]
fn a_client_is_disconnected_when_the_binding_of_a_subscription_is_deleted() {
    let node = &mut harness();
    let unbind = |node: &mut GatewayHarness, key: &str| {
        let mut bindings = node.topology().scope(NamespaceId::DEFAULT).bindings();
        let spec = bindings
            .find(|it| *it.spec.key == *key)
            .unwrap()
            .spec
            .clone();
        drop(bindings);
        node.change(TopologyChange::Unbind {
            source: "amq.topic".into(),
            target: BindingTargetName::Queue("mqtt-subscription-aqos1".into()),
            key: spec.key,
            arguments: spec.arguments,
        });
    };
    let mut peer = MqttPeer::subscriber(node, lasting("a"), "one", 0);
    // The client's own changes remove bindings, too.
    let filters = [("one", 1), ("two", 1), ("three", 1)];
    assert_eq!(peer.subscribe_all(node, &filters, &[]), "suback 1 1 1");
    assert_eq!(peer.unsubscribe(node, &["three"]), "unsuback 0");
    for key in ["one", "two"] {
        unbind(node, key);
        assert_eq!(peer.read(node), "disconnect 0x98; closed");
        peer = MqttPeer::connect(node, lasting("a")).0;
        assert_eq!(peer.unsubscribe(node, &[key]), "unsuback 0x11");
    }
}
