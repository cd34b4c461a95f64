//! Tests of ActiveMQ's networks of brokers: failures, refusals and rights.

use broker::topology::{PermissionSpec, TopicPermissionSpec, TopologyChange, UserSpec};
use front_openwire::BridgeOptions;
use gateway::bridges::{LinkOrder, LinkState, OrderOutcome, Password};
use gateway::frontend::Alarms;
use openwire::*;

use testbed::broker_network::{BrokerNetwork, connector, duplex};
use testbed::openwire_client::{OpenwireTestClient, harness, queue};

const A: usize = 0;
const B: usize = 1;

/// The queues are forwarded without consumers.
fn forwarding(names: &[&str], options: BridgeOptions) -> BrokerNetwork {
    let statically_included = names.iter().map(|name| queue(name)).collect();
    BrokerNetwork::new(&[(
        A,
        connector(
            "b",
            BridgeOptions {
                statically_included,
                ..options
            },
        ),
    )])
}

#[test]
fn a_message_whose_response_is_lost_is_stored_once() {
    for crashed in [None, Some(A), Some(B)] {
        let mut network = forwarding(&["q"], BridgeOptions::default());
        network.muted = Some(B);
        network.send(A, &queue("q"), "1 2");
        network.settle();
        assert_eq!([A, B].map(|at| network.stored(at, "q")), [Some(2); 2]);
        match crashed {
            Some(at) => network.crash(at),
            None => network.cut(|_| true),
        }
        network.muted = None;
        network.advance_time(300);
        assert_eq!([A, B].map(|at| network.stored(at, "q")), [Some(0), Some(2)]);
        assert_eq!(network.link(B).counters.duplicates, 2);
    }
}

#[test]
fn a_message_that_was_not_stored_is_no_repeat() {
    let mut network = forwarding(&["q"], BridgeOptions::default());
    network.send(A, &queue("q"), "1");
    network.settle();
    network.brokers[B].disk_full(true);
    network.send(A, &queue("q"), "2");
    network.advance_time(300);
    assert_eq!([A, B].map(|at| network.stored(at, "q")), [Some(1); 2]);
    network.brokers[B].disk_full(false);
    network.advance_time(300);
    assert_eq!([A, B].map(|at| network.stored(at, "q")), [Some(0), Some(2)]);
}

#[test]
fn cuts_and_crashes_neither_lose_nor_repeat_nor_reorder() {
    for seed in 1..=12_u64 {
        let mut rng = support::Rng::mmix(seed);
        let mut network = forwarding(
            &["q"],
            BridgeOptions {
                prefetch_size: 3,
                ..BridgeOptions::default()
            },
        );
        let mut sent = Vec::new();
        for _ in 0..150 {
            match rng.below(16) {
                0 => network.cut(|_| true),
                1 => network.crash(rng.below(2) as usize),
                2..=5 => {
                    sent.push(sent.len().to_string());
                    network.send(A, &queue("q"), &sent[sent.len() - 1]);
                }
                6..=7 => network
                    .brokers
                    .iter_mut()
                    .for_each(|it| it.advance_time(100)),
                8 => network.muted = [None, None, Some(B)][rng.below(3) as usize],
                _ => drop(network.step()),
            }
        }
        network.muted = None;
        network.advance_time(300);
        let mut consumer = network.consumer(B, queue("q"));
        assert_eq!(network.take(&mut consumer), sent.join(" "), "seed {seed}");
    }
}

#[test]
fn a_refused_message_stays_until_it_is_skipped() {
    let mut network = forwarding(&["forbidden"], BridgeOptions::default());
    network.brokers[A].permit_everything();
    network.send(A, &queue("forbidden"), "bad");
    network.advance_time(2_000);
    let link = network.link(A);
    assert!(link.reason.unwrap().contains("SecurityException"));
    assert!(
        link.refused_message
            .unwrap()
            .ends_with("of queue forbidden")
    );
    assert!(link.counters.reconnects > 10);
    assert_eq!(network.stored(A, "forbidden"), Some(1));
    assert_eq!(
        network.brokers[A].order_link(&link.id, LinkOrder::Skip),
        OrderOutcome::Done
    );
    network.advance_time(300);
    assert_eq!(network.link(A).state, LinkState::Running);
    assert_eq!(network.stored(A, "forbidden"), Some(0));
    let mut dead = network.consumer(A, queue("ActiveMQ.DLQ"));
    assert_eq!(network.take(&mut dead), "bad");
}

