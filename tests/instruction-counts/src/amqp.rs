//! AMQP: publisher confirms, a consumer with prefetch, and acknowledgements of whole batches.

use std::time::Instant;

use amqp::client::{
    self, AmqpClient, AmqpClientOptions, PERSISTENT, bind, consume, declare, encoded, exchange,
    exclusive, qos,
};
use amqp::{BasicProperties, ChannelNumber, DeliveryTag, FrameMax, Method, TableRef, encode};
use front_amqp::{AmqpFrontend, AmqpSettings};
use gateway::frontend::Protocol;

use crate::world::ConversationWorld;
use crate::{BATCH, BODY, patch, places};

/// Placeholder for a delivery tag in a template.
const MARKER: u64 = 0x7a7b_7c7d_7e7f_0102;
/// Number of measurements.
const TIMED: u32 = 2_000;
/// Number of bindings per queue.
const KEYS: u64 = 100;

pub fn exchange_messages(count: u64) {
    let mut world = open_world();
    let confirm = Method::ConfirmSelect { nowait: false };
    send_methods(
        &mut world,
        &[declare("q"), confirm, qos(1000, false), consume("q", "")],
    );
    let mut batch = Vec::new();
    let ack = Method::BasicAck {
        delivery_tag: DeliveryTag(MARKER),
        multiple: true,
    };
    encode::method(&mut batch, ChannelNumber(1), &ack);
    let tag = places(&batch, MARKER);
    assert_eq!(tag.len(), 1);
    let acks_end = batch.len();
    for _ in 0..BATCH {
        batch.extend(publish("", "q", &PERSISTENT));
    }
    let mut received_bytes = 0;
    for number in 0..count / BATCH {
        // The first batch has nothing to acknowledge.
        let from = if number == 0 { acks_end } else { 0 };
        patch(&mut batch, &tag, number * BATCH);
        world.forget();
        world.send(&batch[from..]);
        received_bytes += world.received().len();
    }
    let least = (count / BATCH * BATCH) as usize * BODY;
    assert!(
        received_bytes > least,
        "{received_bytes} bytes came of {least}"
    );
    world.assert_acknowledged(count);
}

/// Nanoseconds per publish through an exchange of this type with `bindings` bindings, of which one
/// matches.
pub fn route(kind: &str, bindings: u64) -> u64 {
    let mut world = open_world();
    send_methods(&mut world, &[exchange("many", kind)]);
    for number in 0..bindings {
        let queue = format!("q{}", number / KEYS);
        if number % KEYS == 0 {
            send_methods(
                &mut world,
                &[
                    declare(&queue),
                    Method::BasicConsume {
                        queue: &queue,
                        consumer_tag: "",
                        no_local: false,
                        no_ack: true,
                        exclusive: false,
                        nowait: false,
                        arguments: TableRef::EMPTY,
                    },
                ],
            );
        }
        // The last word of a topic binding is a wildcard.
        let key = if kind == "topic" {
            format!("k.{number}.*")
        } else {
            format!("k.{number}.x")
        };
        send_methods(&mut world, &[bind(&queue, "many", &key)]);
    }
    let batches: Vec<Vec<u8>> = (0..TIMED)
        .map(|number| {
            let key = |n: u64| {
                format!(
                    "k.{}.x",
                    (u64::from(number) * 7919 + n * 104_729) % bindings
                )
            };
            (0..BATCH)
                .flat_map(|n| publish("many", &key(n), &PERSISTENT))
                .collect()
        })
        .collect();
    measure(&mut world, &batches, BATCH as usize * BODY) / BATCH
}

/// Nanoseconds to declare and delete an exclusive queue while `queues` others exist.
pub fn exclusive_queues(queues: u64) -> u64 {
    let mut world = open_world();
    for number in 0..queues {
        send_methods(&mut world, &[exclusive(&format!("other-{number}"))]);
    }
    let cycles: Vec<Vec<u8>> = (0..TIMED)
        .map(|number| {
            let name = format!("reply-{number}");
            let delete = Method::QueueDelete {
                queue: &name,
                if_unused: false,
                if_empty: false,
                nowait: false,
            };
            encoded(&[exclusive(&name), delete])
        })
        .collect();
    // Size of the answers declare-ok and delete-ok.
    measure(&mut world, &cycles, 24)
}

/// Median time to handle one element of `sayings`. Each must get an answer of at least
/// `answer_bytes_min`.
fn measure(world: &mut ConversationWorld, requests: &[Vec<u8>], answer_bytes_min: usize) -> u64 {
    let mut times: Vec<u64> = Vec::with_capacity(requests.len());
    for bytes in requests {
        world.forget();
        let start = Instant::now();
        world.send(bytes);
        times.push(start.elapsed().as_nanos() as u64);
        assert!(
            world.received().len() >= answer_bytes_min,
            "{} bytes were answered",
            world.received().len()
        );
    }
    times.sort_unstable();
    times[times.len() / 2]
}

/// A connection after the handshake, with channel 1 open.
fn open_world() -> ConversationWorld {
    let mut world = ConversationWorld::new(
        Protocol::Amqp,
        AmqpFrontend::new(AmqpSettings::default()).boxed(),
    );
    let mut out = Vec::new();
    let mut client = AmqpClient::connect(AmqpClientOptions::default(), &mut out);
    while !client.is_open() {
        world.forget();
        world.send(&std::mem::take(&mut out));
        let read = client.receive(world.received(), &mut out, |_, _| Ok::<_, String>(()));
        read.expect("the handshake of the broker");
    }
    send_methods(&mut world, &[Method::ChannelOpen]);
    world
}

/// Sends methods on channel 1 and checks that there is an answer.
fn send_methods(world: &mut ConversationWorld, methods: &[Method<'_>]) {
    world.forget();
    world.send(&encoded(methods));
    assert!(!world.received().is_empty(), "no answer to {methods:?}");
}

fn publish(exchange: &str, routing_key: &str, properties: &BasicProperties<'_>) -> Vec<u8> {
    let method = client::publish(exchange, routing_key);
    let properties = properties.to_bytes().expect("small properties");
    let mut bytes = Vec::new();
    encode::content(
        &mut bytes,
        ChannelNumber(1),
        &method,
        &properties,
        &[b'x'; BODY],
        FrameMax::DEFAULT,
    );
    bytes
}
