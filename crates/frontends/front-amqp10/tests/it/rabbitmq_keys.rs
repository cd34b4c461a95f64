//! Settings that come from `rabbitmq.conf`, and that an application notices.

use amqp10::{Message, Open, Value};
use broker::topology::{NamespaceSpec, TopologyChange};
use front_amqp10::Amqp10Settings;
use gateway::{Interceptors, SenderValue};
use testbed::amqp10_client::{Amqp10Peer, credit, node_with, receiver, sender};

#[test]
fn interceptors_annotate_a_message() {
    let node = &mut node_with(Amqp10Settings {
        interceptors: Interceptors {
            timestamp: Some(SenderValue::Overwritten),
            routing_node: Some((SenderValue::Kept, "rabbit@a".into())),
            mqtt_client_id: false,
            sent_time: true,
        },
        ..Amqp10Settings::default()
    });
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, sender(0, "/queues/q"));
    let arrival = node.now().0.cast_signed();
    peer.publish(node, 0, &["a"]);
    node.advance_time(5_000);
    peer.attach(node, receiver(1, "/queues/q"));
    let departure = node.now().0.cast_signed();
    peer.flow(node, credit(1, 0, 1));
    let message = Message::scan(&peer.messages[0]).unwrap();
    let names = [
        "x-opt-rabbitmq-received-time",
        "x-routed-by",
        "x-opt-rabbitmq-sent-time",
    ];
    assert_eq!(
        names.map(|name| message.message_annotations.get(name)),
        [
            Value::Timestamp(arrival),
            Value::String("rabbit@a"),
            Value::Long(departure)
        ]
        .map(Some)
    );
    assert_eq!(message.body.single_data(), Some(&b"a"[..]));
}

#[test]
fn a_user_who_names_no_vhost_enters_the_default_one() {
    let mut settings = Amqp10Settings::default();
    settings.amqp.default_vhost = Some("shop".into());
    let node = &mut node_with(settings);
    node.change(TopologyChange::SetNamespace(NamespaceSpec::new("shop")));
    node.permit_everything();
    for (hostname, has_queue) in [(None, false), (Some("vhost:/"), true)] {
        let mut peer = Amqp10Peer::open_with(
            node,
            Open {
                hostname,
                ..Open::default()
            },
            1 << 20,
        );
        let answer = peer.attach(node, sender(0, "/queues/q"));
        assert_eq!(!answer.contains("not-found"), has_queue, "{answer}");
    }
}
