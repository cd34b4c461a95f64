//! AMQP consumers: receive deliveries and acknowledge them.

use ::amqp::client::AmqpClient;
use ::amqp::{AmqpEvent, Content, DeliveryTag, Method, encode};

use super::CHANNEL;
use super::setup::{check_other, encode_close};
use crate::worker::{BenchSession, Context};

/// A channel with one consumer.
pub struct BenchAmqpConsumer {
    pub client: AmqpClient,
    /// 0 if deliveries need no acknowledgement.
    pub ack_every: u32,
    pub unacked: u32,
    pub last: DeliveryTag,
    pub in_flight: usize,
}

impl BenchSession for BenchAmqpConsumer {
    fn receive(&mut self, input: &[u8], cx: Context<'_>) -> Result<usize, String> {
        let (ack_every, unacked, last) = (self.ack_every, &mut self.unacked, &mut self.last);
        let consumed = self.client.read(input, cx.out, |event, out| {
            let AmqpEvent::Content(Content {
                method:
                    Method::BasicDeliver {
                        delivery_tag,
                        redelivered,
                        ..
                    },
                body,
                ..
            }) = event
            else {
                return check_other(event);
            };
            cx.tally.delivered(body, *redelivered, cx.now);
            if ack_every == 1 {
                encode::ack_one(out, CHANNEL, *delivery_tag);
            } else if ack_every > 1 {
                (*unacked, *last) = (*unacked + 1, *delivery_tag);
                if *unacked == ack_every {
                    encode::ack_up_to(out, CHANNEL, *delivery_tag);
                    *unacked = 0;
                }
            }
            Ok(())
        })?;
        if *unacked > 0 {
            encode::ack_up_to(cx.out, CHANNEL, *last);
            *unacked = 0;
        }
        Ok(consumed)
    }

    fn in_flight_max(&self) -> usize {
        self.in_flight
    }

    fn heartbeat(&mut self, out: &mut Vec<u8>) {
        encode::heartbeat(out);
    }

    fn close(&mut self, out: &mut Vec<u8>) {
        encode_close(out);
    }
}
