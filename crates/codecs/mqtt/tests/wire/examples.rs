//! Packets as bytes: hex digits, and texts in quotes.

use mqtt::MqttVersion::{V5, V31, V311};
use mqtt::*;

/// `_` stands for the remaining length, and a text has its length before it.
fn bytes(written: &str) -> Vec<u8> {
    let (mut all, mut length_at) = (Vec::new(), None);
    for word in written.split(' ') {
        if let Some(text) = word.strip_prefix('\'').and_then(|it| it.strip_suffix('\'')) {
            all.extend([&[0, text.len() as u8], text.as_bytes()].concat());
        } else if word == "_" {
            length_at = Some(all.len());
        } else {
            let pairs = (0..word.len()).step_by(2);
            all.extend(pairs.map(|at| u8::from_str_radix(&word[at..at + 2], 16).unwrap()));
        }
    }
    if let Some(at) = length_at {
        all.insert(at, (all.len() - at) as u8);
    }
    all
}

fn server(version: Option<MqttVersion>) -> MqttDecoder {
    MqttDecoder {
        version,
        ..MqttDecoder::for_server(1000)
    }
}

/// Each line has the input, the reason code, and a part of the error's text.
fn check_refused(decoder: MqttDecoder, cases: &[(&str, u8, &str)]) {
    for (written, code, what) in cases {
        let error = decoder.decode(&bytes(written)).expect_err(written);
        assert!(
            error.reason.0 == *code && error.what.contains(what),
            "{written}: {error:?}"
        );
    }
}

fn check_written(version: MqttVersion, packet: MqttPacket<'_>, written: &str) {
    let mut out = Vec::new();
    packet.encode(version, &mut out);
    assert_eq!(out, bytes(written), "{packet:?}");
}

#[test]
fn a_malformed_connect_is_refused() {
    check_refused(
        server(None),
        &[
            ("c0", 0x82, "first packet"),
            ("11", 0x81, "reserved flags"),
            ("10 _ 'MQTT' 06 02 0000 ''", 0x84, "protocol"),
            ("10 _ 'MQTT' 03 02 0000 ''", 0x84, "protocol"),
            ("10 _ 'MQIsdp' 04 02 0000 ''", 0x84, "protocol"),
            ("10 _ 'HTTP' 04 02 0000 ''", 0x84, "protocol"),
            ("10 _ 'MQTT' 04 03 0000 ''", 0x81, "reserved flag"),
            ("10 _ 'MQTT' 04 0a 0000 ''", 0x81, "without a will"),
            ("10 _ 'MQTT' 04 22 0000 ''", 0x81, "without a will"),
            ("10 _ 'MQTT' 04 1e 0000 '' 't' ''", 0x81, "QoS 3"),
            ("10 _ 'MQTT' 04 06 0000 ''", 0x81, "beyond the end"),
            ("10 _ 'MQTT' 04 06 0000 '' 'a/#' ''", 0x90, "topic"),
            ("10 _ 'MQTT' 04 06 0000 '' '' ''", 0x90, "topic"),
            ("10 _ 'MQTT' 04 42 0000 '' 'p'", 0x81, "without a user"),
            ("10 _ 'MQTT' 04 82 0000 ''", 0x81, "beyond the end"),
            ("10 _ 'MQTT' 04 02 0000 '' 'u'", 0x81, "after its last"),
            ("10 _ 'MQTT' 04 02 0000", 0x81, "beyond the end"),
            ("10 _ 'MQTT' 04 02 0000 0003 eda080", 0x81, "UTF-8"),
            ("10 _ 'MQTT' 04 82 0000 '' 0001 00", 0x81, "U+0000"),
            ("10 8d00 'MQTT' 05 02 0000 00 ''", 0x81, "more bytes"),
            (
                "10 _ 'MQTT' 05 02 0000 03 210000 ''",
                0x82,
                "receive maximum",
            ),
            (
                "10 _ 'MQTT' 05 02 0000 05 2700000000 ''",
                0x82,
                "packet size",
            ),
            ("10 _ 'MQTT' 05 02 0000 02 1702 ''", 0x82, "neither 0 nor 1"),
            ("10 _ 'MQTT' 05 02 0000 04 1701 1701 ''", 0x82, "twice"),
            (
                "10 _ 'MQTT' 05 02 0000 03 16 '' ''",
                0x82,
                "without a method",
            ),
            (
                "10 _ 'MQTT' 05 06 0000 00 '' 03 230001 't' ''",
                0x81,
                "another packet type",
            ),
        ],
    );
}

