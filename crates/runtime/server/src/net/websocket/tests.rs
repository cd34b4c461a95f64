use store::Rng;

use super::handshake::{REQUEST_BYTES_MAX, UpgradeOutcome};
use super::*;

const STOMP: WebSocketBinding = WebSocketBinding {
    protocol: Protocol::Stomp,
    subprotocols: &["v12.stomp", "v10.stomp", "stomp"],
    has_text: true,
    frame_end_bytes: 0,
    frame_length: stomp::frame_length,
};
const AMQP: WebSocketBinding = WebSocketBinding {
    protocol: Protocol::Amqp10,
    subprotocols: &["amqp"],
    has_text: false,
    frame_end_bytes: 0,
    frame_length: |_| None,
};

fn upgrade(bytes: &[u8], trusted_origins: &[String]) -> UpgradeOutcome {
    handshake::upgrade(bytes, &[STOMP, AMQP], trusted_origins)
}

/// With the key of the example in RFC 6455.
fn request(headers: &str) -> String {
    format!(
        "GET /ws HTTP/1.1\r\nHost: broker\r\nUpgrade: WebSocket\r\nConnection: keep-alive, Upgrade\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n{headers}\r\n"
    )
}

fn masked(first: u8, payload: &[u8], mask: [u8; 4]) -> Vec<u8> {
    let mut out = Vec::new();
    write_frame(0, payload, &mut out);
    out.truncate(out.len() - payload.len());
    (out[0], out[1]) = (first, out[1] | MASKED);
    out.extend(mask);
    out.extend(payload.iter().zip(mask.iter().cycle()).map(|(a, b)| a ^ b));
    out
}

#[test]
fn a_request_is_accepted_or_told_why_not() {
    let offering = |names: &str| request(&format!("Sec-WebSocket-Protocol: {names}\r\n"));
    let plain = request("");
    for (request, expected) in [
        (
            plain.clone(),
            "Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n",
        ),
        (offering("v10.stomp, v12.stomp"), "Protocol: v12.stomp\r\n"),
        (offering("mqtt,stomp"), "Protocol: stomp\r\n"),
        (offering("binary, amqp"), "Protocol: amqp\r\n"),
        (offering("amqp, stomp"), "Protocol: stomp\r\n"),
        (offering("mqtt"), "the only subprotocols"),
        (plain.replace("13", "8"), "426 Upgrade Required"),
        (plain.replace("GET", "POST"), "426 Upgrade Required"),
        (plain.replace("dGhl", ""), "no valid Sec-WebSocket-Key"),
        ("GET / HTTP/1.1\r\n\r\n".into(), "426 Upgrade Required"),
        ("CONNECT\n\n\0".into(), "no HTTP"),
        (request(&"a: b\r\n".repeat(100)), "431 "),
        (offering(&"a".repeat(REQUEST_BYTES_MAX)), "431 "),
    ] {
        let (UpgradeOutcome::Accepted { answer, .. } | UpgradeOutcome::Refused { answer, .. }) =
            upgrade(request.as_bytes(), &[])
        else {
            panic!("{request}");
        };
        assert!(answer.contains(expected), "{answer}");
    }
    let is_incomplete = |end| upgrade(&plain.as_bytes()[..end], &[]) == UpgradeOutcome::Incomplete;
    assert!((0..plain.len()).all(is_incomplete));
}

#[test]
fn only_pages_of_this_machine_and_listed_ones_are_trusted() {
    let is_foreign = |headers: &str| match upgrade(
        request(headers).as_bytes(),
        &["https://shop.example".into()],
    ) {
        UpgradeOutcome::Accepted {
            is_foreign_page, ..
        } => is_foreign_page,
        other => panic!("{other:?}"),
    };
    assert!(!is_foreign(""));
    let trusted = "http://localhost http://localhost:8080 https://127.0.0.1:1 http://[::1] http://[::1]:80 \
                   https://shop.example";
    let foreign = "null file:// http://broker http://localhost.example http://127.0.0.1.example:80 \
                   http://shop.example https://shop.example:8443 http://localhost,http://a.example ";
    for (origins, expected) in [(trusted, false), (foreign, true)] {
        for origin in origins.split(' ') {
            assert_eq!(
                is_foreign(&format!("Origin: {origin}\r\n")),
                expected,
                "{origin}"
            );
        }
    }
}

