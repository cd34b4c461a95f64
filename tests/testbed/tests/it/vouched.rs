//! No sender forges what the broker vouches for, for a consumer or a filter of any protocol.

use amqp::{BasicProperties, Table, TableRef};
use broker::id::SessionId;
use gateway::frontend::StompDialect;
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{BrokerId, ConsumerInfo, OpenwireCommand};
use remoting::RequestCode;

use testbed::amqp_client::{AmqpTestClient, PERSISTENT};
use testbed::broker_network::{connector, duplex};
use testbed::harness::GatewayHarness;
use testbed::openwire_client::{self, OpenwireTestClient, queue, topic};
use testbed::rocketmq_client::{RocketmqTestClient, pull_fields, send_fields};
use testbed::transcript::{TranscriptClient, harness};
use testbed::transcript_amqp::AmqpTranscriptClient;
use testbed::transcript_words::TranscriptLine;

const FORGED: &str = "forged";
const COUNT: i32 = 7777;

const OF_JMS: &str =
    "JMSXUserID JMSXDeliveryCount JMSRedelivered JMSActiveMQBrokerInTime JMSActiveMQBrokerOutTime";
const OF_AMQP: &str = "x-delivery-count x-acquired-count";
/// An AMQP publisher may set these for AMQP consumers, as in RabbitMQ.
const OF_AMQP_HISTORY: &str =
    "x-death x-first-death-queue x-last-death-reason x-stream-offset x-user-id";
const OF_ROCKETMQ: &str = "TROIKA_USER";

