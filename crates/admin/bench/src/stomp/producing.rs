//! STOMP producers. The `receipt` of a SEND is its ticket.

use ::stomp::{StompCommand, StompDecoder, StompWriter};

use super::{VERSION, check_other, encode_close, error_message, read_frames};
use crate::options::SCHEDULED_DELAY;
use crate::payload::{self, Nanos, RunId};
use crate::send_pacer::SendPacer;
use crate::tally::Tally;
use crate::worker::BenchSession;

pub struct BenchStompProducer {
    pub decoder: StompDecoder,
    pub destinations: Vec<String>,
    pub is_persistent: bool,
    pub delay_ms: Option<u64>,
    /// Its stamp is overwritten for each send.
    pub body: Vec<u8>,
    pub run: RunId,
    pub pacer: SendPacer,
}

impl BenchSession for BenchStompProducer {
    fn receive(
        &mut self,
        input: &[u8],
        now: Nanos,
        tally: &mut Tally,
        _: &mut Vec<u8>,
    ) -> Result<usize, String> {
        read_frames(&mut self.decoder, input, |frame| {
            let ticket = frame.header("receipt-id").and_then(|id| id.parse().ok());
            match ticket.and_then(|ticket| self.pacer.confirm(ticket)) {
                Some(due) if frame.command == StompCommand::Receipt => tally.confirmed(due, now),
                Some(_) => tally.refused(|| error_message(frame)),
                None => check_other(frame)?,
            }
            Ok(())
        })
    }

    fn send_next(
        &mut self,
        now: Nanos,
        tally: &mut Tally,
        out: &mut Vec<u8>,
    ) -> Result<bool, String> {
        let Some(send) = self.pacer.next_send(now) else {
            return Ok(false);
        };
        payload::stamp(&mut self.body, self.run, send.due);
        let destination = &self.destinations[send.ticket as usize % self.destinations.len()];
        let mut frame = StompWriter::new(StompCommand::Send, VERSION, out);
        frame.header("destination", destination);
        frame.header("persistent", self.is_persistent);
        frame.optional("receipt", self.pacer.is_answered().then_some(send.ticket));
        frame.optional(SCHEDULED_DELAY, self.delay_ms);
        frame.sized_body(&self.body);
        tally.counts.sent += 1;
        if !self.pacer.is_answered() {
            tally.unanswered();
        }
        Ok(true)
    }

    fn due(&mut self, now: Nanos) -> Option<Nanos> {
        self.pacer.due(now)
    }

    fn in_flight_max(&self) -> usize {
        self.pacer.window()
    }

    fn heartbeat(&mut self, _: &mut Vec<u8>) {}

    fn close(&mut self, out: &mut Vec<u8>) {
        encode_close(out);
    }
}
