//! Sockets: how clients are accepted, read and written, and how the server dials.

pub mod admission;
pub(crate) mod advertising;
pub(crate) mod connection;
pub mod connection_table;
pub(crate) mod dialling;
pub mod discovery;
pub mod grpc_clients;
pub(crate) mod io_threads;
pub(crate) mod linger;
pub(crate) mod listeners;
pub(crate) mod port_offer;
pub(crate) mod proxy;
pub(crate) mod splices;
pub mod tls;
pub mod transport;
pub(crate) mod waiting_sockets;
pub mod websocket;
