//! OpenWire: one connection with one session per producer and consumer, like JMS programs with a
//! template per thread.
//!
//! Wire format, ids and acknowledgements are those of the Java client: tight, cached, one standard
//! acknowledgement per message unless `--ack-every` says otherwise. A persistent send requests a
//! response; with a window of 1 this is the synchronous send.

mod consuming;
mod producing;
mod setup;
mod xa;

use std::borrow::Cow;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::ops::Range;

use ::openwire::primitive::{OpenwireValue, encode_map};
use ::openwire::{
    ConsumerInfo, Destination, DestinationInfo, DestinationKind, Message, MessageId, MessageKind,
    OpenwireCommand, ProducerInfo,
};

use self::consuming::BenchOpenwireConsumer;
use self::producing::{BenchOpenwireProducer, MessageTemplate};
use self::setup::BenchOpenwireSetup;
use self::xa::{BenchBranches, BenchXaConsumer, BenchXaProducer};
use super::options::{BenchOptions, Churn, SCHEDULED_DELAY};
use super::payload::{self, RunId};
use super::send_pacer::SendPacer;
use super::worker::{BenchConnection, BenchSession};
use super::{BenchProtocolClient, ChurnCycle};

const PRIORITY: i8 = 4;

pub struct BenchOpenwire {
    options: BenchOptions,
    target: SocketAddr,
    run: RunId,
}

impl BenchOpenwire {
    pub fn new(options: BenchOptions, target: SocketAddr, run: RunId) -> BenchOpenwire {
        BenchOpenwire {
            options,
            target,
            run,
        }
    }

    /// Connects with a client id that is unique per run, `role` and `number`.
    fn open(&self, role: &str, number: usize) -> Result<BenchOpenwireSetup, String> {
        let id = format!("ID:troika-bench-{:x}-{role}-{number}", self.run.0);
        BenchOpenwireSetup::connect(&self.options, self.target, &id)
    }
}

fn delay_property(delay_ms: u64) -> Vec<u8> {
    let delay = OpenwireValue::Long(delay_ms.cast_signed());
    let mut bytes = Vec::new();
    encode_map(&[(SCHEDULED_DELAY.into(), delay)], &mut bytes);
    bytes
}

impl BenchProtocolClient for BenchOpenwire {
    /// Queues are created by their first use.
    fn prepare(&mut self) -> Result<(), String> {
        Ok(())
    }

    fn producers(&self, numbers: Range<usize>) -> Result<Vec<BenchConnection>, String> {
        let producer = |number: usize| {
            let mut opened = self.open("producer", number)?;
            let producer_id = opened.client.sender.producer_id(1);
            let names = self.options.queue_names(number, self.options.producers);
            let queues: Vec<_> = names.into_iter().map(Destination::queue).collect();
            opened.request(OpenwireCommand::ProducerInfo(ProducerInfo {
                producer_id: Some(producer_id.clone()),
                // A producer for several destinations is not bound to one.
                destination: queues.first().filter(|_| queues.len() == 1).cloned(),
                ..ProducerInfo::default()
            }))?;
            let first = opened.client.sender.last_command + 1;
            let pacer = SendPacer::new(&self.options, number..number + 1, first as u64);
            let message = Message {
                kind: MessageKind::Bytes,
                producer_id: Some(producer_id.clone()),
                message_id: Some(MessageId {
                    producer_id: Some(producer_id),
                    ..MessageId::default()
                }),
                persistent: !self.options.transient,
                priority: PRIORITY,
                content: Some(Cow::Owned(payload::body(self.options.size))),
                marshalled_properties: self.options.delay.map(delay_property).map(Cow::Owned),
                ..Message::default()
            };
            let (client, message) = (
                opened.client,
                MessageTemplate::new(message, queues, self.run),
            );
            let session: Box<dyn BenchSession> = match self.options.xa {
                true => Box::new(BenchXaProducer {
                    client,
                    message,
                    pacer,
                    branches: BenchBranches::default(),
                    ticket: 0,
                }),
                false => Box::new(BenchOpenwireProducer {
                    client,
                    message,
                    pacer,
                }),
            };
            BenchConnection::new(opened.socket, session)
        };
        numbers.map(producer).collect()
    }

    fn consumer(&self, number: usize) -> Result<BenchConnection, String> {
        let mut opened = self.open("consumer", number)?;
        let prefetch = self.options.prefetch();
        let queues = self.options.queue_names(number, self.options.consumers);
        for (place, queue) in queues.iter().enumerate() {
            let consumer_id = opened.client.sender.consumer_id(place as i64 + 1);
            // Does not wait for the answer, so that deliveries start in the measured part.
            opened.send(OpenwireCommand::ConsumerInfo(ConsumerInfo {
                consumer_id: Some(consumer_id),
                destination: Some(Destination::queue(queue.as_str())),
                prefetch_size: prefetch.into(),
                dispatch_async: true,
                ..ConsumerInfo::default()
            }));
        }
        let session: Box<dyn BenchSession> = match self.options.xa {
            true => Box::new(BenchXaConsumer {
                client: opened.client,
                branches: BenchBranches::default(),
                prefetched: VecDeque::new(),
            }),
            false => Box::new(BenchOpenwireConsumer {
                client: opened.client,
                ack_every: self.options.ack_every as i32,
                pending: None,
                in_flight: usize::from(prefetch) * queues.len(),
            }),
        };
        BenchConnection::new(opened.socket, session)
    }

    fn clear(&mut self) -> Result<(), String> {
        let mut opened = self.open("clear", 0)?;
        for number in 0..self.options.queues {
            let queue = Destination::queue(self.options.queue_name(number));
            // Not every broker lets clients remove queues; then an empty queue remains.
            let _ = opened.change_destination(queue, DestinationInfo::REMOVE);
        }
        opened.close();
        Ok(())
    }

    fn cycle(&self, number: usize, churn: Churn) -> Result<ChurnCycle, String> {
        let parts = BenchOpenwire::new(self.options.clone(), self.target, self.run);
        let mut turn = 0;
        match churn {
            Churn::Connections => Ok(Box::new(move || {
                turn += 1;
                parts.open(&format!("churn-{turn}"), number)?.close();
                Ok(())
            })),
            Churn::Queues => {
                let mut opened = parts.open("churn", number)?;
                Ok(Box::new(move || {
                    turn += 1;
                    let name = format!("{}:{turn}", opened.client.sender.id);
                    let queue = Destination::new(DestinationKind::TempQueue, name);
                    opened.change_destination(queue.clone(), DestinationInfo::ADD)?;
                    opened.change_destination(queue, DestinationInfo::REMOVE)
                }))
            }
        }
    }
}
