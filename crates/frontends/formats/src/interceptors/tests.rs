//! What consumers of both versions of AMQP see of each sender's message.

use amqp::Table;

use super::*;
use crate::amqp::rendering::with_native;
use crate::amqp10::address::TOPICS;
use crate::amqp10::delivery::{self, Amqp10Delivery};
use crate::amqp10::received::ReceivedAmqp10;
use crate::convert::{PortableMessage, PortableValue, portable, to_openwire};
use crate::samples::{NOW, RecordSample};

const ARRIVAL: Millis = Millis(7_500);

fn all(own: SenderValue) -> Interceptors {
    Interceptors {
        timestamp: Some(own),
        routing_node: Some((own, "node".into())),
        mqtt_client_id: true,
        sent_time: true,
    }
}

/// A message of AMQP 0-9-1, AMQP 1.0 and MQTT. Each sender claims another node.
fn stamped(interceptors: &Interceptors) -> [RecordSample; 3] {
    let headers = Table::new().with(ROUTED_BY, "forged").to_bytes();
    let sent = BasicProperties {
        headers: amqp::TableRef::parse(&headers).ok(),
        ..BasicProperties::default()
    };
    let sent = sent.to_bytes().unwrap();
    let properties = interceptors.stamp_amqp(PropertiesRef::trusted(&sent), ARRIVAL);

    let (mut sent, claim) = (
        Vec::new(),
        [(Value::Symbol(ROUTED_BY), Value::String("forged"))],
    );
    amqp10::write_section(
        descriptor::MESSAGE_ANNOTATIONS,
        Value::Map(amqp10::Map::of(&claim)),
        &mut sent,
    );
    amqp10::write_section(descriptor::DATA, Value::Binary(b"body"), &mut sent);
    let payload = interceptors.stamp_amqp10(&sent, ARRIVAL).unwrap();
    let received = ReceivedAmqp10::parse(&payload).unwrap();

    let (mut buffer, claims) = (
        Vec::new(),
        [ROUTED_BY, CLIENT_ID].map(|it| MqttProperty::User(it, "forged")),
    );
    let users = interceptors.stamp_mqtt(
        MqttProperties::write(claims, &mut buffer),
        "meter\n",
        ARRIVAL,
    );
    [
        RecordSample::of_amqp(&properties.unwrap(), b"body"),
        RecordSample::new(&received.envelope(TOPICS, "a.b", NOW), &received.native()),
        RecordSample::published(
            "a/b",
            &Vec::from_iter(MqttProperties::trusted(&users).iter()),
        ),
    ]
}

#[test]
fn consumers_of_amqp_get_the_values_of_each_sender() {
    for (own, node) in [
        (SenderValue::Kept, "forged"),
        (SenderValue::Overwritten, "node"),
    ] {
        let interceptors = all(own);
        let client_ids = [None, None, Some("meter\u{fffd}")];
        for (sample, client_id) in stamped(&interceptors).iter().zip(client_ids) {
            let record = sample.record();
            with_native(&record, |raw, body| {
                let properties = PropertiesRef::trusted(raw);
                let headers = properties.headers().unwrap();
                let text = |name: &str| headers.find(name)?.as_long_string();
                assert_eq!((body, properties.timestamp()), (&b"body"[..], Some(7)));
                assert_eq!(
                    headers.find(TIMESTAMP_IN_MS).and_then(|it| it.as_int()),
                    Some(7_500)
                );
                assert_eq!(text(ROUTED_BY), Some(node.as_bytes()));
                assert_eq!(text(CLIENT_ID), client_id.map(str::as_bytes));
                assert_eq!(
                    headers.entries().count(),
                    2 + usize::from(client_id.is_some())
                );
            });

            let (annotations, mut bytes) = (
                interceptors.amqp10_annotations(&record, &[], Millis(9_000)),
                Vec::new(),
            );
            let link = Amqp10Delivery {
                annotations: &annotations,
                ..Amqp10Delivery::default()
            };
            let rest = delivery::write(&record, &link, &mut bytes);
            bytes.extend_from_slice(&rest);
            let found = Message::scan(&bytes).unwrap().message_annotations;
            assert_eq!(received_time(found), Some(ARRIVAL));
            assert_eq!(found.get(SENT_TIME), Some(Value::Long(9_000)));
            assert_eq!(found.get(ROUTED_BY).and_then(Value::as_str), Some(node));
            assert_eq!(found.get(CLIENT_ID).and_then(Value::as_str), client_id);
        }
    }
}

#[test]
fn a_message_of_stomp_gets_the_values_also_as_one_of_jms() {
    let sample = RecordSample::published("a/b", &[MqttProperty::User(ROUTED_BY, "forged")]);
    let record = sample.record();
    let sent: PortableMessage<'_> = portable(&record);
    let name = broker::id::MessageRef::new(broker::id::ShardId::LOG, broker::id::Index(1), 0);
    let mut message = to_openwire::message(&sent, &record.envelope, name);
    all(SenderValue::Overwritten).stamp_openwire(&mut message, ARRIVAL);
    let mut native = Vec::new();
    let body = openwire::encode_canonical(&message, &mut native).unwrap();
    let envelope = broker::record::Envelope {
        language: StoredLanguage::Openwire.id(),
        body: body.start as u32..body.end as u32,
        ..record.envelope.clone()
    };
    let stored = RecordSample::new(&envelope, &[&native]);
    let found = portable(&stored.record());
    let values = |wanted: &str| {
        let named = found.properties.iter().filter(|(name, _)| name == wanted);
        Vec::from_iter(named.map(|(_, value)| value.clone()))
    };
    assert_eq!(values(ROUTED_BY), [PortableValue::Text("node".into())]);
    assert_eq!(values(TIMESTAMP_IN_MS), [PortableValue::Long(7_500)]);
    assert_eq!(found.timestamp, Some(ARRIVAL));
}
