//! CONNECT, the keep-alive, and packets that close a connection.

use front_mqtt::MqttSettings;
use mqtt::{
    MqttConnect, MqttNotice, MqttPacket, MqttProperty, MqttReason, MqttVersion, MqttWill, Qos,
};
use settings::MqttConfig;
use testbed::mqtt_client::{MqttPeer, clean, harness, harness_with, lasting, message, properties};

use crate::counts;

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

#[test]
fn a_refusal_has_the_code_of_its_version() {
    let node = &mut harness();
    let long = "x".repeat(1025);
    let method = properties(&[MqttProperty::AuthenticationMethod("SCRAM-SHA-1")]);
    let old = |client_id| MqttConnect::new(MqttVersion::V311, client_id);
    let (user, password) = (Some("guest"), Some(&b"wrong"[..]));
    for (connect, code) in [
        (
            MqttConnect {
                clean_start: false,
                ..MqttConnect::new(MqttVersion::V31, "")
            },
            "0x85",
        ),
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
    let met = node.topology().limits_met().report();
    assert_eq!(
        Vec::from_iter(met.iter().map(|it| (it.limit.name, it.times))),
        [("bytes of a name or key", 1)]
    );
    let mut peer = MqttPeer::dial(node, MqttVersion::V311);
    assert_eq!(
        peer.send_bytes(node, b"\x10\x0d\0\x04MQTT\x02\x02\0\0\0\x01a"),
        "connack 0x84; closed"
    );
    MqttPeer::open(node, MqttConnect::new(MqttVersion::V31, &long[1..]));
}

#[test]
fn connack_names_what_the_server_has_chosen() {
    let node = &mut harness_with(MqttSettings {
        mqtt: MqttConfig {
            max_session_expiry: Some(60),
            default_keep_alive: 20,
            retain_available: false,
            max_packet_size: Some(5000),
            ..MqttConfig::default()
        },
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

#[test]
fn an_answer_above_the_maximum_packet_size_closes_the_connection() {
    let node = &mut harness();
    let small = |client_id, bytes| MqttConnect {
        properties: properties(&[MqttProperty::MaximumPacketSize(bytes)]),
        ..clean(client_id)
    };
    let mut holder = MqttPeer::open(node, small("a", 16));
    for (connect, answer) in [
        (small("a", 15), "connack 0x95; closed"),
        (small("", 40), "connack 0x95; closed"),
        (small("a", 4), "closed"),
    ] {
        assert_eq!(MqttPeer::connect(node, connect).1, answer);
    }
    // Each of these has a reason string for a client that can take it.
    let long = "x".repeat(4097);
    assert_eq!(holder.subscribe(node, &long, 0), "suback 0x8f");
    assert_eq!(holder.publish(node, &long, "x", 2), "pubrec #1 0x90");
    assert_eq!(holder.properties, ["[]"]);
    assert_eq!(
        holder.subscribe_all(node, &[("a", 0); 12], &[]),
        "disconnect 0x95; closed"
    );
    assert_eq!(holder.properties, ["[]"]);
    let mut peer = MqttPeer::open(node, small("a", 16));
    assert_eq!(
        peer.unsubscribe(node, &["a"; 11]),
        format!("unsuback{}", " 0x11".repeat(11))
    );
    assert_eq!(
        peer.unsubscribe(node, &["a"; 12]),
        "disconnect 0x95; closed"
    );
}

#[test]
fn an_invalid_field_closes_the_connection() {
    let node = &mut harness();
    for (what, bytes, code) in [
        ("filter", &b"\x82\x07\0\x01\0\0\x01\xff\0"[..], "0x81"),
        ("filter with U+0000", b"\x82\x07\0\x01\0\0\x01\0\0", "0x81"),
        ("empty filter", b"\x82\x06\0\x01\0\0\0\0", "0x81"),
        ("empty group", b"\x82\x0f\0\x01\0\0\x09$share//a\0", "0x81"),
        (
            "filter of UNSUBSCRIBE",
            b"\xa2\x06\0\x01\0\0\x01\xff",
            "0x81",
        ),
        ("UNSUBSCRIBE of nothing", b"\xa2\x03\0\x01\0", "0x82"),
        (
            "response topic",
            b"\x30\x08\0\x01a\x04\x08\0\x01\xff",
            "0x81",
        ),
        ("content type", b"\x30\x08\0\x01a\x04\x03\0\x01\xff", "0x81"),
        (
            "name of a user property",
            b"\x30\x0a\0\x01a\x06\x26\0\x01\xff\0\0",
            "0x81",
        ),
        ("flags of DISCONNECT", b"\xe1\0", "0x81"),
        ("flags of AUTH", b"\xf1\0", "0x81"),
        (
            "AUTH without a method in CONNECT",
            b"\xf0\x06\x19\x04\x15\0\x01m",
            "0x82",
        ),
    ] {
        let answer = MqttPeer::open(node, clean("a")).send_bytes(node, bytes);
        assert_eq!(answer, format!("disconnect {code}; closed"), "{what}");
    }
    for (what, flags, payload) in [
        ("reserved flag", 0x03, &b"\0\x01a"[..]),
        ("client id", 0x02, b"\0\x01\xff"),
        ("no client id", 0x02, b""),
        ("QoS without a will", 0x0a, b"\0\x01a"),
        ("retain without a will", 0x22, b"\0\x01a"),
        ("QoS 3", 0x1e, b"\0\x01a"),
        ("no will", 0x06, b"\0\x01a"),
        ("user name", 0x82, b"\0\x01a\0\x01\xff"),
        ("no user name", 0x82, b"\0\x01a"),
        ("user name without its flag", 0x02, b"\0\x01a\0\x01u"),
        ("no password", 0xc2, b"\0\x01a\0\x01u"),
        ("password without its flag", 0x82, b"\0\x01a\0\x01u\0\x01p"),
        ("topic of the will", 0x06, b"\0\x01aP\0\x01\xff\0\0"),
    ] {
        for (version, no_properties, answer) in [
            (MqttVersion::V311, &[][..], "closed"),
            (MqttVersion::V5, &[0], "connack 0x81; closed"),
        ] {
            // `P` stands for an empty list of properties.
            let written = [
                b"\0\x04MQTT",
                &[version.level(), flags, 0, 0, b'P'][..],
                payload,
            ]
            .concat();
            let body = Vec::from_iter(written.split(|it| *it == b'P')).join(no_properties);
            let bytes = [&[0x10, body.len() as u8][..], &body].concat();
            assert_eq!(
                MqttPeer::dial(node, version).send_bytes(node, &bytes),
                answer,
                "{what}"
            );
        }
    }
}

#[test]
fn connack_offers_nothing_that_is_missing_and_limits_no_qos() {
    let node = &mut harness();
    let asking = MqttConnect {
        properties: properties(&[
            MqttProperty::RequestResponseInformation(1),
            MqttProperty::TopicAliasMaximum(5),
        ]),
        ..clean("0123456789abcxyzABCXYZm")
    };
    for connect in [clean("a"), asking] {
        let mut peer = MqttPeer::open(node, connect);
        let names = Vec::from_iter(
            peer.properties[0]
                .split(['[', ' '])
                .filter_map(|it| it.split_once('('))
                .map(|it| it.0),
        );
        assert_eq!(
            names,
            ["ReceiveMaximum", "MaximumPacketSize", "TopicAliasMaximum"]
        );
        assert_eq!(peer.subscribe(node, "a", 2), "suback 2");
        assert_eq!(
            peer.publish(node, "a", "x", 2),
            "pubrec #1; publish a=x q2 #1"
        );
        assert_eq!(peer.properties, ["[]"; 2]);
    }
}

#[test]
fn a_will_with_retain_is_refused_if_nothing_is_retained() {
    let node = &mut harness_with(MqttSettings {
        mqtt: MqttConfig {
            retain_available: false,
            ..MqttConfig::default()
        },
        ..MqttSettings::default()
    });
    let will = MqttWill {
        topic: "a",
        payload: b"x",
        qos: Qos::ExactlyOnce,
        retain: true,
        properties: properties(&[]),
    };
    let with = |will| MqttConnect {
        will: Some(will),
        ..clean("a")
    };
    assert_eq!(
        MqttPeer::connect(node, with(will)).1,
        "connack 0x9a; closed"
    );
    MqttPeer::open(
        node,
        with(MqttWill {
            retain: false,
            ..will
        }),
    );
}

#[test]
fn nothing_follows_disconnect() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, lasting("a"), "a", 1);
    node.stop_log();
    peer.publish(node, "a", "x", 1);
    assert_eq!(
        peer.send_bytes(node, b"\0\0\xc0\0"),
        "disconnect 0x81; closed"
    );
    node.continue_log();
    assert_eq!(peer.read(node), "");
    assert_eq!(counts(node, "a"), Some((1, 0)));
}
