//! What the clients of an ordinary application do.

use super::container::Container;
use crate::cost::greed::client::TopicClient;
use crate::cost::take_traffic;
use crate::interface::Interface;

const MB: usize = 1 << 20;
/// What the publishers send, or the consumers get, in all.
const DEMAND_BYTES: usize = 192 * MB;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Load {
    /// Some publishers each send a large message.
    Files,
    /// Many publishers send what they have kept during an outage.
    Burst,
    /// Some subscribers get the same large messages, and begin to read late.
    Downloads,
    /// Consumers without a prefetch fall behind.
    Backlog,
}

impl Load {
    pub const ALL: [Load; 4] = [Load::Files, Load::Burst, Load::Downloads, Load::Backlog];

    /// The drawn one, if its consumers can behave like that.
    pub fn interface(self, drawn: Interface) -> Interface {
        match (self, drawn) {
            (Load::Downloads, Interface::Stream | Interface::Remoting) | (Load::Backlog, _) => {
                Interface::Amqp
            }
            (Load::Files | Load::Burst | Load::Downloads, _) => drawn,
        }
    }

    pub fn play(self, container: &mut Container) -> Result<(), String> {
        let large_bytes = match container.interface {
            Interface::Stream => 900_000,
            Interface::Remoting => 3 * MB,
            _ => 8 * MB,
        };
        match self {
            Load::Files => publish(container, DEMAND_BYTES / large_bytes, large_bytes),
            Load::Burst => publish(container, 300, 30_000),
            Load::Downloads => download(container, large_bytes / 2),
            Load::Backlog => fall_behind(container),
        }
    }
}

fn subscribe(container: &mut Container, count: usize) -> Result<Vec<TopicClient>, String> {
    let subscribed = |_| {
        let mut client = container.connect()?;
        let is_subscribed = client.subscribe(None);
        (is_subscribed.then_some(client)).ok_or("a subscription is refused".to_owned())
    };
    (0..count).map(subscribed).collect()
}

/// A publisher whose messages wait for [`release`].
fn with_messages(
    container: &mut Container,
    count: usize,
    body: &str,
) -> Result<TopicClient, String> {
    let mut client = container.connect()?;
    client.wire().sendable_bytes = 0;
    for _ in 0..count {
        client.send(body);
        take_traffic(client.actor());
    }
    Ok(client)
}

fn release(clients: &mut [TopicClient]) {
    clients.iter_mut().for_each(|it| it.wire().release());
}

fn publish(container: &mut Container, publishers: usize, bytes: usize) -> Result<(), String> {
    container.keep_messages();
    let (body, each) = ("x".repeat(bytes), DEMAND_BYTES / publishers / bytes);
    let clients = (0..publishers).map(|_| with_messages(container, each, &body));
    let mut clients = clients.collect::<Result<Vec<_>, _>>()?;
    container.server.pause(|| release(&mut clients));
    container.until("all messages are stored", |it| {
        release(&mut clients);
        it.stored_messages() == publishers * each
    })
}

fn download(container: &mut Container, bytes: usize) -> Result<(), String> {
    const MESSAGES: usize = 2;
    let mut clients = subscribe(container, DEMAND_BYTES / MESSAGES / bytes)?;
    let (mut publisher, body) = (container.connect()?, "x".repeat(bytes));
    if !(0..MESSAGES).all(|_| publisher.send(&body)) {
        return Err("a message is refused".into());
    }
    container.server.settle(|| false);
    let mut received = vec![0; clients.len()];
    container.until("all messages are delivered", |_| {
        for (client, sum) in clients.iter_mut().zip(&mut received) {
            while let count @ 1.. = client.wire().read_arrived().len() {
                *sum += count;
                client.wire().received.clear();
            }
        }
        received.iter().all(|it| *it >= MESSAGES * bytes)
    })
}

/// Their deliveries would take more than all memory that can be charged.
fn fall_behind(container: &mut Container) -> Result<(), String> {
    const MESSAGES: usize = 20_000;
    container.keep_messages();
    let mut clients = subscribe(container, 32)?;
    clients.push(with_messages(container, MESSAGES, "x")?);
    container.until("all messages are stored, and the deliveries end", |it| {
        release(&mut clients);
        it.stored_messages() == MESSAGES && !it.server.probe.is_busy()
    })
}
