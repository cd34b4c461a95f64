//! Relayed clients while nodes fall silent, are drained, or stop.

use amqp::client::{declare, exclusive};
use rustix::process::Signal;

use super::client::{DECLARED, GUEST, SteppingClient, encrypted};
use super::nodes::RelayingNodes;
use super::{ask_rocketmq, connections};
use crate::control::done;
use crate::waiting::{accepts, dial};

#[test]
fn clients_are_held_during_an_election_and_refused_without_a_majority() {
    let nodes = RelayingNodes::start("");
    let [leader, first, second] = nodes.roles();
    let mut relayed = SteppingClient::guest(nodes.at(first, "amqp"));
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
            nodes
                .log(leader)
                .contains("the node that relays it is silent")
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
