//! A large body is one WebSocket message with its frame, although it is sent in portions.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use super::clients::BodyClient::{Amqp, AmqpText, Stomp};
use super::copies::{BODY_BYTES, bind_queue, body, start, with_copies};
use crate::holding_consumer::listener;
use crate::waiting::dial;

const TEXT: u8 = 0x81;
const BINARY: u8 = 0x82;

struct WebStomp(BufReader<TcpStream>);

impl WebStomp {
    fn subscribe(at: SocketAddr) -> WebStomp {
        let (mut client, mut line) = (WebStomp(BufReader::new(dial(at))), String::new());
        let request = "GET / HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n\
             Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: v12.stomp\r\n\r\n";
        client.0.get_mut().write_all(request.as_bytes()).unwrap();
        while !line.ends_with("\r\n\r\n") {
            assert!(client.0.read_line(&mut line).unwrap() > 0);
        }
        client.send(b"CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\0");
        assert!(client.next().1.starts_with(b"CONNECTED"));
        client.send(b"SUBSCRIBE\nid:1\nack:client\ndestination:/queue/large\n\n\0");
        client
    }

    fn send(&mut self, frame: &[u8]) {
        let head = [TEXT, 0x80 | frame.len() as u8, 0, 0, 0, 0];
        self.0
            .get_mut()
            .write_all(&[&head, frame].concat())
            .unwrap();
    }

    fn take(&mut self, count: usize) -> Vec<u8> {
        let mut bytes = vec![0; count];
        self.0.read_exact(&mut bytes).unwrap();
        bytes
    }

    /// The first byte and the payload of a message.
    fn next(&mut self) -> (u8, Vec<u8>) {
        let head = self.take(2);
        let length = match head[1] {
            126 => self.take(2),
            127 => self.take(8),
            short => vec![short],
        };
        let length = length
            .iter()
            .fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        (head[0], self.take(length))
    }
}

#[test]
fn a_body_for_websocket_is_not_copied() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), "");
    let at = listener(dir.path(), "amqp");
    bind_queue(at, "large", true);
    let messages = [
        (Amqp, b"small".to_vec(), TEXT),
        (AmqpText, body(BODY_BYTES), TEXT),
        (Amqp, "€".repeat(700_000).into_bytes(), TEXT),
        (Amqp, [&body(2_000_000)[..], b"\xff"].concat(), BINARY),
        (AmqpText, "a\0".repeat(600_000).into_bytes(), TEXT),
        (Amqp, b"last".to_vec(), TEXT),
    ];
    for (sender, body, _) in &messages {
        sender.send(at, body);
    }
    with_copies(0, &server, Stomp, || {
        let mut client = WebStomp::subscribe(listener(dir.path(), "stomp_ws"));
        for (_, body, kind) in &messages {
            let (first, frame) = client.next();
            assert_eq!(
                (first, stomp::frame_length(&frame)),
                (*kind, Some(frame.len()))
            );
            assert!(frame.starts_with(b"MESSAGE") && frame[..frame.len() - 2].ends_with(body));
        }
    });
}
