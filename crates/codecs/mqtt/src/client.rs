//! The client's side of a session: packet identifiers, the handshakes of QoS 1 and 2, and resending after a reconnect.
//!
//! Caveat: the caller sends PINGREQ, and resolves topic aliases if it has allowed any.

use std::collections::{BTreeSet, VecDeque};

use crate::decode::MqttDecoder;
use crate::fields::PACKET_BYTES_MAX;
use crate::packet::*;
use crate::properties::MqttProperties;
use crate::reason::MqttMalformed;
use crate::subscription::{MqttFilters, MqttSubscriptionOptions, MqttSubscriptions};

/// A client without I/O. It may publish and subscribe before CONNACK arrives.
pub struct MqttClient {
    input: Vec<u8>,
    /// The bytes of `input` that [`Self::poll`] has returned.
    consumed: usize,
    session: MqttClientSession,
}

struct MqttClientSession {
    version: MqttVersion,
    output: Vec<u8>,
    last_id: u16,
    /// In the order of their identifiers, which wrap around.
    unfinished: VecDeque<UnfinishedPacket>,
    /// How many of them are messages.
    in_flight: usize,
    receive_maximum: usize,
    /// Deliveries at QoS 2 between PUBREC and PUBREL.
    received: BTreeSet<u16>,
    keeps_copies: bool,
    /// The next CONNACK decides about `unfinished`. New packets would overtake them.
    is_resuming: bool,
}

struct UnfinishedPacket {
    id: u16,
    awaits: MqttPacketType,
    /// A PUBLISH, to send again.
    copy: Vec<u8>,
}

impl MqttClient {
    /// The output begins with this CONNECT.
    pub fn connect(connect: &MqttConnect<'_>) -> MqttClient {
        let session = MqttClientSession {
            version: connect.version,
            output: Vec::new(),
            last_id: 0,
            unfinished: VecDeque::new(),
            in_flight: 0,
            receive_maximum: u16::MAX.into(),
            received: BTreeSet::new(),
            keeps_copies: true,
            is_resuming: false,
        };
        let mut client = MqttClient {
            input: Vec::new(),
            consumed: 0,
            session,
        };
        client.send(&MqttPacket::Connect(*connect));
        client
    }

    /// Begins another connection in the same version. If the server has the session, the client resends its unfinished
    /// PUBLISH and PUBREL packets after CONNACK \[MQTT-4.4.0-1\]. Otherwise it discards them \[MQTT-3.2.2-5\].
    pub fn reconnect(&mut self, connect: &MqttConnect<'_>) {
        assert_eq!(connect.version, self.session.version);
        assert!(self.session.keeps_copies, "the client cannot resend");
        self.input.clear();
        self.consumed = 0;
        let session = &mut self.session;
        session.output.clear();
        let is_message = |it: &UnfinishedPacket| {
            !matches!(it.awaits, MqttPacketType::SubAck | MqttPacketType::UnsubAck)
        };
        session.unfinished.retain(is_message);
        session.is_resuming = !session.unfinished.is_empty();
        self.send(&MqttPacket::Connect(*connect));
    }

    /// Saves an allocation for each message of a client that never reconnects.
    pub fn keep_no_copies(&mut self) {
        self.session.keeps_copies = false;
    }

    pub fn version(&self) -> MqttVersion {
        self.session.version
    }

    /// The bytes to send. The caller removes what it has sent.
    pub fn output(&mut self) -> &mut Vec<u8> {
        &mut self.session.output
    }

    /// The messages at QoS 1 and 2 whose handshake is not complete.
    pub fn in_flight(&self) -> usize {
        self.session.in_flight
    }

    /// Whether [`Self::publish`] takes a message at QoS 1 or 2.
    pub fn has_room(&self) -> bool {
        self.session.in_flight < self.session.receive_maximum && self.session.next_id().is_some()
    }

