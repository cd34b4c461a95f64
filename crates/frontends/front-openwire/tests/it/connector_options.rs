//! The settings of `[openwire]` that come from the options of ActiveMQ's connectors and broker.

use broker::id::SessionId;
use front_openwire::{OpenwireFrontend, OpenwireSettings};
use gateway::frontend::{Protocol, TlsIdentity};
use jms::policy::DeadLetterQueues;
use jms::{ActivemqSettings, SharedJms};
use openwire::{AckType, ConnectionInfo, OpenwireCommand};
use settings::OpenwireConfig;
use settings::openwire::ConnectorConfig;
use testbed::harness::GatewayHarness;
use testbed::openwire_client::{OpenwireTestClient, queue, settings};

const PORT: u16 = 7;

pub fn server(openwire: OpenwireConfig, activemq: ActivemqSettings) -> GatewayHarness {
    let settings = OpenwireSettings {
        openwire,
        ..settings()
    };
    let frontend = OpenwireFrontend::new(settings, SharedJms::new(activemq));
    GatewayHarness::new(vec![(Protocol::Openwire, Box::new(frontend))])
}

/// Only [`PORT`] has the options.
fn with_options(options: ConnectorConfig) -> GatewayHarness {
    let connectors = vec![ConnectorConfig {
        port: Some(PORT),
        ..options
    }];
    server(
        OpenwireConfig {
            connectors,
            ..OpenwireConfig::default()
        },
        ActivemqSettings::default(),
    )
}

fn connect(world: &mut GatewayHarness, protocol: Protocol, port: u16) -> SessionId {
    world.connect_at(
        protocol,
        [127, 0, 0, 1].into(),
        ([127, 0, 0, 1], port).into(),
    )
}

fn stomp(world: &mut GatewayHarness, session: SessionId, frame: &str) -> String {
    world.send(session, format!("{frame}\n\n\0").as_bytes());
    String::from_utf8(world.take(session)).unwrap()
}

fn stomp_client(world: &mut GatewayHarness, port: u16, header: &str) -> (SessionId, String) {
    let session = connect(world, Protocol::Stomp, port);
    let frame = format!("CONNECT\naccept-version:1.2\n{header}");
    (session, stomp(world, session, &frame))
}

#[test]
fn a_busy_stomp_worker_has_the_grace_of_its_port() {
    let mut world = with_options(ConnectorConfig {
        heart_beat_grace_percent: 1000,
        default_heart_beat: [2000, 0],
        ..ConnectorConfig::default()
    });
    let clients = [
        (PORT, "heart-beat:1000,0"),
        (PORT, "a:b"),
        (8, "heart-beat:1000,0"),
        (8, "a:b"),
    ];
    let sessions = clients.map(|(port, header)| stomp_client(&mut world, port, header).0);
    for (ms, expected) in [
        (19_000, [false, false, true, false]),
        (2_000, [true, false, true, false]),
        (20_000, [true, true, true, false]),
    ] {
        world.advance_time(ms);
        assert_eq!(sessions.map(|it| world.closing(it).is_some()), expected);
    }
}

#[test]
fn a_port_without_an_inactivity_duration_keeps_a_paused_jms_client() {
    let mut world = with_options(ConnectorConfig {
        max_inactivity_duration: 0,
        ..ConnectorConfig::default()
    });
    let sessions = [PORT, 8].map(|port| {
        let session = connect(&mut world, Protocol::Openwire, port);
        let (id, options) = (format!("ID:{port}"), OpenwireTestClient::plain());
        let mut client = OpenwireTestClient::negotiate_on(&mut world, session, &id, &options);
        assert_eq!(client.connect(&mut world), ["Response 1"]);
        session
    });
    world.advance_time(200_000);
    assert_eq!(
        sessions.map(|it| world.closing(it).is_some()),
        [false, true]
    );
}

#[test]
fn only_its_own_user_can_steal_a_client_id() {
    let mut world = with_options(ConnectorConfig {
        allow_link_stealing: true,
        ..ConnectorConfig::default()
    });
    let as_user = |name: &str| format!("client-id:c\nlogin:{name}\npasscode:{name}");
    world.admit_user("ann");
    let (old, _) = stomp_client(&mut world, PORT, &as_user("guest"));
    for (port, user, is_stolen) in [
        (8, "guest", false),
        (PORT, "ann", false),
        (PORT, "guest", true),
    ] {
        let (_, answer) = stomp_client(&mut world, port, &as_user(user));
        let expected = if is_stolen {
            "CONNECTED"
        } else {
            "already connected"
        };
        assert!(answer.contains(expected), "{answer}");
        assert_eq!(world.closing(old).is_some(), is_stolen);
    }
}

