//! A body is never changed to fit a RocketMQ topic, and a refused sender learns of it even without confirms.

use amqp::{BasicProperties, Method, Table, TableRef};
use broker::id::Durability;
use broker::partition_body::BYTES_MAX;
use broker::topology::{DeadLetter, QueueOptions, QueueSpec, TopologyChange};
use front_amqp10::{Amqp10Frontend, Amqp10Settings};
use gateway::frontend::Protocol;
use mqtt::MqttPacket;
use openwire::{Message, MessageKind, OpenwireCommand, TransactionStep};
use remoting::{RequestCode, ResponseCode};

use testbed::amqp_client::{AmqpTestClient, PLAIN};
use testbed::amqp10_client::{self, Amqp10Peer};
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{self, MqttPeer};
use testbed::openwire_client::{OpenwireTestClient, queue, topic};
use testbed::rocketmq_client::{RocketmqTestClient, pop_fields, pull_fields};
use testbed::transcript::harness;

const REFUSAL: &str = "the limit of 15728640 bytes of a body for a topic is reached";

fn bind(source: &str) -> Method<'_> {
    Method::ExchangeBind {
        destination: "T",
        source,
        routing_key: "#",
        nowait: false,
        arguments: TableRef::default(),
    }
}

/// The topic `T` has one message, and gets all that is sent to the topics of JMS and MQTT.
fn with_topic() -> (GatewayHarness, RocketmqTestClient) {
    let mut all = testbed::transcript::frontends_for(&Default::default());
    let amqp10 = Amqp10Frontend::new(Amqp10Settings::default(), Default::default());
    all.push((Protocol::Amqp10, Box::new(amqp10)));
    all.extend(mqtt_client::frontends().pop());
    let mut world = GatewayHarness::new(all);
    world.advance_time(1);
    let mut rocket = RocketmqTestClient::new(&mut world);
    rocket.send(&mut world, "T", 0, "", "first");
    let answer = AmqpTestClient::open(&mut world).call(&mut world, 1, &[bind("amq.topic")]);
    assert!(answer[0].contains("bind-ok"), "{answer:?}");
    (world, rocket)
}

/// The sizes of the bodies that a pull consumer gets from all queues, without the first message.
fn pulled(world: &mut GatewayHarness, rocket: &mut RocketmqTestClient) -> Vec<usize> {
    let mut sizes = Vec::new();
    for queue in ["0", "1", "2", "3"] {
        let mut offset = String::from(if queue == "0" { "1" } else { "0" });
        loop {
            let mut fields = pull_fields("T", &offset, "*", "4", "0");
            fields.retain(|(key, _)| *key != "queueId");
            fields.push(("queueId", queue));
            let found = rocket.request(world, RequestCode::PullMessage, &fields, &[]);
            if found.code == ResponseCode::PullNotFound.to_wire() {
                break;
            }
            assert_eq!(found.code == 0, !found.body.is_empty(), "{}", found.remark);
            sizes.extend(found.records().iter().map(|it| it.body.len()));
            assert_ne!(found.field("nextBeginOffset"), offset);
            offset = found.field("nextBeginOffset").to_owned();
        }
    }
    sizes
}

fn assert_refused(answer: &[String], kind: &str) {
    let is_refusal = |line: &String| line.contains(kind) && line.contains(REFUSAL);
    assert!(answer.iter().any(is_refusal), "{answer:?}");
}

#[test]
fn an_amqp_publisher_is_refused_above_the_limit() {
    let (mut world, mut rocket) = with_topic();
    for exchange in ["T", "amq.topic"] {
        let mut client = AmqpTestClient::open(&mut world);
        let answer = client.publish(&mut world, exchange, "k", &PLAIN, &vec![0; BYTES_MAX + 1]);
        assert_refused(&answer, "channel.close 406");
    }
    AmqpTestClient::open(&mut world).publish(&mut world, "T", "k", &PLAIN, &vec![0; BYTES_MAX]);
    assert_eq!(pulled(&mut world, &mut rocket), [BYTES_MAX]);
}