#[test]
fn a_peer_gets_only_what_its_user_may_read_or_the_lists_permit() {
    let mut network = BrokerNetwork::new(&[(A, connector("b", duplex()))]);
    network.brokers[A].permit_everything();
    network.consumer(A, queue("forbidden"));
    assert_eq!(network.stored(B, "forbidden"), None);
    assert!(network.link(B).reason.unwrap().contains("read from"));

    // A dialled peer that ignores the lists.
    let excluded = vec![queue("secret")];
    let mut settings = testbed::openwire_client::settings();
    settings.networks.connectors = vec![connector(
        "b",
        BridgeOptions {
            excluded,
            ..duplex()
        },
    )];
    let (mut world, mut peer) = testbed::openwire_client::dialled_peer(settings);
    peer.receive(&mut world);
    let sent = peer.send(&mut world, queue("secret"), "in");
    assert!(sent[0].contains("SecurityException"), "{sent:?}");
    peer.send_commands(&mut world, [peer.session_info(1)]);
    let consumed = peer.consume(&mut world, 1, queue("open"), 1);
    assert!(consumed[0].contains("SecurityException"), "{consumed:?}");
    assert!(peer.send(&mut world, queue("open"), "in")[0].starts_with("Response"));
}

#[test]
fn a_failure_is_the_reason_of_its_link() {
    let login = |password| BridgeOptions {
        user_name: Some("admin".into()),
        password: Some(Password::new(password)),
        ..duplex()
    };
    for (peers, options, state, reason) in [
        ("b", login("admin"), LinkState::Running, ""),
        (
            "b",
            login("sesame"),
            LinkState::Retrying,
            "password is invalid",
        ),
        (
            "a",
            duplex(),
            LinkState::Retrying,
            "the peer is this broker",
        ),
        (
            "nowhere",
            duplex(),
            LinkState::Retrying,
            "cannot connect to nowhere:61616",
        ),
        ("nowhere b", duplex(), LinkState::Running, ""),
    ] {
        let mut network = BrokerNetwork::new(&[(A, connector(peers, options))]);
        network.advance_time(1);
        let link = network.link(A);
        let shown = format!("{link:?} {:?}", network.brokers[A].take_log_lines());
        assert!(
            link.state == state && shown.contains(reason) && !shown.contains("sesame"),
            "{shown}"
        );
    }
}

#[test]
fn a_peer_that_speaks_nonsense_or_nothing_is_left() {
    for (bytes, reason) in [
        (&b"HTTP/1.1 400 sesame\r\n"[..], "valid OpenWire"),
        (b"", "not answered in time"),
    ] {
        let mut network = BrokerNetwork::new(&[(A, connector("b", duplex()))]);
        network.cut(|_| true);
        network.muted = Some(B);
        network.advance_time(100);
        let [(_, session), _] = network.wires[0];
        network.brokers[A].send(session, bytes);
        if bytes.is_empty() {
            network.brokers[A].advance_time(30_000);
        }
        network.step();
        let found = network.link(A).reason.unwrap();
        assert!(
            found.contains(reason) && !found.contains("sesame"),
            "{found}"
        );
    }
}

#[test]
fn a_duplex_bridge_forwards_one_way_while_the_other_is_blocked() {
    let mut network = BrokerNetwork::new(&[(A, connector("b", duplex()))]);
    let mut at_b = network.consumer(B, queue("there"));
    network.send(B, &queue("back"), "2");
    network.brokers[B].alarm(Alarms {
        memory: true,
        disk: false,
    });
    network.send(A, &queue("there"), "1");
    network.advance_time(6_000);
    let link = network.link(A);
    assert_eq!((link.state, link.unconfirmed), (LinkState::Blocked, 1));
    let mut at_a = network.consumer(A, queue("back"));
    assert_eq!(network.take(&mut at_a), "2");
    assert_eq!(network.stored(B, "back"), Some(0));
    network.brokers[B].alarm(Alarms::NONE);
    assert_eq!(network.take(&mut at_b), "1");
}

