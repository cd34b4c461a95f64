//! Rights, also when they change under a connected client.

use broker::topology::{
    NamespaceSpec, PermissionSpec, TopicPermissionSpec, TopologyChange, UserSpec,
};
use front_mqtt::MqttSettings;
use mqtt::{MqttConnect, MqttPacket, MqttProperties, MqttProperty, MqttWill, Qos};
use settings::MqttConfig;
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{MqttPeer, clean, harness, harness_with, lasting, message, properties};

use crate::counts;
use crate::sessions::{expiring, leave_with};

fn by<'a>(user: &'a str, connect: MqttConnect<'a>) -> MqttConnect<'a> {
    let password = user.rsplit(':').next().map(str::as_bytes);
    MqttConnect {
        user: Some(user),
        password,
        ..connect
    }
}

fn with_will<'a>(topic: &'a str, connect: MqttConnect<'a>) -> MqttConnect<'a> {
    let will = MqttWill {
        topic,
        payload: b"gone",
        qos: Qos::AtMostOnce,
        retain: false,
        properties: MqttProperties::EMPTY,
    };
    MqttConnect {
        will: Some(will),
        ..connect
    }
}

fn grant(node: &mut GatewayHarness, user: &str, pattern: &str) {
    node.change(TopologyChange::SetUser(UserSpec::created(user)));
    node.change(TopologyChange::SetPermission(PermissionSpec {
        configure: pattern.into(),
        write: pattern.into(),
        read: pattern.into(),
        ..PermissionSpec::new(user)
    }));
}

fn grant_topics(node: &mut GatewayHarness, pattern: &str) {
    node.change(TopologyChange::SetTopicPermission(TopicPermissionSpec {
        write: pattern.into(),
        read: pattern.into(),
        ..TopicPermissionSpec::new("guest", "amq.topic")
    }));
}

#[test]
fn topic_permissions_decide_about_filters_messages_and_wills() {
    let node = &mut harness();
    grant(node, "guest", ".*");
    grant_topics(node, r"^{client_id}\.");
    let mut watcher = MqttPeer::subscriber(node, clean("w"), "b/x", 0);
    let first = MqttPeer::open(node, by("guest", with_will("b/x", clean("a"))));
    node.disconnect(first.session);
    assert_eq!(watcher.read(node), "");
    let mut peer = MqttPeer::open(node, by("guest", with_will("a/x", clean("a"))));
    let filters = [
        ("a/#", 0),
        ("#", 0),
        ("$share/g/b/#", 0),
        ("$share/g/a/y", 0),
    ];
    assert_eq!(
        peer.subscribe_all(node, &filters, &[]),
        "suback 0 0x87 0x87 0"
    );
    assert_eq!(node.take_refused_changes().len(), 1);
    assert_eq!(peer.publish(node, "a/x", "x", 0), "publish a/x=x");
    assert_eq!(peer.publish(node, "b/x", "x", 1), "puback #1 0x87");
}

#[test]
fn a_wildcard_gets_no_forbidden_topic() {
    let node = &mut harness();
    grant(node, "guest", ".*");
    grant_topics(node, "^(?!secret)");
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.retain(node, "secret", "x", 0);
    let mut peer = MqttPeer::open(node, by("guest", clean("a")));
    assert_eq!(
        peer.subscribe_all(node, &[("#", 0), ("$share/g/#", 0)], &[]),
        "suback 0 0"
    );
    sender.publish(node, "secret", "x", 1);
    sender.publish(node, "open", "x", 1);
    assert_eq!(peer.read(node), "publish open=x; publish open=x");
}

#[test]
fn a_user_without_rights_takes_over_no_session() {
    let node = &mut harness();
    grant(node, "account", "^amq.topic$");
    let mut owner = MqttPeer::subscriber(node, by("guest", lasting("a")), "a", 1);
    for connect in [lasting("a"), clean("a")] {
        assert_eq!(
            MqttPeer::connect(node, by("account", connect)).1,
            "connack 0x87; closed"
        );
    }
    // As in RabbitMQ, a publisher needs no right for a queue.
    let mut sender = MqttPeer::open(node, by("account", lasting("b")));
    assert!(sender.properties[0].starts_with("[SessionExpiry(0)"));
    assert_eq!(
        [
            sender.publish(node, "a", "x", 1),
            sender.subscribe(node, "a", 1)
        ],
        ["puback #1", "suback 0x87"]
    );
    assert_eq!(owner.read(node), "publish a=x q1 #1");
}