#[test]
fn a_jms_producer_is_refused_by_the_size_that_consumers_would_get() {
    let (mut world, mut rocket) = with_topic();
    let mut client = OpenwireTestClient::open(&mut world, "ID:a");
    let plain = vec![0; BYTES_MAX + 1];
    let deflated = remoting::message::deflate(&plain);
    for (content, compressed) in [(plain, false), (deflated, true)] {
        let large = |client: &mut OpenwireTestClient| Message {
            kind: MessageKind::Object,
            content: Some(content.clone().into()),
            compressed,
            ..client.text(topic("t"), "")
        };
        let message = OpenwireCommand::Message(large(&mut client));
        assert_refused(&client.request(&mut world, message), "Exception");
        let message = OpenwireCommand::Message(large(&mut client));
        client.send_frame(&mut world, &message);
        assert_refused(&client.receive(&mut world), "ConnectionError");

        let number = 1 + i64::from(compressed);
        client.send_frame(&mut world, &client.step(number, TransactionStep::Begin));
        let message = Message {
            transaction_id: client.transaction(number),
            ..large(&mut client)
        };
        client.request(&mut world, OpenwireCommand::Message(message));
        let commit = client.step(number, TransactionStep::CommitOnePhase);
        assert_refused(&client.request(&mut world, commit), "Exception");
    }
    assert_eq!(pulled(&mut world, &mut rocket), [0; 0]);
}

#[test]
fn an_asynchronous_send_to_a_full_queue_gets_a_connection_error() {
    let mut world = harness();
    let options = QueueOptions {
        messages_max: Some(1),
        overflow: Some(broker::topology::Overflow::Refuse),
        ..QueueOptions::default()
    };
    let spec = QueueSpec::new("q", Durability::Durable);
    world.change(TopologyChange::DeclareQueue(QueueSpec { options, ..spec }));
    let mut client = OpenwireTestClient::open(&mut world, "ID:a");
    let [first, second] = [0; 2].map(|_| {
        let message = OpenwireCommand::Message(client.text(queue("q"), "m"));
        client.send_frame(&mut world, &message);
        client.receive(&mut world).concat()
    });
    assert_eq!(first, "");
    assert!(
        second.starts_with("ConnectionError") && second.contains("is full"),
        "{second}"
    );
}

#[test]
fn publishers_of_mqtt_and_amqp_10_are_refused_with_and_without_an_answer() {
    let (mut world, mut rocket) = with_topic();
    let body = "x".repeat(BYTES_MAX + 1);
    for (qos, packet) in [(1, "puback #1 0x97"), (0, "disconnect 0x97")] {
        let mut client = MqttPeer::open(&mut world, mqtt_client::clean("c"));
        let publish = mqtt_client::message("t", &body, qos, qos.into());
        let answer = client.send(&mut world, MqttPacket::Publish(publish));
        assert!(answer.starts_with(packet), "{answer}");
    }
    for (settled, frame) in [(false, "rejected"), (true, "detach")] {
        let mut client = Amqp10Peer::open(&mut world);
        client.attach(&mut world, amqp10_client::sender(0, "/exchanges/T/k"));
        let (message, mut answers) = (amqp10_client::message(&body), Vec::new());
        let mut transfer = client.new_transfer(0);
        transfer.settled = Some(settled);
        let mut parts = message.chunks(60_000).peekable();
        while let Some(part) = parts.next() {
            transfer.more = parts.peek().is_some();
            answers.push(client.transfer(&mut world, transfer, part));
        }
        let answer = answers.concat();
        assert!(answer.contains(frame), "{answer}");
        assert!(answer.contains("amqp:resource-limit-exceeded"), "{answer}");
    }
    assert_eq!(pulled(&mut world, &mut rocket), [0; 0]);
}

