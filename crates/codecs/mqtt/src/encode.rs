//! Writes packets in their shortest form.

use std::iter::empty;

use crate::fields::{length_size, put_binary, put_length, put_short, put_text, text_size};
use crate::packet::*;
use crate::properties::{MqttProperties, MqttProperty};
use crate::reason::MqttReason;

impl MqttPacket<'_> {
    /// Appends the packet. 3.x gets no properties, and reasons only in CONNACK and SUBACK. CONNECT has its own version.
    pub fn encode(&self, version: MqttVersion, out: &mut Vec<u8>) {
        if let MqttPacket::Publish(publish) = self {
            publish.write_head(version, empty(), out);
            out.extend_from_slice(publish.payload);
            return;
        }
        out.extend_from_slice(&[self.packet_type().first_byte(), 0]);
        let start = out.len();
        self.write_body(version, out);
        match out.len() - start {
            short @ ..0x80 => out[start - 1] = short as u8,
            long => {
                let end = out.len();
                put_length(long, out);
                let added = out.len() - end;
                out[start..].rotate_right(added);
                out.remove(start - 1);
            }
        }
    }

    /// Appends the packet unless it exceeds the receiver's Maximum Packet Size \[MQTT-3.1.2-24\]. An answer that is too
    /// large first loses its Reason String and its user properties \[MQTT-3.2.2-19, MQTT-3.2.2-20\].
    pub fn encode_within(&self, version: MqttVersion, bytes_max: u32, out: &mut Vec<u8>) -> bool {
        let mut append = |packet: &MqttPacket<'_>| {
            let start = out.len();
            packet.encode(version, out);
            let fits = out.len() - start <= bytes_max as usize;
            if !fits {
                out.truncate(start);
            }
            fits
        };
        if append(self) {
            return true;
        }
        let (mut buffer, mut shorter) = (Vec::new(), *self);
        let properties = match &mut shorter {
            MqttPacket::ConnAck(MqttConnAck { properties, .. })
            | MqttPacket::PubAck(MqttAck { properties, .. })
            | MqttPacket::PubRec(MqttAck { properties, .. })
            | MqttPacket::PubRel(MqttAck { properties, .. })
            | MqttPacket::PubComp(MqttAck { properties, .. })
            | MqttPacket::SubAck(MqttSubAck { properties, .. })
            | MqttPacket::UnsubAck(MqttSubAck { properties, .. })
            | MqttPacket::Disconnect(MqttNotice { properties, .. })
            | MqttPacket::Auth(MqttNotice { properties, .. }) => properties,
            MqttPacket::Connect(_)
            | MqttPacket::Publish(_)
            | MqttPacket::Subscribe(_)
            | MqttPacket::Unsubscribe(_)
            | MqttPacket::PingReq
            | MqttPacket::PingResp => return false,
        };
        let is_needed = |it: &MqttProperty<'_>| {
            !matches!(it, MqttProperty::ReasonString(_) | MqttProperty::User(..))
        };
        *properties = MqttProperties::write(properties.iter().filter(is_needed), &mut buffer);
        append(&shorter)
    }

    fn write_body(&self, version: MqttVersion, out: &mut Vec<u8>) {
        let is_v5 = version == MqttVersion::V5;
        match self {
            MqttPacket::Connect(connect) => write_connect(connect, out),
            MqttPacket::ConnAck(answer) => {
                out.push(u8::from(
                    answer.session_present && version > MqttVersion::V31,
                ));
                out.push(if is_v5 {
                    answer.reason.0
                } else {
                    answer.reason.return_code()
                });
                put_properties(answer.properties, version, out);
            }
            MqttPacket::PubAck(ack)
            | MqttPacket::PubRec(ack)
            | MqttPacket::PubRel(ack)
            | MqttPacket::PubComp(ack) => {
                put_short(ack.id, out);
                put_notice(ack.reason, ack.properties, version, out);
            }
            MqttPacket::Subscribe(subscribe) => {
                put_short(subscribe.id, out);
                put_properties(subscribe.properties, version, out);
                for (filter, options) in subscribe.filters {
                    put_text(filter, out);
                    out.push(if is_v5 {
                        options.to_byte()
                    } else {
                        options.qos.number()
                    });
                }
            }
            MqttPacket::Unsubscribe(unsubscribe) => {
                put_short(unsubscribe.id, out);
                put_properties(unsubscribe.properties, version, out);
                unsubscribe.filters.for_each(|filter| put_text(filter, out));
            }
            MqttPacket::SubAck(answer) | MqttPacket::UnsubAck(answer) if is_v5 => {
                put_short(answer.id, out);
                put_properties(answer.properties, version, out);
                out.extend_from_slice(answer.reasons);
            }
            MqttPacket::SubAck(answer) => {
                put_short(answer.id, out);
                let failure = MqttReason::UNSPECIFIED_ERROR.0;
                out.extend(answer.reasons.iter().map(|code| failure.min(*code)));
            }
            MqttPacket::UnsubAck(answer) => put_short(answer.id, out),
            MqttPacket::Disconnect(notice) | MqttPacket::Auth(notice) => {
                put_notice(notice.reason, notice.properties, version, out);
            }
            MqttPacket::Publish(_) | MqttPacket::PingReq | MqttPacket::PingResp => {}
        }
    }
}

