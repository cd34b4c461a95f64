//! Links on which the client receives.

use amqp10::{
    Attach, DeliveryState, Detach, Disposition, Flow, Map, Message, Modified, Open, Outcome,
    Performative, Rejected, Role, SenderSettleMode, Source, Symbol, Value,
};
use testbed::amqp10_client::{Amqp10Peer, counts, credit, node, receiver, sender};
use testbed::harness::GatewayHarness;

fn node_with_messages(bodies: &[&str]) -> GatewayHarness {
    let mut node = node();
    let mut peer = Amqp10Peer::open(&mut node);
    peer.attach(&mut node, sender(0, "/queues/q"));
    peer.publish(&mut node, 0, bodies);
    node
}

#[test]
fn credit_counts_deliveries_in_flight_and_a_drain_uses_it_up() {
    let node = &mut node_with_messages(&["a", "b", "c", "d"]);
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, receiver(0, "/queues/q"));
    assert_eq!(
        peer.flow(node, credit(0, 0, 2)),
        "transfer 0 a; transfer 0 b"
    );
    assert_eq!(
        peer.flow(
            node,
            Flow {
                delivery_count: None,
                ..credit(0, 0, 3)
            }
        ),
        "transfer 0 c"
    );
    assert_eq!(
        peer.flow(
            node,
            Flow {
                echo: true,
                ..credit(0, 3, 0)
            }
        ),
        "flow 0 count=3 credit=0"
    );
    let drain = Flow {
        drain: true,
        ..credit(0, 3, 5)
    };
    assert_eq!(
        peer.flow(node, drain),
        "transfer 0 d; flow 0 count=8 credit=0 drain"
    );
}

#[test]
fn a_closed_window_holds_frames_and_the_end_of_a_drain() {
    let node = &mut node_with_messages(&[&"a".repeat(600), "b"]);
    let mut peer = Amqp10Peer::open_with(
        node,
        Open {
            max_frame_size: 512,
            ..Open::default()
        },
        1,
    );
    peer.attach(node, receiver(0, "/queues/q"));
    let drain = Flow {
        drain: true,
        incoming_window: 1,
        ..credit(0, 0, 5)
    };
    assert_eq!(peer.flow(node, drain), "transfer 0 more");
    assert!(peer.frames[0].len() <= 512 - 8);
    let window = |seen| Flow {
        next_incoming_id: Some(seen),
        incoming_window: 1,
        ..Flow::default()
    };
    assert_eq!(
        peer.flow(node, window(1)),
        format!("transfer 0 {}", "a".repeat(20))
    );
    assert_eq!(
        peer.flow(node, window(2)),
        "transfer 0 b; flow 0 count=5 credit=0 drain"
    );
}

#[test]
fn deliveries_of_an_ended_link_get_its_default_outcome_unless_they_were_not_sent() {
    let node = &mut node_with_messages(&["a", "b", "c"]);
    let mut peer = Amqp10Peer::open_with(node, Open::default(), 1);
    let source = Source {
        address: Some("/queues/q"),
        default_outcome: Some(Outcome::Accepted),
        ..Source::default()
    };
    peer.attach(
        node,
        Attach {
            source: Some(source),
            ..receiver(0, "")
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
        "transfer 0 a"
    );
    assert_eq!(
        peer.send(node, Performative::Detach(Detach::default())),
        "detach 0"
    );
    assert_eq!(counts(node, "q"), (2, 0));
}

#[test]
fn one_disposition_covers_several_links_and_any_range() {
    let node = &mut node_with_messages(&["a", "b", "c", "d"]);
    let mut peer = Amqp10Peer::open(node);
    for handle in [0, 1] {
        peer.attach(node, receiver(handle, "/queues/q"));
        peer.flow(node, credit(handle, 0, 2));
    }
    peer.settle(node, (1, 2), Outcome::Released);
    assert_eq!(counts(node, "q"), (2, 2));
    peer.settle(node, (3, 3), Outcome::Rejected(Rejected::default()));
    assert_eq!(counts(node, "q"), (2, 1));
    peer.settle(node, (0, u32::MAX), Outcome::Accepted);
    assert_eq!(counts(node, "q"), (2, 0));

    assert_eq!(peer.flow(node, credit(0, 2, 1)), "transfer 0 b");
    let is_first = |index: usize| {
        Message::scan(&peer.messages[index])
            .unwrap()
            .header
            .first_acquirer
    };
    assert_eq!((is_first(1), is_first(4)), (true, false));
}

#[test]
fn the_annotations_of_modified_add_up() {
    let node = &mut node_with_messages(&["a"]);
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, receiver(0, "/queues/q"));
    peer.flow(node, credit(0, 0, 9));
    for (id, key, answer) in [
        (0, "x-one", "transfer 0 a"),
        (1, "x-two", "transfer 0 a"),
        (2, "reserved", "detach 0 amqp:invalid-field"),
    ] {
        let entries = [(Value::Symbol(key), Value::Uint(id))];
        let modified = Modified {
            message_annotations: Map::of(&entries),
            ..Modified::default()
        };
        assert_eq!(
            peer.settle(node, (id, id), Outcome::Modified(modified)),
            answer
        );
    }
    let annotations = Message::scan(&peer.messages[2])
        .unwrap()
        .message_annotations;
    assert_eq!(
        [annotations.get("x-one"), annotations.get("x-two")],
        [Some(Value::Uint(0)), Some(Value::Uint(1))]
    );
    assert_eq!(counts(node, "q"), (1, 0));
}

