//! What the dialects of STOMP have of ActiveMQ, where a transcript would hide it or show too much.

use amqp::BasicProperties;
use broker::id::SessionId;
use gateway::frontend::StompDialect::{self, Activemq, Rabbitmq};
use jms::ActivemqSettings;

use testbed::amqp_client::AmqpTestClient;
use testbed::harness::GatewayHarness;
use testbed::transcript::frontends_for;

fn node(settings: &ActivemqSettings) -> GatewayHarness {
    let mut world = GatewayHarness::new(frontends_for(settings));
    world.advance_time(1);
    world
}

fn received(world: &mut GatewayHarness, session: SessionId) -> String {
    world.run();
    String::from_utf8(world.take(session)).expect("text")
}

/// Sends a frame without a body, whose lines are the words of `frame`. Returns the answers.
fn ask(world: &mut GatewayHarness, session: SessionId, frame: &str) -> String {
    world.send(
        session,
        format!("{}\n\n\0", frame.replace(' ', "\n")).as_bytes(),
    );
    received(world, session)
}

fn client(world: &mut GatewayHarness, dialect: StompDialect) -> SessionId {
    let session = world.connect_stomp(dialect);
    let answer = ask(
        world,
        session,
        "CONNECT accept-version:1.2 login:guest passcode:guest",
    );
    assert!(answer.starts_with("CONNECTED"), "{answer}");
    session
}

/// The values of a header in all frames.
fn header<'a>(frames: &'a str, name: &str) -> Vec<&'a str> {
    let value = |line: &'a str| line.strip_prefix(name)?.strip_prefix(':');
    frames.lines().filter_map(value).collect()
}

fn check_contains(frames: &str, parts: &[&str]) {
    for part in parts {
        assert!(frames.contains(part), "no {part} in {frames}");
    }
}

#[test]
fn a_message_of_another_protocol_has_its_original_destination() {
    const QUEUE: &str = "Consumer.A.VirtualTopic.devices.17";
    let world = &mut node(&ActivemqSettings::default());
    let (worker, mut device) = (client(world, Activemq), AmqpTestClient::open(world));
    ask(
        world,
        worker,
        &format!("SUBSCRIBE id:1 destination:/queue/{QUEUE}"),
    );
    for (exchange, key, expected) in [
        (
            "amq.topic",
            "VirtualTopic.devices.17",
            &["/topic/VirtualTopic.devices.17"][..],
        ),
        ("", QUEUE, &[]),
    ] {
        device.publish(
            world,
            exchange,
            key,
            &BasicProperties::default(),
            b"reading",
        );
        let frames = received(world, worker);
        check_contains(&frames, &["reading"]);
        assert_eq!(header(&frames, "original-destination"), expected);
    }
}

#[test]
fn a_message_without_a_timestamp_has_that_of_its_arrival() {
    let world = &mut node(&ActivemqSettings::default());
    let (session, seconds) = (client(world, Rabbitmq), world.now().0 / 1000);
    ask(world, session, "SEND destination:/queue/q");
    ask(world, session, "SEND destination:/queue/q timestamp:7");
    world.advance_time(2000);
    let frames = ask(world, session, "SUBSCRIBE id:1 destination:/queue/q");
    assert_eq!(
        header(&frames, "timestamp"),
        [seconds.to_string().as_str(), "7"]
    );
}

#[test]
fn statistics_are_xml_in_activemqs_dialect_unless_the_subscriber_asks_for_json() {
    let mut settings = ActivemqSettings::default();
    settings.plugins.statistics = true;
    for (more, form, size) in [
        ("", "jms-map-xml", "<string>size</string>"),
        (
            " transformation:jms-map-json",
            "jms-map-json",
            r#""string":"size""#,
        ),
    ] {
        let world = &mut node(&settings);
        let session = client(world, Activemq);
        ask(world, session, "SEND destination:/queue/q");
        let subscribe = format!("SUBSCRIBE id:1 destination:/temp-queue/r{more}");
        ask(world, session, &subscribe);
        let request = "SEND destination:ActiveMQ.Statistics.Destination.q reply-to:/temp-queue/r";
        let reply = ask(world, session, request);
        assert_eq!(header(&reply, "transformation"), [form]);
        check_contains(&reply, &[size]);
    }
}