impl MqttPublish<'_> {
    /// The length of the whole packet, with `added` properties beside its own.
    #[inline]
    pub fn size<'p>(
        &self,
        version: MqttVersion,
        added: impl Iterator<Item = MqttProperty<'p>>,
    ) -> usize {
        let (remaining, _) = self.lengths(version, added);
        1 + length_size(remaining) + remaining
    }

    /// Appends all that precedes the payload. The caller has checked the [size](Self::size).
    #[inline]
    pub fn write_head<'p>(
        &self,
        version: MqttVersion,
        added: impl Iterator<Item = MqttProperty<'p>> + Clone,
        out: &mut Vec<u8>,
    ) {
        let (remaining, properties) = self.lengths(version, added.clone());
        let has_id = self.qos > Qos::AtMostOnce;
        out.push(
            MqttPacketType::Publish.first_byte()
                | (u8::from(self.dup && has_id) * flag::DUP)
                | (self.qos.number() << 1)
                | (u8::from(self.retain) * flag::RETAIN),
        );
        put_length(remaining, out);
        put_text(self.topic, out);
        if has_id {
            put_short(self.id, out);
        }
        if let Some(length) = properties {
            put_length(length, out);
            out.extend_from_slice(self.properties.bytes());
            added.for_each(|property| property.encode(out));
        }
    }

    /// The remaining length, and in MQTT 5 that of the properties.
    #[inline]
    fn lengths<'p>(
        &self,
        version: MqttVersion,
        added: impl Iterator<Item = MqttProperty<'p>>,
    ) -> (usize, Option<usize>) {
        let properties = (version == MqttVersion::V5)
            .then(|| self.properties.bytes().len() + added.map(MqttProperty::size).sum::<usize>());
        let remaining = text_size(self.topic)
            + if self.qos > Qos::AtMostOnce { 2 } else { 0 }
            + properties.map_or(0, |length| length_size(length) + length)
            + self.payload.len();
        (remaining, properties)
    }
}

fn write_connect(connect: &MqttConnect<'_>, out: &mut Vec<u8>) {
    let version = connect.version;
    put_binary(version.protocol_name(), out);
    out.push(version.level() | (u8::from(connect.is_bridge) * flag::BRIDGE));
    let will_flags = connect.will.map_or(0, |will| {
        flag::WILL | (will.qos.number() << 3) | (u8::from(will.retain) * flag::WILL_RETAIN)
    });
    out.push(
        will_flags
            | (u8::from(connect.clean_start) * flag::CLEAN_START)
            | (u8::from(connect.user.is_some()) * flag::USER)
            | (u8::from(connect.password.is_some()) * flag::PASSWORD),
    );
    put_short(connect.keep_alive_s, out);
    put_properties(connect.properties, version, out);
    put_text(connect.client_id, out);
    if let Some(will) = &connect.will {
        put_properties(will.properties, version, out);
        put_text(will.topic, out);
        put_binary(will.payload, out);
    }
    if let Some(user) = connect.user {
        put_text(user, out);
    }
    if let Some(password) = connect.password {
        put_binary(password, out);
    }
}

fn put_properties(properties: MqttProperties<'_>, version: MqttVersion, out: &mut Vec<u8>) {
    if version == MqttVersion::V5 {
        put_length(properties.bytes().len(), out);
        out.extend_from_slice(properties.bytes());
    }
}

/// Omits empty properties, and then a reason of success.
fn put_notice(
    reason: MqttReason,
    properties: MqttProperties<'_>,
    version: MqttVersion,
    out: &mut Vec<u8>,
) {
    if version < MqttVersion::V5 || (reason == MqttReason::SUCCESS && properties.is_empty()) {
        return;
    }
    out.push(reason.0);
    if !properties.is_empty() {
        put_properties(properties, version, out);
    }
}
