//! Tests of login, keep-alive and the end of connections.

use gateway::frontend::{Alarms, CloseMode, Protocol};
use openwire::*;

use testbed::openwire_client::{OpenwireTestClient, frontends, harness, queue, topic};

fn nothing() -> Vec<String> {
    Vec::new()
}

#[test]
fn all_versions_and_encodings_work() {
    for version in 1..=12 {
        for (tight, cache) in [(false, false), (false, true), (true, false), (true, true)] {
            let mut world = harness();
            let options = WireFormatOptions {
                version,
                tight_encoding_enabled: tight,
                cache_enabled: cache,
                cache_size: 200,
                ..OpenwireTestClient::plain()
            };
            let mut client = OpenwireTestClient::negotiate(&mut world, "ID:c", &options);
            assert_eq!(client.connect(&mut world), ["Response 1"]);
            client.send_commands(&mut world, [client.session_info(1)]);
            assert_eq!(
                client.consume(&mut world, 1, queue("q"), 10),
                ["Response 3"]
            );
            for number in 0..20 {
                let text = format!("m{number}");
                let received = client.send(&mut world, queue("q"), &text);
                let at = client.dispatched.len() - 1;
                assert_eq!(
                    received.len(),
                    2,
                    "version {version} tight {tight} cache {cache}"
                );
                assert!(
                    received.contains(&format!("Dispatch 1 queue://q {text}")),
                    "{received:?}"
                );
                let ack = client.ack(AckType::Standard, at, at);
                client.send_commands(&mut world, [OpenwireCommand::MessageAck(ack)]);
                assert_eq!(client.receive(&mut world), nothing());
            }
        }
    }
}

#[test]
fn logins_are_checked() {
    let mut world = harness();
    let mut admin = OpenwireTestClient::negotiate(&mut world, "ID:a", &OpenwireTestClient::plain());
    let mut info = admin.connection_info();
    info.user_name = Some("admin".into());
    info.password = Some("wrong".into());
    assert_eq!(
        admin.request(&mut world, OpenwireCommand::ConnectionInfo(info.clone())),
        ["ExceptionResponse 1 SecurityException: User name [admin] or password is invalid."]
    );
    info.password = Some("admin".into());
    assert_eq!(
        admin.request(&mut world, OpenwireCommand::ConnectionInfo(info.clone())),
        ["ExceptionResponse 2 IllegalStateException: The connection is closed"]
    );
    assert_eq!(
        admin.request(&mut world, admin.session_info(1)),
        ["ExceptionResponse 3 IllegalStateException: The connection is not registered"]
    );
    assert_eq!(world.closing(admin.session), None);
    world.advance_time(2_000);
    assert_eq!(world.closing(admin.session), Some(CloseMode::AfterFlush));

    let mut admin = OpenwireTestClient::negotiate(&mut world, "ID:a", &OpenwireTestClient::plain());
    info.manageable = true;
    assert_eq!(
        admin.request(&mut world, OpenwireCommand::ConnectionInfo(info)),
        ["Response 1", "ConnectionControl"]
    );
    admin.send_commands(&mut world, [admin.session_info(1)]);
    assert_eq!(
        admin.send(&mut world, queue("forbidden.q"), "m"),
        [
            "ExceptionResponse 3 SecurityException: User admin is not authorized to write to: \
          queue://forbidden.q"
        ]
    );
    assert_eq!(
        admin.consume(&mut world, 1, queue("forbidden.q"), 1),
        [
            "ExceptionResponse 4 SecurityException: User admin is not authorized to read from: \
          queue://forbidden.q"
        ]
    );
}

