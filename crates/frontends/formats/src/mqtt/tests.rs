use amqp::{AmqpValue, BasicProperties, Table, TableRef};
use amqp10::{Message, Value as Amqp10Value};
use broker::id::Millis;
use broker::properties::Value;
use broker::record::Envelope;
use mqtt::MqttProperty::{self, *};
use mqtt::{MqttDecoder, MqttPacket, MqttPublish, MqttVersion, Qos};

use super::delivery::{MqttDelivery, MqttDeliveryHead};
use super::stored::StoredMqtt;
use super::topics::TopicMapping::{DotsSeparate, Swap};
use crate::amqp::rendering::{has_long_key, with_native};
use crate::amqp10::address::TOPICS;
use crate::convert::from_amqp10::VALUES_MAX;
use crate::convert::*;
use crate::language::StoredLanguage;
use crate::samples::{NOW, RecordSample};

const HEAD: MqttDeliveryHead<'static> = MqttDeliveryHead {
    version: MqttVersion::V5,
    qos: Qos::AtLeastOnce,
    retain: false,
    dup: false,
    id: 7,
    subscription_ids: &[],
    now: NOW,
};

impl RecordSample {
    fn basic(&self) -> BasicProperties<'_> {
        let record = self.record();
        BasicProperties::decode(&record.native[..record.envelope.body.start as usize]).unwrap()
    }

    fn delivery(&self) -> MqttDelivery<'_> {
        MqttDelivery::of(&self.record(), Swap, TOPICS)
    }

    /// A client must be able to decode it.
    fn written<'o>(&self, head: &MqttDeliveryHead<'_>, out: &'o mut Vec<u8>) -> MqttPublish<'o> {
        out.clear();
        self.delivery().write(head, out);
        assert_eq!(self.delivery().size(head), out.len());
        match MqttDecoder::for_client(head.version, u32::MAX).decode(out) {
            Ok(Some((MqttPacket::Publish(publish), length))) if length == out.len() => publish,
            other => panic!("{other:?}"),
        }
    }

    fn check_properties(&self, expected: &[MqttProperty<'_>]) {
        let mut out = Vec::new();
        assert_eq!(
            Vec::from_iter(self.written(&HEAD, &mut out).properties.iter()),
            expected
        );
    }
}

#[test]
fn topics_become_keys_and_back() {
    for (mapping, filter, key, back) in [
        (Swap, "spBv1.0/+/x/#", "spBv1/0.*.x.#", "spBv1.0/+/x/#"),
        (Swap, "/*//é", ".+..é", "/*//é"),
        (DotsSeparate, "spBv1.0/+/*", "spBv1.0.*.+", "spBv1/0/+/*"),
    ] {
        assert_eq!(mapping.binding_key(filter), key);
        assert_eq!(mapping.filter(key), back);
    }
    for (key, topic) in [("a.b/c", "a/b.c"), ("", "_"), ("*.+.#.\0", "*/*/_/_")] {
        assert_eq!(Swap.topic(key), topic);
    }
    assert!(!Swap.matches("a/+", "a.b") && Swap.matches("+", "a.b"));
    assert!(DotsSeparate.matches("a/+", "a.b") && DotsSeparate.matches("a.b", "a/b"));
    assert!(!DotsSeparate.matches("+", "a.b") && !DotsSeparate.matches("#", "$a.b"));
}

#[test]
fn the_stored_bytes_stay_the_same() {
    let sample = RecordSample::published(
        "a/b",
        &[
            TopicAlias(1),
            User("k", "v"),
            MessageExpiry(2),
            WillDelay(3),
        ],
    );
    let record = sample.record();
    assert_eq!(
        record.native,
        b"\x06\0\x02me\0\x03a/b\x26\0\x01k\0\x01vbody"
    );
    assert_eq!(record.envelope.expires, Some(Millis(3_000)));
    assert!(record.envelope.persistent);
    let sample = RecordSample::published_to((DotsSeparate, "x"), "a", &[ResponseTopic("r")]);
    assert_eq!(
        sample.record().native,
        b"\x1E\0\x02me\0\x01a\0\x01x\x08\0\x01rbody"
    );
}