#[test]
fn a_dead_letter_waits_in_its_queue_until_it_has_another_target() {
    let (mut world, mut rocket) = with_topic();
    let options = QueueOptions {
        message_ttl_ms: Some(10),
        dead_letter: Some(DeadLetter {
            address: "amq.fanout".into(),
            key: None,
            create_queue: false,
            persistent_only: false,
        }),
        ..QueueOptions::default()
    };
    let spec = QueueSpec::new("q", Durability::Durable);
    world.change(TopologyChange::DeclareQueue(QueueSpec { options, ..spec }));
    let mut client = AmqpTestClient::open(&mut world);
    client.call(&mut world, 1, &[bind("amq.fanout")]);
    client.publish(&mut world, "", "q", &PLAIN, &vec![0; BYTES_MAX + 1]);
    world.advance_time(2000);
    assert_eq!(pulled(&mut world, &mut rocket), [0; 0]);
    let (nowait, arguments) = (false, TableRef::default());
    let others = [
        amqp::client::declare_with("dead", arguments),
        Method::QueueBind {
            queue: "dead",
            exchange: "amq.fanout",
            routing_key: "",
            nowait,
            arguments,
        },
        Method::ExchangeUnbind {
            destination: "T",
            source: "amq.fanout",
            routing_key: "#",
            nowait,
            arguments,
        },
    ];
    client.call(&mut world, 1, &others);
    world.advance_time(2000);
    assert_eq!(world.queue_status("dead").unwrap().ready, 1);
}

/// The binding comes after the publish. That is how a topic still gets such a body.
#[test]
fn a_stored_body_arrives_whole_or_is_skipped_with_a_warning() {
    let (mut world, mut rocket) = with_topic();
    let mut client = AmqpTestClient::open(&mut world);
    let arguments = Table::new().with("x-delayed-type", "fanout").to_bytes();
    let declare = Method::ExchangeDeclare {
        exchange: "later",
        kind: "x-delayed-message",
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        nowait: false,
        arguments: TableRef::parse(&arguments).unwrap(),
    };
    client.call(
        &mut world,
        1,
        &[declare, Method::ConfirmSelect { nowait: false }],
    );
    let headers = Table::new().with("x-delay", 1000_i64).to_bytes();
    let properties = BasicProperties {
        headers: TableRef::parse(&headers).ok(),
        ..PLAIN
    };
    let publish = Method::BasicPublish {
        exchange: "later",
        routing_key: "k",
        mandatory: false,
        immediate: false,
    };
    let send = |client: &mut AmqpTestClient, world: &mut GatewayHarness, size: usize| {
        let mut bytes = Vec::new();
        let (channel, frame_max) = (
            amqp::ChannelNumber(1),
            amqp::FrameMax::new(1 << 16).unwrap(),
        );
        let (properties, body) = (properties.to_bytes().unwrap(), vec![0; size]);
        amqp::encode::content(&mut bytes, channel, &publish, &properties, &body, frame_max);
        world.send(client.session, &bytes);
        client.receive(world).concat()
    };
    for size in [16_000_000, 16 << 20] {
        assert!(send(&mut client, &mut world, size).contains("basic.ack"));
    }
    client.call(&mut world, 1, &[bind("later")]);
    assert!(send(&mut client, &mut world, 16_000_000).contains("basic.nack"));
    world.advance_time(1000);
    let warnings = |world: &GatewayHarness| -> u64 {
        let met = world.topology().limits_met().report();
        let own = met
            .iter()
            .filter(|it| it.limit.name.contains("stored body"));
        own.map(|it| it.times).sum()
    };
    assert_eq!(pulled(&mut world, &mut rocket), [16_000_000]);
    assert_eq!(warnings(&world), 1);

    // The second round comes after the leases of the first have expired. The skipped message does not come again.
    let mut sizes = std::collections::BTreeSet::new();
    for queue in ["0", "1", "2", "3"].repeat(2) {
        let changed = [("queueId", queue)];
        let found = rocket.request(
            &mut world,
            RequestCode::PopMessage,
            &pop_fields(&changed),
            &[],
        );
        sizes.extend(found.records().iter().map(|it| it.body.len()));
        world.advance_time(5000);
    }
    assert_eq!(Vec::from_iter(sizes), ["first".len(), 16_000_000]);
    assert_eq!(warnings(&world), 2);
}