#[test]
fn a_login_waits_until_its_password_is_checked() {
    let mut world = harness();
    let [mut right, mut wrong, mut gone] = ["ID:a", "ID:b", "ID:c"]
        .map(|id| OpenwireTestClient::negotiate(&mut world, id, &OpenwireTestClient::plain()));
    world.hold_logins();
    assert_eq!(right.connect(&mut world), nothing());
    // What follows waits, too.
    right.send_commands(&mut world, [right.session_info(1)]);
    assert_eq!(right.consume(&mut world, 1, queue("q"), 1), nothing());
    let mut info = wrong.connection_info();
    info.user_name = Some("admin".into());
    info.password = Some("wrong".into());
    let refused = wrong.request(&mut world, OpenwireCommand::ConnectionInfo(info));
    assert_eq!(refused, nothing());
    assert_eq!(gone.connect(&mut world), nothing());
    world.disconnect(gone.session);

    world.finish_logins();
    assert_eq!(right.receive(&mut world), ["Response 1", "Response 3"]);
    assert_eq!(
        wrong.receive(&mut world),
        ["ExceptionResponse 1 SecurityException: User name [admin] or password is invalid."]
    );
}

#[test]
fn client_ids_are_unique_and_a_connection_may_come_back() {
    let mut world = harness();
    let mut first = OpenwireTestClient::open(&mut world, "ID:1");
    assert_eq!(first.consume(&mut world, 1, queue("q"), 10), ["Response 3"]);
    assert_eq!(first.send(&mut world, queue("q"), "m").len(), 2);

    let mut other = OpenwireTestClient::negotiate(&mut world, "ID:2", &OpenwireTestClient::plain());
    let mut info = other.connection_info();
    info.client_id = None;
    let received = other.request(&mut world, OpenwireCommand::ConnectionInfo(info.clone()));
    assert_eq!(
        received,
        [
            "ExceptionResponse 1 InvalidClientIDException: No clientID specified for connection \
          request"
        ]
    );
    let mut other = OpenwireTestClient::negotiate(&mut world, "ID:2", &OpenwireTestClient::plain());
    info.client_id = Some("client-ID:1".into());
    assert_eq!(
        other.request(&mut world, OpenwireCommand::ConnectionInfo(info)),
        [
            "ExceptionResponse 1 InvalidClientIDException: Broker: localhost - Client: client-ID:1 \
          already connected from tcp://127.0.0.1:50000"
        ]
    );

    // A reconnected client replaces its old connection, whose messages are redelivered.
    let mut again = OpenwireTestClient::negotiate(&mut world, "ID:1", &OpenwireTestClient::plain());
    assert_eq!(again.connect(&mut world), ["Response 1"]);
    assert_eq!(world.closing(first.session), Some(CloseMode::Now));
    again.send_commands(&mut world, [again.session_info(1)]);
    let received = again.consume(&mut world, 1, queue("q"), 10);
    assert!(
        received.contains(&"Dispatch 1 queue://q m again=1".to_owned()),
        "{received:?}"
    );
    world.disconnect(first.session);
    assert_eq!(again.send(&mut world, queue("q"), "n").len(), 2);
}

#[test]
fn idle_connections_get_keepalives_and_time_out() {
    let mut world = harness();
    let dumb = world.connect(Protocol::Openwire);
    world.advance_time(29_999);
    assert_eq!(world.closing(dumb), None);
    world.advance_time(1);
    assert_eq!(world.closing(dumb), Some(CloseMode::Now));

    let mut client = OpenwireTestClient::open(&mut world, "ID:1");
    world.advance_time(10_000);
    assert_eq!(client.receive(&mut world), ["KeepAliveInfo"]);
    assert_eq!(
        client.request(
            &mut world,
            OpenwireCommand::KeepAliveInfo(KeepAliveInfo::default())
        ),
        ["KeepAliveInfo"]
    );
    world.advance_time(30_000);
    assert_eq!(world.closing(client.session), None);
    world.advance_time(2);
    assert_eq!(world.closing(client.session), Some(CloseMode::Now));
    assert_eq!(client.receive(&mut world).len(), 3);
}

#[test]
fn malformed_bytes_close_the_connection() {
    let mut world = harness();
    let session = world.connect(Protocol::Openwire);
    world.send(session, &[0, 0, 0x20, 1, 1]);
    assert!(
        world.closing(session).is_some(),
        "more than 8 KB before the login"
    );
    let session = world.connect(Protocol::Openwire);
    world.send(session, &[0, 0, 0, 2, 10, 0]);
    assert!(
        world.closing(session).is_some(),
        "a keep-alive before the negotiation"
    );

    let client = OpenwireTestClient::open(&mut world, "ID:1");
    world.send(client.session, &[0, 0, 0, 0, 0]);
    assert!(world.closing(client.session).is_some());
}

