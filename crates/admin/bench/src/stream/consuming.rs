//! Consumers read a chunk while it arrives, so its size costs nothing: RabbitMQ's can have many megabytes. They grant a
//! credit at the start of each chunk, as the Java client does.

use ::stream::{
    BATCH_BYTES_MAX, StreamBody, StreamChunkReader, StreamFrame, StreamMalformed, StreamUnpacker,
};

use super::ID;
use super::checking::StreamChecker;
use super::connection::{next_frame, write_close};
use crate::payload::Nanos;
use crate::tally::Tally;
use crate::worker::{BenchSession, Context};

pub struct BenchStreamConsumer {
    checker: StreamChecker,
    chunk: Option<StreamChunkReader>,
    /// The least offset of the next chunk. RabbitMQ's stored offsets leave gaps.
    next_offset: u64,
}

impl BenchStreamConsumer {
    pub fn new(checker: StreamChecker) -> BenchStreamConsumer {
        BenchStreamConsumer {
            checker,
            chunk: None,
            next_offset: 0,
        }
    }
}

fn check_body(
    body: StreamBody<'_>,
    checker: &mut StreamChecker,
    now: Nanos,
    tally: &mut Tally,
) -> Result<(), StreamMalformed> {
    let mut check = |message: &[u8]| checker.check(message, now, tally);
    match body {
        StreamBody::Message(message) => check(message),
        StreamBody::Batch(batch) => match batch.plain_messages() {
            Some(messages) => messages?.for_each(check),
            None => {
                let (mut unpacker, mut budget) =
                    (StreamUnpacker::new(&batch, BATCH_BYTES_MAX)?, usize::MAX);
                unpacker.step(&mut budget)?;
                unpacker.messages().for_each(check);
            }
        },
    }
    Ok(())
}

impl BenchSession for BenchStreamConsumer {
    fn receive(&mut self, input: &[u8], cx: Context<'_>) -> Result<usize, String> {
        let (mut rest, mut credit) = (input, 0u16);
        loop {
            if let Some(chunk) = &mut self.chunk {
                let each = |body| check_body(body, &mut self.checker, cx.now, cx.tally);
                if !chunk
                    .read(&mut rest, each)
                    .map_err(|error| error.to_string())?
                {
                    break;
                }
                self.chunk = None;
            } else if let Some(chunk) =
                StreamChunkReader::begin(&mut rest).map_err(|error| error.to_string())?
            {
                let (first, least) = (chunk.first_offset(), self.next_offset);
                if first < least {
                    return Err(format!(
                        "a chunk starts at the offset {first}, before {least}"
                    ));
                }
                self.next_offset = first.saturating_add(chunk.records().into());
                self.chunk = Some(chunk);
                credit = credit.saturating_add(1);
            } else if let Some((_, size)) = next_frame(rest)? {
                rest = &rest[size..];
            } else {
                break;
            }
        }
        self.checker.count_series(cx.now, cx.tally);
        if credit > 0 {
            StreamFrame::Credit {
                subscription: ID,
                credit,
            }
            .encode(cx.out);
        }
        Ok(input.len() - rest.len())
    }

    /// Credit counts chunks. Without producers, a pause would only slow the reading down.
    fn in_flight_max(&self) -> usize {
        0
    }

    fn heartbeat(&mut self, out: &mut Vec<u8>) {
        StreamFrame::Heartbeat.encode(out);
    }

    fn close(&mut self, out: &mut Vec<u8>) {
        write_close(out);
    }
}
