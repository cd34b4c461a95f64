//! Users of an outside backend: what they share with a stored namesake, and how their requests wait for its
//! decisions. The transcripts of the front ends are played with such users, too.

use amqp::Method;
use broker::topology::{PermissionSpec, TopologyChange, UserSpec};
use gateway::access::{Action, AskedRight, Grant, GrantPattern, Grants, RightsDecision};
use mqtt::{MqttConnect, MqttPacket, MqttWill, Qos};
use openwire::{ConnectionInfo, ConsumerInfo, OpenwireCommand};

use testbed::amqp_client::{AmqpTestClient, PLAIN, bind, consume, declare, get};
use testbed::harness::GatewayHarness;
use testbed::harness_backend::{BackendPace, HarnessBackend, TTL_MS};
use testbed::mqtt_client::{self, MqttPeer, clean, lasting, properties};
use testbed::openwire_client::{OpenwireTestClient, queue, topic};
use testbed::transcript::harness;

const NOTHING: [&str; 0] = [];

fn asking(mut world: GatewayHarness) -> GatewayHarness {
    world.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
    world
}

fn is_refusal(lines: &[String]) -> bool {
    (lines.iter()).any(|line| line.contains("channel.close 403") || line.contains("not authorized"))
}

fn ready(world: &GatewayHarness, queue: &str) -> Option<u64> {
    world.queue_status(queue).map(|status| status.ready)
}

