//! A publisher that wants no answers always has a full socket. Consumers must get at least 0.8 of what comes
//! in, unless they are slow: then they must not delay the publisher. Turns are counted, not timed.

use amqp::{ChannelNumber, DeliveryTag, Method, TableRef, encode};
use broker::id::SessionId;
use gateway::frontend::Protocol;
use openwire::{AckType, OpenwireCommand};
use remoting::RequestCode;

use testbed::amqp_client::{AmqpTestClient, PLAIN, declare};
use testbed::harness::GatewayHarness;
use testbed::openwire_client::{OpenwireTestClient, queue};
use testbed::rocketmq_client::{RocketmqTestClient, pull_fields, send_fields};
use testbed::transcript::harness;

const CHANNEL: ChannelNumber = ChannelNumber(1);
const SOCKET_BYTES: usize = 256 << 10;

#[derive(Clone, Copy)]
struct FloodTiming {
    turn_ms: u64,
    /// These turns are not counted.
    first_turns: u64,
    turns: u64,
    /// The consumer answers once in this many turns.
    answer_turns: u64,
}

/// The machine is overloaded, and the consumer answers in each turn.
const LONG_TURNS: FloodTiming = FloodTiming {
    turn_ms: 50,
    first_turns: 12,
    turns: 40,
    answer_turns: 1,
};
/// With a window of about 100, the consumer takes a third of what short turns let in.
const LATE_ANSWERS: FloodTiming = FloodTiming {
    turn_ms: 1,
    first_turns: 150,
    turns: 200,
    answer_turns: 5,
};
/// For a consumer with a tiny window.
const SECONDS: FloodTiming = FloodTiming {
    turn_ms: 10,
    first_turns: 0,
    turns: 300,
    answer_turns: 2,
};

/// What has happened in the counted turns.
#[derive(Debug)]
struct FloodCounts {
    turns: u64,
    /// The turns in which the publisher was not read.
    waits: u64,
    published: u64,
    delivered: u64,
}

/// A publisher that repeats the bytes which are in its socket at the start.
struct Flood {
    protocol: Protocol,
    publisher: SessionId,
    /// A sync takes this many turns.
    sync_turns: u64,
}

impl Flood {
    /// `answer` is the consumer's part of a turn.
    fn run(
        &self,
        world: &mut GatewayHarness,
        timing: FloodTiming,
        mut answer: impl FnMut(&mut GatewayHarness),
    ) -> FloodCounts {
        let messages = world.socket(self.publisher).clone();
        let mut before = world.counters(self.protocol);
        let mut waits = 0;
        for turn in 0..timing.first_turns + timing.turns {
            if turn == timing.first_turns {
                (before, waits) = (world.counters(self.protocol), 0);
            }
            let socket = world.socket(self.publisher);
            while socket.len() <= SOCKET_BYTES {
                socket.extend_from_slice(&messages);
            }
            let sent = socket.len();
            if turn % self.sync_turns == 0 {
                world.sync();
            }
            world.read_turn(timing.turn_ms);
            waits += u64::from(world.socket(self.publisher).len() == sent);
            if turn % timing.answer_turns == 0 {
                answer(world);
            }
        }
        let after = world.counters(self.protocol);
        FloodCounts {
            turns: timing.turns,
            waits,
            published: after.published - before.published,
            delivered: after.deliveries.delivered - before.deliveries.delivered,
        }
    }
}

#[track_caller]
fn assert_fair(timing: FloodTiming, run: impl FnOnce(FloodTiming) -> FloodCounts) {
    let counts = run(timing);
    let answers = counts.turns / timing.answer_turns;
    assert!(counts.published >= 32 * answers, "{counts:?}");
    assert!(10 * counts.delivered >= 8 * counts.published, "{counts:?}");
}

/// A queue with a consumer, and a publisher of small transient messages.
fn amqp_flood(
    prefetch_count: u16,
    no_ack: bool,
    sync_turns: u64,
) -> (GatewayHarness, Flood, SessionId) {
    amqp_flood_of(false, prefetch_count, no_ack, sync_turns)
}