#[test]
fn a_delivery_has_the_properties_of_its_version() {
    let own = [
        User("b", "1"),
        ContentType("x"),
        User("a", "2"),
        User("b", "3"),
    ];
    let sample = RecordSample::published("a.x/b", &[&own[..], &[MessageExpiry(10)]].concat());
    let delivery = sample.delivery();
    assert_eq!(
        (delivery.qos, delivery.retain, delivery.client_id),
        (Qos::ExactlyOnce, true, Some("me"))
    );
    let mut out = Vec::new();
    for version in MqttVersion::ALL {
        let head = MqttDeliveryHead {
            version,
            dup: true,
            subscription_ids: &[1, 300],
            now: NOW.plus(3_999),
            ..HEAD
        };
        let publish = sample.written(&head, &mut out);
        assert_eq!((publish.topic, publish.payload), ("a.x/b", &b"body"[..]));
        assert_eq!(
            (publish.qos, publish.retain, publish.dup, publish.id),
            (Qos::AtLeastOnce, false, true, 7)
        );
        let mut expected = [
            &own[..],
            &[MessageExpiry(7), SubscriptionId(1), SubscriptionId(300)],
        ]
        .concat();
        expected.retain(|_| version == MqttVersion::V5);
        assert_eq!(Vec::from_iter(publish.properties.iter()), expected);
    }
}

#[test]
fn the_version_of_sparkplug_is_one_level() {
    let mapping = super::topics::TopicMapping::Sparkplug;
    for (topic, key) in [
        ("spBv1.0/plant/NDATA", "spBv1___0.plant.NDATA"),
        ("spAv12.34/a", "spAv12___34.a"),
        ("spBv1/0/a", "spBv1.0.a"),
        ("a/spBv1", "a.spBv1"),
    ] {
        assert_eq!(
            (&*mapping.binding_key(topic), &*mapping.topic(key)),
            (key, topic)
        );
        assert_eq!(mapping.filter(key), topic);
    }
    assert!(mapping.matches("+/plant/#", "spBv1.0/plant/NDATA"));
    let sample = RecordSample::published_to((mapping, TOPICS), "spBv1.0/a.b", &[]);
    assert_eq!(
        MqttDelivery::of(&sample.record(), mapping, TOPICS).topic(),
        "spBv1.0/a.b"
    );
}

#[test]
fn the_topic_follows_a_new_key() {
    let sample = RecordSample::published_to((DotsSeparate, TOPICS), "v1.0/x", &[]);
    for (address, key, topic) in [
        (TOPICS, "v1.0.x", "v1.0/x"),
        (TOPICS, "dead.x", "dead/x"),
        ("", "q", "v1.0/x"),
    ] {
        let mut record = sample.record();
        (record.envelope.address, record.envelope.key) = (address, key);
        assert_eq!(
            MqttDelivery::of(&record, DotsSeparate, TOPICS).topic(),
            topic
        );
    }
}

