//! ActiveMQ's discovery by multicast, as the OpenWire front end sees it. The server has the sockets.

use std::net::{Ipv4Addr, SocketAddrV4};

/// Brokers that find each other.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct MulticastGroup {
    pub address: SocketAddrV4,
    /// The option `group` of the URI.
    pub name: Box<str>,
}

/// `multicast://default`.
impl Default for MulticastGroup {
    fn default() -> MulticastGroup {
        MulticastGroup {
            address: SocketAddrV4::new(Ipv4Addr::new(239, 255, 2, 3), 6155),
            name: "default".into(),
        }
    }
}

/// What this broker does in a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiscoveryRole {
    /// The broker announces its OpenWire port.
    Announces,
    /// Its front end gets `peers_discovered`.
    Listens,
}