#[test]
fn the_content_does_not_depend_on_frames_or_reads() {
    for seed in 0..200 {
        let mut rng = Rng(seed);
        let (mut wire, mut content, mut ping) = (Vec::new(), Vec::new(), None);
        let mut opcode = TEXT;
        for _ in 0..10 {
            let length =
                [0, 1, 7, 125, 126, 300, 65_536][rng.below(6 + u64::from(seed < 10)) as usize];
            let payload = Vec::from_iter((0..length).map(|_| rng.below(256) as u8));
            let mask = (rng.below(1 << 32) as u32).to_le_bytes();
            if length <= 125 && rng.below(3) == 0 {
                wire.extend(masked(FINAL | PING, &payload, mask));
                ping = Some(payload);
                continue;
            }
            let last = [0, FINAL][rng.below(2) as usize];
            wire.extend(masked(last | opcode, &payload, mask));
            opcode = if last == 0 { CONTINUATION } else { BINARY };
            content.extend(payload);
        }
        wire.extend(masked(FINAL | CLOSE, b"", [0; 4]));
        wire.extend(masked(FINAL | opcode, b"too late", [0; 4]));
        let (mut stream, mut decoded) = (WebSocketStream::default(), Vec::new());
        for piece in wire.chunks_mut(1 + rng.below(1 << (seed % 10)) as usize) {
            let length = stream.decode(piece);
            decoded.extend_from_slice(&piece[..length]);
        }
        assert!(decoded == content && stream.pong == ping, "{seed}");
        assert_eq!(stream.close_frame(), b"\x88\x02\x03\xe8");
        assert!(stream.is_ended());
    }
}

#[test]
fn a_violation_ends_the_stream_with_its_reason() {
    let frame = |first, length| masked(first, &vec![0; length], [1; 4]);
    for (mut wire, expected) in [
        (b"\x81\x01a".to_vec(), "not masked"),
        (frame(FINAL | 0x40 | TEXT, 1), "extension"),
        (frame(FINAL | 3, 1), "unknown"),
        (frame(FINAL | CONTINUATION, 1), "out of order"),
        ([frame(TEXT, 0), frame(TEXT, 1)].concat(), "out of order"),
        (frame(PING, 1), "control frame"),
        (frame(FINAL | PING, 126), "control frame"),
        ([&[0x82][..], &[0xff; 14]].concat(), "negative"),
    ] {
        let mut stream = WebSocketStream::default();
        assert_eq!(stream.decode(&mut wire), 0);
        assert!(stream.violation().unwrap().contains(expected), "{expected}");
        assert_eq!(stream.close_frame()[2..4], PROTOCOL_ERROR.to_be_bytes());
    }
}

#[test]
fn each_stomp_frame_is_one_message() {
    let (text, binary) = (
        b"RECEIPT\n\n\0\n",
        b"MESSAGE\ncontent-length:2\n\n\0\xff\0\n",
    );
    let mut stream = WebSocketStream::new(&STOMP, false, 0);
    stream.decode(&mut masked(FINAL | PING, b"hi", [9; 4]));
    let mut out = [&b"sent"[..], text, binary, b"\n"].concat();
    stream.encode(&mut out, 4);
    let expected = [
        &b"sent\x8a\x02hi\x81\x0b"[..],
        text,
        b"\x82\x1e",
        binary,
        b"\x81\x01\n",
    ];
    assert_eq!(out, expected.concat());
}

#[test]
fn a_binary_subprotocol_refuses_a_text_message() {
    for (opcode, length, is_ended) in [(BINARY, 1, false), (TEXT, 0, true)] {
        let mut stream = WebSocketStream::new(&AMQP, false, 0);
        let mut frame = [FINAL | opcode, MASKED | 1, 0, 0, 0, 0, b'a'];
        assert_eq!(stream.decode(&mut frame), length);
        assert_eq!(stream.violation().is_some(), is_ended);
    }
}
