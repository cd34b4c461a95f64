//! What a bridge of Mosquitto does with its default settings.

use broker::topology::{PermissionSpec, TopicPermissionSpec, TopologyChange, UserSpec};
use mqtt::{MqttConnect, MqttProperties, MqttVersion, MqttWill, Qos};
use testbed::mqtt_client::{MqttPeer, clean, harness};

const STATE: &str = "$SYS/broker/connection/edge.up/state";

fn bridge(will_topic: &str) -> MqttConnect<'_> {
    let will = MqttWill {
        topic: will_topic,
        payload: b"0",
        qos: Qos::AtLeastOnce,
        retain: true,
        properties: MqttProperties::EMPTY,
    };
    MqttConnect {
        is_bridge: true,
        clean_start: false,
        will: Some(will),
        user: Some("guest"),
        password: Some(b"guest"),
        ..MqttConnect::new(MqttVersion::V311, "edge.up")
    }
}

#[test]
fn a_bridge_reports_its_state() {
    let node = &mut harness();
    let mut reader = MqttPeer::subscriber(node, clean("r"), "$SYS/broker/connection/+/state", 0);
    let mut peer = MqttPeer::open(node, bridge(STATE));
    assert_eq!(peer.retain(node, STATE, "1", 1), "puback #1");
    node.disconnect(peer.session);
    assert_eq!(
        reader.read(node),
        format!("publish {STATE}=1; publish {STATE}=0")
    );
}

#[test]
fn a_bridge_stays_connected_if_it_may_not_report_its_state() {
    for topic in [STATE, "$SYS/broker/uptime"] {
        let node = &mut harness();
        node.change(TopologyChange::SetUser(UserSpec::created("guest")));
        node.change(TopologyChange::SetPermission(PermissionSpec {
            configure: ".*".into(),
            write: ".*".into(),
            read: ".*".into(),
            ..PermissionSpec::new("guest")
        }));
        node.change(TopologyChange::SetTopicPermission(TopicPermissionSpec {
            write: r"^site\.|uptime".into(),
            ..TopicPermissionSpec::new("guest", "amq.topic")
        }));
        let mut reader = MqttPeer::subscriber(node, clean("r"), "site/#", 0);
        reader.subscribe(node, STATE, 0);
        let mut peer = MqttPeer::open(node, bridge(topic));
        assert_eq!(peer.retain(node, topic, "1", 1), "puback #1");
        assert_eq!(peer.publish(node, topic, "1", 0), "");
        assert_eq!(peer.publish(node, "site/a", "x", 1), "puback #1");
        assert_eq!(peer.publish(node, "other", "x", 1), "closed");
        assert_eq!(reader.read(node), "publish site/a=x");
        let lines = node.take_log_lines();
        assert!(
            lines[0].starts_with("a will of MQTT client \"edge.up\" is dropped"),
            "{lines:?}"
        );
        assert!(lines[1].starts_with("a message to $SYS"), "{lines:?}");
    }
}
