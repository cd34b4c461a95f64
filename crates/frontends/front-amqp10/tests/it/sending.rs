//! Links on which the client sends.

use amqp10::{
    Attach, DeliveryState, Disposition, Performative, Properties, ReceiverSettleMode, Role,
    Transfer,
};
use broker::topology::TopologyChange;
use front_amqp10::Amqp10Settings;
use gateway::frontend::Alarms;
use settings::AmqpConfig;
use testbed::amqp10_client::{
    Amqp10Peer, counts, credit, message, message_with, node, node_with, receiver, sender,
};

#[test]
fn credit_is_renewed_by_what_is_stored_and_not_during_an_alarm() {
    let node = &mut node_with(Amqp10Settings {
        amqp: AmqpConfig {
            max_link_credit: 4,
            ..AmqpConfig::default()
        },
        ..Amqp10Settings::default()
    });
    let mut peer = Amqp10Peer::open(node);
    assert_eq!(
        peer.attach(node, sender(0, "/queues/q")),
        "attach 0; flow 0 count=0 credit=4"
    );
    node.stop_log();
    assert_eq!(peer.publish(node, 0, &["a", "b", "c"]), "");
    node.continue_log();
    assert_eq!(
        peer.read(node),
        "disposition 0..2 accepted; flow 0 count=3 credit=4"
    );

    node.alarm(Alarms {
        memory: true,
        disk: false,
    });
    assert_eq!(
        peer.publish(node, 0, &["d", "e", "f", "g"]),
        "disposition 3..6 accepted"
    );
    peer.attach(node, receiver(1, "/queues/q"));
    assert_eq!(peer.flow(node, credit(1, 0, 1)), "transfer 1 a");
    node.alarm(Alarms::NONE);
    assert_eq!(peer.read(node), "flow 0 count=7 credit=4");

    assert_eq!(
        peer.publish(node, 0, &["x"; 5]),
        "detach 0 amqp:link:transfer-limit-exceeded"
    );
}

#[test]
fn frames_of_several_links_interleave_and_can_be_aborted() {
    let node = &mut node_with(Amqp10Settings {
        amqp: AmqpConfig {
            max_message_size: 100,
            ..AmqpConfig::default()
        },
        ..Amqp10Settings::default()
    });
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, sender(0, "/queues/q"));
    peer.attach(node, sender(1, "/queues/q"));
    let (bytes, next) = (message("whole"), |handle| Transfer {
        handle,
        ..Transfer::default()
    });
    for handle in [0, 1] {
        let first = Transfer {
            more: true,
            ..peer.new_transfer(handle)
        };
        assert_eq!(peer.transfer(node, first, &bytes[..5]), "");
    }
    assert_eq!(
        peer.transfer(
            node,
            Transfer {
                aborted: true,
                ..next(1)
            },
            &[]
        ),
        ""
    );
    assert_eq!(
        peer.transfer(node, next(0), &bytes[5..]),
        "disposition 0..0 accepted"
    );
    assert_eq!(counts(node, "q"), (1, 0));

    let garbage = peer.new_transfer(1);
    assert_eq!(
        peer.transfer(node, garbage, b"garbage"),
        "disposition 2..2 rejected amqp:decode-error"
    );
    assert_eq!(
        peer.publish(node, 1, &[&"x".repeat(100)]),
        "detach 1 amqp:link:message-size-exceeded"
    );
}

#[test]
fn the_anonymous_relay_answers_each_message() {
    let node = &mut node();
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, sender(0, ""));
    for (to, user_id, outcome) in [
        (Some("/queues/q"), None, "accepted"),
        (Some("queue:///queues/q"), Some("guest"), "accepted"),
        (
            Some("/queues/q"),
            Some("admin"),
            "rejected amqp:unauthorized-access",
        ),
        (Some("/queues/none"), None, "released"),
        (Some("/exchanges/amq.direct/key"), None, "released"),
        (Some("/exchanges/none"), None, "rejected amqp:not-found"),
        (
            Some("/exchanges/forbidden"),
            None,
            "rejected amqp:unauthorized-access",
        ),
        (None, None, "rejected amqp:precondition-failed"),
    ] {
        let properties = Properties {
            to,
            user_id: user_id.map(str::as_bytes),
            ..Properties::default()
        };
        let transfer = peer.new_transfer(0);
        let answer = peer.transfer(node, transfer, &message_with(&properties, "a"));
        assert!(answer.ends_with(outcome), "{to:?}: {answer}");
    }
    assert_eq!(counts(node, "q"), (2, 0));

    let settled = Transfer {
        settled: Some(true),
        ..peer.new_transfer(0)
    };
    assert_eq!(
        peer.transfer(node, settled, &message("a")),
        "detach 0 amqp:precondition-failed"
    );
}

