//! Recognises clients that connect to the wrong port, by their first bytes. Without a log line the
//! operator would see connections that end for no reason.

use gateway::frontend::{Peer, Protocol};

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
pub(crate) fn explain(bytes: &[u8], peer: &Peer) -> Option<String> {
    let port = format!("the {} port", peer.protocol.name());
    let spoken = match bytes {
        // TLS record of type handshake. The major version is always 3.
        [0x16, 3, ..] => return Some(format!("it speaks TLS, and {port} is plain")),
        // Protocol id, major, minor, revision. Id 0 is AMQP, 3 is AMQP with SASL.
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
        _ if peer.protocol != Protocol::Stomp && STOMP.iter().any(|it| bytes.starts_with(it)) => {
            "STOMP"
        }
        _ if HTTP.iter().any(|start| bytes.starts_with(start)) => "HTTP",
        _ => return None,
    };
    Some(format!("it speaks {spoken} to {port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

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
                Protocol::Amqp,
                Some("it speaks AMQP 1.0 to the AMQP port"),
            ),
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
