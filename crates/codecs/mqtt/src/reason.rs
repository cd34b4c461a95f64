//! Reason codes, and the error of the decoder.

use std::fmt;

use crate::packet::MqttPacketType;

/// A reason code of MQTT 5. The codec translates it for the CONNACK and SUBACK of 3.x.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct MqttReason(pub u8);

macro_rules! reasons {
    ($($name:ident = $code:literal in $($packet:ident)|+,)*) => {
        impl MqttReason {
            $(pub const $name: MqttReason = MqttReason($code);)*

            fn constant_name(self) -> &'static str {
                match self.0 {
                    $($code => stringify!($name),)*
                    _ => "UNKNOWN",
                }
            }

            pub(crate) fn is_valid_in(self, packet: MqttPacketType) -> bool {
                match self.0 {
                    $($code => matches!(packet, $(MqttPacketType::$packet)|+),)*
                    _ => false,
                }
            }
        }
    };
}

reasons! {
    SUCCESS = 0x00 in ConnAck | PubAck | PubRec | PubRel | PubComp | SubAck | UnsubAck | Disconnect | Auth,
    GRANTED_QOS_1 = 0x01 in SubAck,
    GRANTED_QOS_2 = 0x02 in SubAck,
    DISCONNECT_WITH_WILL = 0x04 in Disconnect,
    NO_MATCHING_SUBSCRIBERS = 0x10 in PubAck | PubRec,
    NO_SUBSCRIPTION_EXISTED = 0x11 in UnsubAck,
    CONTINUE_AUTHENTICATION = 0x18 in Auth,
    REAUTHENTICATE = 0x19 in Auth,
    UNSPECIFIED_ERROR = 0x80 in ConnAck | PubAck | PubRec | SubAck | UnsubAck | Disconnect,
    MALFORMED_PACKET = 0x81 in ConnAck | Disconnect,
    PROTOCOL_ERROR = 0x82 in ConnAck | Disconnect,
    IMPLEMENTATION_SPECIFIC_ERROR = 0x83 in ConnAck | PubAck | PubRec | SubAck | UnsubAck | Disconnect,
    UNSUPPORTED_PROTOCOL_VERSION = 0x84 in ConnAck,
    CLIENT_IDENTIFIER_NOT_VALID = 0x85 in ConnAck,
    BAD_USER_NAME_OR_PASSWORD = 0x86 in ConnAck,
    NOT_AUTHORIZED = 0x87 in ConnAck | PubAck | PubRec | SubAck | UnsubAck | Disconnect,
    SERVER_UNAVAILABLE = 0x88 in ConnAck,
    SERVER_BUSY = 0x89 in ConnAck | Disconnect,
    BANNED = 0x8A in ConnAck,
    SERVER_SHUTTING_DOWN = 0x8B in Disconnect,
    BAD_AUTHENTICATION_METHOD = 0x8C in ConnAck | Disconnect,
    KEEP_ALIVE_TIMEOUT = 0x8D in Disconnect,
    SESSION_TAKEN_OVER = 0x8E in Disconnect,
    TOPIC_FILTER_INVALID = 0x8F in SubAck | UnsubAck | Disconnect,
    TOPIC_NAME_INVALID = 0x90 in ConnAck | PubAck | PubRec | Disconnect,
    PACKET_IDENTIFIER_IN_USE = 0x91 in PubAck | PubRec | SubAck | UnsubAck,
    PACKET_IDENTIFIER_NOT_FOUND = 0x92 in PubRel | PubComp,
    RECEIVE_MAXIMUM_EXCEEDED = 0x93 in Disconnect,
    TOPIC_ALIAS_INVALID = 0x94 in Disconnect,
    PACKET_TOO_LARGE = 0x95 in ConnAck | Disconnect,
    MESSAGE_RATE_TOO_HIGH = 0x96 in Disconnect,
    QUOTA_EXCEEDED = 0x97 in ConnAck | PubAck | PubRec | SubAck | Disconnect,
    ADMINISTRATIVE_ACTION = 0x98 in Disconnect,
    PAYLOAD_FORMAT_INVALID = 0x99 in ConnAck | PubAck | PubRec | Disconnect,
    RETAIN_NOT_SUPPORTED = 0x9A in ConnAck | Disconnect,
    QOS_NOT_SUPPORTED = 0x9B in ConnAck | Disconnect,
    USE_ANOTHER_SERVER = 0x9C in ConnAck | Disconnect,
    SERVER_MOVED = 0x9D in ConnAck | Disconnect,
    SHARED_SUBSCRIPTIONS_NOT_SUPPORTED = 0x9E in SubAck | Disconnect,
    CONNECTION_RATE_EXCEEDED = 0x9F in ConnAck | Disconnect,
    MAXIMUM_CONNECT_TIME = 0xA0 in Disconnect,
    SUBSCRIPTION_IDENTIFIERS_NOT_SUPPORTED = 0xA1 in SubAck | Disconnect,
    WILDCARD_SUBSCRIPTIONS_NOT_SUPPORTED = 0xA2 in SubAck | Disconnect,
}

/// The meanings of the return codes in a CONNACK of 3.x, by their numbers.
const RETURN_CODES: [MqttReason; 6] = [
    MqttReason::SUCCESS,
    MqttReason::UNSUPPORTED_PROTOCOL_VERSION,
    MqttReason::CLIENT_IDENTIFIER_NOT_VALID,
    MqttReason::SERVER_UNAVAILABLE,
    MqttReason::BAD_USER_NAME_OR_PASSWORD,
    MqttReason::NOT_AUTHORIZED,
];

impl MqttReason {
    pub const fn granted(qos: crate::Qos) -> MqttReason {
        MqttReason(qos.number())
    }

    pub const fn is_error(self) -> bool {
        self.0 >= 0x80
    }

    pub(crate) fn of_return_code(code: u8) -> Option<MqttReason> {
        RETURN_CODES.get(usize::from(code)).copied()
    }

    /// The closest return code of 3.x.
    pub(crate) fn return_code(self) -> u8 {
        match RETURN_CODES.iter().position(|known| *known == self) {
            Some(code) => code as u8,
            None if matches!(self, Self::BANNED | Self::BAD_AUTHENTICATION_METHOD) => 5,
            None => 3,
        }
    }
}

impl fmt::Display for MqttReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.constant_name().to_lowercase().replace('_', " ");
        write!(f, "{name} (0x{:02X})", self.0)
    }
}

/// Why a packet ends its connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MqttMalformed {
    pub reason: MqttReason,
    pub what: &'static str,
}

impl fmt::Display for MqttMalformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.what)
    }
}

impl std::error::Error for MqttMalformed {}

pub(crate) const fn malformed(what: &'static str) -> MqttMalformed {
    let reason = MqttReason::MALFORMED_PACKET;
    MqttMalformed { reason, what }
}

pub(crate) const fn protocol_error(what: &'static str) -> MqttMalformed {
    let reason = MqttReason::PROTOCOL_ERROR;
    MqttMalformed { reason, what }
}

#[inline]
pub(crate) fn require(holds: bool, otherwise: MqttMalformed) -> Result<(), MqttMalformed> {
    if holds { Ok(()) } else { Err(otherwise) }
}
