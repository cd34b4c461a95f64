//! Windows, bursts, slow clients and alarms.

use broker::drops::DropReason;
use gateway::frontend::Alarms;
use mqtt::{MqttAck, MqttConnect, MqttPacket, MqttProperty};
use testbed::mqtt_client::{MqttPeer, clean, harness, lasting, message, properties};

use crate::counts;

fn with<'a>(client_id: &'a str, items: &[MqttProperty<'_>]) -> MqttConnect<'a> {
    MqttConnect {
        properties: properties(items),
        ..clean(client_id)
    }
}

fn numbered(texts: &[String], qos: impl Fn(usize) -> u8) -> impl Iterator<Item = MqttPacket<'_>> {
    let numbered = texts.iter().enumerate();
    numbered.map(move |(index, text)| MqttPacket::Publish(message("a", text, qos(index), 1)))
}

fn texts(count: usize) -> Vec<String> {
    Vec::from_iter((0..count).map(|number| number.to_string()))
}

#[test]
fn deliveries_keep_their_order_within_the_receive_maximum() {
    for (connect, window) in [
        (with("a", &[MqttProperty::ReceiveMaximum(3)]), 3),
        (clean("a"), 128),
        (lasting("a"), 128),
    ] {
        let node = &mut harness();
        let mut peer = MqttPeer::subscriber(node, connect, "a", 1);
        let sent = texts(900);
        MqttPeer::open(node, clean("p"))
            .send_all(node, numbered(&sent, |index| u8::from(index % 3 > 0)));
        let (mut answer, mut got, mut ids) = (peer.read(node), Vec::new(), 1..);
        assert_eq!(answer.matches(" q1 ").count(), window);
        assert_eq!(peer.send(node, MqttPacket::PingReq), "pingresp");
        while !answer.is_empty() {
            let count = answer.matches(" q1 ").count();
            assert!(count <= window && !answer.contains("dup"), "{answer}");
            let words = answer.split([' ', ';']);
            got.extend(
                words
                    .filter_map(|word| word.strip_prefix("a="))
                    .map(str::to_owned),
            );
            answer = peer.send_all(
                node,
                ids.by_ref()
                    .take(count)
                    .map(|id| MqttPacket::PubAck(MqttAck::new(id))),
            );
        }
        assert_eq!((got, counts(node, "a")), (sent, Some((0, 0))));
    }
}

#[test]
fn a_message_above_the_maximum_packet_size_is_skipped() {
    let node = &mut harness();
    let connect = with(
        "a",
        &[
            MqttProperty::MaximumPacketSize(40),
            MqttProperty::ReceiveMaximum(1),
        ],
    );
    let mut peer = MqttPeer::subscriber(node, connect, "a", 1);
    let sent = [33, 32].map(|bytes| "x".repeat(bytes));
    MqttPeer::open(node, clean("p")).send_all(node, numbered(&sent, |_| 1));
    assert_eq!(peer.read(node), format!("publish a={:.20} q1 #1", sent[1]));
    assert_eq!(counts(node, "a"), Some((0, 1)));
}

#[test]
fn a_burst_of_qos_0_loses_nothing_if_the_client_reads() {
    let node = &mut harness();
    let mut peer = MqttPeer::subscriber(node, clean("a"), "a", 1);
    let (mut sender, sent) = (MqttPeer::open(node, clean("p")), texts(5000));
    // The client has caught up with a burst of QoS 1, and holds one such message.
    sender.send_all(node, numbered(&sent[..200], |_| 1));
    for id in 1..=200 {
        peer.puback(node, id);
    }
    node.advance_time(1_000);
    sender.publish(node, "a", "held", 1);
    sender.send_all(node, numbered(&sent, |_| 0));
    assert_eq!(peer.read(node).matches("publish").count(), 5001);
}

#[test]
fn a_client_that_does_not_read_loses_its_unlimited_credit() {
    let node = &mut harness();
    let peer = MqttPeer::subscriber(node, clean("a"), "a", 0);
    let (mut sender, sent) = (MqttPeer::open(node, clean("p")), texts(3000));
    node.stop_receiving(peer.session);
    sender.publish(node, "a", &"x".repeat(100_000), 0);
    node.advance_time(1_000);
    sender.send_all(node, numbered(&sent, |_| 0));
    assert_eq!(node.dropped(DropReason::LengthLimit), 3000 - 1000 - 128);
}

#[test]
fn a_client_that_does_not_acknowledge_loses_only_qos_0_and_refuses_nobody() {
    let node = &mut harness();
    let mut peer =
        MqttPeer::subscriber(node, with("a", &[MqttProperty::ReceiveMaximum(1)]), "a", 1);
    let (mut sender, sent) = (MqttPeer::open(node, clean("p")), texts(3000));
    sender.publish(node, "a", "first", 1);
    sender.publish(node, "a", "second", 1);
    sender.send_all(node, numbered(&sent, |_| 0));
    assert!(counts(node, "a").is_some_and(|(ready, _)| (1000..=1001).contains(&ready)));
    assert_eq!(
        sender
            .send_all(node, numbered(&sent, |_| 1))
            .matches("puback #1;")
            .count(),
        2999
    );
    assert_eq!(counts(node, "a"), Some((3001, 1)));
    assert_eq!(
        peer.puback(node, 1),
        "publish a=first q1 #1; publish a=second q1 #2"
    );
}

#[test]
fn an_alarm_stops_publishers_without_counting_as_silence() {
    let node = &mut harness();
    MqttPeer::subscriber(node, lasting("reader"), "a", 1).leave(node);
    let mut sender = MqttPeer::open(
        node,
        MqttConnect {
            keep_alive_s: 1,
            ..clean("p")
        },
    );
    sender.publish(node, "a", "1", 1);
    node.alarm(Alarms {
        memory: true,
        disk: false,
    });
    assert_eq!(sender.publish(node, "a", "2", 1), "");
    assert!(node.is_read_paused(sender.session));
    let (mut reader, answer) = MqttPeer::connect(node, lasting("reader"));
    assert_eq!(answer, "connack present; publish a=1 q1 #1");
    reader.puback(node, 1);
    node.advance_time(60_000);
    assert_eq!(counts(node, "reader"), Some((0, 0)));
    node.alarm(Alarms::NONE);
    assert_eq!(
        [sender.read(node), reader.read(node)],
        ["puback #1", "publish a=2 q1 #2"]
    );
    assert!(!node.is_read_paused(sender.session));
}
