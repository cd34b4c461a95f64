//! RabbitMQ's stream protocol: one connection and one stream for each producer and consumer.
//!
//! Every consumer of a stream gets every message. Beside producers it starts at the end, and otherwise at the start.
//!
//! Caveat: all connections go to `--host`. On a cluster of RabbitMQ, that node must have a replica of the stream.

mod checking;
mod connection;
mod consuming;
mod message;
mod producing;
pub mod workload;

use std::ops::Range;
use std::sync::Arc;

use ::stream::{OffsetSpec, StreamCode, StreamList, StreamRequest};

use self::checking::StreamChecker;
use self::connection::{StreamDialer, StreamSetup};
use self::consuming::BenchStreamConsumer;
use self::producing::BenchStreamProducer;
use super::backlog::ConsumerBacklog;
use super::options::{BenchMode, BenchOptions, Churn};
use super::payload::RunId;
use super::socket::Endpoint;
use super::worker::BenchConnection;
use super::{BenchProtocolClient, ChurnCycle};

/// The id of a connection's only publisher or subscription.
const ID: u8 = 0;
/// A producer waits if a consumer is this many windows behind. So consumers read at the end of the stream.
const BACKLOG_WINDOWS: u64 = 4;

pub struct BenchStream {
    dialer: StreamDialer,
    run: RunId,
    backlog: Option<Arc<ConsumerBacklog>>,
}

impl BenchStream {
    pub fn new(options: BenchOptions, target: Endpoint, run: RunId) -> BenchStream {
        let (producers, copies) = (options.producers, workload::copies(&options));
        let is_flow = options.mode() == BenchMode::Flow && producers > 0 && copies > 0;
        let limit = BACKLOG_WINDOWS * options.window as u64;
        BenchStream {
            backlog: is_flow.then(|| Arc::new(ConsumerBacklog::new(producers, copies, limit))),
            dialer: StreamDialer { options, target },
            run,
        }
    }

    fn stream_of(&self, client: usize) -> String {
        let options = &self.dialer.options;
        options.queue_name(client % options.queues)
    }

    fn for_each_stream(
        &self,
        act: impl Fn(&mut StreamSetup, &str) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut setup = self.dialer.open()?;
        (0..self.dialer.options.queues)
            .try_for_each(|number| act(&mut setup, &self.stream_of(number)))?;
        setup.close();
        Ok(())
    }
}

fn create(setup: &mut StreamSetup, stream: &str, options: &BenchOptions) -> Result<(), String> {
    let retention = options
        .stream
        .max_length_bytes
        .map(|bytes| bytes.to_string());
    let argument = retention
        .as_deref()
        .map(|bytes| ("max-length-bytes", bytes));
    let arguments = StreamList::of(argument.as_slice());
    setup.request(
        StreamRequest::Create { stream, arguments },
        &[StreamCode::STREAM_EXISTS],
    )
}

fn delete(setup: &mut StreamSetup, stream: &str) -> Result<(), String> {
    setup.request(StreamRequest::Delete { stream }, &[])
}

impl BenchProtocolClient for BenchStream {
    /// A run that only reads takes the streams as they are.
    fn prepare(&mut self) -> Result<(), String> {
        let options = &self.dialer.options;
        match options.counts_foreign() {
            true => Ok(()),
            false => self.for_each_stream(|setup, stream| create(setup, stream, options)),
        }
    }

    fn producers(&self, numbers: Range<usize>) -> Result<Vec<BenchConnection>, String> {
        let producer = |number: usize| {
            let (mut setup, stream) = (self.dialer.open()?, &self.stream_of(number));
            setup.request(
                StreamRequest::DeclarePublisher {
                    publisher: ID,
                    name: "",
                    stream,
                },
                &[],
            )?;
            let frame_bytes_max = setup.client.frame_bytes_max();
            let producer = BenchStreamProducer::new(
                &self.dialer.options,
                number,
                self.run,
                frame_bytes_max,
                self.backlog.clone(),
            )?;
            BenchConnection::new(setup.socket, Box::new(producer))
        };
        numbers.map(producer).collect()
    }

    fn consumer(&self, number: usize) -> Result<BenchConnection, String> {
        let (mut setup, options) = (self.dialer.open()?, &self.dialer.options);
        let subscribe = StreamRequest::Subscribe {
            subscription: ID,
            stream: &self.stream_of(number),
            start: match self.backlog {
                Some(_) => OffsetSpec::Next,
                None => OffsetSpec::First,
            },
            credit: options.prefetch(),
            properties: StreamList::EMPTY,
        };
        setup.request(subscribe, &[])?;
        let backlog = self
            .backlog
            .clone()
            .map(|backlog| (backlog, number / options.queues));
        let checker = StreamChecker::new(self.run, options.size, backlog);
        BenchConnection::new(setup.socket, Box::new(BenchStreamConsumer::new(checker)))
    }

    fn clear(&mut self) -> Result<(), String> {
        self.for_each_stream(delete)
    }

    fn cycle(&self, number: usize, churn: Churn) -> Result<ChurnCycle, String> {
        let dialer = self.dialer.clone();
        if churn == Churn::Connections {
            return Ok(Box::new(move || dialer.open().map(StreamSetup::close)));
        }
        let mut setup = dialer.open()?;
        let stream = format!("{}-{:x}-{number}", dialer.options.queue, self.run.0);
        Ok(Box::new(move || {
            create(&mut setup, &stream, &dialer.options)?;
            delete(&mut setup, &stream)
        }))
    }
}