#[test]
fn a_receiver_that_settles_second_waits_for_the_log() {
    let node = &mut node_with_messages(&["a"]);
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, receiver(0, "/queues/q"));
    peer.flow(node, credit(0, 0, 1));
    node.stop_log();
    let unsettled = Disposition {
        role: Role::Receiver,
        state: Some(DeliveryState::ACCEPTED),
        ..Disposition::default()
    };
    assert_eq!(peer.send(node, Performative::Disposition(unsettled)), "");
    node.continue_log();
    assert_eq!(peer.read(node), "disposition 0..0 accepted");
}

#[test]
fn settled_deliveries_leave_the_queue_but_copies_and_oversized_ones_stay() {
    let node = &mut node_with_messages(&["a", "b", &"c".repeat(500)]);
    let mut peer = Amqp10Peer::open(node);
    let source = Source {
        address: Some("/queues/q"),
        distribution_mode: Some(Symbol("copy")),
        ..Source::default()
    };
    peer.attach(
        node,
        Attach {
            source: Some(source),
            ..receiver(0, "")
        },
    );
    assert_eq!(peer.flow(node, credit(0, 0, 1)), "transfer 0 a");
    assert_eq!(counts(node, "q"), (3, 0));

    let settled = |handle| Attach {
        snd_settle_mode: SenderSettleMode::Settled,
        ..receiver(handle, "/queues/q")
    };
    peer.attach(node, settled(1));
    assert_eq!(peer.flow(node, credit(1, 0, 1)), "transfer 1 a settled");
    peer.attach(
        node,
        Attach {
            max_message_size: 200,
            ..settled(2)
        },
    );
    assert_eq!(
        peer.flow(node, credit(2, 0, 2)),
        "transfer 2 b settled; detach 2 amqp:link:message-size-exceeded"
    );
    assert_eq!(counts(node, "q"), (1, 0));
}

#[test]
fn a_delivery_whose_receiver_has_died_comes_back_flagged() {
    for (address, default_outcome, counts) in [
        ("q", None, [0, 1, 2]),
        ("queue://q", None, [0, 1, 2]),
        ("queue://q", Some(Outcome::Released), [0, 1, 1]),
        ("/queues/q", None, [0, 0, 0]),
    ] {
        let node = &mut node_with_messages(&["a"]);
        for (turn, count) in counts.into_iter().enumerate() {
            let mut peer = Amqp10Peer::open(node);
            let mut attach = receiver(0, address);
            attach.source = attach.source.map(|source| Source {
                default_outcome,
                ..source
            });
            peer.attach(node, attach);
            assert_eq!(peer.flow(node, credit(0, 0, 1)), "transfer 0 a");
            let header = Message::scan(&peer.messages[0]).unwrap().header;
            let found = (header.first_acquirer, header.delivery_count);
            assert_eq!(found, (turn == 0, count), "{address} {turn}");
            node.disconnect(peer.session);
        }
    }
}
