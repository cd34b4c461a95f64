//! Tests of long conversations on several channels, with a slow log, and of large messages.

use amqp::{ChannelNumber, FrameMax, Method, encode};

use testbed::amqp_client::{
    AmqpTestClient, PERSISTENT, PLAIN, declare, exclusive, get, harness, passive,
};
use testbed::harness::GatewayHarness;

const CONFIRM: Method<'static> = Method::ConfirmSelect { nowait: false };

/// A conversation in octets, so that frames of several channels arrive together.
#[derive(Default)]
pub struct Frames(pub Vec<u8>);

impl Frames {
    pub fn method(mut self, channel: u16, method: &Method<'_>) -> Frames {
        encode::method(&mut self.0, ChannelNumber(channel), method);
        self
    }

    pub fn publish(mut self, channel: u16, queue: &str, body: &str) -> Frames {
        self.0.extend(content(channel, queue, body.as_bytes()));
        self
    }

    pub fn send(self, client: &mut AmqpTestClient, world: &mut GatewayHarness) -> Vec<String> {
        world.send(client.session, &self.0);
        client.receive(world)
    }
}

/// A persistent message, with a body in frames of 4 KB.
fn content(channel: u16, queue: &str, body: &[u8]) -> Vec<u8> {
    let method = Method::BasicPublish {
        exchange: "",
        routing_key: queue,
        mandatory: true,
        immediate: false,
    };
    let mut bytes = Vec::new();
    let properties = PERSISTENT.to_bytes().unwrap();
    let frame_max = FrameMax::new(4096).unwrap();
    let channel = ChannelNumber(channel);
    encode::content(&mut bytes, channel, &method, &properties, body, frame_max);
    bytes
}

/// A connection with channels 1 to 3 in confirm mode and a volatile queue `fast`.
pub fn open_channels(world: &mut GatewayHarness) -> AmqpTestClient {
    let mut client = AmqpTestClient::open(world);
    client.call(world, 1, &[exclusive("fast"), CONFIRM]);
    for channel in [2, 3] {
        client.call(world, channel, &[Method::ChannelOpen, CONFIRM]);
    }
    client
}

/// The same with a slow log.
fn open(world: &mut GatewayHarness) -> AmqpTestClient {
    let client = open_channels(world);
    world.slow_log();
    client
}

/// Every channel declares, publishes and counts; the answers on each channel are in order.
#[test]
fn several_channels_wait_at_once() {
    let mut world = harness();
    let mut client = open(&mut world);
    let mut frames = Frames::default();
    for round in ["a", "b"] {
        for channel in 1..=3 {
            let queue = format!("{round}{channel}");
            frames = frames
                .method(channel, &declare(&queue))
                .publish(channel, &queue, "m")
                .method(channel, &passive(&queue));
        }
    }
    let lines = frames.send(&mut client, &mut world);
    for channel in 1..=3 {
        let mut lines = lines.clone();
        lines.retain(|line| line.starts_with(&channel.to_string()) && !line.contains("ack"));
        let declared =
            |round: &str, count| format!("{channel} queue.declare-ok {round}{channel} {count} 0");
        let expected = [
            declared("a", 0),
            declared("a", 1),
            declared("b", 0),
            declared("b", 1),
        ];
        assert_eq!(lines, expected);
    }
}

/// The frames of two messages alternate, and one of the channels waits.
#[test]
fn contents_of_several_channels_interleave() {
    let mut world = harness();
    let mut client = open(&mut world);
    client.call(&mut world, 1, &[declare("a"), declare("b")]);
    let bodies = ["a".repeat(10_000), "b".repeat(10_000)];
    let contents = [
        content(1, "a", bodies[0].as_bytes()),
        content(2, "b", bodies[1].as_bytes()),
    ];
    let [first, second] = contents.each_ref().map(|bytes| split(bytes));
    let mixed: Vec<u8> = first
        .iter()
        .zip(&second)
        .flat_map(|(a, b)| [*a, *b])
        .flatten()
        .copied()
        .collect();
    // The wait ends within the contents if the bytes arrive in pieces.
    for piece in [100, 3_000, 100_000] {
        let declaration = Frames::default().method(1, &declare(&format!("new{piece}")));
        let bytes = [&declaration.0[..], &mixed].concat();
        bytes
            .chunks(piece)
            .for_each(|bytes| world.send(client.session, bytes));
        let lines = client.receive(&mut world);
        assert!(
            lines.contains(&format!("1 queue.declare-ok new{piece} 0 0")),
            "{lines:?}"
        );
        for (queue, body) in ["a", "b"].into_iter().zip(&bodies) {
            let lines = client.call(
                &mut world,
                3,
                &[Method::BasicGet {
                    queue,
                    no_ack: true,
                }],
            );
            assert!(
                lines[0].ends_with(&format!(" {queue} left=0: {body}")),
                "{queue} {piece}"
            );
        }
    }
}

/// The frames of a content.
fn split(mut bytes: &[u8]) -> Vec<&[u8]> {
    let mut frames = Vec::new();
    while let Some(size) = bytes.get(3..7) {
        let size = u32::from_be_bytes(size.try_into().unwrap()) as usize;
        let (frame, rest) = bytes.split_at(size + 8);
        frames.push(frame);
        bytes = rest;
    }
    frames
}

/// More than is kept for a waiting channel stays in the connection's buffer, and arrives in order.
#[test]
fn many_messages_behind_a_declaration_arrive_in_order() {
    let mut world = harness();
    let mut client = open(&mut world);
    let mut frames = Frames::default().method(1, &declare("q"));
    for number in 0..1_000 {
        frames = frames.publish(1, "q", &format!("{number:01000}"));
    }
    let lines = frames
        .method(1, &passive("q"))
        .send(&mut client, &mut world);
    assert_eq!(lines.first().unwrap(), "1 queue.declare-ok q 0 0");
    assert_eq!(lines.last().unwrap(), "1 queue.declare-ok q 1000 0");
    for number in 0..1_000 {
        let lines = client.call(
            &mut world,
            2,
            &[Method::BasicGet {
                queue: "q",
                no_ack: true,
            }],
        );
        assert!(lines[0].ends_with(&format!(": {number:01000}")), "{number}");
    }
}

#[test]
fn large_bodies_come_back_whole() {
    let mut world = harness();
    let mut client = AmqpTestClient::open(&mut world);
    client.call(&mut world, 1, &[exclusive("q")]);
    for size in [0, 131_063, 131_064, 131_065, 1_000_000] {
        let body: Vec<u8> = (0..size).map(|at| b'a' + (at % 23) as u8).collect();
        client.publish(&mut world, "", "q", &PLAIN, &body);
        let lines = client.call(&mut world, 1, &[get("q")]);
        assert!(lines[0].ends_with(str::from_utf8(&body).unwrap()), "{size}");
    }
}
