//! The contract between the server and its front ends, the order of their work, and the guard.
//!
//! One [`frontend::Frontend`] per protocol owns the state of all its connections. It takes bytes
//! from connections and events from the broker, and produces bytes for connections and commands for
//! the broker. A front end routes on an immutable snapshot of the topology, encodes messages as the
//! log stores them, and maps each outcome, refusals included, to its protocol's codes and texts. Each
//! is a crate of its own, and reaches the broker only through the [`guard`].
//!
//! # What it is not
//!
//! No socket, clock, thread or storage: the server or a test drives the [`event_loop`]. `broker`
//! decides what happens to messages in queues and partitions. A front end keeps only protocol
//! state: delivery tags, ack ranges, group members.
//!
//! # Invariants of every front end
//!
//! * Nothing is accepted and silently dropped: an unsupported request is refused with the
//!   protocol's own error and listed in `docs/protocols/`.
//! * Everything a peer can grow has a named limit, checked before memory is allocated.

pub mod access;
pub mod bridges;
pub mod client_memory;
pub mod clock;
pub mod common_limits;
pub mod dial;
pub mod event_loop;
pub mod expiry;
pub mod first_bytes;
mod flood_allowance;
pub mod flow_watch;
pub mod frontend;
pub mod frontend_call;
pub mod frontends;
pub mod guard;
mod input_shares;
mod input_turns;
pub mod internal_event;
pub mod limited_counts;
pub mod mqtt_report;
pub mod observation;
pub mod operated;
pub mod output_budget;
pub mod output_sum;
pub mod predecessors;
pub mod publish_rates;
pub mod refused_change;
pub mod report;
pub mod resume;
pub mod rocketmq_report;
pub mod routing;
pub mod sasl;
pub mod sender;
pub mod served;
pub mod serving;
pub mod shell;
pub mod stream_report;
pub mod unroutable;

/// A part of the settings of several front ends.
pub use formats::interceptors::{Interceptors, SenderValue};
