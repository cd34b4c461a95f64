//! CONNECT, the keep-alive, and packets that close a connection.

use front_mqtt::MqttSettings;
use mqtt::{MqttConnect, MqttNotice, MqttPacket, MqttProperty, MqttReason, MqttVersion};
use testbed::mqtt_client::{MqttPeer, clean, harness, harness_with, lasting, message, properties};

use crate::counts;

/// MQTT-3.1.3-5, MQTT-3.1.4-5, MQTT-3.2.0-1, MQTT-3.12.4-1, MQTT-3.14.4-2.
#[test]
fn all_versions_exchange_messages() {
    let node = &mut harness();
    let connect = |version: MqttVersion| MqttConnect::new(version, version.name());
    let mut peers =
        MqttVersion::ALL.map(|version| MqttPeer::subscriber(node, connect(version), "a", 0));
    for sender in 0..3 {
        assert_eq!(peers[sender].publish(node, "a", "x", 0), "publish a=x");
        assert_eq!(peers[(sender + 1) % 3].read(node), "publish a=x");
        assert_eq!(peers[(sender + 2) % 3].read(node), "publish a=x");
        assert_eq!(peers[sender].send(node, MqttPacket::PingReq), "pingresp");
    }
    peers.into_iter().for_each(|peer| peer.leave(node));
    assert_eq!(node.topology().queue_count(), 0);
}

/// MQTT-3.1.2-2, MQTT-3.2.2-7, MQTT-4.12.0-1, MQTT-3.1.3-8; of 3.1.1, MQTT-3.1.3-8 and MQTT-3.1.3-9.
#[test]
fn a_refusal_has_the_code_of_its_version() {
    let node = &mut harness();
    let long = "x".repeat(1025);
    let method = properties(&[MqttProperty::AuthenticationMethod("SCRAM-SHA-1")]);
    let old = |client_id| MqttConnect::new(MqttVersion::V311, client_id);
    let (user, password) = (Some("guest"), Some(&b"wrong"[..]));
    for (connect, code) in [
        (MqttConnect::new(MqttVersion::V31, ""), "0x85"),
        (
            MqttConnect {
                clean_start: false,
                ..old("")
            },
            "0x85",
        ),
        (clean(&long), "0x85"),
        (
            MqttConnect {
                properties: method,
                ..clean("a")
            },
            "0x8c",
        ),
        (
            MqttConnect {
                user,
                password,
                ..clean("a")
            },
            "0x86",
        ),
        (
            MqttConnect {
                user,
                password,
                ..old("a")
            },
            "0x86",
        ),
        (
            MqttConnect {
                user: Some("none:guest"),
                password: Some(b"guest"),
                ..old("a")
            },
            "0x87",
        ),
    ] {
        assert_eq!(
            MqttPeer::connect(node, connect).1,
            format!("connack {code}; closed")
        );
    }
    let mut peer = MqttPeer::dial(node, MqttVersion::V311);
    assert_eq!(
        peer.send_bytes(node, b"\x10\x0d\0\x04MQTT\x02\x02\0\0\0\x01a"),
        "connack 0x84; closed"
    );
    MqttPeer::open(node, MqttConnect::new(MqttVersion::V31, &long[1..]));
}

/// MQTT-3.1.3-6, MQTT-3.1.3-7, MQTT-3.2.2-16, MQTT-3.2.2-22, MQTT-3.2.2-13.
#[test]
fn connack_names_what_the_server_has_chosen() {
    let node = &mut harness_with(MqttSettings {
        session_expiry_s_max: 60,
        default_keep_alive_s: 20,
        retain_available: false,
        packet_bytes_max: 5000,
        ..MqttSettings::default()
    });
    let [one, other] = [(); 2].map(|()| MqttPeer::open(node, lasting("")).properties.concat());
    let expected = "[SessionExpiry(60), ReceiveMaximum(1024), MaximumPacketSize(5000), TopicAliasMaximum(16), \
                    RetainAvailable(0), AssignedClientId(\"troika-";
    assert!(
        one.starts_with(expected) && one.ends_with("ServerKeepAlive(20)]"),
        "{one}"
    );
    assert_ne!(one, other);
    let mut peer = MqttPeer::open(node, clean("a"));
    assert_eq!(peer.retain(node, "a", "x", 0), "disconnect 0x9a; closed");
    let mut peer = MqttPeer::open(node, clean("a"));
    assert_eq!(
        peer.publish(node, "a", &"x".repeat(5000), 0),
        "disconnect 0x95; closed"
    );
}

