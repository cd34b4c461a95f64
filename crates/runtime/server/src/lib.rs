//! The server: the sockets, threads and signals around the engine.
//!
//! It starts all parts ([`Server::open`]), runs the message path on one thread (`reactor`),
//! authenticates clients ([`access`]), blocks publishers when memory or disk space is short
//! ([`alarm`]), records who changes what ([`audit`]), and shuts down in order. Other threads ask the
//! event loop through the [`mailbox`]. The services for operators are in the crates `control` and
//! `http`; the server gets them as [`parts`].
//!
//! Invariants:
//! - Only the reactor's thread uses connections, front ends, the node and the store's owner side.
//!   The store's threads only wake it. A connection that it gives to the [`relay`] never comes back.
//!   An I/O thread has only the socket and the TLS of a connection.
//! - The broker has one clock, which never goes back. Its value is constant within a turn.
//! - A disk error ends the process with an error that says what failed. Data that was not synced is
//!   never confirmed.
//! - A panic in a front end ends the lead ([`frontend_panics`]). Any other panic of the reactor ends the process.
//! - A blocked or closed standard output or log never stops the server.
//! - A default password never works from another machine unless the configuration names its user.
//!
//! Caveats: one reactor, so all decisions share one core (the log and the sockets can use others); the default
//! users `guest` and `admin` exist, for this machine only, until a user is configured.

// These macros panic if the stream is closed, which must not stop the server: see `terminal`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod access;
pub mod admission;
mod advertising;
pub mod affiliation;
pub mod alarm;
pub mod apply_changes;
pub mod audit;
mod background_job;
mod client_addresses;
mod client_log;
mod cluster_node;
mod connection;
pub mod connection_table;
mod descriptors;
mod dialling;
pub mod discovery;
mod disk_shortage;
pub mod engine_settings;
mod entropy;
pub mod error;
pub mod fair_queue;
pub mod forwarding;
pub mod frontend_panics;
pub mod grpc_clients;
mod io_threads;
mod lead_setup;
mod linger;
mod listeners;
pub mod local_client;
pub mod login_throttle;
pub mod mailbox;
mod node_config;
pub mod parts;
pub mod password_checker;
mod pending_logins;
mod port_offer;
mod proxy;
pub mod reactor;
mod recent_lines;
pub mod relay;
mod reload;
pub mod remote_logins;
mod replication;
mod report;
mod routing_rules;
mod serve;
pub mod server_log;
mod service_manager;
pub mod shared_settings;
pub mod shared_store;
mod signals;
mod splices;
mod start;
mod startup_lock;
pub mod stored_policy;
mod stream_rest;
mod sync_rest;
pub mod throttle;
pub mod time_zone;
pub mod tls;
pub mod transport;
mod turn_pacer;
pub mod usage;
pub mod users;
pub mod vhosts;
mod waiting_sockets;
pub mod websocket;

pub use affiliation::cluster_secret;
pub use client_addresses::source_towards;
pub use cluster_node::join_settings;
pub use engine_settings::engine_settings;
pub use error::ServerError;
pub use parts::ServerParts;
pub use serve::{AnnounceReady, serve, serve_and_announce};
pub use server_log::ServerLog;
pub use start::{Server, ServerHandle};
pub use startup_lock::STANDBY_LINE;
pub use tls::issue::{Authority, IssueError, NewCertificates, find_authority};
