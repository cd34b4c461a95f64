//! One large message for many consumers that do not read: they take turns with the memory, and lose nothing.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread;

use amqp10::client::{Amqp10Client, Amqp10ClientEvent, Amqp10ClientOptions};
use remoting::client::RemotingClient;
use remoting::{RequestCode, Version};

use super::MB;
use super::amqp_client::MemoryAmqpClient;
use super::jms_client::MemoryJmsConsumer;
use super::server::MemoryTestServer;
use crate::waiting::{Polling, dial};

const CONSUMERS: usize = 24;
/// More than a socket takes.
const BODY_BYTES: usize = 8_000_000;
/// The output of all connections gets a quarter.
const SETTINGS: &str = "[limits]\nmemory_bytes = 80000000\n[listeners]\nmqtt = 0\nstomp = 0\n";
/// Half of what a copy for each consumer needs.
const GROWTH_BYTES_MAX: u64 = 96 * MB;
/// The routing key in `amq.topic`, and the topic.
const KEY: &str = "large";

/// Reads the message.
type Resumption = Box<dyn FnOnce() + Send>;

/// `stall` opens the consumer of a queue, which has the message from `publish` before or afterwards.
fn check(stall: impl Fn(&MemoryTestServer, &str) -> Resumption, publish: fn(&MemoryTestServer)) {
    let server = MemoryTestServer::start_with(SETTINGS);
    let before = server.resident_now();
    let consumers = Vec::from_iter((0..CONSUMERS).map(|it| stall(&server, &format!("q{it}"))));
    publish(&server);

    // Each of these takes a turn, in which the server could deliver the large message once more.
    let mut healthy = MemoryAmqpClient::open(server.amqp_port());
    healthy.declare("small");
    healthy.consume("small", 0);
    for _ in 0..CONSUMERS {
        healthy.fill(&["small".to_owned()], 1, 1_000);
        healthy.receive(1);
    }
    let growth = server.resident_now().saturating_sub(before);
    assert!(growth < GROWTH_BYTES_MAX, "{growth} bytes");

    for reader in Vec::from_iter(consumers.into_iter().map(thread::spawn)) {
        reader.join().unwrap();
    }
}

fn publish(server: &MemoryTestServer) {
    MemoryAmqpClient::open(server.amqp_port()).publish_to_topic(KEY, BODY_BYTES);
}

fn bound_queue(server: &MemoryTestServer, queue: &str) -> MemoryAmqpClient {
    let mut client = MemoryAmqpClient::open(server.amqp_port());
    client.declare(queue);
    client.bind_to_topic(queue, KEY);
    client
}

/// Sends requests, and reads up to the end of their answers.
fn ask(port: u16, requests: &[u8], end: &[u8]) -> TcpStream {
    let (mut stream, mut answers) = (dial(([127, 0, 0, 1], port)), Vec::new());
    stream.write_all(requests).unwrap();
    while !answers.ends_with(end) {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        answers.push(byte[0]);
    }
    stream
}

fn read_body(mut stream: TcpStream) -> Resumption {
    Box::new(move || stream.read_exact(&mut vec![0; BODY_BYTES]).unwrap())
}

#[test]
fn amqp() {
    let stall = |server: &MemoryTestServer, queue: &str| -> Resumption {
        let mut client = bound_queue(server, queue);
        client.consume(queue, 0);
        client.round_trip();
        Box::new(move || client.receive(1))
    };
    check(stall, publish);
}

#[test]
fn amqp_get() {
    let stall = |server: &MemoryTestServer, queue: &str| -> Resumption {
        if queue == "q0" {
            (0..CONSUMERS).for_each(|it| drop(bound_queue(server, &format!("q{it}"))));
            publish(server);
        }
        let mut client = MemoryAmqpClient::open(server.amqp_port());
        client.get(queue);
        Box::new(move || client.receive(1))
    };
    check(stall, |_| {});
}

#[test]
fn amqp_stream() {
    let stall = |server: &MemoryTestServer, _: &str| -> Resumption {
        let mut client = MemoryAmqpClient::open(server.amqp_port());
        client.declare_stream("stream");
        client.bind_to_topic("stream", KEY);
        client.consume("stream", 10);
        client.round_trip();
        Box::new(move || client.receive(1))
    };
    check(stall, publish);
}

#[test]
fn openwire() {
    let stall = |server: &MemoryTestServer, queue: &str| -> Resumption {
        bound_queue(server, queue);
        let mut consumer = MemoryJmsConsumer::open(server.openwire_port(), queue, "other IS NULL");
        Box::new(move || consumer.receive())
    };
    check(stall, publish);
}

#[test]
fn stomp() {
    let stall = |server: &MemoryTestServer, queue: &str| {
        bound_queue(server, queue);
        let frames = format!(
            "CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\0\
             SUBSCRIBE\nid:1\ndestination:/queue/{queue}\nreceipt:done\n\n\0"
        );
        read_body(ask(server.port("stomp"), frames.as_bytes(), b"id:done"))
    };
    check(stall, publish);
}

