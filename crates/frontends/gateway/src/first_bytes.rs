//! Recognises a protocol by a client's first bytes: at a port that serves several ([`detect`]), and for the log line
//! about a client at the wrong port ([`explain`]).

use crate::frontend::{Peer, Protocol};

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
    reason: "it speaks neither OpenWire, STOMP, AMQP nor MQTT",
    answer: b"",
};
const MQTT: DetectedProtocol = DetectedProtocol::Served(Protocol::Mqtt);

/// `?` is any byte. The first pattern that can still match decides.
const BEGINNINGS: [(&[u8], DetectedProtocol); 11] = [
    (
        b"AMQP?\x01\x00\x00",
        DetectedProtocol::Served(Protocol::Amqp10),
    ),
    (b"AMQP", DetectedProtocol::Served(Protocol::Amqp)),
    (b"CONNECT", DetectedProtocol::Served(Protocol::Stomp)),
    (b"STOMP", DetectedProtocol::Served(Protocol::Stomp)),
    // The end of a line may precede a frame.
    (b"\n", DetectedProtocol::Served(Protocol::Stomp)),
    (b"\r\n", DetectedProtocol::Served(Protocol::Stomp)),
    // CONNECT, with a length of one to three bytes. Version 3.1 calls itself MQIsdp.
    (b"\x10?\x00?MQ", MQTT),
    (b"\x10??\x00?MQ", MQTT),
    (b"\x10???\x00?MQ", MQTT),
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

/// Methods of HTTP, and the preface of HTTP/2, which gRPC clients send.
const HTTP: [&[u8]; 7] = [
    b"GET ",
    b"POST ",
    b"PUT ",
    b"HEAD ",
    b"DELETE ",
    b"OPTIONS ",
    b"PRI * HTTP/2",
];

/// The first lines of STOMP.
const STOMP: [&[u8]; 4] = [b"CONNECT\n", b"CONNECT\r\n", b"STOMP\n", b"STOMP\r\n"];

/// The reason why a peer with these first bytes is refused, if it is known.
pub fn explain(bytes: &[u8], peer: &Peer) -> Option<String> {
    let port = format!("the {} port", peer.protocol.name());
    let spoken = match bytes {
        // TLS record of type handshake. The major version is always 3.
        [0x16, 3, ..] => return Some(format!("it speaks TLS, and {port} is plain")),
        // Protocol id, major, minor, revision. Id 0 is AMQP, 3 is AMQP with SASL.
        [b'A', b'M', b'Q', b'P', 0 | 3, 1, 0, 0, ..] if peer.protocol == Protocol::Amqp10 => {
            return None;
        }
        [b'A', b'M', b'Q', b'P', 0 | 3, 1, 0, 0, ..] => "AMQP 1.0",
        [b'A', b'M', b'Q', b'P', ..] if peer.protocol != Protocol::Amqp => "AMQP",
        // The length and the type of the frame come first.
        [
            _,
            _,
            _,
            _,
            1,
            b'A',
            b'c',
            b't',
            b'i',
            b'v',
            b'e',
            b'M',
            b'Q',
            ..,
        ] if peer.protocol != Protocol::Openwire => "OpenWire",
        // The length, the key of PeerProperties, and its version.
        [0, 0, _, _, 0, 0x11, 0, 1, ..] if peer.protocol != Protocol::Stream => {
            "the stream protocol"
        }
        _ if peer.protocol != Protocol::Stomp && STOMP.iter().any(|it| bytes.starts_with(it)) => {
            "STOMP"
        }
        _ if peer.protocol != Protocol::Mqtt && detect(bytes) == MQTT => "MQTT",
        _ if HTTP.iter().any(|start| bytes.starts_with(start)) => "HTTP",
        _ => return None,
    };
    Some(format!("it speaks {spoken} to {port}"))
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
            (b"AMQP\x00\x01\x00\x00", served(Protocol::Amqp10)),
            (b"AMQP\x03\x01\x00\x00", served(Protocol::Amqp10)),
            (b"CONNECT\r\n\r\n\0", served(Protocol::Stomp)),
            (b"\nSTOMP\n", served(Protocol::Stomp)),
            (b"\0\0\x01\x4a\x01ActiveMQ\0\0", served(Protocol::Openwire)),
            (b"\x10\x0c\x00\x04MQTT\x04\x02", MQTT),
            (b"\x10\x90\x01\x00\x06MQIsdp", MQTT),
            (b"\x10\x90\x80\x01\x00\x04MQTT\x05", MQTT),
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

    #[test]
    fn a_client_at_the_wrong_port_is_recognised() {
        for (bytes, protocol, reason) in [
            (
                &b"\x16\x03\x01\x02\x00\x01\x00"[..],
                Protocol::Amqp,
                Some("it speaks TLS, and the AMQP port is plain"),
            ),
            (
                b"GET / HTTP/1.1\r\n",
                Protocol::Rocketmq,
                Some("it speaks HTTP to the RocketMQ port"),
            ),
            (
                b"AMQP\x03\x01\x00\x00",
                Protocol::Stomp,
                Some("it speaks AMQP 1.0 to the STOMP port"),
            ),
            (b"AMQP\x00\x01\x00\x00", Protocol::Amqp10, None),
            (
                b"AMQP\x00\x00\x09\x01",
                Protocol::Openwire,
                Some("it speaks AMQP to the OpenWire port"),
            ),
            (
                b"\x00\x00\x01\x4a\x01ActiveMQ\x00\x00\x00\x0c",
                Protocol::Amqp,
                Some("it speaks OpenWire to the AMQP port"),
            ),
            (b"AMQP\x00\x00\x09\x01", Protocol::Amqp, None),
            (b"\x00\x00\x01\x4a\x01ActiveMQ", Protocol::Openwire, None),
            (
                b"STOMP\nhost:a",
                Protocol::Openwire,
                Some("it speaks STOMP to the OpenWire port"),
            ),
            (
                b"\x10\x0c\x00\x04MQTT",
                Protocol::Amqp,
                Some("it speaks MQTT to the AMQP port"),
            ),
            (b"\x10\x0c\x00\x04MQTT", Protocol::Mqtt, None),
            (
                b"\0\0\0\x0c\0\x11\0\x01",
                Protocol::Amqp,
                Some("it speaks the stream protocol to the AMQP port"),
            ),
            (b"\0\0\0\x0c\0\x11\0\x01", Protocol::Stream, None),
            (b"", Protocol::Amqp, None),
        ] {
            let any = std::net::SocketAddr::from(([127, 0, 0, 1], 1));
            let peer = Peer {
                protocol,
                remote: any,
                local: any,
            };
            assert_eq!(explain(bytes, &peer).as_deref(), reason, "{bytes:?}");
        }
    }
}
