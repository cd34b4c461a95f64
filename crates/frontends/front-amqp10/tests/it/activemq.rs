//! ActiveMQ's dialect: destinations, subscriptions and policies.

use amqp10::{
    Attach, Described, Descriptor, Detach, Flow, Map, Modified, Open, Outcome, Performative,
    Properties, Rejected, Source, Symbols, Target, TerminusDurability, Value, descriptor,
    write_section,
};
use broker::topology::Action;
use front_amqp10::{Amqp10Frontend, Amqp10Settings};
use front_openwire::OpenwireFrontend;
use gateway::frontend::Protocol;
use gateway::guard::{AuthorizationEntry, AuthorizedPlaces};
use jms::policy::DestinationPolicy;
use jms::{ActivemqSettings, RedeliveryPlugin, RedeliveryPolicy, SharedJms};
use testbed::amqp10_client::{Amqp10Peer, counts, credit, message_with, receiver, sender};
use testbed::harness::GatewayHarness;
use testbed::openwire_client;

pub const SENDER_ATTACHED: &str = "attach 0; flow 0 count=0 credit=1000";

/// A node that also serves OpenWire, whose front end does the housekeeping of JMS.
pub fn jms_node(settings: ActivemqSettings) -> GatewayHarness {
    let jms = SharedJms::new(settings);
    let openwire = OpenwireFrontend::new(openwire_client::settings(), jms.clone());
    let mut node = GatewayHarness::new(vec![
        (Protocol::Openwire, Box::new(openwire)),
        (
            Protocol::Amqp10,
            Box::new(Amqp10Frontend::new(Amqp10Settings::default(), jms)),
        ),
    ]);
    node.advance_time(1);
    node
}

/// A client whose link 0 is the anonymous relay.
pub fn client(node: &mut GatewayHarness, container_id: &str) -> Amqp10Peer {
    let mut peer = Amqp10Peer::open_with(
        node,
        Open {
            container_id,
            ..Open::default()
        },
        1 << 20,
    );
    assert_eq!(peer.attach(node, sender(0, "")), SENDER_ATTACHED);
    peer
}

fn addressed(to: &str, body: &str) -> Vec<u8> {
    message_with(
        &Properties {
            to: Some(to),
            ..Properties::default()
        },
        body,
    )
}

pub fn send(peer: &mut Amqp10Peer, node: &mut GatewayHarness, to: &str, body: &str) -> String {
    let transfer = peer.new_transfer(0);
    peer.transfer(node, transfer, &addressed(to, body))
}

pub fn subscriber<'a>(handle: u32, name: &'a str, source: Source<'a>) -> Attach<'a> {
    Attach {
        name,
        source: Some(source),
        ..receiver(handle, "")
    }
}

pub fn detach(
    peer: &mut Amqp10Peer,
    node: &mut GatewayHarness,
    handle: u32,
    closed: bool,
) -> String {
    peer.send(
        node,
        Performative::Detach(Detach {
            handle,
            closed,
            error: None,
        }),
    )
}

#[test]
fn a_message_creates_its_queues_and_reaches_all_parts_of_a_composite() {
    let node = &mut jms_node(ActivemqSettings::default());
    let mut peer = client(node, "");
    assert_eq!(peer.attach(node, receiver(1, "topic://news.>")), "attach 1");
    peer.flow(node, credit(1, 0, 5));
    assert_eq!(send(&mut peer, node, "a", "1"), "disposition 0..0 accepted");
    assert_eq!(
        send(&mut peer, node, "topic://unheard", "2"),
        "disposition 1..1 accepted"
    );
    let answer = send(&mut peer, node, "queue://a,b,topic://news.today", "3");
    assert!(
        answer.contains("transfer 1 3") && answer.contains("2..2 accepted"),
        "{answer}"
    );
    assert_eq!((counts(node, "a"), counts(node, "b")), ((2, 0), (1, 0)));
    let answer = send(&mut peer, node, "a,temp-queue://gone", "4");
    assert_eq!(answer, "disposition 3..3 rejected amqp:not-found");
    assert_eq!(counts(node, "a"), (2, 0));
}