#[test]
fn a_malformed_packet_of_a_client_is_refused() {
    for version in MqttVersion::ALL {
        check_refused(
            server(Some(version)),
            &[
                ("00", 0x81, "reserved type"),
                ("10", 0x82, "second CONNECT"),
                ("20", 0x82, "only its receiver"),
                ("d0", 0x82, "only its receiver"),
                ("30 ffffffff", 0x81, "four bytes"),
                ("30 e607", 0x95, "larger"),
                ("36 _ 't' 0001 00", 0x81, "QoS 3"),
                ("38 _ 't' 00", 0x81, "DUP"),
                ("32 _ 't' 0000 00", 0x82, "identifier is 0"),
                ("30 _ '' 00", 0x82, "neither a topic"),
                ("30 _ 'a/+' 00", 0x81, "topic contains"),
                ("30 _ 0002 c080 00", 0x81, "UTF-8"),
                ("30 _ 0001 00 00", 0x81, "U+0000"),
                ("30 _ 0005 61", 0x81, "beyond the end"),
                ("40 _ 0000", 0x82, "identifier is 0"),
                ("c0 _ 00", 0x81, "after its last"),
            ],
        );
    }
    for version in [V311, V5] {
        let cases = ["41", "52", "60", "6a", "78", "80", "a0", "c1", "e2"]
            .map(|it| (it, 0x81, "reserved flags"));
        check_refused(server(Some(version)), &cases);
    }
    check_refused(
        server(Some(V311)),
        &[
            ("f0", 0x81, "reserved type"),
            ("40 _ 0001 00", 0x81, "after its last"),
            ("e0 _ 00", 0x81, "after its last"),
            ("82 _ 0001", 0x82, "no filter"),
            ("82 _ 0001 'a' 04", 0x81, "reserved option"),
            ("82 _ 0001 'a' 03", 0x82, "QoS 3"),
            ("82 _ 0001 'a'", 0x81, "beyond the end"),
            ("82 _ 0001 'a' 00 '#/a' 00", 0x81, "last level"),
            ("a2 _ 0001", 0x82, "no filter"),
            ("a2 _ 0001 'a+'", 0x81, "whole level"),
        ],
    );
    check_refused(
        server(Some(V5)),
        &[
            ("c0 8000", 0x81, "more bytes"),
            ("30 _ 't' 8000", 0x81, "more bytes"),
            ("30 _ 't'", 0x81, "beyond the end"),
            ("30 _ 't' 02 0200 000000", 0x81, "beyond the end"),
            ("30 _ 't' 02 7f00", 0x81, "unknown identifier"),
            ("30 _ 't' 05 1800000001", 0x81, "another packet type"),
            ("30 _ 't' 02 0102", 0x82, "neither 0 nor 1"),
            ("30 _ 't' 03 230000", 0x94, "alias"),
            ("30 _ 't' 02 0b01", 0x82, "subscription identifier"),
            ("30 _ 't' 04 08 '#'", 0x82, "response topic"),
            ("30 _ 't' 06 26 '' 0001 ff", 0x81, "UTF-8"),
            ("40 _ 0001 92", 0x82, "reason code"),
            ("62 _ 0001 10", 0x82, "reason code"),
            ("e0 _ 01", 0x82, "reason code"),
            ("f0 _ 18 00", 0x82, "no authentication method"),
            ("82 _ 0001 02 0b00 'a' 00", 0x82, "identifier is 0"),
            ("82 _ 0001 04 0b01 0b02 'a' 00", 0x82, "twice"),
            ("82 _ 0001 00 'a' 40", 0x81, "reserved option"),
            ("82 _ 0001 00 'a' 30", 0x82, "retain handling 3"),
            ("82 _ 0001 00 '$share/g/a' 04", 0x82, "no-local"),
            ("82 _ 0001 00 '$share/g' 00", 0x81, "filter is empty"),
            ("82 _ 0001 00 '$share/+/a' 00", 0x81, "name of a shared"),
        ],
    );
}

