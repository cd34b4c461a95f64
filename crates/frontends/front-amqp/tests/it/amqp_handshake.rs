//! Tests of what the server announces, and of messages that are incomplete when an alarm begins.

use amqp::{ChannelNumber, FrameMax, Method, encode};
use gateway::frontend::{Alarms, CloseMode, Protocol};

use testbed::amqp_client::{AmqpTestClient, PLAIN, declare, harness, passive};
use testbed::harness::GatewayHarness;

#[test]
fn a_foreign_header_is_answered_by_ours() {
    for (header, answer) in [
        (b"AMQP\x00\x00\x0a\x00", b"AMQP\x00\x00\x09\x01"),
        (b"GET / HT", b"AMQP\x03\x01\x00\x00"),
    ] {
        let mut world = harness();
        let session = world.connect(Protocol::Amqp);
        world.send(session, header);
        assert_eq!(world.take(session), answer);
        assert_eq!(world.closing(session), Some(CloseMode::AfterFlush));
    }
}

#[test]
fn only_what_is_enabled_is_announced() {
    let mut world = harness();
    let session = world.connect(Protocol::Amqp);
    world.send(session, b"AMQP\x00\x00\x09\x01");
    let bytes = world.take(session);
    let has = |word: &[u8]| bytes.windows(word.len()).any(|window| window == word);
    for word in ["RabbitMQ", "connection.blocked", "direct_reply_to"] {
        assert!(has(word.as_bytes()), "{word}");
    }
    for word in ["ANONYMOUS", "RABBIT-CR-DEMO", "EXTERNAL"] {
        assert!(!has(word.as_bytes()), "{word}");
    }
}

/// A message whose parts arrive before and during the alarm, after methods that are executed.
#[test]
fn an_alarm_blocks_partial_messages() {
    let publish = Method::BasicPublish {
        exchange: "",
        routing_key: "q",
        mandatory: false,
        immediate: false,
    };
    let (mut begun, mut whole) = (Vec::new(), Vec::new());
    encode::method(&mut begun, ChannelNumber(1), &publish);
    let properties = PLAIN.to_bytes().unwrap();
    let (channel, frame_max) = (ChannelNumber(1), FrameMax::BEFORE_TUNE);
    encode::content(
        &mut whole,
        channel,
        &publish,
        &properties,
        b"body",
        frame_max,
    );
    for taken in [0, begun.len()] {
        let mut world = harness();
        let mut client = AmqpTestClient::open(&mut world);
        client.call(&mut world, 1, &[declare("q")]);
        world.send(client.session, &whole[..taken]);
        world.alarm(Alarms {
            memory: false,
            disk: true,
        });
        let mut bytes = Vec::new();
        if taken == 0 {
            encode::method(&mut bytes, channel, &passive("q"));
        }
        bytes.extend_from_slice(&whole[taken..]);
        world.send(client.session, &bytes);
        let answered: &[&str] = match taken {
            0 => &["1 queue.declare-ok q 0 0"],
            _ => &[],
        };
        assert_eq!(client.receive(&mut world), answered);
        assert!(world.is_read_paused(client.session));
        let mut other = AmqpTestClient::open(&mut world);
        let waiting = |world: &mut GatewayHarness, other: &mut AmqpTestClient| {
            other.call(world, 1, &[passive("q")])
        };
        assert_eq!(
            waiting(&mut world, &mut other),
            ["1 queue.declare-ok q 0 0"]
        );
        world.alarm(Alarms::NONE);
        assert_eq!(
            waiting(&mut world, &mut other),
            ["1 queue.declare-ok q 1 0"]
        );
    }
}
