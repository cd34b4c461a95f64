//! MQTT 5: QoS 1 in both directions, through the queue of a persistent session.

use front_mqtt::MqttFrontend;
use gateway::frontend::Protocol;
use mqtt::{
    MqttAck, MqttClient, MqttConnect, MqttDecoder, MqttPacket, MqttProperties, MqttProperty,
    MqttPublish, MqttSubscriptionOptions, MqttVersion, Qos,
};

use crate::world::ConversationWorld;
use crate::{BATCH, BODY};

const VERSION: MqttVersion = MqttVersion::V5;
const TOPIC: &str = "sensors/1";

pub fn exchange_messages(count: u64) {
    let mut world = open_world();
    let mut publishes = Vec::new();
    for id in 1..=BATCH as u16 {
        let publish = MqttPublish {
            qos: Qos::AtLeastOnce,
            id,
            ..MqttPublish::new(TOPIC, &[b'x'; BODY])
        };
        MqttPacket::Publish(publish).encode(VERSION, &mut publishes);
    }
    let mut acks = Vec::new();
    for _ in 0..count / BATCH {
        world.forget();
        world.send_parts(&[&acks, &publishes]);
        acks.clear();
        acknowledge(world.received(), &mut acks);
    }
    world.assert_acknowledged(count);
}

/// A connection that has subscribed to [`TOPIC`].
fn open_world() -> ConversationWorld {
    let frontend = MqttFrontend::new(Default::default(), Default::default());
    let mut world = ConversationWorld::new(Protocol::Mqtt, frontend.boxed());
    let mut buffer = Vec::new();
    let mut client = MqttClient::connect(&MqttConnect {
        properties: MqttProperties::write([MqttProperty::SessionExpiry(3600)], &mut buffer),
        ..MqttConnect::new(VERSION, "conversation")
    });
    world.send(&std::mem::take(client.output()));
    client.receive(world.received());
    assert!(matches!(client.poll(), Ok(Some(MqttPacket::ConnAck(_)))));
    let options = MqttSubscriptionOptions::from_byte(1).expect("QoS 1");
    client.subscribe(&[(TOPIC, options)], MqttProperties::EMPTY);
    world.send(client.output());
    world
}

/// Writes a PUBACK for each delivery in the answer to one batch.
fn acknowledge(mut received: &[u8], acks: &mut Vec<u8>) {
    let decoder = MqttDecoder::for_client(VERSION, u32::MAX);
    let (mut confirmed, mut delivered) = (0, 0);
    while let Some((packet, size)) = decoder.decode(received).expect("a valid packet") {
        match packet {
            MqttPacket::PubAck(_) => confirmed += 1,
            MqttPacket::Publish(publish) => {
                delivered += 1;
                MqttPacket::PubAck(MqttAck::new(publish.id)).encode(VERSION, acks);
            }
            other => panic!("the broker sends {other:?}"),
        }
        received = &received[size..];
    }
    assert_eq!((confirmed, delivered), (BATCH, BATCH));
}