#[test]
fn the_parts_of_a_composite_share_a_record_and_each_has_its_own_key() {
    let node = &mut jms_node(ActivemqSettings::default());
    let mut peer = client(node, "");
    for (handle, from) in (1..).zip(["a", "b", "topic://t"]) {
        peer.attach(node, receiver(handle, from));
        peer.flow(node, credit(handle, 0, 5));
    }
    send(&mut peer, node, "a,b,topic://t", "m");
    let key_of = |bytes: &Vec<u8>| {
        let annotations = amqp10::Message::scan(bytes).unwrap().message_annotations;
        annotations
            .get("x-routing-key")
            .unwrap()
            .as_str()
            .unwrap()
            .to_owned()
    };
    let mut keys = Vec::from_iter(peer.messages.iter().map(key_of));
    keys.sort();
    assert_eq!(keys, ["a", "b", "t"]);

    let mut records_of = |to| {
        let before = node.logged_records();
        assert!(send(&mut peer, node, to, "m").contains("accepted"));
        node.logged_records() - before
    };
    records_of("c,d,e,f");
    assert_eq!(records_of("c,d,e,f"), records_of("c,d"));
}

#[test]
fn a_plain_name_with_a_space_after_its_comma_is_one_queue() {
    let node = &mut jms_node(ActivemqSettings::default());
    let mut peer = Amqp10Peer::open(node);
    let mut of_jms = sender(2, "e, f");
    let target = Target {
        address: Some("e, f"),
        capabilities: Symbols::of(&["queue"]),
        ..Target::default()
    };
    of_jms.target = Some(target.into());
    for attach in [sender(0, "a, b"), sender(1, "queue://c, d"), of_jms] {
        peer.attach(node, attach);
        peer.publish(node, attach.handle, &["m"]);
    }
    for queue in ["a, b", "c", "d", "e", "f"] {
        assert_eq!(counts(node, queue), (1, 0), "{queue}");
    }
    assert!(node.queue_status("a").is_none());
    peer.attach(node, receiver(3, "a, b"));
    assert_eq!(peer.flow(node, credit(3, 0, 5)), "transfer 3 m");
}

#[test]
fn a_refused_durable_subscriber_leaves_no_client_id_and_refused_changes_are_audited() {
    let node = &mut jms_node(ActivemqSettings::default());
    let durable = Source {
        address: Some("topic://t"),
        durable: TerminusDurability::UnsettledState,
        ..Source::default()
    };
    let (mut peer, mut twin) = (client(node, "id"), client(node, "id"));
    let too_long = "s".repeat(300);
    assert!(
        peer.attach(node, subscriber(1, &too_long, durable))
            .contains("detach 1")
    );
    assert_eq!(twin.attach(node, subscriber(1, "s", durable)), "attach 1");
    // An id that is in use outlasts a refusal.
    assert!(
        twin.attach(node, subscriber(2, &too_long, durable))
            .contains("detach 2")
    );
    assert_eq!(
        peer.attach(node, subscriber(2, "other", durable)),
        "attach 2 null; detach 2 amqp:invalid-field"
    );

    let node = &mut jms_node(ActivemqSettings {
        authorization: Some(
            [AuthorizationEntry {
                places: AuthorizedPlaces::Temporaries,
                action: Action::Read,
                tags: ["*".to_owned()].into(),
            }]
            .into(),
        ),
        ..ActivemqSettings::default()
    });
    let mut peer = client(node, "");
    let dynamic = Source {
        dynamic: true,
        ..Source::default()
    };
    assert!(
        peer.attach(node, subscriber(1, "d", dynamic))
            .ends_with("amqp:unauthorized-access")
    );
    let audited = node.take_refused_changes();
    assert_eq!(
        Vec::from_iter(audited.iter().map(|it| it.kind.name())),
        ["declare queue"]
    );
}

#[test]
fn the_queues_of_a_wildcard_share_the_credit_of_their_link() {
    let node = &mut jms_node(ActivemqSettings::default());
    let (mut producer, mut peer) = (client(node, "p"), client(node, "c"));
    for (to, body) in [("w.a", "a1"), ("w.a", "a2"), ("w.b", "b1"), ("other", "o")] {
        send(&mut producer, node, to, body);
    }
    assert_eq!(peer.attach(node, receiver(1, "w.*")), "attach 1");
    assert_eq!(
        peer.flow(node, credit(1, 0, 2)),
        "transfer 1 a1; transfer 1 b1"
    );
    let drain = Flow {
        drain: true,
        ..credit(1, 2, 5)
    };
    assert_eq!(
        peer.flow(node, drain),
        "transfer 1 a2; flow 1 count=7 credit=0 drain"
    );
    assert_eq!(peer.flow(node, credit(1, 7, 5)), "");
    send(&mut producer, node, "w.new", "n");
    send(&mut producer, node, "w.b", "b2");
    assert_eq!(peer.read(node), "transfer 1 n; transfer 1 b2");
    peer.settle(node, (0, 2), Outcome::Accepted);
    assert_eq!(detach(&mut peer, node, 1, true), "detach 1");
    assert_eq!(
        ["w.a", "w.b", "w.new"].map(|it| counts(node, it)),
        [(0, 0), (1, 0), (1, 0)]
    );
}

