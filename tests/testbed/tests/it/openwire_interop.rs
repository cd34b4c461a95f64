//! Tests of OpenWire together with AMQP: one queue and one topic.

use amqp::{BasicProperties, Method};
use openwire::*;

use testbed::openwire_client::{OpenwireTestClient, queue, topic};
use testbed::transcript::harness;

#[test]
fn a_queue_is_one_queue_for_both() {
    let mut world = harness();
    let mut jms = OpenwireTestClient::open(&mut world, "ID:1");
    let mut rabbit = testbed::amqp_client::AmqpTestClient::open(&mut world);
    assert_eq!(
        jms.send(&mut world, queue("orders"), "from jms"),
        ["Response 3"]
    );
    let get = Method::BasicGet {
        queue: "orders",
        no_ack: true,
    };
    let received = rabbit.call(&mut world, 1, &[get]);
    assert!(received[0].ends_with(": from jms"), "{received:?}");

    let text = BasicProperties {
        content_type: Some(b"text/plain"),
        message_id: Some(b"m-1"),
        correlation_id: Some(b"c-1"),
        ..BasicProperties::default()
    };
    rabbit.publish(&mut world, "", "orders", &text, b"from rabbit");
    rabbit.publish(
        &mut world,
        "",
        "orders",
        &BasicProperties::default(),
        b"\x00\x01",
    );
    let received = jms.consume(&mut world, 1, queue("orders"), 10);
    assert_eq!(received.len(), 3, "{received:?}");
    assert!(
        received.contains(&"Dispatch 1 queue://orders from rabbit".to_owned()),
        "{received:?}"
    );
    let given = &jms.dispatched[0].message;
    assert_eq!(given.correlation_id, Some("c-1".into()));
    assert_eq!(given.message_id.as_ref().unwrap().to_string(), "ID:m-1");
    assert_eq!(jms.dispatched[1].message.kind, MessageKind::Bytes);
    // Messages of other protocols have distinct ids, made of their record numbers.
    let range = jms.ack(AckType::Standard, 0, 1);
    assert_eq!(
        jms.request(&mut world, OpenwireCommand::MessageAck(range)),
        ["Response 5"]
    );
    let empty = rabbit.call(
        &mut world,
        1,
        &[Method::BasicGet {
            queue: "orders",
            no_ack: true,
        }],
    );
    assert_eq!(empty, ["1 basic.get-empty"]);
}

#[test]
fn a_topic_is_a_key_for_both() {
    let mut world = harness();
    let mut jms = OpenwireTestClient::open(&mut world, "ID:1");
    let mut rabbit = testbed::amqp_client::AmqpTestClient::open(&mut world);
    assert_eq!(
        jms.consume(&mut world, 1, topic("news.>"), 10),
        ["Response 3"]
    );
    let text = BasicProperties {
        content_type: Some(b"text/plain"),
        ..BasicProperties::default()
    };
    rabbit.publish(&mut world, "amq.topic", "news.eu", &text, b"hello");
    assert_eq!(
        jms.receive(&mut world),
        ["Dispatch 1 topic://news.eu hello"]
    );
    assert_eq!(
        jms.dispatched[0].message.destination,
        Some(topic("news.eu"))
    );
}

#[test]
fn selectors_match_amqp_messages() {
    let mut world = harness();
    let mut jms = OpenwireTestClient::open(&mut world, "ID:1");
    let mut rabbit = testbed::amqp_client::AmqpTestClient::open(&mut world);
    let mut info = jms.consumer(1, queue("picked"), 10);
    info.selector = Some("JMSCorrelationID = 'yes'".into());
    assert_eq!(
        jms.request(&mut world, OpenwireCommand::ConsumerInfo(info)),
        ["Response 3"]
    );
    for id in [&b"no"[..], b"yes"] {
        let properties = BasicProperties {
            content_type: Some(b"text/plain"),
            correlation_id: Some(id),
            ..BasicProperties::default()
        };
        rabbit.publish(&mut world, "", "picked", &properties, id);
    }
    assert_eq!(jms.receive(&mut world), ["Dispatch 1 queue://picked yes"]);
}

