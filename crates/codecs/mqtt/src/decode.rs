//! Reads and checks packets.

use crate::fields::{MqttReader, PACKET_BYTES_MAX, PADDED, length_size, read_length};
use crate::packet::*;
use crate::properties::{MqttProperties, MqttProperty, PropertyOwner};
use crate::reason::{MqttMalformed, MqttReason, malformed, protocol_error, require};
use crate::subscription::{MqttFilters, MqttSubscriptions};
use crate::topic::check_topic;

/// Whose packets a decoder reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MqttSender {
    Client,
    Server,
}

/// Reads the packets of one connection. It keeps no input, so the caller may decode a packet again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttDecoder {
    pub sender: MqttSender,
    /// A server sets it when it has read CONNECT. Until then, only CONNECT is valid; afterwards, CONNECT is invalid.
    pub version: Option<MqttVersion>,
    /// With the fixed header, as in Maximum Packet Size.
    pub packet_bytes_max: u32,
}

struct FixedHeader {
    packet_type: MqttPacketType,
    first_byte: u8,
    size: usize,
    remaining: usize,
}

impl FixedHeader {
    /// Only MQTT 5 requires the shortest form.
    #[inline]
    fn check_length(&self, version: MqttVersion) -> Result<(), MqttMalformed> {
        let is_shortest = self.size == 1 + length_size(self.remaining);
        require(is_shortest || version < MqttVersion::V5, PADDED)
    }
}

impl MqttDecoder {
    pub const fn for_server(packet_bytes_max: u32) -> Self {
        MqttDecoder {
            sender: MqttSender::Client,
            version: None,
            packet_bytes_max,
        }
    }

    pub const fn for_client(version: MqttVersion, packet_bytes_max: u32) -> Self {
        MqttDecoder {
            sender: MqttSender::Server,
            version: Some(version),
            packet_bytes_max,
        }
    }

    /// The whole length of the first packet, or `None` if its fixed header is incomplete.
    #[inline]
    pub fn packet_length(&self, input: &[u8]) -> Result<Option<usize>, MqttMalformed> {
        Ok(self.fixed_header(input)?.map(|it| it.size + it.remaining))
    }

    /// The first packet and its length, or `None` if it is incomplete.
    #[inline]
    pub fn decode<'a>(
        &self,
        input: &'a [u8],
    ) -> Result<Option<(MqttPacket<'a>, usize)>, MqttMalformed> {
        let Some(header) = self.fixed_header(input)? else {
            return Ok(None);
        };
        let length = header.size + header.remaining;
        let Some(body) = input.get(header.size..length) else {
            return Ok(None);
        };
        let mut body = PacketBody {
            reader: MqttReader(body),
            // CONNECT names its own version.
            version: self.version.unwrap_or(MqttVersion::V311),
            sender: self.sender,
        };
        let packet = match header.packet_type {
            MqttPacketType::Publish => MqttPacket::Publish(body.publish(header.first_byte)?),
            _ => body.packet(&header)?,
        };
        header.check_length(body.version)?;
        Ok(Some((packet, length)))
    }

    /// Appends what a server sends before it closes the connection (section 4.13). `input` is that of the call that
    /// failed. Apart from an unknown version, 3.x has no answer.
    pub fn write_refusal(&self, input: &[u8], error: MqttMalformed, out: &mut Vec<u8>) {
        let MqttMalformed { reason, what } = error;
        match self.version {
            // Without a Reason String, it fits every Maximum Packet Size.
            Some(version @ MqttVersion::V5) => {
                MqttPacket::Disconnect(MqttNotice::new(reason)).encode(version, out);
            }
            Some(MqttVersion::V31 | MqttVersion::V311) => {}
            None => {
                let is_unknown = reason == MqttReason::UNSUPPORTED_PROTOCOL_VERSION;
                let version = match level_of_connect(input) {
                    Some(5..) => MqttVersion::V5,
                    Some(_) if is_unknown => MqttVersion::V311,
                    _ => return,
                };
                // An invalid CONNECT has set no Maximum Packet Size.
                let mut buffer = Vec::new();
                let refusal = MqttConnAck {
                    session_present: false,
                    reason,
                    properties: MqttProperties::write(
                        [MqttProperty::ReasonString(what)],
                        &mut buffer,
                    ),
                };
                MqttPacket::ConnAck(refusal).encode(version, out);
            }
        }
    }

    #[inline]
    fn fixed_header(&self, input: &[u8]) -> Result<Option<FixedHeader>, MqttMalformed> {
        let Some((&first_byte, rest)) = input.split_first() else {
            return Ok(None);
        };
        let packet_type = self.packet_type(first_byte)?;
        let Some((remaining, length_bytes)) = read_length(rest)? else {
            return Ok(None);
        };
        let (size, remaining) = (1 + length_bytes, remaining as usize);
        let too_large = MqttMalformed {
            reason: MqttReason::PACKET_TOO_LARGE,
            what: "a packet is larger than the maximum packet size",
        };
        let limit = self.packet_bytes_max.min(PACKET_BYTES_MAX);
        require(size + remaining <= limit as usize, too_large)?;
        Ok(Some(FixedHeader {
            packet_type,
            first_byte,
            size,
            remaining,
        }))
    }

    #[inline]
    fn packet_type(&self, first_byte: u8) -> Result<MqttPacketType, MqttMalformed> {
        use MqttPacketType::*;

        let packet_type = MqttPacketType::of(first_byte)
            .filter(|it| *it != Auth || self.version == Some(MqttVersion::V5))
            .ok_or(malformed("a packet has a reserved type"))?;
        let is_senders = match packet_type {
            Publish | PubAck | PubRec | PubRel | PubComp | Auth => true,
            Connect | Subscribe | Unsubscribe | PingReq => self.sender == MqttSender::Client,
            ConnAck | SubAck | UnsubAck | PingResp => self.sender == MqttSender::Server,
            Disconnect => {
                self.sender == MqttSender::Client || self.version == Some(MqttVersion::V5)
            }
        };
        require(
            is_senders,
            protocol_error("a packet has a type that only its receiver may send"),
        )?;
        // [MQTT-3.1.0-1, MQTT-3.1.0-2]
        match (self.version, packet_type) {
            (Some(_), Connect) => return Err(protocol_error("a second CONNECT")),
            (Some(_), _) | (None, Connect) => {}
            (None, _) => return Err(protocol_error("the first packet is not CONNECT")),
        }
        // 3.1 ignores unused flags, and repeats PUBREL, SUBSCRIBE and UNSUBSCRIBE with DUP.
        let has_free_flags = packet_type == Publish || self.version == Some(MqttVersion::V31);
        require(
            has_free_flags || first_byte == packet_type.first_byte(),
            malformed("a packet has reserved flags"),
        )?;
        Ok(packet_type)
    }
}

