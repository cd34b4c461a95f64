//! Settings of the OpenWire front end.

use std::net::{IpAddr, SocketAddr};

use gateway::frontend::Peer;
use settings::OpenwireConfig;

use crate::network::NetworkSettings;

/// Settings of the OpenWire front end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenwireSettings {
    pub openwire: OpenwireConfig,
    pub broker_name: String,
    /// Stable for the life of the data directory: clients distinguish brokers by it.
    pub broker_id: String,
    /// The broker address reported to clients. Without it, each client gets the address that it
    /// connected to.
    pub advertised_ip: Option<IpAddr>,
    /// Maximum frame size for authenticated peers.
    pub frame_bytes_max: usize,
    /// The version of ActiveMQ reported to clients; informative.
    pub provider_version: String,
    pub networks: NetworkSettings,
}

impl OpenwireSettings {
    /// 100 MB, as in ActiveMQ's default configuration.
    pub const FRAME_BYTES_MAX: usize = 104_857_600;

    /// The largest frame that an authenticated client may send. Clients are not told of the configured limit: they
    /// would apply it to stored messages, too.
    pub(crate) fn accepted_frame_bytes(&self) -> usize {
        self.frame_bytes_max.min(self.openwire.max_frame_size)
    }

    /// The broker's URL for a client, such as `tcp://127.0.0.1:61616`.
    pub(crate) fn url_for(&self, peer: &Peer) -> String {
        let ip = self.advertised_ip.unwrap_or_else(|| peer.reached_ip());
        format!("tcp://{}", SocketAddr::new(ip, peer.local.port()))
    }
}