fn amqp_flood_of(
    mandatory: bool,
    prefetch_count: u16,
    no_ack: bool,
    sync_turns: u64,
) -> (GatewayHarness, Flood, SessionId) {
    let mut world = harness();
    let mut consumer = AmqpTestClient::open(&mut world);
    let qos = Method::BasicQos {
        prefetch_size: 0,
        prefetch_count,
        global: false,
    };
    let consume = Method::BasicConsume {
        queue: "q",
        consumer_tag: "c",
        no_local: false,
        no_ack,
        exclusive: false,
        nowait: false,
        arguments: TableRef::EMPTY,
    };
    consumer.call(&mut world, 1, &[declare("q"), qos, consume]);
    let publisher = AmqpTestClient::open(&mut world).session;
    world.use_sockets();
    let publish = Method::BasicPublish {
        exchange: "",
        routing_key: "q",
        mandatory,
        immediate: false,
    };
    let properties = PLAIN.to_bytes().unwrap();
    let frame_max = amqp::frame::FrameMax::BEFORE_TUNE;
    encode::content(
        world.socket(publisher),
        CHANNEL,
        &publish,
        &properties,
        &[0; 16],
        frame_max,
    );
    let flood = Flood {
        protocol: Protocol::Amqp,
        publisher,
        sync_turns,
    };
    (world, flood, consumer.session)
}

#[test]
fn an_amqp_consumer_without_acks_keeps_up_while_syncs_are_slow() {
    let (mut world, flood, consumer) = amqp_flood(0, true, 4);
    assert_fair(LONG_TURNS, |timing| {
        flood.run(&mut world, timing, |world| drop(world.take(consumer)))
    });
}

fn amqp_counts(mandatory: bool, window: u16, timing: FloodTiming) -> FloodCounts {
    let (mut world, flood, consumer) = amqp_flood_of(mandatory, window, false, 2);
    flood.run(&mut world, timing, |world| {
        if !world.take(consumer).is_empty() {
            let last = world.counters(Protocol::Amqp).deliveries.delivered;
            encode::ack_up_to(world.socket(consumer), CHANNEL, DeliveryTag(last));
        }
    })
}

#[test]
fn an_amqp_consumer_with_a_window_keeps_up() {
    for mandatory in [false, true] {
        for timing in [LONG_TURNS, LATE_ANSWERS] {
            assert_fair(timing, |timing| amqp_counts(mandatory, 100, timing));
        }
    }
}

#[test]
fn a_publisher_hardly_waits_for_a_slow_consumer() {
    for counts in [
        amqp_counts(false, 2, SECONDS),
        jms_counts(2, SECONDS),
        rocketmq_counts("1", SECONDS),
    ] {
        assert!(
            counts.delivered > 0 && 10 * counts.delivered < counts.published,
            "{counts:?}"
        );
        // Only for the first trials, which are the most frequent ones.
        assert!(
            (1..=counts.turns / 10).contains(&counts.waits),
            "{counts:?}"
        );
    }
}

#[test]
fn a_consumer_that_takes_nothing_slows_no_publisher() {
    let (mut world, flood, _) = amqp_flood(1, false, 1);
    let message = world.socket(flood.publisher).clone();
    for turn in 0..20 {
        *world.socket(flood.publisher) = message.repeat(1000);
        world.sync();
        world.read_turn(1);
        let left = world.socket(flood.publisher).len();
        // Whole messages only.
        while !world.socket(flood.publisher).is_empty() {
            world.read_turn(1);
        }
        assert!(left == 0 || turn < 10, "turn {turn}");
    }
}