#[test]
fn a_revoked_subscription_disconnects_and_then_gets_nothing() {
    let node = &mut harness();
    grant(node, "guest", ".*");
    let mut peer = MqttPeer::subscriber(node, by("guest", lasting("a")), "old", 1);
    let mut unaffected = MqttPeer::subscriber(node, by("guest", clean("b")), "new", 0);
    grant_topics(node, "^new");
    node.run();
    assert_eq!(
        [peer.read(node), unaffected.read(node)],
        ["disconnect 0x87; closed", ""]
    );
    MqttPeer::open(node, clean("p")).publish(node, "old", "x", 1);
    let (mut peer, answer) = MqttPeer::connect(node, by("guest", lasting("a")));
    assert_eq!(
        (&*answer, counts(node, "a")),
        ("connack present", Some((0, 0)))
    );
    assert_eq!(
        [
            peer.subscribe(node, "old", 1),
            peer.unsubscribe(node, &["old"])
        ],
        ["suback 0x87", "unsuback 0"]
    );
}

#[test]
fn a_deleted_user_or_vhost_disconnects_its_clients_without_wills() {
    let node = &mut harness();
    grant(node, "guest", ".*");
    node.change(TopologyChange::SetNamespace(NamespaceSpec::new("other")));
    let mut reader = MqttPeer::subscriber(node, clean("reader"), "#", 0);
    let mut peer = MqttPeer::open(node, by("guest", with_will("will", clean("a"))));
    let mut apart = MqttPeer::subscriber(
        node,
        by("other:admin", with_will("will", lasting("a"))),
        "#",
        0,
    );
    assert_eq!(
        [apart.publish(node, "a", "x", 0), peer.read(node)],
        ["publish a=x", ""]
    );
    node.change(TopologyChange::DeleteUser {
        name: "guest".into(),
    });
    assert_eq!(peer.read(node), "disconnect 0x87; closed");
    node.change(TopologyChange::DeleteNamespace {
        name: "other".into(),
    });
    assert_eq!(
        [apart.read(node), reader.read(node)],
        ["disconnect 0x98; closed", ""]
    );
}

#[test]
fn a_setting_closes_after_a_forbidden_request() {
    let node = &mut harness_with(MqttSettings {
        mqtt: MqttConfig {
            disconnect_on_unauthorized: true,
            ..MqttConfig::default()
        },
        ..MqttSettings::default()
    });
    grant(node, "guest", "");
    let connect = by("guest", clean("a"));
    assert_eq!(
        MqttPeer::open(node, connect).subscribe(node, "a", 0),
        "suback 0x87; disconnect 0x87; closed"
    );
    assert_eq!(
        MqttPeer::open(node, connect).publish(node, "a", "x", 0),
        "disconnect 0x87; closed"
    );

    let node = &mut harness_with(MqttSettings {
        mqtt: MqttConfig {
            exchange: "none".into(),
            ..MqttConfig::default()
        },
        ..MqttSettings::default()
    });
    assert_eq!(
        MqttPeer::connect(node, clean("a")).1,
        "connack 0x88; closed"
    );
}

#[test]
fn a_member_leaves_forbidden_messages_to_the_others() {
    const FILTER: &str = "$share/g/#";
    let node = &mut harness();
    grant(node, "guest", ".*");
    grant_topics(node, "^(?!secret)");
    let waiting = |node: &GatewayHarness| {
        let status = node.queue_status("amq.mqtt.g/#").unwrap();
        status.ready + status.unsettled
    };
    let mut sender = MqttPeer::open(node, clean("p"));
    let mut members =
        ["a", "b", "c"].map(|id| MqttPeer::subscriber(node, by("guest", clean(id)), FILTER, 0));
    let mut read = |node: &mut GatewayHarness| members.each_mut().map(|it| it.read(node)).concat();
    sender.publish(node, "secret", "nobody", 1);
    assert_eq!((&*read(node), waiting(node)), ("", 0));

    let mut entitled = MqttPeer::subscriber(node, lasting("d"), FILTER, 0);
    for _ in 0..4 {
        sender.publish(node, "secret", "x", 1);
        assert_eq!([read(node), entitled.read(node)], ["", "publish secret=x"]);
    }

    // The message waits for its reader, and delays no other.
    entitled.leave(node);
    sender.publish(node, "secret", "kept", 1);
    sender.publish(node, "open", "x", 1);
    node.advance_time(2_000);
    assert_eq!((&*read(node), waiting(node)), ("publish open=x", 1));
    let (mut entitled, mut answer) = MqttPeer::connect(node, lasting("d"));
    for _ in 0..4 {
        node.advance_time(500);
        answer += &entitled.read(node);
    }
    assert_eq!(answer, "connack presentpublish secret=kept");

    // More than the members hold. They are dropped when their last reader is gone.
    entitled.leave(node);
    let secret = MqttPacket::Publish(message("secret", "x", 1, 1));
    sender.send_all(node, vec![secret; 4000]);
    node.advance_time(500);
    assert_eq!(waiting(node), 4000);
    MqttPeer::open(node, clean("d"));
    node.advance_time(500);
    assert_eq!((&*read(node), waiting(node)), ("", 0));
}