    /// Sends any packet, and does not follow its answers.
    pub fn send(&mut self, packet: &MqttPacket<'_>) {
        self.session.send(packet);
    }

    /// Returns the identifier that the message got, or 0 at QoS 0. `None` if it must wait for an answer of the server.
    pub fn publish(&mut self, mut publish: MqttPublish<'_>) -> Option<u16> {
        let session = &mut self.session;
        let awaits = match publish.qos {
            Qos::AtMostOnce => {
                session.send(&MqttPacket::Publish(publish));
                return Some(0);
            }
            _ if session.in_flight >= session.receive_maximum => return None,
            Qos::AtLeastOnce => MqttPacketType::PubAck,
            Qos::ExactlyOnce => MqttPacketType::PubRec,
        };
        publish.id = session.begin(awaits)?;
        session.in_flight += 1;
        session.send(&MqttPacket::Publish(publish));
        if session.keeps_copies {
            publish.dup = true;
            let copy = &mut session.unfinished.back_mut()?.copy;
            MqttPacket::Publish(publish).encode(session.version, copy);
        }
        Some(publish.id)
    }

    /// Returns the identifier of the SUBACK. `None` as for [`Self::publish`].
    pub fn subscribe(
        &mut self,
        filters: &[(&str, MqttSubscriptionOptions)],
        properties: MqttProperties<'_>,
    ) -> Option<u16> {
        let (id, mut buffer) = (self.session.begin(MqttPacketType::SubAck)?, Vec::new());
        self.send(&MqttPacket::Subscribe(MqttSubscribe {
            id,
            properties,
            filters: MqttSubscriptions::write(filters.iter().copied(), &mut buffer),
        }));
        Some(id)
    }

    /// Returns the identifier of the UNSUBACK. `None` as for [`Self::publish`].
    pub fn unsubscribe(&mut self, filters: &[&str]) -> Option<u16> {
        let (id, mut buffer) = (self.session.begin(MqttPacketType::UnsubAck)?, Vec::new());
        self.send(&MqttPacket::Unsubscribe(MqttUnsubscribe {
            id,
            properties: MqttProperties::EMPTY,
            filters: MqttFilters::write(filters.iter().copied(), &mut buffer),
        }));
        Some(id)
    }

    /// Answers a delivery, also a repeated one, with PUBACK or PUBREC.
    pub fn acknowledge(&mut self, qos: Qos, id: u16) {
        match qos {
            Qos::AtMostOnce => {}
            Qos::AtLeastOnce => self.send(&MqttPacket::PubAck(MqttAck::new(id))),
            Qos::ExactlyOnce => {
                self.session.received.insert(id);
                self.send(&MqttPacket::PubRec(MqttAck::new(id)));
            }
        }
    }

    /// Whether a delivery at QoS 2 was acknowledged before, so that the application must not get it again.
    pub fn is_repeated(&self, publish: &MqttPublish<'_>) -> bool {
        publish.qos == Qos::ExactlyOnce && self.session.received.contains(&publish.id)
    }

    /// Adds bytes from the server.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.input.drain(..std::mem::take(&mut self.consumed));
        self.input.extend_from_slice(bytes);
    }

    /// The server's next packet, which the client has [handled](Self::handle).
    pub fn poll(&mut self) -> Result<Option<MqttPacket<'_>>, MqttMalformed> {
        let decoder = MqttDecoder::for_client(self.session.version, PACKET_BYTES_MAX);
        let input = self.input.get(self.consumed..).unwrap_or_default();
        let Some((packet, length)) = decoder.decode(input)? else {
            return Ok(None);
        };
        self.consumed += length;
        self.session.handle(&packet);
        Ok(Some(packet))
    }

    /// For a caller that decodes its own buffer. Answers PUBREC with PUBREL, and PUBREL with PUBCOMP.
    pub fn handle(&mut self, packet: &MqttPacket<'_>) {
        self.session.handle(packet);
    }
}