/// The protocol level of a possibly incomplete CONNECT with one of MQTT's names.
fn level_of_connect(input: &[u8]) -> Option<u8> {
    let rest = input.strip_prefix(&[MqttPacketType::Connect.first_byte()])?;
    let (_, length_bytes) = read_length(rest).ok()??;
    let mut reader = MqttReader(rest.get(length_bytes..)?);
    let name = reader.binary().ok()?;
    let is_known = MqttVersion::ALL.iter().any(|it| it.protocol_name() == name);
    let level = reader.byte().ok()? & !flag::BRIDGE;
    is_known.then_some(level)
}

/// What follows the fixed header.
struct PacketBody<'a> {
    reader: MqttReader<'a>,
    version: MqttVersion,
    sender: MqttSender,
}

impl<'a> PacketBody<'a> {
    fn packet(&mut self, header: &FixedHeader) -> Result<MqttPacket<'a>, MqttMalformed> {
        let kind = header.packet_type;
        let packet = match kind {
            MqttPacketType::Connect => MqttPacket::Connect(self.connect()?),
            MqttPacketType::ConnAck => MqttPacket::ConnAck(self.conn_ack()?),
            MqttPacketType::Publish => MqttPacket::Publish(self.publish(header.first_byte)?),
            MqttPacketType::PubAck => MqttPacket::PubAck(self.ack(kind)?),
            MqttPacketType::PubRec => MqttPacket::PubRec(self.ack(kind)?),
            MqttPacketType::PubRel => MqttPacket::PubRel(self.ack(kind)?),
            MqttPacketType::PubComp => MqttPacket::PubComp(self.ack(kind)?),
            MqttPacketType::Subscribe => MqttPacket::Subscribe(MqttSubscribe {
                id: self.id()?,
                properties: self.properties(PropertyOwner::Subscribe)?,
                filters: MqttSubscriptions::check(self.reader.rest(), self.version)?,
            }),
            MqttPacketType::SubAck => MqttPacket::SubAck(self.sub_ack(kind)?),
            MqttPacketType::Unsubscribe => MqttPacket::Unsubscribe(MqttUnsubscribe {
                id: self.id()?,
                properties: self.properties(PropertyOwner::Unsubscribe)?,
                filters: MqttFilters::check(self.reader.rest())?,
            }),
            MqttPacketType::UnsubAck => MqttPacket::UnsubAck(self.sub_ack(kind)?),
            MqttPacketType::PingReq => MqttPacket::PingReq,
            MqttPacketType::PingResp => MqttPacket::PingResp,
            MqttPacketType::Disconnect => {
                MqttPacket::Disconnect(self.notice(kind, PropertyOwner::Disconnect)?)
            }
            MqttPacketType::Auth => MqttPacket::Auth(self.auth()?),
        };
        require(
            self.is_read(),
            malformed("a packet has bytes after its last field"),
        )?;
        Ok(packet)
    }

    fn is_read(&self) -> bool {
        self.reader.0.is_empty()
    }

    /// \[MQTT-2.2.1-3, MQTT-2.2.1-4\]
    #[inline]
    fn id(&mut self) -> Result<u16, MqttMalformed> {
        let id = self.reader.short()?;
        require(id != 0, protocol_error("a packet identifier is 0")).map(|()| id)
    }

    #[inline]
    fn properties(&mut self, owner: PropertyOwner) -> Result<MqttProperties<'a>, MqttMalformed> {
        match self.version {
            MqttVersion::V31 | MqttVersion::V311 => Ok(MqttProperties::EMPTY),
            MqttVersion::V5 => MqttProperties::read(&mut self.reader, owner, self.sender),
        }
    }

    #[inline]
    fn publish(&mut self, flags: u8) -> Result<MqttPublish<'a>, MqttMalformed> {
        // [MQTT-3.3.1-4, MQTT-3.3.1-2]
        let qos = Qos::of((flags & flag::QOS) >> 1).ok_or(malformed("a PUBLISH has QoS 3"))?;
        let dup = flags & flag::DUP != 0;
        require(
            !dup || qos > Qos::AtMostOnce,
            malformed("a PUBLISH at QoS 0 has DUP"),
        )?;
        let topic = self.reader.text()?;
        let id = if qos > Qos::AtMostOnce { self.id()? } else { 0 };
        let properties = self.properties(PropertyOwner::Publish)?;
        match topic {
            "" => require(
                properties.topic_alias().is_some(),
                protocol_error("a PUBLISH has neither a topic nor an alias"),
            )?,
            _ => check_topic(topic)?,
        }
        Ok(MqttPublish {
            topic,
            payload: self.reader.rest(),
            qos,
            retain: flags & flag::RETAIN != 0,
            dup,
            id,
            properties,
        })
    }

    fn connect(&mut self) -> Result<MqttConnect<'a>, MqttMalformed> {
        let (name, level) = (self.reader.binary()?, self.reader.byte()?);
        let is_bridge = level & flag::BRIDGE != 0;
        let is_named = |version: &MqttVersion| {
            let may_be_bridge = *version < MqttVersion::V5;
            version.protocol_name() == name
                && version.level() == level & !flag::BRIDGE
                && (may_be_bridge || !is_bridge)
        };
        // [MQTT-3.1.2-1, MQTT-3.1.2-2]
        self.version = MqttVersion::ALL
            .into_iter()
            .find(is_named)
            .ok_or(MqttMalformed {
                reason: MqttReason::UNSUPPORTED_PROTOCOL_VERSION,
                what: "the protocol is not MQTT 3.1, 3.1.1 or 5",
            })?;
        let flags = self.reader.byte()?;
        self.check_connect_flags(flags)?;
        let keep_alive_s = self.reader.short()?;
        let properties = self.properties(PropertyOwner::Connect)?;
        require(
            properties.authentication_data().is_none()
                || properties.authentication_method().is_some(),
            protocol_error("a CONNECT has authentication data without a method"),
        )?;
        let client_id = self.reader.text()?;
        let will = (flags & flag::WILL != 0)
            .then(|| self.will(flags))
            .transpose()?;
        let user = self
            .has_credential(flags & flag::USER)
            .then(|| self.reader.text())
            .transpose()?;
        let password = self
            .has_credential(flags & flag::PASSWORD)
            .then(|| self.reader.binary())
            .transpose()?;
        Ok(MqttConnect {
            version: self.version,
            is_bridge,
            clean_start: flags & flag::CLEAN_START != 0,
            keep_alive_s,
            client_id,
            will,
            user,
            password,
            properties,
        })
    }

    /// In 3.1, the packet may end before the user name or password that its flags announce.
    fn has_credential(&self, bit: u8) -> bool {
        bit != 0 && !(self.version == MqttVersion::V31 && self.is_read())
    }

    fn check_connect_flags(&self, flags: u8) -> Result<(), MqttMalformed> {
        let has = |bits: u8| flags & bits != 0;
        if self.version > MqttVersion::V31 {
            // [MQTT-3.1.2-3, MQTT-3.1.2-11, MQTT-3.1.2-13]
            require(
                !has(flag::RESERVED),
                malformed("a CONNECT has the reserved flag"),
            )?;
            require(
                has(flag::WILL) || !has(flag::WILL_QOS | flag::WILL_RETAIN),
                malformed("a CONNECT without a will has a will's QoS or retain flag"),
            )?;
        }
        require(
            self.version == MqttVersion::V5 || has(flag::USER) || !has(flag::PASSWORD),
            malformed("a CONNECT has a password without a user name"),
        )
    }

    fn will(&mut self, flags: u8) -> Result<MqttWill<'a>, MqttMalformed> {
        // [MQTT-3.1.2-12]
        let qos = Qos::of((flags & flag::WILL_QOS) >> 3).ok_or(malformed("a will has QoS 3"))?;
        let properties = self.properties(PropertyOwner::Will)?;
        let topic = self.reader.text()?;
        check_topic(topic).map_err(|error| MqttMalformed {
            reason: MqttReason::TOPIC_NAME_INVALID,
            ..error
        })?;
        Ok(MqttWill {
            topic,
            payload: self.reader.binary()?,
            qos,
            retain: flags & flag::WILL_RETAIN != 0,
            properties,
        })
    }

    fn conn_ack(&mut self) -> Result<MqttConnAck<'a>, MqttMalformed> {
        let (flags, code) = (self.reader.byte()?, self.reader.byte()?);
        let flags = if self.version == MqttVersion::V31 {
            0
        } else {
            flags
        };
        // [MQTT-3.2.2-1]
        require(flags <= 1, malformed("a CONNACK has reserved flags"))?;
        // A server without MQTT 5 refuses it in the format of 3.x.
        let is_refused_version = code == 1 && self.is_read();
        let (reason, properties) = match self.version {
            MqttVersion::V5 if !is_refused_version => (
                checked_reason(code, MqttPacketType::ConnAck)?,
                self.properties(PropertyOwner::ConnAck)?,
            ),
            _ => (
                MqttReason::of_return_code(code).ok_or(INVALID_REASON)?,
                MqttProperties::EMPTY,
            ),
        };
        // [MQTT-3.2.2-6]
        require(
            flags == 0 || !reason.is_error(),
            protocol_error("a refusal has a session present"),
        )?;
        Ok(MqttConnAck {
            session_present: flags == 1,
            reason,
            properties,
        })
    }

    fn ack(&mut self, kind: MqttPacketType) -> Result<MqttAck<'a>, MqttMalformed> {
        let id = self.id()?;
        let MqttNotice { reason, properties } = self.notice(kind, PropertyOwner::Ack)?;
        Ok(MqttAck {
            id,
            reason,
            properties,
        })
    }

    /// A reason and properties. The packet may end before either.
    fn notice(
        &mut self,
        kind: MqttPacketType,
        owner: PropertyOwner,
    ) -> Result<MqttNotice<'a>, MqttMalformed> {
        let mut notice = MqttNotice::new(MqttReason::SUCCESS);
        if self.version == MqttVersion::V5 && !self.is_read() {
            notice.reason = checked_reason(self.reader.byte()?, kind)?;
            if !self.is_read() {
                notice.properties = self.properties(owner)?;
            }
        }
        Ok(notice)
    }

    fn auth(&mut self) -> Result<MqttNotice<'a>, MqttMalformed> {
        let is_empty = self.is_read();
        let auth = self.notice(MqttPacketType::Auth, PropertyOwner::Auth)?;
        require(
            is_empty || auth.properties.authentication_method().is_some(),
            protocol_error("an AUTH has no authentication method"),
        )?;
        Ok(auth)
    }

    fn sub_ack(&mut self, kind: MqttPacketType) -> Result<MqttSubAck<'a>, MqttMalformed> {
        let mut answer = MqttSubAck {
            id: self.id()?,
            properties: self.properties(PropertyOwner::Ack)?,
            reasons: &[],
        };
        if self.version == MqttVersion::V5 || kind == MqttPacketType::SubAck {
            answer.reasons = self.reader.rest();
            require(
                !answer.reasons.is_empty(),
                protocol_error("an answer to filters has no reason code"),
            )?;
        }
        for code in answer.reasons {
            checked_reason(*code, kind)?;
            require(
                self.version == MqttVersion::V5 || *code <= 0x80,
                INVALID_REASON,
            )?;
        }
        Ok(answer)
    }
}

const INVALID_REASON: MqttMalformed =
    protocol_error("a packet has a reason code that its type does not have");

fn checked_reason(code: u8, packet: MqttPacketType) -> Result<MqttReason, MqttMalformed> {
    require(MqttReason(code).is_valid_in(packet), INVALID_REASON).map(|()| MqttReason(code))
}
