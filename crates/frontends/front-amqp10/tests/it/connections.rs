//! Logins, heartbeats, limits, and the ends of sessions and connections.

use amqp10::{AMQP_HEADER, Begin, Close, Detach, End, HEARTBEAT, Open, Performative};
use front_amqp10::Amqp10Settings;
use settings::AmqpConfig;
use testbed::amqp10_client::{Amqp10Peer, credit, node, node_with, receiver, sender};

#[test]
fn a_refused_client_learns_why() {
    let node = &mut node();
    let mut peer = Amqp10Peer::connect(node);
    assert_eq!(peer.send_bytes(node, &AMQP_HEADER), "header 3");
    assert!(node.closing(peer.session).is_some());

    let answer = Amqp10Peer::connect(node).log_in(node, "guest", "wrong", Open::default());
    assert_eq!(answer, "header 3; mechanisms; outcome Auth");

    let open = Open {
        hostname: Some("vhost:none"),
        ..Open::default()
    };
    let answer = Amqp10Peer::connect(node).log_in(node, "guest", "guest", open);
    assert!(
        answer.ends_with("open; close amqp:unauthorized-access"),
        "{answer}"
    );
}

#[test]
fn pipelined_frames_wait_for_the_login() {
    let node = &mut node();
    node.hold_logins();
    let mut peer = Amqp10Peer::connect(node);
    assert_eq!(
        peer.log_in(node, "guest", "guest", Open::default()),
        "header 3; mechanisms"
    );
    node.advance_time(100_000);
    node.finish_logins();
    assert_eq!(peer.read(node), "outcome Ok; header 0; open");
}

#[test]
fn heartbeats_are_sent_and_awaited() {
    let node = &mut node();
    let mut peer = Amqp10Peer::open_with(
        node,
        Open {
            idle_time_out: 80_000,
            ..Open::default()
        },
        1,
    );
    node.advance_time(40_000);
    assert_eq!(peer.send_bytes(node, &HEARTBEAT), "heartbeat");
    node.advance_time(59_999);
    assert_eq!(peer.read(node), "heartbeat");
    node.advance_time(1);
    assert_eq!(peer.read(node), "close amqp:resource-limit-exceeded");

    let silent = Amqp10Peer::connect(node);
    node.advance_time(10_000);
    assert!(node.closing(silent.session).is_some());
}

#[test]
fn a_skip_of_the_clock_is_no_silence() {
    let node = &mut node();
    let mut peer = Amqp10Peer::open(node);
    node.set_clock_forward(3_600_000);
    node.advance_time(59_000);
    assert_eq!(peer.read(node), "");
    node.advance_time(1_000);
    assert_eq!(peer.read(node), "close amqp:resource-limit-exceeded");
}

#[test]
fn an_error_ends_no_more_than_it_must() {
    let node = &mut node();
    let mut peer = Amqp10Peer::open(node);
    assert_eq!(
        peer.attach(node, receiver(0, "/queues/none")),
        "attach 0 null; detach 0 amqp:not-found"
    );
    assert_eq!(peer.flow(node, credit(0, 0, 1)), "");
    assert_eq!(peer.send(node, Performative::Detach(Detach::default())), "");
    assert_eq!(peer.attach(node, receiver(0, "/queues/q")), "attach 0");
    assert_eq!(
        peer.attach(node, receiver(0, "/queues/q")),
        "end amqp:session:handle-in-use"
    );
    assert_eq!(node.queue_status("q").unwrap().consumers, 0);
    assert_eq!(peer.send(node, Performative::End(End::default())), "");
    assert_eq!(
        peer.send(node, Performative::Begin(Begin::default())),
        "begin"
    );
    assert_eq!(
        peer.flow(node, credit(7, 0, 1)),
        "end amqp:session:unattached-handle"
    );
    assert_eq!(
        peer.send_bytes(node, &[9, 0, 0, 0, 2, 0, 0, 0]),
        "close amqp:connection:framing-error"
    );
}

/// A gateway attaches a link for each of its devices. Only `--all` takes the time for all of them.
#[test]
fn a_session_may_have_more_than_ten_thousand_links() {
    let node = &mut node_with(Amqp10Settings::default());
    let mut peer = Amqp10Peer::open(node);
    for handle in 0..support::seed_count(10_001) as u32 {
        assert_eq!(
            peer.attach(node, receiver(handle, "/queues/q")),
            format!("attach {handle}")
        );
    }
}

#[test]
fn sessions_and_links_have_limits() {
    let node = &mut node_with(Amqp10Settings {
        amqp: AmqpConfig {
            channel_max: 1,
            ..AmqpConfig::default()
        },
        links_max: 1,
        ..Amqp10Settings::default()
    });
    let mut peer = Amqp10Peer::open(node);
    assert_eq!(peer.attach(node, receiver(0, "/queues/q")), "attach 0");
    assert_eq!(
        peer.attach(node, receiver(1, "/queues/q")),
        "attach 1 null; detach 1 amqp:resource-limit-exceeded"
    );
    assert_eq!(node.holders("amqp10-links"), "guest=1");
    peer.channel = 1;
    assert_eq!(
        peer.send(node, Performative::Begin(Begin::default())),
        "close amqp:connection:framing-error"
    );
    assert_eq!(node.holders("amqp10-links"), "");
}

#[test]
fn the_outcomes_of_messages_precede_the_answer_to_an_ending() {
    for (ending, answer) in [
        (Performative::Detach(Detach::default()), "detach 0"),
        (Performative::End(End::default()), "end"),
        (Performative::Close(Close::default()), "close"),
    ] {
        let node = &mut node();
        let mut peer = Amqp10Peer::open(node);
        peer.attach(node, sender(0, "/queues/q"));
        node.stop_log();
        assert_eq!(peer.publish(node, 0, &["a"]), "");
        assert_eq!(peer.send(node, ending), "");
        node.continue_log();
        assert_eq!(
            peer.read(node),
            format!("disposition 0..0 accepted; {answer}")
        );
    }
}

#[test]
fn a_stopping_server_closes_its_connections() {
    let node = &mut node();
    let mut peer = Amqp10Peer::open(node);
    node.stop();
    assert_eq!(peer.read(node), "close amqp:connection:forced");
}

#[test]
fn a_port_can_have_a_limit_of_its_own() {
    let node = &mut node_with(Amqp10Settings {
        port_limits: vec![(5672, 2), (5671, 1)],
        ..Amqp10Settings::default()
    });
    let sessions = [(); 3].map(|()| Amqp10Peer::connect(node).session);
    assert_eq!(
        sessions.map(|it| node.closing(it).is_some()),
        [false, false, true]
    );
    sessions[1..].iter().for_each(|it| node.disconnect(*it));
    let next = Amqp10Peer::open(node).session;
    assert!(node.closing(next).is_none());
}