#[test]
fn the_broker_can_name_every_sender_and_send_no_advisories() {
    for is_changed in [false, true] {
        let openwire = OpenwireConfig {
            populate_user_id: is_changed,
            advisory_support: !is_changed,
            ..OpenwireConfig::default()
        };
        let mut world = server(openwire, ActivemqSettings::default());
        let (session, _) = stomp_client(&mut world, PORT, "login:guest\npasscode:guest");
        let watch = "SUBSCRIBE\nid:1\ndestination:/topic/ActiveMQ.Advisory.Connection\nreceipt:1";
        let answer = stomp(&mut world, session, watch);
        assert!(answer.starts_with("RECEIPT"), "{answer}");
        assert_eq!(answer.contains("MESSAGE"), !is_changed);
        stomp(&mut world, session, "SEND\ndestination:/queue/q");
        let answer = stomp(&mut world, session, "SUBSCRIBE\nid:2\ndestination:/queue/q");
        assert_eq!(answer.contains("JMSXUserID:guest"), is_changed, "{answer}");
    }
}

#[test]
fn a_java_client_is_told_to_pull_if_the_policy_has_no_prefetch() {
    let mut activemq = ActivemqSettings::default();
    activemq.policies.others.dispatch.queue_prefetch = Some(0);
    let mut world = server(OpenwireConfig::default(), activemq);
    let mut client =
        OpenwireTestClient::negotiate(&mut world, "ID:a", &OpenwireTestClient::plain());
    let info = ConnectionInfo {
        manageable: true,
        ..client.connection_info()
    };
    client.request(&mut world, OpenwireCommand::ConnectionInfo(info));
    client.send_commands(&mut world, [client.session_info(1)]);
    let message = client.text(queue("q"), "waits");
    client.request(&mut world, OpenwireCommand::Message(message));
    let info = client.consumer(1, queue("q"), 1000);
    let mut lines = client.request(&mut world, OpenwireCommand::ConsumerInfo(info));
    assert!(lines.pop().is_some_and(|it| it.starts_with("Response")));
    assert_eq!(lines, ["ConsumerControl 1 0"]);
}

#[test]
fn over_tls_the_certificate_alone_can_decide() {
    let openwire = OpenwireConfig {
        certificate_only: true,
        ..OpenwireConfig::default()
    };
    let mut world = server(openwire, ActivemqSettings::default());
    world.admit_user("CN=ann");
    for (identity, password, expected) in [
        (TlsIdentity::User("CN=ann".into()), "wrong", "CONNECTED"),
        (TlsIdentity::User("CN=bob".into()), "guest", "ERROR"),
        (TlsIdentity::Unknown, "guest", "ERROR"),
        (TlsIdentity::Plain, "guest", "CONNECTED"),
    ] {
        let session = world.connect_from(Protocol::Stomp, [10, 0, 0, 1]);
        world.set_tls_identity(session, identity);
        let answer = stomp(
            &mut world,
            session,
            &format!("CONNECT\nlogin:guest\npasscode:{password}"),
        );
        assert!(answer.starts_with(expected), "{answer}");
    }
}

#[test]
fn a_poison_message_of_a_named_dead_letter_queue_is_kept() {
    let mut activemq = ActivemqSettings::default();
    activemq.policies.others.dead_letters.queues = DeadLetterQueues::Shared("DEAD".into());
    let mut world = server(OpenwireConfig::default(), activemq);
    let mut client = OpenwireTestClient::open(&mut world, "ID:a");
    client.consume(&mut world, 1, queue("DEAD"), 10);
    client.consume(&mut world, 2, queue("q"), 10);
    let message = client.text(queue("q"), "bad");
    client.request(&mut world, OpenwireCommand::Message(message));
    for at in 0..2 {
        client.receive(&mut world);
        let poison = client.ack(AckType::Poison, at, at);
        client.send_commands(&mut world, [OpenwireCommand::MessageAck(poison)]);
    }
    let kept = ["q", "DEAD", "amq.dead-letters"].map(|name| world.queue_status(name));
    let kept = kept.map(|it| it.map(|it| it.messages()));
    assert_eq!(kept, [Some(0), Some(0), Some(1)]);
}