impl MqttClientSession {
    fn send(&mut self, packet: &MqttPacket<'_>) {
        packet.encode(self.version, &mut self.output);
    }

    /// `None` while the next identifier is still in use, or a new packet would overtake resent ones.
    fn next_id(&self) -> Option<u16> {
        let id = self.last_id.checked_add(1).unwrap_or(1);
        let is_used = self
            .unfinished
            .front()
            .is_some_and(|oldest| oldest.id == id);
        (!is_used && !self.is_resuming).then_some(id)
    }

    fn begin(&mut self, awaits: MqttPacketType) -> Option<u16> {
        let id = self.next_id()?;
        self.last_id = id;
        let copy = Vec::new();
        self.unfinished
            .push_back(UnfinishedPacket { id, awaits, copy });
        Some(id)
    }

    /// The position of the packet that awaits this answer.
    fn find(&self, id: u16, answer: MqttPacketType) -> Option<usize> {
        let oldest = self.unfinished.front()?.id;
        let age = |it: &UnfinishedPacket| it.id.wrapping_sub(oldest);
        let at = self
            .unfinished
            .binary_search_by_key(&id.wrapping_sub(oldest), age)
            .ok()?;
        (self.unfinished.get(at)?.awaits == answer).then_some(at)
    }

    fn finish(&mut self, id: u16, answer: MqttPacketType) -> bool {
        let at = self.find(id, answer);
        at.and_then(|at| self.unfinished.remove(at)).is_some()
    }

    fn handle(&mut self, packet: &MqttPacket<'_>) {
        let answer = packet.packet_type();
        match packet {
            MqttPacket::ConnAck(accepted) if !accepted.reason.is_error() => self.resume(accepted),
            MqttPacket::PubRec(ack) if !ack.reason.is_error() => {
                let at = self.find(ack.id, answer);
                if let Some(message) = at.and_then(|at| self.unfinished.get_mut(at)) {
                    (message.awaits, message.copy) = (MqttPacketType::PubComp, Vec::new());
                    self.send(&MqttPacket::PubRel(MqttAck::new(ack.id)));
                }
            }
            MqttPacket::PubAck(ack) | MqttPacket::PubRec(ack) | MqttPacket::PubComp(ack) => {
                self.in_flight -= usize::from(self.finish(ack.id, answer));
            }
            MqttPacket::PubRel(ack) => {
                self.received.remove(&ack.id);
                self.send(&MqttPacket::PubComp(MqttAck::new(ack.id)));
            }
            MqttPacket::SubAck(ack) | MqttPacket::UnsubAck(ack) => {
                self.finish(ack.id, answer);
            }
            MqttPacket::Connect(_)
            | MqttPacket::ConnAck(_)
            | MqttPacket::Publish(_)
            | MqttPacket::Subscribe(_)
            | MqttPacket::Unsubscribe(_)
            | MqttPacket::PingReq
            | MqttPacket::PingResp
            | MqttPacket::Disconnect(_)
            | MqttPacket::Auth(_) => {}
        }
    }

    fn resume(&mut self, accepted: &MqttConnAck<'_>) {
        self.receive_maximum = accepted
            .properties
            .receive_maximum()
            .unwrap_or(u16::MAX)
            .into();
        // 3.1 does not say whether it has the session.
        let is_present = accepted.session_present || self.version == MqttVersion::V31;
        if !is_present {
            self.received.clear();
        }
        if !std::mem::take(&mut self.is_resuming) {
            return;
        }
        if !is_present {
            self.unfinished.clear();
            self.in_flight = 0;
        }
        for message in &self.unfinished {
            match message.awaits {
                MqttPacketType::PubComp => MqttPacket::PubRel(MqttAck::new(message.id))
                    .encode(self.version, &mut self.output),
                _ => self.output.extend_from_slice(&message.copy),
            }
        }
    }
}
