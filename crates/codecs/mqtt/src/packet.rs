//! The fifteen packets. Their fields borrow from the input.

use crate::properties::MqttProperties;
use crate::reason::MqttReason;
use crate::subscription::{MqttFilters, MqttSubscriptions};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum MqttVersion {
    V31,
    V311,
    V5,
}

impl MqttVersion {
    pub const ALL: [MqttVersion; 3] = [MqttVersion::V31, MqttVersion::V311, MqttVersion::V5];

    /// The number in CONNECT.
    pub const fn level(self) -> u8 {
        self as u8 + 3
    }

    pub const fn name(self) -> &'static str {
        match self {
            MqttVersion::V31 => "3.1",
            MqttVersion::V311 => "3.1.1",
            MqttVersion::V5 => "5.0",
        }
    }

    pub(crate) const fn protocol_name(self) -> &'static [u8] {
        match self {
            MqttVersion::V31 => b"MQIsdp",
            MqttVersion::V311 | MqttVersion::V5 => b"MQTT",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum Qos {
    #[default]
    AtMostOnce,
    AtLeastOnce,
    ExactlyOnce,
}

impl Qos {
    #[inline]
    pub const fn of(number: u8) -> Option<Qos> {
        match number {
            0 => Some(Qos::AtMostOnce),
            1 => Some(Qos::AtLeastOnce),
            2 => Some(Qos::ExactlyOnce),
            _ => None,
        }
    }

    #[inline]
    pub const fn number(self) -> u8 {
        self as u8
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MqttPacket<'a> {
    Connect(MqttConnect<'a>),
    ConnAck(MqttConnAck<'a>),
    Publish(MqttPublish<'a>),
    PubAck(MqttAck<'a>),
    PubRec(MqttAck<'a>),
    PubRel(MqttAck<'a>),
    PubComp(MqttAck<'a>),
    Subscribe(MqttSubscribe<'a>),
    SubAck(MqttSubAck<'a>),
    Unsubscribe(MqttUnsubscribe<'a>),
    UnsubAck(MqttSubAck<'a>),
    PingReq,
    PingResp,
    Disconnect(MqttNotice<'a>),
    Auth(MqttNotice<'a>),
}

macro_rules! packet_types {
    ($($name:ident = $number:literal $shown:literal,)*) => {
        /// The upper half of a packet's first byte.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub(crate) enum MqttPacketType {
            $($name = $number,)*
        }

        impl MqttPacketType {
            #[inline]
            pub fn of(first_byte: u8) -> Option<Self> {
                match first_byte >> 4 {
                    $($number => Some(Self::$name),)*
                    _ => None,
                }
            }
        }

        impl MqttPacket<'_> {
            pub(crate) fn packet_type(&self) -> MqttPacketType {
                match self {
                    $(Self::$name { .. } => MqttPacketType::$name,)*
                }
            }

            /// As the specifications write it.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$name { .. } => $shown,)*
                }
            }
        }
    };
}

packet_types! {
    Connect = 1 "CONNECT",
    ConnAck = 2 "CONNACK",
    Publish = 3 "PUBLISH",
    PubAck = 4 "PUBACK",
    PubRec = 5 "PUBREC",
    PubRel = 6 "PUBREL",
    PubComp = 7 "PUBCOMP",
    Subscribe = 8 "SUBSCRIBE",
    SubAck = 9 "SUBACK",
    Unsubscribe = 10 "UNSUBSCRIBE",
    UnsubAck = 11 "UNSUBACK",
    PingReq = 12 "PINGREQ",
    PingResp = 13 "PINGRESP",
    Disconnect = 14 "DISCONNECT",
    Auth = 15 "AUTH",
}

impl MqttPacketType {
    /// The first byte. Only PUBLISH has other flags \[MQTT-2.1.3-1\].
    #[inline]
    pub fn first_byte(self) -> u8 {
        let is_acknowledged = matches!(self, Self::PubRel | Self::Subscribe | Self::Unsubscribe);
        ((self as u8) << 4) | (u8::from(is_acknowledged) << 1)
    }
}

/// The flags of CONNECT and of PUBLISH.
pub(crate) mod flag {
    pub const RESERVED: u8 = 0x01;
    pub const CLEAN_START: u8 = 0x02;
    pub const WILL: u8 = 0x04;
    pub const WILL_QOS: u8 = 0x18;
    pub const WILL_RETAIN: u8 = 0x20;
    pub const PASSWORD: u8 = 0x40;
    pub const USER: u8 = 0x80;

    /// In the protocol level.
    pub const BRIDGE: u8 = 0x80;

    pub const RETAIN: u8 = 0x01;
    pub const QOS: u8 = 0x06;
    pub const DUP: u8 = 0x08;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttConnect<'a> {
    pub version: MqttVersion,
    /// Mosquitto's bridges set the top bit of the protocol level in 3.x. They expect no-local and retain-as-published.
    pub is_bridge: bool,
    /// In 3.x, Clean Session.
    pub clean_start: bool,
    pub keep_alive_s: u16,
    pub client_id: &'a str,
    pub will: Option<MqttWill<'a>>,
    pub user: Option<&'a str>,
    pub password: Option<&'a [u8]>,
    pub properties: MqttProperties<'a>,
}

impl<'a> MqttConnect<'a> {
    /// A clean start without keep-alive, will or credentials.
    pub fn new(version: MqttVersion, client_id: &'a str) -> Self {
        MqttConnect {
            version,
            is_bridge: false,
            clean_start: true,
            keep_alive_s: 0,
            client_id,
            will: None,
            user: None,
            password: None,
            properties: MqttProperties::EMPTY,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttWill<'a> {
    pub topic: &'a str,
    pub payload: &'a [u8],
    pub qos: Qos,
    pub retain: bool,
    pub properties: MqttProperties<'a>,
}

impl<'a> MqttWill<'a> {
    /// The result has no identifier, and its properties may include the will's delay.
    pub fn as_publish(&self) -> MqttPublish<'a> {
        MqttPublish {
            qos: self.qos,
            retain: self.retain,
            properties: self.properties,
            ..MqttPublish::new(self.topic, self.payload)
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttConnAck<'a> {
    /// 3.1 has no such flag.
    pub session_present: bool,
    pub reason: MqttReason,
    pub properties: MqttProperties<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttPublish<'a> {
    /// Empty only with a topic alias.
    pub topic: &'a str,
    pub payload: &'a [u8],
    pub qos: Qos,
    pub retain: bool,
    pub dup: bool,
    /// 0 at QoS 0.
    pub id: u16,
    pub properties: MqttProperties<'a>,
}

impl<'a> MqttPublish<'a> {
    /// At QoS 0.
    #[inline]
    pub fn new(topic: &'a str, payload: &'a [u8]) -> Self {
        MqttPublish {
            topic,
            payload,
            qos: Qos::AtMostOnce,
            retain: false,
            dup: false,
            id: 0,
            properties: MqttProperties::EMPTY,
        }
    }
}

/// PUBACK, PUBREC, PUBREL or PUBCOMP.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttAck<'a> {
    pub id: u16,
    pub reason: MqttReason,
    pub properties: MqttProperties<'a>,
}

impl MqttAck<'_> {
    #[inline]
    pub fn new(id: u16) -> Self {
        Self::with_reason(id, MqttReason::SUCCESS)
    }

    #[inline]
    pub fn with_reason(id: u16, reason: MqttReason) -> Self {
        MqttAck {
            id,
            reason,
            properties: MqttProperties::EMPTY,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttSubscribe<'a> {
    pub id: u16,
    pub properties: MqttProperties<'a>,
    pub filters: MqttSubscriptions<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttUnsubscribe<'a> {
    pub id: u16,
    pub properties: MqttProperties<'a>,
    pub filters: MqttFilters<'a>,
}

/// SUBACK or UNSUBACK.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttSubAck<'a> {
    pub id: u16,
    pub properties: MqttProperties<'a>,
    /// The number of an [`MqttReason`] for each filter. An UNSUBACK of 3.x has none.
    pub reasons: &'a [u8],
}

/// DISCONNECT or AUTH.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttNotice<'a> {
    pub reason: MqttReason,
    pub properties: MqttProperties<'a>,
}

impl MqttNotice<'_> {
    pub fn new(reason: MqttReason) -> Self {
        MqttNotice {
            reason,
            properties: MqttProperties::EMPTY,
        }
    }
}
