//! The connections that bridges dial. The host of an endpoint is the number of a broker; a route of RocketMQ
//! has an address, which is that of the second.

use std::net::SocketAddr;

use amqp::{ChannelNumber, DeliveryTag, FrameMax, Method, encode};
use broker::id::SessionId;
use gateway::dial::DialFailureKind;
use gateway::frontend::Peer;
use store::Rng;
use testbed::harness_connections::HarnessConnection;

use super::super::node::SimNode;
use crate::frontends::pipes::InPieces;

/// The beginning of a `basic.ack` on channel 1. Its tag and the flag `multiple` follow.
const ACK: [u8; 11] = [1, 0, 1, 0, 0, 0, 13, 0, 60, 0, 80];

#[derive(Clone, Copy)]
struct WireEnd {
    broker: usize,
    /// The session ends with this lead.
    generation: u64,
    session: SessionId,
}

impl WireEnd {
    fn pipe(self, brokers: &mut [SimNode; 2]) -> Option<&mut HarnessConnection> {
        let node = &mut brokers[self.broker];
        let is_current = node.generation == self.generation;
        node.event_loop()
            .connections
            .of(self.session)
            .filter(|_| is_current)
    }

    fn close(self, brokers: &mut [SimNode; 2]) {
        if self.pipe(brokers).is_some() {
            let event_loop = brokers[self.broker].event_loop();
            event_loop.connections.remove(self.session);
            event_loop.closed(self.session);
        }
    }
}

struct Wire {
    /// The one that has dialled is first.
    ends: [WireEnd; 2],
    /// Nothing passes, not even the end of the connection.
    is_silent: bool,
}

pub(super) struct SimWires {
    wires: Vec<Wire>,
    opened: u64,
    /// A source has acknowledged a message behind one that is not confirmed.
    pub has_seen_gap: bool,
    /// Makes every acknowledgement of a source cumulative.
    widens_acks: bool,
}

impl SimWires {
    pub fn new(widens_acks: bool) -> SimWires {
        SimWires {
            wires: Vec::new(),
            opened: 0,
            has_seen_gap: false,
            widens_acks,
        }
    }

    /// `false` if there is no connection.
    pub fn cut(&mut self, brokers: &mut [SimNode; 2], rng: &mut Rng) -> bool {
        let chosen = self.choose(rng).map(|at| self.wires.remove(at));
        chosen
            .iter()
            .flat_map(|wire| wire.ends)
            .for_each(|end| end.close(brokers));
        chosen.is_some()
    }

    pub fn silence(&mut self, rng: &mut Rng) -> bool {
        let chosen = self.choose(rng);
        chosen
            .inspect(|at| self.wires[*at].is_silent = true)
            .is_some()
    }

    /// Sends a bridge what no broker would. `false` if there is no connection.
    pub fn inject(&mut self, brokers: &mut [SimNode; 2], rng: &mut Rng) -> bool {
        let chosen = self.choose(rng).map(|at| self.wires[at].ends[0]);
        let pipe = chosen.and_then(|end| end.pipe(brokers));
        pipe.map(|pipe| pipe.send(&nonsense(rng))).is_some()
    }

    fn choose(&self, rng: &mut Rng) -> Option<usize> {
        (!self.wires.is_empty()).then(|| rng.below(self.wires.len() as u64) as usize)
    }

    /// Connects new dials, and passes on a random part of what was sent.
    pub fn transfer(&mut self, brokers: &mut [SimNode; 2], rng: &mut Rng) {
        self.connect(brokers);
        for wire in &self.wires {
            for (from, to) in [(0, 1), (1, 0)] {
                let (from_end, to_end) = (wire.ends[from], wire.ends[to]);
                let Some(pipe) = from_end.pipe(brokers) else {
                    let is_read = to_end.pipe(brokers).is_some_and(|pipe| pipe.drain(rng));
                    if is_read && !wire.is_silent {
                        to_end.close(brokers);
                    }
                    continue;
                };
                let (mut bytes, is_over) = (pipe.receive_all(), pipe.is_over());
                for flag in single_acks(&bytes).into_iter().filter(|_| from == 0) {
                    self.has_seen_gap = true;
                    bytes[flag] = self.widens_acks.into();
                }
                if let Some(pipe) = to_end.pipe(brokers).filter(|_| !wire.is_silent) {
                    pipe.send(&bytes);
                    pipe.transfer(rng);
                }
                if is_over {
                    from_end.close(brokers);
                }
            }
        }
        self.wires
            .retain(|wire| wire.ends.iter().any(|end| end.pipe(brokers).is_some()));
    }

    fn connect(&mut self, brokers: &mut [SimNode; 2]) {
        for (dialled, endpoint) in brokers[0].event_loop().connections.take_dials() {
            let event_loop = brokers[0].event_loop();
            if event_loop
                .connections
                .of(dialled)
                .is_some_and(|it| it.is_over())
            {
                event_loop.connections.remove(dialled);
                event_loop.dial_failed(dialled, DialFailureKind::Cancelled.at(&endpoint, "closed"));
                continue;
            }
            self.opened += 1;
            let (to, accepted) = (
                endpoint.host.parse().unwrap_or(1),
                endpoint.protocol.session(self.opened),
            );
            brokers[to].event_loop().connections.open(accepted);
            let ends = [(0, dialled), (to, accepted)].map(|(broker, session)| {
                let address = SocketAddr::from(([127, 0, 0, 1], endpoint.port));
                let peer = Peer {
                    protocol: endpoint.protocol,
                    remote: address,
                    local: address,
                };
                brokers[broker].event_loop().opened(session, peer);
                WireEnd {
                    broker,
                    generation: brokers[broker].generation,
                    session,
                }
            });
            let is_silent = false;
            self.wires.push(Wire { ends, is_silent });
        }
    }
}

/// The place of the flag `multiple` in each acknowledgement that does not have it set.
fn single_acks(bytes: &[u8]) -> Vec<usize> {
    let starts = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(&ACK));
    let flags = starts.map(|at| at + ACK.len() + 8);
    flags.filter(|flag| bytes[*flag] == 0).collect()
}

fn nonsense(rng: &mut Rng) -> Vec<u8> {
    let (mut out, channel) = (Vec::new(), ChannelNumber(rng.below(4) as u16));
    let unsent = DeliveryTag(u64::MAX - rng.below(2));
    let method = match rng.below(8) {
        0 => return b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(),
        1 => {
            let deliver = Method::BasicDeliver {
                consumer_tag: "",
                delivery_tag: DeliveryTag(0),
                redelivered: false,
                exchange: "",
                routing_key: "",
            };
            encode::content(
                &mut out,
                channel,
                &deliver,
                &[0, 0],
                &[0; 8],
                FrameMax::DEFAULT,
            );
            return out;
        }
        2 | 3 => Method::BasicAck {
            delivery_tag: unsent,
            multiple: rng.below(2) == 0,
        },
        4 => Method::BasicConsumeOk { consumer_tag: "" },
        5 => Method::ChannelCloseOk,
        6 => Method::ConnectionOpenOk,
        _ => Method::TxCommitOk,
    };
    encode::method(&mut out, channel, &method);
    out
}
