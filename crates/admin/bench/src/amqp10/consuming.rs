//! AMQP 1.0 consumers: accept deliveries, and renew a link's credit when half of it is used.

use ::amqp10::client::{Amqp10Client, Amqp10ClientEvent, Amqp10LinkId, Amqp10SessionId};
use ::amqp10::{DeliveryState, HEARTBEAT, Message};

use super::check_other;
use crate::options::BenchOptions;
use crate::worker::{BenchSession, Context};

pub struct BenchAmqp10Consumer {
    client: Amqp10Client,
    credit: u32,
    ack_every: u32,
    in_flight: usize,
}

/// Consecutive deliveries. One disposition covers them.
struct PendingDisposition {
    session: Amqp10SessionId,
    first: u32,
    count: u32,
}

impl PendingDisposition {
    fn accept(self, client: &mut Amqp10Client, out: &mut Vec<u8>) -> Result<(), String> {
        let last = self.first.wrapping_add(self.count - 1);
        Ok(client.settle(self.session, self.first, last, DeliveryState::ACCEPTED, out)?)
    }
}

impl BenchAmqp10Consumer {
    /// Grants the first credit.
    pub fn start(
        mut client: Amqp10Client,
        links: &[Amqp10LinkId],
        options: &BenchOptions,
        out: &mut Vec<u8>,
    ) -> Result<BenchAmqp10Consumer, String> {
        let credit = match options.prefetch() {
            0 => u16::MAX,
            prefetch => prefetch,
        };
        for link in links {
            client.set_credit(*link, credit.into(), out)?;
        }
        Ok(BenchAmqp10Consumer {
            client,
            credit: credit.into(),
            ack_every: options.ack_every,
            in_flight: usize::from(credit) * links.len(),
        })
    }
}

impl BenchSession for BenchAmqp10Consumer {
    fn receive(&mut self, input: &[u8], cx: Context<'_>) -> Result<usize, String> {
        let mut pending: Option<PendingDisposition> = None;
        self.client.receive(input, cx.out, |client, event, out| {
            let Amqp10ClientEvent::Delivery {
                link,
                delivery_id,
                settled,
                payload,
                ..
            } = event
            else {
                return check_other(event);
            };
            let message = Message::scan(payload).map_err(|error| error.to_string())?;
            let body = message.body.single_data().unwrap_or_default();
            cx.tally
                .delivered(body, message.header.delivery_count > 0, cx.now);
            let is_complete = |it: &mut PendingDisposition| {
                it.count >= self.ack_every || it.first.wrapping_add(it.count) != delivery_id
            };
            if let Some(complete) = pending.take_if(is_complete) {
                complete.accept(client, out)?;
            }
            if !settled {
                let (session, first) = (link.session, delivery_id);
                pending
                    .get_or_insert(PendingDisposition {
                        session,
                        first,
                        count: 0,
                    })
                    .count += 1;
            }
            if client.credit(link) <= self.credit / 2 {
                client.set_credit(link, self.credit, out)?;
            }
            Ok(())
        })?;
        pending.map_or(Ok(()), |rest| rest.accept(&mut self.client, cx.out))?;
        Ok(input.len())
    }

    fn in_flight_max(&self) -> usize {
        self.in_flight
    }

    fn heartbeat(&mut self, out: &mut Vec<u8>) {
        out.extend_from_slice(&HEARTBEAT);
    }

    fn close(&mut self, out: &mut Vec<u8>) {
        self.client.close(out);
    }
}
