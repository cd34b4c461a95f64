//! STOMP 1.2: one connection per producer and consumer, with the destinations `/queue/NAME`.
//!
//! A confirm is the RECEIPT of a SEND. Bodies have a `content-length`, so ActiveMQ stores them as bytes.
//! Consumers acknowledge every message, or cumulatively with `--ack-every`.

mod consuming;
mod producing;

use std::net::SocketAddr;
use std::ops::Range;

use ::stomp::{StompCommand, StompDecoder, StompFrame, StompLimits, StompVersion, StompWriter};

use self::consuming::BenchStompConsumer;
use self::producing::BenchStompProducer;
use super::options::{BenchOptions, Churn};
use super::payload::{self, RunId};
use super::send_pacer::SendPacer;
use super::socket::SetupSocket;
use super::worker::BenchConnection;
use super::{BenchProtocolClient, ChurnCycle};

const VERSION: StompVersion = StompVersion::V1_2;

#[derive(Clone)]
pub struct BenchStomp {
    options: BenchOptions,
    target: SocketAddr,
    run: RunId,
}

impl BenchStomp {
    pub fn new(options: BenchOptions, target: SocketAddr, run: RunId) -> BenchStomp {
        BenchStomp {
            options,
            target,
            run,
        }
    }

    /// Connects and logs in, without heart-beats.
    fn open(&self) -> Result<(SetupSocket, StompDecoder), String> {
        let mut socket = SetupSocket::connect(self.target)?;
        let mut connect = StompWriter::new(StompCommand::Connect, VERSION, &mut socket.out);
        connect.header("accept-version", VERSION.name());
        connect.header("host", &self.options.vhost);
        connect.header("login", self.options.user());
        connect.header("passcode", self.options.password());
        connect.body(b"");
        let mut decoder = StompDecoder::new(StompLimits::default());
        decoder.version = VERSION;
        socket.request("CONNECT", |input, _| {
            let mut connected = None;
            let consumed = read_frames(&mut decoder, input, |frame| {
                if frame.command == StompCommand::Connected {
                    connected = Some(());
                }
                check_other(frame)
            })?;
            Ok((consumed, connected))
        })?;
        Ok((socket, decoder))
    }

    fn destinations(&self, number: usize, count: usize) -> Vec<String> {
        let names = self.options.queue_names(number, count);
        names.iter().map(|name| format!("/queue/{name}")).collect()
    }
}

impl BenchProtocolClient for BenchStomp {
    /// Queues are created by their first use.
    fn prepare(&mut self) -> Result<(), String> {
        Ok(())
    }

    fn producers(&self, numbers: Range<usize>) -> Result<Vec<BenchConnection>, String> {
        let producer = |number: usize| {
            let (socket, decoder) = self.open()?;
            let session = BenchStompProducer {
                decoder,
                destinations: self.destinations(number, self.options.producers),
                is_persistent: !self.options.transient,
                delay_ms: self.options.delay,
                body: payload::body(self.options.size),
                run: self.run,
                pacer: SendPacer::new(&self.options, number..number + 1, 0),
            };
            BenchConnection::new(socket, Box::new(session))
        };
        numbers.map(producer).collect()
    }

    fn consumer(&self, number: usize) -> Result<BenchConnection, String> {
        let (mut socket, decoder) = self.open()?;
        let (prefetch, ack_every) = (self.options.prefetch(), self.options.ack_every);
        let destinations = self.destinations(number, self.options.consumers);
        for (id, destination) in destinations.iter().enumerate() {
            // Sent with the first turn, so that deliveries start in the measured part.
            let mut subscribe = StompWriter::new(StompCommand::Subscribe, VERSION, &mut socket.out);
            subscribe.header("id", id);
            subscribe.header("destination", destination);
            let mode = match ack_every {
                1 => "client-individual",
                _ => "client",
            };
            subscribe.header("ack", mode);
            subscribe.header("activemq.prefetchSize", prefetch);
            subscribe.header("prefetch-count", prefetch);
            subscribe.body(b"");
        }
        let in_flight = usize::from(prefetch) * destinations.len();
        BenchConnection::new(
            socket,
            Box::new(BenchStompConsumer::new(decoder, ack_every, in_flight)),
        )
    }

    /// STOMP cannot remove a queue.
    fn clear(&mut self) -> Result<(), String> {
        Ok(())
    }

    fn cycle(&self, _: usize, churn: Churn) -> Result<ChurnCycle, String> {
        let client = self.clone();
        match churn {
            Churn::Connections => Ok(Box::new(move || {
                let (mut socket, _) = client.open()?;
                encode_close(&mut socket.out);
                socket.close();
                Ok(())
            })),
            Churn::Queues => Err("STOMP cannot remove queues".into()),
        }
    }
}

/// Passes the complete frames at the start of `input` to `handle`. Returns their bytes.
fn read_frames(
    decoder: &mut StompDecoder,
    input: &[u8],
    mut handle: impl FnMut(&StompFrame<'_>) -> Result<(), String>,
) -> Result<usize, String> {
    let mut done = 0;
    while let Some(next) = decoder.decode(&input[done..]).map_err(|e| e.to_string())? {
        decoder.advance();
        done += next.consumed;
        if let Some(frame) = &next.frame {
            handle(frame)?;
        }
    }
    Ok(done)
}

fn error_message(frame: &StompFrame<'_>) -> String {
    frame.header("message").unwrap_or("no reason given").into()
}

/// Handles a frame that does not belong to a message.
fn check_other(frame: &StompFrame<'_>) -> Result<(), String> {
    match frame.command == StompCommand::Error {
        true => Err(format!("the broker reports: {}", error_message(frame))),
        false => Ok(()),
    }
}

fn encode_close(out: &mut Vec<u8>) {
    StompWriter::new(StompCommand::Disconnect, VERSION, out).body(b"");
}