/// MQTT-3.1.4-6.
#[test]
fn packets_behind_connect_wait_for_its_answer() {
    let node = &mut harness();
    let mut reader = MqttPeer::subscriber(node, clean("reader"), "a", 0);
    for (password, answer, read) in [
        ("guest", "connack; puback #1", "publish a=x"),
        ("wrong", "connack 0x86; closed", ""),
    ] {
        node.hold_logins();
        let (user, password) = (Some("guest"), Some(password.as_bytes()));
        let connect = MqttConnect {
            user,
            password,
            ..lasting("a")
        };
        let mut peer = MqttPeer::dial(node, MqttVersion::V5);
        let packets = [
            MqttPacket::Connect(connect),
            MqttPacket::Publish(message("a", "x", 1, 1)),
        ];
        assert_eq!(peer.send_all(node, packets), "");
        // The end of the socket must not overtake them, and the wait has no limit.
        assert!(node.is_read_paused(peer.session));
        node.advance_time(60_000);
        node.finish_logins();
        assert_eq!((&*peer.read(node), &*reader.read(node)), (answer, read));
        assert!(!node.is_read_paused(peer.session));
    }
}

/// MQTT-3.1.2-22.
#[test]
fn silence_closes_after_one_and_a_half_keep_alives() {
    let node = &mut harness();
    let mut mute = MqttPeer::dial(node, MqttVersion::V5);
    let mut patient = MqttPeer::open(node, clean("patient"));
    let mut peer = MqttPeer::open(
        node,
        MqttConnect {
            keep_alive_s: 10,
            ..clean("a")
        },
    );
    node.advance_time(14_900);
    assert_eq!(mute.read(node), "closed");
    assert_eq!(peer.send(node, MqttPacket::PingReq), "pingresp");
    node.set_clock_forward(3_600_000);
    node.advance_time(14_900);
    assert_eq!(peer.read(node), "");
    node.advance_time(100);
    assert_eq!(peer.read(node), "disconnect 0x8d; closed");
    node.advance_time(1_000_000);
    assert_eq!(patient.read(node), "");
}

/// MQTT-1.5.4-1, MQTT-1.5.4-2, MQTT-2.1.3-1, MQTT-3.1.0-1, MQTT-3.1.0-2, MQTT-3.3.1-4, MQTT-3.3.2-2, MQTT-3.8.3-2,
/// MQTT-4.7.1-1, MQTT-4.13.1-1, MQTT-4.13.2-1.
#[test]
fn a_malformed_packet_closes_only_its_connection() {
    let node = &mut harness();
    let mut bystander = MqttPeer::subscriber(node, clean("bystander"), "#", 0);
    let mut second = Vec::new();
    MqttPacket::Connect(clean("a")).encode(MqttVersion::V5, &mut second);
    for bytes in [
        &b"\xc1\x00"[..],
        b"\x30\x04\0\x01\xff\0",
        b"\x30\x04\0\x01\0\0",
        b"\x30\x04\0\x01+\0",
        b"\x36\x06\0\x01a\0\x01\0",
        b"\x82\x03\0\x01\0",
        b"\x82\x09\0\x01\0\0\x03#/a\0",
        b"\xf0\x00",
        b"\xd0\x00",
        &second,
    ] {
        let answer = MqttPeer::open(node, clean("a")).send_bytes(node, bytes);
        assert!(
            answer.starts_with("disconnect 0x") && answer.ends_with("; closed"),
            "{bytes:?}: {answer}"
        );
        let mut old = MqttPeer::open(node, MqttConnect::new(MqttVersion::V311, "a"));
        assert_eq!(old.send_bytes(node, bytes), "closed", "{bytes:?}");
    }
    assert_eq!(
        MqttPeer::dial(node, MqttVersion::V5).send(node, MqttPacket::PingReq),
        "closed"
    );
    assert_eq!(bystander.publish(node, "a", "x", 0), "publish a=x");
}

#[test]
fn a_stop_tells_clients_and_keeps_their_sessions() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, lasting("a"), "a", 1);
    let mut leaver = MqttPeer::open(node, clean("b"));
    let notice = MqttNotice::new(MqttReason::UNSPECIFIED_ERROR);
    assert_eq!(leaver.send(node, MqttPacket::Disconnect(notice)), "closed");
    node.stop();
    assert_eq!(peer.read(node), "disconnect 0x8b; closed");
    assert_eq!(counts(node, "a"), Some((0, 0)));
}
