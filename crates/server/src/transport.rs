//! How a listener's clients reach their front end, and which protocol a client's first bytes belong to.

use config::{ConfiguredDialect, ListenerName, ListenersConfig};
use gateway::frontend::{Protocol, StompDialect};

/// What a listener adds to the protocol of its clients. A relay passes it to the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClientTransport {
    pub opening: TransportOpening,
    pub dialect: StompDialect,
}

/// What the leader reads before a front end gets the connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TransportOpening {
    #[default]
    Nothing,
    /// The request to upgrade to WebSocket.
    WebSocket,
    /// Enough bytes to know the protocol.
    Detection,
    /// The preface of HTTP/2. Then the socket goes to the [translation](crate::grpc_clients).
    Grpc,
}

impl ClientTransport {
    pub(crate) fn of_listener(name: ListenerName, config: &ListenersConfig) -> ClientTransport {
        let configured = match config.stomp_dialect {
            ConfiguredDialect::Activemq => StompDialect::Activemq,
            ConfiguredDialect::Rabbitmq => StompDialect::Rabbitmq,
        };
        let (opening, dialect) = match name {
            ListenerName::Stomp | ListenerName::Stomps => (TransportOpening::Nothing, configured),
            ListenerName::StompWs | ListenerName::StompWss => {
                (TransportOpening::WebSocket, configured)
            }
            ListenerName::WebStomp | ListenerName::WebStompTls => {
                (TransportOpening::WebSocket, StompDialect::Rabbitmq)
            }
            ListenerName::Grpc => (TransportOpening::Grpc, StompDialect::default()),
            _ if config.detects_protocol(name) => (TransportOpening::Detection, configured),
            _ => return ClientTransport::default(),
        };
        ClientTransport { opening, dialect }
    }
}

/// What a client's first bytes say.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DetectedProtocol {
    Served(Protocol),
    /// With the protocol's own refusal, if it has one.
    Refused {
        reason: &'static str,
        answer: &'static [u8],
    },
    Incomplete,
}

/// The most bytes that [`detect`] needs.
pub const DETECTION_BYTES_MAX: usize = 16;

const UNKNOWN: DetectedProtocol = DetectedProtocol::Refused {
    reason: "it speaks neither OpenWire, STOMP nor AMQP 0-9-1",
    answer: b"",
};
/// The answer names the version that we have.
const AMQP_1: DetectedProtocol = DetectedProtocol::Refused {
    reason: "it speaks AMQP 1.0, and Troika has AMQP 0-9-1 only",
    answer: b"AMQP\x00\x00\x09\x01",
};
/// The answer is CONNACK with "unacceptable protocol version".
const MQTT: DetectedProtocol = DetectedProtocol::Refused {
    reason: "it speaks MQTT, which Troika does not have",
    answer: b"\x20\x02\x00\x01",
};

/// `?` is any byte. The first pattern that can still match decides.
const BEGINNINGS: [(&[u8], DetectedProtocol); 10] = [
    (b"AMQP?\x01\x00\x00", AMQP_1),
    (b"AMQP", DetectedProtocol::Served(Protocol::Amqp)),
    (b"CONNECT", DetectedProtocol::Served(Protocol::Stomp)),
    (b"STOMP", DetectedProtocol::Served(Protocol::Stomp)),
    // The end of a line may precede a frame.
    (b"\n", DetectedProtocol::Served(Protocol::Stomp)),
    (b"\r\n", DetectedProtocol::Served(Protocol::Stomp)),
    // CONNECT, with a length of one or two bytes. Version 3.1 calls itself MQIsdp.
    (b"\x10?\x00?MQ", MQTT),
    (b"\x10??\x00?MQ", MQTT),
    (
        b"\x00???\x01ActiveMQ",
        DetectedProtocol::Served(Protocol::Openwire),
    ),
    (
        b"\x16\x03",
        DetectedProtocol::Refused {
            reason: "it speaks TLS, and this port is plain",
            answer: b"",
        },
    ),
];

pub fn detect(bytes: &[u8]) -> DetectedProtocol {
    let agrees = |pattern: &[u8]| {
        let mut pairs = pattern.iter().zip(bytes);
        pairs.all(|(wanted, byte)| *wanted == b'?' || wanted == byte)
    };
    match BEGINNINGS.iter().find(|(pattern, _)| agrees(pattern)) {
        Some((pattern, _)) if bytes.len() < pattern.len() => DetectedProtocol::Incomplete,
        Some((_, found)) => *found,
        None => UNKNOWN,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_does_not_depend_on_where_the_bytes_are_cut() {
        let served = DetectedProtocol::Served;
        for (bytes, expected) in [
            (&b"AMQP\x00\x00\x09\x01"[..], served(Protocol::Amqp)),
            (b"AMQP\x01\x01\x08\x00", served(Protocol::Amqp)),
            (b"AMQP\x00\x01\x00\x00", AMQP_1),
            (b"AMQP\x03\x01\x00\x00", AMQP_1),
            (b"CONNECT\r\n\r\n\0", served(Protocol::Stomp)),
            (b"\nSTOMP\n", served(Protocol::Stomp)),
            (b"\0\0\x01\x4a\x01ActiveMQ\0\0", served(Protocol::Openwire)),
            (b"\x10\x0c\x00\x04MQTT\x04\x02", MQTT),
            (b"\x10\x90\x01\x00\x06MQIsdp", MQTT),
            (b"GET / HTTP/1.1", UNKNOWN),
            (b"\0\0\0\x60\0\0\0\x5c{", UNKNOWN),
        ] {
            let mut answers = (0..=bytes.len()).map(|end| detect(&bytes[..end]));
            let first = answers.find(|found| *found != DetectedProtocol::Incomplete);
            assert_eq!(first, Some(expected), "{bytes:?}");
            assert!(answers.all(|found| found == expected), "{bytes:?}");
        }
        assert!(
            BEGINNINGS
                .iter()
                .all(|it| it.0.len() <= DETECTION_BYTES_MAX)
        );
    }
}
