//! Messages on their way to other protocols and back.

use mqtt::MqttProperty;

use super::*;
use crate::convert::PortableMessage;
use crate::mqtt::delivery::MqttDelivery;
use crate::mqtt::topics::TopicMapping;
use crate::samples::RecordSample;

#[test]
fn both_versions_of_amqp_convert_directly() {
    let converted = sample().stored().through_amqp();
    let headers = Table::new()
        .with("x-own", 1)
        .with("CC", vec![AmqpValue::from("k2")])
        .with("x-correlation-id", AmqpValue::Bytes(b"id".to_vec()))
        .with("region", "eu")
        .with("count", AmqpValue::U16(3))
        .to_bytes();
    let expected = BasicProperties {
        content_type: Some(b"text/plain"),
        headers: TableRef::parse(&headers).ok(),
        delivery_mode: Some(2),
        priority: Some(7),
        reply_to: Some(b"my replies"),
        expiration: Some(b"500"),
        message_id: Some(URN.as_bytes()),
        timestamp: Some(5),
        kind: Some(b"kind"),
        user_id: Some(b"ann"),
        app_id: Some(b"group"),
        ..BasicProperties::default()
    };
    assert_eq!(
        (converted.basic(), converted.record().body()),
        (expected, &b"hello"[..])
    );
    let (back, direct) = (converted.delivered(), sample().stored().delivered());
    let [back, direct] = [&back, &direct].map(|it| Message::scan(it).unwrap());
    assert_eq!(
        (back.header, back.properties),
        (direct.header, direct.properties)
    );
    assert_eq!(back.message_annotations, direct.message_annotations);
    assert_eq!(back.application_properties, direct.application_properties);

    let bytes = converted.delivered_to_jms();
    let message = Message::scan(&bytes).unwrap();
    let Properties {
        to,
        subject,
        group_id,
        ..
    } = message.properties;
    assert_eq!(
        (to, subject, group_id),
        (Some("queue://q"), Some("kind"), None)
    );
    assert_eq!(
        message.application_properties.get("JMSXAppID"),
        Some(Value::String("group"))
    );
    assert_eq!(
        message.message_annotations.get(JMS_TYPE),
        Some(Value::Byte(5))
    );
}

#[test]
fn a_value_stays_encoded_unless_a_jms_client_sent_it_or_a_stomp_client_reads_it() {
    let sent = SentSections {
        body: &[(descriptor::AMQP_VALUE, Value::String("hi"))],
        ..sample()
    };
    let converted = sent.stored().through_amqp();
    assert_eq!(converted.basic().kind, Some(&b"amqp-1.0"[..]));
    assert_eq!(converted.record().body(), b"\x00\x53\x77\xa1\x02hi");
    assert_eq!(
        Message::scan(&converted.delivered()).unwrap().body.value(),
        Ok(Some(Value::String("hi")))
    );
    with_readable(
        &sent.stored().record(),
        AddedHeaders::default(),
        |_, body| assert_eq!(body, b"hi"),
    );
    let converted = SentSections {
        annotations: &[(JMS_TYPE, Value::Byte(5))],
        ..sent
    }
    .stored()
    .through_amqp();
    assert_eq!(
        (converted.record().body(), converted.basic().message_id),
        (&b"hi"[..], Some(URN.as_bytes()))
    );
}

#[test]
fn bodies_take_the_common_form_and_come_back_with_their_jms_type() {
    use descriptor::{AMQP_SEQUENCE, AMQP_VALUE, DATA};
    let (one, entry) = ([Value::Int(1)], [(Value::String("a"), Value::Int(1))]);
    let (list, binary) = (Value::List(List::of(&one)), Value::Binary(b"ab"));
    let bytes = |bytes: &'static [u8]| PortableBody::Bytes(bytes.into());
    let ones = |count| PortableBody::List(vec![PortableValue::Int(1); count]);
    let map = PortableBody::Map(vec![("a".into(), PortableValue::Int(1))]);
    let serialized = Some("application/x-java-serialized-object");
    for (body, content_type, expected, jms_type) in [
        (&[][..], None, PortableBody::None, 0),
        (&[(AMQP_VALUE, Value::Null)], None, PortableBody::None, 0),
        (
            &[(DATA, binary)],
            serialized,
            PortableBody::Object(b"ab".into()),
            1,
        ),
        (&[(AMQP_VALUE, Value::Map(Map::of(&entry)))], None, map, 2),
        (&[(DATA, binary), (DATA, binary)], None, bytes(b"abab"), 3),
        (&[(AMQP_VALUE, binary)], None, bytes(b"ab"), 3),
        (
            &[(AMQP_VALUE, Value::Int(1))],
            None,
            bytes(b"\x00\x53\x77\x54\x01"),
            3,
        ),
        (&[(AMQP_VALUE, list)], None, ones(1), 4),
        (
            &[(AMQP_SEQUENCE, list), (AMQP_SEQUENCE, list)],
            None,
            ones(2),
            4,
        ),
        (
            &[(AMQP_VALUE, Value::String("é"))],
            None,
            PortableBody::Text("é".into()),
            5,
        ),
        (
            &[(DATA, binary)],
            Some("application/json"),
            PortableBody::Text("ab".into()),
            5,
        ),
    ] {
        let properties = Properties {
            content_type: content_type.map(Symbol),
            ..Properties::default()
        };
        let stored = SentSections {
            body,
            properties,
            ..SentSections::default()
        }
        .stored();
        assert_eq!(portable(&stored.record()).body, expected);
        let back = stored.through_openwire().delivered_to_jms();
        let annotations = Message::scan(&back).unwrap().message_annotations;
        assert_eq!(
            annotations.get(JMS_TYPE),
            Some(Value::Byte(jms_type)),
            "{expected:?}"
        );
        assert_eq!(
            portable(&StoredSample::received(&back).record()).body,
            expected
        );
    }
}

