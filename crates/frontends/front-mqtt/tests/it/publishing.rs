//! PUBLISH of a client: acknowledgements, properties, aliases and refusals.

use amqp::BasicProperties;
use broker::id::Durability;
use broker::topology::{BindingTargetName, Overflow, QueueSpec, TopologyChange};
use mqtt::{MqttConnect, MqttPacket, MqttProperty, MqttPublish, MqttVersion};
use testbed::amqp_client::AmqpTestClient;
use testbed::mqtt_client::{MqttPeer, clean, harness, lasting, message, properties};

fn with<'a>(topic: &'a str, qos: u8, items: &[MqttProperty<'_>]) -> MqttPacket<'a> {
    let properties = properties(items);
    MqttPacket::Publish(MqttPublish {
        properties,
        ..message(topic, "x", qos, 1)
    })
}

#[test]
fn acknowledgements_follow_the_log_and_keep_their_order() {
    let node = &mut harness();
    MqttPeer::subscriber(node, lasting("durable"), "durable", 1).leave(node);
    let mut reader = MqttPeer::subscriber(node, clean("volatile"), "volatile", 0);
    let mut peer = MqttPeer::open(node, clean("a"));
    node.stop_log();
    let messages = [
        ("durable", "1", 1, 1),
        ("nobody", "2", 1, 2),
        ("volatile", "3", 2, 3),
        ("volatile", "4", 1, 1),
    ];
    let packets =
        messages.map(|(topic, text, qos, id)| MqttPacket::Publish(message(topic, text, qos, id)));
    assert_eq!(peer.send_all(node, packets), "");
    node.continue_log();
    assert_eq!(
        peer.read(node),
        "puback #1; puback #2 0x10; pubrec #3; puback #1"
    );
    assert_eq!(reader.read(node), "publish volatile=3; publish volatile=4");
}

#[test]
fn properties_arrive_as_sent_with_the_rest_of_the_expiry() {
    use MqttProperty::{
        ContentType, CorrelationData, MessageExpiry, PayloadFormat, ResponseTopic, User,
    };
    let node = &mut harness();
    MqttPeer::subscriber(node, lasting("a"), "a", 1).leave(node);
    let mut old = MqttPeer::subscriber(node, MqttConnect::new(MqttVersion::V311, "old"), "a", 0);
    let mut sender = MqttPeer::open(node, clean("p"));
    let items = [
        PayloadFormat(1),
        User("b", "1"),
        ContentType("t"),
        ResponseTopic("r/s"),
        CorrelationData(&[0]),
        User("a", "2"),
        User("b", "1"),
    ];
    sender.send_all(
        node,
        [
            with("a", 1, &[MessageExpiry(5)]),
            with("a", 1, &items),
            with("a", 1, &[MessageExpiry(30)]),
        ],
    );
    assert_eq!(old.read(node), "publish a=x; publish a=x; publish a=x");
    node.advance_time(10_500);
    let (peer, answer) = MqttPeer::connect(node, lasting("a"));
    assert_eq!(
        answer,
        "connack present; publish a=x q1 #1; publish a=x q1 #2"
    );
    assert_eq!(
        peer.properties[1..],
        [format!("{items:?}"), "[MessageExpiry(20)]".to_owned()]
    );
}

#[test]
fn an_alias_lasts_for_its_connection() {
    let node = &mut harness();
    let alias = |topic, number| with(topic, 0, &[MqttProperty::TopicAlias(number)]);
    let mut peer = MqttPeer::subscriber(node, lasting("a"), "#", 0);
    let answer = peer.send_all(
        node,
        [alias("a", 16), alias("", 16), alias("b", 16), alias("", 16)],
    );
    assert_eq!(answer, "publish a=x; publish a=x; publish b=x; publish b=x");
    assert_eq!(peer.properties, ["[]"; 4]);
    for (packet, code) in [
        (alias("", 16), "0x82"),
        (alias("a", 17), "0x94"),
        (alias("a", 0), "0x94"),
    ] {
        let mut peer = MqttPeer::connect(node, lasting("a")).0;
        assert_eq!(
            peer.send(node, packet),
            format!("disconnect {code}; closed")
        );
    }
}

#[test]
fn a_refusal_is_an_acknowledgement_in_5_and_closes_in_3() {
    let node = &mut harness();
    let mut full = QueueSpec::new("full", Durability::Durable);
    (full.options.messages_max, full.options.overflow) = (Some(0), Some(Overflow::Refuse));
    node.change(TopologyChange::DeclareQueue(full));
    node.change(TopologyChange::Bind {
        source: "amq.topic".into(),
        target: BindingTargetName::Queue("full".into()),
        key: "full".into(),
        filter: None,
        arguments: Default::default(),
    });
    let long = "x".repeat(4097);
    let mut peer = MqttPeer::open(node, lasting("a"));
    for (topic, code) in [("$share/g/a", "0x87"), (&long, "0x90"), ("full", "0x97")] {
        assert_eq!(
            peer.publish(node, topic, "x", 1),
            format!("puback #1 {code}")
        );
        assert!(peer.properties[0].starts_with("[ReasonString("));
        let twice = peer.send_all(node, [with(topic, 2, &[]); 2]);
        assert_eq!(twice, format!("pubrec #1 {code}; pubrec #1 {code}"));
        assert_eq!(peer.pubrel(node, 1), "pubcomp #1 0x92");
        let mut old = MqttPeer::open(node, MqttConnect::new(MqttVersion::V311, "old"));
        if topic == "full" {
            assert_eq!(old.publish(node, topic, "x", 1), "");
            assert_eq!(old.send_all(node, [with(topic, 2, &[]); 2]), "");
            assert_eq!(old.publish(node, "other", "x", 1), "puback #1");
        } else {
            assert_eq!(old.publish(node, topic, "x", 1), "closed");
        }
    }
    assert_eq!(peer.publish(node, &long[1..], "x", 1), "puback #1 0x10");
    for item in [
        MqttProperty::RequestProblemInformation(0),
        MqttProperty::MaximumPacketSize(30),
    ] {
        let mut peer = MqttPeer::open(
            node,
            MqttConnect {
                properties: properties(&[item]),
                ..clean("b")
            },
        );
        assert_eq!(
            peer.publish(node, "$SYS/broker/a", "x", 1),
            "puback #1 0x87"
        );
        assert_eq!(peer.properties, ["[]"]);
    }
    node.take_log_lines();
    node.advance_time(10_000);
    assert_eq!(peer.publish(node, "$SYS/broker/a", "x", 0), "");
    assert!(node.take_log_lines()[0].contains("QoS 0 is dropped"));
}

#[test]
fn dup_neither_hides_a_message_nor_is_passed_on() {
    for version in [MqttVersion::V311, MqttVersion::V5] {
        let node = &mut harness();
        let mut peer = MqttPeer::subscriber(node, MqttConnect::new(version, "a"), "a", 2);
        let repeated = |qos| {
            MqttPacket::Publish(MqttPublish {
                dup: true,
                ..message("a", "x", qos, 9)
            })
        };
        assert_eq!(peer.send(node, repeated(1)), "puback #9; publish a=x q1 #1");
        assert_eq!(peer.send(node, repeated(1)), "puback #9; publish a=x q1 #2");
        assert_eq!(peer.send(node, repeated(2)), "pubrec #9; publish a=x q2 #3");
    }
}

#[test]
fn a_refused_identifier_names_a_new_message() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, clean("a"), "a", 0);
    assert_eq!(
        peer.publish(node, "$SYS/broker/a", "x", 2),
        "pubrec #1 0x87"
    );
    assert_eq!(peer.publish(node, "a", "x", 2), "pubrec #1; publish a=x");
}

#[test]
fn no_subscriber_gets_a_character_for_which_it_may_disconnect() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, clean("a"), "#", 0);
    for text in ["a\n", "\u{7f}", "\u{85}", "\u{fdd0}", "\u{1ffff}"] {
        assert_eq!(peer.publish(node, text, "x", 1), "puback #1 0x90");
        for item in [
            MqttProperty::User("k", text),
            MqttProperty::ContentType(text),
        ] {
            assert_eq!(peer.send(node, with("a", 1, &[item])), "puback #1 0x83");
        }
    }
    assert_eq!(
        peer.publish(node, "\u{a0}\u{fffd}", "\n", 0),
        "publish \u{a0}\u{fffd}=\n"
    );
    let foreign = BasicProperties {
        content_type: Some(b"a\nb"),
        ..BasicProperties::default()
    };
    AmqpTestClient::open(node).publish(node, "amq.topic", "a\u{1}.b", &foreign, b"x");
    assert_eq!(peer.read(node), "publish a_/b=x");
    assert_eq!(peer.properties, [r#"[User("x-troika-dropped", "1")]"#]);
}
