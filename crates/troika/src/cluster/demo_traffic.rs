//! The client of `troika cluster demo`: it sends numbered messages with confirms, receives them, and counts.
//!
//! Its consumer stays [`BACKLOG`] messages behind, so that each kill finds confirmed messages in the queue.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, thread};

use amqp::client::{
    AmqpClient, AmqpClientOptions, PERSISTENT, ack, consume, declare, encoded, publish, qos,
};
use amqp::value::Table;
use amqp::{AmqpEvent, ChannelNumber, Method};

pub(super) const QUEUE: &str = "demo";
const BACKLOG: u64 = 50;
const SEND_INTERVAL: Duration = Duration::from_millis(20);
/// After this silence, the client tries the next node.
const PATIENCE: Duration = Duration::from_secs(10);

/// Messages are numbered from 1 on, and the queue keeps their order.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct DemoCounts {
    pub confirmed: u64,
    /// The highest number that has arrived.
    pub arrived: u64,
    /// Numbers that were skipped.
    missing: u64,
    repeated: u64,
}

#[derive(Clone, Default)]
pub(super) struct DemoTraffic(Arc<Mutex<DemoCounts>>);

struct DemoConnection {
    socket: TcpStream,
    client: AmqpClient,
    out: Vec<u8>,
    is_confirmed: bool,
    /// The delivery tag and the body of the one message that the consumer may hold.
    held: Option<(u64, Option<u64>)>,
}

impl DemoCounts {
    fn receive(&mut self, number: u64) {
        match number.checked_sub(self.arrived + 1) {
            Some(skipped) => (self.arrived, self.missing) = (number, self.missing + skipped),
            None => self.repeated += 1,
        }
    }
}

impl fmt::Display for DemoCounts {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} confirmed, {} received, {} in the queue; {} missing, {} received twice",
            self.confirmed,
            self.arrived - self.missing,
            self.confirmed.saturating_sub(self.arrived),
            self.missing,
            self.repeated
        )
    }
}

impl DemoTraffic {
    /// The client runs until the process ends. After each failure, it connects to the next address.
    pub fn start(addresses: Vec<SocketAddr>) -> DemoTraffic {
        let traffic = DemoTraffic::default();
        let client = traffic.clone();
        thread::spawn(move || {
            for address in addresses.iter().cycle() {
                // Nodes are meant to fail here, and the demo tells of that.
                let _ = client.run(*address);
                thread::sleep(SEND_INTERVAL);
            }
        });
        traffic
    }

    pub fn counts(&self) -> DemoCounts {
        *self.lock()
    }

    fn lock(&self) -> MutexGuard<'_, DemoCounts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Until the connection fails. A message without a confirm is sent again on the next one.
    fn run(&self, address: SocketAddr) -> Result<(), String> {
        let mut connection = DemoConnection::open(address)?;
        loop {
            let number = self.counts().confirmed + 1;
            connection.send(number)?;
            self.lock().confirmed = number;
            while self.counts().arrived + BACKLOG < number {
                // The user may have sent messages to the queue, too.
                if let Some(received) = connection.receive()?.filter(|it| *it <= number) {
                    self.lock().receive(received);
                }
            }
            thread::sleep(SEND_INTERVAL);
        }
    }
}

impl DemoConnection {
    fn open(address: SocketAddr) -> Result<DemoConnection, String> {
        let socket = TcpStream::connect(address).and_then(|socket| {
            socket.set_nodelay(true)?;
            socket.set_read_timeout(Some(PATIENCE))?;
            Ok(socket)
        });
        let options = AmqpClientOptions {
            properties: Table::new().with("connection_name", "troika cluster demo"),
            ..AmqpClientOptions::default()
        };
        let mut out = Vec::new();
        let mut connection = DemoConnection {
            socket: socket.map_err(|error| error.to_string())?,
            client: AmqpClient::connect(options, &mut out),
            out,
            is_confirmed: false,
            held: None,
        };
        connection.wait_for(|it| it.client.is_open().then_some(()))?;
        connection.out.extend(encoded(&[
            Method::ChannelOpen,
            Method::ConfirmSelect { nowait: false },
            declare(QUEUE),
            qos(1, false),
            consume(QUEUE, QUEUE),
        ]));
        Ok(connection)
    }

    /// Returns when the message is confirmed.
    fn send(&mut self, number: u64) -> Result<(), String> {
        let (method, body) = (publish("", QUEUE), number.to_string());
        let (channel, body) = (ChannelNumber(1), body.as_bytes());
        (self.client).content(channel, &method, &PERSISTENT, body, &mut self.out);
        self.wait_for(|it| std::mem::take(&mut it.is_confirmed).then_some(()))
    }

    /// Acknowledges the next message, and returns its number.
    fn receive(&mut self) -> Result<Option<u64>, String> {
        let (tag, number) = self.wait_for(|it| it.held.take())?;
        self.out.extend(encoded(&[ack(tag)]));
        Ok(number)
    }

    fn wait_for<T>(&mut self, awaited: impl Fn(&mut Self) -> Option<T>) -> Result<T, String> {
        let mut input = [0; 4096];
        loop {
            if let Some(found) = awaited(self) {
                return Ok(found);
            }
            let sent = self.socket.write_all(&std::mem::take(&mut self.out));
            let length = match sent.and_then(|()| self.socket.read(&mut input)) {
                Ok(0) => return Err("the node has closed the connection".into()),
                read => read.map_err(|error| error.to_string())?,
            };
            let (is_confirmed, held) = (&mut self.is_confirmed, &mut self.held);
            (self.client).receive(&input[..length], &mut self.out, |event, _| {
                if let AmqpEvent::Content(content) = event
                    && let Method::BasicDeliver { delivery_tag, .. } = content.method
                {
                    let text = String::from_utf8_lossy(content.body);
                    *held = Some((delivery_tag.0, text.parse().ok()));
                } else if let AmqpEvent::Method { method, .. } = event {
                    *is_confirmed |= matches!(method, Method::BasicAck { .. });
                    if matches!(
                        method,
                        Method::BasicNack { .. }
                            | Method::ChannelClose { .. }
                            | Method::ConnectionClose { .. }
                    ) {
                        return Err(method.name().to_owned());
                    }
                }
                Ok(())
            })?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_and_repeats_are_counted() {
        let mut counts = DemoCounts {
            confirmed: 9,
            ..DemoCounts::default()
        };
        for number in [1, 2, 2, 5, 6] {
            counts.receive(number);
        }
        assert_eq!(
            counts.to_string(),
            "9 confirmed, 4 received, 3 in the queue; 2 missing, 1 received twice"
        );
    }
}