#[test]
fn a_durable_subscription_ends_when_its_link_is_closed() {
    let node = &mut jms_node(ActivemqSettings::default());
    let source = Source {
        address: Some("topic://t"),
        durable: TerminusDurability::UnsettledState,
        ..Source::default()
    };
    let (mut peer, mut twin) = (client(node, "id"), client(node, "id"));
    assert_eq!(peer.attach(node, subscriber(1, "s", source)), "attach 1");
    assert_eq!(
        twin.attach(node, subscriber(1, "other", source)),
        "attach 1 null; detach 1 amqp:invalid-field"
    );
    detach(&mut peer, node, 1, false);
    send(&mut peer, node, "topic://t", "missed");
    assert_eq!(counts(node, "amq.sub.id.s"), (1, 0));
    let by_name = Attach {
        source: None,
        ..subscriber(1, "s", source)
    };
    assert_eq!(peer.attach(node, by_name), "attach 1");
    detach(&mut peer, node, 1, true);
    assert_eq!(
        peer.attach(node, by_name),
        "attach 1 null; detach 1 amqp:not-found"
    );
}

#[test]
fn topics_with_the_same_pattern_share_a_binding() {
    let node = &mut jms_node(ActivemqSettings::default());
    let (mut producer, mut peer) = (client(node, "p"), client(node, "c"));
    let topics = "topic://a.>,topic://a.>.b";
    assert_eq!(peer.attach(node, receiver(1, topics)), "attach 1");
    peer.flow(node, credit(1, 0, 2));
    send(&mut producer, node, "topic://a.x", "once");
    assert_eq!(peer.read(node), "transfer 1 once");
}

#[test]
fn a_shared_subscription_ends_with_its_last_link() {
    let node = &mut jms_node(ActivemqSettings::default());
    let capabilities = Symbols::of(&["topic", "shared", "global"]);
    let source = Source {
        address: Some("t"),
        capabilities,
        ..Source::default()
    };
    let (mut one, mut two) = (client(node, "one"), client(node, "two"));
    one.attach(node, subscriber(1, "s|global-volatile1", source));
    two.attach(node, subscriber(1, "s|global-volatile1", source));
    let changed = subscriber(
        2,
        "s|global-volatile2",
        Source {
            address: Some("u"),
            ..source
        },
    );
    assert!(two.attach(node, changed).starts_with("attach 2 null"));
    send(&mut one, node, "topic://t", "a");
    send(&mut one, node, "topic://t", "b");
    assert_eq!(one.flow(node, credit(1, 0, 1)), "transfer 1 a");
    assert_eq!(two.flow(node, credit(1, 0, 5)), "transfer 1 b");
    detach(&mut one, node, 1, true);
    assert_eq!(two.read(node), "transfer 1 a");
    detach(&mut two, node, 1, true);
    assert!(node.queue_status("amq.sub..s%7Cvolatile").is_none());
}

#[test]
fn a_dynamic_node_is_for_its_connection_and_ends_with_its_link() {
    let node = &mut jms_node(ActivemqSettings::default());
    let (mut owner, mut other) = (client(node, "owner"), client(node, "other"));
    let target = Some(
        Target {
            dynamic: true,
            ..Target::default()
        }
        .into(),
    );
    owner.attach(
        node,
        Attach {
            target,
            ..sender(1, "")
        },
    );
    let Ok((
        Performative::Attach(Attach {
            target: Some(amqp10::TargetOrCoordinator::Target(target)),
            ..
        }),
        _,
    )) = Performative::decode(&owner.frames[0])
    else {
        panic!("no target");
    };
    let address = &target.address.unwrap().to_owned();
    assert_eq!(
        send(&mut other, node, address, "reply"),
        "disposition 0..0 accepted"
    );
    assert_eq!(
        other.attach(node, receiver(1, address)),
        "attach 1 null; detach 1 amqp:not-found"
    );
    owner.attach(node, receiver(2, address));
    assert_eq!(owner.flow(node, credit(2, 0, 1)), "transfer 2 reply");
    assert!(detach(&mut owner, node, 1, true).contains("detach 2 amqp:resource-deleted"));
    assert_eq!(
        send(&mut other, node, address, "late"),
        "disposition 1..1 rejected amqp:not-found"
    );
}