#[test]
fn a_peer_learns_only_of_the_subscriptions_that_its_user_may_serve() {
    let mut world = harness();
    let mut subscriber = OpenwireTestClient::open(&mut world, "ID:s");
    for (number, topic) in [(1, "news"), (2, "payments")] {
        let info = ConsumerInfo {
            subscription_name: Some(topic.into()),
            ..subscriber.consumer(number, Destination::topic(topic), 1)
        };
        subscriber.request(&mut world, OpenwireCommand::ConsumerInfo(info));
    }
    world.change(TopologyChange::SetUser(UserSpec::created("admin")));
    world.change(TopologyChange::SetPermission(PermissionSpec {
        write: "^amq".into(),
        ..PermissionSpec::new("admin")
    }));
    world.change(TopologyChange::SetTopicPermission(TopicPermissionSpec {
        write: "^news$".into(),
        ..TopicPermissionSpec::new("admin", "amq.topic")
    }));
    let mut peer = OpenwireTestClient::negotiate(&mut world, "ID:b", &OpenwireTestClient::plain());
    let greeting = BrokerInfo {
        network_connection: true,
        network_properties: Some("syncDurableSubs=true".into()),
        ..BrokerInfo::of("ID:b", "b", "")
    };
    let login = ConnectionInfo {
        user_name: Some("admin".into()),
        password: Some("admin".into()),
        ..peer.connection_info()
    };
    peer.send_frames(
        &mut world,
        &[
            OpenwireCommand::BrokerInfo(greeting),
            OpenwireCommand::ConnectionInfo(login),
        ],
    );
    let told = String::from_utf8_lossy(&world.take(peer.session)).into_owned();
    assert!(
        told.contains("news") && !told.contains("payments"),
        "{told:?}"
    );
}

#[test]
fn a_long_list_of_subscriptions_may_precede_the_login() {
    for (is_duplex, password, queues) in
        [(true, "admin", 100), (false, "admin", 0), (true, "no", 0)]
    {
        let mut world = harness();
        world.hold_logins();
        let options = WireFormatOptions::broker("5.18.3", "test", 104_857_600);
        let mut peer = OpenwireTestClient::negotiate(&mut world, "ID:b", &options);
        let subscription = |number: i64| ConsumerInfo {
            client_id: Some("a client with a long id".repeat(5).into()),
            subscription_name: Some(number.to_string().into()),
            ..peer.consumer(number, Destination::topic(format!("t.{number}")), 1)
        };
        let list = BrokerSubscriptionInfo {
            subscription_infos: Some((0..100).map(subscription).collect()),
            ..BrokerSubscriptionInfo::default()
        };
        let greeting = BrokerInfo {
            network_connection: true,
            duplex_connection: is_duplex,
            network_properties: Some("syncDurableSubs=true".into()),
            ..BrokerInfo::of("ID:b", "b", "")
        };
        let login = ConnectionInfo {
            base: BaseCommand::request(7),
            user_name: Some("admin".into()),
            password: Some(password.into()),
            ..peer.connection_info()
        };
        let mut bytes = Vec::new();
        for command in [
            OpenwireCommand::BrokerInfo(greeting),
            OpenwireCommand::BrokerSubscriptionInfo(list),
            OpenwireCommand::ConnectionInfo(login),
        ] {
            peer.client.sender.encode(&command, &mut bytes);
        }
        for piece in bytes.chunks(50) {
            world.send(peer.session, piece);
        }
        world.finish_logins();
        let said = peer.receive(&mut world);
        let answers = Vec::from_iter(said.iter().filter(|it| it.contains("Response 7")));
        let is_admitted = password == "admin";
        assert_eq!(answers == ["Response 7"], is_admitted, "{said:?}");
        assert_eq!(world.closing(peer.session).is_none(), is_admitted);
        assert_eq!(world.topology().queue_count(), queues);
    }
}

#[test]
fn a_broker_says_who_it_is_once_and_before_its_login() {
    let bridge = |properties: &str| BrokerInfo {
        network_connection: true,
        duplex_connection: true,
        network_properties: Some(properties.into()),
        ..BrokerInfo::of("ID:b", "b", "")
    };
    for (info, is_late, expected) in [
        (bridge(""), true, "before its ConnectionInfo"),
        (
            BrokerInfo {
                broker_id: None,
                ..bridge("")
            },
            false,
            "needs an id",
        ),
        (
            BrokerInfo {
                slave_broker: true,
                ..bridge("")
            },
            false,
            "Slave brokers",
        ),
        (
            bridge("prefetchSize=many"),
            false,
            "prefetchSize has an invalid value",
        ),
        (bridge("future=1"), false, "no effect here: future"),
    ] {
        let mut world = harness();
        let mut peer =
            OpenwireTestClient::negotiate(&mut world, "ID:b", &OpenwireTestClient::plain());
        if is_late {
            peer.connect(&mut world);
        }
        peer.send_frame(&mut world, &OpenwireCommand::BrokerInfo(info));
        let said = [peer.connect(&mut world), world.take_log_lines()]
            .concat()
            .join("\n");
        assert!(said.contains(expected), "{said}");
    }
}
