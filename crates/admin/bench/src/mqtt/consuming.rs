//! MQTT consumers: acknowledge every message, and count it in the backlog of its producer.

use std::sync::Arc;

use ::mqtt::{MqttClient, MqttPacket, Qos};

use super::connection::{is_granted, next_packet, write_disconnect};
use crate::backlog::ConsumerBacklog;
use crate::worker::{BenchSession, Context};

pub struct BenchMqttConsumer {
    pub client: MqttClient,
    pub qos: Qos,
    /// Its number among the consumers that get the same messages.
    pub copy: usize,
    pub backlog: Option<Arc<ConsumerBacklog>>,
    pub prefetch: u16,
}

/// The third level of a topic.
fn producer_of(topic: &str) -> Option<usize> {
    let digits = topic.as_bytes().split(|byte| *byte == b'/').nth(2)?;
    str::from_utf8(digits).ok()?.parse().ok()
}

impl BenchSession for BenchMqttConsumer {
    fn receive(&mut self, input: &[u8], cx: Context<'_>) -> Result<usize, String> {
        let mut consumed = 0;
        while let Some((packet, length)) = next_packet(&self.client, &input[consumed..])? {
            consumed += length;
            let MqttPacket::Publish(publish) = packet else {
                is_granted(&packet, self.qos)?;
                self.client.handle(&packet);
                continue;
            };
            let before = cx.tally.counts.received;
            if !self.client.is_repeated(&publish) {
                cx.tally.delivered(publish.payload, publish.dup, cx.now);
            }
            self.client.acknowledge(publish.qos, publish.id);
            if let Some(backlog) = &self.backlog
                && cx.tally.counts.received > before
                && let Some(producer) = producer_of(publish.topic)
            {
                backlog.count(producer, self.copy, 1);
            }
        }
        cx.out.append(self.client.output());
        Ok(consumed)
    }

    /// With a backlog, the producers limit what is in flight.
    fn in_flight_max(&self) -> usize {
        self.backlog.as_ref().map_or(self.prefetch.into(), |_| 0)
    }

    fn heartbeat(&mut self, out: &mut Vec<u8>) {
        MqttPacket::PingReq.encode(self.client.version(), out);
    }

    fn close(&mut self, out: &mut Vec<u8>) {
        write_disconnect(&self.client, out);
    }
}
