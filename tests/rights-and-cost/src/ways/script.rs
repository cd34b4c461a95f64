//! What a client does in one conversation. It is the same for all servers.

use support::Rng;

use crate::interface::Interface;

const ROUNDS: usize = 8;
const BURST_MESSAGES_MAX: usize = 10;
/// A socket takes so much at once, with the end of the stream behind it. That is more than a trunk's first credit.
const UNAWAITED_BYTES_MAX: usize = 24_000;
/// More than one read of the server.
const AWAITED_BYTES_MAX: usize = 400_000;

#[derive(Debug)]
pub struct Script {
    pub interface: Interface,
    pub claim: Claim,
    /// Its user may have only one connection.
    pub is_limited: bool,
    pub rounds: Vec<Round>,
}

/// What each connection of the client needs for itself alone.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Claim {
    ClientId,
    ExclusiveQueue,
    ExclusiveConsumer,
    /// The queue must not end with the consumer of the last connection.
    AutoDeleteQueue,
    /// The names of a stream's publisher and offset.
    StreamNames,
    /// RocketMQ has no login, and orders nothing between connections.
    Nothing,
}

/// The client subscribes, reads all that its queue has, and writes a burst with the ending behind it.
#[derive(Debug)]
pub struct Round {
    /// For a new connection to a cluster.
    pub node: usize,
    /// The burst begins with the acknowledgements of all that was read.
    pub acknowledges: bool,
    /// The sizes of the messages in the burst.
    pub burst: Vec<usize>,
    pub ending: Ending,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// The client closes its channel, session or link, and keeps the connection.
    Channel,
    /// It sends its protocol's last frames, and then treats the socket so.
    Orderly(SocketEnd),
    Abrupt(SocketEnd),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SocketEnd {
    /// The client closes its side, and reads until the server has done the same.
    Awaited,
    HalfClosed,
    Dropped,
    Reset,
    /// It stays open, so the next connection must take over its client id.
    Open,
}

impl Script {
    pub fn draw(interface: Interface, chance: &mut Rng) -> Script {
        let claim = chance.choose(claims(interface));
        let is_limited = claim != Claim::Nothing && chance.one_in(4);
        let endings = endings(interface, is_limited);
        let mut round = || {
            let ending = chance.choose(&endings);
            let bytes_max = match ending {
                Ending::Channel | Ending::Orderly(SocketEnd::Awaited) if chance.one_in(3) => {
                    AWAITED_BYTES_MAX
                }
                _ => chance.choose(&[200, UNAWAITED_BYTES_MAX]),
            };
            let count = chance.index(BURST_MESSAGES_MAX + 1);
            let size = |_| bytes_max / count - chance.index(bytes_max / count / 2);
            Round {
                burst: (0..count).map(size).collect(),
                node: chance.index(3),
                // A message that gRPC has received stays invisible for hours.
                acknowledges: interface == Interface::Grpc || !chance.one_in(3),
                ending,
            }
        };
        Script {
            interface,
            claim,
            is_limited,
            rounds: (0..ROUNDS).map(|_| round()).collect(),
        }
    }
}

fn claims(interface: Interface) -> &'static [Claim] {
    match interface {
        Interface::Amqp => &[
            Claim::ExclusiveQueue,
            Claim::ExclusiveConsumer,
            Claim::AutoDeleteQueue,
        ],
        Interface::Amqp10 => &[Claim::ClientId, Claim::ExclusiveQueue],
        Interface::WebStomp => &[Claim::ExclusiveQueue],
        Interface::Openwire | Interface::Stomp | Interface::Mqtt => &[Claim::ClientId],
        Interface::Stream => &[Claim::StreamNames],
        Interface::Remoting | Interface::Grpc => &[Claim::Nothing],
        Interface::Management | Interface::ActivemqApi => unreachable!("HTTP has no sessions"),
    }
}

fn endings(interface: Interface, is_limited: bool) -> Vec<Ending> {
    use Interface::{Amqp, Amqp10, Mqtt, Openwire, Stomp, Stream};
    use SocketEnd::{Awaited, Dropped, HalfClosed, Open, Reset};
    let closed = [Awaited, HalfClosed, Dropped, Reset].into_iter();
    let takes_over = interface == Mqtt || interface == Openwire && !is_limited;
    let sockets = closed.chain(takes_over.then_some(Open));
    let mut all = Vec::from_iter(sockets.flat_map(|it| [Ending::Orderly(it), Ending::Abrupt(it)]));
    if matches!(interface, Amqp | Amqp10 | Openwire | Stomp | Stream) {
        all.extend([Ending::Channel; 2]);
    }
    all
}