#[test]
fn a_session_without_a_queue_is_taken_over_only_by_its_user_or_with_its_rights() {
    let node = &mut harness();
    grant(node, "account", "^amq.topic$");
    let mut sensor = MqttPeer::open(node, by("guest", clean("a")));
    let answer = MqttPeer::connect(node, by("account", clean("a"))).1;
    assert_eq!([answer, sensor.read(node)], ["connack 0x87; closed", ""]);
    let mut holder = MqttPeer::open(node, by("account", clean("b")));
    for user in ["account", "guest"] {
        let next = MqttPeer::open(node, by(user, clean("b")));
        assert_eq!(holder.read(node), "disconnect 0x8e; closed");
        holder = next;
    }
}

#[test]
fn a_delayed_will_needs_its_right_when_it_is_due() {
    let node = &mut harness();
    grant(node, "guest", ".*");
    let mut reader = MqttPeer::subscriber(node, clean("reader"), "#", 0);
    for topic in ["old", "new"] {
        let mut connect = by("guest", with_will(topic, lasting(topic)));
        let properties = properties(&[MqttProperty::WillDelay(3)]);
        connect.will = connect.will.map(|will| MqttWill { properties, ..will });
        let peer = MqttPeer::open(node, connect);
        node.disconnect(peer.session);
    }
    grant_topics(node, "^new");
    node.advance_time(3_000);
    assert_eq!(reader.read(node), "publish new=gone");
}

#[test]
fn only_a_user_who_may_configure_a_session_ends_it_or_takes_it_from_another() {
    let node = &mut harness();
    grant(node, "guest", ".*");
    grant(node, "account", ".*");
    MqttPeer::subscriber(node, by("guest", lasting("a")), "a", 1).leave(node);
    for user in ["guest", "account"] {
        node.change(TopologyChange::SetPermission(PermissionSpec {
            configure: "".into(),
            write: ".*".into(),
            read: ".*".into(),
            ..PermissionSpec::new(user)
        }));
    }
    for (user, expiry_s) in [
        ("account", 0),
        ("account", 1),
        ("account", 3600),
        ("guest", 0),
    ] {
        let answer = MqttPeer::connect(node, by(user, expiring("a", expiry_s))).1;
        assert_eq!(answer, "connack 0x87; closed", "{user} {expiry_s}");
    }
    for expiry_s in [0, 1] {
        let (mut owner, answer) = MqttPeer::connect(node, by("guest", expiring("a", 1)));
        assert_eq!(answer, "connack present");
        assert!(owner.properties[0].starts_with("[SessionExpiry(3600)"));
        assert_eq!(
            owner.send(node, leave_with(expiry_s)),
            "disconnect 0x87; closed"
        );
        node.advance_time(60_000);
        assert_eq!(counts(node, "a"), Some((0, 0)));
    }
}

#[test]
fn a_will_of_the_last_lead_needs_its_right_when_it_is_due() {
    let node = &mut harness();
    grant(node, "guest", ".*");
    grant(node, "account", ".*");
    for (user, topic) in [("guest", "old"), ("guest", "new"), ("account", "any")] {
        MqttPeer::open(node, by(user, with_will(topic, clean(topic))));
    }
    grant(node, "account", "");
    crate::restart(node);
    grant_topics(node, "^new");
    let mut reader = MqttPeer::subscriber(node, clean("reader"), "#", 0);
    // A refused message lets no will go first.
    MqttPeer::open(node, by("account", clean("p"))).publish(node, "new", "x", 1);
    assert_eq!(reader.read(node), "");
    node.advance_time(30_000);
    assert_eq!(reader.read(node), "publish new=gone");
}
