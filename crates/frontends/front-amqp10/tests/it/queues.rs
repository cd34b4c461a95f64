//! Links together with the options of queues, and with the limits on memory.

use amqp10::{
    Attach, Detach, Flow, Map, Message, Modified, Open, Outcome, Performative, SenderSettleMode,
    Transfer, Value,
};
use broker::id::Durability;
use broker::topology::{DeadLetter, Overflow, QueueSpec, QueueType, TopologyChange};
use gateway::frontend::{Alarms, Protocol};
use testbed::amqp10_client::{Amqp10Peer, counts, credit, message, node, receiver, sender};
use testbed::harness::GatewayHarness;

/// A node with the queue `special`, and a client whose link 0 sends there.
fn special(change: impl FnOnce(&mut QueueSpec)) -> (GatewayHarness, Amqp10Peer) {
    let (mut node, mut spec) = (node(), QueueSpec::new("special", Durability::Durable));
    change(&mut spec);
    node.change(TopologyChange::DeclareQueue(spec));
    let mut peer = Amqp10Peer::open(&mut node);
    peer.attach(&mut node, sender(0, "/queues/special"));
    (node, peer)
}

/// Sends 128,000 bytes of a message that never ends.
fn send_part(peer: &mut Amqp10Peer, node: &mut GatewayHarness, handle: u32) -> String {
    let transfer = Transfer {
        handle,
        delivery_id: Some(handle),
        more: true,
        ..Transfer::default()
    };
    peer.transfer(node, transfer, &[0; 128_000])
}

#[test]
fn a_full_queue_rejects_and_the_link_continues() {
    let (node, peer) = &mut special(|spec| {
        (spec.options.messages_max, spec.options.overflow) = (Some(1), Some(Overflow::Refuse));
    });
    assert_eq!(peer.publish(node, 0, &["a"]), "disposition 0..0 accepted");
    assert_eq!(
        peer.publish(node, 0, &["b"]),
        "disposition 1..1 rejected amqp:resource-limit-exceeded"
    );
    assert_eq!(counts(node, "special"), (1, 0));
    let counters = node.counters(Protocol::Amqp10);
    assert_eq!(counters.confirmed, 1);
}

#[test]
fn a_failed_delivery_is_counted_and_an_undeliverable_one_is_dead_lettered() {
    let (node, peer) = &mut special(|spec| {
        spec.queue_type = QueueType::Quorum;
        spec.options.returns.first = true;
        let (address, key) = ("".into(), Some("q".into()));
        spec.options.dead_letter = Some(DeadLetter {
            address,
            key,
            persistent_only: false,
            create_queue: false,
        });
    });
    peer.publish(node, 0, &["a"]);
    peer.attach(node, receiver(1, "/queues/special"));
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
    let headers = peer
        .messages
        .iter()
        .map(|bytes| Message::scan(bytes).unwrap().header);
    let seen = Vec::from_iter(headers.map(|it| (it.first_acquirer, it.delivery_count)));
    assert_eq!(seen, [(true, 0), (false, 0), (false, 1)]);
    peer.settle(
        node,
        (2, 2),
        Outcome::Modified(Modified {
            undeliverable_here: true,
            ..Modified::default()
        }),
    );
    assert_eq!(
        [counts(node, "special"), counts(node, "q")],
        [(0, 0), (1, 0)]
    );
}

#[test]
fn the_receiver_with_the_higher_priority_is_served_first() {
    let (node, peer) = &mut special(|_| ());
    for handle in [1, 2] {
        let properties = [(
            Value::Symbol("rabbitmq:priority"),
            Value::Int(handle as i32),
        )];
        peer.attach(
            node,
            Attach {
                properties: Map::of(&properties),
                ..receiver(handle, "/queues/special")
            },
        );
        peer.flow(node, credit(handle, 0, 2));
    }
    let answer = peer.publish(node, 0, &["a", "b", "c"]);
    assert!(
        answer.contains("transfer 2 a; transfer 2 b; transfer 1 c"),
        "{answer}"
    );
}

#[test]
fn a_settled_delivery_that_was_never_sent_stays_in_its_queue() {
    let (node, producer) = &mut special(|_| ());
    producer.publish(node, 0, &["a", "b", "c"]);
    let mut peer = Amqp10Peer::open_with(node, Open::default(), 1);
    peer.attach(
        node,
        Attach {
            snd_settle_mode: SenderSettleMode::Settled,
            ..receiver(0, "/queues/special")
        },
    );
    assert_eq!(
        peer.flow(
            node,
            Flow {
                incoming_window: 1,
                ..credit(0, 0, 3)
            }
        ),
        "transfer 0 a settled"
    );
    assert_eq!(
        peer.send(node, Performative::Detach(Detach::default())),
        "detach 0"
    );
    assert_eq!(counts(node, "special"), (2, 0));
}

#[test]
fn earlier_credit_admits_only_a_few_megabytes_during_an_alarm() {
    let (node, peer) = &mut special(|_| ());
    node.alarm(Alarms {
        memory: true,
        disk: false,
    });
    let payload = message(&"x".repeat(128_000));
    for _ in 0..40 {
        let transfer = peer.new_transfer(0);
        peer.transfer(node, transfer, &payload);
    }
    assert_eq!(counts(node, "special"), (33, 0));
    assert!(node.is_read_paused(peer.session));
    node.advance_time(120_000);
    node.alarm(Alarms::NONE);
    assert_eq!(counts(node, "special"), (40, 0));
}

#[test]
fn the_unfinished_messages_of_a_connection_have_a_limit() {
    let (node, peer) = &mut special(|_| ());
    for handle in 1..=5 {
        peer.attach(node, sender(handle, "/queues/q"));
    }
    let mut answers = (0..525).map(|part| send_part(peer, node, 1 + part % 5));
    assert_eq!(answers.position(|it| !it.is_empty()), Some(524));
    // The bytes of the detached link are free again.
    assert_eq!(send_part(peer, node, 1), "");
}

#[test]
fn the_deliveries_that_wait_for_the_windows_of_all_sessions_have_a_limit() {
    let (node, producer) = &mut special(|_| ());
    let body = "x".repeat(128_000);
    producer.publish(node, 0, &[body.as_str(); 160]);
    let mut peer = Amqp10Peer::open(node);
    for channel in 1..=32 {
        peer.channel = channel;
        peer.send(node, Performative::Begin(amqp10::Begin::default()));
        peer.attach(node, receiver(0, "/queues/special"));
        assert_eq!(
            peer.flow(
                node,
                Flow {
                    incoming_window: 0,
                    ..credit(0, 0, 160)
                }
            ),
            ""
        );
    }
    // 132 messages exceed the limit, and one step of the broker delivers a few.
    let (_, waiting) = counts(node, "special");
    assert!((132..140).contains(&waiting), "{waiting}");
    assert_eq!(peer.flow(node, credit(0, 0, 1)), "");
    peer.channel = 1;
    assert!(
        peer.send(node, Performative::Detach(Detach::default()))
            .contains("transfer 0")
    );
}

#[test]
fn an_operator_frees_the_links_of_a_user() {
    let (node, peer) = &mut special(|_| ());
    node.free_table("amqp10-links", "guest");
    assert_eq!(peer.read(node), "close amqp:connection:forced");
    assert_eq!(node.holders("amqp10-links"), "");
}
