//! The client's side of a connection, which all its parts use: the format of its output, its timer and phase, and the
//! command that waits.

pub(crate) mod codec;
pub(crate) mod keep_alive;
pub(crate) mod lifecycle;
mod negotiation;
pub(crate) mod scope;
pub(crate) mod token;
pub(crate) mod waiting;

use broker::counters::ClientCounters;
use gateway::frontend::{Peer, Protocol};
use gateway::shell::Liveness;

use crate::network::NetworkPeer;
use crate::stomp::StompOutput;
use codec::OpenwireCodec;
use keep_alive::KeepAlive;
use lifecycle::OpenwireLifecycle;
use waiting::WaitingCommand;

pub(crate) struct ClientWire {
    pub lifecycle: OpenwireLifecycle,
    pub codec: OpenwireCodec,
    /// Set if the client speaks STOMP.
    pub stomp: Option<Box<StompOutput>>,
    /// Set if the peer is a broker.
    pub network: Option<Box<NetworkPeer>>,
    /// Its timer also ends pulls that have timed out, and checks blocked sends.
    pub liveness: Liveness,
    pub keep_alive: KeepAlive,
    pub waiting: WaitingCommand,
    pub counters: ClientCounters,
}

impl ClientWire {
    pub fn new(peer: &Peer, network: Option<Box<NetworkPeer>>) -> ClientWire {
        ClientWire {
            lifecycle: OpenwireLifecycle::default(),
            codec: OpenwireCodec::new(),
            stomp: (peer.protocol == Protocol::Stomp).then(Box::default),
            network,
            liveness: Liveness::default(),
            keep_alive: KeepAlive::default(),
            waiting: WaitingCommand::default(),
            counters: ClientCounters::default(),
        }
    }

    pub fn stomp(&mut self) -> &mut StompOutput {
        self.stomp.as_mut().expect("a STOMP connection")
    }

    pub fn is_dialled(&self) -> bool {
        self.network.as_ref().is_some_and(|peer| peer.is_dialled)
    }
}