#[test]
fn what_is_too_large_to_convert_stays_encoded_or_is_counted() {
    let nulls = vec![Value::Null; from_amqp10::VALUES_MAX + 1];
    let list = Value::List(List::of(&nulls));
    let stored = SentSections {
        application: &[("small", Value::Int(1)), ("large", list)],
        body: &[(descriptor::AMQP_VALUE, list)],
        ..SentSections::default()
    }
    .stored();
    let common = portable(&stored.record());
    assert_eq!(
        common.body,
        PortableBody::Bytes(stored.record().body().into())
    );
    assert_eq!(
        common.properties,
        ["small", "TROIKA_DROPPED"].map(|name| (name.into(), PortableValue::Int(1)))
    );
    let headers = stored.through_amqp().basic().headers.unwrap().to_table();
    assert_eq!(
        headers,
        Table::new()
            .with("small", 1)
            .with("x-troika-dropped", 1_i64)
    );
}

#[test]
fn reply_addresses_name_the_same_destination_in_every_protocol() {
    let queue = |name: &'static str| ReplyDestination::Queue(name.into());
    let topic = || ReplyDestination::Topic("a.b".into());
    let exchange = |address: &'static str, key: &'static str| ReplyDestination::Address {
        address: address.into(),
        key: key.into(),
    };
    for (address, expected, in_amqp, in_openwire) in [
        (
            "/queues/a%2Fb",
            queue("a/b"),
            "a/b",
            Some(Destination::queue("a/b")),
        ),
        (
            "queue:///queues/r",
            queue("r"),
            "r",
            Some(Destination::queue("r")),
        ),
        (
            "/amq/queue/r",
            queue("r"),
            "r",
            Some(Destination::queue("r")),
        ),
        ("r", queue("r"), "r", Some(Destination::queue("r"))),
        (
            "topic://a.b",
            topic(),
            "amq.topic/a.b",
            Some(Destination::topic("a.b")),
        ),
        (
            "/topic/a.b",
            topic(),
            "/topic/a.b",
            Some(Destination::topic("a.b")),
        ),
        (
            "/exchanges/x/k%20",
            exchange("x", "k "),
            "/exchanges/x/k%20",
            None,
        ),
        (
            "temp-queue://t",
            queue("ID::t"),
            "ID::t",
            Some(Destination::new(DestinationKind::TempQueue, "t")),
        ),
        (
            "temp-topic://t",
            exchange("ID::t", ""),
            "ID::t/",
            Some(Destination::new(DestinationKind::TempTopic, "t")),
        ),
    ] {
        let properties = Properties {
            reply_to: Some(address),
            ..Properties::default()
        };
        let stored = SentSections {
            properties,
            ..SentSections::default()
        }
        .stored();
        assert_eq!(
            portable(&stored.record()).reply_to.as_ref(),
            Some(&expected)
        );
        assert_eq!(
            stored.through_amqp().basic().reply_to,
            Some(in_amqp.as_bytes())
        );
        let openwire = stored.through_openwire();
        assert_eq!(
            openwire::decode_canonical(openwire.record().native)
                .unwrap()
                .reply_to,
            in_openwire
        );
        for written in [
            ReplyAddress::rabbitmq(&expected),
            ReplyAddress::jms(&expected),
        ] {
            assert_eq!(
                reply_destination(&written.text, None),
                expected,
                "{}",
                written.text
            );
        }
    }
    assert_eq!(
        reply_destination("a.b", Some(DestinationKind::Topic)),
        topic()
    );
    assert_eq!(
        ["%4", "%zz", "%ff"].map(percent_decoded),
        [None, None, None]
    );
}

#[test]
fn an_id_that_a_replier_copies_keeps_its_type() {
    for id in [
        UUID,
        Value::Ulong(7),
        Value::Binary(b"\0\xff"),
        Value::String(URN),
        Value::String("ID:AMQP_ULONG:07"),
    ] {
        assert_eq!(TypedId::of_jms(&jms_text(id).unwrap()).value(), id);
    }
    assert_eq!(TypedId::of_amqp(URN.as_bytes()).value(), UUID);
    let upper = "urn:uuid:30313233-3435-3637-3839-61626364656F";
    assert_eq!(
        TypedId::of_amqp(upper.as_bytes()).value(),
        Value::String(upper)
    );
}

