//! Seeded properties, with `mqtt-proto` as an independent codec.

use mqtt::*;
use mqtt_proto::{v3, v5};

use crate::mqtt_packets;
use crate::random::MqttRandom;

const SEEDS: u64 = 2_000;
const SUBACK: u8 = 0x90;

fn for_each_packet(
    mut look: impl FnMut(&mut MqttRandom, MqttVersion, MqttPacket<'_>, MqttDecoder, Vec<u8>),
) {
    for seed in 0..SEEDS {
        for version in MqttVersion::ALL {
            MqttRandom::new(seed).packet(version, |packet, decoder| {
                let mut bytes = Vec::new();
                packet.encode(version, &mut bytes);
                look(&mut MqttRandom::new(!seed), version, packet, decoder, bytes);
            });
        }
    }
}

/// What the other codec writes for the packet that it has read.
fn rewritten(version: MqttVersion, bytes: &[u8]) -> Result<Vec<u8>, String> {
    let written = match version {
        MqttVersion::V5 => v5::Packet::decode(bytes)
            .map_err(|e| e.to_string())?
            .ok_or("incomplete")?
            .encode(),
        _ => v3::Packet::decode(bytes)
            .map_err(|e| e.to_string())?
            .ok_or("incomplete")?
            .encode(),
    };
    let mut written = written.map_err(|e| e.to_string())?.as_ref().to_vec();
    if version < MqttVersion::V5 && written[0] == SUBACK {
        // It writes the return code 0x80 as 3.
        written
            .iter_mut()
            .skip(4)
            .filter(|code| **code == 3)
            .for_each(|code| *code = 0x80);
    }
    Ok(written)
}

/// The other codec has its own order of properties, so only user properties keep theirs.
fn comparable(mut packet: MqttPacket<'_>) -> (MqttPacket<'_>, Vec<Vec<String>>) {
    let lists = match &mut packet {
        MqttPacket::Connect(it) => vec![
            Some(&mut it.properties),
            it.will.as_mut().map(|it| &mut it.properties),
        ],
        MqttPacket::ConnAck(it) => vec![Some(&mut it.properties)],
        MqttPacket::Publish(it) => vec![Some(&mut it.properties)],
        MqttPacket::PubAck(it)
        | MqttPacket::PubRec(it)
        | MqttPacket::PubRel(it)
        | MqttPacket::PubComp(it) => {
            vec![Some(&mut it.properties)]
        }
        MqttPacket::Subscribe(it) => vec![Some(&mut it.properties)],
        MqttPacket::Unsubscribe(it) => vec![Some(&mut it.properties)],
        MqttPacket::SubAck(it) | MqttPacket::UnsubAck(it) => vec![Some(&mut it.properties)],
        MqttPacket::Disconnect(it) | MqttPacket::Auth(it) => vec![Some(&mut it.properties)],
        MqttPacket::PingReq | MqttPacket::PingResp => vec![],
    };
    let sorted = lists.into_iter().flatten().map(|properties| {
        let mut shown = Vec::from_iter(
            std::mem::take(properties)
                .iter()
                .map(|it| format!("{it:?}")),
        );
        shown.sort_by_cached_key(|it| it.split('(').next().map(str::to_owned));
        shown
    });
    let sorted = sorted.collect();
    (packet, sorted)
}

#[test]
fn a_packet_decodes_to_itself_and_no_part_of_it_does() {
    for_each_packet(|random, version, packet, decoder, bytes| {
        assert_eq!(decoder.decode(&bytes), Ok(Some((packet, bytes.len()))));
        for end in (0..bytes.len().min(8)).chain([random.rng.index(bytes.len())]) {
            assert_eq!(
                decoder.decode(&bytes[..end]),
                Ok(None),
                "{packet:?} cut at {end}"
            );
        }
        if let MqttPacket::Publish(publish) = packet {
            assert_eq!(publish.size(version, [].into_iter()), bytes.len());
        }
    });
}

#[test]
fn a_packet_survives_the_other_codec() {
    for_each_packet(|_, version, packet, decoder, bytes| {
        let theirs =
            rewritten(version, &bytes).unwrap_or_else(|error| panic!("{error}: {packet:?}"));
        let (back, _) = decoder.decode(&theirs).unwrap().unwrap();
        assert_eq!(comparable(back), comparable(packet));
    });
}

/// The other codec checks less, so it must accept what this one does.
#[test]
fn a_damaged_packet_is_refused_or_read_as_the_other_codec_does() {
    let (mut refused, mut compared) = (0, 0);
    for_each_packet(|random, version, _, decoder, mut bytes| {
        for _ in 0..=random.rng.index(2) {
            let at = random.rng.index(bytes.len().min(200));
            let flipped = bytes[at] ^ (1 << random.rng.index(8));
            bytes[at] = random.rng.choose(&[flipped, flipped, 0, 1, b'#', 0xFF]);
        }
        let side = match (decoder.sender, decoder.version) {
            (MqttSender::Client, None) => 0,
            (MqttSender::Client, Some(_)) => 1,
            (MqttSender::Server, _) => 2,
        };
        mqtt_packets::run(&[&[version as u8 + 3 * side], &bytes[..]].concat());
        match decoder.decode(&bytes) {
            Err(_) => refused += 1,
            Ok(Some((packet, length))) if is_known_to_both(version, &packet) => {
                let theirs = rewritten(version, &bytes[..length])
                    .unwrap_or_else(|error| panic!("{error}: {packet:?}"));
                let (back, _) = decoder.decode(&theirs).unwrap().unwrap();
                assert_eq!(comparable(back), comparable(packet));
                compared += 1;
            }
            Ok(_) => {}
        }
    });
    assert!(
        refused > SEEDS && compared > SEEDS / 4,
        "{refused} {compared}"
    );
}

/// The other codec has the rules of 3.1.1 for 3.1, knows no bridges, and checks payloads that claim to be UTF-8.
fn is_known_to_both(version: MqttVersion, packet: &MqttPacket<'_>) -> bool {
    let is_plausible = |it: &MqttPublish<'_>| {
        it.properties.payload_format() != Some(1) || str::from_utf8(it.payload).is_ok()
    };
    version > MqttVersion::V31
        && match packet {
            MqttPacket::Connect(it) => {
                it.version == version
                    && !it.is_bridge
                    && it.will.is_none_or(|will| is_plausible(&will.as_publish()))
            }
            MqttPacket::Publish(it) => is_plausible(it),
            _ => true,
        }
}

#[test]
fn filters_and_topics_are_valid_as_for_the_other_codec() {
    for seed in 0..5 * SEEDS {
        let mut random = MqttRandom::new(seed);
        let text = String::from_iter((0..=random.rng.index(5)).map(|_| {
            random
                .rng
                .choose(&["a", "é", "/", "/", "+", "#", "$share/"])
        }));
        // It overlooks text after a + in the last level.
        let last = text.rsplit('/').next().unwrap();
        let is_filter = mqtt_proto::TopicFilter::try_from(&*text).is_ok()
            && (last == "+" || !last.starts_with('+'));
        assert_eq!(check_filter(&text).is_ok(), is_filter, "{text}");
        assert_eq!(
            check_topic(&text).is_ok(),
            mqtt_proto::TopicName::try_from(&*text).is_ok(),
            "{text}"
        );
    }
}
