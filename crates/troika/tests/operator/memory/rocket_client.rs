//! Sends delayed messages with RocketMQ's protocol.

use std::io::{Read, Write};

use remoting::client::RemotingClient;
use remoting::{RequestCode, Version};

use crate::waiting::dial;

/// Sends written before reading their answers.
const BATCH: u64 = 128;

/// Sends messages with a delay of two hours and checks that all are accepted.
pub fn delay(port: u16, messages: u64, body_bytes: usize) {
    let mut stream = dial(([127, 0, 0, 1], port));
    let mut client = RemotingClient::new(Version::V5_3_3);
    let fields = [
        ("a", "PG"),
        ("b", "Delayed"),
        ("c", "TBW102"),
        ("d", "4"),
        ("e", "0"),
        ("f", "0"),
        ("g", "1600000000000"),
        ("h", "0"),
        // Delay level 18 is two hours.
        ("i", "DELAY\u{1}18\u{2}WAIT\u{1}true"),
    ];
    let body = vec![b'x'; body_bytes];
    let mut out = Vec::new();
    let mut buffer = vec![0; 64 << 10];
    let mut left = messages;
    while left > 0 {
        let count = BATCH.min(left);
        for _ in 0..count {
            client.request_fields(RequestCode::SendMessageV2, &fields, &body, &mut out);
        }
        stream.write_all(&out).unwrap();
        out.clear();
        left -= count;
        let mut open = count;
        while open > 0 {
            let bytes = stream.read(&mut buffer).unwrap();
            assert!(bytes > 0, "the server has closed the connection");
            let read = client.receive(&buffer[..bytes], |command| {
                if command.is_response() {
                    assert_eq!(command.code, 0, "{:?}", command.remark);
                    open -= 1;
                }
                Ok::<_, String>(())
            });
            read.unwrap();
        }
    }
}
