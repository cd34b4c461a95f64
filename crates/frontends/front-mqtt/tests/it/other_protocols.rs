//! What the queues of other protocols get from MQTT clients: messages, events and traces.

use amqp::BasicProperties;
use broker::id::Durability;
use broker::topology::{BindingTargetName, QueueSpec, TopologyChange};
use front_mqtt::MqttSettings;
use mqtt::{MqttConnect, MqttPacket, MqttPublish};
use testbed::amqp_client::AmqpTestClient;
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{MqttPeer, clean, harness, harness_with, lasting, message};

fn bind(node: &mut GatewayHarness, source: &str, queue: &str, key: &str) {
    node.change(TopologyChange::Bind {
        source: source.into(),
        target: BindingTargetName::Queue(queue.into()),
        key: key.into(),
        filter: None,
        arguments: Default::default(),
    });
}

#[test]
fn a_topic_is_a_key_of_the_exchange() {
    let node = &mut harness();
    node.change(TopologyChange::DeclareQueue(QueueSpec::new(
        "q",
        Durability::Durable,
    )));
    bind(node, "amq.topic", "q", "v1/0.*");
    let mut peer = MqttPeer::open(node, clean("a"));
    assert_eq!(
        [
            peer.publish(node, "v1.0/x", "x", 1),
            peer.publish(node, "v1/0/x", "x", 1)
        ],
        ["puback #1", "puback #1 0x10"]
    );
    assert_eq!(node.queue_status("q").unwrap().ready, 1);
}

#[test]
fn with_virtual_topics_other_protocols_see_a_prefix() {
    let mut settings = MqttSettings::default();
    settings.mqtt.virtual_topics = true;
    let node = &mut harness_with(settings);
    node.change(TopologyChange::DeclareQueue(QueueSpec::new(
        "q",
        Durability::Durable,
    )));
    bind(node, "amq.topic", "q", "VirtualTopic.a.*");
    let state = MqttPublish {
        retain: true,
        ..message("a/b", "state", 0, 0)
    };
    MqttPeer::open(node, clean("p")).send(node, MqttPacket::Publish(state));
    assert_eq!(node.queue_status("q").unwrap().ready, 1);
    let mut peer = MqttPeer::open(node, lasting("a"));
    assert_eq!(
        peer.subscribe(node, "#", 0),
        "suback 0; publish a/b=state retain"
    );
    let mut sender = AmqpTestClient::open(node);
    for key in ["a.c", "VirtualTopic.a.d"] {
        sender.publish(node, "amq.topic", key, &BasicProperties::default(), b"x");
    }
    assert_eq!(peer.read(node), "publish a/d=x");
    assert_eq!(peer.unsubscribe(node, &["#"]), "unsuback 0");
}

/// This is how a migration leaves the sessions of RabbitMQ.
#[test]
fn any_durable_queue_with_the_name_is_a_session() {
    let (node, queue) = (&mut harness(), "mqtt-subscription-aqos1");
    node.change(TopologyChange::DeclareQueue(QueueSpec::new(
        queue,
        Durability::Durable,
    )));
    bind(node, "amq.topic", queue, "a.*");
    MqttPeer::open(node, clean("p")).publish(node, "a/b", "x", 2);
    let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
    assert_eq!(answer, "connack present; publish a/b=x q1 #1");
    assert_eq!(peer.unsubscribe(node, &["a/+"]), "unsuback 0");
    assert_eq!(node.topology().binding_count(), 0);
}

/// The observer reads them through bindings that an operator has added to its session.
#[test]
fn clients_cause_events_and_traces() {
    let (node, queue) = (&mut harness(), "mqtt-subscription-observerqos1");
    let mut observer = MqttPeer::subscriber(node, clean("observer"), "nothing", 0);
    bind(node, "amq.rabbitmq.event", queue, "connection.*");
    bind(
        node,
        "amq.rabbitmq.event",
        queue,
        "user.authentication.failure",
    );
    MqttPeer::connect(
        node,
        MqttConnect {
            user: Some("guest"),
            password: Some(b"wrong"),
            ..clean("a")
        },
    );
    let mut peer = MqttPeer::subscriber(node, clean("a"), "t", 0);
    assert_eq!(
        observer.read(node),
        "publish user/authentication/failure=; publish connection/created="
    );
    assert!(observer.properties[1].contains(r#"User("client_id", "a")"#));

    bind(node, "amq.rabbitmq.trace", queue, "#");
    peer.publish(node, "t", "unseen", 0);
    node.trace(true);
    peer.publish(node, "t", "x", 0);
    assert_eq!(
        observer.read(node),
        "publish publish/amq/topic=x; publish deliver/mqtt-subscription-aqos1=x"
    );
    node.trace(false);
    peer.leave(node);
    assert_eq!(observer.read(node), "publish connection/closed=");
}