#[test]
fn a_malformed_packet_of_a_server_is_refused() {
    check_refused(
        MqttDecoder::for_client(V311, 1000),
        &[
            ("e0", 0x82, "only its receiver"),
            ("82", 0x82, "only its receiver"),
            ("20 _ 02 00", 0x81, "reserved flags"),
            ("20 _ 00 06", 0x82, "reason code"),
            ("20 _ 01 05", 0x82, "session present"),
            ("90 _ 0001", 0x82, "no reason code"),
            ("90 _ 0001 87", 0x82, "reason code"),
            ("b0 _ 0001 00", 0x81, "after its last"),
        ],
    );
    check_refused(
        MqttDecoder::for_client(V5, 1000),
        &[
            ("e0 _ 00 05 1100000001", 0x82, "session expiry"),
            ("b0 _ 0001 00 01", 0x82, "reason code"),
        ],
    );
}

#[test]
fn what_a_version_permits_is_accepted() {
    for (version, written, shortest) in [
        (
            None,
            "10 _ 'MQIsdp' 03 c3 0000 'c'",
            "10 _ 'MQIsdp' 03 02 0000 'c'",
        ),
        (
            None,
            "10 _ 'MQTT' 84 02 0000 'c'",
            "10 _ 'MQTT' 84 02 0000 'c'",
        ),
        (
            None,
            "10 _ 'MQTT' 05 42 0000 00 '' 'p'",
            "10 _ 'MQTT' 05 42 0000 00 '' 'p'",
        ),
        (Some(V31), "6a _ 0001", "62 _ 0001"),
        (Some(V311), "c0 8000", "c0 00"),
        (Some(V311), "30 _ 0003 efbbbf", "30 _ 0003 efbbbf"),
        (Some(V5), "40 _ 0001 00", "40 _ 0001"),
        (Some(V5), "40 _ 0001 10 00", "40 _ 0001 10"),
        (Some(V5), "e0 _ 00 00", "e0 00"),
        (Some(V5), "f0 00", "f0 00"),
        (Some(V5), "30 _ '' 03 230001", "30 _ '' 03 230001"),
    ] {
        let input = bytes(written);
        let (packet, _) = server(version)
            .decode(&input)
            .expect(written)
            .expect(written);
        check_written(version.unwrap_or(V5), packet, shortest);
    }
    assert_eq!(
        server(Some(V5)).packet_length(&bytes("30 e507")),
        Ok(Some(1000))
    );
}

#[test]
fn a_refusal_has_the_form_of_its_version() {
    for (version, written, start) in [
        (None, "10 _ 'MQTT' 02 02 0000 ''", "20 02 00 01"),
        (None, "10 _ 'MQTT' 06 02 0000 ''", "20 2e 00 84"),
        (None, "10 _ 'MQTT' 05 03 0000 00 ''", "20 25 00 81"),
        (None, "10 ff7f 'MQTT' 05", "20 35 00 95"),
        (None, "10 _ 'MQTT' 04 03 0000 ''", ""),
        (None, "10 _ 'HTTP' 05 02 0000 00 ''", ""),
        (None, "c0 00", ""),
        (Some(V311), "00", ""),
        (Some(V5), "00", "e0 01 81"),
    ] {
        let (decoder, input, mut out) = (server(version), bytes(written), Vec::new());
        decoder.write_refusal(&input, decoder.decode(&input).unwrap_err(), &mut out);
        out.truncate(4);
        assert_eq!(out, bytes(start), "{written}");
    }
}

