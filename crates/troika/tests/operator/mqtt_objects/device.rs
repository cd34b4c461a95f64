//! A blocking MQTT client with a session that never expires.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use mqtt::{
    MqttClient, MqttConnect, MqttPacket, MqttProperties, MqttProperty, MqttSubscriptionOptions,
    MqttVersion, Qos,
};

use crate::control::done;
use crate::holding_consumer::listener;
use crate::waiting::dial;

pub struct MqttDevice {
    stream: TcpStream,
    client: MqttClient,
    pub has_session: bool,
}

impl MqttDevice {
    pub fn connect(dir: &Path, client_id: &str) -> MqttDevice {
        let connect = MqttConnect {
            clean_start: false,
            user: Some("guest"),
            password: Some(b"guest"),
            ..MqttConnect::new(MqttVersion::V311, client_id)
        };
        MqttDevice::open(listener(dir, "mqtt"), &connect)
    }

    /// A client without a persistent session, whose will says "offline" on this topic.
    pub fn with_will(address: SocketAddr, client_id: &str, topic: &str) -> MqttDevice {
        let will = mqtt::MqttWill {
            topic,
            payload: b"offline",
            qos: Qos::AtMostOnce,
            retain: false,
            properties: MqttProperties::EMPTY,
        };
        let connect = MqttConnect {
            clean_start: true,
            will: Some(will),
            user: Some("guest"),
            password: Some(b"guest"),
            ..MqttConnect::new(MqttVersion::V311, client_id)
        };
        MqttDevice::open(address, &connect)
    }

    fn open(address: SocketAddr, connect: &MqttConnect<'_>) -> MqttDevice {
        let mut device = MqttDevice {
            stream: dial(address),
            client: MqttClient::connect(connect),
            has_session: false,
        };
        device.has_session = device.expect(|packet| match packet {
            MqttPacket::ConnAck(answer) => answer.session_present,
            other => panic!("{other:?}"),
        });
        device
    }

    pub fn subscribe(&mut self, filter: &str, qos: Qos) {
        self.begin_subscription(filter, qos);
        self.await_subscription();
    }

    pub fn begin_subscription(&mut self, filter: &str, qos: Qos) {
        let filters = [(filter, MqttSubscriptionOptions::new(qos))];
        (self.client.subscribe(&filters, MqttProperties::EMPTY)).unwrap();
        let output = std::mem::take(self.client.output());
        self.stream.write_all(&output).unwrap();
    }

    pub fn await_subscription(&mut self) {
        self.expect(|packet| assert!(matches!(packet, MqttPacket::SubAck(_)), "{packet:?}"));
    }

    /// Topic, QoS, retain flag and payload of the next message, which stays unacknowledged.
    pub fn message(&mut self) -> String {
        self.expect(|packet| {
            let MqttPacket::Publish(it) = packet else {
                panic!("{packet:?}");
            };
            let (qos, payload) = (it.qos.number(), String::from_utf8_lossy(it.payload));
            format!("{} {qos} {} {payload}", it.topic, it.retain)
        })
    }

    pub fn await_close(mut self) {
        self.stream.read_to_end(&mut Vec::new()).unwrap();
    }

    fn expect<T>(&mut self, look: impl FnOnce(MqttPacket<'_>) -> T) -> T {
        let mut buffer = [0; 4096];
        loop {
            let output = std::mem::take(self.client.output());
            self.stream.write_all(&output).unwrap();
            if let Some(packet) = self.client.poll().unwrap() {
                return look(packet);
            }
            let bytes = self.stream.read(&mut buffer).unwrap();
            assert_ne!(bytes, 0, "the server has closed the connection");
            self.client.receive(&buffer[..bytes]);
        }
    }
}

/// Whether the user of the fixtures gets one copy of a message with the identifiers of two overlapping filters.
pub fn merges_subscription_ids(dir: &Path) -> bool {
    let connect = MqttConnect {
        user: Some("ann"),
        password: Some(b"sesame"),
        ..MqttConnect::new(MqttVersion::V5, "overlapping")
    };
    let mut device = MqttDevice::open(listener(dir, "mqtt"), &connect);
    for (id, filter) in [(1, "overlap/#"), (2, "overlap/+")] {
        let (filters, mut buffer) = (
            [(filter, MqttSubscriptionOptions::new(Qos::AtMostOnce))],
            Vec::new(),
        );
        let id = MqttProperties::write([MqttProperty::SubscriptionId(id)], &mut buffer);
        device.client.subscribe(&filters, id).unwrap();
        device.expect(|packet| assert!(matches!(packet, MqttPacket::SubAck(_)), "{packet:?}"));
    }
    done(dir, "send mqtt://overlap/a --body x");
    device.expect(|packet| match packet {
        MqttPacket::Publish(it) => {
            it.properties
                .iter()
                .filter(|it| matches!(it, MqttProperty::SubscriptionId(_)))
                .count()
                == 2
        }
        other => panic!("{other:?}"),
    })
}