#[test]
fn a_reader_in_rabbitmqs_dialect_gets_no_annotations_of_jms() {
    let names = |sample: &RecordSample| {
        let bytes = deliver(&sample.record(), Amqp10Delivery::default());
        let annotations = named(Message::scan(&bytes).unwrap().message_annotations);
        Vec::from_iter(annotations.iter().map(|(name, _)| *name)).join(" ")
    };
    let request = RecordSample::published("a/b", &[MqttProperty::ResponseTopic("r")]);
    for sample in [
        request.through_openwire(),
        request.through_rocketmq(),
        request,
    ] {
        assert_eq!(names(&sample), "x-exchange x-routing-key");
    }
    let map = RecordSample::of_openwire(&PortableMessage {
        body: PortableBody::Map(Vec::new()),
        ..PortableMessage::default()
    });
    assert_eq!(names(&map), "x-opt-jms-msg-type x-exchange x-routing-key");
}

#[test]
fn dropped_headers_are_counted_in_an_int() {
    let headers = Table::new()
        .with("list", vec![AmqpValue::from("a")])
        .to_bytes();
    let properties = BasicProperties {
        headers: TableRef::parse(&headers).ok(),
        ..BasicProperties::default()
    };
    let bytes = StoredSample::published(&properties.to_bytes().unwrap(), b"").delivered();
    let annotations = Message::scan(&bytes).unwrap().message_annotations;
    assert_eq!(annotations.get("x-troika-dropped"), Some(Value::Int(1)));
}

#[test]
fn jms_clients_get_and_set_further_fields_under_activemqs_names() {
    let mut sent = sample();
    sent.annotations = &[
        ("x-own", Value::Int(1)),
        ("x-opt-delivery-delay", Value::Int(5)),
        ("x-routing-key", Value::String("forged")),
    ];
    sent.properties.reply_to_group_id = Some("replies");
    let stored = sent.stored().through_openwire();
    let mut properties = portable(&stored.record()).properties;
    properties.retain(|(name, _)| name.starts_with("JMS_AMQP_"));
    let expected = [
        (
            "JMS_AMQP_ContentType".into(),
            PortableValue::Text("text/plain".into()),
        ),
        (
            "JMS_AMQP_ReplyToGroupID".into(),
            PortableValue::Text("replies".into()),
        ),
        ("JMS_AMQP_MA_x-own".into(), PortableValue::Int(1)),
    ];
    assert_eq!(properties, expected);

    let bytes = stored.delivered_to_jms();
    let back = Message::scan(&bytes).unwrap();
    assert_eq!(back.message_annotations.get("x-own"), Some(Value::Int(1)));
    assert_eq!(back.properties.content_type, Some(Symbol("text/plain")));
    assert_eq!(back.properties.reply_to_group_id, Some("replies"));
    assert_eq!(back.application_properties.get("JMS_AMQP_MA_x-own"), None);
}

#[test]
fn annotations_are_the_user_properties_of_mqtt() {
    let users = |record: &Record<'_>| {
        let delivery = MqttDelivery::of(record, TopicMapping::Swap, "amq.topic");
        let users = delivery.properties().users();
        Vec::from_iter(users.map(|(name, value)| format!("{name}={value}")))
    };
    let sent = SentSections {
        annotations: &[
            ("x-own", Value::Int(1)),
            ("x-basic-type", Value::String("t")),
        ],
        application: &[("none", Value::Null), ("at", Value::Timestamp(5_000))],
        ..SentSections::default()
    };
    assert_eq!(users(&sent.stored().record()), ["none=", "at=5", "x-own=1"]);

    let copy = RecordSample::published("a/b", &[MqttProperty::User("x-own", "1")]).through_amqp10();
    let annotations = Message::scan(copy.record().native)
        .unwrap()
        .message_annotations;
    assert_eq!(annotations.get("x-own"), Some(Value::String("1")));
    assert_eq!(users(&copy.record()), ["x-own=1"]);
}

#[test]
fn a_number_reaches_mqtt_as_its_text() {
    for (value, payload) in [
        (Value::Double(21.5), &b"21.5"[..]),
        (Value::Uint(7), b"7"),
        (Value::Bool(true), b"true"),
        (Value::Binary(b"\x01"), b"\x01"),
    ] {
        let sent = SentSections {
            body: &[(descriptor::AMQP_VALUE, value)],
            ..SentSections::default()
        };
        let stored = sent.stored();
        let delivery = MqttDelivery::of(&stored.record(), TopicMapping::Swap, "amq.topic");
        assert_eq!(delivery.payload(), payload);
    }
}

#[test]
fn jms_clients_get_the_footer() {
    let footer = encoded_map(&[("sum", Value::Int(7))], Value::Symbol);
    let sent = SentSections {
        body: &[
            (descriptor::DATA, Value::Binary(b"x")),
            (descriptor::FOOTER, Value::decode(&footer).unwrap()),
        ],
        ..SentSections::default()
    };
    let stored = sent.stored().through_openwire();
    let expected = ("JMS_AMQP_FT_sum".into(), PortableValue::Int(7));
    assert!(portable(&stored.record()).properties.contains(&expected));
}
