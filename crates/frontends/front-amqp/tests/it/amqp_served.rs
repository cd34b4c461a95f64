//! On a worker, a method can be parsed while deliveries are on their way to it.

use amqp::client::{self, ack, encoded, qos};
use amqp::{Method, Table, TableRef};
use testbed::amqp_client::{AmqpTestClient, harness};
use testbed::harness::GatewayHarness;

use crate::amqp_channels::Frames;

const CLOSE: Method<'static> = Method::ChannelClose {
    reply_code: 200,
    reply_text: "",
    class_id: 0,
    method_id: 0,
};

/// The first has a prefetch of 2, and holds the first two of six messages. The other one waits to become active.
fn consumers() -> (GatewayHarness, AmqpTestClient, AmqpTestClient) {
    let mut world = harness();
    world.use_workers();
    let [mut first, mut next] = [0; 2].map(|_| AmqpTestClient::open(&mut world));
    let arguments = Table::new().with("x-single-active-consumer", true);
    let arguments = arguments.to_bytes();
    let declare = client::declare_with("q", TableRef::parse(&arguments).unwrap());
    let consume = client::consume("q", "c");
    first.call(&mut world, 1, &[declare, qos(2, false), consume]);
    next.call(&mut world, 1, &[consume]);
    let publish = |frames: Frames, body: char| frames.publish(1, "q", &body.to_string());
    let frames = "012345".chars().fold(Frames::default(), publish);
    assert_eq!(bodies(&frames.send(&mut first, &mut world)), "01");
    assert_eq!(world.moved(), 2);
    (world, first, next)
}

fn bodies(lines: &[String]) -> String {
    let deliveries = lines.iter().filter(|it| it.contains("basic.deliver"));
    deliveries.filter_map(|it| it.chars().last()).collect()
}

#[test]
fn a_closed_channel_returns_all_its_messages_before_the_next_consumer_gets_any() {
    for (end, answer) in [(CLOSE, "channel.close-ok"), (ack(9), "channel.close 406")] {
        let (mut world, mut first, mut next) = consumers();
        world.send_ahead(first.session, &encoded(&[ack(1)]));
        world.send_ahead(first.session, &encoded(&[end]));
        world.run();
        assert_eq!(bodies(&next.receive(&mut world)), "12345");
        let lines = first.receive(&mut world);
        assert!(lines.len() == 1 && lines[0].contains(answer), "{lines:?}");
    }
}

#[test]
fn what_an_automatic_consumer_has_not_got_stays_in_the_queue() {
    let close_connection = Method::ConnectionClose {
        reply_code: 200,
        reply_text: "",
        class_id: 0,
        method_id: 0,
    };
    let cancel = Method::BasicCancel {
        consumer_tag: "c",
        nowait: false,
    };
    let ends = [(1, CLOSE), (1, ack(9)), (0, close_connection), (1, cancel)];
    for (channel, end) in ends {
        let mut world = harness();
        world.use_workers();
        let [mut reader, mut writer] = [0; 2].map(|_| AmqpTestClient::open(&mut world));
        let mut consume = client::consume("q", "c");
        if let Method::BasicConsume { no_ack, .. } = &mut consume {
            *no_ack = true;
        }
        reader.call(
            &mut world,
            1,
            &[client::declare_with("q", TableRef::EMPTY), consume],
        );
        Frames::default()
            .publish(1, "q", "0")
            .send(&mut writer, &mut world);
        assert_eq!(bodies(&reader.receive(&mut world)), "0");
        // The core delivers these before it gets the commands of the reader's end.
        let publishes = Frames::default().publish(1, "q", "1").publish(1, "q", "2");
        world.send_ahead(reader.session, &publishes.0);
        world.send_ahead(reader.session, &Frames::default().method(channel, &end).0);
        world.run();
        let sent = bodies(&reader.receive(&mut world));
        assert_eq!(
            sent,
            if matches!(end, Method::BasicCancel { .. }) {
                "12"
            } else {
                ""
            }
        );
        let left = bodies(&writer.call(&mut world, 1, &[client::consume("q", "d")]));
        assert_eq!(sent + &left, "12", "{end:?}");
    }
}

#[test]
fn a_shared_window_that_comes_and_goes_leaves_the_prefetch() {
    let (mut world, mut first, _next) = consumers();
    world.send_ahead(first.session, &encoded(&[ack(1)]));
    world.send_ahead(first.session, &encoded(&[qos(2, true), qos(0, true)]));
    world.run();
    assert_eq!(bodies(&first.receive(&mut world)), "2");
}
