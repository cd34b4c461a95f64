//! Traces and events, as a client of AMQP 0-9-1 reads them.

use amqp::{Method, TableRef};
use broker::id::{Durability, NamespaceId};
use broker::topology::{BindingTargetName, QueueSpec, TopologyChange};
use declarations::predeclared::{EVENTS, TRACE};
use declarations::rabbitmq::exchange::BindingEnds;
use testbed::amqp_client::AmqpTestClient;
use testbed::amqp10_client::{Amqp10Peer, credit, node, receiver, sender};
use testbed::harness::GatewayHarness;

/// A consumer of all messages of an exchange.
fn observer(node: &mut GatewayHarness, exchange: &str) -> AmqpTestClient {
    node.change(TopologyChange::DeclareQueue(QueueSpec::new(
        "seen",
        Durability::Durable,
    )));
    let mut client = AmqpTestClient::open(node);
    let arguments = TableRef::default();
    let consume = Method::BasicConsume {
        queue: "seen",
        consumer_tag: "c",
        no_local: false,
        no_ack: true,
        exclusive: false,
        nowait: false,
        arguments,
    };
    client.call(node, 1, &[consume]);
    let ends = BindingEnds {
        source: exchange.into(),
        target: BindingTargetName::Queue("seen".into()),
    };
    let names = node.topology().scope(NamespaceId::DEFAULT);
    let bind = ends.bind("#", arguments, names).unwrap();
    node.change(bind);
    client.receive(node);
    client
}

fn assert_lines(lines: &[String], expected: &[&[&str]]) {
    assert_eq!(lines.len(), expected.len(), "{lines:#?}");
    for (line, parts) in lines.iter().zip(expected) {
        assert!(
            parts.iter().all(|part| line.contains(part)),
            "{line} lacks one of {parts:?}"
        );
    }
}

#[test]
fn publishes_and_deliveries_are_traced_while_the_firehose_is_on() {
    let node = &mut node();
    let mut observer = observer(node, TRACE);
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, sender(0, "/queues/q"));
    peer.attach(node, receiver(1, "/queues/q"));
    node.trace(true);
    peer.publish(node, 0, &["body"]);
    peer.flow(node, credit(1, 0, 9));
    node.trace(false);
    peer.publish(node, 0, &["unseen"]);
    // The observer's own deliveries are not traced.
    assert_lines(
        &observer.receive(node),
        &[
            &[
                "publish.",
                "routed_queues=",
                "user=guest",
                "delivery_mode=",
                ": body",
            ],
            &["deliver.q", "redelivered=", ": body"],
        ],
    );
}

#[test]
fn logins_connections_and_consumers_are_announced() {
    let node = &mut node();
    let mut observer = observer(node, EVENTS);
    Amqp10Peer::connect(node).log_in(node, "guest", "wrong", amqp10::Open::default());
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, receiver(0, "/queues/q"));
    node.disconnect(peer.session);
    assert_lines(
        &observer.receive(node),
        &[
            &["user.authentication.failure", "auth_mechanism=PLAIN"],
            &["user.authentication.success", "name=guest"],
            &["connection.created", "protocol={1,0}", "vhost=/"],
            &["consumer.created", "consumer_tag=receiver", "queue=q"],
            &["consumer.deleted", "queue=q"],
            &["connection.closed"],
        ],
    );
}