fn names(lists: &[&'static str]) -> Vec<&'static str> {
    lists.iter().flat_map(|list| list.split(' ')).collect()
}

fn all_names() -> Vec<&'static str> {
    names(&[
        OF_JMS,
        OF_AMQP,
        OF_AMQP_HISTORY,
        OF_ROCKETMQ,
        "RECONSUME_TIMES honest",
    ])
}

/// What is sent to `topic://t` or to the RocketMQ topic `T` reaches `T`, the quorum queue `amqp` and the queues `jms`,
/// `filtered`, `activemq` and `rabbitmq`.
fn connected() -> (GatewayHarness, AmqpTranscriptClient) {
    let mut world = harness();
    RocketmqTestClient::new(&mut world).send(&mut world, "T", 1, "", "creates the topic");
    let mut amqp = AmqpTranscriptClient::connect(&mut world, &mut TranscriptLine::of("").words());
    amqp.perform(&mut world, "queue.declare amqp durable x-queue-type=quorum");
    for name in ["amqp", "jms", "filtered", "activemq", "rabbitmq"] {
        if name != "amqp" {
            amqp.perform(&mut world, &format!("queue.declare {name} durable"));
        }
        amqp.perform(&mut world, &format!("queue.bind {name} T #"));
    }
    amqp.perform(&mut world, "exchange.bind T amq.topic t");
    amqp.receive(&mut world);
    (world, amqp)
}

fn stomp(world: &mut GatewayHarness, dialect: StompDialect) -> SessionId {
    let session = world.connect_stomp(dialect);
    world.send(
        session,
        b"CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\0",
    );
    assert!(world.take(session).starts_with(b"CONNECTED"));
    session
}

fn jms(world: &mut GatewayHarness, id: &str) -> OpenwireTestClient {
    let mut client = OpenwireTestClient::negotiate(world, id, &OpenwireTestClient::plain());
    let mut info = client.connection_info();
    (info.user_name, info.password) = (Some("guest".into()), Some("guest".into()));
    client.request(world, OpenwireCommand::ConnectionInfo(info));
    let session = client.session_info(1);
    client.send_commands(world, [session]);
    client
}

fn jms_properties(names: &[&str]) -> Vec<u8> {
    let forged = |name: &&str| ((*name).into(), OpenwireValue::String(FORGED.into()));
    let mut bytes = Vec::new();
    encode_map(&Vec::from_iter(names.iter().map(forged)), &mut bytes);
    bytes
}

/// Sends one message with every claim that the protocol can express.
fn forge(world: &mut GatewayHarness, sender: &str) {
    let claims = all_names();
    match sender {
        "amqp" => {
            let table = claims
                .iter()
                .fold(Table::new(), |table, name| table.with(name, FORGED));
            let table = table.to_bytes();
            let properties = BasicProperties {
                headers: TableRef::parse(&table).ok(),
                ..PERSISTENT
            };
            AmqpTestClient::open(world).publish(world, "amq.topic", "t", &properties, b"text");
        }
        "openwire" | "overlong" => {
            let mut client = jms(world, "ID:sender");
            let mut message = client.text(topic("t"), "text");
            let mut bytes = jms_properties(&claims);
            if sender == "overlong" {
                // The first name is JMSXUserID. Java reads these two bytes as its X.
                bytes = jms_properties(&["JMS..UserID", "honest"]);
                bytes[9..11].copy_from_slice(&[0xC1, 0x98]);
            } else {
                message.user_id = Some(FORGED.into());
            }
            message.marshalled_properties = Some(bytes.into());
            message.broker_path = Some(vec![BrokerId {
                value: FORGED.into(),
            }]);
            message.redelivery_counter = COUNT;
            (message.broker_in_time, message.broker_out_time) = (COUNT.into(), COUNT.into());
            client.request(world, OpenwireCommand::Message(message));
        }
        "rocketmq" => {
            let properties = String::from_iter(
                claims
                    .iter()
                    .map(|name| format!("{name}\u{1}{FORGED}\u{2}")),
            );
            let (mut fields, count) = (send_fields("T", "0", &properties), COUNT.to_string());
            fields.push(("j", &count));
            RocketmqTestClient::new(world).request(
                world,
                RequestCode::SendMessageV2,
                &fields,
                b"text",
            );
        }
        _ => {
            let session = stomp(world, StompDialect::Activemq);
            let claims = claims.iter().chain(&["user-id", "user-id ", "redelivered"]);
            let headers = String::from_iter(claims.map(|name| format!("{name}:{FORGED}\n")));
            world.send(
                session,
                format!("SEND\ndestination:/topic/t\n{headers}\ntext\0").as_bytes(),
            );
        }
    }
}

/// `shown` must have the sender's ordinary property, and none of these with its value.
#[track_caller]
fn check(sender: &str, shown: &str, between: &str, lists: &[&'static str]) {
    let has = |name: &str| shown.contains(&format!("{name}{between}{FORGED}"));
    assert!(has("honest"), "{sender}: {shown}");
    for name in names(lists) {
        assert!(!has(name), "{sender} has forged {name}: {shown}");
    }
    assert!(!shown.contains(&COUNT.to_string()), "{sender}: {shown}");
}

#[test]
fn no_sender_forges_a_field_for_any_consumer() {
    for sender in ["amqp", "openwire", "overlong", "stomp", "rocketmq"] {
        let (mut world, mut amqp) = connected();
        forge(&mut world, sender);
        let user = ["openwire", "overlong"]
            .contains(&sender)
            .then_some("guest");

        amqp.perform(&mut world, "basic.get amqp");
        let got = amqp.receive(&mut world).concat();
        match sender {
            "amqp" => check(sender, &got, "=", &[OF_AMQP]),
            "rocketmq" => check(
                sender,
                &got,
                "=",
                &[OF_AMQP, OF_AMQP_HISTORY, "RECONSUME_TIMES"],
            ),
            _ => check(sender, &got, "=", &[OF_AMQP, OF_AMQP_HISTORY]),
        }

        let mut consumer = jms(&mut world, "ID:consumer");
        let claims = names(&[OF_JMS, OF_ROCKETMQ])
            .into_iter()
            .filter(|name| name.contains("ser") || name.contains("USER"));
        let selector = String::from_iter(claims.map(|name| format!("{name} = '{FORGED}' OR ")));
        let info = ConsumerInfo {
            selector: Some(
                format!("{selector}JMSXDeliveryCount > 1 OR JMSActiveMQBrokerOutTime > 0").into(),
            ),
            ..consumer.consumer(1, queue("filtered"), 1)
        };
        consumer.request(&mut world, OpenwireCommand::ConsumerInfo(info));
        assert!(
            consumer.dispatched.is_empty(),
            "{sender} has deceived a selector"
        );
        consumer.consume(&mut world, 2, queue("jms"), 1);
        let message = &consumer.dispatched[0].message;
        assert_eq!(message.user_id, user.map(Into::into), "{sender}");
        assert_eq!(
            (message.redelivery_counter, &message.broker_path),
            (0, &None)
        );
        assert!(message.broker_in_time > COUNT.into() && message.broker_out_time > COUNT.into());
        let properties = String::from_utf8_lossy(message.marshalled_properties.as_deref().unwrap());
        // JMS clients read the other names from the fields.
        let is_native = !["amqp", "rocketmq"].contains(&sender);
        let of_jms = if is_native { "UserID" } else { OF_JMS };
        check(sender, &properties, "\t\0\u{6}", &[of_jms]);

        for (name, dialect, own) in [
            ("activemq", StompDialect::Activemq, "redelivered"),
            ("rabbitmq", StompDialect::Rabbitmq, "redelivered user-id"),
        ] {
            let session = stomp(&mut world, dialect);
            let subscribe = format!("SUBSCRIBE\nid:1\ndestination:/queue/{name}\n\n\0");
            world.send(session, subscribe.as_bytes());
            let frame = String::from_utf8(world.take(session))
                .unwrap()
                .replace(" :", ":");
            check(
                sender,
                &frame,
                ":",
                &[OF_JMS, OF_AMQP, OF_AMQP_HISTORY, own],
            );
        }

        let mut puller = RocketmqTestClient::new(&mut world);
        let pulled = ["0", "1", "2", "3"].map(|number| {
            let mut fields = pull_fields("T", "0", "*", "4", "0");
            fields.retain(|(key, _)| *key != "queueId");
            fields.push(("queueId", number));
            puller.request(&mut world, RequestCode::PullMessage, &fields, &[])
        });
        let mut records = pulled.iter().flat_map(|answer| answer.records());
        let record = records.find(|record| record.body == b"text").unwrap();
        check(sender, record.properties, "\u{1}", &[OF_ROCKETMQ]);
        assert_eq!(record.properties().get("TROIKA_USER"), user, "{sender}");
        assert_eq!(record.reconsume_times, 0, "{sender}");
    }
}

#[test]
fn a_dialled_broker_passes_the_user_id_on() {
    let mut settings = openwire_client::settings();
    settings.networks.connectors = vec![connector("b", duplex())];
    let (mut world, mut peer) = openwire_client::dialled_peer(settings);
    peer.receive(&mut world);
    let mut message = peer.text(queue("q"), "text");
    message.user_id = Some("far".into());
    peer.request(&mut world, OpenwireCommand::Message(message));
    let mut consumer = jms(&mut world, "ID:consumer");
    consumer.consume(&mut world, 1, queue("q"), 1);
    assert_eq!(consumer.dispatched[0].message.user_id, Some("far".into()));
}