#[test]
fn a_queue_deleted_over_amqp_is_reattached() {
    let mut world = harness();
    let mut jms = OpenwireTestClient::open(&mut world, "ID:1");
    let mut rabbit = testbed::amqp_client::AmqpTestClient::open(&mut world);
    assert_eq!(jms.consume(&mut world, 1, queue("q"), 10), ["Response 3"]);
    let delete = Method::QueueDelete {
        queue: "q",
        if_unused: false,
        if_empty: false,
        nowait: false,
    };
    assert_eq!(
        rabbit.call(&mut world, 1, &[delete]),
        ["1 queue.delete-ok 0"]
    );
    let received = jms.send(&mut world, queue("q"), "m");
    assert!(
        received.contains(&"Dispatch 1 queue://q m".to_owned()),
        "{received:?}"
    );
}

/// A consumer gets the messages that arrive after it, a browser all of them. Neither takes any.
#[test]
fn jms_clients_use_a_stream_like_a_topic() {
    let mut world = harness();
    let mut jms = OpenwireTestClient::open(&mut world, "ID:1");
    let mut rabbit = testbed::amqp_client::AmqpTestClient::open(&mut world);
    let arguments = amqp::Table::new().with("x-queue-type", "stream").to_bytes();
    let declare = Method::QueueDeclare {
        queue: "story",
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: false,
        nowait: false,
        arguments: amqp::TableRef::parse(&arguments).unwrap(),
    };
    let declared = rabbit.call(&mut world, 1, &[declare]);
    assert_eq!(declared, ["1 queue.declare-ok story 0 0"]);
    assert_eq!(jms.send(&mut world, queue("story"), "one"), ["Response 3"]);
    let attached = jms.consume(&mut world, 1, queue("story"), 1);
    assert_eq!(attached, ["Response 4"]);
    let sent = jms.send(&mut world, queue("story"), "two");
    assert_eq!(sent, ["Response 5", "Dispatch 1 queue://story two"]);
    // A poison message stays in the stream, too.
    let ack = jms.ack(AckType::Poison, 0, 0);
    jms.request(&mut world, OpenwireCommand::MessageAck(ack));
    let text = BasicProperties {
        content_type: Some(b"text/plain"),
        ..BasicProperties::default()
    };
    rabbit.publish(&mut world, "", "story", &text, b"three");
    assert_eq!(jms.receive(&mut world), ["Dispatch 1 queue://story three"]);
    let mut browser = jms.consumer(2, queue("story"), 10);
    browser.browser = true;
    let browsed = jms.request(&mut world, OpenwireCommand::ConsumerInfo(browser));
    let browsed: Vec<_> = browsed.iter().filter(|line| line.contains(' ')).collect();
    assert_eq!(browsed.len(), 5, "{browsed:?}");
}

#[test]
fn a_compressed_message_is_alone_in_its_chunk() {
    use testbed::stream_client::{StreamPeer, frontends};

    let mut both = frontends();
    both.extend(testbed::openwire_client::frontends());
    let world = &mut testbed::harness::GatewayHarness::new(both);
    world.run();
    let mut reader = StreamPeer::open(world);
    assert_eq!(reader.say(world, "create s"), "create ok");
    let mut jms = OpenwireTestClient::open(world, "ID:1");
    for compressed in [false, false, true, true, false, false] {
        let message = Message {
            compressed,
            ..jms.text(queue("s"), "text")
        };
        jms.request(world, OpenwireCommand::Message(message));
    }
    let answers = reader.say(world, "subscribe 0 s first 10");
    let starts = Vec::from_iter(answers.split(' ').filter(|word| word.starts_with('@')));
    assert_eq!(starts, ["@0", "@2", "@3", "@4"], "{answers}");
}