#[test]
fn a_producer_id_belongs_to_its_user() {
    let mut world = harness();
    let sends = [
        ("guest", "a"),
        ("admin", "b"),
        ("guest", "resent"),
        ("admin", "resent"),
    ];
    for (user, text) in sends {
        let options = OpenwireTestClient::plain();
        let mut client = OpenwireTestClient::negotiate(&mut world, "ID:f", &options);
        let info = ConnectionInfo {
            user_name: Some(user.into()),
            password: Some(user.into()),
            fault_tolerant: true,
            ..client.connection_info()
        };
        client.request(&mut world, OpenwireCommand::ConnectionInfo(info));
        client.send_commands(&mut world, [client.session_info(1)]);
        // A producer need not be registered.
        if text == "resent" {
            let producer = ProducerInfo {
                producer_id: Some(client.producer_id()),
                ..ProducerInfo::default()
            };
            client.send_commands(&mut world, [OpenwireCommand::ProducerInfo(producer)]);
        }
        let answer = client.send(&mut world, queue("q"), text);
        assert!(answer[0].starts_with("Response"), "{answer:?}");
        world.disconnect(client.session);
    }
    let mut reader = OpenwireTestClient::open(&mut world, "ID:r");
    assert_eq!(
        reader.consume(&mut world, 1, queue("q"), 10)[1..],
        ["Dispatch 1 queue://q a", "Dispatch 1 queue://q b"]
    );
}

#[test]
fn failover_resends_are_deduplicated() {
    let mut world = harness();
    let connect = |world: &mut testbed::harness::GatewayHarness, reconnect: bool| {
        let mut client = OpenwireTestClient::negotiate(world, "ID:f", &OpenwireTestClient::plain());
        let control = ConnectionControl {
            fault_tolerant: true,
            ..ConnectionControl::default()
        };
        client.send_commands(world, [OpenwireCommand::ConnectionControl(control)]);
        let mut info = client.connection_info();
        info.fault_tolerant = true;
        info.failover_reconnect = reconnect;
        assert_eq!(
            client.request(world, OpenwireCommand::ConnectionInfo(info)),
            ["Response 2"]
        );
        client.send_commands(world, [client.session_info(1)]);
        client
    };
    let mut client = connect(&mut world, false);
    let first = client.text(queue("q"), "first");
    let second = client.text(queue("q,q2"), "second");
    assert_eq!(
        client.request(&mut world, OpenwireCommand::Message(first.clone())),
        ["Response 4"]
    );
    assert_eq!(
        client.request(&mut world, OpenwireCommand::Message(second.clone())),
        ["Response 5"]
    );
    world.crash(frontends());

    let mut client = connect(&mut world, true);
    for message in [first, second] {
        let received = client.request(&mut world, OpenwireCommand::Message(message));
        assert_eq!(
            received.len(),
            1,
            "a resent message is answered as the first was"
        );
    }
    assert_eq!(client.consume(&mut world, 1, queue("q"), 0), ["Response 6"]);
    let control = ConsumerControl {
        consumer_id: Some(client.consumer_id(1)),
        destination: Some(queue("q")),
        prefetch: 1000,
        ..ConsumerControl::default()
    };
    client.send_commands(&mut world, [OpenwireCommand::ConsumerControl(control)]);
    assert_eq!(
        client.receive(&mut world),
        ["Dispatch 1 queue://q first", "Dispatch 1 queue://q second"]
    );
    assert_eq!(
        client.consume(&mut world, 2, queue("q2"), 10),
        ["Response 8", "Dispatch 2 queue://q2 second"]
    );
    // Acknowledgements from before a failover are ignored.
    let mut stale = client.ack(AckType::Standard, 0, 0);
    stale.consumer_id = Some(client.consumer_id(77));
    client.send_commands(&mut world, [OpenwireCommand::MessageAck(stale)]);
    assert_eq!(client.receive(&mut world), nothing());
}

