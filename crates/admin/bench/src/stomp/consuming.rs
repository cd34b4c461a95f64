//! STOMP consumers: receive MESSAGE frames and acknowledge them.

use ::stomp::{StompCommand, StompDecoder, StompWriter};

use super::{VERSION, check_other, encode_close, read_frames};
use crate::worker::{BenchSession, Context};

pub struct BenchStompConsumer {
    decoder: StompDecoder,
    ack_every: u32,
    in_flight: usize,
    pending: PendingStompAck,
}

/// Consecutive deliveries of one subscription. One ACK covers them.
#[derive(Default)]
struct PendingStompAck {
    subscription: String,
    /// The header `ack` of the last.
    id: String,
    count: u32,
}

impl PendingStompAck {
    fn acknowledge(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.count) > 0 {
            let mut ack = StompWriter::new(StompCommand::Ack, VERSION, out);
            ack.header("id", &self.id);
            ack.body(b"");
        }
    }
}

impl BenchStompConsumer {
    pub fn new(decoder: StompDecoder, ack_every: u32, in_flight: usize) -> BenchStompConsumer {
        BenchStompConsumer {
            decoder,
            ack_every,
            in_flight,
            pending: PendingStompAck::default(),
        }
    }
}

impl BenchSession for BenchStompConsumer {
    fn receive(&mut self, input: &[u8], cx: Context<'_>) -> Result<usize, String> {
        let pending = &mut self.pending;
        let consumed = read_frames(&mut self.decoder, input, |frame| {
            if frame.command != StompCommand::Message {
                return check_other(frame);
            }
            cx.tally.delivered(
                frame.body,
                frame.header("redelivered") == Some("true"),
                cx.now,
            );
            let subscription = frame.header("subscription").unwrap_or_default();
            if pending.subscription != subscription {
                pending.acknowledge(cx.out);
                subscription.clone_into(&mut pending.subscription);
            }
            let id = frame.header("ack").ok_or("a MESSAGE has no header ack")?;
            id.clone_into(&mut pending.id);
            pending.count += 1;
            if pending.count >= self.ack_every {
                pending.acknowledge(cx.out);
            }
            Ok(())
        })?;
        pending.acknowledge(cx.out);
        Ok(consumed)
    }

    fn in_flight_max(&self) -> usize {
        self.in_flight
    }

    fn heartbeat(&mut self, _: &mut Vec<u8>) {}

    fn close(&mut self, out: &mut Vec<u8>) {
        encode_close(out);
    }
}