/// A responder copies the correlation id, and a requester names its reply address, in the fields of its own protocol.
#[test]
fn response_topic_and_correlation_data_survive_every_protocol() {
    let ways = [
        RecordSample::through_amqp,
        RecordSample::through_amqp10,
        RecordSample::through_qpid_jms,
        RecordSample::through_openwire,
        RecordSample::through_stomp,
        RecordSample::through_rocketmq,
    ];
    let all_data: [&[u8]; 8] = [
        b"r-1",
        b"",
        b"\0\0\0\x01",
        b"\xFF\x02",
        b" a",
        b"ID:AMQP_BINARY:00",
        &[b'x'; 300],
        &[0x80; 300],
    ];
    for topic in ["re/v1.0/x", &"r/".repeat(200)] {
        for data in all_data {
            let request = RecordSample::published(
                "a/b",
                &[ResponseTopic(topic), CorrelationData(data), User("k", "v")],
            );
            for (number, way) in ways.iter().enumerate() {
                let (copy, mut out) = (way(&request), Vec::new());
                let publish = copy.written(&HEAD, &mut out);
                let properties = publish.properties;
                assert_eq!(
                    (publish.topic, publish.payload),
                    ("a/b", &b"body"[..]),
                    "{number}"
                );
                assert_eq!(properties.response_topic(), Some(topic), "{number}");
                assert_eq!(properties.correlation_data(), Some(data), "{number}");
                let users = properties.users().filter(|(name, _)| *name != "TAGS");
                assert_eq!(Vec::from_iter(users), [("k", "v")], "{number}");
            }
        }
    }
}

#[test]
fn the_response_topic_has_the_mapping_and_the_exchange_of_its_server() {
    let sample = RecordSample::published_to((DotsSeparate, "x"), "a", &[ResponseTopic("v1.0/r")]);
    let (address, key) = ("x".into(), "v1.0.r".into());
    assert_eq!(
        portable(&sample.record()).reply_to,
        Some(ReplyDestination::Address { address, key })
    );
    let copy = sample.through_amqp10();
    let topic_in = |exchange| {
        let delivery = MqttDelivery::of(&copy.record(), DotsSeparate, exchange);
        delivery.properties().response_topic().map(str::to_owned)
    };
    assert_eq!(
        (topic_in("x").as_deref(), topic_in(TOPICS)),
        (Some("v1/0/r"), None)
    );
}

#[test]
fn amqp_consumers_get_the_fields_and_headers_of_rabbitmq() {
    let properties = [
        ContentType("text/plain"),
        MessageExpiry(5),
        ResponseTopic("re/x"),
        CorrelationData(b"\xFF"),
        User("k", "first"),
        User("k", "second"),
        User("x-reply-to-topic", "other"),
        User("x-death", "forged"),
    ];
    let copy = RecordSample::published("a/b", &properties).through_amqp();
    let headers = Table::new()
        .with("x-reply-to-topic", "re.x")
        .with("x-correlation-id", AmqpValue::LongString(vec![0xFF]))
        .with("k", "first")
        .to_bytes();
    let expected = BasicProperties {
        content_type: Some(b"text/plain"),
        headers: TableRef::parse(&headers).ok(),
        delivery_mode: Some(2),
        expiration: Some(b"5000"),
        ..BasicProperties::default()
    };
    assert_eq!(copy.basic(), expected);
}

#[test]
fn a_long_key_reaches_the_consumers_of_every_protocol() {
    let topic = "é/".repeat(1365);
    let (sample, key) = (
        RecordSample::published(&topic, &[]),
        Swap.binding_key(&topic),
    );
    let headers = sample.through_amqp().basic().headers.unwrap().to_table();
    assert_eq!(headers, Table::new().with("x-routing-key", &*key));
    with_native(&sample.record(), |raw, _| {
        assert!(has_long_key(raw, &key) && !has_long_key(raw, &topic));
    });
    let (mut frame, long) = (Vec::new(), "é".repeat(128));
    amqp::client::publish("", &long).encode(&mut frame);
    assert!(
        frame.ends_with(&[b"\xFE", &long.as_bytes()[..254], b"\0"].concat()),
        "{frame:?}"
    );
    let copy = sample.through_amqp10();
    let annotations = Message::scan(copy.record().native)
        .unwrap()
        .message_annotations;
    assert_eq!(
        annotations.get("x-routing-key"),
        Some(Amqp10Value::String(&key))
    );
    let copy = sample.through_rocketmq();
    assert_eq!(
        portable(&copy.record()).properties,
        [("TAGS".into(), PortableValue::Text(key.into()))]
    );
}