#[test]
fn addresses_of_v1_create_queues_and_route_by_the_subject() {
    let node = &mut node();
    let mut peer = Amqp10Peer::open(node);
    assert_eq!(
        peer.attach(node, sender(0, "/queue/new")),
        "attach 0; flow 0 count=0 credit=1000"
    );
    assert_eq!(peer.publish(node, 0, &["a"]), "disposition 0..0 accepted");
    assert_eq!(counts(node, "new"), (1, 0));

    assert_eq!(peer.attach(node, receiver(1, "/topic/red.*")), "attach 1");
    peer.flow(node, credit(1, 0, 9));
    peer.attach(node, sender(2, "/exchange/amq.topic"));
    let properties = Properties {
        subject: Some("red.fox"),
        ..Properties::default()
    };
    let transfer = Transfer {
        settled: Some(true),
        ..peer.new_transfer(2)
    };
    assert_eq!(
        peer.transfer(node, transfer, &message_with(&properties, "b")),
        "transfer 1 b"
    );

    let refused = peer.attach(node, receiver(3, "/queue/forbidden"));
    assert_eq!(refused, "attach 3 null; detach 3 amqp:unauthorized-access");
    assert!(node.queue_status("forbidden").is_none());
}

#[test]
fn the_links_of_a_deleted_queue_end() {
    let node = &mut node();
    let (mut producer, mut consumer) = (Amqp10Peer::open(node), Amqp10Peer::open(node));
    producer.attach(node, sender(0, "/queues/q"));
    consumer.attach(node, receiver(0, "/queues/q"));
    node.change(TopologyChange::DeleteQueue { name: "q".into() });
    assert_eq!(producer.read(node), "detach 0 amqp:resource-deleted");
    assert_eq!(consumer.read(node), "detach 0 amqp:resource-deleted");
}

#[test]
fn the_server_settles_second_if_the_sender_asks_for_it() {
    let node = &mut node();
    let mut peer = Amqp10Peer::open(node);
    let rcv_settle_mode = ReceiverSettleMode::Second;
    peer.attach(
        node,
        Attach {
            rcv_settle_mode,
            ..sender(0, "/queues/q")
        },
    );
    let answer = Performative::decode(&peer.frames[0]).unwrap().0;
    assert!(matches!(answer, Performative::Attach(it) if it.rcv_settle_mode == rcv_settle_mode));
    assert_eq!(
        peer.publish(node, 0, &["a"]),
        "disposition 0..0 accepted unsettled"
    );
    let settlement = Disposition {
        role: Role::Sender,
        settled: true,
        state: Some(DeliveryState::ACCEPTED),
        ..Disposition::default()
    };
    assert_eq!(peer.send(node, Performative::Disposition(settlement)), "");

    let garbage = peer.new_transfer(0);
    assert_eq!(
        peer.transfer(node, garbage, b"garbage"),
        "disposition 1..1 rejected amqp:decode-error unsettled"
    );
    let first = Transfer {
        rcv_settle_mode: Some(ReceiverSettleMode::First),
        ..peer.new_transfer(0)
    };
    assert_eq!(
        peer.transfer(node, first, &message("b")),
        "disposition 2..2 accepted"
    );
    assert_eq!(counts(node, "q"), (2, 0));
}

#[test]
fn the_connections_of_a_user_share_the_room_for_unfinished_messages() {
    let node = &mut node_with(Amqp10Settings {
        amqp: AmqpConfig {
            max_message_size: 100,
            ..AmqpConfig::default()
        },
        user_unfinished_bytes_max: 200,
        ..Amqp10Settings::default()
    });
    let begin = |node: &mut _| {
        let mut peer = Amqp10Peer::open(node);
        peer.attach(node, sender(0, "/queues/q"));
        let first = Transfer {
            more: true,
            ..peer.new_transfer(0)
        };
        (peer.transfer(node, first, &[0; 80]), peer.session)
    };
    let [first, second, third] = [(); 3].map(|()| begin(node));
    assert_eq!(
        [first.0, second.0, third.0],
        ["", "", "detach 0 amqp:resource-limit-exceeded"]
    );
    assert_eq!(node.holders("amqp10-unfinished"), "guest=160");
    node.disconnect(first.1);
    assert_eq!(begin(node).0, "");
    node.free_table("amqp10-unfinished", "guest");
    assert_eq!(node.holders("amqp10-unfinished"), "");
    assert!(node.closing(third.1).is_none());
}
