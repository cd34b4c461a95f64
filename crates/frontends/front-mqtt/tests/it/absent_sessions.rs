//! The settings for sessions without a connection.

use front_mqtt::MqttSettings;
use mqtt::{MqttConnect, MqttPacket, MqttVersion};
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{
    MqttPeer, clean, frontends_with, harness, harness_with, lasting, message,
};

use crate::sessions::expiring;
use crate::{counts, restart};

fn without_qos0() -> MqttSettings {
    let mut settings = MqttSettings::default();
    settings.mqtt.queue_qos0_messages = false;
    settings
}

fn publish_both(node: &mut GatewayHarness) {
    let mut sender = MqttPeer::open(node, clean("p"));
    for (text, qos) in [("zero", 0), ("one", 1), ("zero", 0)] {
        sender.publish(node, "a", text, qos);
    }
}

#[test]
fn an_absent_session_keeps_no_qos_0_and_a_connected_one_loses_none() {
    let node = &mut harness_with(without_qos0());
    MqttPeer::subscriber(node, lasting("a"), "a", 1).leave(node);
    publish_both(node);
    assert_eq!(counts(node, "a"), Some((1, 0)));
    let (mut peer, answer) = MqttPeer::connect(node, lasting("a"));
    assert_eq!(answer, "connack present; publish a=one q1 #1");

    // Far more than its window.
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.send_all(node, [MqttPacket::Publish(message("a", "x", 0, 0)); 1000]);
    assert_eq!(peer.read(node).matches("publish").count(), 1000);
    sender.retain(node, "b", "kept", 0);
    assert_eq!(
        peer.subscribe(node, "b", 0),
        "suback 0; publish b=kept retain"
    );
}

#[test]
fn stored_sessions_follow_the_setting_for_qos_0_in_both_directions() {
    let node = &mut harness();
    MqttPeer::subscriber(node, lasting("a"), "a", 1).leave(node);
    node.crash(frontends_with(without_qos0()));
    node.advance_time(100);
    publish_both(node);
    assert_eq!(counts(node, "a"), Some((1, 0)));
    restart(node);
    node.advance_time(100);
    publish_both(node);
    assert_eq!(counts(node, "a"), Some((4, 0)));
}

#[test]
fn the_timeout_also_ends_sessions_that_were_abandoned_before_it_was_set() {
    let node = &mut harness();
    let endless = |client_id| MqttConnect {
        clean_start: false,
        ..MqttConnect::new(MqttVersion::V311, client_id)
    };
    let abandoned = Vec::from_iter((0..70).map(|number| format!("old{number}")));
    for client_id in &abandoned {
        MqttPeer::open(node, endless(client_id)).leave(node);
    }
    MqttPeer::open(node, expiring("short", 20)).leave(node);
    let mut settings = MqttSettings::default();
    settings.mqtt.offline_session_timeout = Some(60);
    node.crash(frontends_with(settings));
    let _connected = MqttPeer::open(node, endless("connected"));
    let new = MqttPeer::open(node, lasting("new"));
    assert!(new.properties[0].contains("SessionExpiry(60)"));
    new.leave(node);

    let left = |node: &GatewayHarness| {
        abandoned
            .iter()
            .filter(|it| counts(node, it).is_some())
            .count()
    };
    node.advance_time(30_000);
    assert_eq!((left(node), counts(node, "short")), (70, None));
    node.advance_time(31_000);
    assert_eq!((left(node), counts(node, "new")), (0, None));
    assert!(counts(node, "connected").is_some());
}
