//! Decodes the MQTT packets of a client or of a server. Each must be incomplete without its last byte, and survive
//! being written again. A client must be able to read the refusal of a malformed one.

use mqtt::{
    MqttClient, MqttConnect, MqttDecoder, MqttPacket, MqttPublish, MqttSender, MqttVersion, Qos,
};

pub fn run(data: &[u8]) {
    let Some((plan, mut input)) = data.split_first() else {
        return;
    };
    let version = MqttVersion::ALL[usize::from(plan % 3)];
    let limit = [u32::MAX, 200][usize::from(plan >> 7)];
    let mut decoder = MqttDecoder::for_server(limit);
    match plan / 3 % 3 {
        0 => {}
        1 => decoder.version = Some(version),
        _ => {
            decoder = MqttDecoder::for_client(version, limit);
            feed_client(version, input);
        }
    }
    loop {
        let (packet, length) = match decoder.decode(input) {
            Ok(Some(decoded)) => decoded,
            Ok(None) => return,
            Err(_) if decoder.sender == MqttSender::Server => return,
            Err(error) => {
                let mut refusal = Vec::new();
                decoder.write_refusal(input, error, &mut refusal);
                let answer = MqttDecoder::for_client(MqttVersion::V5, u32::MAX).decode(&refusal);
                return assert_eq!(
                    answer.unwrap().map_or(0, |(_, length)| length),
                    refusal.len()
                );
            }
        };
        assert!(length <= limit as usize);
        assert_eq!(decoder.packet_length(input), Ok(Some(length)));
        assert_eq!(decoder.decode(&input[..length - 1]), Ok(None));
        let mut again = Vec::new();
        packet.encode(decoder.version.unwrap_or(version), &mut again);
        // A server without MQTT 5 refuses it in the shorter format of 3.x.
        let is_old_refusal = matches!(packet, MqttPacket::ConnAck(_)) && length == 4;
        assert!(again.len() <= length || is_old_refusal);
        assert_eq!(decoder.decode(&again), Ok(Some((packet, again.len()))));
        if let MqttPacket::Connect(connect) = packet {
            decoder.version = Some(connect.version);
        }
        input = &input[length..];
    }
}

fn feed_client(version: MqttVersion, input: &[u8]) {
    let mut client = MqttClient::connect(&MqttConnect::new(version, "c"));
    for qos in [Qos::AtLeastOnce, Qos::ExactlyOnce] {
        client.publish(MqttPublish {
            qos,
            ..MqttPublish::new("t", b"")
        });
    }
    client.receive(input);
    while let Ok(Some(_)) = client.poll() {}
    assert!(client.in_flight() <= 2);
}