fn guest(connect: MqttConnect<'_>) -> MqttConnect<'_> {
    MqttConnect {
        user: Some("guest"),
        password: Some(b"guest"),
        ..connect
    }
}

fn only_reading(names: &str) -> Grants {
    let grant = Grant {
        vhost: GrantPattern::any(),
        action: Action::Read,
        name: GrantPattern::wildcard(names).unwrap(),
        key: Some(GrantPattern::any()),
    };
    Grants::new(vec![grant]).unwrap()
}

#[test]
fn a_namesake_has_neither_the_rights_nor_the_limits_nor_the_fate_of_a_stored_user() {
    let world = &mut harness();
    world.change(TopologyChange::SetUser(UserSpec {
        connections_max: Some(1),
        channels_max: Some(1),
        ..UserSpec::configured("guest", "")
    }));
    let mut stored = AmqpTestClient::open(world);
    stored.call(world, 1, &[declare("q")]);
    world.set_backend(Some(HarnessBackend::granting(only_reading("*"))));
    let mut outside = AmqpTestClient::open(world);
    outside.call(world, 2, &[Method::ChannelOpen]);
    let refusal = outside.call(world, 2, &[declare("new")]);
    assert!(
        is_refusal(&refusal) && refusal[0].contains("user 'guest'"),
        "{refusal:?}"
    );

    world.change(TopologyChange::DeleteUser {
        name: "guest".into(),
    });
    assert!(stored.receive(world)[0].contains("connection.close"));
    assert_eq!(outside.call(world, 1, &[get("q")]), ["1 basic.get-empty"]);
}

#[test]
fn a_namesake_takes_no_subscription_and_no_connection_id() {
    let world = &mut harness();
    let subscribe = |client: &mut OpenwireTestClient, world: &mut GatewayHarness| {
        let info = ConsumerInfo {
            subscription_name: Some("s".into()),
            ..client.consumer(1, topic("t"), 1)
        };
        client.request(world, OpenwireCommand::ConsumerInfo(info))
    };
    let mut stored = OpenwireTestClient::open_as(world, "a", "guest");
    assert!(subscribe(&mut stored, world)[0].starts_with("Response"));

    world.set_backend(Some(HarnessBackend::granting(only_reading("amq.topic"))));
    let mut twin = OpenwireTestClient::negotiate(world, "a", &OpenwireTestClient::plain());
    let info = ConnectionInfo {
        user_name: Some("guest".into()),
        password: Some("guest".into()),
        ..twin.connection_info()
    };
    let refusal = twin.request(world, OpenwireCommand::ConnectionInfo(info));
    assert!(
        refusal[0].contains("belongs to another user"),
        "{refusal:?}"
    );

    world.disconnect(stored.session);
    let mut outside = OpenwireTestClient::open_as(world, "a", "guest");
    let refusal = subscribe(&mut outside, world);
    assert!(refusal[0].contains("SecurityException"), "{refusal:?}");
}

#[test]
fn a_namesake_that_only_reads_resumes_no_session() {
    let world = &mut mqtt_client::harness();
    MqttPeer::subscriber(world, guest(lasting("c")), "t", 1).leave(world);
    world.change(TopologyChange::SetUser(UserSpec::created("guest")));
    world.change(TopologyChange::SetPermission(PermissionSpec {
        read: ".*".into(),
        ..PermissionSpec::new("guest")
    }));
    let (own, resumed) = MqttPeer::connect(world, guest(lasting("c")));
    assert!(resumed.contains("present"), "{resumed}");
    own.leave(world);
    world.set_backend(Some(HarnessBackend::granting(only_reading("*"))));
    let (_, answer) = MqttPeer::connect(world, guest(lasting("c")));
    assert!(
        !answer.contains("present") && answer.contains("close"),
        "{answer}"
    );
}

#[test]
fn a_waiting_request_holds_up_its_connection_and_no_other() {
    let world = &mut asking(harness());
    let (mut waiting, mut other) = (AmqpTestClient::open(world), AmqpTestClient::open(world));
    other.call(world, 1, &[declare("known")]);
    world.backend().pace = BackendPace::Never;
    let methods = [declare("q"), bind("q", "amq.topic", "k"), get("q")];
    assert_eq!(waiting.call(world, 1, &methods), NOTHING);
    assert_eq!(waiting.call(world, 2, &[Method::ChannelOpen]), NOTHING);
    assert_eq!(ready(world, "q"), None);
    let declared = other.call(world, 1, &[declare("known")]);
    assert_eq!(declared, ["1 queue.declare-ok known 0 0"]);

    world.backend().pace = BackendPace::Late;
    world.run();
    let mut answers = waiting.receive(world);
    answers.retain(|line| line != "2 channel.open-ok");
    assert_eq!(
        answers,
        [
            "1 queue.declare-ok q 0 0",
            "1 queue.bind-ok",
            "1 basic.get-empty"
        ]
    );
}

#[test]
fn a_publisher_is_not_stalled_by_renewals_and_never_uses_an_expired_permission() {
    let world = &mut asking(harness());
    let mut client = AmqpTestClient::open(world);
    client.call(world, 1, &[declare("q")]);
    let mut publish = |world: &mut GatewayHarness| {
        let mut answer = client.publish(world, "", "q", &PLAIN, b"");
        answer.retain(|line| line != "heartbeat");
        (
            answer,
            ready(world, "q"),
            world.backend().asked.take().len(),
        )
    };
    publish(world);
    assert_eq!(publish(world), (vec![], Some(2), 0));

    world.advance_time(TTL_MS * 4 / 5);
    world.backend().pace = BackendPace::Never;
    assert_eq!(publish(world), (vec![], Some(3), 1));
    assert_eq!(publish(world), (vec![], Some(4), 0));
    world.advance_time(TTL_MS / 5);
    assert_eq!(publish(world), (vec![], Some(4), 0));

    world.backend().pace = BackendPace::Late;
    world.backend().decide = |_| RightsDecision::deny(0);
    world.run();
    assert!(is_refusal(&client.receive(world)));
    assert_eq!(ready(world, "q"), Some(4));
}

#[test]
fn many_keys_displace_old_keys_and_no_name() {
    let world = &mut asking(harness());
    let mut client = AmqpTestClient::open(world);
    client.call(world, 1, &[declare("q"), bind("q", "amq.topic", "#")]);
    let key = |number: usize| format!("{number:0200}");
    for number in 0..1_000 {
        client.publish(world, "amq.topic", &key(number), &PLAIN, b"");
    }
    assert_eq!(ready(world, "q"), Some(1_000));
    world.backend().asked.take();
    client.call(world, 1, &[declare("q")]);
    client.publish(world, "amq.topic", &key(999), &PLAIN, b"");
    assert_eq!(world.backend().asked.take(), []);
    client.publish(world, "amq.topic", &key(0), &PLAIN, b"");
    assert_eq!(world.backend().asked.take().len(), 1);
}

#[test]
fn the_backend_is_asked_what_rabbitmq_would_ask() {
    let world = &mut asking(harness());
    let mut client = AmqpTestClient::open(world);
    let declared = client.call(world, 1, &[declare("")]);
    let name = declared[0].split(' ').nth(2).unwrap();
    client.call(world, 1, &[declare(name), consume(name, "")]);
    let right = |action| AskedRight::Queue {
        name: name.into(),
        action,
    };
    let expected = [
        AskedRight::Vhost,
        right(Action::Configure),
        right(Action::Read),
    ];
    assert_eq!(world.backend().asked.take(), expected);
}

#[test]
fn a_wildcard_gets_the_permitted_queues_and_later_ones_or_an_error() {
    let world = &mut harness();
    world.permit_everything();
    let mut sender = OpenwireTestClient::open_as(world, "s", "admin");
    for number in 0..40 {
        sender.send(world, queue(&format!("q{number}.a")), "");
    }
    sender.send(world, queue("forbidden.a"), "");
    world.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
    let mut client = OpenwireTestClient::open_as(world, "a", "guest");
    let count = |lines: Vec<String>| {
        assert!(!lines.concat().contains("forbidden"), "{lines:?}");
        lines.iter().filter(|it| it.starts_with("Dispatch")).count()
    };
    assert_eq!(count(client.consume(world, 1, queue("*.a"), 100)), 40);
    let advisories = topic("ActiveMQ.Advisory.Queue");
    assert_eq!(count(client.consume(world, 2, advisories, 100)), 40);

    for name in ["late.a", "forbidden-too.a"] {
        sender.send(world, queue(name), "");
    }
    assert_eq!(count(client.receive(world)), 2);
}

#[test]
fn a_session_keeps_its_messages_while_the_backend_fails_and_a_will_outlasts_its_decision() {
    let world = &mut asking(mqtt_client::harness());
    MqttPeer::subscriber(world, guest(lasting("c")), "t", 1).leave(world);
    let will = MqttWill {
        topic: "t",
        payload: b"gone",
        qos: Qos::AtLeastOnce,
        retain: false,
        properties: properties(&[]),
    };
    let connect = MqttConnect {
        will: Some(will),
        ..guest(clean("w"))
    };
    let mut device = MqttPeer::open(world, connect);
    for number in 0..1_000 {
        device.publish(world, &format!("{number:0200}"), "", 0);
    }
    assert_eq!(device.send(world, MqttPacket::PingReq), "pingresp");
    world.backend().pace = BackendPace::Never;
    world.disconnect(device.session);

    let decide = world.backend().decide;
    world.backend().pace = BackendPace::Late;
    world.backend().decide = |right| match right {
        AskedRight::Topic { .. } => RightsDecision::FAILED,
        _ => RightsDecision::allow(TTL_MS),
    };
    let (waiting, answer) = MqttPeer::connect(world, guest(lasting("c")));
    assert!(
        !answer.contains("gone") && !answer.contains("close"),
        "{answer}"
    );
    world.disconnect(waiting.session);
    world.backend().decide = decide;
    let (_, answer) = MqttPeer::connect(world, guest(lasting("c")));
    assert!(answer.contains("gone"), "{answer}");
}
