//! Connections whose front end runs on the worker that has their socket. Each connection has one of three
//! [ways](crate::net::connection::ConnectionWay):
//!
//! ```text
//!            accepted                                    offered by a follower
//!               │                                                  │
//!               ▼              logged in                           ▼
//!            DIRECT ─────────────────────────────────────────▶ CARRIED
//!         socket: core                                     socket: a worker
//!      front end: core                                  front end: core
//!               │                                                  │
//!               │ in its virtual host, and exported                │ the same
//!               └─────────────────────▶ SERVED ◀───────────────────┘
//!                                  socket: a worker
//!                               front end: that worker
//! ```
//!
//! A client logs in at the [`core`], so logins and the limits of connections have one place. Then its state
//! moves to the [host] on its worker. The host runs the front end, and closes the socket. The core keeps an *entry*, by
//! which it counts, lists, logs and pauses the connection.
//!
//! ```text
//! host ── commands, ClientReport ──▶ core
//!      ◀─ events, ClientOrder ─────
//! ```
//!
//! | between them | when | the connections |
//! |---|---|---|
//! | a [queue] of values | on a node without reattaching | end with the lead |
//! | the frames of [`reattach`], with its journal; as values within the leader | on a member of a cluster | outlast the lead |
//!
//! Invariants:
//! - The report of a closed connection follows its last command.
//! - A host has a change of the topology before any client gets an answer that depends on it.
//! - What is on its way to a host counts as unsent output, so its clients are paused and rationed like all others.

pub(crate) mod core;
pub(crate) mod host;
pub(crate) mod queue;

use config::LimitsConfig;
use gateway::output_budget::FREE_OUTPUT_BYTES;

/// With less output, a connection is neither paused nor counted for the bound of all.
pub(crate) fn unnoticed_bytes(limits: &LimitsConfig) -> usize {
    FREE_OUTPUT_BYTES.min(limits.outbox_bytes / 2)
}
