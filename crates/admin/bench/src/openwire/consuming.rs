//! OpenWire consumers: receive dispatches and send standard acknowledgements.

use ::openwire::client::{OpenwireClient, OpenwireSender};
use ::openwire::{
    AckType, BaseCommand, ConsumerId, Destination, MessageAck, MessageId, OpenwireCommand,
};

use super::setup::{check_other, encode_close, encode_heartbeat};
use crate::worker::{BenchSession, Context};

/// Deliveries that are acknowledged together: consecutive ones of one consumer.
pub struct PendingAcks {
    consumer_id: Option<ConsumerId>,
    destination: Option<Destination>,
    first: Option<MessageId>,
    last: Option<MessageId>,
    count: i32,
}

impl PendingAcks {
    fn acknowledge(self, sender: &mut OpenwireSender, out: &mut Vec<u8>) {
        let ack = OpenwireCommand::MessageAck(MessageAck {
            base: BaseCommand::one_way(0),
            destination: self.destination,
            consumer_id: self.consumer_id,
            ack_type: AckType::Standard.to_wire(),
            first_message_id: self.first,
            last_message_id: self.last,
            message_count: self.count,
            ..MessageAck::default()
        });
        sender.encode(&ack, out);
    }
}

/// A session with one consumer.
pub struct BenchOpenwireConsumer {
    pub client: OpenwireClient,
    pub ack_every: i32,
    pub pending: Option<PendingAcks>,
    pub in_flight: usize,
}

impl BenchSession for BenchOpenwireConsumer {
    fn receive(&mut self, input: &[u8], cx: Context<'_>) -> Result<usize, String> {
        let (ack_every, pending) = (self.ack_every, &mut self.pending);
        let consumed = self.client.read(input, cx.out, |command, sender, out| {
            let OpenwireCommand::MessageDispatch(dispatch) = command else {
                return check_other(&command);
            };
            // A dispatch without a message ends a browse or a pull; the generator uses neither.
            let Some(message) = dispatch.message else {
                return Ok(());
            };
            let body = message.content.as_deref().unwrap_or_default();
            cx.tally
                .delivered(body, dispatch.redelivery_counter > 0, cx.now);
            if let Some(other) = pending.take_if(|p| p.consumer_id != dispatch.consumer_id) {
                other.acknowledge(sender, out);
            }
            let last = message.message_id;
            let together = match pending.take() {
                Some(pending) => PendingAcks {
                    last,
                    count: pending.count + 1,
                    ..pending
                },
                None => PendingAcks {
                    consumer_id: dispatch.consumer_id,
                    destination: dispatch.destination,
                    first: last.clone(),
                    last,
                    count: 1,
                },
            };
            if together.count >= ack_every {
                together.acknowledge(sender, out);
                return Ok(());
            }
            *pending = Some(together);
            Ok(())
        })?;
        if let Some(rest) = self.pending.take() {
            rest.acknowledge(&mut self.client.sender, cx.out);
        }
        Ok(consumed)
    }

    fn in_flight_max(&self) -> usize {
        self.in_flight
    }

    fn heartbeat(&mut self, out: &mut Vec<u8>) {
        encode_heartbeat(&mut self.client.sender, out);
    }

    fn close(&mut self, out: &mut Vec<u8>) {
        encode_close(&mut self.client.sender, out);
    }
}
