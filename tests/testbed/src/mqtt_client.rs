//! A node with the MQTT front end, and a client that does nothing by itself.
//!
//! Each call returns the packets that have arrived since the last one, joined by `; `:
//!
//! ```text
//! connack present; suback 1 0x87; publish a/b=text q1 #1 dup retain; puback #7 0x10; disconnect 0x8e; closed
//! ```
//!
//! A client of 3.x sees the reasons of MQTT 5 that its return codes stand for.

use std::sync::LazyLock;

use broker::id::SessionId;
use front_mqtt::{MqttFrontend, MqttSettings};
use gateway::frontend::{Frontend, Protocol};
use jms::SharedJms;
use mqtt::{
    MqttAck, MqttConnect, MqttDecoder, MqttFilters, MqttNotice, MqttPacket, MqttProperties,
    MqttProperty, MqttPublish, MqttReason, MqttSubscribe, MqttSubscriptionOptions,
    MqttSubscriptions, MqttUnsubscribe, MqttVersion, Qos,
};

use crate::amqp_client;
use crate::harness::GatewayHarness;

/// It also serves AMQP 0-9-1.
pub fn harness() -> GatewayHarness {
    harness_with(MqttSettings::default())
}

pub fn harness_with(settings: MqttSettings) -> GatewayHarness {
    let mut world = GatewayHarness::new(frontends_with(settings));
    world.run();
    world
}

pub fn frontends() -> Vec<(Protocol, Box<dyn Frontend>)> {
    frontends_with(MqttSettings::default())
}

pub fn frontends_with(settings: MqttSettings) -> Vec<(Protocol, Box<dyn Frontend>)> {
    let mut frontends = amqp_client::frontends();
    let frontend = MqttFrontend::new(settings, SharedJms::default());
    frontends.push((Protocol::Mqtt, Box::new(frontend)));
    frontends
}

/// Properties for a packet of a test. Their memory is never freed, so a fuzz target may make them only once.
pub fn properties(items: &[MqttProperty<'_>]) -> MqttProperties<'static> {
    let mut buffer = Vec::new();
    MqttProperties::write(items.iter().copied(), &mut buffer);
    MqttProperties::trusted(buffer.leak())
}

/// MQTT 5 with a clean start, and a session without expiry.
pub fn clean(client_id: &str) -> MqttConnect<'_> {
    MqttConnect::new(MqttVersion::V5, client_id)
}

/// MQTT 5 without a clean start, and a session that expires after an hour.
pub fn lasting(client_id: &str) -> MqttConnect<'_> {
    static AN_HOUR: LazyLock<MqttProperties<'static>> =
        LazyLock::new(|| properties(&[MqttProperty::SessionExpiry(3600)]));
    MqttConnect {
        clean_start: false,
        properties: *AN_HOUR,
        ..clean(client_id)
    }
}

/// A message with QoS 0 has no identifier.
pub fn message<'a>(topic: &'a str, text: &'a str, qos: u8, id: u16) -> MqttPublish<'a> {
    MqttPublish {
        qos: Qos::of(qos).expect("a QoS"),
        id: if qos == 0 { 0 } else { id },
        ..MqttPublish::new(topic, text.as_bytes())
    }
}

pub struct MqttPeer {
    pub session: SessionId,
    pub version: MqttVersion,
    /// The properties of each packet of the last call, as in `[ReceiveMaximum(1024)]`.
    pub properties: Vec<String>,
    has_seen_close: bool,
}

impl MqttPeer {
    /// A connection that has sent nothing.
    pub fn dial(world: &mut GatewayHarness, version: MqttVersion) -> MqttPeer {
        MqttPeer {
            session: world.connect(Protocol::Mqtt),
            version,
            properties: Vec::new(),
            has_seen_close: false,
        }
    }

    pub fn connect(world: &mut GatewayHarness, connect: MqttConnect<'_>) -> (MqttPeer, String) {
        let mut peer = MqttPeer::dial(world, connect.version);
        let answer = peer.send(world, MqttPacket::Connect(connect));
        (peer, answer)
    }

    /// A client that gets a new session.
    #[track_caller]
    pub fn open(world: &mut GatewayHarness, connect: MqttConnect<'_>) -> MqttPeer {
        let (peer, answer) = MqttPeer::connect(world, connect);
        assert_eq!(answer, "connack");
        peer
    }

    /// The same with one subscription.
    #[track_caller]
    pub fn subscriber(
        world: &mut GatewayHarness,
        connect: MqttConnect<'_>,
        filter: &str,
        qos: u8,
    ) -> MqttPeer {
        let mut peer = MqttPeer::open(world, connect);
        assert_eq!(peer.subscribe(world, filter, qos), format!("suback {qos}"));
        peer
    }

    pub fn send_bytes(&mut self, world: &mut GatewayHarness, bytes: &[u8]) -> String {
        world.send(self.session, bytes);
        self.read(world)
    }

    pub fn send(&mut self, world: &mut GatewayHarness, packet: MqttPacket<'_>) -> String {
        self.send_all(world, [packet])
    }