#[test]
fn statistics_count_and_answer_a_client_of_rabbitmqs_dialect() {
    const REQUEST: &str = "SEND destination:/queue/ActiveMQ.Statistics";
    let mut settings = ActivemqSettings::default();
    settings.plugins.statistics = true;
    let world = &mut node(&settings);
    let session = client(world, Rabbitmq);
    ask(world, session, "SEND destination:/queue/q");
    world.advance_time(2000);
    let subscribe = "SUBSCRIBE id:1 destination:/queue/q ack:client prefetch-count:1";
    let message = ask(world, session, subscribe);
    ask(
        world,
        session,
        &format!("ACK id:{}", header(&message, "ack")[0]),
    );

    let request =
        format!("{REQUEST}.Destination.q reply-to:/temp-queue/r correlation-id:c receipt:1");
    let parts = [
        "receipt-id:1",
        "correlation-id:c",
        r#""dequeueCount":1,"#,
        r#""maxEnqueueTime":2000"#,
    ];
    check_contains(&ask(world, session, &request), &parts);
    assert!(
        world
            .queue_status("ActiveMQ.Statistics.Destination.q")
            .is_none()
    );

    ask(
        world,
        session,
        &format!("{REQUEST}.Subscription reply-to:/queue/new"),
    );
    let reply = ask(world, session, "SUBSCRIBE id:2 destination:/queue/new");
    check_contains(
        &reply,
        &[r#""dequeueCounter":1,"#, r#""slowConsumer":false"#],
    );

    let request =
        format!("{REQUEST}.Broker reply-to:/queue/new ActiveMQ.Statistics.Broker.Reset:true");
    check_contains(
        &ask(world, session, &request),
        &["ERROR", "is not supported"],
    );
}

#[test]
fn a_subscriber_of_rabbitmqs_dialect_causes_advisories() {
    let mut settings = ActivemqSettings::default();
    let wanted = &mut settings.policies.others.advisories;
    (wanted.dispatched, wanted.consumed, wanted.slow_consumer) = (true, true, true);
    let world = &mut node(&settings);
    let (watcher, session) = (client(world, Activemq), client(world, Rabbitmq));
    for topic in [
        "MessageDispatched",
        "MessageConsumed",
        "SlowConsumer",
        "Consumer.Topic",
    ] {
        let subscribe =
            format!("SUBSCRIBE id:{topic} destination:/topic/ActiveMQ.Advisory.{topic}.>");
        ask(world, watcher, &subscribe);
    }
    let mut check = |frame: &str, advised: &[&str]| {
        let answer = ask(world, session, frame);
        assert_eq!(
            header(&received(world, watcher), "subscription"),
            advised,
            "{frame}"
        );
        answer
    };
    check("SEND destination:/queue/q", &[]);
    check("SEND destination:/queue/q", &[]);
    let subscribe = "SUBSCRIBE id:1 destination:/queue/q ack:client prefetch-count:1";
    let first = check(subscribe, &["MessageDispatched", "SlowConsumer"]);
    let nack = format!("NACK requeue:false id:{}", header(&first, "ack")[0]);
    let second = check(&nack, &["MessageDispatched"]);
    check(
        &format!("ACK id:{}", header(&second, "ack")[0]),
        &["MessageConsumed"],
    );
    check("SUBSCRIBE id:2 destination:/topic/t", &["Consumer.Topic"]);
    check(
        "SEND destination:/topic/t",
        &["MessageDispatched", "MessageConsumed"],
    );
    check("UNSUBSCRIBE id:2", &["Consumer.Topic"]);
}