#[test]
fn an_invalid_selector_and_the_services_of_openwire_are_refused() {
    let node = &mut jms_node(ActivemqSettings::default());
    let mut peer = client(node, "");
    let selector = Described::new(
        Descriptor::Name("apache.org:selector-filter:string"),
        &Value::String("a = = 1"),
    );
    let filter = [(Value::Symbol("any"), Value::Described(selector))];
    let source = Source {
        address: Some("q"),
        filter: Map::of(&filter),
        ..Source::default()
    };
    assert_eq!(
        peer.attach(node, subscriber(1, "r", source)),
        "attach 1 null; detach 1 amqp:invalid-field"
    );
    let answer = peer.attach(node, receiver(2, "topic://ActiveMQ.Advisory.Queue"));
    assert_eq!(answer, "attach 2 null; detach 2 amqp:not-implemented");
    let answer = send(&mut peer, node, "topic://ActiveMQ.Scheduler.Management", "");
    assert_eq!(answer, "disposition 0..0 rejected amqp:not-implemented");
}

#[test]
fn a_longer_time_to_live_does_not_hide_the_absolute_expiry() {
    let node = &mut jms_node(ActivemqSettings::default());
    let mut peer = client(node, "");
    peer.attach(node, sender(1, "queue://q"));
    let durable_for_a_minute = b"\x00\x53\x70\xc0\x08\x03\x41\x40\x70\x00\x00\xea\x60";
    let expires_at = b"\x00\x53\x73\xc0\x12\x09\x40\x40\x40\x40\x40\x40\x40\x40\x83";
    let time = node.now().plus(500).0.to_be_bytes();
    let message = [
        &durable_for_a_minute[..],
        expires_at,
        &time,
        b"\x00\x53\x75\xa0\x01m",
    ]
    .concat();
    let transfer = peer.new_transfer(1);
    peer.transfer(node, transfer, &message);
    assert_eq!(counts(node, "q"), (1, 0));
    node.advance_time(1000);
    assert_eq!(counts(node, "q"), (0, 0));
}

#[test]
fn a_topic_refuses_a_filter_expression() {
    let node = &mut jms_node(ActivemqSettings::default());
    let mut peer = client(node, "");
    let sql = Described::new(Descriptor::Name("amqp:sql-filter"), &Value::String("a = 1"));
    let filter = [(Value::Symbol("any"), Value::Described(sql))];
    let source = Source {
        address: Some("topic://t"),
        filter: Map::of(&filter),
        ..Source::default()
    };
    assert_eq!(
        peer.attach(node, subscriber(1, "r", source)),
        "attach 1 null; detach 1 amqp:not-implemented"
    );
}