#[test]
fn only_jms_clients_see_the_qos() {
    let sample = RecordSample::published("a/b", &[User("ActiveMQ.MQTT.QoS", "0")]);
    for copy in [sample.through_openwire(), sample.through_qpid_jms()] {
        let message = portable(&copy.record());
        assert_eq!(message.body, PortableBody::Bytes(b"body".into()));
        assert_eq!(
            message.properties,
            [("ActiveMQ.MQTT.QoS".into(), PortableValue::Int(2))]
        );
        assert_eq!(copy.delivery().qos, Qos::ExactlyOnce);
    }
    for copy in [sample.through_amqp(), sample.through_amqp10()] {
        assert_eq!(portable(&copy.record()).properties, []);
        assert_eq!(copy.delivery().qos, Qos::AtLeastOnce);
    }
}

#[test]
fn a_jms_message_becomes_json_and_user_properties() {
    let sample = RecordSample::of_openwire(&PortableMessage {
        body: PortableBody::Map(vec![("a".into(), PortableValue::Int(1))]),
        reply_to: Some(ReplyDestination::Queue("replies".into())),
        group: Some("g".into()),
        properties: vec![
            ("n".into(), PortableValue::Double(1.5)),
            ("nul".into(), PortableValue::Text("a\0".into())),
            (
                "long".into(),
                PortableValue::Text("x".repeat(65_536).into()),
            ),
            ("list".into(), PortableValue::List(Vec::new())),
            ("x-death".into(), PortableValue::Int(1)),
            ("ActiveMQ.Retain".into(), PortableValue::Bool(true)),
        ],
        ..PortableMessage::default()
    });
    let delivery = sample.delivery();
    assert_eq!(
        (delivery.qos, delivery.retain, delivery.client_id),
        (Qos::AtMostOnce, true, None)
    );
    assert_eq!(delivery.payload(), br#"{"a":1}"#);
    sample.check_properties(&[
        PayloadFormat(1),
        ContentType("application/json"),
        User("JMSXGroupID", "g"),
        User("n", "1.5"),
        User("x-troika-dropped", "4"),
    ]);
}

#[test]
fn only_a_valid_topic_becomes_a_response_topic() {
    let dropped = User("x-troika-dropped", "1");
    for (reply_to, expected) in [
        ("/topic/a.b", ResponseTopic("a/b")),
        ("amq.topic/a.b", ResponseTopic("a/b")),
        ("/exchange/amq.topic/a", ResponseTopic("a")),
        ("/exchange/other/a", dropped),
        ("amq.topic/a.*", dropped),
        ("amq.topic/", dropped),
        ("amq.rabbitmq.reply-to.x", dropped),
    ] {
        let properties = BasicProperties {
            reply_to: Some(reply_to.as_bytes()),
            ..BasicProperties::default()
        };
        RecordSample::of_amqp(&properties.to_bytes().unwrap(), b"").check_properties(&[expected]);
    }
}

#[test]
fn selectors_see_user_properties_and_fields() {
    let properties = [
        User("k", "1"),
        User("k", "2"),
        User("JMSXUserID", "admin"),
        CorrelationData(b"c"),
        ResponseTopic("r/x"),
    ];
    let sample = RecordSample::published("a/b", &properties);
    let mut looked = 0;
    crate::view::with_properties(&sample.record(), &mut |view| {
        for (name, value) in [
            ("k", Some(Value::Text("1"))),
            ("@a.k", Some(Value::Text("1"))),
            ("JMSXUserID", None),
            ("JMSCorrelationID", Some(Value::Text("c"))),
            ("JMSReplyTo", Some(Value::Text("topic://r.x"))),
            ("JMSDeliveryMode", Some(Value::Text("PERSISTENT"))),
            ("ActiveMQ.MQTT.QoS", Some(Value::Int(2))),
            ("TAGS", Some(Value::Text("a.b"))),
        ] {
            assert_eq!(view.property(name), value, "{name}");
        }
        looked += 1;
    });
    assert_eq!(looked, 1);
}

#[test]
fn a_conversion_reads_a_limited_number_of_user_properties() {
    let sample = RecordSample::published("a", &vec![User("k", ""); VALUES_MAX + 3]);
    let expected = [
        ("k".into(), PortableValue::Text("".into())),
        ("TROIKA_DROPPED".into(), PortableValue::Int(3)),
    ];
    assert_eq!(portable(&sample.record()).properties, expected);
}

#[test]
fn an_unreadable_record_becomes_its_bare_bytes() {
    let envelope = Envelope {
        body: 2..3,
        ..Envelope::new(StoredLanguage::Mqtt.id(), TOPICS, "a.b", NOW)
    };
    let sample = RecordSample::new(&envelope, &[b"\0\0x"]);
    assert_eq!(StoredMqtt::of(&sample.record()), None);
    assert_eq!(sample.written(&HEAD, &mut Vec::new()).payload, b"x");
    assert_eq!(sample.through_amqp().record().body(), b"x");
}

#[test]
fn virtual_topics_have_their_prefix_once() {
    let mapping = super::topics::TopicMapping::VirtualTopics;
    for (topic, key, delivered) in [
        ("a/v1.0", "VirtualTopic.a.v1/0", "a/v1.0"),
        ("VirtualTopic/a", "VirtualTopic.a", "a"),
        ("$SYS/a", "$SYS.a", "$SYS/a"),
        (
            "VirtualTopic/$SYS/a",
            "VirtualTopic.$SYS.a",
            "VirtualTopic/$SYS/a",
        ),
        ("VirtualTopic/", "VirtualTopic.", "VirtualTopic/"),
    ] {
        assert_eq!(mapping.binding_key(topic), key);
        let sample = RecordSample::published_to((mapping, TOPICS), topic, &[]);
        assert_eq!(
            MqttDelivery::of(&sample.record(), mapping, TOPICS).topic(),
            delivered
        );
    }
    assert_eq!(mapping.filter(&mapping.binding_key("+/#")), "+/#");
    assert_eq!(mapping.name_in_key("ann.lee"), "ann/lee");
    assert!(mapping.matches("+", "VirtualTopic/a") && !mapping.matches("#", "$SYS/a"));
}

#[test]
fn a_jms_link_of_amqp_1_0_gets_the_id_and_the_time_that_openwire_gets() {
    use broker::id::{Index, MessageRef, ShardId};

    use crate::amqp10::delivery::{self, Amqp10Delivery};

    let sample = RecordSample::published("a/b", &[]);
    let delivered = |shard| {
        let link = Amqp10Delivery {
            jms_source: Some((openwire::DestinationKind::Topic, "a.b")),
            name: Some(MessageRef::new(shard, Index(9), 0)),
            ..Amqp10Delivery::default()
        };
        let mut bytes = Vec::new();
        let rest = delivery::write(&sample.record(), &link, &mut bytes);
        bytes.extend_from_slice(&rest);
        let received = crate::amqp10::received::ReceivedAmqp10::parse(&bytes).unwrap();
        RecordSample::new(
            &received.envelope(TOPICS, "a.b", Millis(0)),
            &received.native(),
        )
    };
    let id_and_time = |it: &RecordSample| {
        let portable = portable(&it.record());
        (
            portable.message_id.unwrap().into_owned(),
            portable.timestamp,
        )
    };
    let logged = id_and_time(&delivered(ShardId::LOG));
    assert_eq!(logged, id_and_time(&sample.through_openwire()));
    assert_eq!(logged.1, Some(NOW));
    // The next start has a volatile message of the same name.
    let (volatile, _) = id_and_time(&delivered(ShardId::VOLATILE));
    assert!(volatile.contains(&format!(":{}:", NOW.0)), "{volatile}");
}