/// Connection pools remove a connection and register it again on the same socket, usually with
/// another client id.
#[test]
fn a_connection_registers_again_on_its_socket() {
    let mut world = harness();
    let mut client = OpenwireTestClient::open(&mut world, "ID:1");
    let mut other = OpenwireTestClient::open(&mut world, "ID:2");
    for text in ["0", "1"] {
        client.send(&mut world, queue("q"), text);
    }
    client.consume(&mut world, 1, queue("q"), 10);
    client.consume(&mut world, 2, topic("t"), 10);
    let temporary = Destination::new(DestinationKind::TempQueue, "ID:1:1");
    let add = client.temporary(temporary.clone(), DestinationInfo::ADD);
    client.request(&mut world, add);
    let connection = ConnectionId {
        value: "ID:1".into(),
    };
    let last = client.dispatched[0].message.message_id.as_ref();
    let last = last.expect("always set").broker_sequence_id;
    for round in 0..3 {
        // All in one batch: the new registration waits until the old one is removed.
        let info = ConnectionInfo {
            client_id: Some(format!("client-{round}").into()),
            ..client.connection_info()
        };
        client.send_frames(
            &mut world,
            &[
                client.remove(connection.clone(), if round == 0 { last } else { -1 }),
                OpenwireCommand::ConnectionInfo(info),
                client.session_info(1),
            ],
        );
        assert_eq!(client.receive(&mut world), nothing(), "no error");
        let received = client.consume(&mut world, 1, queue("q"), 10);
        assert_eq!(received.len(), 3);
        assert_eq!(
            received[1..],
            ["Dispatch 1 queue://q 0 again=1", "Dispatch 1 queue://q 1"]
        );
        assert!(other.send(&mut world, temporary.clone(), "m")[0].starts_with("Exception"));
        other.send(&mut world, topic("t"), "m");
        assert_eq!(
            client.receive(&mut world),
            nothing(),
            "the old consumer is gone"
        );
    }
    // A client id in use is refused, as on the first registration.
    let info = ConnectionInfo {
        client_id: Some("client-ID:2".into()),
        ..client.connection_info()
    };
    client.send_commands(&mut world, [client.remove(connection, -1)]);
    let received = client.request(&mut world, OpenwireCommand::ConnectionInfo(info));
    assert!(received[0].contains("already connected"), "{received:?}");
    world.advance_time(2_000);
    assert_eq!(world.closing(client.session), Some(CloseMode::AfterFlush));
}

#[test]
fn the_broker_info_of_a_client_has_no_effect() {
    let mut world = harness();
    let mut client = OpenwireTestClient::open(&mut world, "ID:b");
    client.send_frame(
        &mut world,
        &OpenwireCommand::BrokerInfo(BrokerInfo::default()),
    );
    assert!(client.receive(&mut world).is_empty());
}

#[test]
fn async_senders_are_read_paused_not_closed() {
    let mut world = harness();
    let mut client = OpenwireTestClient::open(&mut world, "ID:1");
    world.alarm(Alarms {
        memory: true,
        disk: false,
    });
    let text = "x".repeat(100_000);
    let mut sent = 0;
    while !world.is_read_paused(client.session) {
        sent += 1;
        assert!(sent < 10, "a few hundred kilobytes are kept");
        let message = client.text(topic("t"), &text);
        client.send_commands(&mut world, [OpenwireCommand::Message(message)]);
    }
    // Further input stays at the peer, and the connection is not closed as silent.
    let message = client.text(queue("q"), "last");
    assert_eq!(
        client.request(&mut world, OpenwireCommand::Message(message)),
        nothing()
    );
    world.advance_time(600_000);
    assert_eq!(world.closing(client.session), None);
    assert!(
        client
            .receive(&mut world)
            .iter()
            .all(|line| line == "KeepAliveInfo")
    );
    world.alarm(Alarms::NONE);
    assert!(!world.is_read_paused(client.session));
    let response = format!("Response {}", sent + 3);
    assert_eq!(client.receive(&mut world), [response]);
}
