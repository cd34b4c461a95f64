//! The topics below `$SYS/broker`.

use broker::topology::{
    NamespaceSpec, PermissionSpec, TopicPermissionSpec, TopologyChange, UserSpec,
};
use front_mqtt::MqttSettings;
use mqtt::MqttConnect;
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{MqttPeer, clean, harness, harness_with, lasting};

/// What arrives within this time, without the start of the topics.
fn after(ms: u64, peer: &mut MqttPeer, node: &mut GatewayHarness) -> String {
    node.advance_time(ms);
    peer.read(node).replace("publish $SYS/broker/", "")
}

fn guest(client_id: &str) -> MqttConnect<'_> {
    MqttConnect {
        user: Some("guest"),
        password: Some(b"guest"),
        ..clean(client_id)
    }
}

fn set_guest(node: &mut GatewayHarness, tags: &[&str]) {
    node.change(TopologyChange::SetUser(UserSpec {
        tags: tags.iter().map(|tag| (*tag).into()).collect(),
        ..UserSpec::created("guest")
    }));
    node.change(TopologyChange::SetPermission(PermissionSpec {
        configure: ".*".into(),
        write: ".*".into(),
        read: ".*".into(),
        ..PermissionSpec::new("guest")
    }));
}

#[test]
fn a_subscriber_gets_all_figures_and_then_those_that_change() {
    let node = &mut harness();
    MqttPeer::subscriber(node, lasting("absent"), "a", 1).leave(node);
    let mut other = MqttPeer::subscriber(node, clean("other"), "#", 0);
    let mut peer = MqttPeer::subscriber(node, clean("a"), "$SYS/broker/clients/+", 1);
    assert_eq!(
        after(100, &mut peer, node),
        "clients/total=3 retain; clients/maximum=2 retain; clients/connected=2 retain; clients/active=2 retain; \
         clients/disconnected=1 retain; clients/inactive=1 retain"
    );
    let filters = [
        ("$SYS/+/subscriptions/count", 0),
        ("$SYS/broker/messages/received", 0),
    ];
    peer.subscribe_all(node, &filters, &[]);
    assert_eq!(
        after(100, &mut peer, node),
        "subscriptions/count=3 retain; messages/received=0 retain"
    );
    assert_eq!(other.publish(node, "b", "x", 0), "publish b=x");
    assert_eq!(
        after(10_100, &mut peer, node),
        "subscriptions/count=5; messages/received=1"
    );
    assert_eq!(after(10_100, &mut peer, node), "");
    assert_eq!(other.read(node), "");

    peer.unsubscribe(node, &["$SYS/broker/clients/+"]);
    other.leave(node);
    assert_eq!(after(10_100, &mut peer, node), "subscriptions/count=3");
}

#[test]
fn a_resumed_session_gets_figures_that_were_never_stored() {
    let node = &mut harness();
    MqttPeer::subscriber(node, lasting("a"), "$SYS/broker/uptime", 1).leave(node);
    node.advance_time(60_000);
    assert_eq!(crate::counts(node, "a"), Some((0, 0)));
    let mut peer = MqttPeer::connect(node, lasting("a")).0;
    assert_eq!(after(100, &mut peer, node), "uptime=60 seconds");
}

#[test]
fn a_load_is_a_moving_average_of_messages_per_minute() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(
        node,
        clean("a"),
        "$SYS/broker/load/publish/received/1min",
        0,
    );
    assert_eq!(
        after(100, &mut peer, node),
        "load/publish/received/1min=0.00 retain"
    );
    for _ in 0..10 {
        peer.publish(node, "a", "x", 0);
    }
    // 60 a minute, for a sixth of the window.
    assert!(after(10_100, &mut peer, node).contains("1min=9.2"));
}

#[test]
fn many_sessions_are_counted_in_slices() {
    let node = &mut harness();
    for number in 0..800 {
        let name = format!("mqtt-subscription-{number}qos1");
        let spec = broker::topology::QueueSpec::new(name, broker::id::Durability::Durable);
        node.change(TopologyChange::DeclareQueue(spec));
    }
    let mut peer = MqttPeer::subscriber(node, clean("a"), "$SYS/broker/clients/disconnected", 0);
    assert_eq!(after(100, &mut peer, node), "");
    assert_eq!(
        after(1_000, &mut peer, node),
        "clients/disconnected=800 retain"
    );
}

#[test]
fn a_tenant_learns_nothing_of_other_vhosts_unless_it_may_monitor() {
    let own = "clients/connected=1 retain; messages/received=0 retain";
    let all = "clients/connected=2 retain; messages/received=1 retain; messages/sent=0 retain";
    for (tags, expected) in [(&["management"], own), (&["monitoring"], all)] {
        let node = &mut harness();
        node.change(TopologyChange::SetNamespace(NamespaceSpec::new("other")));
        set_guest(node, tags);
        let stranger = MqttConnect {
            user: Some("other:admin"),
            password: Some(b"admin"),
            ..clean("a")
        };
        MqttPeer::open(node, stranger).publish(node, "a", "x", 0);
        let mut peer = MqttPeer::subscriber(node, guest("a"), "$SYS/broker/clients/connected", 0);
        peer.subscribe(node, "$SYS/broker/messages/+", 0);
        assert_eq!(after(100, &mut peer, node), expected);
    }
}

#[test]
fn topic_permissions_and_the_interval_decide_about_the_figures() {
    let node = &mut harness();
    set_guest(node, &[]);
    node.change(TopologyChange::SetTopicPermission(TopicPermissionSpec {
        read: r"^\$SYS\.broker\.(?!clients|load|publish|messages|subscriptions|version)".into(),
        ..TopicPermissionSpec::new("guest", "amq.topic")
    }));
    let mut peer = MqttPeer::subscriber(node, guest("a"), "$SYS/broker/#", 0);
    assert_eq!(after(100, &mut peer, node), "uptime=0 seconds retain");

    let mut settings = MqttSettings::default();
    (settings.mqtt.sys_interval, settings.mqtt.dots_separate) = (0, true);
    let node = &mut harness_with(settings);
    let mut peer = MqttPeer::subscriber(node, clean("a"), "$SYS/#", 0);
    assert_eq!(peer.publish(node, "$SYS.broker.uptime", "forged", 0), "");
    assert_eq!(after(20_000, &mut peer, node), "");
}