    /// Sends the packets at once.
    pub fn send_all<'a>(
        &mut self,
        world: &mut GatewayHarness,
        packets: impl IntoIterator<Item = MqttPacket<'a>>,
    ) -> String {
        let mut bytes = Vec::new();
        for packet in packets {
            packet.encode(self.version, &mut bytes);
        }
        self.send_bytes(world, &bytes)
    }

    /// With QoS 1 and 2, the identifier is 1.
    pub fn publish(
        &mut self,
        world: &mut GatewayHarness,
        topic: &str,
        text: &str,
        qos: u8,
    ) -> String {
        self.send(world, MqttPacket::Publish(message(topic, text, qos, 1)))
    }

    pub fn retain(
        &mut self,
        world: &mut GatewayHarness,
        topic: &str,
        text: &str,
        qos: u8,
    ) -> String {
        let (retain, plain) = (true, message(topic, text, qos, 1));
        self.send(world, MqttPacket::Publish(MqttPublish { retain, ..plain }))
    }

    /// `options` is the byte of MQTT 5, whose lowest bits are the QoS.
    pub fn subscribe(&mut self, world: &mut GatewayHarness, filter: &str, options: u8) -> String {
        self.subscribe_all(world, &[(filter, options)], &[])
    }

    pub fn subscribe_all(
        &mut self,
        world: &mut GatewayHarness,
        filters: &[(&str, u8)],
        items: &[MqttProperty<'_>],
    ) -> String {
        let options = |byte| MqttSubscriptionOptions::from_byte(byte).expect("valid options");
        let (filters, mut buffer) = (
            filters
                .iter()
                .map(|(filter, byte)| (*filter, options(*byte))),
            Vec::new(),
        );
        let mut of_properties = Vec::new();
        let subscribe = MqttSubscribe {
            id: 1,
            properties: MqttProperties::write(items.iter().copied(), &mut of_properties),
            filters: MqttSubscriptions::write(filters, &mut buffer),
        };
        self.send(world, MqttPacket::Subscribe(subscribe))
    }

    pub fn unsubscribe(&mut self, world: &mut GatewayHarness, filters: &[&str]) -> String {
        let mut buffer = Vec::new();
        let unsubscribe = MqttUnsubscribe {
            id: 1,
            properties: MqttProperties::EMPTY,
            filters: MqttFilters::write(filters.iter().copied(), &mut buffer),
        };
        self.send(world, MqttPacket::Unsubscribe(unsubscribe))
    }

    pub fn puback(&mut self, world: &mut GatewayHarness, id: u16) -> String {
        self.send(world, MqttPacket::PubAck(MqttAck::new(id)))
    }

    pub fn pubrec(&mut self, world: &mut GatewayHarness, id: u16) -> String {
        self.send(world, MqttPacket::PubRec(MqttAck::new(id)))
    }

    pub fn pubrel(&mut self, world: &mut GatewayHarness, id: u16) -> String {
        self.send(world, MqttPacket::PubRel(MqttAck::new(id)))
    }

    pub fn pubcomp(&mut self, world: &mut GatewayHarness, id: u16) -> String {
        self.send(world, MqttPacket::PubComp(MqttAck::new(id)))
    }

    /// Sends DISCONNECT, and closes the socket.
    #[track_caller]
    pub fn leave(mut self, world: &mut GatewayHarness) {
        let notice = MqttNotice::new(MqttReason::SUCCESS);
        assert_eq!(self.send(world, MqttPacket::Disconnect(notice)), "closed");
        world.disconnect(self.session);
    }

    pub fn read(&mut self, world: &mut GatewayHarness) -> String {
        let (bytes, decoder) = (
            world.take(self.session),
            MqttDecoder::for_client(self.version, u32::MAX),
        );
        let (mut rest, mut lines) = (&bytes[..], Vec::new());
        self.properties.clear();
        while !rest.is_empty() {
            let (packet, size) = decoder
                .decode(rest)
                .expect("a valid packet")
                .expect("a whole packet");
            let (details, properties) = describe(&packet);
            lines.push(packet.name().to_lowercase() + &details);
            self.properties
                .push(format!("{:?}", Vec::from_iter(properties.iter())));
            rest = &rest[size..];
        }
        if world.closing(self.session).is_some()
            && !std::mem::replace(&mut self.has_seen_close, true)
        {
            lines.push("closed".to_owned());
        }
        lines.join("; ")
    }
}

fn describe<'a>(packet: &MqttPacket<'a>) -> (String, MqttProperties<'a>) {
    let word = |is_set: bool, word: &str| format!(" {word}").repeat(is_set.into());
    let reason = |MqttReason(code)| word(code > 0, &format!("{code:#04x}"));
    match *packet {
        MqttPacket::ConnAck(it) => (
            word(it.session_present, "present") + &reason(it.reason),
            it.properties,
        ),
        MqttPacket::Publish(it) => {
            let words = [
                format!(" {}={:.20}", it.topic, String::from_utf8_lossy(it.payload)),
                word(it.id > 0, &format!("q{} #{}", it.qos.number(), it.id)),
                word(it.dup, "dup"),
                word(it.retain, "retain"),
            ];
            (words.concat(), it.properties)
        }
        MqttPacket::PubAck(it)
        | MqttPacket::PubRec(it)
        | MqttPacket::PubRel(it)
        | MqttPacket::PubComp(it) => (format!(" #{}{}", it.id, reason(it.reason)), it.properties),
        MqttPacket::SubAck(it) | MqttPacket::UnsubAck(it) => {
            let code = |code: &u8| match *code {
                granted @ 0..=2 => format!(" {granted}"),
                other => reason(MqttReason(other)),
            };
            (it.reasons.iter().map(code).collect(), it.properties)
        }
        MqttPacket::Disconnect(it) | MqttPacket::Auth(it) => (reason(it.reason), it.properties),
        MqttPacket::PingResp => (String::new(), MqttProperties::EMPTY),
        MqttPacket::Connect(_)
        | MqttPacket::Subscribe(_)
        | MqttPacket::Unsubscribe(_)
        | MqttPacket::PingReq => {
            unreachable!("the decoder refuses the packets of a client")
        }
    }
}