#[test]
fn version_3_gets_the_closest_code_and_no_properties() {
    let mut buffer = Vec::new();
    let properties = MqttProperties::write([MqttProperty::ReasonString("why")], &mut buffer);
    let conn_ack = |session_present, code| {
        MqttPacket::ConnAck(MqttConnAck {
            session_present,
            reason: MqttReason(code),
            properties,
        })
    };
    for (code, old) in [
        (0x84, 1),
        (0x85, 2),
        (0x97, 3),
        (0x86, 4),
        (0x87, 5),
        (0x8C, 5),
    ] {
        check_written(V311, conn_ack(false, code), &format!("20 02 00 0{old}"));
    }
    check_written(V311, conn_ack(true, 0), "20 02 01 00");
    check_written(V31, conn_ack(true, 0), "20 02 00 00");
    let answer = MqttSubAck {
        id: 1,
        properties,
        reasons: &[1, 0x87],
    };
    check_written(V311, MqttPacket::SubAck(answer), "90 _ 0001 01 80");
    check_written(V311, MqttPacket::UnsubAck(answer), "b0 _ 0001");
    check_written(
        V5,
        MqttPacket::SubAck(answer),
        "90 _ 0001 06 1f 'why' 01 87",
    );
    assert_eq!(
        MqttReason::NOT_AUTHORIZED.to_string(),
        "not authorized (0x87)"
    );
}

#[test]
fn an_answer_loses_its_explanation_before_it_exceeds_the_limit() {
    let all = [
        MqttProperty::ReasonString("why"),
        MqttProperty::ServerReference("s"),
        MqttProperty::User("k", "v"),
    ];
    let mut buffer = Vec::new();
    let packet = MqttPacket::Disconnect(MqttNotice {
        reason: MqttReason::SERVER_MOVED,
        properties: MqttProperties::write(all, &mut buffer),
    });
    for (limit, written) in [
        (21, "e0 _ 9d 11 1f 'why' 1c 's' 26 'k' 'v'"),
        (20, "e0 _ 9d 04 1c 's'"),
        (7, ""),
    ] {
        let mut out = vec![0xAA];
        assert_eq!(
            packet.encode_within(V5, limit, &mut out),
            !written.is_empty()
        );
        assert_eq!(out[1..], bytes(written));
    }
}

#[test]
fn a_text_is_cut_to_what_its_field_can_hold() {
    let long = "é".repeat(40_000);
    for (text, kept) in [("a\0b", "a"), (&long, &long[..65_534])] {
        let (property, mut buffer) = (MqttProperty::ReasonString(text), Vec::new());
        assert_eq!(
            MqttProperties::write([property], &mut buffer).reason_string(),
            Some(kept)
        );
        assert_eq!(property.size(), buffer.len());
    }
}

#[test]
fn filters_match_by_levels() {
    for (filter, matching, others) in [
        ("a/#", &["a", "a/", "a/b/c"][..], &["ab", "A", "/a"][..]),
        ("a/+", &["a/", "a/b"], &["a", "a/b/"]),
        ("+/+", &["/", "/a", "a/$b"], &["a", "$a/b"]),
        ("#", &["/", "a/b"], &["$SYS/a"]),
        ("$SYS/#", &["$SYS", "$SYS/a"], &["SYS"]),
    ] {
        assert!(
            matching.iter().all(|topic| filter_matches(filter, topic)),
            "{filter}"
        );
        assert!(
            !others.iter().any(|topic| filter_matches(filter, topic)),
            "{filter}"
        );
    }
    assert_eq!(split_shared("$share/g/a/#"), (Some("g"), "a/#"));
    assert_eq!(split_shared("$shared/g"), (None, "$shared/g"));
}