#[test]
fn a_publisher_waits_while_its_consumer_waits_for_the_disk() {
    let (mut world, flood, consumer) = amqp_flood(0, true, 1);
    let message = world.socket(flood.publisher).clone();
    let mut other = Vec::new();
    encode::heartbeat(&mut other);
    let turn = |world: &mut GatewayHarness| {
        if world.socket(flood.publisher).is_empty() {
            *world.socket(flood.publisher) = message.repeat(4000);
        }
        world.socket(consumer).extend_from_slice(&other);
        world.read_turn(1);
        assert!(
            world.socket(consumer).is_empty(),
            "other connections are read"
        );
        world.counters(Protocol::Amqp).published
    };
    // Each sync applies more messages than are marked.
    for turns in [2, 20] {
        for _ in 0..turns {
            turn(&mut world);
        }
        world.sync();
    }
    turn(&mut world);
    turn(&mut world);
    let held = turn(&mut world);
    for _ in 0..400 {
        assert_eq!(turn(&mut world), held);
    }
    for _ in 0..200 {
        turn(&mut world);
    }
    let once = turn(&mut world);
    assert!(
        (held + 1..=held + 4000).contains(&once),
        "{held}, then {once}"
    );
    for _ in 0..5 {
        world.sync();
        turn(&mut world);
    }
    assert!(turn(&mut world) > once);
}

#[test]
fn a_jms_consumer_keeps_up() {
    for timing in [LONG_TURNS, LATE_ANSWERS] {
        assert_fair(timing, |timing| jms_counts(100, timing));
    }
}

fn jms_counts(window: i32, timing: FloodTiming) -> FloodCounts {
    let mut world = harness();
    let mut consumer = OpenwireTestClient::open(&mut world, "consumer");
    consumer.consume(&mut world, 1, queue("q"), window);
    let mut producer = OpenwireTestClient::open(&mut world, "producer");
    world.use_sockets();
    for _ in 0..1000 {
        let mut message = producer.text(queue("q"), "text");
        message.persistent = false;
        producer.send_commands(&mut world, [OpenwireCommand::Message(message)]);
    }
    let flood = Flood {
        protocol: Protocol::Openwire,
        publisher: producer.session,
        sync_turns: 2,
    };
    flood.run(&mut world, timing, |world| {
        consumer.dispatched.clear();
        consumer.receive(world);
        if let Some(last) = consumer.dispatched.len().checked_sub(1) {
            let ack = consumer.ack(AckType::Standard, 0, last);
            consumer.send_commands(world, [OpenwireCommand::MessageAck(ack)]);
        }
    })
}

#[test]
fn a_rocketmq_consumer_keeps_up() {
    for timing in [LONG_TURNS, LATE_ANSWERS] {
        assert_fair(timing, |timing| rocketmq_counts("32", timing));
    }
}

fn rocketmq_counts(messages_per_pull: &str, timing: FloodTiming) -> FloodCounts {
    const QUEUES: [&str; 4] = ["0", "1", "2", "3"];
    let mut world = harness();
    let mut producer = RocketmqTestClient::new(&mut world);
    producer.send(&mut world, "T", 0, "", "first");
    let mut consumer = RocketmqTestClient::new(&mut world);
    consumer.pull(&mut world, "T", 0, "*");
    world.use_sockets();
    for queue in QUEUES {
        let fields = send_fields("T", queue, "");
        producer.oneway(&mut world, RequestCode::SendMessageV2, &fields, b"text");
    }
    let flood = Flood {
        protocol: Protocol::Rocketmq,
        publisher: producer.session,
        sync_turns: 2,
    };
    let mut offsets = QUEUES.map(|_| "0".to_owned());
    flood.run(&mut world, timing, |world| {
        let mut answers = consumer.take(world);
        answers.sort_by_key(|answer| answer.opaque);
        for (offset, answer) in offsets.iter_mut().zip(answers) {
            *offset = answer.field("nextBeginOffset").into();
        }
        for (queue, offset) in QUEUES.into_iter().zip(&offsets) {
            let mut fields = pull_fields("T", offset, "*", "4", "0");
            fields[2] = ("queueId", queue);
            fields[4] = ("maxMsgNums", messages_per_pull);
            consumer.send_request(world, RequestCode::PullMessage, &fields, &[]);
        }
    })
}