#[test]
fn annotations_schedule_a_message() {
    let node = &mut jms_node(ActivemqSettings::default());
    let mut peer = client(node, "");
    let mut schedule = |node: &mut GatewayHarness, entries: &[(&str, Value<'_>)]| {
        let entries = Vec::from_iter(
            entries
                .iter()
                .map(|(name, value)| (Value::Symbol(name), *value)),
        );
        let mut payload = Vec::new();
        write_section(
            descriptor::MESSAGE_ANNOTATIONS,
            Value::Map(Map::of(&entries)),
            &mut payload,
        );
        Properties {
            to: Some("q"),
            ..Properties::default()
        }
        .encode(&mut payload);
        write_section(descriptor::DATA, Value::Binary(b"m"), &mut payload);
        let transfer = peer.new_transfer(0);
        peer.transfer(node, transfer, &payload)
    };
    let due = Value::Long(node.now().0.cast_signed() + 5000);
    assert_eq!(
        schedule(node, &[("x-opt-delivery-time", due)]),
        "disposition 0..0 accepted"
    );
    schedule(
        node,
        &[
            ("x-opt-delivery-period", Value::Int(2000)),
            ("x-opt-delivery-repeat", Value::Int(1)),
        ],
    );
    let answer = schedule(node, &[("x-opt-delivery-delay", Value::String("soon"))]);
    assert_eq!(answer, "disposition 2..2 rejected amqp:invalid-field");
    for (ms, ready) in [
        (1900, 0),
        (200, 1),
        (2000, 2),
        (800, 2),
        (200, 3),
        (9000, 3),
    ] {
        node.advance_time(ms);
        assert_eq!(counts(node, "q").0, ready);
    }
}

#[test]
fn a_rejected_message_is_redelivered_by_the_plugin_and_then_dead_lettered() {
    let mut settings = ActivemqSettings::default();
    settings.plugins.redelivery = Some(RedeliveryPlugin {
        queues: Vec::new(),
        topics: Vec::new(),
        default: Some(RedeliveryPolicy {
            redeliveries_max: Some(2),
            first_delay_ms: 1000,
            delay_ms: 1000,
            growth_permille: 0,
            delay_ms_max: None,
            spread_percent: 0,
        }),
        dead_letters_unmatched: true,
        dead_letters_exhausted: true,
    });
    let node = &mut jms_node(settings);
    let mut peer = client(node, "");
    send(&mut peer, node, "q", "m");
    peer.attach(node, receiver(1, "q"));
    peer.flow(node, credit(1, 0, 9));
    peer.settle(node, (0, 0), Outcome::Released);
    peer.settle(
        node,
        (1, 1),
        Outcome::Modified(Modified {
            delivery_failed: true,
            ..Modified::default()
        }),
    );
    assert_eq!(
        peer.settle(node, (2, 2), Outcome::Rejected(Rejected::default())),
        ""
    );
    node.advance_time(1100);
    assert_eq!(peer.read(node), "transfer 1 m");
    peer.settle(node, (3, 3), Outcome::Rejected(Rejected::default()));
    let count = |it: &Vec<u8>| amqp10::Message::scan(it).unwrap().header.delivery_count;
    assert_eq!(
        Vec::from_iter(peer.messages.iter().map(count)),
        [0, 0, 1, 2]
    );
    assert_eq!(counts(node, "ActiveMQ.DLQ"), (1, 0));
}

#[test]
fn a_send_to_a_full_queue_waits_or_fails_as_its_policy_says() {
    let mut settings = ActivemqSettings::default();
    let policy = |space_timeout_ms| DestinationPolicy {
        memory_bytes_max: Some(1000),
        counts_queued: true,
        space_timeout_ms,
        ..DestinationPolicy::default()
    };
    settings.policies.queues = vec![
        ("waits".into(), policy(None)),
        ("fails".into(), policy(Some(0))),
    ];
    let node = &mut jms_node(settings);
    let mut peer = client(node, "");
    assert_eq!(
        send(&mut peer, node, "fails", "1"),
        "disposition 0..0 accepted"
    );
    assert_eq!(
        send(&mut peer, node, "fails", "2"),
        "disposition 1..1 rejected amqp:resource-limit-exceeded"
    );
    assert_eq!(
        send(&mut peer, node, "waits", "3"),
        "disposition 2..2 accepted"
    );
    assert_eq!(send(&mut peer, node, "waits", "4"), "");
    assert_eq!(send(&mut peer, node, "free", "5"), "");
    peer.attach(node, receiver(1, "waits"));
    assert_eq!(peer.flow(node, credit(1, 0, 1)), "transfer 1 3");
    peer.settle(node, (0, 0), Outcome::Accepted);
    node.advance_time(100);
    assert!(peer.read(node).ends_with("4 accepted"));
    assert_eq!(
        (counts(node, "waits"), counts(node, "free")),
        ((1, 0), (1, 0))
    );
}

#[test]
fn prefetched_messages_count_as_redelivered_only_after_a_lost_connection() {
    let node = &mut jms_node(ActivemqSettings::default());
    let mut producer = client(node, "p");
    send(&mut producer, node, "q", "m");
    let failed = Outcome::Modified(Modified {
        delivery_failed: true,
        ..Modified::default()
    });
    let source = Source {
        address: Some("q"),
        default_outcome: Some(failed),
        ..Source::default()
    };
    let desired_capabilities = Symbols::of(&["sole-connection-for-container"]);
    for (is_lost, count) in [(false, 0), (true, 0), (false, 1)] {
        let open = Open {
            container_id: "jms",
            desired_capabilities,
            ..Open::default()
        };
        let mut peer = Amqp10Peer::open_with(node, open, 9);
        peer.attach(node, subscriber(1, "r", source));
        assert_eq!(peer.flow(node, credit(1, 0, 1)), "transfer 1 m");
        assert_eq!(
            amqp10::Message::scan(&peer.messages[0])
                .unwrap()
                .header
                .delivery_count,
            count
        );
        if !is_lost {
            peer.send(node, Performative::Close(amqp10::Close::default()));
        }
        node.disconnect(peer.session);
    }
}
