//! Relayed clients while nodes fall silent, are drained, or stop.

use std::io::{Read, Write};
use std::time::{Duration, Instant};

use amqp::client::{consume, declare, exclusive};
use amqp::{Method, TableRef};
use rustix::process::Signal;

use super::client::{DECLARED, GUEST, SteppingClient, encrypted};
use super::nodes::RelayingNodes;
use super::transports::check_stomp;
use super::{ask_rocketmq, connections};
use crate::control::done;
use crate::waiting::{accepts, dial};

#[test]
fn clients_are_held_during_an_election_and_refused_without_a_majority() {
    let nodes = RelayingNodes::start("");
    let [leader, first, second] = nodes.roles();
    let mut relayed = SteppingClient(dial(nodes.at(first, "stomp")));
    check_stomp(&mut relayed.0);
    nodes.processes[leader].signal(Signal::STOP);
    // One of these nodes will serve its clients itself, and the other will relay them.
    let tls = nodes.root.path().join("tls");
    let held = [first, second].map(|node| {
        let broker = dial(nodes.at(node, "remoting"));
        (
            SteppingClient::greet(dial(nodes.at(node, "amqp"))),
            SteppingClient::greet(encrypted(dial(nodes.at(node, "amqps")), &tls)),
            std::thread::spawn(move || ask_rocketmq(broker)),
        )
    });
    relayed.ends();
    for (mut plain, mut encrypted, rocketmq) in held {
        plain.log_in(GUEST, 0).unwrap();
        plain.call(declare("served"), DECLARED);
        encrypted.log_in(GUEST, 0).unwrap();
        assert!(rocketmq.join().unwrap().unwrap().contains("brokerName"));
    }

    let (mut next, mut last) = (first, second);
    nodes.until("one of them leads", || {
        (next, last) = (last, next);
        nodes.passes(next, "leader")
    });
    nodes.processes[next].signal(Signal::STOP);
    let mut held = SteppingClient::greet(dial(nodes.at(last, "amqp")));
    held.frame().unwrap_err();
    nodes.until("the ports close", || !accepts(nodes.at(last, "amqp")));
    assert!(!nodes.passes(last, "ready"));
    for node in [leader, next] {
        nodes.processes[node].signal(Signal::CONT);
    }
    // Both former leaders may step down only now, and close their ports until they follow again.
    for node in [leader, next, last] {
        nodes.until("clients are served again", || {
            let mut client = SteppingClient::greet(dial(nodes.at(node, "amqp")));
            client.log_in(GUEST, 0).is_ok()
        });
    }
}

#[test]
fn a_node_ends_only_the_clients_that_have_dialled_it() {
    let mut nodes = RelayingNodes::start("");
    nodes.within_one_lead(|leader, follower| {
        let other = 3 - leader - follower;
        let client_of = |node| SteppingClient::guest(nodes.at(node, "amqp"));
        let mut bystanders = [leader, other].map(client_of);

        let mut drained = client_of(follower);
        done(&nodes.dir(follower), "rabbitmq-upgrade drain");
        let is_refused = !accepts(nodes.at(follower, "amqp"));
        done(&nodes.dir(follower), "rabbitmq-upgrade revive");
        assert!(is_refused);
        assert!(drained.reason().contains("maintenance mode"));
        drained.ends();

        // Without heartbeats, only the follower's silence frees the queue.
        let mut stranded = client_of(follower);
        stranded.call(exclusive("mine"), DECLARED);
        nodes.processes[follower].signal(Signal::STOP);
        nodes.until("the leader drops the client", || {
            // The follower's link and its trunk have the same time limit, and either can end first.
            let log = nodes.log(leader);
            log.contains("the node that relays it is silent")
                || log.contains("the node that serves it has failed")
                || !nodes.passes(leader, "leader")
        });
        nodes.processes[follower].signal(Signal::CONT);
        stranded.ends();
        let rows = connections(&nodes, leader);
        assert_eq!(rows.len(), 2);
        assert!(rows.iter().all(|row| row["node"].is_string()), "{rows:?}");
        bystanders[0].call(exclusive("mine"), DECLARED);
        done(
            &nodes.dir(leader),
            "rabbitmqctl close_all_connections --global enough",
        );
        assert!(bystanders[0].reason().contains("enough"));
        bystanders[1].call(declare("still served"), DECLARED);
    });
    let [_, follower, _] = nodes.roles();
    let mut client = SteppingClient::guest(nodes.at(follower, "amqp"));
    nodes.processes[follower].end();
    assert!(client.reason().contains("shutdown"));
}

#[test]
fn a_keep_alive_does_not_expire_while_its_ping_waits_at_a_follower() {
    /// With a keep-alive of 3 s, which expires after 4.5 s.
    const CONNECT: &[u8] = b"\x10\x0c\x00\x04MQTT\x04\x02\x00\x03\x00\x00";
    const STALL: Duration = Duration::from_millis(5_500);
    let nodes = RelayingNodes::start("");
    nodes.within_one_lead(|_, follower| {
        let (mut device, mut answer) = (dial(nodes.at(follower, "mqtt")), [0; 4]);
        device.write_all(CONNECT).unwrap();
        device.read_exact(&mut answer).unwrap();
        assert_eq!(answer, *b"\x20\x02\x00\x00");
        nodes.processes[follower].signal(Signal::STOP);
        let pinged = device.write_all(b"\xc0\x00");
        let began = Instant::now();
        nodes.until("the stall is over", || began.elapsed() >= STALL);
        nodes.processes[follower].signal(Signal::CONT);
        pinged.unwrap();
        // It gets its PINGRESP. Then it is silent itself, and is closed.
        let mut rest = Vec::new();
        device.read_to_end(&mut rest).unwrap();
        assert_eq!(rest, b"\xd0\x00");
    });
}

#[test]
fn a_failed_follower_deletes_no_durable_auto_delete_queue() {
    let nodes = RelayingNodes::start("");
    // The consumer has not read its message, so its socket ends with a reset.
    let consumer = |node: usize, queue: &str| {
        let mut client = SteppingClient::guest(nodes.at(node, "amqp"));
        let declaration = Method::QueueDeclare {
            queue,
            passive: false,
            durable: true,
            exclusive: false,
            auto_delete: true,
            nowait: false,
            arguments: TableRef::EMPTY,
        };
        client.call(declaration, DECLARED);
        client.call(consume(queue, ""), [0, 60, 0, 21]);
        done(&nodes.dir(node), &format!("send queue://{queue} --body x"));
        client.0.peek(&mut [0]).unwrap();
        client
    };
    nodes.within_one_lead(|leader, follower| {
        let is_deleted = || !(nodes.ask(leader, "queue list").to_string()).contains("deserted");
        drop(consumer(follower, "deserted"));
        nodes.until("the queue ends with a client that fails", is_deleted);
        let closing = consumer(follower, "deserted");
        closing.0.shutdown(std::net::Shutdown::Write).unwrap();
        nodes.until("the queue ends with a client that leaves", is_deleted);

        let _stranded = consumer(follower, "kept");
        nodes.processes[follower].signal(Signal::KILL);
        nodes.until("it is gone", || !accepts(nodes.at(follower, "metrics")));
    });
    nodes.until("the message is ready again", || {
        let mut leaders = (0..3).filter(|node| nodes.passes(*node, "leader"));
        leaders.any(|leader| nodes.ask(leader, "queue show kept")["queue"]["ready"] == 1)
    });
}
