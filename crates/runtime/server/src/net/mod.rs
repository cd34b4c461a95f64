//! Sockets: how clients are accepted, read and written, and how the server dials.

pub mod admission;
pub(crate) mod advertising;
pub(crate) mod connection;
pub mod connection_table;
pub(crate) mod dialling;
pub mod discovery;
pub mod grpc_clients;
pub(crate) mod linger;
pub(crate) mod listeners;
pub(crate) mod port_offer;
pub(crate) mod proxy;
pub(crate) mod served;
pub(crate) mod spare_buffers;
pub(crate) mod splices;
pub mod tls;
pub mod transport;
pub mod trunk;
pub(crate) mod waiting_sockets;
pub mod websocket;
pub(crate) mod workers;

/// A peer is probed when it has been silent for this long.
const PROBE_AFTER: std::time::Duration = std::time::Duration::from_secs(30);

/// Turns on TCP's keepalive, for a socket that is not read.
pub(crate) fn keep_alive(socket: &mio::net::TcpStream) {
    let probe = socket2::TcpKeepalive::new().with_time(PROBE_AFTER);
    // Fails only for a local or broken socket, whose end needs no probe.
    let _ = socket2::SockRef::from(socket).set_tcp_keepalive(&probe);
}