#[test]
fn mqtt() {
    // CONNECT without a client id, and SUBSCRIBE.
    const PACKETS: &[u8] = b"\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0\x82\x0a\0\x07\0\x05large\x01";
    let stall = |server: &MemoryTestServer, _: &str| {
        read_body(ask(server.port("mqtt"), PACKETS, b"\x90\x03\0\x07\x01"))
    };
    check(stall, publish);
}

/// With a small window, the front end keeps the message.
#[test]
fn amqp10() {
    for session_window in [4, 1 << 16] {
        let stall = |server: &MemoryTestServer, queue: &str| -> Resumption {
            bound_queue(server, queue);
            let (mut stream, mut out) = (dial(([127, 0, 0, 1], server.amqp_port())), Vec::new());
            stream.set_nodelay(true).unwrap();
            let options = Amqp10ClientOptions {
                session_window,
                ..Amqp10ClientOptions::default()
            };
            let mut client = Amqp10Client::connect(options, &mut out);
            let mut read_until = move |client: &mut _, out: &mut _, is_it: EventTest| {
                read_amqp10(&mut stream, client, out, is_it);
            };
            read_until(&mut client, &mut out, |it| {
                matches!(it, Amqp10ClientEvent::Opened(_))
            });
            let (session, address) = (client.begin(&mut out).unwrap(), format!("/queues/{queue}"));
            let link = client
                .attach_receiver(session, "in", &address, &mut out)
                .unwrap();
            read_until(&mut client, &mut out, |it| {
                matches!(it, Amqp10ClientEvent::Attached { .. })
            });
            client.set_credit(link, 1, &mut out).unwrap();
            client.begin(&mut out).unwrap();
            read_until(&mut client, &mut out, |it| {
                matches!(it, Amqp10ClientEvent::Begun { .. })
            });
            Box::new(move || {
                read_until(&mut client, &mut out, |it| {
                    matches!(it, Amqp10ClientEvent::Delivery { .. })
                });
            })
        };
        check(stall, publish);
    }
}

type EventTest = fn(&Amqp10ClientEvent<'_>) -> bool;

fn read_amqp10(
    stream: &mut TcpStream,
    client: &mut Amqp10Client,
    out: &mut Vec<u8>,
    is_it: EventTest,
) {
    let (mut buffer, mut found) = (vec![0; 256 << 10], false);
    while !found {
        stream.write_all(&std::mem::take(out)).unwrap();
        let count = stream.read(&mut buffer).unwrap();
        assert!(count > 0, "the server has closed the connection");
        let read = client.receive(&buffer[..count], out, |_, event, _| {
            found |= is_it(&event);
            Ok::<(), String>(())
        });
        read.unwrap();
    }
}

/// A connection that asks for RocketMQ's largest message three times.
struct StalledPuller {
    stream: TcpStream,
    client: RemotingClient,
}

impl StalledPuller {
    const PULLS: usize = 3;

    fn request(&mut self, code: RequestCode, fields: &[(&str, &str)], body: &[u8]) {
        let mut out = Vec::new();
        self.client.request_fields(code, fields, body, &mut out);
        self.stream.write_all(&out).unwrap();
    }

    fn pull(&mut self) {
        let fields = [
            ("consumerGroup", "CG"),
            ("topic", KEY),
            ("queueId", "0"),
            ("queueOffset", "0"),
            ("maxMsgNums", "32"),
            ("sysFlag", "4"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "0"),
            ("subscription", "*"),
            ("subVersion", "0"),
        ];
        self.request(RequestCode::PullMessage, &fields, &[]);
    }

    /// Reads this many answers. Returns how many of them say that the server is busy.
    fn read(&mut self, mut answers: usize) -> usize {
        let (mut buffer, mut busy) = (vec![0; 256 << 10], 0);
        while answers > 0 {
            let count = self.stream.read(&mut buffer).unwrap();
            assert!(count > 0, "the server has closed the connection");
            let read = self.client.receive(&buffer[..count], |command| {
                assert!([0, 2].contains(&command.code), "{:?}", command.remark);
                answers -= 1;
                busy += usize::from(command.code == 2);
                Ok::<_, String>(())
            });
            read.unwrap();
        }
        busy
    }
}

#[test]
fn rocketmq() {
    let stall = |server: &MemoryTestServer, name: &str| -> Resumption {
        let mut puller = StalledPuller {
            stream: dial(([127, 0, 0, 1], server.remoting_port())),
            client: RemotingClient::new(Version::V5_3_3),
        };
        if name == "q0" {
            let keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
            let values = ["PG", KEY, "TBW102", "4", "0", "0", "1600000000000", "0"];
            let (fields, body) = (
                Vec::from_iter(keys.into_iter().zip(values)),
                vec![0; 4_000_000],
            );
            puller.request(RequestCode::SendMessageV2, &fields, &body);
            assert_eq!(puller.read(1), 0);
            puller.pull();
            assert_eq!(puller.read(1), 0);
        }
        (0..StalledPuller::PULLS).for_each(|_| puller.pull());
        Box::new(move || {
            let (mut busy, polling) = (puller.read(StalledPuller::PULLS), Polling::start());
            while busy > 0 {
                assert!(polling.pause(), "the server stays busy");
                puller.pull();
                busy = puller.read(1);
            }
        })
    };
    check(stall, |_| {});
}
