//! A connection during setup, and the reading of packets.

use ::mqtt::{
    MqttClient, MqttDecoder, MqttNotice, MqttPacket, MqttProperties, MqttReason,
    MqttSubscriptionOptions, PACKET_BYTES_MAX, Qos,
};

use crate::socket::SetupSocket;

pub struct MqttSetup {
    pub socket: SetupSocket,
    pub client: MqttClient,
}

impl MqttSetup {
    /// Sends the client's output, and reads until `is_done` accepts a packet.
    pub fn request(
        &mut self,
        what: &str,
        mut is_done: impl FnMut(&MqttPacket<'_>, &MqttClient) -> Result<bool, String>,
    ) -> Result<(), String> {
        let client = &mut self.client;
        self.socket.out.append(client.output());
        self.socket.request(what, |input, out| {
            let mut consumed = 0;
            while let Some((packet, length)) = next_packet(client, &input[consumed..])? {
                consumed += length;
                client.handle(&packet);
                out.append(client.output());
                if is_done(&packet, client)? {
                    return Ok((consumed, Some(())));
                }
            }
            Ok((consumed, None))
        })
    }

    /// Only for a session without waiting messages, and for filters without retained ones.
    pub fn subscribe(&mut self, filters: &[String], qos: Qos) -> Result<(), String> {
        self.send_subscribe(filters, qos);
        self.request("SUBSCRIBE", |packet, _| is_granted(packet, qos))
    }

    pub fn send_subscribe(&mut self, filters: &[String], qos: Qos) {
        let filters = Vec::from_iter(
            filters
                .iter()
                .map(|it| (&**it, MqttSubscriptionOptions::new(qos))),
        );
        let id = self.client.subscribe(&filters, MqttProperties::EMPTY);
        id.expect("earlier requests were answered");
    }

    pub fn close(mut self) {
        write_disconnect(&self.client, &mut self.socket.out);
        self.socket.close();
    }
}

/// The first packet of the input, and its length. A DISCONNECT is an error.
#[inline]
pub fn next_packet<'a>(
    client: &MqttClient,
    input: &'a [u8],
) -> Result<Option<(MqttPacket<'a>, usize)>, String> {
    match MqttDecoder::for_client(client.version(), PACKET_BYTES_MAX).decode(input) {
        Ok(Some((MqttPacket::Disconnect(notice), _))) => Err(format!(
            "the broker disconnects: {}",
            explained(notice.reason, notice.properties)
        )),
        other => other.map_err(|error| error.to_string()),
    }
}

pub fn explained(reason: MqttReason, properties: MqttProperties<'_>) -> String {
    match properties.reason_string() {
        Some(text) => format!("{reason}: {text}"),
        None => reason.to_string(),
    }
}

/// Whether the packet is a SUBACK. It is an error if that grants another QoS, which would falsify the results.
pub fn is_granted(packet: &MqttPacket<'_>, qos: Qos) -> Result<bool, String> {
    let MqttPacket::SubAck(answer) = packet else {
        return Ok(false);
    };
    match answer.reasons.iter().find(|code| **code != qos.number()) {
        None => Ok(true),
        Some(code) => {
            let answer = explained(MqttReason(*code), answer.properties);
            Err(format!(
                "a subscription at QoS {} got the answer: {answer}",
                qos.number()
            ))
        }
    }
}

pub fn write_disconnect(client: &MqttClient, out: &mut Vec<u8>) {
    MqttPacket::Disconnect(MqttNotice::new(MqttReason::SUCCESS)).encode(client.version(), out);
}
