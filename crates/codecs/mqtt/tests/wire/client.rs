use mqtt::*;

const VERSION: MqttVersion = MqttVersion::V5;

fn message(qos: Qos) -> MqttPublish<'static> {
    MqttPublish {
        qos,
        ..MqttPublish::new("t", b"x")
    }
}

fn answer(client: &mut MqttClient, packet: MqttPacket<'_>) {
    let mut bytes = Vec::new();
    packet.encode(VERSION, &mut bytes);
    for byte in bytes {
        assert_eq!(client.poll(), Ok(None));
        client.receive(&[byte]);
    }
    assert_eq!(client.poll(), Ok(Some(packet)));
}

fn accept(client: &mut MqttClient, session_present: bool, receive_maximum: u16) {
    client.output().clear();
    let mut buffer = Vec::new();
    let accepted = MqttConnAck {
        session_present,
        reason: MqttReason::SUCCESS,
        properties: MqttProperties::write(
            [MqttProperty::ReceiveMaximum(receive_maximum)],
            &mut buffer,
        ),
    };
    answer(client, MqttPacket::ConnAck(accepted));
}

fn connected(receive_maximum: u16) -> MqttClient {
    let mut client = MqttClient::connect(&MqttConnect::new(VERSION, "c"));
    accept(&mut client, false, receive_maximum);
    client
}

fn check_sent(client: &mut MqttClient, packets: &[MqttPacket<'_>]) {
    let mut expected = Vec::new();
    packets
        .iter()
        .for_each(|it| it.encode(VERSION, &mut expected));
    assert_eq!(std::mem::take(client.output()), expected);
}

#[test]
fn a_message_is_in_flight_until_its_last_answer() {
    let mut client = connected(2);
    assert_eq!(client.publish(message(Qos::ExactlyOnce)), Some(1));
    assert_eq!(client.publish(message(Qos::ExactlyOnce)), Some(2));
    assert_eq!(
        (client.has_room(), client.publish(message(Qos::AtLeastOnce))),
        (false, None)
    );
    assert_eq!(client.publish(message(Qos::AtMostOnce)), Some(0));
    client.output().clear();
    answer(&mut client, MqttPacket::PubAck(MqttAck::new(1)));
    answer(&mut client, MqttPacket::PubRec(MqttAck::new(1)));
    answer(
        &mut client,
        MqttPacket::PubRec(MqttAck::with_reason(2, MqttReason::QUOTA_EXCEEDED)),
    );
    check_sent(&mut client, &[MqttPacket::PubRel(MqttAck::new(1))]);
    assert_eq!(client.in_flight(), 1);
    answer(&mut client, MqttPacket::PubComp(MqttAck::new(1)));
    assert_eq!(client.in_flight(), 0);
}

#[test]
fn only_a_present_session_is_resent() {
    let mut client = connected(10);
    client.publish(message(Qos::ExactlyOnce));
    client.unsubscribe(&["a"]);
    client.publish(message(Qos::AtLeastOnce));
    answer(&mut client, MqttPacket::PubRec(MqttAck::new(1)));
    client.reconnect(&MqttConnect::new(VERSION, "c"));
    assert_eq!(client.publish(message(Qos::AtLeastOnce)), None);
    accept(&mut client, true, 10);
    let again = MqttPublish {
        id: 3,
        dup: true,
        ..message(Qos::AtLeastOnce)
    };
    check_sent(
        &mut client,
        &[
            MqttPacket::PubRel(MqttAck::new(1)),
            MqttPacket::Publish(again),
        ],
    );
    client.reconnect(&MqttConnect::new(VERSION, "c"));
    accept(&mut client, false, 10);
    check_sent(&mut client, &[]);
    assert_eq!(client.in_flight(), 0);
}

#[test]
fn a_delivery_at_qos_2_is_repeated_until_it_is_released() {
    let mut client = connected(10);
    let delivery = MqttPublish {
        id: 5,
        ..message(Qos::ExactlyOnce)
    };
    assert!(!client.is_repeated(&delivery));
    client.acknowledge(delivery.qos, delivery.id);
    assert!(client.is_repeated(&delivery));
    answer(&mut client, MqttPacket::PubRel(MqttAck::new(5)));
    assert!(!client.is_repeated(&delivery));
    check_sent(
        &mut client,
        &[
            MqttPacket::PubRec(MqttAck::new(5)),
            MqttPacket::PubComp(MqttAck::new(5)),
        ],
    );
}

#[test]
fn an_identifier_in_use_is_not_taken_again() {
    let mut client = connected(10);
    client.publish(message(Qos::AtLeastOnce));
    for id in 2..=u16::MAX {
        assert_eq!(client.publish(message(Qos::AtLeastOnce)), Some(id));
        client.handle(&MqttPacket::PubAck(MqttAck::new(id)));
    }
    assert_eq!(client.publish(message(Qos::AtLeastOnce)), None);
    client.handle(&MqttPacket::PubAck(MqttAck::new(1)));
    assert_eq!(client.publish(message(Qos::AtLeastOnce)), Some(1));
}
